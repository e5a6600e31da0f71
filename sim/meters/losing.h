/* SPDX-License-Identifier: Apache-2.0 */
/* losing: a random run in which members that have recorded events stop or are cut off. They are then forgotten, return
 * with an empty disk, or return with their data. Meanwhile the other nodes restart, or miss what happens.
 *
 *  (1) A complete sum lacks no acknowledged event, whatever time the event has.
 *  (2) No acceptance is needed if a peer has seen the member stop, or the member has returned with its data.
 *  (3) All nodes agree on a loss, also after restarts, until one acceptance ends it. */
#ifndef QUIPU_SIM_METERS_LOSING_H
#define QUIPU_SIM_METERS_LOSING_H

#include "sim/report.h"

/* Ends the process with an explanation when a check fails. */
void scenario_losing(uint64_t seed, struct tally *tally);
/* The same, with each combination of an end and a sequel once. */
void scenario_lost_members(uint64_t seed, struct tally *tally);

/* Whether scenario_losing precedes the seed's ordinary run. */
static inline bool losing_has_seed(uint64_t seed)
{
    return seed % 16 == 9;
}

#endif
