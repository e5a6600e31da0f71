/* SPDX-License-Identifier: Apache-2.0 */
/* wait_times: the time that one worker's clients have spent waiting, by target, including the waits that still go on.
 *
 * Reading the clock for each client would cost several percent. So a client only counts its wait as begun or ended,
 * and the worker then stamps all of them with one reading. */
#ifndef QUIPU_COMMAND_WAIT_TIMES_H
#define QUIPU_COMMAND_WAIT_TIMES_H

#include "base/stats.h"
#include "node/bottleneck.h"

#define WAITING_BITS 16 /* more than the connections of a node, with two waits each */

/* The waits that have begun, or those that have ended, since the last stamp. */
struct wait_changes {
    uint32_t targets; /* a bit for each count above 0 */
    uint32_t counts[WAIT_TARGETS];
};

/* Zero-initialized is empty. */
struct wait_times {
    struct wait_changes begun, ended; /* the worker's own */
    /* The low bits count the waits that go on. The rest is the sum of all ends minus the sum of all beginnings, in
     * microseconds, and wraps around. It is one word so that any thread can read both parts together. */
    atomic_uint_fast64_t sums[WAIT_TARGETS];
};

static inline void wait_changes_add(struct wait_changes *changes, enum wait_target target)
{
    changes->targets |= 1u << target;
    changes->counts[target]++;
}

static inline void wait_times_apply(struct wait_times *t, struct wait_changes *changes, uint64_t each)
{
    for (; changes->targets != 0; changes->targets &= changes->targets - 1) {
        const int target = __builtin_ctz(changes->targets);
        count_add(&t->sums[target], each * changes->counts[target]);
        changes->counts[target] = 0;
    }
}

static inline void wait_times_stamp_begun(struct wait_times *t, uint64_t now_us)
{
    wait_times_apply(t, &t->begun, 1 - (now_us << WAITING_BITS));
}

static inline void wait_times_stamp_ended(struct wait_times *t, uint64_t now_us)
{
    wait_times_apply(t, &t->ended, (now_us << WAITING_BITS) - 1);
}

/* Any thread. Only the difference between two readings has a meaning, and wait_times_between computes it. Readings of
 * several workers may be added. */
static inline uint64_t wait_times_read(const struct wait_times *t, enum wait_target target, uint64_t now_us)
{
    const uint64_t sum = atomic_load_explicit(&t->sums[target], memory_order_relaxed);
    const int16_t waiting = (int16_t)sum; /* briefly negative if an end was stamped before its beginning */
    return sum + (uint64_t)waiting * ((now_us << WAITING_BITS) - 1);
}

/* In microseconds. It is negative if the earlier reading included waits that had ended, but had no stamp yet. */
static inline int64_t wait_times_between(uint64_t earlier, uint64_t later)
{
    return (int64_t)(later - earlier) / (1 << WAITING_BITS);
}

#endif
