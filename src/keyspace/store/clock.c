/* SPDX-License-Identifier: Apache-2.0 */
/* clock: the time by which the keyspace stamps writes and judges expiry (change.h). */
#include "keyspace/change.h"
#include "keyspace/store/shard.h"

/* Threads that tell the time may be held up on the way. So one that goes back by less than this stands still here
 * instead; what goes back further, or ahead, was decided by the replica thread. */
#define CLOCK_STEP_US 60000000u

void keyspace_correct_clock(struct keyspace *k, int64_t offset_us, uint64_t monotonic_us)
{
    atomic_store_explicit(&k->clock_told_us, monotonic_us, memory_order_relaxed);
    atomic_store_explicit(&k->clock_offset_us, offset_us, memory_order_relaxed);
}

void keyspace_set_clock(struct keyspace *k, uint64_t now_us)
{
    uint64_t known_us = atomic_load_explicit(&k->clock_us, memory_order_relaxed);
    while (now_us > known_us || known_us - now_us >= CLOCK_STEP_US) {
        if (atomic_compare_exchange_weak_explicit(&k->clock_us, &known_us, now_us, memory_order_relaxed,
                                                  memory_order_relaxed))
            break;
    }
}

void keyspace_tick_clock(struct keyspace *k, uint64_t wall_us, uint64_t monotonic_us)
{
    const uint64_t told_us = atomic_load_explicit(&k->clock_told_us, memory_order_relaxed);
    const uint64_t step_us = CLOCK_STEP_US + (monotonic_us > told_us ? monotonic_us - told_us : 0);
    const uint64_t now_us = wall_us + (uint64_t)atomic_load_explicit(&k->clock_offset_us, memory_order_relaxed);
    const uint64_t known_us = atomic_load_explicit(&k->clock_us, memory_order_relaxed);
    if (now_us > known_us && now_us - known_us < step_us) keyspace_set_clock(k, now_us);
}

uint64_t keyspace_clock_ms(const struct keyspace *k)
{
    return keyspace_clock_us(k) / 1000;
}

void keyspace_refuse_deadlines(struct keyspace *k, bool refused)
{
    atomic_store_explicit(&k->deadlines_refused, refused, memory_order_relaxed);
}

bool keyspace_deadlines_refused(const struct keyspace *k)
{
    return atomic_load_explicit(&k->deadlines_refused, memory_order_relaxed);
}
