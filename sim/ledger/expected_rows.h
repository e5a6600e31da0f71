/* SPDX-License-Identifier: Apache-2.0 */
/* expected_rows: what an application expects of the ledger for the budgets of budget_model.h. It knows only that model.
 *
 *  (1) Each step that changed a budget's credit or plan has one row there, in the order of the steps, with its time,
 *      id, amount and meters, and the model's balance. No other step has a row.
 *  (2) Each renewal with an allowance has a row with its time and amount, and credit lapses at the model's time.
 *  (3) A full ledger may leave out costs. `unlisted` rows then give their number and sum before the next step's row.
 *  (4) Any other `unlisted` row has an import's earlier costs, or lies in a gap, where rule (2) does not apply. A gap
 *      lies between the rows of two steps, if the ledger was off meanwhile.
 *  (5) With the rows that are due, the last balance is the model's.
 *  (6) The rows of (1) and (2) meet the rules of expected_payers.h. */
#ifndef QUIPU_SIM_LEDGER_EXPECTED_ROWS_H
#define QUIPU_SIM_LEDGER_EXPECTED_ROWS_H

#include "sim/budgets/budget_model.h"
#include "sim/ledger/consumer.h"
#include "sim/ledger/expected_payers.h"

/* Starts as zeroes. */
struct expected_rows {
    struct expected_budget {
        struct expected_row *items;
        uint32_t count, cap;
        decimal balance;             /* before the current step */
        struct payers_origin origin; /* likewise */
        bool exists;                 /* likewise */
        int64_t listed_ms;           /* of its latest step with a row */
    } budgets[MODEL_BUDGETS];
    struct ledger_mode mode; /* of the latest step */
    int64_t step_ms;         /* likewise */
};

/* Call these around each step that the model gets. The first advances the model to the step's time. */
void expected_rows_begin_step(struct expected_rows *e, struct budget_model *m, struct ledger_mode mode, int64_t now_ms);
void expected_rows_end_step(struct expected_rows *e, const struct budget_model *m, const struct budget_step_sent *step);
/* The consumer has concluded, and the model has had all steps. */
void expected_rows_check(const struct expected_rows *e, const struct budget_model *m, const struct consumer *consumer);
void expected_rows_release(struct expected_rows *e);

#endif
