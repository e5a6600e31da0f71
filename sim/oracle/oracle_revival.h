/* SPDX-License-Identifier: Apache-2.0 */
/* The invariant of garbage collection (docs/internals/GC.md): nothing that a node has seen cleared counts again.
 *
 * The oracle compares a counter before and after each merge, discard and visit by GC, whether or not a client reads it.
 * It fails if increments that a baseline cleared, a value that a later reset hid, or a generation whose TTL record has
 * just been removed count afterwards. */
#ifndef QUIPU_SIM_ORACLE_ORACLE_REVIVAL_H
#define QUIPU_SIM_ORACLE_ORACLE_REVIVAL_H

#include <stdint.h>

struct sim;

/* Call these around a step of the node. */
void oracle_revival_begin(struct sim *s, uint32_t node);
void oracle_revival_end(void);

#endif
