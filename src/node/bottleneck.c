/* SPDX-License-Identifier: Apache-2.0 */
#include "node/bottleneck.h"

#include "node/context.h"
#include "node/peers/region.h"
#include "node/replication/merge_queue.h"
#include "node/strict/origin.h"
#include "node/strict/turns.h"
#include "node/strict/voter.h"
#include "node/strict_gate.h"

const char *wait_cause_name(enum wait_cause cause)
{
    static const char *const names[WAIT_CAUSES] = {
        [CAUSE_DISK] = "disk",   [CAUSE_SCRIPT] = "script",   [CAUSE_LOCK] = "lock",
        [CAUSE_VOTES] = "votes", [CAUSE_BARRIER] = "barrier", [CAUSE_CATCH_UP] = "catch_up",
    };
    return names[cause];
}

static struct bottleneck here(enum wait_cause cause)
{
    return (struct bottleneck){ .cause = cause };
}

/* A script or transaction holds up the next commit once it has written, and the merge of peers' entries in any case. */
static bool awaits_script(const struct node *n)
{
    return n->commits.awaits_writers || (n->commits.merged < n->commits.written && !merge_queue_is_merging(n));
}

/* A peer's reply counts once its entries are merged, so this is also the cause when all peers have replied. */
static struct bottleneck of_commit(const struct node *n)
{
    return here(awaits_script(n) ? CAUSE_SCRIPT : CAUSE_DISK);
}

/* The peers that are queued ahead of this node withhold their permission too, and no message says which one is running
 * commands. It is the one whose request is oldest, unless a peer has already asked for a turn after this node's: only
 * running commands make such a peer withhold it. */
static uint64_t place_in_queue(const struct node *n, const struct peer_link *l)
{
    const struct barrier_lock_link *lock = &l->barrier.lock;
    const bool is_behind = lock->peer_timestamp != lock->timestamp ? lock->peer_timestamp > lock->timestamp
                                                                   : strcmp(link_name(n, l), n->name) > 0;
    return is_behind ? 0 : lock->peer_timestamp;
}

static struct bottleneck of_lock(struct node *n, const struct region_lock *lock)
{
    if (catch_up_state(n) != CATCH_UP_DONE || initial_sync_blocks(n)) return here(CAUSE_CATCH_UP);
    if (atomic_load(&lock->turns.holders) > 0) return here(CAUSE_LOCK);
    const char *holder = NULL;
    uint64_t first = UINT64_MAX;
    FOR_EACH_MEMBER (n, m) {
        if (m->coordination.awaited_ms[BARRIER_LOCK] == 0 || m->coordination.is_silent || !region_includes(m)) continue;
        const struct peer_link *l = region_link(n, m);
        if (l && l->barrier.lock.permission_until_ms > n->now_ms) continue;
        if (l && l->barrier.out[BARRIER_LOCK].reply != BARRIER_REPLY_NONE) continue;
        const uint64_t place = l ? place_in_queue(n, l) : 0;
        if (place > first || (place == first && holder && strcmp(m->name, holder) > 0)) continue;
        first = place;
        holder = m->name;
    }
    return holder ? (struct bottleneck){ .cause = CAUSE_LOCK, .peer = holder } : of_commit(n);
}

/* If all peers that are still heard have voted, the majority lacks this node's own vote, which needs a sync. */
static struct bottleneck of_votes(const struct node *n)
{
    FOR_EACH_PEER (n, l) {
        const struct member *m = &n->members.members[l->member];
        const bool is_open = l->votes.asked.number == voter_highest(n) && l->votes.reply == VOTE_NONE;
        if (is_open && !m->coordination.is_silent) return (struct bottleneck){ .cause = CAUSE_VOTES, .peer = m->name };
    }
    return of_commit(n);
}

static struct bottleneck of_strict(struct node *n, const struct region_lock *lock)
{
    const enum wait_cause cause = turns_wait_cause(n);
    if (cause == WAIT_CAUSES)
        return (struct bottleneck){ .cause = CAUSE_LOCK, .peer = link_name(n, origin_awaited_link(n)) };
    if (cause == CAUSE_LOCK) return of_lock(n, lock);
    return cause == CAUSE_VOTES ? of_votes(n) : here(cause);
}

static struct bottleneck of_barrier(const struct node *n, const struct barrier_rounds *rounds)
{
    const uint64_t round = atomic_load(&rounds->started);
    if (barrier_has_ended(rounds, round)) return here(CAUSE_CATCH_UP); /* barrier.h (6) */
    FOR_EACH_PEER (n, l) {
        const struct barrier_outgoing *read = &l->barrier.out[BARRIER_READ];
        if (read->requested > 0 && read->reply == BARRIER_REPLY_NONE && !l->barrier.is_lagging)
            return (struct bottleneck){ .cause = CAUSE_BARRIER, .peer = link_name(n, l) };
    }
    return of_commit(n);
}

static bool is_pending(const struct barrier_rounds *rounds)
{
    return !barrier_has_ended(rounds, atomic_load(&rounds->wanted));
}

static uint32_t put(struct bottleneck *bottlenecks, enum wait_target target, struct bottleneck b, uint64_t progress)
{
    bottlenecks[target] = (struct bottleneck){ b.cause, b.peer, progress };
    return 1u << target;
}

uint32_t node_bottlenecks(struct node *n, const struct admission *a, struct bottleneck ret_bottlenecks[WAIT_TARGETS])
{
    uint32_t pending = 0;
    if (awaits_script(n)) pending |= put(ret_bottlenecks, TARGET_COMMIT, of_commit(n), n->commits.appended);
    if (atomic_load(&a->lock->turns.waiters) > 0)
        pending |= put(ret_bottlenecks, TARGET_LOCK, of_lock(n, a->lock), atomic_load(&a->lock->turns.begun));
    const struct strict_gate *gate = node_strict_gate(n);
    if (turns_wait_cause(n) != WAIT_CAUSES || origin_awaited_link(n))
        pending |= put(ret_bottlenecks, TARGET_STRICT, of_strict(n, a->lock),
                       atomic_load(&gate->turns.begun) + atomic_load(&gate->forwarding.ended));
    if (is_pending(a->reads))
        pending |= put(ret_bottlenecks, TARGET_BARRIER, of_barrier(n, a->reads), atomic_load(&a->reads->ended));
    if (is_pending(&a->catch_up->rounds) || atomic_load(node_loading_flag(n)))
        pending |= put(ret_bottlenecks, TARGET_CATCH_UP, here(CAUSE_CATCH_UP), 0);
    return pending;
}
