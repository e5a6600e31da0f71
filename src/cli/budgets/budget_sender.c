/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/budgets/budget_sender.h"

#include "cli/commands/saving.h"
#include "cli/shard_set.h"
#include "os/clock.h"

#include <uv.h>

#define BATCH_ROWS 256u
#define REPLY_TIMEOUT_MS_MIN 1000u
#define REPLY_TIMEOUT_MS_MAX 15000u
#define PAUSE_MS_MIN 100u
#define PAUSE_MS_MAX 2000u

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

/* One attempt at a batch */

static void queue_row(struct budget_sender *s, const struct import_row *row)
{
    const struct import_values values = budget_table_values(s->table, row);
    const struct bytes name = values.items[BUDGET_COLUMN_NAME];
    const bool updates = s->options->flags.update;
    size_t words = 2 + (size_t)updates + (size_t)!s->writes;
    for (size_t i = BUDGET_COLUMN_NAME + 1; i < BUDGET_VALUES; i++) words += values.items[i].len > 0 ? 2 : 0;
    pipeline_shard_command(&s->node, shard_of_key(s->options, name), "QUIPU.BUDGET", words);
    pipeline_text(&s->node, "IMPORT");
    pipeline_bytes(&s->node, name);
    for (size_t i = BUDGET_COLUMN_NAME + 1; i < BUDGET_VALUES; i++) {
        if (values.items[i].len == 0) continue;
        pipeline_text(&s->node, budget_column_names[i]);
        pipeline_bytes(&s->node, values.items[i]);
    }
    if (updates) pipeline_text(&s->node, "UPDATE");
    if (!s->writes) pipeline_text(&s->node, "DRY_RUN");
}

static void take_state(struct budget_sender *s, struct import_row *row, const redisReply *reply)
{
    const bool is_state = redis_reply_is_strings(reply) && reply->elements > 0;
    for (enum import_outcome state = 0; is_state && state < IMPORT_STATES; state++) {
        if (strcmp(reply->element[0]->str, import_state_names[state]) != 0) continue;
        const bool was_written =
            row->may_be_written && (row->outcome == IMPORT_CREATED || row->outcome == IMPORT_UPDATED);
        if (state != IMPORT_UNCHANGED || !was_written) row->outcome = state;
        return;
    }
    s->is_hopeless = true;
    pipeline_reject(&s->node, "the import", reply);
}

static void take_error(struct budget_sender *s, struct import_row *row, const redisReply *reply)
{
    const bool is_denied = redis_reply_is_error(reply, "NOPERM");
    const bool is_old = redis_reply_is_error(reply, "ERR unknown");
    const char *space = strchr(reply->str, ' '), *reason = space ? space + 1 : reply->str;
    if (is_denied) reason = "the user's prefixes do not cover this budget";
    if (redis_reply_is_error(reply, "WRONGTYPE")) reason = "one of the budget's keys exists, and has another type";
    s->is_hopeless = is_old || redis_reply_is_error(reply, "OOM") || (is_denied && strstr(reply->str, "to run the"));
    if (is_old) {
        pipeline_fail(&s->node, "%s runs a release that cannot import budgets; upgrade it first", s->node.server);
    } else if (s->is_hopeless || failover_is_due(reply) || redis_reply_is_error(reply, "NOREPLICAS") ||
               redis_reply_is_error(reply, "UNCONFIRMED") || redis_reply_is_error(reply, "MOVED") ||
               redis_reply_is_error(reply, "CLUSTERDOWN") || redis_reply_is_error(reply, "TRYAGAIN")) {
        pipeline_reject(&s->node, "the import", reply);
    } else if (!budget_table_refuse(s->table, row, reason)) {
        s->is_hopeless = true;
        pipeline_fail(&s->node, "%s", err_text(ERR_NOMEM));
    }
}

/* Returns whether any row was answered. */
static bool attempt(struct budget_sender *s, struct import_row *first, struct import_row *end)
{
    bool has_progressed = false;
    for (const struct import_row *row = first; row < end; row++)
        if (row->is_due) queue_row(s, row);
    for (struct import_row *row = first; row < end; row++) {
        if (!row->is_due) continue;
        const redisReply *reply = s->node.failed ? NULL : pipeline_read(&s->node);
        if (reply) (reply->type == REDIS_REPLY_ERROR ? take_error : take_state)(s, row, reply);
        row->is_due = s->node.failed;
        row->may_be_written |= row->is_due && s->writes;
        has_progressed |= !row->is_due;
    }
    return has_progressed;
}

/* Batches */

static bool send_batch(struct budget_sender *s, struct import_row *first, struct import_row *end)
{
    uint64_t failure_ms = 0; /* when the current failures began */
    uint64_t pause_ms = PAUSE_MS_MIN;
    for (struct import_row *row = first; row < end; row++) row->is_due = row->outcome != IMPORT_REFUSED;
    for (bool is_connected = true;; is_connected = connect_next_node(s)) {
        if (is_connected && attempt(s, first, end)) failure_ms = 0;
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

bool budget_sender_run(struct budget_sender *s, bool writes)
{
    const size_t count = s->table->count;
    struct progress progress = {
        .action = writes ? "imported" : "checked", .unit = "budgets", .began_ms = clock_ms(), .total = count
    };
    s->writes = writes;
    for (s->rows_passed = 0; s->rows_passed < count;) {
        struct import_row *first = s->table->rows + s->rows_passed;
        const size_t rows = lesser(BATCH_ROWS, count - s->rows_passed);
        if (!send_batch(s, first, first + rows)) return false;
        s->rows_passed += rows;
        progress_add(&progress, rows);
    }
    output_progress(NULL);
    return true;
}
