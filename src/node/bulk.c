/* SPDX-License-Identifier: Apache-2.0 */
#include "node/bulk.h"

#include "keyspace/replica.h"
#include "node/context.h"
#include "node/replication/lock_role.h"

#define DEBT_CELLS_PER_ENTRY 8u /* GC visits an entry several times before it is freed */
#define DEBT_SLICES_MAX 7u      /* in one step */
#define WINDOW_SLICES 12u
#define ALLOWANCE_SLICES 4u

struct bulk {
    struct bulk_gate gate;
    struct bulk_debt expiry;
    uint64_t awaited_append; /* takes the writes that have used up the allowance; 0: some of it is left */
    bool may_run;
};

struct bulk_gate *bulk_gate(struct node *n)
{
    return &n->bulk->gate;
}

/* --- The node's own work --- */

bool bulk_may_run(const struct node *n)
{
    return n->bulk->may_run;
}

void bulk_continue_at(struct node *n, uint64_t at_ms)
{
    n->wake.bulk_ms = lesser(n->wake.bulk_ms, at_ms);
}

uint32_t bulk_repay(const struct node *n, struct bulk_debt *debt)
{
    const uint64_t entries = replicas_entries_added(n->replicas);
    debt->cells += DEBT_CELLS_PER_ENTRY * (entries - debt->entries);
    debt->entries = entries;
    const uint64_t cells = lesser(debt->cells, (uint64_t)DEBT_SLICES_MAX * n->config.slice_cells);
    debt->cells -= cells;
    return (uint32_t)cells;
}

void bulk_begin_step(struct node *n, bool timed)
{
    struct bulk *b = n->bulk;
    b->may_run = timed;
    if (!timed) return;
    n->wake.bulk_ms = UINT64_MAX;
    if (keyspace_expire(n->keyspace, n->config.slice_cells + bulk_repay(n, &b->expiry)))
        bulk_continue_at(n, n->now_ms);
    else
        b->expiry.cells = 0;
}

/* --- Bulk writers --- */

uint64_t bulk_window(const struct node *n)
{
    return (uint64_t)WINDOW_SLICES * n->config.slice_cells;
}

/* Rules (3) and (4). */
static bool is_awaited(struct node *n, struct peer_link *l)
{
    uint64_t *until_ms = &l->bulk.healthy_until_ms;
    const uint64_t published = replicas_version(n->replicas, n->own)->known;
    const bool is_within =
        l->digest.received_full && published <= digest_lookup(&l->digest, n->own).known + bulk_window(n);
    *until_ms = is_within ? UINT64_MAX : lesser(*until_ms, n->now_ms + n->config.barrier_timeout_ms);
    return !is_within && n->now_ms < *until_ms;
}

/* Rule (5). */
static void report_progress(struct node *n, struct peer_link *l)
{
    const uint32_t replica = link_replica(n, l);
    if (replica == REPLICA_NONE || !node_may_answer(l)) return;
    const uint64_t reported = digest_lookup(&l->digest, replica).sent_known;
    if (replicas_version(n->replicas, replica)->known >= reported + n->config.slice_cells)
        sync_send_digest(n, l, replica);
}

/* The node's own disk has to keep up too, or one commit could be larger than the window. */
static void renew_allowance(struct node *n, bool awaits_peer)
{
    struct bulk *b = n->bulk;
    if (b->awaited_append == 0) b->awaited_append = n->commits.appended + keyspace_is_dirty(n->keyspace);
    const uint64_t unpublished = n->own_seq - replicas_version(n->replicas, n->own)->known;
    const bool is_committed = n->commits.appended >= b->awaited_append || !keyspace_is_dirty(n->keyspace);
    if (awaits_peer || !is_committed || unpublished > bulk_window(n)) {
        bulk_continue_at(n, n->now_ms + n->config.barrier_period_ms);
        return;
    }
    b->awaited_append = 0;
    atomic_store(&b->gate.allowance, (int64_t)ALLOWANCE_SLICES * BULK_SLICE_BYTES);
}

void bulk_pace_writers(struct node *n)
{
    struct bulk_gate *g = &n->bulk->gate;
    if (lock_role(n) == ROLE_UNUSED) return;
    bool awaits_peer = false;
    FOR_EACH_PEER (n, l) {
        if (!region_includes(&n->members.members[l->member])) continue;
        awaits_peer |= is_awaited(n, l);
        report_progress(n, l);
    }
    const bool is_paced = keyspace_writes_refused(n->keyspace) == ERR_OK; /* or the writers would not learn that */
    if (is_paced != atomic_load(&g->is_paced)) atomic_store(&g->is_paced, is_paced);
    if (!bulk_gate_is_open(g)) renew_allowance(n, awaits_peer);
    if (bulk_gate_is_open(g) && !barrier_has_ended(&g->rounds, atomic_load(&g->rounds.wanted)))
        atomic_store(&g->rounds.ended, atomic_fetch_add(&g->rounds.started, 1) + 1);
}

static const char *check(const struct node *n)
{
    const struct bulk_gate *g = &n->bulk->gate;
    if (n->bulk->awaited_append > 0 && !bulk_gate_is_open(g) && n->wake.bulk_ms == UINT64_MAX)
        return "bulk.h (4): the node is stepped while writers wait for a peer";
    return atomic_load(&g->is_paced) && lock_role(n) == ROLE_UNUSED ? "bulk.h (3): only the lock paces writers" : NULL;
}

const struct node_part bulk_part = { .size = sizeof(struct bulk), .check = check };
