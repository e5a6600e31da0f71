/* SPDX-License-Identifier: Apache-2.0 */
/* placement: keeps a cell's serialized bytes in the arena or its tail. Private to the store; needs the stripe lock. */
#ifndef QUIPU_KEYSPACE_STORE_PLACEMENT_H
#define QUIPU_KEYSPACE_STORE_PLACEMENT_H

#include "keyspace/store/encoding.h"

/* Moves the bytes to room that is at least as long, and pads them. *c may be a temporary for the cell with that number.
 * ERR_TOO_LONG, ERR_NOMEM. */
MUST_USE enum err cell_relocate(struct stripe *s, uint32_t number, struct cell *c, uint32_t len);
/* Frees the bytes beyond that length. */
void cell_truncate(struct stripe *s, uint32_t number, struct cell *c, uint32_t len);

#endif
