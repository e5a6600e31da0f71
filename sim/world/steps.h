/* SPDX-License-Identifier: Apache-2.0 */
/* steps: ends a simulation that does not finish. The limit counts the steps of all nodes in this process, so unlike a
 * timeout it gives the same result on a slow or busy machine. */
#ifndef QUIPU_SIM_WORLD_STEPS_H
#define QUIPU_SIM_WORLD_STEPS_H

#include <stdint.h>

/* The limit at the start of a process: enough for one seed, or for one module of unit tests. */
#define STEPS_LIMIT_DEFAULT UINT64_C(200000000)

struct sim;

void steps_set_limit(uint64_t steps);           /* counted from now */
void steps_count(struct sim *s, uint32_t node); /* fails the check STEPS beyond the limit */

#endif
