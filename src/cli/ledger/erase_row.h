/* SPDX-License-Identifier: Apache-2.0 */
/* erase_row: what the erasure of a customer changes in one row.
 *
 *  (1) The rows of the customer's budgets lose all ids, including those of the top-ups in `detail`.
 *  (2) Another budget's row of one of the customer's steps loses the step's ids. If that step is a top-up, the budget's
 *      later rows lose their references to it. The budget's own top-ups keep their ids.
 *  (3) Any row loses the meters and the user that have the customer's name as a part. The exception is a name that also
 *      has that of the row's budget, such as tokens:acme:bob on the budget acme, unless the step is the customer's.
 *
 * Rule (2) needs the rows in the order of the primary key. */
#ifndef QUIPU_CLI_LEDGER_ERASE_ROW_H
#define QUIPU_CLI_LEDGER_ERASE_ROW_H

#include "cli/ledger/pseudonyms.h"
#include "cli/ledger/shared_steps.h"

#define ERASE_KEY "budget, db, at, chain, seq"
#define ERASE_COLUMNS ERASE_KEY ", type, id, user_name, meters, detail"
enum { ERASE_BUDGET, ERASE_DB, ERASE_AT, ERASE_CHAIN, ERASE_SEQ, ERASE_KEY_COUNT };
enum { ERASE_TYPE = ERASE_KEY_COUNT, ERASE_ID, ERASE_USER_NAME, ERASE_METERS, ERASE_DETAIL };

/* The caller sets up `names`, and zeroes the rest. */
struct row_eraser {
    struct pseudonyms names;
    struct shared_steps steps; /* the customer's steps whose first budget is another's */
    bool has_all_steps;        /* until then, only rule (2) applies, so the customer's rows keep their place */
    json_t *topups;            /* an object whose keys are the customer's top-ups in the current budget; or NULL */
    struct buffer budget;      /* the database and name of that budget */
};
void row_eraser_release(struct row_eraser *e);

struct erased_row {
    json_t *change;  /* NULL if there is none; or else the key, and the new budget, id, user_name, meters and detail */
    bool is_own;     /* it is of one of the customer's budgets */
    bool keeps_name; /* it is another's, and has the name as a part in a text that stays */
};

/* Both take ERASE_COLUMNS. ERR_CORRUPT: a column is not valid JSON, or not UTF-8. ERR_NOMEM. */
/* For a row of the customer's: adds its step to e->steps if that is needed to find the step's other rows. */
MUST_USE enum err row_eraser_note_step(struct row_eraser *e, const char *const *columns);
MUST_USE enum err row_eraser_erase(struct row_eraser *e, const char *const *columns, struct erased_row *ret_row);

#endif
