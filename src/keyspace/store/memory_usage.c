/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/memory_usage.h"

#include "base/alloc_guard.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/table.h"

#define ORDINARY_BUFFER_BYTES_MAX (4u << 20)
#define NEAR_LIMIT_MARGIN_BYTES (32u << 20)

struct memory_usage *memory_usage_new(const struct keyspace_options *options)
{
    const size_t stripes = options->stripes;
    struct memory_usage *usage = mem_alloc_zero(1, sizeof *usage + stripes * sizeof usage->stripes[0]);
    if (!usage) return NULL;
    const size_t each =
        sizeof(struct stripe) + sizeof(struct before_images) + sizeof(struct expiry_index) + sizeof usage->stripes[0];
    atomic_init(&usage->bytes, sizeof(struct keyspace) + sizeof(struct stripe) + sizeof *usage + stripes * each);
    return usage;
}

void memory_usage_update(const struct keyspace *k, const struct stripe *s)
{
    uint64_t *recorded = &k->usage->stripes[s - k->stripes];
    /* Free cells count as available, although their stripe keeps the memory. */
    const uint64_t vacant = k->gc_queues[s - k->stripes].free_count;
    const uint64_t spare = vacant * (sizeof(struct cell) + sizeof(uint32_t));
    const uint64_t bytes = slab_bytes(&s->cells) + pending_pool_bytes(&s->pending_pool) + table_bytes(s) +
                           s->heap_bytes + before_images_bytes(keyspace_before_images(k, s)) +
                           expiry_index_bytes(keyspace_expiry_index(k, s)) + index_bytes(stripe_index(k, s)) - spare;
    if (bytes == *recorded) return;
    atomic_fetch_add_explicit(&k->usage->bytes, bytes - *recorded, memory_order_relaxed);
    *recorded = bytes;
}

void keyspace_limit_bytes(struct keyspace *k, uint64_t bytes_max)
{
    atomic_store_explicit(&k->usage->bytes_max, bytes_max, memory_order_relaxed);
}

uint64_t keyspace_bytes_limit(const struct keyspace *k)
{
    return atomic_load_explicit(&k->usage->bytes_max, memory_order_relaxed);
}

uint64_t keyspace_bytes_cached(const struct keyspace *k)
{
    return atomic_load_explicit(&k->usage->bytes, memory_order_relaxed);
}

uint64_t keyspace_bytes(const struct keyspace *k)
{
    for (uint32_t i = 0; i < k->count; i++) {
        struct stripe *s = &k->stripes[i];
        spinlock_take(&s->lock);
        memory_usage_update(k, s);
        spinlock_give(&s->lock);
    }
    return keyspace_bytes_cached(k);
}

/* A commit that has begun may still be waiting for the stripe's lock. */
bool stripe_changes_are_taken(const struct keyspace *k, struct stripe *s, uint64_t commit)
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
    return atomic_load_explicit(&k->usage->probe, memory_order_relaxed) != NULL;
}

bool keyspace_is_near_limit(const struct keyspace *k)
{
    const uint64_t limit = keyspace_bytes_limit(k);
    return limit > 0 && keyspace_bytes_cached(k) + NEAR_LIMIT_MARGIN_BYTES > limit / 8;
}

bool keyspace_can_store(const struct keyspace *k, uint64_t stored_bytes)
{
    return stored_bytes <= SMALL_WRITE_STORED_BYTES ||
           memory_usage_is_below_limit(k, stored_bytes + atomic_load(&k->usage->job_bytes));
}

_Thread_local uint64_t thread_reserved_bytes;
static _Thread_local uint64_t unchecked_bytes; /* small writes share a probe, which is a system call */

_Thread_local bool thread_was_refused_by_cap;

static bool fits_under_cap(const struct memory_usage *usage, uint64_t bytes)
{
    const bool fits = atomic_load_explicit(&usage->probe, memory_order_relaxed)(bytes);
    thread_was_refused_by_cap |= !fits;
    return fits;
}

bool keyspace_may_grow(const struct keyspace *k, uint64_t bytes)
{
    if (!keyspace_is_capped(k)) return true;
    const uint64_t more = cost_of_members(1, 0, bytes).working;
    const uint64_t before = atomic_fetch_add_explicit(&k->usage->grown_bytes, more, memory_order_relaxed);
    if (before + more < SMALL_WRITE_WORKING_BYTES) return true;
    if (!fits_under_cap(k->usage, SMALL_WRITE_WORKING_BYTES)) return false;
    atomic_store_explicit(&k->usage->grown_bytes, 0, memory_order_relaxed);
    return true;
}

/* Under usage->lock. */
static uint64_t reserved_bytes(struct memory_usage *usage)
{
    for (uint32_t i = 0; i < 2; i++) {
        if (usage->reserved[i].commit <= usage->published) usage->reserved[i].bytes = 0;
    }
    return usage->writing_bytes + usage->reserved[0].bytes + usage->reserved[1].bytes;
}

/* If nothing is dirty, the latest commit has taken the write, or it changed nothing. */
void keyspace_pass_reservation(struct keyspace *k)
{
    struct memory_usage *usage = k->usage;
    spinlock_take(&usage->lock);
    (void)reserved_bytes(usage);
    const uint64_t next = atomic_load(&k->next);
    const uint64_t commit = atomic_load(&k->dirty) ? next : atomic_load(&k->next) - 1;
    usage->writing_bytes -= thread_reserved_bytes;
    usage->reserved[commit % 2].bytes += thread_reserved_bytes;
    if (commit > usage->reserved[commit % 2].commit) usage->reserved[commit % 2].commit = commit;
    spinlock_give(&usage->lock);
    thread_reserved_bytes = 0;
}

static bool reserve(struct keyspace *k, uint64_t working_bytes, bool is_covered)
{
    struct memory_usage *usage = k->usage;
    if (!keyspace_is_capped(k)) return true;
    working_bytes += unchecked_bytes;
    unchecked_bytes = working_bytes < SMALL_WRITE_WORKING_BYTES ? working_bytes : 0;
    if (working_bytes < SMALL_WRITE_WORKING_BYTES) return true;
    if (!is_covered) keyspace_end_write(k);
    spinlock_take(&usage->lock);
    const uint64_t others = (is_covered ? 0 : reserved_bytes(usage)) + 2 * atomic_load(&usage->job_bytes);
    const bool fits = fits_under_cap(usage, SMALL_WRITES_ROOM_BYTES + others + working_bytes);
    if (fits && !is_covered) {
        usage->writing_bytes += working_bytes;
        thread_reserved_bytes = working_bytes;
    }
    spinlock_give(&usage->lock);
    return fits;
}

bool keyspace_reserve(struct keyspace *k, uint64_t working_bytes)
{
    return reserve(k, working_bytes, false);
}

bool memory_usage_reserve(struct keyspace *k, uint64_t working_bytes)
{
    return reserve(k, working_bytes, keyspace_in_section());
}

/* A reservation also counts what its write has allocated already. So it must not refuse that write's own buffers, nor
 * the ordinary requests of other clients. */
static bool allows_buffer(void *keyspace, uint64_t bytes, uint64_t pending_bytes)
{
    struct memory_usage *usage = ((struct keyspace *)keyspace)->usage;
    uint64_t reserved = 0;
    if (bytes > ORDINARY_BUFFER_BYTES_MAX && thread_reserved_bytes == 0) {
        spinlock_take(&usage->lock);
        reserved = reserved_bytes(usage);
        spinlock_give(&usage->lock);
    }
    return fits_under_cap(usage, SMALL_WRITES_ROOM_BYTES + reserved + pending_bytes + bytes);
}

void keyspace_cap_memory(struct keyspace *k, memory_probe *probe)
{
    atomic_store(&k->usage->probe, probe);
    alloc_guard_install(allows_buffer, k);
}

void memory_usage_note_published(struct keyspace *k, uint64_t commit)
{
    if (!keyspace_is_capped(k)) return;
    spinlock_take(&k->usage->lock);
    if (commit > k->usage->published) k->usage->published = commit; /* empty commits can overtake a proposal */
    spinlock_give(&k->usage->lock);
}
