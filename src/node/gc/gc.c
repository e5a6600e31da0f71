/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/gc.h"

#include "keyspace/gc/collect.h"
#include "keyspace/ops/tombstones.h"
#include "node/context.h"
#include "node/gc/retire.h"
#include "node/snapshots.h"

#define UNSYNCED_SLICES_MAX 4u
#define MUCH_GARBAGE_DIVISOR 16u
#define PAUSED_MS 5u                /* between attempts while the disk or a peer is behind */
#define FUTILE_MS 25u               /* after a pass that has achieved little: its counters may wait for a long time */
#define DIGEST_ENTRIES_PER_MS 5000u /* computing the watermarks of a large cluster takes time as well */

struct gc {
    bool has_more, awaits_snapshot;
    uint32_t unsynced; /* entries rewritten since bulk_append */
    uint64_t pass_at_ms;
    uint64_t rewrite_append; /* commits the last entry that was rewritten */
    uint64_t bulk_append;    /* commits the last few slices of rewrites */
    uint64_t refetch_append; /* journals the last block with older versions */
    uint64_t round;          /* as in struct gc_pass */
    struct buffer inputs;    /* of the last round */
};

/* Waiting counters are visited again only if something has changed that gc_plan depends on. */
static uint64_t next_round(struct node *n, const struct gc_pass *pass)
{
    const struct watermarks *marks = &pass->marks;
    const uint64_t awaited_ms = watermarks_awaited_ms(n);
    const uint64_t scalars[] = { marks->stable, watermarks_outage_id(marks), pass->may_drop, history_version(n),
                                 lesser(marks->delivered_ms, awaited_ms) };
    struct buffer inputs = { 0 };
    buffer_bytes(&inputs, bytes_of(scalars, sizeof scalars));
    buffer_bytes(&inputs, bytes_of(marks->replicated, marks->count * sizeof(uint64_t)));
    buffer_bytes(&inputs, bytes_of(marks->horizons, marks->count * sizeof(uint64_t)));
    node_fail(n, buffer_end(&inputs));
    n->gc->round += !bytes_equal(buffer_view(&inputs), buffer_view(&n->gc->inputs));
    buffer_release(&n->gc->inputs);
    n->gc->inputs = inputs;
    return n->gc->round;
}

/* A rewritten entry holds a working copy until its commit is synced. */
static uint32_t slice_cells(struct node *n)
{
    const bool may_write = n->commits.synced >= n->gc->bulk_append && bulk_gate_is_open(bulk_gate(n));
    return (may_write ? n->config.slice_cells : 0) + bulk_repay(n, DEBTOR_GC);
}

static void note_rewrites(struct node *n, uint32_t count)
{
    struct gc *gc = n->gc;
    if (count == 0) return;
    bulk_gate_pay(bulk_gate(n), (uint64_t)count * BULK_SLICE_BYTES / n->config.slice_cells);
    gc->rewrite_append = n->commits.appended + 1;
    gc->unsynced += count;
    if (gc->unsynced < UNSYNCED_SLICES_MAX * n->config.slice_cells) return;
    gc->bulk_append = gc->rewrite_append;
    gc->unsynced = 0;
}

static bool has_much_garbage(const struct node *n)
{
    return keyspace_tombstones(n->keyspace).bytes > keyspace_bytes_cached(n->keyspace) / MUCH_GARBAGE_DIVISOR;
}

static void collect(struct node *n)
{
    struct gc *gc = n->gc;
    const bool can_write = !n->reassignments_due && keyspace_writes_refused(n->keyspace) == ERR_OK;
    /* An older version must find the tombstone that supersedes it. And a snapshot records the horizons at its start,
     * so it must find everything above them. */
    const bool only_rewrites = n->commits.merged < gc->refetch_append || snapshots_has_boundary(n);
    const uint32_t cells = slice_cells(n);
    gc->has_more = keyspace_has_garbage(n->keyspace) && can_write;
    gc->awaits_snapshot = gc->has_more && snapshots_has_boundary(n) && has_much_garbage(n);
    gc->pass_at_ms = n->now_ms + (gc->has_more ? PAUSED_MS : 0);
    if (!gc->has_more || cells == 0) return;
    struct gc_pass pass = { .cells_max = cells };
    pass.may_drop = watermarks_find(n, &pass.marks) && !only_rewrites;
    pass.round = next_round(n, &pass);
    if (n->failed) return;
    node_fail(n, keyspace_collect(n->keyspace, &pass));
    REQUIRE(pass.may_drop || pass.dropped == 0);
    watermarks_await(n, pass.until_ms);
    note_rewrites(n, (uint32_t)pass.written);
    const bool is_futile = 16 * (pass.dropped + pass.dismissed + pass.written) < cells;
    const uint64_t pause_ms = (uint64_t)n->links_count * replicas_count(n->replicas) / DIGEST_ENTRIES_PER_MS;
    if (is_futile) bulk_forgive(n, DEBTOR_GC);
    gc->has_more = pass.more;
    gc->pass_at_ms = n->now_ms + pause_ms + (!pass.more ? GC_PASS_MS : is_futile ? FUTILE_MS : 0);
}

void gc_tick(struct node *n)
{
    outage_step(n);
    if (!n->config.gc_enabled || keyspace_ttls_refused(n->keyspace)) return; /* it depends on the time */
    watermarks_step(n);
    if (n->now_ms >= n->gc->pass_at_ms && !n->failed) collect(n);
    if (n->gc->has_more)
        bulk_continue_at(n, n->gc->pass_at_ms);
    else
        bulk_forgive(n, DEBTOR_GC);
    retire_step(n);
}

bool gc_awaits_snapshot(const struct node *n)
{
    return n->gc->awaits_snapshot;
}

void gc_note_refetch(struct node *n)
{
    n->gc->refetch_append = n->commits.appended + 1;
}

void gc_note_new_member(const struct node *n, struct member *m)
{
    outage_hold_until(m, n->gc->rewrite_append);
}

static void release(struct node *n)
{
    buffer_release(&n->gc->inputs);
}

const struct node_part gc_part = { .size = sizeof(struct gc), .release = release };
