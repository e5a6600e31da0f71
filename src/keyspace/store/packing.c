/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/packing.h"

#include "base/alloc.h"
#include "base/force.h"
#include "base/invariant.h"
#include "keyspace/meter_reserve.h"
#include "keyspace/replica.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/encoding.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/run_draft.h"
#include "keyspace/store/table.h"

/* Packing visits all runs in turn, once for this many new cells in each. It waits for more in a small keyspace, where
 * a backfill would otherwise unpack the same buckets again and again. */
#define LAP_CELLS_PER_RUN 2u
#define LAP_CELLS_MIN 65536u

/* In runs that have nothing to pack, which take about 5 ns each. */
#define CELL_WORK 64u
#define TABLE_BYTE_WORK 1u
#define LOCKED_WORK_MAX 4096u
#define SLICE_WORK 131072u

#define DELETED_BUCKET_BYTES 128u
#define DELETION_WAIT_MS_MAX 120000u /* GC does not run in a node's first minute, nor during a snapshot */

/* Unpacking */

enum err stripe_unpack_bucket(struct stripe *s, uint32_t *number)
{
    const struct keyspace *k = s->keyspace;
    const uint32_t address = *number, run = address_run(address);
    struct run_index *runs = stripe_runs(s);
    const uint64_t packed = run_at(runs, run)->packed;
    const generation_id generation = packed_value(s, address).generation;
    struct counter_room room;
    struct name_buffer name_room;
    const struct bytes name = stripe_name(s, address, &name_room);
    struct expanded *copy = expanded_copy_of(packed_view(s, address, &room));
    if (!copy) return ERR_NOMEM;

    void *retired = NULL;
    run_set_packed(runs, run, packed & ~address_bit(address));
    const enum err err = stripe_create(k, s, keyspace_hash(k, name), name, number, &retired);
    mem_free(retired);
    if (err != ERR_OK) {
        run_set_packed(runs, run, packed);
        expanded_free(copy);
        return err;
    }
    if (run_at(runs, run)->packed == 0) run_set_table(runs, run, 0, NULL, 0);

    struct cell *c = stripe_cell(s, *number);
    c->generation = generation; /* the bucket is still counted in that group */
    (void)expanded_refresh(copy, ROLE_MEMBER, keyspace_view(k, s));
    copy->feed_exists = true;
    stripe_set_expanded(s, c, copy);
    stripe_serialize(s, *number);
    return ERR_OK;
}

bool stripe_has_room_to_delete(const struct stripe *s)
{
    const struct keyspace *k = s->keyspace;
    const struct run_index *runs = stripe_runs(s);
    const uint64_t reserve = meter_reserve_bytes(k);
    if (!runs || reserve == 0 || keyspace_bytes_cached(k) < keyspace_bytes_limit(k) + 2 * reserve) return true;
    /* If live data has used that much, deletions are the remedy. It needs at most one cell for each run. */
    return runs->loose_count < runs->used + reserve / k->count / DELETED_BUCKET_BYTES;
}

enum err stripe_await_room_to_delete(const struct stripe *s, uint64_t *since_ms)
{
    const uint64_t now_ms = keyspace_clock_us(s->keyspace) / 1000;
    const bool has_room = stripe_has_room_to_delete(s);
    if (has_room || *since_ms == 0) *since_ms = has_room ? 0 : now_ms;
    return has_room ? ERR_OK : now_ms < *since_ms + DELETION_WAIT_MS_MAX ? ERR_PARTIAL : ERR_NOMEM;
}

/* Packing one run */

static bool has_before_images(const struct stripe *s, uint32_t number, struct counter_view view)
{
    const struct before_images *store = keyspace_before_images(s->keyspace, s);
    struct entry images[BEFORE_IMAGES_MAX];
    for (uint32_t i = 0; i < view.count && store->live > 0; i++) {
        if (before_images_find(store, number, view.entries[i].replica, UINT64_MAX, images) > 0) return true;
    }
    return false;
}

/* Rule (1), as far as the cell shows it. One of an ended generation is about to be collected. */
static bool cell_is_at_rest(const struct stripe *s, const struct cell *c)
{
    const struct collection *coll = collection_of(s, c);
    const bool feed_exists = cell_is_expanded(c) ? c->expanded->feed_exists : cell_is_inline(c) || c->feed_exists;
    return !c->pending && !(c->kind & CELL_QUEUED) && cell_exists(c) && feed_exists && !coll->is_ungrouped &&
           collection_group(coll, c).state < GROUP_MIXED;
}

/* Returns the cell if the draft has taken it, or else 0. */
static uint32_t take_cell(const struct stripe *s, struct run_draft *d, uint32_t slot)
{
    const uint32_t number = stripe_locate_bucket(s, run_address(d->run, slot));
    const struct cell *c = stripe_cell(s, number);
    if (!cell_is_at_rest(s, c) || cell_generation(c).kind != HOLDS_ONE) return 0;
    struct counter_room room;
    const struct counter_view view = cell_view(s, c, &room);
    if (has_before_images(s, number, view)) return 0;
    return run_draft_add(d, s->keyspace->replicas, (struct packed_place){ slot, c->generation }, view, 0) ? number : 0;
}

static void free_cells(struct stripe *s, const struct run_draft *d, const uint32_t cells[RUN_SLOTS])
{
    for (uint64_t rest = d->slots; rest != 0; rest &= rest - 1) {
        const uint32_t slot = (uint32_t)__builtin_ctzll(rest);
        const struct cell *c = stripe_cell(s, cells[slot]);
        struct counter_room room;
        CHECK_INVARIANTS(packed_check(s, run_address(d->run, slot), c->generation, cell_view(s, c, &room)));
        REQUIRE(table_erase(s, stripe_cell_hash(s, c), cells[slot], &(void *){ NULL }));
        stripe_free_cell(s->keyspace, s, cells[slot]);
    }
    stripe_compact_arena(s->keyspace, s);
    memory_usage_update(s->keyspace, s);
}

struct packing_effort {
    uint32_t work;
    uint32_t refused; /* closed buckets that stay loose */
};

static struct packing_effort pack_run(struct stripe *s, uint32_t number)
{
    const struct bucket_run *run = run_at(stripe_runs(s), number);
    const uint64_t closed = run->loose != 0 ? run->loose & run_closed_slots(s, run) : 0;
    if (closed == 0) return (struct packing_effort){ .work = 1 };
    struct run_draft d = { stripe_runs(s), .run = number };
    uint32_t cells[RUN_SLOTS] = { 0 }, work = CELL_WORK * (uint32_t)__builtin_popcountll(closed);
    for (uint64_t rest = closed; rest != 0; rest &= rest - 1)
        cells[__builtin_ctzll(rest)] = take_cell(s, &d, (uint32_t)__builtin_ctzll(rest));
    if (d.count > 0 && run_draft_install(&d) == ERR_OK) {
        free_cells(s, &d, cells);
        work += TABLE_BYTE_WORK * run->table_len;
    } else if (d.count > 0) {
        mem_tolerate_failure(); /* they stay loose */
    }
    run_draft_release(&d);
    return (struct packing_effort){ work, (uint32_t)__builtin_popcountll(closed & run->loose) };
}

/* Scheduling */

/* A hash table that is growing cannot erase a cell. Each call advances that. */
static bool table_is_ready(struct stripe *s)
{
    void *retired = NULL;
    const bool is_ready = table_continue_growth(s, &retired);
    mem_free(retired);
    return is_ready;
}

/* For the simulator, whose meters are too small for the ordinary rules to have much effect. */
static void shuffle_buckets(struct stripe *s)
{
    for (uint32_t run = 1; run <= stripe_runs(s)->used; run++) {
        if (FORCE(PACK) && table_is_ready(s)) (void)pack_run(s, run);
        for (uint64_t rest = run_at(stripe_runs(s), run)->packed; rest != 0 && FORCE(UNPACK); rest &= rest - 1) {
            uint32_t number = run_address(run, (uint32_t)__builtin_ctzll(rest));
            if (stripe_unpack_bucket(s, &number) != ERR_OK) mem_tolerate_failure();
        }
    }
}

void stripe_pack_runs(struct stripe *s, uint32_t runs_max)
{
    struct run_index *runs = stripe_runs(s);
    if (runs->used == 0 || s->keyspace->proposal.repairs_count > 0) return;
    if (FORCE(PACK)) shuffle_buckets(s);
    if (runs->credit < LAP_CELLS_PER_RUN) return;
    const int64_t price = (int64_t)greater(LAP_CELLS_PER_RUN, LAP_CELLS_MIN / s->keyspace->count / runs->used);
    for (; runs_max > 0 && runs->credit >= price && table_is_ready(s); runs_max--) {
        runs->last_visited = runs->last_visited % runs->used + 1;
        runs->credit -= price + pack_run(s, runs->last_visited).refused;
    }
}

/* Returns the work done. */
static uint32_t pack_slice(struct stripe *s, struct packing_pass *pass)
{
    uint32_t work = 1;
    while (work < LOCKED_WORK_MAX && pass->run < stripe_runs_used(s))
        work += table_is_ready(s) ? pack_run(s, ++pass->run).work : CELL_WORK;
    if (pass->run >= stripe_runs_used(s)) *pass = (struct packing_pass){ .stripe = pass->stripe + 1 };
    return work;
}

bool keyspace_pack(struct keyspace *k, struct packing_pass *pass)
{
    if (!atomic_load(&k->has_had_meters)) return false;
    if (k->proposal.repairs_count > 0) return true;
    for (uint32_t work = 0; work < SLICE_WORK && pass->stripe < k->count;) {
        struct stripe *s = &k->stripes[pass->stripe];
        spinlock_take(&s->lock);
        work += pack_slice(s, pass);
        spinlock_give(&s->lock);
    }
    if (pass->stripe < k->count) return true;
    *pass = (struct packing_pass){ 0 };
    return false;
}
