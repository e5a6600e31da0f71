/* SPDX-License-Identifier: Apache-2.0 */
/* latency: recent latency spikes by cause, for LATENCY. Any thread. */
#ifndef QUIPU_RESP_DIAGNOSTICS_LATENCY_H
#define QUIPU_RESP_DIAGNOSTICS_LATENCY_H

#include "base/lock.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define LATENCY_SAMPLES_MAX 160u
#define LATENCY_THRESHOLD_MS_DEFAULT 10

enum latency_event { LATENCY_COMMAND, LATENCY_FSYNC, LATENCY_BACKGROUND_FSYNC, LATENCY_EVENT_COUNT };

/* The worst spike of one second. */
struct latency_sample {
    uint64_t at_s, ms;
};

struct latency_series {
    uint64_t count, max_ms;                             /* since the last reset */
    struct latency_sample samples[LATENCY_SAMPLES_MAX]; /* a ring */
};

struct latency {
    atomic_int_fast64_t threshold_ms; /* 0: off */
    struct spinlock lock;
    struct latency_series series[LATENCY_EVENT_COUNT];
};

static inline bool latency_is_spike(const struct latency *l, uint64_t us)
{
    const int64_t threshold_ms = atomic_load_explicit(&l->threshold_ms, memory_order_relaxed);
    return threshold_ms > 0 && us / 1000 >= (uint64_t)threshold_ms;
}

void latency_record(struct latency *l, enum latency_event event, uint64_t wall_us, uint64_t us);

#endif
