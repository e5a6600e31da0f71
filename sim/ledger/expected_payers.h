/* SPDX-License-Identifier: Apache-2.0 */
/* expected_payers: compares the payers in a budget's rows, and what they leave of its top-ups, with credit_model.h.
 *
 *  (1) A step's row has the model's payers. The model counts each payment where it makes it.
 *  (2) A reader who takes each top-up's latest mention has what the model has left of it, after each step and each
 *      renewal or expiry.
 *  (3) Unless a row adds or takes a top-up, that has paid what it has lost. */
#ifndef QUIPU_SIM_LEDGER_EXPECTED_PAYERS_H
#define QUIPU_SIM_LEDGER_EXPECTED_PAYERS_H

#include "sim/budgets/credit_model.h"
#include "sim/ledger/row_store.h"

/* The model before a change. */
struct payers_origin {
    struct model_payments payments;
    decimal lasting_left, forgiven, expiring;
};
struct payers_origin payers_origin_of(const struct credit_model *m);

struct expected_payers {
    struct row_payers payers; /* only `paid` and `expiring` */
    uint64_t topups;          /* a digest of what is left of each */
};
/* For the row of a change that the model has just made. `row` has its type, amount and change. */
struct expected_payers expected_payers_of(const struct credit_model *m, const struct payers_origin *origin,
                                          const struct stored_row *row);

/* Reads a budget's rows, which do not fork, and checks rule (3). Returns the digest of the top-ups after each row, in
 * an array that the caller frees. */
uint64_t *expected_payers_follow(const struct row_store *store, const struct budget_rows *rows);
/* Rules (1) and (2). `topups` is the row's digest. Of a renewal or expiry, only a renewal's payers are compared. */
void expected_payers_compare(const struct expected_payers *x, const struct row_store *store,
                             const struct stored_row *row, uint64_t topups);

#endif
