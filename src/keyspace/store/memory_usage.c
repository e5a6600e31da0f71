/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/memory_usage.h"

#include "base/alloc_guard.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/table.h"

#define ORDINARY_BUFFER_BYTES_MAX (4u << 20)

struct held *held_new(const struct keyspace_options *options)
{
    const size_t shards = options->shards;
    struct held *held = mem_alloc_zero(1, sizeof *held + shards * sizeof held->shards[0]);
    if (!held) return NULL;
    const size_t each = sizeof(struct shard) + sizeof(struct older) + sizeof(struct ends) + sizeof held->shards[0];
    atomic_init(&held->bytes, sizeof(struct keyspace) + sizeof(struct shard) + sizeof *held + shards * each);
    return held;
}

void held_weigh(const struct keyspace *k, const struct shard *s)
{
    uint64_t *weighed = &k->held->shards[s - k->shards];
    /* Cells that were given back are room for new counters, though their shard keeps the memory. */
    const uint64_t vacant = k->gc_queues[s - k->shards].free_count;
    const uint64_t spare = vacant * (sizeof(struct cell) + sizeof(uint32_t));
    const uint64_t bytes = slab_bytes(&s->cells) + pool_bytes(&s->opens) + table_bytes(s) + s->heap_bytes +
                           older_bytes(keyspace_older(k, s)) + ends_bytes(keyspace_ends(k, s)) +
                           index_bytes(shard_index(k, s)) - spare;
    if (bytes == *weighed) return;
    atomic_fetch_add_explicit(&k->held->bytes, bytes - *weighed, memory_order_relaxed);
    *weighed = bytes;
}

void keyspace_limit_bytes(struct keyspace *k, uint64_t bytes_max)
{
    atomic_store_explicit(&k->held->bytes_max, bytes_max, memory_order_relaxed);
}

uint64_t keyspace_bytes_limit(const struct keyspace *k)
{
    return atomic_load_explicit(&k->held->bytes_max, memory_order_relaxed);
}

uint64_t keyspace_bytes_lately(const struct keyspace *k)
{
    return atomic_load_explicit(&k->held->bytes, memory_order_relaxed);
}

uint64_t keyspace_bytes(const struct keyspace *k)
{
    for (uint32_t i = 0; i < k->count; i++) {
        struct shard *s = &k->shards[i];
        spinlock_take(&s->lock);
        held_weigh(k, s);
        spinlock_give(&s->lock);
    }
    return keyspace_bytes_lately(k);
}

/* A commit that has begun may still be waiting for the shard's lock. */
bool held_is_taken(const struct keyspace *k, struct shard *s, uint64_t commit)
{
    if (commit >= atomic_load(&k->next)) return false;
    spinlock_take(&s->lock);
    const bool is_taken = s->dirty == 0 || s->number > commit;
    spinlock_give(&s->lock);
    return is_taken;
}

/* Admitting large writes (write_cost.h) */

bool keyspace_is_capped(const struct keyspace *k)
{
    return atomic_load_explicit(&k->held->probe, memory_order_relaxed) != NULL;
}

bool keyspace_can_store(const struct keyspace *k, uint64_t stored_bytes)
{
    return stored_bytes <= SMALL_WRITE_STORED_BYTES ||
           held_is_below_limit(k, stored_bytes + atomic_load(&k->held->job_bytes));
}

_Thread_local uint64_t thread_reserved_bytes;
static _Thread_local uint64_t unchecked_bytes; /* small writes share a probe, which is a system call */

_Thread_local bool thread_was_refused_by_cap;

static bool fits_under_cap(const struct held *held, uint64_t bytes)
{
    const bool fits = atomic_load_explicit(&held->probe, memory_order_relaxed)(bytes);
    thread_was_refused_by_cap |= !fits;
    return fits;
}

bool keyspace_may_grow(const struct keyspace *k, uint64_t bytes)
{
    static _Thread_local uint64_t grown_bytes; /* since the last probe that found room */
    if (!keyspace_is_capped(k)) return true;
    grown_bytes += cost_of_members(1, 0, bytes).working;
    if (grown_bytes < SMALL_WRITE_WORKING_BYTES) return true;
    if (!fits_under_cap(k->held, SMALL_WRITE_WORKING_BYTES)) return false;
    grown_bytes = 0;
    return true;
}

/* Under held->lock. */
static uint64_t reserved_bytes(struct held *held)
{
    for (uint32_t i = 0; i < 2; i++) {
        if (held->reserved[i].commit <= held->published) held->reserved[i].bytes = 0;
    }
    return held->writing_bytes + held->reserved[0].bytes + held->reserved[1].bytes;
}

/* If nothing is dirty, the latest commit has taken the write, or it changed nothing. */
void keyspace_pass_reservation(struct keyspace *k)
{
    struct held *held = k->held;
    spinlock_take(&held->lock);
    (void)reserved_bytes(held);
    const uint64_t next = atomic_load(&k->next);
    const uint64_t commit = atomic_load(&k->dirty) ? next : atomic_load(&k->next) - 1;
    held->writing_bytes -= thread_reserved_bytes;
    held->reserved[commit % 2].bytes += thread_reserved_bytes;
    if (commit > held->reserved[commit % 2].commit) held->reserved[commit % 2].commit = commit;
    spinlock_give(&held->lock);
    thread_reserved_bytes = 0;
}

static bool reserve(struct keyspace *k, uint64_t working_bytes, bool is_covered)
{
    struct held *held = k->held;
    if (!keyspace_is_capped(k)) return true;
    working_bytes += unchecked_bytes;
    unchecked_bytes = working_bytes < SMALL_WRITE_WORKING_BYTES ? working_bytes : 0;
    if (working_bytes < SMALL_WRITE_WORKING_BYTES) return true;
    if (!is_covered) keyspace_end_write(k);
    spinlock_take(&held->lock);
    const uint64_t others = (is_covered ? 0 : reserved_bytes(held)) + 2 * atomic_load(&held->job_bytes);
    const bool fits = fits_under_cap(held, SMALL_WRITES_ROOM_BYTES + others + working_bytes);
    if (fits && !is_covered) {
        held->writing_bytes += working_bytes;
        thread_reserved_bytes = working_bytes;
    }
    spinlock_give(&held->lock);
    return fits;
}

bool keyspace_reserve(struct keyspace *k, uint64_t working_bytes)
{
    return reserve(k, working_bytes, false);
}

bool held_reserve(struct keyspace *k, uint64_t working_bytes)
{
    return reserve(k, working_bytes, keyspace_in_section());
}

/* A reservation also counts what its write has allocated already. So it must not refuse that write's own buffers, nor
 * the ordinary requests of other clients. */
static bool allows_buffer(void *keyspace, uint64_t bytes, uint64_t pending_bytes)
{
    struct held *held = ((struct keyspace *)keyspace)->held;
    uint64_t reserved = 0;
    if (bytes > ORDINARY_BUFFER_BYTES_MAX && thread_reserved_bytes == 0) {
        spinlock_take(&held->lock);
        reserved = reserved_bytes(held);
        spinlock_give(&held->lock);
    }
    return fits_under_cap(held, SMALL_WRITES_ROOM_BYTES + reserved + pending_bytes + bytes);
}

void keyspace_cap_memory(struct keyspace *k, memory_probe *probe)
{
    atomic_store(&k->held->probe, probe);
    alloc_guard_install(allows_buffer, k);
}

void held_note_published(struct keyspace *k, uint64_t commit)
{
    if (!keyspace_is_capped(k)) return;
    spinlock_take(&k->held->lock);
    k->held->published = commit;
    spinlock_give(&k->held->lock);
}
