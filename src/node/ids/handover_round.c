/* SPDX-License-Identifier: Apache-2.0 */
#include "node/ids/handover_round.h"

#include "keyspace/meter/handover.h"
#include "keyspace/meter/untimed_ids.h"
#include "node/context.h"

#define INTERVAL_PERCENT 90u /* of the id window; the rest is for the pass itself */
#define RETRY_MS 1000u
#define STEP_PAUSE_MS 2u
#define NO_RETENTION 1u /* how a node reports a retention of 0, since 0 means that it has not reported yet */

struct handover_round {
    enum handover_state state;
    struct handover *pass; /* the running or the latest; NULL before the first */
    struct buffer settled; /* its seqs */
    struct barrier_poll poll;
    uint64_t due_ms, earliest_ms; /* for the next pass: as planned, and if the horizon waits for it */
    uint64_t step_at_ms;
    uint64_t append; /* the journal append that holds the latest writes */
    uint64_t seq;    /* the own seq that covers them, set once that append is synced */
    uint32_t replica;
    uint64_t stored_ms; /* rule (2) */
};

static void release(struct node *n)
{
    struct handover_round *round = n->handover_round;
    if (round->pass) handover_release(round->pass);
    mem_free(round->pass);
    buffer_release(&round->settled);
}

void handover_round_configure(struct node *n)
{
    const bool forgets_untimed = n->status.usage.settings[SHARED_METER_IDS] == NO_RETENTION;
    if (n->receipts->forgets_untimed == forgets_untimed) return;
    spinlock_take(&n->receipts->lock);
    n->receipts->forgets_untimed = forgets_untimed;
    spinlock_give(&n->receipts->lock);
}

static bool has_events(const struct node *n)
{
    spinlock_take(&n->receipts->lock);
    const bool has_any =
        n->receipts->trailers > 0 || (n->receipts->untimed_bytes > 0 && untimed_ids_are_kept(n->keyspace));
    spinlock_give(&n->receipts->lock);
    return has_any;
}

uint64_t handover_round_horizon_ms(const struct node *n)
{
    return has_events(n) ? n->handover_round->stored_ms : UINT64_MAX;
}

void handover_round_begin(struct node *n, struct barrier_poll poll, uint64_t clock_ms, uint64_t horizon_ms)
{
    struct handover_round *round = n->handover_round;
    if (round->stored_ms > clock_ms) round->stored_ms = 0; /* a clock was set back */
    const bool is_due = n->now_ms >= (horizon_ms > round->stored_ms ? round->earliest_ms : round->due_ms);
    if (round->state != HANDOVER_IDLE || !is_due || !has_events(n)) return;
    if (!round->pass) round->pass = mem_alloc_zero(1, sizeof *round->pass);
    buffer_clear(&round->settled);
    for (uint32_t replica = 0; replica < replicas_count(n->replicas); replica++) {
        const uint64_t seq = replica == REPLICA_NONE ? 0 : receipt_sync_replicated_seq(n, replica);
        buffer_bytes(&round->settled, bytes_of(&seq, sizeof seq));
    }
    n->failed |= !round->pass || round->settled.failed;
    if (!round->pass || round->settled.failed) return;
    const uint32_t number = round->pass->number % UINT32_MAX + 1;
    *round->pass = (struct handover){ .settled = { (void *)round->settled.ptr, replicas_count(n->replicas) },
                                      .polled_ms = clock_ms,
                                      .number = number };
    round->poll = poll;
    round->due_ms = n->now_ms + n->receipts->window_ms * INTERVAL_PERCENT / 100;
    round->state = HANDOVER_POLLING;
}

/* A slice waits until a commit has taken the previous one, which bounds the memory of their working copies. */
static void step_passing(struct node *n, struct handover_round *round)
{
    if (n->now_ms < round->step_at_ms) return;
    round->step_at_ms = n->now_ms + STEP_PAUSE_MS;
    if (n->commits.appended < round->append && keyspace_is_dirty(n->keyspace)) return;
    const bool has_ended = handover_step(n->keyspace, round->pass);
    if (round->pass->has_written) round->append = n->commits.appended + keyspace_is_dirty(n->keyspace);
    if (has_ended) round->state = HANDOVER_SYNCING;
}

static void end_round(const struct node *n, struct handover_round *round)
{
    round->earliest_ms = n->now_ms + RETRY_MS < round->due_ms ? n->now_ms + RETRY_MS : round->due_ms;
    round->state = HANDOVER_IDLE;
}

void handover_round_step(struct node *n)
{
    struct handover_round *round = n->handover_round;
    if (round->state == HANDOVER_IDLE) return;
    const enum poll_state poll = barrier_poll_state(n, round->poll);
    if (round->state == HANDOVER_POLLING && poll == POLL_COMPLETE) {
        round->replica = n->own;
        round->state = HANDOVER_PASSING;
    }
    const bool has_new_replica = round->state != HANDOVER_POLLING && round->replica != n->own;
    if (poll == POLL_VOID || has_new_replica || n->fenced || n->reassignments_due) end_round(n, round);
    if (round->state == HANDOVER_PASSING && !n->stopping) step_passing(n, round);
    if (round->state != HANDOVER_PASSING) handover_release(round->pass);
    if (round->state == HANDOVER_SYNCING && n->commits.synced >= round->append) {
        round->seq = replicas_version(n->replicas, n->own)->durable;
        round->state = HANDOVER_REPLICATING;
    }
    if (round->state == HANDOVER_REPLICATING && receipt_sync_replicated_seq(n, round->replica) >= round->seq) {
        round->stored_ms = round->pass->stored_ms;
        end_round(n, round);
    }
}

enum handover_state handover_round_state(const struct node *n)
{
    return n->handover_round->state;
}

const struct node_part handover_round_part = { .size = sizeof(struct handover_round), .release = release };
