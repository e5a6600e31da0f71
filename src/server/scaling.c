/* SPDX-License-Identifier: Apache-2.0 */
#include "server/scaling.h"

#include "node/node.h"
#include "os/log.h"

#include <stddef.h>
#include <string.h>

bool pod_id_parse(const char *node_id, struct pod_id *ret_pod)
{
    const size_t label_len = strcspn(node_id, ".:");
    const char *dash = memrchr(node_id, '-', label_len), *rest = node_id + label_len;
    int64_t ordinal = 0;
    if (!dash || dash == node_id) return false;
    if (bytes_to_int64(bytes_of(dash + 1, (size_t)(rest - dash - 1)), &ordinal) != ERR_OK) return false;
    *ret_pod = (struct pod_id){ bytes_of(node_id, (size_t)(dash - node_id)), bytes_of_text(rest), ordinal };
    return true;
}

/* Whether the member is down, and a pod of this node's StatefulSet with at least that ordinal. */
static bool is_down_from(const struct scaling *s, const struct view_member *m, int64_t ordinal_min)
{
    const struct pod_id *own = &s->source->pod;
    struct pod_id pod;
    if (m->state != MEMBER_DOWN || !pod_id_parse(m->node, &pod)) return false;
    return bytes_equal(pod.stateful_set, own->stateful_set) && bytes_equal(pod.rest, own->rest) &&
           pod.ordinal >= ordinal_min;
}

/* Leaving and forgetting */

static void request_leave(struct scaling *s)
{
    if (node_loop_admin_request(s->node_loop, ADMIN_LEAVE, bytes_of_text(""), &s->leave) != ERR_OK)
        log_line(LOG_ERROR, "cannot leave the cluster: out of memory");
}

/* On the node loop. A remaining peer may be restarting, and Kubernetes limits the wait with SIGKILL. */
static void on_leave_done(struct node_request *request, const struct action *result)
{
    struct scaling *s = (struct scaling *)(void *)((char *)request - offsetof(struct scaling, leave));
    if (result->as.admin_reply.result == ADMIN_RESULT_UNSAFE) request_leave(s);
    if (result->as.admin_reply.result != ADMIN_RESULT_LAST_MAJORITY) return;
    log_line(LOG_WARN, "cannot leave the cluster yet: %s", admin_result_text(ADMIN_RESULT_LAST_MAJORITY));
    atomic_store(&s->is_leave_due, true); /* that refusal can be immediate */
}

/* On the node loop. After a refusal, a later tick tries again if the member is still down. */
static void on_forget_done(struct node_request *request, const struct action *result)
{
    (void)request;
    if (result->as.admin_reply.result != ADMIN_RESULT_DONE)
        log_line(LOG_WARN, "cannot forget a removed pod: %s", admin_result_text(result->as.admin_reply.result));
}

static void forget_removed(struct scaling *s)
{
    const struct view *view = node_loop_view(s->node_loop);
    for (uint32_t i = 0; i < view->members_count; i++) {
        const struct view_member *m = &view->members[i];
        if (!is_down_from(s, m, s->replicas)) continue;
        log_event(LOG_INFO, "forgetting {peer}: the StatefulSet was scaled to {replicas}", log_kind("scaled_down"),
                  log_text("peer", m->node), log_number("replicas", s->replicas));
        if (node_loop_admin_request(s->node_loop, ADMIN_FORGET_AUTOMATICALLY, bytes_of_text(m->node), &s->forget) !=
            ERR_OK)
            log_line(LOG_WARN, "cannot forget a removed pod: out of memory");
    }
    view_drop(view);
}

/* Reading the number of replicas */

static void read_in_pool(uv_work_t *work)
{
    struct scaling *s = work->data;
    s->result = s->source->read(s->source, &s->replicas, s->error);
}

static void on_read(uv_work_t *work, int status);

static void begin_read(struct scaling *s)
{
    REQUIRE(!s->is_reading);
    s->is_reading = true;
    s->work.data = s;
    REQUIRE(uv_queue_work(s->loop, &s->work, read_in_pool, on_read) == 0);
}

static void on_read(uv_work_t *work, int status)
{
    struct scaling *s = work->data;
    REQUIRE(status == 0); /* it is never cancelled */
    s->is_reading = false;
    if (s->result != ERR_OK && (!s->has_failed || s->phase == SCALING_DECIDING))
        log_event(
            LOG_WARN,
            "cannot read the StatefulSet's replicas, so removed pods remain members, and an empty pod waits for a "
            "peer: {detail}",
            log_kind("replicas_unknown"), log_text("detail", s->error));
    s->has_failed = s->result != ERR_OK;
    const bool is_known = s->result == ERR_OK && s->replicas > 0;
    const bool is_removed = is_known && s->source->pod.ordinal >= s->replicas;
    switch (s->phase) {
    case SCALING_OFF:
        break;
    case SCALING_RUNNING:
        if (!is_removed) node_loop_report_pods(s->node_loop, is_known ? (uint64_t)s->replicas : PODS_UNKNOWN);
        if (is_known && !is_removed) forget_removed(s);
        break;
    case SCALING_SIGNALLED:
        s->phase = SCALING_DECIDING;
        begin_read(s);
        break;
    case SCALING_DECIDING:
        s->phase = SCALING_OFF;
        if (!is_removed) {
            s->stop(s->context);
            break;
        }
        log_event(LOG_INFO, "leaving the cluster: the StatefulSet was scaled to {replicas}", log_kind("scaled_down"),
                  log_number("replicas", s->replicas));
        request_leave(s);
        break;
    }
}

/* The first read reports a missing permission long before it matters. */
void scaling_start(struct scaling *s, uv_loop_t *loop, struct node_loop *node_loop)
{
    if (!s->source) return;
    s->loop = loop;
    s->node_loop = node_loop;
    s->phase = SCALING_RUNNING;
    s->leave.done = on_leave_done;
    s->forget.done = on_forget_done;
    begin_read(s);
}

void scaling_tick(struct scaling *s)
{
    if (atomic_exchange(&s->is_leave_due, false)) request_leave(s);
    if (s->phase != SCALING_RUNNING || s->is_reading) return;
    const struct view *view = node_loop_view(s->node_loop);
    bool is_needed = bootstrap_is_waiting(view->bootstrap.state);
    for (uint32_t i = 0; i < view->members_count; i++)
        is_needed |= is_down_from(s, &view->members[i], s->source->pod.ordinal);
    view_drop(view);
    if (is_needed) begin_read(s);
}

void scaling_terminate(struct scaling *s)
{
    if (s->phase == SCALING_OFF) {
        s->stop(s->context);
    } else if (s->is_reading) {
        s->phase = SCALING_SIGNALLED;
    } else {
        s->phase = SCALING_DECIDING;
        begin_read(s);
    }
}

void scaling_end(struct scaling *s)
{
    s->phase = SCALING_OFF;
}
