/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/meters/event_sender.h"

#include "base/alloc.h"
#include "cli/transfer/meter_commands.h"
#include "cli/transfer/row.h"
#include "os/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <uv.h>

#define BATCH_EVENTS 10000u
#define BATCH_TEXT_BYTES (1u << 20)
#define EVENTS_PER_WRITE 1000u /* lets the node start on a batch */
#define REPLY_TIMEOUT_MS_MIN 1000u
#define REPLY_TIMEOUT_MS_MAX 15000u
#define PAUSE_MS_MIN 100u
#define PAUSE_MS_MAX 2000u
#define ID_RETENTION_MS_DEFAULT (35 * DAY_MS)
#define ID_RETENTION_FIELD "quipu_meter_id_retention_ms:"

struct queued_event {
    struct event_row row;
    size_t refusal_at; /* in the batch's refusals, which may move until the row is concluded */
    enum event_outcome outcome;
    bool is_due; /* it is part of the next or the current attempt */
};

static void refuse(struct event_batch *batch, struct queued_event *event, const char *reason)
{
    event->outcome = EVENT_REFUSED;
    event->refusal_at = batch->refusals.len;
    buffer_bytes(&batch->refusals, bytes_of(reason, strlen(reason) + 1));
}

/* Connecting */

/* Leaves time to try other nodes. */
static uint32_t reply_timeout_ms(const struct event_sender *s)
{
    return (uint32_t)greater(REPLY_TIMEOUT_MS_MIN, lesser(s->failure_timeout_ms / 4, REPLY_TIMEOUT_MS_MAX));
}

static void inspect_node(struct event_sender *s, size_t shard)
{
    pipeline_shard_command(&s->node, shard, "INFO", 0);
    const redisReply *info = pipeline_read(&s->node);
    const char *text = info && info->type == REDIS_REPLY_STRING ? info->str : ""; /* the user may lack the permission */
    buffer_u8(&s->awaits_peer,
              !s->report->is_dry_run && strstr(text, "quipu_peers:") && !strstr(text, "quipu_peers:0"));
    if (s->awaits_peer.failed) pipeline_fail(&s->node, "%s", err_text(ERR_NOMEM));
    /* These would count some events again in a later run. */
    if (strstr(text, "quipu_version:0.4.") || strstr(text, "quipu_version:0.5."))
        pipeline_fail(&s->node, "%s runs a release before 0.6.0; upgrade it first", s->node.server);
    const char *retention = strstr(text, ID_RETENTION_FIELD);
    if (retention) s->id_retention_ms = strtoull(retention + strlen(ID_RETENTION_FIELD), NULL, 10);
}

static bool connect_node(struct event_sender *s)
{
    const struct options *o = s->options;
    pipeline_close(&s->node);
    buffer_clear(&s->awaits_peer);
    if (!cluster_pipeline_open(&s->node, o, s->report->out, &s->address.node, reply_timeout_ms(s)) ||
        (o->db > 0 && !pipeline_select(&s->node, o->db)))
        return false;
    for (size_t i = 0; i < pipeline_shard_count(&s->node); i++) inspect_node(s, i);
    return !s->node.failed;
}

bool event_sender_reconnect(struct event_sender *s)
{
    failover_next(&s->address, s->options, &s->node);
    return connect_node(s);
}

/* One attempt at the batch in `sent` */

static void queue_event(struct event_sender *s, const struct event_row *row)
{
    /* A derived id includes the time. */
    const char *id_option = row->has_derived_id ? "ID" : "DATEDID";
    if (s->report->is_dry_run)
        meter_queue_dry_run(&s->node, row->name, bucket_at(RESOLUTION_DAY, (uint64_t)row->at_ms));
    else
        meter_queue_event(&s->node, row->name, row->amount, row->at_ms, id_option, row->id);
}

/* A failure shows when the replies are read. */
static void send_due(struct event_sender *s)
{
    for (size_t i = 0; i < s->sent.count; i++) {
        if (s->sent.events[i].is_due) queue_event(s, &s->sent.events[i].row);
        if (i % EVENTS_PER_WRITE == 0 && !pipeline_flush(&s->node)) return;
    }
    for (size_t shard = 0; shard < s->awaits_peer.len; shard++) {
        if (!s->awaits_peer.ptr[shard]) continue;
        pipeline_shard_command(&s->node, shard, "WAIT", 2);
        pipeline_integer(&s->node, 1);
        pipeline_integer(&s->node, reply_timeout_ms(s) / 2);
    }
    (void)!pipeline_flush(&s->node);
}

/* Whether the error is about the node's state or version, not about the event. */
static bool is_node_error(const redisReply *reply)
{
    return failover_is_due(reply) || redis_reply_is_error(reply, "ERR unknown command") ||
           redis_reply_is_error(reply, "ERR syntax");
}

const char *event_sender_refusal(const redisReply *reply)
{
    if (!redis_reply_is_error(reply, "") || is_node_error(reply)) return NULL;
    if (redis_reply_is_error(reply, "WRONGTYPE")) return "the key exists and is not a meter";
    if (redis_reply_is_error(reply, "IDREUSED")) return EVENT_ID_REUSED;
    return redis_reply_is_error(reply, "ERR ") ? reply->str + strlen("ERR ") : reply->str;
}

static void take_check(struct event_sender *s, struct queued_event *event, bool is_retained)
{
    if (!is_retained)
        refuse(&s->sent, event, "the time is beyond the meter's retention");
    else if ((uint64_t)event->row.at_ms > clock_wall_us() / 1000 + CLOCK_CLIENT_AHEAD_MS_MAX)
        refuse(&s->sent, event, "the time is more than an hour in the future");
    else
        event->outcome = event->row.is_repeat ? EVENT_DUPLICATE : EVENT_RECORDED;
}

static void take_reply(struct event_sender *s, struct queued_event *event, const redisReply *reply)
{
    const bool is_error = redis_reply_is_error(reply, "");
    event->is_due = redis_reply_is_error(reply, "OOM ");
    if (event->is_due) s->full_node = s->node.server;
    if (event->is_due)
        snprintf(s->no_room, sizeof s->no_room, "%s", reply->str);
    else if (is_error ? is_node_error(reply) : reply->type != REDIS_REPLY_INTEGER)
        pipeline_reject(&s->node, "an event", reply);
    else if (is_error)
        refuse(&s->sent, event, event_sender_refusal(reply));
    else if (s->report->is_dry_run)
        take_check(s, event, reply->integer == 1);
    else if (event->outcome == EVENT_PENDING)
        event->outcome = reply->integer == 1 ? EVENT_RECORDED : EVENT_DUPLICATE;
}

/* Without a peer the events are still recorded, as any write in a partition is. */
static void read_confirmation(struct event_sender *s, size_t shard)
{
    const redisReply *reply = pipeline_read(&s->node);
    if (reply && (reply->type != REDIS_REPLY_INTEGER || reply->integer == 0)) {
        s->awaits_peer.ptr[shard] = false;
        output_error(s->report->out,
                     "warning: no peer of %s has confirmed the events; if its disk is lost, run the command again",
                     s->node.server);
    }
}

static void read_replies(struct event_sender *s)
{
    for (size_t i = 0; i < s->sent.count && !s->node.failed; i++) {
        const redisReply *reply = s->sent.events[i].is_due ? pipeline_read(&s->node) : NULL;
        if (reply) take_reply(s, &s->sent.events[i], reply);
    }
    for (size_t shard = 0; shard < s->awaits_peer.len; shard++)
        if (s->awaits_peer.ptr[shard]) read_confirmation(s, shard);
    for (size_t i = 0; i < s->sent.count && s->node.failed; i++)
        s->sent.events[i].is_due = s->sent.events[i].outcome != EVENT_REFUSED;
}

/* Retrying */

struct retry {
    size_t due_min;                   /* the fewest events still due after any attempt */
    uint64_t progress_ms, failure_ms; /* when due_min last fell; when the current failures began, or 0 */
    uint32_t pause_ms;
};

static size_t count_due(const struct event_batch *batch)
{
    size_t count = 0;
    for (size_t i = 0; i < batch->count; i++) count += batch->events[i].is_due;
    return count;
}

/* These two return false after a message, when the time is up. */
static bool may_retry_failure(struct event_sender *s, struct retry *retry)
{
    if (retry->failure_ms == 0) {
        retry->failure_ms = clock_ms();
        output_error(s->report->out, "%s; retrying, so events that it has recorded may be reported as duplicates",
                     s->node.failure.text);
    }
    if (clock_ms() - retry->failure_ms < s->failure_timeout_ms) return true;
    return output_error(s->report->out, "giving up: %s", s->node.failure.text);
}

static bool may_await_room(struct event_sender *s, struct retry *retry, size_t due)
{
    retry->failure_ms = 0;
    if (due < retry->due_min)
        *retry = (struct retry){ .due_min = due, .progress_ms = clock_ms(), .pause_ms = PAUSE_MS_MIN };
    if (!s->has_waited_for_room) output_error(s->report->out, "waiting for room on %s: %s", s->full_node, s->no_room);
    s->has_waited_for_room = true;
    if (clock_ms() - retry->progress_ms < s->room_timeout_ms) return true;
    return output_error(s->report->out, "giving up: %s still has no room: %s", s->full_node, s->no_room);
}

static bool await_outcomes(struct event_sender *s)
{
    struct retry retry = { .due_min = SIZE_MAX, .pause_ms = PAUSE_MS_MIN };
    for (;;) {
        read_replies(s);
        const size_t due = count_due(&s->sent);
        if (due == 0) return true;
        if (!(s->node.failed ? may_retry_failure(s, &retry) : may_await_room(s, &retry, due))) return false;
        uv_sleep(retry.pause_ms);
        retry.pause_ms = 2 * retry.pause_ms < PAUSE_MS_MAX ? 2 * retry.pause_ms : PAUSE_MS_MAX;
        if (!s->node.failed || event_sender_reconnect(s)) send_due(s);
    }
}

/* Batches */

static bool fail_without_memory(struct event_sender *s)
{
    output_error(s->report->out, "%s", err_text(ERR_NOMEM));
    s->has_failed = true;
    return false;
}

static bool complete_sent(struct event_sender *s)
{
    struct event_batch *batch = &s->sent;
    if (s->has_failed || batch->count == 0) return !s->has_failed;
    for (size_t i = 0; s->is_offline && i < batch->count; i++)
        if (batch->events[i].is_due) take_check(s, &batch->events[i], true);
    s->has_failed = !s->is_offline && !await_outcomes(s);
    if (batch->refusals.failed) return fail_without_memory(s);
    const uint64_t now_ms = clock_wall_us() / 1000;
    for (struct queued_event *e = batch->events; e < batch->events + batch->count; e++) {
        if (s->has_failed && e->is_due) break;
        const bool was_known = e->outcome == EVENT_DUPLICATE && !e->row.is_repeat;
        s->derived_duplicates += was_known && e->row.has_derived_id;
        s->has_later_duplicate |= was_known && e->row.has_derived_id && s->has_recorded;
        s->has_recorded |= e->outcome == EVENT_RECORDED;
        s->recorded_beyond_retention +=
            e->outcome == EVENT_RECORDED && (uint64_t)e->row.at_ms + s->id_retention_ms < now_ms;
        if (e->outcome == EVENT_REFUSED) e->row.refusal = (const char *)batch->refusals.ptr + e->refusal_at;
        s->conclude(s->context, &e->row, e->outcome);
    }
    batch->count = 0;
    buffer_clear(&batch->text);
    buffer_clear(&batch->refusals);
    return !s->has_failed;
}

static bool send_batch(struct event_sender *s)
{
    if (!complete_sent(s)) return false;
    if (s->filling.count == 0) return true;
    const struct event_batch empty = s->sent;
    s->sent = s->filling;
    s->filling = empty;
    if (!s->is_offline) send_due(s);
    return true;
}

static bool allocate(struct event_batch *batch)
{
    batch->events = mem_alloc_zero(BATCH_EVENTS, sizeof *batch->events);
    return batch->events && buffer_reserve(&batch->text, BATCH_TEXT_BYTES + 3 * NAME_BYTES_MAX);
}

bool event_sender_open(struct event_sender *s)
{
    if (!allocate(&s->filling) || !allocate(&s->sent)) return fail_without_memory(s);
    s->id_retention_ms = ID_RETENTION_MS_DEFAULT;
    s->address = failover_start(s->options);
    bool is_connected = connect_node(s);
    for (uint32_t i = 1; !is_connected && i < s->options->nodes_count; i++) is_connected = event_sender_reconnect(s);
    if (is_connected) return true;
    s->is_offline = s->report->is_dry_run && !s->options->flags.replace;
    output_error(s->report->out, "%s%s", s->is_offline ? "warning: the rows are not checked against a node: " : "",
                 s->node.failure.text);
    return s->is_offline;
}

bool event_sender_add(struct event_sender *s, const struct event_row *row)
{
    struct event_batch *batch = &s->filling;
    struct queued_event *event = &batch->events[batch->count++];
    *event = (struct queued_event){ .row = *row, .outcome = EVENT_PENDING, .is_due = !row->refusal };
    if (row->refusal) {
        refuse(batch, event, row->refusal);
    } else {
        event->row.name = row_keep_text(&batch->text, row->name);
        event->row.amount = row_keep_text(&batch->text, row->amount);
        event->row.id = row_keep_text(&batch->text, row->id);
    }
    if (batch->refusals.failed) return fail_without_memory(s);
    return (batch->count < BATCH_EVENTS && batch->text.len < BATCH_TEXT_BYTES) || send_batch(s);
}

bool event_sender_flush(struct event_sender *s)
{
    return send_batch(s) && complete_sent(s);
}

void event_sender_warn(const struct event_sender *s)
{
    const struct output *out = s->report->out;
    const bool was_appended = s->has_recorded && !s->has_later_duplicate;
    if (s->derived_duplicates > 0 && !was_appended && !s->options->flags.source)
        output_error(out,
                     "warning: duplicates without an id: %" PRIu64
                     "; this is expected if these rows were loaded before, and they count once; only if they are "
                     "different events that equal rows of another file, delete the meters and load each file with its "
                     "own --source NAME",
                     s->derived_duplicates);
    if (s->recorded_beyond_retention > 0)
        output_error(out,
                     "warning: rows older than --meter-id-retention (%" PRIu64 " days): %" PRIu64
                     "; if they were loaded "
                     "that long ago, they count twice; --from TIME leaves old rows out",
                     s->id_retention_ms / DAY_MS, s->recorded_beyond_retention);
}

void event_sender_close(struct event_sender *s)
{
    pipeline_close(&s->node);
    buffer_release(&s->awaits_peer);
    mem_free(s->filling.events);
    mem_free(s->sent.events);
    buffer_release(&s->filling.text);
    buffer_release(&s->sent.text);
    buffer_release(&s->filling.refusals);
    buffer_release(&s->sent.refusals);
}
