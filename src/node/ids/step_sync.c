/* SPDX-License-Identifier: Apache-2.0 */
#include "node/ids/step_sync.h"

#include "keyspace/receipts/batch.h"
#include "node/context.h"
#include "node/peers/format.h"
#include "node/staging.h"

#define REPORT_MS 250u

struct step_sync {
    uint64_t journaled_version, sent_version;
    uint64_t report_at_ms, reported_progress;
};

/* A number that changes whenever a step log grows or loses receipts. */
static uint64_t progress_of(struct receipts *r)
{
    uint64_t sum = 0;
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        const struct receipt_log *log = r->logs[i];
        const struct time_range abandoned = log->steps.abandoned;
        if (log->kind == LOG_STEPS) sum += log->end + log->steps.abandoned_end + abandoned.to_ms - abandoned.from_ms;
    }
    spinlock_give(&r->lock);
    return sum;
}

void step_sync_step(struct node *n)
{
    struct step_sync *s = n->step_sync;
    struct step_state *steps = &n->receipts->steps;
    if (!steps->is_used) return;
    if (n->now_ms >= s->report_at_ms) {
        const uint64_t progress = progress_of(n->receipts);
        steps->version += progress != s->reported_progress;
        s->reported_progress = progress;
        s->report_at_ms = n->now_ms + REPORT_MS;
    }
    if (steps->needs_append && !n->journal_full && !n->stopping) staging_request(n, RECORD_RECEIPTS);
    const uint64_t version = steps->version;
    if (s->sent_version == version) return;
    s->sent_version = version;
    FOR_EACH_PEER (n, l) {
        if (node_may_answer(l)) step_sync_send(n, l);
    }
}

/* The journal */

bool step_sync_write_report(struct node *n, struct buffer *batch)
{
    struct step_sync *s = n->step_sync;
    if (staging_take_request(n, RECORD_RECEIPTS)) n->receipts->steps.needs_append = false;
    const uint64_t version = n->receipts->steps.version;
    if (format_in_use(n) < FORMAT_7 || s->journaled_version == version) return false;
    s->journaled_version = version;
    receipt_batch_write_report(n->receipts, batch);
    return true;
}

/* Links */

void step_sync_send(struct node *n, struct peer_link *l)
{
    struct receipts *r = n->receipts;
    const uint64_t version = r->steps.version;
    if (l->receipts.step_version == version || !l->is_greeted || l->stage != LINK_ESTABLISHED) return;
    l->receipts.step_version = version;
    struct buffer body = { 0 };
    buffer_u8(&body, RECEIPTS_STEP_REPORT);
    spinlock_take(&r->lock);
    step_report_write(r, &body);
    spinlock_give(&r->lock);
    node_send_body(n, l, FRAME_RECEIPTS, &body);
}

enum err step_sync_receive(struct node *n, struct peer_link *l, struct reader *report)
{
    struct receipts *r = n->receipts;
    struct missed_steps missed = { 0 };
    spinlock_take(&r->lock);
    const enum err err = step_report_merge(r, report, &l->receipts.cursors, &missed);
    unverified_check(r, &l->receipts.cursors, &missed, n->clock_ms, n->status.usage.settings[SHARED_BUDGET_IDS]);
    spinlock_give(&r->lock);
    return err;
}

static void init(struct node *n, const struct node_options *options)
{
    n->receipts->steps.own_region = member_name_hash(options->region ? options->region : "");
}

const struct node_part step_sync_part = { .size = sizeof(struct step_sync), .init = init };
