/* SPDX-License-Identifier: Apache-2.0 */
#include "node/ids/corrector.h"

#include "keyspace/meter/record.h"
#include "keyspace/meter/void_buckets.h"
#include "keyspace/ops/step_audit.h"
#include "keyspace/receipts/duplicates.h"
#include "keyspace/receipts/retention.h"
#include "node/context.h"
#include "node/ids/handover_round.h"
#include "node/ids/id_lease.h"
#include "node/ids/removal_sync.h"
#include "node/meters/full_poll.h"
#include "node/replication/salvage.h"

#define ROUND_MS 250u
#define ROUND_MS_PER_LINK 10u /* reports grow with the cluster */
#define SUSPECTS_PER_STEP 1024u
#define SUSPECTS_PER_PAUSE_MS 64u /* keeps passes to a small share of the node's time */
#define CHUNKS_PER_STEP 16u

struct corrector {
    uint64_t round_at_ms, pass_at_ms;
    bool is_active; /* the node or a peer held receipts at the last round */
    bool is_polling, is_passing, is_expiring;
    struct barrier_poll poll;
    bool was_elected;       /* when the poll began; the other members poll only to settle witnesses */
    uint64_t poll_clock_ms; /* the earliest clock before the poll */
    struct duplicate_pass pass;
    size_t dormant_suspects; /* in the latest complete pass */
    struct id_lease lease;
};

void corrector_start(struct node *n)
{
    struct receipts *r = n->receipts;
    if (!membership_is_alone(&n->members)) atomic_store(&r->lease_end_ms, 0);
    receipt_sync_set_writer(n);
    receipt_sync_locate(n);
    spinlock_take(&r->lock);
    r->late_return = (struct late_return){ n->epoch, .name_hash = member_name_hash(n->name) };
    receipts_note_recovery(r, n->clock_ms);
    /* Corruption may have destroyed the receipt of a correction, which must not be made again. */
    if (salvage_is_corrupt(n) && r->logs_count > 0) receipts_raise_horizon(r, n->clock_ms);
    spinlock_give(&r->lock);
}

static bool is_replicated(const void *context, uint32_t replica, uint64_t seq)
{
    return receipt_sync_replicated_seq(context, replica) >= seq;
}

/* Rule (1). */
static bool is_elected(const struct node *n, uint64_t *ret_clock_ms)
{
    uint32_t missing = 0;
    *ret_clock_ms = lesser(keyspace_clock_ms(n->keyspace), timekeeper_collection_limit_ms(n));
    FOR_EACH_MEMBER (n, m) missing += member_is_active(m);
    FOR_EACH_PEER (n, l) {
        const struct receipt_link *link = &l->receipts;
        if (!link->elects_this_node) continue;
        missing--;
        if (link->clock_ms < *ret_clock_ms) *ret_clock_ms = link->clock_ms;
    }
    return missing == 0 && n->ready && receipt_sync_corrector(n) == n->name;
}

/* Rule (3). */
static uint64_t window_start_ms(const struct node *n)
{
    const uint64_t clock_ms = n->corrector->poll_clock_ms;
    return clock_ms > n->receipts->window_ms ? clock_ms - n->receipts->window_ms : 0;
}

static void start_pass(struct node *n, bool has_polled)
{
    struct corrector *c = n->corrector;
    c->is_passing = true;
    c->pass = (struct duplicate_pass){ .corrects = has_polled && c->was_elected,
                                       .is_replicated = is_replicated,
                                       .context = n,
                                       .horizon_ms = handover_round_horizon_ms(n),
                                       .has_polled = has_polled,
                                       .hooks = &meter_witness_hooks };
    if (window_start_ms(n) < c->pass.horizon_ms) c->pass.horizon_ms = window_start_ms(n);
    if (step_audit_is_pending(n->keyspace)) c->pass.horizon_ms = 0;
}

static void continue_pass(struct node *n)
{
    struct corrector *c = n->corrector;
    if (c->pass.has_polled && barrier_poll_state(n, c->poll) == POLL_VOID)
        c->pass.corrects = c->pass.has_polled = false;
    c->is_passing = !duplicate_pass_step(n->keyspace, &c->pass, SUSPECTS_PER_STEP);
    if (!c->is_passing) c->dormant_suspects = c->pass.dormant;
    if (!c->is_passing && c->pass.corrects) removal_sync_raise_horizon(n, c->pass.horizon_ms);
    c->pass_at_ms = n->now_ms + c->pass.next / SUSPECTS_PER_PAUSE_MS;
}

/* Members drop the receipts of steps at different times, so a peer may still need the horizon to pass these. */
static bool has_recent_steps(const struct receipts *r)
{
    for (uint32_t i = 0; i < r->logs_count; i++) {
        if (r->logs[i]->steps.newest_ms > r->horizon_ms) return true;
    }
    return false;
}

/* Rule (4). Rounds would achieve nothing then, and would keep an idle cluster writing to its disks for a week. */
static bool all_are_dormant(const struct node *n, uint64_t clock_ms)
{
    const struct receipts *r = n->receipts;
    const bool has_suspects = r->suspects.len / sizeof(struct suspect) > n->corrector->dormant_suspects;
    const uint64_t window_start_ms = clock_ms - lesser(clock_ms, r->window_ms);
    if (r->removals.count == 0 || has_suspects || r->late_return.writes.range.to_ms > 0) return false;
    if (removals_limit_horizon(r, window_start_ms) > r->horizon_ms) return false;
    for (uint32_t i = 0; i < r->logs_count; i++) {
        const struct receipt_log *log = r->logs[i];
        const uint32_t chunks = log_chunk_count(log);
        const uint64_t newest_ms = chunks > 0 ? log_chunk(r, log, chunks - 1)->newest_ms : 0;
        if (greater(newest_ms, log->steps.newest_ms) > receipts_settled_ms(r)) return false;
    }
    return true;
}

/* A peer that has restarted examines its duplicates again, until dormant_ms has risen. That needs everyone's clock. */
static bool corrects_for_peer(const struct node *n)
{
    bool is_asked = false;
    FOR_EACH_PEER (n, l) is_asked |= l->receipts.has_listed_logs;
    return is_asked && receipt_sync_corrector(n) == n->name;
}

static void start_round(struct node *n)
{
    struct corrector *c = n->corrector;
    struct receipts *r = n->receipts;
    const uint64_t clock_ms = keyspace_clock_ms(n->keyspace);
    spinlock_take(&r->lock);
    /* A horizon from a wrong clock would date all new receipts in the future. */
    if (r->horizon_ms > clock_ms + CLOCK_ERROR_MS_MAX) r->horizon_ms = clock_ms;
    if (r->removals.dormant_ms > clock_ms + CLOCK_ERROR_MS_MAX) r->removals.dormant_ms = clock_ms;
    /* Dormant receipts keep void buckets too, which must not exhaust the meters' reserve. */
    if (void_buckets_use_reserve(n->keyspace)) receipts_raise_horizon(r, r->removals.dormant_ms);
    late_return_watch(r, full_poll_obstacle(n) == ADMIN_RESULT_DONE, clock_ms);
    const bool has_receipts = r->by_id.count > 0 || r->trailers > 0 || has_recent_steps(r);
    const bool are_dormant = all_are_dormant(n, clock_ms);
    spinlock_give(&r->lock);
    const bool has_work = has_receipts && (!are_dormant || corrects_for_peer(n));
    c->round_at_ms = n->now_ms + ROUND_MS + (uint64_t)ROUND_MS_PER_LINK * n->links_count;
    c->is_expiring = has_receipts;
    c->is_active = has_work;
    FOR_EACH_PEER (n, l) {
        if (!(has_work || l->receipts.wants_report)) continue;
        c->is_active = true;
        if (node_may_answer(l)) receipt_sync_report(n, l, has_work ? REPORT_WITH_LOGS : REPORT_WITHOUT_LOGS);
    }
    if (c->is_passing || n->now_ms < c->pass_at_ms) return;
    const bool may_poll = c->is_active && !c->is_polling;
    if (may_poll) c->was_elected = is_elected(n, &c->poll_clock_ms);
    if (may_poll && (c->was_elected || c->pass.has_witnesses)) {
        c->poll = barrier_poll_start(n);
        c->is_polling = true;
        if (c->was_elected) handover_round_begin(n, c->poll, c->poll_clock_ms, window_start_ms(n));
    } else {
        start_pass(n, false);
    }
}

void corrector_step(struct node *n)
{
    struct corrector *c = n->corrector;
    struct receipts *r = n->receipts;
    id_lease_step(n, &c->lease);
    handover_round_configure(n);
    receipt_sync_spread_unverified(n);
    if (r->logs_count == 0) return;
    receipt_sync_locate(n);
    if (n->now_ms >= c->round_at_ms) start_round(n);
    if (c->is_polling) {
        const enum poll_state state = barrier_poll_state(n, c->poll);
        c->is_polling = state == POLL_PENDING;
        if (state == POLL_COMPLETE) start_pass(n, true);
    }
    if (c->is_passing) continue_pass(n);
    handover_round_step(n);
    for (uint32_t i = 0; i < CHUNKS_PER_STEP && c->is_expiring; i++) {
        spinlock_take(&r->lock);
        c->is_expiring = receipts_expire(r, keyspace_clock_ms(n->keyspace));
        spinlock_give(&r->lock);
    }
}

uint64_t corrector_wake_at_ms(const struct node *n)
{
    const struct corrector *c = n->corrector;
    if (c->is_passing || c->is_expiring || handover_round_state(n) == HANDOVER_PASSING) return n->now_ms + 1;
    return c->is_active ? c->round_at_ms : UINT64_MAX;
}

const struct node_part corrector_part = { .size = sizeof(struct corrector) };
