/* SPDX-License-Identifier: Apache-2.0 */
/* bad_link_run: the random runs in which one link stays bad. */
#ifndef QUIPU_SIM_APPLICATION_BAD_LINK_RUN_H
#define QUIPU_SIM_APPLICATION_BAD_LINK_RUN_H

#include "sim/report.h"

/* Checks every node's memory. */
void bad_link_run(uint64_t seed, struct tally *tally);
/* Checks what applications read. */
void bad_link_run_applications(uint64_t seed, struct tally *tally);

/* Whether they follow the seed's ordinary run. */
static inline bool bad_link_has_seed(uint64_t seed)
{
    return seed % 16 == 15;
}

#endif
