/* SPDX-License-Identifier: Apache-2.0 */
/* io_timer: the time spent in one kind of disk call, including a call that has not returned. One thread at a time
 * makes the calls, and any thread may read. */
#ifndef QUIPU_SERVER_DISK_IO_TIMER_H
#define QUIPU_SERVER_DISK_IO_TIMER_H

#include "base/stats.h"

#define IO_SLOW_US 20000u

struct io_timer {
    atomic_uint_fast64_t began_us; /* 0: no call is running */
    atomic_uint_fast64_t total_us, slow_us;
    atomic_uint_fast64_t longest_us; /* of the slow calls since the last reading */
};

struct io_times {
    uint64_t total_us, slow_us; /* of all calls, and of those that took at least IO_SLOW_US */
    uint64_t longest_us;
};

static inline void io_timer_begin(struct io_timer *t, uint64_t now_us)
{
    atomic_store_explicit(&t->began_us, now_us, memory_order_relaxed);
}

static inline void io_timer_end(struct io_timer *t, uint64_t us)
{
    io_timer_begin(t, 0);
    count_add(&t->total_us, us);
    if (us < IO_SLOW_US) return;
    count_add(&t->slow_us, us);
    if (us > atomic_load(&t->longest_us)) atomic_store(&t->longest_us, us);
}

/* Adds to the sum. A call that ends meanwhile may be missing, so a reading can be lower than the previous one. */
static inline void io_timer_read(struct io_timer *t, uint64_t now_us, struct io_times *sum)
{
    const uint64_t total_us = atomic_load(&t->total_us), slow_us = atomic_load(&t->slow_us);
    const uint64_t began_us = atomic_load(&t->began_us), longest_us = atomic_exchange(&t->longest_us, 0);
    const uint64_t running_us = began_us > 0 && began_us < now_us ? now_us - began_us : 0;
    sum->total_us += total_us + running_us;
    sum->slow_us += slow_us + (running_us >= IO_SLOW_US ? running_us : 0);
    if (longest_us > sum->longest_us) sum->longest_us = longest_us;
    if (running_us > sum->longest_us) sum->longest_us = running_us;
}

#endif
