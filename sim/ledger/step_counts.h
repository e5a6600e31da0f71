/* SPDX-License-Identifier: Apache-2.0 */
/* step_counts: how many rows each step must have, for budgets that have no model or whose steps are in no order. It
 * ignores plans and deletions. */
#ifndef QUIPU_SIM_LEDGER_STEP_COUNTS_H
#define QUIPU_SIM_LEDGER_STEP_COUNTS_H

#include "sim/ledger/row_store.h"

struct counted_step {
    uint32_t budget;
    enum stored_type type;
    uint32_t request;
    decimal amount;
    uint32_t rows_min, rows_max;
};

/* Starts as zeroes. */
struct step_counts {
    struct counted_step *items;
    uint32_t count, cap;
    uint64_t unlisted_budgets; /* a bit for each that may have `unlisted` rows */
};

/* Returns the entry for this budget, type and request. A new one is a copy of the argument. */
struct counted_step *step_counts_add(struct step_counts *counts, struct counted_step step);
/* Expects exactly one row, however often it is called, unless steps of this name have no id or no row. */
void step_counts_add_once(struct step_counts *counts, uint32_t budget, const char *step_name, uint32_t request,
                          decimal amount);
/* For the budgets from `first` up to `end`. */
void step_counts_check(const struct step_counts *counts, const struct row_store *store, uint32_t first, uint32_t end);
void step_counts_release(struct step_counts *counts);

#endif
