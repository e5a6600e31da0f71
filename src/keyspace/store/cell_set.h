/* SPDX-License-Identifier: Apache-2.0 */
/* cell_set: an ordered set of cell numbers, at about 4 bytes each. It is a sorted array, cut into runs so that an
 * insertion or removal moves little memory. A single number needs no run.
 *
 * A number can be hidden. It stays in the set, but is sorted after the visible ones, so cell_set_next_visible does not
 * pay for it. Numbers are below CELL_SET_HIDDEN. */
#ifndef QUIPU_KEYSPACE_STORE_CELL_SET_H
#define QUIPU_KEYSPACE_STORE_CELL_SET_H

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CELL_SET_HIDDEN (1u << 31)

/* Zero-initialised is empty. */
struct cell_set {
    union {
        uint64_t word;         /* odd, unlike a pointer: twice the single number, plus 1 */
        struct cell_run *only; /* with one run */
        struct run_list *list; /* with several */
    };
};

/* The number of a set that has exactly one, or else 0. It does not read the heap. */
static inline uint32_t cell_set_single(const struct cell_set *set)
{
    return set->word & 1 ? (uint32_t)(set->word >> 1) : 0;
}

uint32_t cell_set_count(const struct cell_set *set);
uint32_t cell_set_runs(const struct cell_set *set);
/* An estimate of its heap memory. */
size_t cell_set_bytes(const struct cell_set *set);

void cell_set_release(struct cell_set *set);
/* The number is above 0 and not in the set. After ERR_NOMEM the set holds the same numbers as before. */
MUST_USE enum err cell_set_add(struct cell_set *set, uint32_t number);
void cell_set_remove(struct cell_set *set, uint32_t number);
/* The number with that rank, which is below the count; hidden ones come last. Takes time in proportion to the number of
 * runs. */
uint32_t cell_set_at(const struct cell_set *set, uint32_t rank);
/* The lowest number above `after`, or 0. */
uint32_t cell_set_next(const struct cell_set *set, uint32_t after);
uint32_t cell_set_next_visible(const struct cell_set *set, uint32_t after);
/* Copies that number and some of the visible ones that follow it, at most count_max > 0. Returns how many. */
uint32_t cell_set_copy_visible(const struct cell_set *set, uint32_t after, uint32_t count_max, uint32_t *ret_numbers);

/* For a visible number. The only number of a set is never hidden. After ERR_NOMEM, these two have changed nothing. */
MUST_USE enum err cell_set_hide(struct cell_set *set, uint32_t number);
/* Does nothing unless the number is hidden. */
MUST_USE enum err cell_set_show(struct cell_set *set, uint32_t number);
bool cell_set_is_hidden(const struct cell_set *set, uint32_t number);

#endif
