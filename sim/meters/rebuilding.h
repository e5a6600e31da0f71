/* SPDX-License-Identifier: Apache-2.0 */
/* rebuilding: a random run in which clients delete meters on any node and at any moment, also during a handover of ids,
 * through crashes, stalls and partitions. Once the nodes agree, they send all events again, and each must then count
 * once. They also rebuild meters under another name, and rename them back. The amounts are those of billing.h. */
#ifndef QUIPU_SIM_METERS_REBUILDING_H
#define QUIPU_SIM_METERS_REBUILDING_H

#include "sim/report.h"

/* Ends the process with an explanation when a check fails. */
void scenario_rebuilding(uint64_t seed, struct tally *tally);
/* A scripted case of the same: a handover begins before its node has merged a deletion that missed the anchor. */
void scenario_deletion_in_transit(uint64_t seed, struct tally *tally);
/* Another: the meters expire instead, and the events are sent again at once. */
void scenario_resend_after_expiry(uint64_t seed, struct tally *tally);

/* Whether scenario_rebuilding precedes the seed's ordinary run. */
static inline bool rebuilding_has_seed(uint64_t seed)
{
    return seed % 32 == 29;
}

#endif
