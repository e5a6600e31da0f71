/* SPDX-License-Identifier: Apache-2.0 */
/* hold_sums: adds up a range of a budget's holds, by their ranks in NAME:entries. Private to this folder.
 *
 * Refusals and reads store nothing, so each would read the same thousands of expired holds again. The node therefore
 * keeps the sums of a few long ranges in the set's memo, until the set changes. A similar range then costs only the
 * holds by which it differs. */
#ifndef QUIPU_COMMAND_BUDGET_HOLD_SUMS_H
#define QUIPU_COMMAND_BUDGET_HOLD_SUMS_H

#include "command/budget/run.h"

#define HOLD_SUMS_MAX 8u

/* Each is a sum over the holds of the range. */
struct hold_sums {
    decimal items[HOLD_SUMS_MAX];
};

struct hold_summer {
    struct budget_run *run;
    struct bytes name;
    uint64_t kind; /* is the same only for summers that give the same results. Those below 2 are taken */
    struct hold_sums (*sum)(const struct hold_summer *summer, const struct sorted_range *holds);
    void *context;
};

struct hold_sums hold_sums_of(const struct hold_summer *summer, uint32_t first, uint32_t count);

/* The sum of the amounts. For a malformed hold, the first fails the run, and the second leaves it out. */
decimal hold_sums_total(struct budget_run *r, struct bytes name, uint32_t first, uint32_t count);
decimal hold_sums_valid_total(struct budget_run *r, struct bytes name, uint32_t first, uint32_t count);

#endif
