/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/section.h"

#include "keyspace/store/stripe.h"

#define LOCK_BITS 6u
#define LOCKS_MAX (1u << LOCK_BITS)

_Thread_local uint64_t section_clock;

static uint32_t stripes_per_lock(const struct keyspace *k)
{
    return k->count > LOCKS_MAX ? k->count / LOCKS_MAX : 1;
}

/* Removes the lowest lock from the set and returns its first stripe; NULL at the end. */
static struct stripe *take_lowest(const struct keyspace *k, lock_set *locks)
{
    if (*locks == 0) return NULL;
    const uint32_t first = (uint32_t)__builtin_ctzll(*locks) * stripes_per_lock(k);
    *locks &= *locks - 1;
    return first < k->count ? &k->stripes[first] : NULL;
}

lock_set keyspace_lock_of(const struct keyspace *k, uint64_t hash)
{
    return (lock_set)1 << (k->count > LOCKS_MAX ? hash >> (64 - LOCK_BITS) : hash >> 1 >> k->shift);
}

void keyspace_lock_keys(struct keyspace *k, lock_set locks)
{
    for (struct stripe *s; (s = take_lowest(k, &locks));) spinlock_take(&s->key_lock);
}

void keyspace_unlock_keys(struct keyspace *k, lock_set locks)
{
    for (struct stripe *s; (s = take_lowest(k, &locks));) spinlock_give(&s->key_lock);
}

struct gate *keyspace_merge_gate(struct keyspace *k)
{
    return &k->merge_gate;
}

struct gate *keyspace_commit_gate(struct keyspace *k)
{
    return &k->commit_gate;
}

static uint64_t running_clock(const struct keyspace *k)
{
    return atomic_load_explicit(&k->clock_us, memory_order_relaxed);
}

static void set_clocks(struct keyspace *k, lock_set locks, uint64_t clock)
{
    for (struct stripe *first; (first = take_lowest(k, &locks));) {
        for (uint32_t i = 0; i < stripes_per_lock(k); i++)
            atomic_store_explicit(&first[i].frozen_clock, clock, memory_order_relaxed);
    }
    section_clock = clock;
}

/* A stripe's clock must not go back, or an expired counter would reappear. So each is first stopped under its own lock,
 * and then all advance to one time. */
void keyspace_begin_section(struct keyspace *k, lock_set locks)
{
    lock_set rest = locks;
    for (struct stripe *first; (first = take_lowest(k, &rest));) {
        for (struct stripe *s = first; s < first + stripes_per_lock(k); s++) {
            spinlock_take(&s->lock);
            atomic_store_explicit(&s->frozen_clock, running_clock(k) | CLOCK_FROZEN, memory_order_relaxed);
            spinlock_give(&s->lock);
        }
    }
    set_clocks(k, locks, running_clock(k) | CLOCK_FROZEN);
}

void keyspace_end_section(struct keyspace *k, lock_set locks)
{
    set_clocks(k, locks, 0);
}

uint64_t keyspace_clock_us(const struct keyspace *k)
{
    return section_clock ? section_clock & ~CLOCK_FROZEN : running_clock(k);
}

uint64_t keyspace_oldest_clock_ms(struct keyspace *k, uint64_t now_ms)
{
    lock_set locks = LOCKS_ALL;
    for (struct stripe *s; (s = take_lowest(k, &locks));) {
        spinlock_take(&s->lock);
        const uint64_t stripe_ms = view_ms(keyspace_view(k, s));
        spinlock_give(&s->lock);
        if (stripe_ms < now_ms) now_ms = stripe_ms;
    }
    return now_ms;
}
