/* SPDX-License-Identifier: Apache-2.0 */
#include "node/gc/gc.h"

#include "keyspace/gc/collect.h"
#include "node/context.h"
#include "node/gc/retire.h"
#include "node/snapshots.h"

#define PASS_CELLS (4 * n->config.slice_cells) /* a few milliseconds */
#define BUSY_CELLS (PASS_CELLS / 16)
#define DIGEST_ENTRIES_PER_MS 5000u /* computing the watermarks of a large cluster takes time as well */

struct gc {
    enum gc_pace pace;
    uint64_t pass_at_ms;
    uint64_t rewrite_append; /* commits the last entry that was rewritten */
    uint64_t bulk_append;    /* commits the last pass that rewrote many */
    uint64_t refetch_append; /* journals the last block with older versions */
    uint64_t round;          /* as in struct gc_pass */
    struct buffer inputs;    /* of the last round */
};

enum gc_mode { GC_PAUSED, GC_REWRITES_ONLY, GC_COLLECTS };

struct gc_conditions {
    bool has_garbage, can_write;
    bool awaits_sync;     /* each rewritten entry holds a working copy until its commit is synced */
    bool awaits_refetch;  /* an older version must find the tombstone that supersedes it */
    bool is_snapshotting; /* a snapshot records the horizons at its start, so it must find everything above them */
};

static enum gc_mode gc_decide(struct gc_conditions c)
{
    if (!c.has_garbage || !c.can_write || c.awaits_sync) return GC_PAUSED;
    return c.awaits_refetch || c.is_snapshotting ? GC_REWRITES_ONLY : GC_COLLECTS;
}

/* Waiting counters are visited again only if something has changed that gc_plan depends on. */
static uint64_t next_round(struct node *n, const struct gc_pass *pass)
{
    const struct watermarks *marks = &pass->marks;
    const uint64_t awaited_ms = watermarks_awaited_ms(n);
    const uint64_t scalars[] = { marks->stable, marks->contact_ms, pass->may_drop, history_version(n),
                                 marks->delivered_ms < awaited_ms ? marks->delivered_ms : awaited_ms };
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

static void collect(struct node *n)
{
    struct gc *gc = n->gc;
    const enum gc_mode mode = gc_decide((struct gc_conditions){
        .has_garbage = keyspace_has_garbage(n->keyspace),
        .can_write = !n->reassignments_due && keyspace_writes_refused(n->keyspace) == ERR_OK,
        .awaits_sync = n->commits.synced < gc->bulk_append,
        .awaits_refetch = n->commits.merged < gc->refetch_append,
        .is_snapshotting = snapshots_has_boundary(n),
    });
    if (mode == GC_PAUSED) return;
    struct gc_pass pass = { .cells_max = PASS_CELLS };
    pass.may_drop = watermarks_find(n, &pass.marks) && mode == GC_COLLECTS;
    pass.round = next_round(n, &pass);
    if (n->failed) return;
    node_fail(n, keyspace_collect(n->keyspace, &pass));
    REQUIRE(pass.may_drop || pass.dropped == 0);
    watermarks_await(n, pass.until_ms);
    if (pass.written > 0) gc->rewrite_append = n->commits.appended + 1;
    if (pass.written >= BUSY_CELLS) gc->bulk_append = gc->rewrite_append;
    /* A pass that achieves little may be visiting counters that will wait for a long time. */
    gc->pace = !pass.more ? GC_PACE_IDLE : pass.dropped + pass.written >= BUSY_CELLS ? GC_PACE_URGENT : GC_PACE_STEADY;
    const uint64_t pause_ms = (uint64_t)n->links_count * replicas_count(n->replicas) / DIGEST_ENTRIES_PER_MS;
    gc->pass_at_ms = n->now_ms + pause_ms + (pass.more ? 0 : GC_PASS_MS);
}

void gc_tick(struct node *n)
{
    outage_step(n);
    if (!n->config.gc_enabled) return;
    watermarks_step(n);
    if (n->now_ms >= n->gc->pass_at_ms && !n->failed) collect(n);
    retire_step(n);
}

enum gc_pace gc_pace(const struct node *n)
{
    if (retire_is_scanning(n)) return GC_PACE_URGENT;
    return n->gc->pace == GC_PACE_IDLE && outage_is_hurried(n) ? GC_PACE_STEADY : n->gc->pace;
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
