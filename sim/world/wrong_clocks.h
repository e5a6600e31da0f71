/* SPDX-License-Identifier: Apache-2.0 */
/* wrong_clocks: makes wall clocks jump by up to years in a random run, and checks each node's time against true time.
 * It has its own random numbers.
 *
 *  (1) A brief jump, of one clock or of all, ends within the hold time and with its process. It has no effect at all.
 *      A single node takes a plausible jump in its first minute for a correction (clock_corrections.h), so the jumps
 *      of that minute are implausible ones.
 *  (2) A lasting jump is always that of the same node of a cluster, and outlives its process. All times are then within
 *      the error of one measurement, or 2 s if the run keeps its skew (sim_keeps_skew). In the other runs, some jumps
 *      ahead are too small for a warning. The node's only peer stays a member, since a single node has nothing but its
 *      own clock.
 *  (3) Clients do not know which clock is wrong. A node that lacks the time must delay or refuse their commands.
 *  (4) A node also serves while it is cut off, and then has nothing but its own clock if it has just started, or if the
 *      hold time has passed. No guarantee covers that second fault. So, whether its clock is wrong or right, such a
 *      node gets only the commands that need other voters. A node whose reports have all been too slow for the error
 *      of rule (2) cannot know the time either, and gets no commands once it serves. SIM-14f checks its wait and its
 *      error. */
#ifndef QUIPU_SIM_WORLD_WRONG_CLOCKS_H
#define QUIPU_SIM_WORLD_WRONG_CLOCKS_H

#include "sim/run.h"

/* Outside a random run it is zeroes, and all clocks are right. */
struct wrong_clocks {
    struct run *run;
    struct random random;
    enum { JUMPS_NONE, JUMPS_BRIEF, JUMPS_LASTING } kind;
    uint64_t due_ms, jumped_ms;
    uint32_t node, informed_incarnation; /* rules (2) and (4) */
};

/* Call once the run's faults are drawn. A run with jumps has no faults of the monotonic clocks. */
void wrong_clocks_init(struct wrong_clocks *w, struct run *r);
/* Call regularly, also after the faults have stopped. */
void wrong_clocks_step(struct wrong_clocks *w, bool has_faults);
/* How far a node's time may be from its correct wall clock. */
uint32_t wrong_clocks_tolerance_ms(const struct wrong_clocks *w);
/* Rule (4): the node would run the command by a clock that it could not check. */
bool wrong_clocks_is_cut_off(const struct wrong_clocks *w, uint32_t node, bool is_strict);
/* For oracles. Clients must send their commands either way. */
bool wrong_clocks_has_time(const struct wrong_clocks *w, uint32_t node);
/* Rule (3). Call when the node has run a command that depends on the time. */
void wrong_clocks_check(const struct wrong_clocks *w, uint32_t node);
/* Requires that all nodes, which are healed, soon have the time and accept TTLs. */
void wrong_clocks_expect_recovery(struct wrong_clocks *w);

#endif
