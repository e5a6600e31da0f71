/* SPDX-License-Identifier: Apache-2.0 */
/* runs: the index of a stripe's meter buckets. Private to the keyspace; call under the stripe's lock.
 *
 * A run has a slot for each of 64 consecutive buckets of one meter and resolution. A stored bucket is either loose, and
 * has a cell like any counter, or packed into the run's table (packed.h). It moves between the two (packing.h), so
 * whatever has to find it again later keeps its address and not its cell.
 *
 *  (1) The address of a bucket is its run and slot. That of any other counter is the number of its cell. An address
 *      stays the same for as long as the counter is stored.
 *  (2) A `number` is what the store's functions take: a cell, or the address of a packed bucket. It is valid until the
 *      lock is released, or the bucket is unpacked.
 *  (3) A run exists while it has a stored bucket. Buckets are not in their collection's `members`. */
#ifndef QUIPU_KEYSPACE_STORE_RUNS_H
#define QUIPU_KEYSPACE_STORE_RUNS_H

#include "base/bit_table.h"
#include "keyspace/meter/bucket.h"
#include "keyspace/store/collection.h"

#define RUN_SLOTS 64u
#define RUNS_PER_CHUNK 64u

struct bucket_run {
    uint64_t loose, packed; /* a bit for each slot */
    uint8_t *table;         /* NULL if nothing is packed. It may still have the rows of other slots */
    uint32_t table_len;
    uint32_t collection; /* 0: this one is free */
    union {
        uint32_t key; /* run_key of its buckets */
        uint32_t next_free;
    };
};

#define RUN_BYTES (sizeof(struct bucket_run) + 16) /* with its places in the lists of its meter */

struct run_index {
    struct bucket_run **chunks; /* a run never moves */
    struct meter_runs **meters; /* by the number of the collection; NULL for one without buckets */
    uint32_t chunks_cap, meters_cap;
    uint32_t used, free; /* the highest number of a run, and the list of free ones */
    uint64_t loose_count, packed_count;
    size_t table_bytes, list_bytes;
    int64_t credit;        /* in new bucket cells, for packing.c */
    uint32_t last_visited; /* the run at which packing.c has stopped */
    uint32_t opened;       /* the run that `table` is a view of, or 0 */
    struct bit_table table;
    uint32_t first_row, end_row; /* of the bucket that was last read from it; 0 and 0: none */
};

/* NULL until the stripe has a bucket. */
static inline struct run_index *stripe_runs(const struct stripe *s)
{
    return stripe_index(s->keyspace, s)->runs;
}

/* Numbers go from 1 to `used`. The run may be free. */
static inline struct bucket_run *run_at(const struct run_index *runs, uint32_t number)
{
    return &runs->chunks[(number - 1) / RUNS_PER_CHUNK][(number - 1) % RUNS_PER_CHUNK];
}

static inline uint32_t stripe_runs_used(const struct stripe *s)
{
    return stripe_runs(s) ? stripe_runs(s)->used : 0;
}

/* Orders the runs of a meter by resolution, and then by time. */
static inline uint32_t run_key(struct bucket bucket)
{
    return (uint32_t)bucket.resolution << 26 | bucket.number / RUN_SLOTS;
}

static inline struct bucket run_bucket(const struct bucket_run *run, uint32_t slot)
{
    return (struct bucket){ (enum resolution)(run->key >> 26), run->key % (1u << 26) * RUN_SLOTS + slot };
}

/* --- Addresses --- */

static inline uint32_t run_address(uint32_t run, uint32_t slot)
{
    return BUCKET_ADDRESS_FIRST + run * RUN_SLOTS + slot;
}

static inline uint32_t address_run(uint32_t address)
{
    return (address - BUCKET_ADDRESS_FIRST) / RUN_SLOTS;
}

/* The bit of its slot. */
static inline uint64_t address_bit(uint32_t address)
{
    return UINT64_C(1) << address % RUN_SLOTS;
}

static inline struct bucket address_bucket(const struct stripe *s, uint32_t address)
{
    return run_bucket(run_at(stripe_runs(s), address_run(address)), address % RUN_SLOTS);
}

/* Of the counter in that cell. */
static inline uint32_t cell_address(const struct cell *c, uint32_t number)
{
    const uint32_t run = cell_run(c);
    return run > 0 ? run_address(run, c->name[BUCKET_NAME_BYTES - 1] % RUN_SLOTS) : number;
}

static inline uint32_t stripe_address(const struct stripe *s, uint32_t number)
{
    return number_is_packed(number) ? number : cell_address(stripe_cell(s, number), number);
}

uint32_t stripe_locate_bucket(const struct stripe *s, uint32_t address);

/* The number of the counter at that address, or 0 if there is none. Any address is safe. */
static inline uint32_t stripe_locate(const struct stripe *s, uint32_t address)
{
    if (address_is_of_bucket(address)) return stripe_locate_bucket(s, address);
    if (address == 0 || address > s->cells.used) return 0;
    const struct cell *c = stripe_cell(s, address);
    return cell_is_free(c) || cell_run(c) > 0 ? 0 : address;
}

uint32_t stripe_next_bucket(const struct stripe *s, uint32_t after);

/* The next address that may be in use, in constant time; 0 after the last. A pass that starts from 0 finds each
 * counter that is stored throughout exactly once. */
static inline uint32_t stripe_next_address(const struct stripe *s, uint32_t after)
{
    return after < s->cells.used ? after + 1 : stripe_runs(s) ? stripe_next_bucket(s, after) : 0;
}

/* NULL for a plain counter. */
static inline struct collection *stripe_collection(const struct stripe *s, uint32_t number)
{
    if (number_is_packed(number))
        return index_slot(stripe_index(s->keyspace, s), run_at(stripe_runs(s), address_run(number))->collection);
    const struct cell *c = stripe_cell(s, number);
    return cell_is_in_collection(c) ? collection_of(s, c) : NULL;
}

/* --- One collection --- */

/* Its stored members, including the buckets and the deleted ones. */
uint32_t collection_count_stored(const struct stripe *s, const struct collection *coll);
/* The lowest address of those above `after`, or 0. */
uint32_t collection_next_address(const struct stripe *s, const struct collection *coll, uint32_t after);
/* The number of its first run with this key or a higher one, or 0. */
uint32_t collection_seek_run(const struct stripe *s, const struct collection *coll, uint32_t key);
/* The number of the run for that bucket, or 0. */
uint32_t collection_find_run(const struct stripe *s, const struct collection *coll, struct bucket bucket);
/* The bucket's address if it is packed, or else 0. */
uint32_t collection_find_packed(const struct stripe *s, const struct collection *coll, struct bucket bucket);

/* --- For the store --- */

/* Before a bucket gets a cell: marks its slot as loose. It must not be packed. ERR_NOMEM adds no run. */
MUST_USE enum err runs_add(struct key_index *x, uint32_t collection, struct bucket bucket, uint32_t *ret_run);
/* Before the cell of a bucket is freed, whether or not the bucket has been packed. */
void runs_remove(struct key_index *x, uint32_t address);
/* Takes ownership of the table, which has the rows of these slots. Both may be empty. */
void run_set_table(struct run_index *runs, uint32_t number, uint64_t packed, uint8_t *table, uint32_t table_len);
/* Changes the packed slots, and keeps the table. */
void run_set_packed(struct run_index *runs, uint32_t number, uint64_t packed);
void runs_free(struct run_index *runs); /* accepts NULL */
size_t runs_bytes(const struct run_index *runs);
/* NULL, or the invariant that is violated. */
const char *runs_check(const struct stripe *s);

#endif
