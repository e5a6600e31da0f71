/* SPDX-License-Identifier: Apache-2.0 */
#include "node/bulk_pacing.h"

#include "node/commit.h"
#include "node/context.h"
#include "node/replication/lock.h"

#define WINDOW_SLICES 2u
#define AWAITED_SLICES_MAX 128u
#define ENTRY_BYTES 16u           /* at least, in a block */
#define PATIENCE_MS_PER_SLICE 20u /* a peer that merges more slowly, some 50,000 entries a second, is sick */

struct bulk_pacing {
    uint64_t awaited_append; /* takes the writes that have used up the allowance; 0: some of it is left */
};

/* --- Bulk writers --- */

static uint64_t window(const struct node *n)
{
    return (uint64_t)WINDOW_SLICES * n->config.slice_cells;
}

/* Rule (4). All entries count, since the peer may be busy with other writers, but only with some of this node's. */
static uint64_t earn_patience(const struct node *n, struct peer_link *l, uint64_t merged)
{
    struct bulk_link *b = &l->bulk;
    if (merged == b->merged) return 0;
    uint64_t total = 0;
    for (uint32_t i = 1; i < l->digest.count; i++) total += l->digest.entries[i].known;
    const uint64_t entries = total - lesser(total, b->merged_of_all);
    b->merged = merged;
    b->merged_of_all = total;
    return lesser(entries, UINT32_MAX) * PATIENCE_MS_PER_SLICE / n->config.slice_cells;
}

/* Rules (3) and (4). */
static bool is_awaited(struct node *n, struct peer_link *l)
{
    struct bulk_link *b = &l->bulk;
    if (!l->digest.received_full) return false;
    const uint64_t published = replicas_version(n->replicas, n->own)->known;
    const uint64_t merged = digest_lookup(&l->digest, n->own).known, lag = published - lesser(published, merged);
    const uint64_t elapsed_ms = n->now_ms - b->stepped_ms;
    b->spent_ms += b->is_outside ? elapsed_ms : 0;
    b->spent_ms = lesser(b->spent_ms, timeout_ms(n, TIMEOUT_BULK_PAUSE));
    b->spent_ms -= lesser(b->spent_ms, earn_patience(n, l, merged) + (b->is_outside ? 0 : elapsed_ms));
    b->stepped_ms = n->now_ms;
    b->is_outside = lag > window(n);
    return b->is_outside && b->spent_ms < timeout_ms(n, TIMEOUT_BULK_PAUSE) &&
           lag <= (uint64_t)AWAITED_SLICES_MAX * n->config.slice_cells;
}

static bool has_staged_slice(const struct node *n)
{
    return staging_blocks(n)->bytes >= (uint64_t)ENTRY_BYTES * n->config.slice_cells;
}

/* Rule (5). */
static void report_progress(struct node *n, struct peer_link *l)
{
    const uint32_t replica = link_replica(n, l);
    if (replica == REPLICA_NONE || !node_may_answer(l)) return;
    const uint64_t reported = digest_lookup(&l->digest, replica).sent_known;
    if (replicas_version(n->replicas, replica)->known >= reported + n->config.slice_cells)
        sync_send_digest(n, l, REPLICA_NONE);
}

/* Commits have to keep up too, or one commit could be larger than the window. */
static void renew_allowance(struct node *n, bool awaits_peer)
{
    struct bulk_pacing *b = n->bulk_pacing;
    if (b->awaited_append == 0) b->awaited_append = n->commits.appended + keyspace_is_dirty(n->keyspace);
    const bool is_committed = n->commits.appended >= b->awaited_append || !keyspace_is_dirty(n->keyspace);
    if (awaits_peer || !is_committed) {
        bulk_continue_at(n, n->now_ms + n->config.barrier_period_ms);
        return;
    }
    b->awaited_append = 0;
    atomic_store(&bulk_gate(n)->allowance, BULK_SLICE_BYTES);
}

/* --- Other regions --- */

static void set_reading(struct node *n, struct peer_link *l, enum bulk_reading reading)
{
    const bool is_paused = reading != BULK_READS, was_paused = l->bulk.reading != BULK_READS;
    l->bulk.reading = reading;
    l->bulk.since_us = n->now_us;
    struct action *a = is_paused != was_paused ? node_act(n, is_paused ? ACTION_PAUSE : ACTION_RESUME) : NULL;
    if (a) a->as.link.link = l->id;
}

void bulk_note_read(struct node *n, struct peer_link *l)
{
    if (!lock_is_timed(n) || l->stage != LINK_ESTABLISHED || link_is_tunnel(l) || l->bulk.reading != BULK_READS) return;
    if (!has_staged_slice(n) || !n->members.members[l->member].coordination.is_foreign) return;
    set_reading(n, l, BULK_AWAITS_MERGE);
    l->bulk.append = n->commits.appended + 1;
    l->bulk.until_ms = n->now_ms + timeout_ms(n, TIMEOUT_BULK_PAUSE); /* the link also carries heartbeats */
}

/* A step does not know how long it takes, so the next one measures the merge. */
static void step_reading(struct node *n, struct peer_link *l)
{
    struct bulk_link *b = &l->bulk;
    if (b->reading == BULK_HAS_MERGED && n->now_us > b->since_us) {
        b->until_ms = lesser(b->until_ms, n->now_ms + (n->now_us - b->since_us) / 1000);
        set_reading(n, l, BULK_RESTS);
    }
    if (b->reading == BULK_AWAITS_MERGE && n->commits.merged >= b->append) set_reading(n, l, BULK_HAS_MERGED);
    if (n->now_ms >= b->until_ms) set_reading(n, l, BULK_READS);
    if (b->reading != BULK_READS) bulk_continue_at(n, b->reading == BULK_HAS_MERGED ? n->now_ms : b->until_ms);
}

void bulk_pace(struct node *n)
{
    struct bulk_gate *g = bulk_gate(n);
    if (lock_role(n) == ROLE_UNUSED) return;
    bool awaits_peer = false;
    FOR_EACH_PEER (n, l) {
        if (l->bulk.reading != BULK_READS) step_reading(n, l);
        if (!region_includes(&n->members.members[l->member])) continue;
        awaits_peer |= is_awaited(n, l);
        report_progress(n, l);
    }
    if (has_staged_slice(n) || receipt_sync_needs_append(n)) commit_hurry(n, true); /* rule (5) */
    const bool is_paced = keyspace_writes_refused(n->keyspace) == ERR_OK; /* or the writers would not learn that */
    if (is_paced != atomic_load(&g->is_paced)) atomic_store(&g->is_paced, is_paced);
    if (!bulk_gate_is_open(g)) renew_allowance(n, awaits_peer);
    if (!bulk_gate_is_open(g) || barrier_has_ended(&g->rounds, atomic_load(&g->rounds.wanted))) return;
    bulk_add_debt(n, DEBTOR_GC, n->config.slice_cells); /* the writers will leave GC none of the allowance */
    atomic_store(&g->rounds.ended, atomic_fetch_add(&g->rounds.started, 1) + 1);
}

static const char *check(const struct node *n)
{
    const struct bulk_gate *g = bulk_gate(n);
    if (n->bulk_pacing->awaited_append > 0 && !bulk_gate_is_open(g) && n->wake.bulk_ms == UINT64_MAX)
        return "bulk.h (4): the node is stepped while writers wait for a peer";
    return atomic_load(&g->is_paced) && lock_role(n) == ROLE_UNUSED ? "bulk.h (3): only the lock paces writers" : NULL;
}

const struct node_part bulk_pacing_part = { .size = sizeof(struct bulk_pacing), .check = check };
