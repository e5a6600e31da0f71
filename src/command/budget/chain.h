/* SPDX-License-Identifier: Apache-2.0 */
/* chain: the ledger's rows that one step writes for one budget (docs/internals/LEDGER.md). Private to this folder.
 * All functions do nothing unless the run has a ledger.
 *
 *  (1) A row's balance is that of the previous row plus its change. Within a chain, the time never decreases.
 *  (2) After chain_open and chain_close, the rows and the summarized costs add up to balance_credit. A difference
 *      that no step explains gets a row of the type `unlisted`.
 *  (3) The rows are stored only if the step has had an effect, and in its commit. Otherwise the next step finds the
 *      same renewals and expiries again, because the terms were not stored either.
 *  (4) A step that begins a chain ends with a row of the present. So the new chain is later than any rows that were
 *      rolled back.
 *  (5) The first row of a chain and each `unlisted` row name all top-ups that have something left (payers.h). So does
 *      the next row after the ledger was off, or after changes without a row have kept the balance but not
 *      `purchased`. A provisional chain that only continues the stored one needs no such first row. */
#ifndef QUIPU_COMMAND_BUDGET_CHAIN_H
#define QUIPU_COMMAND_BUDGET_CHAIN_H

#include "command/budget/payers.h"
#include "command/ledger/heads.h"

struct chain {
    struct balance *balance; /* NULL: the run has no ledger */
    struct heads heads;      /* `latest` advances with each row */
    struct buffer rows;      /* encoded, as strings */
    struct buffer detail;    /* of the next row */
    struct payers *payers;
    bool has_changed;
    bool is_new;             /* the step has begun a chain */
    bool has_carried;        /* credit, at the start of the step */
    bool must_list;          /* the next row, by rule (5) */
    bool only_continues;     /* a read begins a chain where a step would not */
    bool is_summary_current; /* nothing without a row has followed the summarized costs */
};

/* Call it directly after balance_open. It adds the rows that are due. */
void chain_open(struct chain *chain, struct balance *b);
/* Stores the rows by rule (3). Call it directly before balance_close, also after an error. */
void chain_close(struct chain *chain);

/* Call these after the effect, once it is divided among the credits. */
void chain_add_cost(struct chain *chain);
void chain_add_credit(struct chain *chain, enum ledger_type type, const struct credit *credit);
/* Does nothing unless the plan has changed. */
void chain_add_plan(struct chain *chain);
/* For any other effect, by rule (2). */
void chain_add_unlisted(struct chain *chain);

/* Ends the chain of a budget that the run is about to delete, even a damaged one. is_repeat: an earlier section of the
 * same deletion has called it. */
void chain_end(struct budget_run *r, struct bytes name, bool is_repeat);

struct chain_preview {
    struct chain_head latest; /* of the stored rows */
    bool is_reset;
};
/* In place of chain_open, for a run that only reads: fills chain->rows with provisional rows. Call chain_release. */
struct chain_preview chain_preview(struct chain *chain, struct balance *b);
void chain_release(struct chain *chain);

/* Fails if the ledger is full, and refuses new costs then. */
void chain_require_room(struct budget_run *r);

#endif
