/* SPDX-License-Identifier: Apache-2.0 */
/* boards: a random run in which the clients of one node rebuild, copy, rename, update and read sets or sorted sets that
 * exceed a slice, while its peers fail. The application expects what Redis gives it:
 *
 *  (1) Each command takes effect at one moment before its reply, so a read finds a whole board, and no update is lost.
 *  (2) Every client gets its reply.
 *  (3) In the end, every node has the same boards. */
#ifndef QUIPU_SIM_APPLICATION_BOARDS_H
#define QUIPU_SIM_APPLICATION_BOARDS_H

#include "sim/report.h"

/* Ends the process with an explanation when a check fails. */
void scenario_boards(uint64_t seed, struct tally *tally);

/* Whether such a run follows the seed's ordinary run. */
static inline bool boards_has_seed(uint64_t seed)
{
    return seed % 32 == 3;
}

#endif
