/* SPDX-License-Identifier: Apache-2.0 */
/* clock: the time that the keyspace uses for timestamps and expiry (change.h). */
#include "keyspace/change.h"
#include "keyspace/store/stripe.h"

/* A thread can be delayed between reading the time and reporting it, so a step back of less than this is ignored. Only
 * the node thread makes larger steps, in either direction. */
#define CLOCK_STEP_US 60000000u

void keyspace_correct_clock(struct keyspace *k, int64_t offset_us, uint64_t monotonic_us)
{
    atomic_store_explicit(&k->clock_corrected_us, monotonic_us, memory_order_relaxed);
    atomic_store_explicit(&k->clock_offset_us, offset_us, memory_order_relaxed);
}

void keyspace_set_clock(struct keyspace *k, uint64_t now_us)
{
    uint64_t current_us = atomic_load_explicit(&k->clock_us, memory_order_relaxed);
    while (now_us > current_us || current_us - now_us >= CLOCK_STEP_US) {
        if (atomic_compare_exchange_weak_explicit(&k->clock_us, &current_us, now_us, memory_order_relaxed,
                                                  memory_order_relaxed))
            break;
    }
}

void keyspace_tick_clock(struct keyspace *k, uint64_t wall_us, uint64_t monotonic_us)
{
    const uint64_t corrected_us = atomic_load_explicit(&k->clock_corrected_us, memory_order_relaxed);
    const uint64_t step_us = CLOCK_STEP_US + (monotonic_us > corrected_us ? monotonic_us - corrected_us : 0);
    const uint64_t now_us = wall_us + (uint64_t)atomic_load_explicit(&k->clock_offset_us, memory_order_relaxed);
    const uint64_t current_us = atomic_load_explicit(&k->clock_us, memory_order_relaxed);
    if (now_us > current_us && now_us - current_us < step_us) keyspace_set_clock(k, now_us);
}

uint64_t keyspace_clock_ms(const struct keyspace *k)
{
    return keyspace_clock_us(k) / 1000;
}

void keyspace_refuse_ttls(struct keyspace *k, bool refused)
{
    atomic_store_explicit(&k->ttls_refused, refused, memory_order_relaxed);
}

bool keyspace_ttls_refused(const struct keyspace *k)
{
    return atomic_load_explicit(&k->ttls_refused, memory_order_relaxed);
}
