/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/ops/memory_contents.h"

#include "base/random.h"
#include "keyspace/hash/ended.h"
#include "keyspace/meter/id_blocks.h"
#include "keyspace/store/cell_tombstone.h"
#include "keyspace/store/runs.h"
#include "keyspace/store/table.h"

#define SAMPLE_CELLS 4096u
#define ID_BLOCK_WINDOW_CELLS 32u /* rule (3) */

struct memory_sample {
    struct random random;
    uint64_t stride; /* one cell is drawn from each stretch of this length */
    struct memory_contents contents;
};

static bool is_id_block(const struct stripe *s, const struct cell *c)
{
    return !cell_is_free(c) && cell_is_in_collection(c) && cell_name_kind(c) == NAME_BUCKET &&
           cell_stored_bytes(c).len == ID_BLOCK_NAME_BYTES && !cell_is_tombstone(s, c);
}

static const enum memory_kind bucket_kinds[RESOLUTIONS] = { MEMORY_METER_MINUTES, MEMORY_METER_HOURS,
                                                            MEMORY_METER_DAYS };

static enum memory_kind kind_of_meter_member(struct bytes name)
{
    struct bucket bucket;
    return bucket_decode(name, &bucket) ? bucket_kinds[bucket.resolution] : MEMORY_OTHER;
}

/* Blocks of ids are sampled separately, and are MEMORY_OTHER here. */
static enum memory_kind kind_of_cell(const struct stripe *s, const struct cell *c)
{
    if (cell_is_tombstone(s, c)) return MEMORY_TOMBSTONES;
    if (!cell_is_in_collection(c)) return MEMORY_OTHER;
    if (cell_name_kind(c) == NAME_BUCKET) return kind_of_meter_member(cell_stored_bytes(c));
    const struct key_ref key = collection_key(collection_of(s, c));
    return key_holds_ended_requests(key.name) ? MEMORY_ENDED_REQUESTS : MEMORY_OTHER;
}

static uint64_t share_of_collection(const struct stripe *s, const struct collection *coll, uint64_t members)
{
    const uint64_t shared = sizeof *coll + coll->key_len + cell_set_bytes(&coll->members);
    return members * shared / (collection_count_stored(s, coll) + (coll->head > 0));
}

/* The size of `count` such cells, with their shares of the table's empty slots and of their collection. */
static uint64_t bytes_of_cells(const struct stripe *s, uint32_t number, uint64_t count)
{
    const struct cell *c = stripe_cell(s, number);
    const uint64_t bytes =
        count * (stripe_counter_bytes(s, number) - sizeof(uint32_t)) + count * table_bytes(s) / s->cells.used;
    if (!cell_is_in_collection(c)) return bytes;
    return bytes + share_of_collection(s, collection_of(s, c), count);
}

/* Samples the stretch that begins at this cell. False if that is beyond the stripe's last. */
static bool sample_cells(struct memory_sample *sample, const struct stripe *s, uint64_t first)
{
    if (first > s->cells.used) return false;
    const uint64_t left = s->cells.used - first + 1, length = left < sample->stride ? left : sample->stride;
    const uint64_t offset = random_below(&sample->random, length);
    const uint32_t number = (uint32_t)(first + offset);
    const struct cell *c = stripe_cell(s, number);
    if (!cell_is_free(c)) sample->contents.bytes[kind_of_cell(s, c)] += bytes_of_cells(s, number, length);

    const uint64_t window = length < ID_BLOCK_WINDOW_CELLS ? length : ID_BLOCK_WINDOW_CELLS;
    for (uint64_t i = 0; i < window; i++) {
        const uint32_t neighbour = (uint32_t)(first + (offset + i) % length);
        if (is_id_block(s, stripe_cell(s, neighbour)))
            sample->contents.bytes[MEMORY_METER_IDS] += bytes_of_cells(s, neighbour, length) / window;
    }
    return true;
}

/* The same for the runs of buckets, without their loose ones. */
static bool sample_runs(struct memory_sample *sample, const struct stripe *s, uint64_t first)
{
    if (first > stripe_runs_used(s)) return false;
    const uint64_t length = lesser(stripe_runs_used(s) - first + 1, sample->stride);
    const uint32_t number = (uint32_t)(first + random_below(&sample->random, length));
    const struct bucket_run *run = run_at(stripe_runs(s), number);
    if (run->collection == 0) return true;
    const uint32_t bucket = stripe_locate(s, stripe_next_bucket(s, run_address(number, 0) - 1));
    const struct collection *coll = stripe_collection(s, bucket);
    const bool has_ended = collection_member_state(s, coll, bucket) == GROUP_ENDED;
    const enum memory_kind kind = has_ended ? MEMORY_TOMBSTONES : bucket_kinds[run_bucket(run, 0).resolution];
    sample->contents.bytes[kind] += length * (RUN_BYTES + run->table_len) +
                                    share_of_collection(s, coll, length * (uint64_t)__builtin_popcountll(run->packed));
    return true;
}

static void sample_stripe(struct memory_sample *sample, struct stripe *s)
{
    bool has_more = true;
    for (uint64_t first = 1; has_more; first += sample->stride) {
        spinlock_take(&s->lock);
        has_more = sample_cells(sample, s, first);
        has_more |= sample_runs(sample, s, first);
        spinlock_give(&s->lock);
    }
}

static uint64_t count_cells(const struct keyspace *k)
{
    uint64_t count = 0;
    for (struct stripe *s = k->stripes; s < k->stripes + k->count; s++) {
        spinlock_take(&s->lock);
        count += (uint64_t)s->cells.used + stripe_runs_used(s);
        spinlock_give(&s->lock);
    }
    return count;
}

struct memory_contents keyspace_memory_contents(const struct keyspace *k)
{
    struct memory_sample sample = { .stride = count_cells(k) / SAMPLE_CELLS + 1 };
    random_init(&sample.random, k->hash_seed); /* the same data gives the same figures */
    for (struct stripe *s = k->stripes; s < k->stripes + k->count; s++) sample_stripe(&sample, s);

    uint64_t *bytes = sample.contents.bytes, rest = keyspace_bytes(k);
    for (enum memory_kind kind = 0; kind < MEMORY_OTHER; kind++) {
        if (bytes[kind] > rest) bytes[kind] = rest;
        rest -= bytes[kind];
    }
    bytes[MEMORY_OTHER] = rest;
    return sample.contents;
}
