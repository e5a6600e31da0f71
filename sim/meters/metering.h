/* SPDX-License-Identifier: Apache-2.0 */
/* metering: a random run in which clients record events with ids, retry them on other nodes and at other times, and ask
 * for complete answers, checked by billing.h. Nodes differ in retention. They crash, stall, are partitioned, leave,
 * lose their disks and get wrong clocks, and some events reach only part of their buckets. Half of the events are
 * replayed at any later time, up to the retention of ids. */
#ifndef QUIPU_SIM_METERS_METERING_H
#define QUIPU_SIM_METERS_METERING_H

#include "sim/report.h"

/* Ends the process with an explanation when a check fails. */
void scenario_metering(uint64_t seed, struct tally *tally);

/* Whether scenario_metering precedes the seed's ordinary run. */
static inline bool metering_has_seed(uint64_t seed)
{
    return seed % 16 == 5;
}

#endif
