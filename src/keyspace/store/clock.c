/* SPDX-License-Identifier: Apache-2.0 */
/* clock: the time that the keyspace uses for timestamps and expiry (change.h). */
#include "keyspace/change.h"
#include "keyspace/store/stripe.h"

#include <stdlib.h>

/* Every worker reads these, so they are written only if they have changed. */
void keyspace_correct_clock(struct keyspace *k, int64_t lead_us, int64_t wall_margin_us)
{
    if (atomic_load(&k->clock_lead_us) != lead_us) atomic_store(&k->clock_lead_us, lead_us);
    if (atomic_load(&k->wall_margin_us) != wall_margin_us) atomic_store(&k->wall_margin_us, wall_margin_us);
}

uint64_t keyspace_time_us(const struct keyspace *k, uint64_t wall_us, uint64_t monotonic_us)
{
    const uint64_t expected_us = monotonic_us + (uint64_t)atomic_load(&k->clock_lead_us);
    const bool has_jumped = llabs((int64_t)(wall_us - expected_us)) > atomic_load(&k->wall_margin_us);
    return has_jumped ? expected_us : wall_us;
}

void keyspace_set_clock(struct keyspace *k, uint64_t now_us)
{
    atomic_store(&k->clock_us, now_us);
}

/* The correction is read after the clock, so that an outdated one cannot undo the node loop's step back. */
void keyspace_tick_clock(struct keyspace *k, uint64_t wall_us, uint64_t monotonic_us)
{
    uint64_t current_us = atomic_load(&k->clock_us), now_us;
    do now_us = keyspace_time_us(k, wall_us, monotonic_us);
    while (now_us > current_us && !atomic_compare_exchange_weak(&k->clock_us, &current_us, now_us));
    const int64_t ahead_s = (int64_t)(wall_us - now_us) / 1000000;
    if (atomic_load(&k->wall_ahead_s) != ahead_s) atomic_store(&k->wall_ahead_s, ahead_s);
}

int64_t keyspace_wall_ahead_ms(const struct keyspace *k)
{
    return atomic_load(&k->wall_ahead_s) * 1000;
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
