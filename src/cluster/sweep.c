/* SPDX-License-Identifier: Apache-2.0 */
#include "cluster/sweep.h"

#include "base/alloc.h"
#include "crdt/block.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"

#define PLACES_AHEAD 16u
#define RUN_PLACES 4096u /* sorted in well under a millisecond */

struct place {
    uint64_t seq;
    cell_ref cell;
};

/* Sorted once it is full or the walk has ended; then read from `next` on. */
struct run {
    struct place *places;
    uint32_t count, next;
    uint64_t next_seq; /* of that place, while runs are merged: so the heap is compared without a look at them */
};

/* The runs of one wanted replica. While they are merged they are a heap by the seq that comes next. */
struct gathered {
    struct sweep_want want;
    struct run *runs;
    uint32_t runs_count, runs_cap;
    bool is_merging;
};

struct sweep {
    struct keyspace *keyspace;
    const struct replicas *replicas;
    struct walk walk;
    bool is_walked;
    enum err err;     /* of a visit */
    uint32_t current; /* of those before it everything went out */
    uint32_t count;
    uint16_t *index; /* by replica: one above its place in gathered; 0: not wanted */
    uint32_t index_count;
    struct place spare[RUN_PLACES]; /* for sorting */
    struct gathered gathered[];
};

static enum err index_wants(struct sweep *s)
{
    for (uint32_t i = 0; i < s->count; i++) {
        uint32_t end = s->gathered[i].want.replica + 1;
        if (end > s->index_count) s->index_count = end;
    }
    s->index = mem_alloc_zero(s->index_count, sizeof *s->index);
    if (!s->index) return ERR_NOMEM;
    for (uint32_t i = 0; i < s->count; i++) s->index[s->gathered[i].want.replica] = (uint16_t)(i + 1);
    return ERR_OK;
}

enum err sweep_new(struct keyspace *keyspace, const struct replicas *replicas, const struct sweep_want *wants,
                   uint32_t count, struct sweep **ret_sweep)
{
    REQUIRE(count > 0 && count <= REPLICAS_MAX);
    struct sweep *s = mem_alloc_zero(1, sizeof *s + count * sizeof *s->gathered);
    if (!s) return ERR_NOMEM;
    s->keyspace = keyspace;
    s->replicas = replicas;
    s->count = count;
    for (uint32_t i = 0; i < count; i++) s->gathered[i].want = wants[i];
    if (index_wants(s) != ERR_OK) {
        sweep_free(s);
        return ERR_NOMEM;
    }
    *ret_sweep = s;
    return ERR_OK;
}

static void gathered_release(struct gathered *g)
{
    for (uint32_t i = 0; i < g->runs_count; i++) mem_free(g->runs[i].places);
    mem_free(g->runs);
    g->runs = NULL;
    g->runs_count = g->runs_cap = 0;
}

void sweep_free(struct sweep *s)
{
    if (!s) return;
    for (uint32_t i = 0; i < s->count; i++) gathered_release(&s->gathered[i]);
    mem_free(s->index);
    mem_free(s);
}

bool sweep_is_pending(const struct sweep *s, uint32_t replica)
{
    return replica < s->index_count && s->index[replica] > s->current;
}

const struct sweep_want *sweep_current(const struct sweep *s)
{
    return &s->gathered[s->current].want;
}

bool sweep_skip(struct sweep *s)
{
    REQUIRE(s->current < s->count);
    gathered_release(&s->gathered[s->current++]);
    return s->current == s->count;
}

/* The walk */

/* Where the places that rise from `from` on end. */
static uint32_t rise_end(const struct place *places, uint32_t from, uint32_t count)
{
    uint32_t end = from < count ? from + 1 : count;
    while (end < count && places[end - 1].seq <= places[end].seq) end++;
    return end;
}

/* Merges neighbouring rises. Returns how many there are then, at most. */
static uint32_t rises_merge(const struct place *from, struct place *to, uint32_t count)
{
    uint32_t rises = 0;
    for (uint32_t left = 0; left < count; rises++) {
        const uint32_t middle = rise_end(from, left, count), end = rise_end(from, middle, count);
        uint32_t right = middle;
        while (left < middle && right < end) *to++ = from[right].seq < from[left].seq ? from[right++] : from[left++];
        while (left < middle) *to++ = from[left++];
        while (right < end) *to++ = from[right++];
        left = end;
    }
    return rises;
}

static void falls_turn(struct place *places, uint32_t count)
{
    for (uint32_t from = 0, end = 1; from < count; from = end++) {
        while (end < count && places[end - 1].seq > places[end].seq) end++;
        for (uint32_t left = from, right = end - 1; left < right; left++, right--) {
            const struct place moved = places[left];
            places[left] = places[right];
            places[right] = moved;
        }
    }
}

/* A natural merge sort (Knuth, 5.2.4). Counters that were written once are met commit by commit, each backwards. */
static void run_sort(struct run *r, struct place *spare)
{
    struct place *from = r->places, *to = spare;
    falls_turn(from, r->count);
    for (bool is_sorted = rise_end(from, 0, r->count) == r->count; !is_sorted;) {
        struct place *merged = to;
        is_sorted = rises_merge(from, to, r->count) == 1;
        to = from;
        from = merged;
    }
    if (from != r->places) memcpy(r->places, from, r->count * sizeof *from);
}

static enum err run_add(struct gathered *g)
{
    if (g->runs_count == g->runs_cap) {
        uint32_t cap = g->runs_cap ? g->runs_cap * 2 : 4;
        struct run *runs = mem_resize(g->runs, cap * sizeof *runs);
        if (!runs) return ERR_NOMEM;
        g->runs = runs;
        g->runs_cap = cap;
    }
    struct place *places = mem_alloc(RUN_PLACES * sizeof *places);
    if (!places) return ERR_NOMEM;
    g->runs[g->runs_count++] = (struct run){ .places = places };
    return ERR_OK;
}

static enum err gather(struct sweep *s, struct gathered *g, uint64_t seq, cell_ref cell)
{
    if (seq <= g->want.from || seq > g->want.to) return ERR_OK;
    struct run *last = g->runs_count > 0 ? &g->runs[g->runs_count - 1] : NULL;
    if (!last || last->count == RUN_PLACES) {
        if (last) run_sort(last, s->spare);
        enum err err = run_add(g);
        if (err != ERR_OK) return err;
        last = &g->runs[g->runs_count - 1];
    }
    last->places[last->count++] = (struct place){ seq, cell };
    return ERR_OK;
}

/* All members have heard of it, and some have let go of it. Who has an older one instead finds that out by itself
 * (node/gc/reconcile.h). It may have been made up there, and its seq be another counter's. One beside which older
 * versions are kept is not gone anywhere: if the boot is split off they are there again. */
static bool is_gone_elsewhere(const struct sweep *s, const struct sweep_want *want, const struct replica_entry *share,
                              uint32_t image_count)
{
    return want->has_floor && image_count == 0 && entry_is_tombstone(&share->entry) &&
           share->entry.seq <= replicas_version(s->replicas, share->replica)->gc_horizon;
}

static void visit_counter(void *context, const struct visit *visit)
{
    struct sweep *s = context;
    for (uint32_t i = 0; i < visit->count && s->err == ERR_OK; i++) {
        const struct replica_entry *share = &visit->entries[i];
        uint16_t at = share->replica < s->index_count ? s->index[share->replica] : 0;
        if (at == 0) continue;
        struct entry older[BEFORE_IMAGES_MAX];
        const uint32_t image_count = visit_before_images(visit, share, older);
        if (is_gone_elsewhere(s, &s->gathered[at - 1].want, share, image_count)) continue;
        s->err = gather(s, &s->gathered[at - 1], share->entry.seq, visit->cell);
        for (uint32_t k = 0; k < image_count && s->err == ERR_OK; k++)
            s->err = gather(s, &s->gathered[at - 1], older[k].seq, visit->cell);
    }
}

enum err sweep_walk(struct sweep *s, uint32_t cells_max, bool *ret_walked)
{
    if (!s->is_walked && !keyspace_walk(s->keyspace, &s->walk, cells_max, visit_counter, s)) s->is_walked = true;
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

static void merge_begin(struct sweep *s, struct gathered *g)
{
    if (g->runs_count > 0) run_sort(&g->runs[g->runs_count - 1], s->spare); /* the others were when they were full */
    for (uint32_t i = 0; i < g->runs_count; i++) g->runs[i].next_seq = g->runs[i].places[0].seq;
    for (uint32_t i = g->runs_count / 2; i-- > 0;) sift_down(g, i);
    g->is_merging = true;
}

/* Takes the place with the lowest seq; there must be one. */
static struct place merge_next(struct gathered *g)
{
    struct run *first = &g->runs[0];
    struct place place = first->places[first->next++];
    if (first->next == first->count) {
        mem_free(first->places);
        *first = g->runs[--g->runs_count];
    } else {
        first->next_seq = first->places[first->next].seq;
    }
    if (g->runs_count > 0) sift_down(g, 0);
    return place;
}

/* The cells of its next places, side by side. They may be due only after those of many other runs. */
static void run_prefetch(const struct sweep *s, const struct run *r)
{
    cell_ref cells[PLACES_AHEAD];
    const uint32_t count = r->count - r->next < PLACES_AHEAD ? r->count - r->next : PLACES_AHEAD;
    for (uint32_t i = 0; i < count; i++) cells[i] = r->places[r->next + i].cell;
    keyspace_prefetch_cells(s->keyspace, cells, count);
}

/* Its from is how far the last one went. */
static struct block_header delta_head(const struct sweep *s, const struct sweep_want *want)
{
    const struct incarnation_history *history = replicas_history(s->replicas, want->replica);
    return (struct block_header){ .kind = BLOCK_DELTA,
                                  .replica = *replicas_id(s->replicas, want->replica),
                                  .incarnation_id = incarnations_writer_at(history, want->from + 1),
                                  .prev_incarnation_id = incarnations_writer_at(history, want->from),
                                  .finalized = history->finalized,
                                  .voted = history->voted,
                                  .from = want->from };
}

enum err sweep_write_delta(struct sweep *s, uint32_t bytes_goal, struct buffer *out, bool *ret_done)
{
    REQUIRE(s->is_walked && s->current < s->count);
    struct gathered *g = &s->gathered[s->current];
    if (!g->is_merging) merge_begin(s, g);
    struct block_header head = delta_head(s, &g->want);
    struct block_writer writer;
    size_t start = out->len;
    block_begin(&writer, out, &head);
    uint64_t boot_end = incarnations_end_after(replicas_history(s->replicas, g->want.replica), head.from);
    if (boot_end > g->want.to) boot_end = g->want.to;
    uint64_t to = head.from;
    bool is_cut = false;
    while (!is_cut && g->runs_count > 0 && g->runs[0].next_seq <= boot_end) {
        if (g->runs[0].next % PLACES_AHEAD == 0) run_prefetch(s, &g->runs[0]);
        struct place place = merge_next(g);
        /* Two of one seq are of two histories that nobody could tell apart, or a peer's lie. */
        if (place.seq > to) keyspace_put_entry(s->keyspace, place.cell, g->want.replica, place.seq, &writer);
        to = place.seq;
        is_cut = out->len - start >= bytes_goal;
    }
    if (!is_cut || g->runs_count == 0 || g->runs[0].next_seq > boot_end) to = boot_end;
    block_end(&writer, to);
    g->want.from = to;
    const bool done = to == g->want.to && sweep_skip(s);
    enum err err = buffer_end(out);
    if (err == ERR_OK) *ret_done = done;
    return err;
}
