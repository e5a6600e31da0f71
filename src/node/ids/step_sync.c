/* SPDX-License-Identifier: Apache-2.0 */
#include "node/ids/step_sync.h"

#include "keyspace/receipts/batch.h"
#include "node/context.h"
#include "node/peers/format.h"
#include "node/staging.h"

#define REPORT_MS 250u

struct step_sync {
    bool was_ready;  /* when rule (1) was last evaluated */
    bool has_format; /* the journal has announced format version 7 */
    uint64_t journaled_version, sent_version;
    uint64_t report_at_ms, reported_progress;
};

bool step_sync_refuses(const struct node *n, uint64_t options)
{
    return n->receipts->steps.is_used && !(options & OPTION_STEP_LOGS);
}

const char *step_sync_refusal(const struct node *n)
{
    return n->receipts->steps.is_used ? FORMAT_7_REFUSAL : FORMAT_REFUSAL;
}

/* Rule (1). A node that is not ready may not know all members yet. */
static bool is_supported(const struct node *n)
{
    FOR_EACH_MEMBER (n, m) {
        if (member_is_active(m) && !m->reads_step_logs) return false;
    }
    return membership_is_alone(&n->members) || (n->ready && membership_has_members(&n->members));
}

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

void step_sync_step(struct node *n, bool timed)
{
    struct step_sync *s = n->step_sync;
    struct step_state *steps = &n->receipts->steps;
    if (!steps->is_used) {
        if (timed || n->wake.readiness || s->was_ready != n->ready) steps->is_supported = is_supported(n);
        s->was_ready = n->ready;
        return;
    }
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

void step_sync_recover_format(struct node *n)
{
    n->step_sync->has_format = true;
    step_state_use(&n->receipts->steps);
}

void step_sync_choose_format(struct node *n)
{
    if (n->step_sync->has_format || !n->receipts->steps.is_used) return;
    n->step_sync->has_format = true;
    staging_request(n, RECORD_IDENTITY);
    if (!n->has_new_id) node_notice(n, NOTICE_FORMAT_UPGRADED, n->name, FORMAT_7, "");
}

bool step_sync_has_format(const struct node *n)
{
    return n->step_sync->has_format;
}

bool step_sync_write_report(struct node *n, struct buffer *batch)
{
    struct step_sync *s = n->step_sync;
    if (staging_take_request(n, RECORD_RECEIPTS)) n->receipts->steps.needs_append = false;
    const uint64_t version = n->receipts->steps.version;
    if (!s->has_format || s->journaled_version == version) return false;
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
    if (step_sync_refuses(n, l->options)) { /* the peer has joined just as the first step ran */
        link_close_refused(n, l, link_name(n, l), FORMAT_7_REFUSAL);
        return;
    }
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
