/* SPDX-License-Identifier: Apache-2.0 */
/* transfers: a random run in which scripts move amounts between accounts, and the accounts always add up to 0. */
#ifndef QUIPU_SIM_APPLICATION_TRANSFERS_H
#define QUIPU_SIM_APPLICATION_TRANSFERS_H

#include "sim/report.h"

void scenario_transfers(uint64_t seed, struct tally *tally);
void scenario_transfers_across_restarts(uint64_t seed, struct tally *tally);

static inline bool transfers_has_seed(uint64_t seed)
{
    return seed % 5 == 1;
}

#endif
