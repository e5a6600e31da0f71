/* SPDX-License-Identifier: Apache-2.0 */
/* Time in both modes of the load generator. */
#ifndef QUIPU_BENCH_LOAD_CLOCK_H
#define QUIPU_BENCH_LOAD_CLOCK_H

#include <err.h>
#include <stdint.h>
#include <time.h>

#define NS_PER_S 1000000000u
#define DRAIN_TIMEOUT_NS (UINT64_C(30) * NS_PER_S)

static inline uint64_t clock_ns(clockid_t clock)
{
    struct timespec now;
    if (clock_gettime(clock, &now) != 0) err(1, "clock_gettime");
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

#endif
