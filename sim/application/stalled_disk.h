/* SPDX-License-Identifier: Apache-2.0 */
/* stalled_disk: a node that stays connected while its disk is full or stuck, and the random runs with that fault. */
#ifndef QUIPU_SIM_APPLICATION_STALLED_DISK_H
#define QUIPU_SIM_APPLICATION_STALLED_DISK_H

#include "sim/run.h"

#define STALLED_DISK_SEGMENT_BYTES 4096u /* so that the journal soon uses up the space that it has reserved */

enum disk_stall { DISK_STALL_FULL, DISK_STALL_STUCK, DISK_STALL_COUNT };

void stalled_disk_begin(struct sim *s, uint32_t node, enum disk_stall stall);
void stalled_disk_end(struct sim *s, uint32_t node);

/* Checks the other nodes' memory meanwhile. */
void stalled_disk_run(uint64_t seed, struct tally *tally);

/* Whether that run, and an application run with stalled disks, follow the seed's ordinary run. */
static inline bool stalled_disk_has_seed(uint64_t seed)
{
    return seed % 16 == 11;
}

#endif
