/* SPDX-License-Identifier: Apache-2.0 */
/* faults: selects and injects the faults of a run. This is swarm testing: each run enables a random subset of the
 * faults, each at its own rate, so that no fault always masks another. */
#ifndef QUIPU_SIM_WORLD_FAULTS_H
#define QUIPU_SIM_WORLD_FAULTS_H

#include "sim/run.h"

/* How often the command line requests a fault. */
enum fault_request {
    REQUEST_FAULT_NONE,
    REQUEST_FAULT_WITH,   /* in half of the runs */
    REQUEST_FAULT_ALWAYS, /* in every run */
    REQUEST_FAULT_OFTEN,  /* in every run, once or twice a second, to reach long sequences of it */
};

/* Returns false if no fault has that name. */
bool fault_allow(const char *name, enum fault_request request);
bool fault_is_always_on(enum fault fault);
void faults_draw(struct run *r);
void faults_begin(struct run *r);
/* Planner callback: injects the fault, or runs the follow-up, that is due. */
void fault_inject(struct run *r, uint32_t what, uint32_t node);
/* Ends the network faults that are applied per packet or frame. */
void faults_end(struct run *r);

/* forces.c */
void forces_draw(struct run *r);
void forces_begin(struct run *r);
void forces_end(void);

#endif
