/* SPDX-License-Identifier: Apache-2.0 */
/* payers: the part of a ledger row's detail that says which credit has paid, and what is left of the top-ups
 * (docs/internals/LEDGER.md). Private to this folder.
 *
 * It keeps what each kind of credit had left after the latest row. A step's payers are the difference from that.
 *
 *  (1) The `paid_` amounts add up to the amount of a cost, to the negated amount of a refund, and otherwise to 0.
 *  (2) A row names each top-up of which it changes what is left, up to a limit on its size.
 *  (3) Loading has already ended the credit that was due. So a top-up counts as left until its expiry has had a row. */
#ifndef QUIPU_COMMAND_BUDGET_PAYERS_H
#define QUIPU_COMMAND_BUDGET_PAYERS_H

#include "command/budget/balance.h"
#include "command/ledger/row.h"

struct payers;

/* What a row stands for. With neither an event nor a step, it shows the credit as the previous row has left it. */
struct row_cause {
    const struct credit_event *event; /* the next of those that payers_begin was given */
    bool is_step;                     /* all that has changed since the previous row */
    const struct credit *credit;      /* what a top-up or a refund has added */
};

/* NULL, with the run's error set, if there is no memory. Until payers_begin, the budget has no credit. */
struct payers *payers_new(struct balance *b);
void payers_free(struct payers *p);

/* Call it before the step changes the balance. These events will get rows. They must stay valid until then. */
void payers_begin(struct payers *p, const struct credit_event *events, size_t count);
/* For a change that has no row, or whose payers are unknown. */
void payers_skip(struct payers *p);
/* Adds to the detail of the next row. With lists_all, it also names all top-ups that have something left. */
void payers_describe(struct payers *p, const struct ledger_row *row, struct row_cause cause, bool lists_all,
                     struct buffer *detail);
/* The client's id of a top-up with a TTL, as a view of *room. Empty if it is not stored. */
struct bytes payers_find_id(struct payers *p, int64_t grant, struct key_room *room);
/* Call it after the step's last row, while the balance is open. */
void payers_end(struct payers *p);

#endif
