/* SPDX-License-Identifier: Apache-2.0 */
/* cell_set: an ordered set of cell numbers, at about 4 bytes each. It is a sorted array, cut into runs so that an
 * insertion or removal moves little memory. A single number needs no run. */
#ifndef QUIPU_KEYSPACE_STORE_CELL_SET_H
#define QUIPU_KEYSPACE_STORE_CELL_SET_H

#include "base/err.h"

#include <stddef.h>
#include <stdint.h>

/* Zero-initialised is empty. */
struct cell_set {
    union {
        uint32_t single;       /* with a count of 1 */
        struct cell_run *only; /* with one run */
        struct cell_run **runs;
    };
    uint32_t runs_count;
    uint32_t count;
};

/* An estimate of its heap memory. */
static inline size_t cell_set_bytes(const struct cell_set *set)
{
    return set->count > 1 ? 20 + (size_t)set->count * 5 : 0;
}

void cell_set_release(struct cell_set *set);
/* The number is above 0 and not in the set. After ERR_NOMEM the set holds the same numbers as before. */
MUST_USE enum err cell_set_add(struct cell_set *set, uint32_t number);
void cell_set_remove(struct cell_set *set, uint32_t number);
/* The number with that rank, which is below the count. Takes time in proportion to the number of runs. */
uint32_t cell_set_at(const struct cell_set *set, uint32_t rank);
/* The lowest number above `after`, or 0. */
uint32_t cell_set_next(const struct cell_set *set, uint32_t after);

#endif
