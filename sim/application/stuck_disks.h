/* SPDX-License-Identifier: Apache-2.0 */
/* stuck_disks: a random run in which disks hang or become slow, while clients choose their nodes as a load balancer,
 * Sentinel and the slot map would. It checks what those clients expect (CHECK_STEPS_ASIDE and the next two):
 *
 *  - Within 6 s of the first write to a hung disk, no node sends clients there, and each write is answered promptly.
 *  - A node stays ready if its disk works, or if no other member of its region has a much faster one.
 *  - A node does not return while its disk keeps hanging, and returns without any client's help once it works. */
#ifndef QUIPU_SIM_APPLICATION_STUCK_DISKS_H
#define QUIPU_SIM_APPLICATION_STUCK_DISKS_H

#include "sim/report.h"

void scenario_stuck_disks(uint64_t seed, struct tally *tally);

/* Whether it follows the seed's ordinary run. */
static inline bool stuck_disks_have_seed(uint64_t seed)
{
    return seed % 16 == 3;
}

#endif
