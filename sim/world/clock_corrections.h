/* SPDX-License-Identifier: Apache-2.0 */
/* clock_corrections: faults after which the wall clocks are right and the nodes' time is not. No node can know the time
 * until NTP steps its clock, so the run's own clients rest meanwhile. Random runs therefore end with these faults.
 *
 *  (1) Some or all nodes boot with the same wrong clock, which is corrected within their first minute.
 *      If that is a whole cluster, the error is at least two minutes.
 *  (2) Some machines, but not all, pause together with their clocks, which are corrected afterwards.
 *  (3) All wall clocks step ahead, and a client records an event with that time.
 *
 * After (1) and (2), every node soon has the true time, and has lost no key or id. After (3), the
 * event is taken, or refused in a way that clients retry. */
#ifndef QUIPU_SIM_WORLD_CLOCK_CORRECTIONS_H
#define QUIPU_SIM_WORLD_CLOCK_CORRECTIONS_H

#include "sim/sim.h"

/* The nodes are up and connected, and have no clients. It draws from its own random numbers, and leaves keys behind. */
void clock_corrections_run(struct sim *s);

#endif
