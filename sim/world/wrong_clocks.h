/* SPDX-License-Identifier: Apache-2.0 */
/* wrong_clocks: makes wall clocks jump by 3 s to years in a random run, and checks each node's time against true time.
 * It has its own random numbers.
 *
 *  (1) A brief jump, of one clock or of all, ends within the hold time and with its process. It has no effect at all.
 *  (2) A lasting jump is always that of the same node, and outlives its process. All times are then within
 *      TIME_ERROR_MS_MAX.
 *  (3) The exception is that node from a start with a wrong clock, or from the end of the hold time, until its peers
 *      have told it the time. Its clients wait meanwhile. It must not run a strict command while over a minute off. */
#ifndef QUIPU_SIM_WORLD_WRONG_CLOCKS_H
#define QUIPU_SIM_WORLD_WRONG_CLOCKS_H

#include "sim/run.h"

#define TIME_ERROR_MS_MAX 2000u

/* Outside a random run it is zeroes, and all clocks are right. */
struct wrong_clocks {
    struct run *run;
    struct random random;
    enum { JUMPS_NONE, JUMPS_BRIEF, JUMPS_LASTING } kind;
    uint64_t due_ms, jumped_ms;
    uint32_t node, informed_incarnation; /* rules (2) and (3) */
};

/* Call once the run's faults are drawn. A run with jumps has no faults of the monotonic clocks. */
void wrong_clocks_init(struct wrong_clocks *w, struct run *r);
/* Call regularly, also after the faults have stopped. */
void wrong_clocks_step(struct wrong_clocks *w, bool has_faults);
/* How far a node's time may be from its correct wall clock. */
uint32_t wrong_clocks_tolerance_ms(const struct wrong_clocks *w);
/* Call before a command that depends on the time. Returns false under rule (3). */
bool wrong_clocks_check(const struct wrong_clocks *w, uint32_t node, bool is_strict);
/* Requires that all nodes, which are healed, soon have the time and accept TTLs. */
void wrong_clocks_expect_recovery(struct wrong_clocks *w);

#endif
