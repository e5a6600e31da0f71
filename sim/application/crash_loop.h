/* SPDX-License-Identifier: Apache-2.0 */
/* crash_loop: a node that keeps restarting, and the random run that checks the other nodes' memory meanwhile. */
#ifndef QUIPU_SIM_APPLICATION_CRASH_LOOP_H
#define QUIPU_SIM_APPLICATION_CRASH_LOOP_H

#include "sim/run.h"

struct crash_loop {
    uint32_t node;
    void (*crash)(struct sim *s, uint32_t node);
    uint32_t up_ms, down_ms;
    uint32_t jitter_percent; /* by which each of these may be longer */
};

/* Up times range from less than a handshake to several seconds. No acknowledged write is lost. */
struct crash_loop crash_loop_draw(struct run *r, uint32_t node);
/* A fault_step (memory.h) whose context is the loop: ends the node if it is up, and otherwise starts it. */
uint32_t crash_loop_step(struct sim *s, void *loop);

void crash_loop_run(uint64_t seed, struct tally *tally);

/* Whether that run, and an application run with crash loops, follow the seed's ordinary run. */
static inline bool crash_loop_has_seed(uint64_t seed)
{
    return seed % 16 == 7;
}

#endif
