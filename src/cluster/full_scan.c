/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/full_scan.h"

#include "base/alloc.h"
#include "base/force.h"
#include "cluster/backlog.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"

#define PREFETCH_POSITIONS 16u
#define POSITIONS_MIN (1u << 16) /* that a walk may keep under any memory limit */
#define RUN_POSITIONS 4096u      /* sorted in well under a millisecond */

/* Sorted once it is full or the walk has ended; then read from `next` on. */
struct run {
    struct backlog_position *positions;
    uint32_t count, next, cap;
    uint64_t next_seq; /* a copy of that position's seq, which saves a cache miss in heap comparisons */
};

/* The runs of one replica. During the merge they form a min-heap by next_seq. */
struct gathered {
    struct full_scan_range range;
    uint64_t covered; /* the runs have the seqs up to this; later ones wait for another walk */
    struct run *runs;
    uint32_t runs_count, runs_cap;
    bool is_merging;
};

struct full_scan {
    struct keyspace *keyspace;
    const struct replicas *replicas;
    struct walk walk;
    bool is_walked;
    enum err err;     /* of a visit */
    uint32_t current; /* all earlier ranges have been sent */
    uint32_t count;
    uint64_t positions; /* that this walk has gathered and kept */
    uint16_t *index;    /* by replica: 1 + its index in `gathered`; 0: not requested */
    uint32_t index_count;
    struct backlog_position spare[RUN_POSITIONS]; /* for sorting */
    struct gathered gathered[];
};

static enum err index_ranges(struct full_scan *s)
{
    for (uint32_t i = 0; i < s->count; i++) {
        uint32_t end = s->gathered[i].range.replica + 1;
        if (end > s->index_count) s->index_count = end;
    }
    s->index = mem_alloc_zero(s->index_count, sizeof *s->index);
    if (!s->index) return ERR_NOMEM;
    for (uint32_t i = 0; i < s->count; i++) s->index[s->gathered[i].range.replica] = (uint16_t)(i + 1);
    return ERR_OK;
}

enum err full_scan_new(struct keyspace *keyspace, const struct replicas *replicas, const struct full_scan_range *ranges,
                       uint32_t count, struct full_scan **ret_scan)
{
    REQUIRE(count > 0 && count <= REPLICAS_MAX);
    struct full_scan *s = mem_alloc_zero(1, sizeof *s + count * sizeof *s->gathered);
    if (!s) return ERR_NOMEM;
    s->keyspace = keyspace;
    s->replicas = replicas;
    s->count = count;
    for (uint32_t i = 0; i < count; i++) s->gathered[i] = (struct gathered){ ranges[i], .covered = ranges[i].to };
    if (index_ranges(s) != ERR_OK) {
        full_scan_free(s);
        return ERR_NOMEM;
    }
    *ret_scan = s;
    return ERR_OK;
}

static void gathered_release(struct gathered *g)
{
    for (uint32_t i = 0; i < g->runs_count; i++) mem_free(g->runs[i].positions);
    mem_free(g->runs);
    g->runs = NULL;
    g->runs_count = g->runs_cap = 0;
    g->is_merging = false;
}

void full_scan_free(struct full_scan *s)
{
    if (!s) return;
    for (uint32_t i = 0; i < s->count; i++) gathered_release(&s->gathered[i]);
    mem_free(s->index);
    mem_free(s);
}

bool full_scan_is_pending(const struct full_scan *s, uint32_t replica)
{
    return replica < s->index_count && s->index[replica] > s->current;
}

const struct full_scan_range *full_scan_current(const struct full_scan *s)
{
    return &s->gathered[s->current].range;
}

bool full_scan_is_walked(const struct full_scan *s)
{
    return s->is_walked;
}

/* Begins another walk if the current range goes beyond what the last one has kept. */
static void walk_again_if_used_up(struct full_scan *s)
{
    const struct gathered *current = &s->gathered[s->current];
    if (current->range.from < current->covered || current->covered == current->range.to) return;
    for (struct gathered *g = s->gathered + s->current; g < s->gathered + s->count; g++) {
        gathered_release(g);
        g->covered = g->range.to;
    }
    s->walk = (struct walk){ 0 };
    s->positions = 0;
    s->is_walked = false;
}

static uint64_t count_positions(const struct gathered *g)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < g->runs_count; i++) count += g->runs[i].count;
    return count;
}

/* The walk gathers nothing more for it. */
static void gathered_drop(struct full_scan *s, struct gathered *g)
{
    s->positions -= s->is_walked ? 0 : count_positions(g);
    gathered_release(g);
    g->covered = g->range.from;
}

bool full_scan_skip(struct full_scan *s)
{
    REQUIRE(s->current < s->count);
    gathered_drop(s, &s->gathered[s->current++]);
    if (s->current < s->count) walk_again_if_used_up(s);
    return s->current == s->count;
}

/* The walk */

/* The end of the ascending stretch that starts at `from`. */
static uint32_t ascent_end(const struct backlog_position *positions, uint32_t from, uint32_t count)
{
    uint32_t end = from < count ? from + 1 : count;
    while (end < count && positions[end - 1].seq <= positions[end].seq) end++;
    return end;
}

/* Merges adjacent ascending stretches. Returns an upper bound on the number that remain. */
static uint32_t ascents_merge(const struct backlog_position *from, struct backlog_position *to, uint32_t count)
{
    uint32_t ascents = 0;
    for (uint32_t left = 0; left < count; ascents++) {
        const uint32_t middle = ascent_end(from, left, count), end = ascent_end(from, middle, count);
        uint32_t right = middle;
        while (left < middle && right < end) *to++ = from[right].seq < from[left].seq ? from[right++] : from[left++];
        while (left < middle) *to++ = from[left++];
        while (right < end) *to++ = from[right++];
        left = end;
    }
    return ascents;
}

static void reverse_descents(struct backlog_position *positions, uint32_t count)
{
    for (uint32_t from = 0, end = 1; from < count; from = end++) {
        while (end < count && positions[end - 1].seq > positions[end].seq) end++;
        for (uint32_t left = from, right = end - 1; left < right; left++, right--) {
            const struct backlog_position moved = positions[left];
            positions[left] = positions[right];
            positions[right] = moved;
        }
    }
}

/* A natural merge sort (Knuth, 5.2.4). Counters that were written once appear commit by commit, each in reverse. */
static void run_sort(struct run *r, struct backlog_position *spare)
{
    struct backlog_position *from = r->positions, *to = spare;
    reverse_descents(from, r->count);
    for (bool is_sorted = ascent_end(from, 0, r->count) == r->count; !is_sorted;) {
        struct backlog_position *merged = to;
        is_sorted = ascents_merge(from, to, r->count) == 1;
        to = from;
        from = merged;
    }
    if (from != r->positions) memcpy(r->positions, from, r->count * sizeof *from);
}

static enum err run_add(struct gathered *g)
{
    if (mem_reserve(&g->runs, &g->runs_cap, g->runs_count + 1, sizeof *g->runs) != ERR_OK) return ERR_NOMEM;
    struct backlog_position *positions = mem_alloc(RUN_POSITIONS * sizeof *positions);
    if (!positions) return ERR_NOMEM;
    g->runs[g->runs_count++] = (struct run){ .positions = positions, .cap = RUN_POSITIONS };
    return ERR_OK;
}

static enum err gather(struct full_scan *s, struct gathered *g, uint64_t seq, cell_ref cell)
{
    if (seq <= g->range.from || seq > g->covered) return ERR_OK;
    struct run *last = g->runs_count > 0 ? &g->runs[g->runs_count - 1] : NULL;
    if (!last || last->count == last->cap) {
        if (last) run_sort(last, s->spare);
        enum err err = run_add(g);
        if (err != ERR_OK) return err;
        last = &g->runs[g->runs_count - 1];
    }
    last->positions[last->count++] = (struct backlog_position){ seq, cell };
    s->positions++;
    return ERR_OK;
}

/* A tombstone below the horizon has reached all members, and some have collected it. A peer with an older version finds
 * that out by reconciling (node/gc/reconcile.h). The tombstone may also have been created locally, with another
 * counter's seq. One with before-images has not been collected anywhere, since a reassignment would restore them. */
static bool is_collected_elsewhere(const struct full_scan *s, const struct full_scan_range *range,
                                   const struct replica_entry *stored, uint32_t image_count)
{
    return range->has_horizon && image_count == 0 && entry_is_tombstone(&stored->entry) &&
           stored->entry.seq <= replicas_version(s->replicas, stored->replica)->gc_horizon;
}

static void visit_counter(void *context, const struct visit *visit)
{
    struct full_scan *s = context;
    for (uint32_t i = 0; i < visit->count && s->err == ERR_OK; i++) {
        const struct replica_entry *stored = &visit->entries[i];
        uint16_t at = stored->replica < s->index_count ? s->index[stored->replica] : 0;
        if (at == 0) continue;
        struct entry images[BEFORE_IMAGES_MAX];
        const uint32_t image_count = visit_before_images(visit, stored, images);
        if (is_collected_elsewhere(s, &s->gathered[at - 1].range, stored, image_count)) continue;
        s->err = gather(s, &s->gathered[at - 1], stored->entry.seq, visit->cell);
        for (uint32_t k = 0; k < image_count && s->err == ERR_OK; k++)
            s->err = gather(s, &s->gathered[at - 1], images[k].seq, visit->cell);
    }
}

/* Of a sorted run. */
static uint32_t run_count_up_to(const struct run *r, uint64_t seq)
{
    uint32_t low = 0, high = r->count;
    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (r->positions[middle].seq <= seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Keeps about the lower half of its positions, and at least one. */
static void gathered_halve(struct full_scan *s, struct gathered *g)
{
    run_sort(&g->runs[g->runs_count - 1], s->spare);
    uint128 medians = 0;
    for (uint32_t i = 0; i < g->runs_count; i++) medians += g->runs[i].positions[(g->runs[i].count - 1) / 2].seq;
    g->covered = (uint64_t)(medians / g->runs_count);
    uint32_t kept = 0;
    for (uint32_t i = 0; i < g->runs_count; i++) {
        struct run r = g->runs[i];
        r.count = run_count_up_to(&r, g->covered);
        s->positions -= g->runs[i].count - r.count;
        if (r.count == 0) {
            mem_free(r.positions);
            continue;
        }
        struct backlog_position *smaller = mem_resize(r.positions, r.count * sizeof *smaller);
        if (!smaller) mem_tolerate_failure(); /* the larger array still works */
        g->runs[kept++] = (struct run){ smaller ? smaller : r.positions, r.count, .cap = r.count };
    }
    g->runs_count = kept;
}

/* Leaves the last replicas to a later walk, and then the higher seqs of the current one. */
static void limit_memory(struct full_scan *s)
{
    const uint64_t limit = keyspace_bytes_limit(s->keyspace);
    const bool fits = limit == 0 || s->positions <= greater(limit / 2 / sizeof(struct backlog_position), POSITIONS_MIN);
    if (s->positions == 0 || (fits && !FORCE(SCAN_SPLIT))) return;
    struct gathered *g = &s->gathered[s->count - 1];
    for (; g > &s->gathered[s->current] && g->runs_count == 0; g--) gathered_drop(s, g);
    if (g > &s->gathered[s->current])
        gathered_drop(s, g);
    else
        gathered_halve(s, g);
}

enum err full_scan_walk(struct full_scan *s, uint32_t cells_max, bool *ret_walked)
{
    if (!s->is_walked && cells_max > 0) {
        const bool has_more = keyspace_walk(s->keyspace, &s->walk, cells_max, visit_counter, s);
        if (s->err == ERR_OK) limit_memory(s);
        s->is_walked = !has_more;
    }
    if (s->err == ERR_OK) *ret_walked = s->is_walked;
    return s->err;
}

/* The merge */

static void sift_down(struct gathered *g, uint32_t at)
{
    for (;;) {
        uint32_t least = at;
        for (uint32_t child = 2 * at + 1; child <= 2 * at + 2 && child < g->runs_count; child++) {
            if (g->runs[child].next_seq < g->runs[least].next_seq) least = child;
        }
        if (least == at) return;
        struct run moved = g->runs[at];
        g->runs[at] = g->runs[least];
        g->runs[least] = moved;
        at = least;
    }
}

static void merge_begin(struct full_scan *s, struct gathered *g)
{
    if (g->runs_count > 0) run_sort(&g->runs[g->runs_count - 1], s->spare); /* the others were sorted when full */
    for (uint32_t i = 0; i < g->runs_count; i++) g->runs[i].next_seq = g->runs[i].positions[0].seq;
    for (uint32_t i = g->runs_count / 2; i-- > 0;) sift_down(g, i);
    g->is_merging = true;
}

/* Takes the position with the lowest seq; there must be one. */
static struct backlog_position merge_next(struct gathered *g)
{
    struct run *first = &g->runs[0];
    struct backlog_position lowest = first->positions[first->next++];
    if (first->next == first->count) {
        mem_free(first->positions);
        *first = g->runs[--g->runs_count];
    } else {
        first->next_seq = first->positions[first->next].seq;
    }
    if (g->runs_count > 0) sift_down(g, 0);
    return lowest;
}

/* Prefetches the cells of the run's next positions, although many other runs may come first. */
static void run_prefetch(const struct full_scan *s, const struct run *r)
{
    cell_ref cells[PREFETCH_POSITIONS];
    const uint32_t count = r->count - r->next < PREFETCH_POSITIONS ? r->count - r->next : PREFETCH_POSITIONS;
    for (uint32_t i = 0; i < count; i++) cells[i] = r->positions[r->next + i].cell;
    keyspace_prefetch_cells(s->keyspace, cells, count);
}

enum err full_scan_write_delta(struct full_scan *s, uint32_t bytes_goal, struct buffer *out, bool *ret_done)
{
    REQUIRE(s->is_walked && s->current < s->count);
    struct gathered *g = &s->gathered[s->current];
    if (!g->is_merging) merge_begin(s, g);
    struct block_header header = delta_header(s->replicas, g->range.replica, g->range.from);
    struct block_writer writer;
    size_t start = out->len;
    block_begin(&writer, out, &header);
    uint64_t incarnation_end = incarnations_end_after(replicas_history(s->replicas, g->range.replica), header.from);
    if (incarnation_end > g->covered) incarnation_end = g->covered;
    uint64_t to = header.from;
    bool is_full = false;
    while (!is_full && g->runs_count > 0 && g->runs[0].next_seq <= incarnation_end) {
        if (g->runs[0].next % PREFETCH_POSITIONS == 0) run_prefetch(s, &g->runs[0]);
        struct backlog_position lowest = merge_next(g);
        /* Equal seqs come from an undetected divergence or from a faulty peer. */
        if (lowest.seq > to) keyspace_put_entry(s->keyspace, lowest.cell, g->range.replica, lowest.seq, &writer);
        to = lowest.seq;
        is_full = out->len - start >= bytes_goal;
    }
    if (!is_full || g->runs_count == 0 || g->runs[0].next_seq > incarnation_end) to = incarnation_end;
    block_end(&writer, to);
    g->range.from = to;
    if (to < g->range.to) walk_again_if_used_up(s);
    const bool done = to == g->range.to && full_scan_skip(s);
    enum err err = buffer_end(out);
    if (err == ERR_OK) *ret_done = done;
    return err;
}
