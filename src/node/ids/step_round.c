/* SPDX-License-Identifier: Apache-2.0 */
#include "node/ids/step_round.h"

#include "keyspace/ops/step_audit.h"
#include "keyspace/receipts/retention.h"
#include "node/context.h"
#include "node/meters/full_poll.h"

#define ROUNDS 3u
#define ROUND_MS_MAX 5000u /* a member that takes longer has a backlog, whose deltas omit more */
#define JOIN_MS_MAX 1000u  /* the corrector polls only while there are receipts */
#define CYCLE_MS_MIN 1000u
#define CHUNKS_PER_STEP 16u

enum round_stage { ROUND_IDLE, ROUND_POLLING, ROUND_REPLICATING };

struct step_round {
    enum round_stage stage;
    uint32_t rounds_done;
    uint64_t step_at_ms, cycle_at_ms, round_began_ms;
    struct full_poll poll;
    struct buffer polled; /* the version vector after the poll */
    struct step_audit audit;
    bool is_busy; /* an audit or abandonment continues at once */
    /* Rule (3). */
    uint64_t gossip_seq, rejoins; /* the latter: the sum of all epochs, as of the former */
    uint32_t own_epoch;
    bool is_polling_for_audit;
    struct full_poll audit_poll;
};

/* Returns whether any receipt is not obsolete yet. */
static bool choose_candidates(struct receipts *r)
{
    bool has_any = false;
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        struct step_log *steps = &r->logs[i]->steps;
        if (r->logs[i]->kind == LOG_STEPS) steps->candidate_end = greater(r->logs[i]->end, steps->abandoned_end);
        has_any |= steps->candidate_end > steps->obsolete_end;
    }
    spinlock_give(&r->lock);
    return has_any;
}

static void make_candidates_obsolete(struct receipts *r)
{
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < r->logs_count; i++) {
        struct step_log *steps = &r->logs[i]->steps;
        steps->obsolete_end = greater(steps->obsolete_end, steps->candidate_end);
    }
    r->steps.version++;
    spinlock_give(&r->lock);
}

static void begin_round(struct node *n, uint32_t rounds_done)
{
    struct step_round *s = n->step_round;
    s->stage = ROUND_POLLING;
    s->rounds_done = rounds_done;
    s->round_began_ms = n->now_ms;
    s->poll = full_poll_join(n);
}

static bool has_replicated(const struct node *n)
{
    const struct buffer *polled = &n->step_round->polled;
    const uint64_t *seqs = (const void *)polled->ptr;
    for (uint32_t replica = 1; replica < polled->len / sizeof *seqs; replica++) {
        if (receipt_sync_replicated_seq(n, replica) < seqs[replica]) return false;
    }
    return true;
}

/* Rule (1). */
static void advance_rounds(struct node *n)
{
    struct step_round *s = n->step_round;
    const bool may_poll =
        n->ready && receipt_sync_corrector(n) == n->name && full_poll_obstacle(n) == ADMIN_RESULT_DONE;
    if (!may_poll || n->now_ms > s->round_began_ms + ROUND_MS_MAX) s->stage = ROUND_IDLE;
    if (s->stage == ROUND_IDLE && may_poll && n->now_ms >= s->cycle_at_ms && choose_candidates(n->receipts)) {
        s->cycle_at_ms = n->now_ms + CYCLE_MS_MIN;
        begin_round(n, 0);
    }
    const bool has_begun = barrier_poll_next(n).round > s->poll.poll.round;
    if (s->stage == ROUND_POLLING && !has_begun && n->now_ms > s->round_began_ms + JOIN_MS_MAX)
        s->poll = full_poll_start(n);
    if (s->stage == ROUND_POLLING && full_poll_has_ended(n, &s->poll)) {
        full_poll_copy_vector(n, &s->polled);
        s->stage = ROUND_REPLICATING;
    }
    if (s->stage != ROUND_REPLICATING || n->failed || !has_replicated(n)) return;
    s->stage = ROUND_IDLE;
    if (s->rounds_done + 1 < ROUNDS)
        begin_round(n, s->rounds_done + 1);
    else
        make_candidates_obsolete(n->receipts);
}

/* Rule (2), and the limit on memory, which steps do not check themselves. Returns whether there is more to do.
 * By an unchecked clock that is behind, all steps would seem late. */
static bool abandon_receipts(struct node *n)
{
    struct receipts *r = n->receipts;
    bool has_more = !keyspace_ttls_refused(n->keyspace);
    FOR_EACH_MEMBER (n, m) has_more &= !member_is_active(m) || !m->coordination.is_foreign;
    spinlock_take(&r->lock);
    for (uint32_t i = 0; i < CHUNKS_PER_STEP && has_more; i++) has_more = receipts_abandon_late_steps(r, n->clock_ms);
    (void)receipts_make_room(r, n->clock_ms);
    spinlock_give(&r->lock);
    return has_more;
}

static void set_return_audit(struct node *n, enum return_audit state)
{
    spinlock_take(&n->receipts->lock);
    n->receipts->steps.return_audit = state;
    spinlock_give(&n->receipts->lock);
    n->step_round->is_polling_for_audit = false;
}

/* A node that starts takes all earlier rejoins for new, since it does not store what its audits have found. */
static void detect_rejoin(struct node *n)
{
    struct step_round *s = n->step_round;
    if (s->gossip_seq == n->members.gossip_seq && s->own_epoch == n->epoch) return;
    s->gossip_seq = n->members.gossip_seq;
    s->own_epoch = n->epoch;
    uint64_t rejoins = n->epoch;
    FOR_EACH_MEMBER (n, m) rejoins += m->epoch;
    if (rejoins == s->rejoins) return;
    s->rejoins = rejoins;
    s->audit = (struct step_audit){ 0 };
    set_return_audit(n, RETURN_AUDIT_AWAITS_POLL);
}

static void poll_for_audit(struct node *n)
{
    struct step_round *s = n->step_round;
    const bool was_polling = s->is_polling_for_audit;
    s->is_polling_for_audit = n->receipts->steps.return_audit == RETURN_AUDIT_AWAITS_POLL && n->ready &&
                              full_poll_obstacle(n) == ADMIN_RESULT_DONE;
    if (!s->is_polling_for_audit) return;
    if (!was_polling) s->audit_poll = full_poll_start(n);
    if (full_poll_has_ended(n, &s->audit_poll)) set_return_audit(n, RETURN_AUDIT_DUE);
}

/* Returns whether there is more to do. */
static bool continue_audit(struct node *n)
{
    struct receipts *r = n->receipts;
    const enum err err = step_audit_continue(n->keyspace, &n->step_round->audit);
    if (err != ERR_PARTIAL) node_fail(n, err);
    const bool is_pending = step_audit_is_pending(n->keyspace);
    spinlock_take(&r->lock);
    unverified_await_audit(&r->steps, is_pending, n->clock_ms, n->status.usage.settings[SHARED_BUDGET_IDS]);
    spinlock_give(&r->lock);
    return err == ERR_PARTIAL;
}

void step_round_step(struct node *n)
{
    struct step_round *s = n->step_round;
    detect_rejoin(n);
    if (n->now_ms < s->step_at_ms || !n->receipts->steps.is_used) return;
    advance_rounds(n);
    poll_for_audit(n);
    const bool is_auditing = continue_audit(n);
    s->is_busy = abandon_receipts(n) || is_auditing;
    s->step_at_ms = n->now_ms + (s->is_busy ? 2 : FULL_POLL_RETRY_MS);
}

uint64_t step_round_wake_at_ms(const struct node *n)
{
    const struct step_round *s = n->step_round;
    return s->is_busy || s->is_polling_for_audit || s->stage != ROUND_IDLE ? s->step_at_ms : UINT64_MAX;
}

static void release(struct node *n)
{
    buffer_release(&n->step_round->polled);
}

const struct node_part step_round_part = { .size = sizeof(struct step_round), .release = release };
