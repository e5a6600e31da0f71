/* SPDX-License-Identifier: Apache-2.0 */
/* renames: a random run in which a node crashes, stops or loses power in the middle of a sliced RENAME. Clients of a
 * peer then write to both keys, replace one of them or repeat the command, and the node can fail again while it
 * resumes.
 *
 *  (1) In the end each member is in the target with its TTL, and the old target's members are gone.
 *  (2) No later write is lost, and no increment counts twice.
 *  (3) A target that a client has replaced stays as the client left it, and so does the source. */
#ifndef QUIPU_SIM_APPLICATION_RENAMES_H
#define QUIPU_SIM_APPLICATION_RENAMES_H

#include "sim/report.h"

/* Ends the process with an explanation when a check fails. */
void scenario_renames(uint64_t seed, struct tally *tally);

/* Whether such a run follows the seed's ordinary run. */
static inline bool renames_have_seed(uint64_t seed)
{
    return seed % 16 == 9;
}

#endif
