/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_sender.h"

#include "config/spelling.h"
#include "os/clock.h"

#include <uv.h>

#define TIMEOUT_MS 60000
#define REPLY_TIMEOUT_MS_MIN 1000u
#define REPLY_TIMEOUT_MS_MAX 15000u
#define PAUSE_MS_MIN 100u
#define PAUSE_MS_MAX 2000u

bool budget_sender_init(struct budget_sender *s, const struct options *o, const struct output *out)
{
    int64_t timeout_ms = TIMEOUT_MS;
    const char *timeout = o->flags.timeout;
    const bool is_valid = !timeout || spelling_duration(bytes_of_text(timeout), &timeout_ms) == ERR_OK;
    *s = (struct budget_sender){ .options = o, .out = out, .timeout_ms = (uint64_t)timeout_ms };
    return is_valid || output_refuse(out, "--timeout", timeout, "a duration such as 30s or 5m");
}

/* Connecting */

static bool connect_node(struct budget_sender *s)
{
    const struct options *o = s->options;
    /* A quarter leaves time to try other nodes. */
    const uint64_t reply_timeout_ms = greater(REPLY_TIMEOUT_MS_MIN, lesser(s->timeout_ms / 4, REPLY_TIMEOUT_MS_MAX));
    pipeline_close(&s->node);
    return cluster_pipeline_open(&s->node, o, s->out, &s->address.node, (uint32_t)reply_timeout_ms) &&
           (o->db == 0 || pipeline_select(&s->node, o->db));
}

static bool connect_next_node(struct budget_sender *s)
{
    failover_next(&s->address, s->options, &s->node);
    return connect_node(s);
}

/* A load balancer closes new connections while it looks for another node. Any other failure of the first connection is
 * probably a wrong address. */
bool budget_sender_open(struct budget_sender *s)
{
    const uint64_t began_ms = clock_ms();
    s->address = failover_start(s->options);
    bool is_connected = connect_node(s);
    for (uint32_t i = 1; !is_connected && i < s->options->nodes_count; i++) is_connected = connect_next_node(s);
    for (bool is_first = true; !is_connected && s->node.was_dropped && clock_ms() - began_ms < s->timeout_ms;
         is_first = false) {
        if (is_first) output_error(s->out, "%s; retrying", s->node.failure.text);
        uv_sleep(PAUSE_MS_MAX / 4);
        is_connected = connect_next_node(s);
    }
    return is_connected || output_error(s->out, "%s", s->node.failure.text);
}

void budget_sender_close(struct budget_sender *s)
{
    pipeline_close(&s->node);
}

/* Retrying */

bool budget_sender_take_error(struct budget_sender *s, const char *what, const redisReply *reply)
{
    s->is_hopeless = redis_reply_is_error(reply, "OOM") ||
                     (redis_reply_is_error(reply, "NOPERM") && strstr(reply->str, "to run the"));
    const bool is_general = s->is_hopeless || failover_is_due(reply) || redis_reply_is_error(reply, "NOREPLICAS") ||
                            redis_reply_is_error(reply, "UNCONFIRMED") || redis_reply_is_error(reply, "MOVED") ||
                            redis_reply_is_error(reply, "CLUSTERDOWN") || redis_reply_is_error(reply, "TRYAGAIN");
    if (is_general) pipeline_reject(&s->node, what, reply);
    return is_general;
}

void budget_sender_reject(struct budget_sender *s, const char *what, const redisReply *reply)
{
    s->is_hopeless = true;
    pipeline_reject(&s->node, what, reply);
}

const char *budget_refusal_reason(const redisReply *reply)
{
    if (redis_reply_is_error(reply, "NOPERM")) return "the user's prefixes do not cover this budget";
    if (redis_reply_is_error(reply, "WRONGTYPE")) return "one of the budget's keys exists, and has another type";
    const char *space = strchr(reply->str, ' ');
    return space ? space + 1 : reply->str;
}

bool budget_sender_send(struct budget_sender *s, batch_attempt *attempt, void *batch)
{
    uint64_t failure_ms = 0; /* when the current failures began */
    uint64_t pause_ms = PAUSE_MS_MIN;
    for (bool is_connected = true;; is_connected = connect_next_node(s)) {
        if (is_connected && attempt(s, batch)) failure_ms = 0;
        if (!s->node.failed) return true;
        if (s->is_hopeless) return output_error(s->out, "%s", s->node.failure.text);
        if (failure_ms == 0) {
            failure_ms = clock_ms();
            pause_ms = PAUSE_MS_MIN;
            output_error(s->out, "%s; retrying", s->node.failure.text);
        }
        if (clock_ms() - failure_ms >= s->timeout_ms)
            return output_error(s->out, "giving up: %s", s->node.failure.text);
        uv_sleep((unsigned)pause_ms);
        pause_ms = lesser(2 * pause_ms, PAUSE_MS_MAX);
    }
}
