/* SPDX-License-Identifier: Apache-2.0 */
/* renaming: a random run in which clients retry events on other nodes through crashes, stalls and partitions, while one
 * node renames and copies the meters. In the end each event counts once in its meter and the renamed ones together, and
 * at most once in a copy. Meters do not remember these events, whose ids therefore stay with the old name. The
 * amounts are those of billing.h. */
#ifndef QUIPU_SIM_METERS_RENAMING_H
#define QUIPU_SIM_METERS_RENAMING_H

#include "sim/report.h"

/* Ends the process with an explanation when a check fails. */
void scenario_renaming(uint64_t seed, struct tally *tally);

/* Whether scenario_renaming precedes the seed's ordinary run. */
static inline bool renaming_has_seed(uint64_t seed)
{
    return seed % 32 == 13;
}

#endif
