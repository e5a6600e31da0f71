/* SPDX-License-Identifier: Apache-2.0 */
/* period: a budget's entries and balances between two times. Closed rows have their bookings, and posting.h gives those
 * of the others.
 *
 *  (1) The opening balance and the period's changes add up to its closing balance, which is the next period's opening
 *      balance. If the database has lost rows, an entry of type `break` has the difference.
 *  (2) Missing rows are a break in every period that they could belong to.
 *  (3) The earliest row is no break if it begins a chain with a balance of 0 before it. The budget was erased.
 *  (4) A balance is uncertain if the line's next row is `unlisted`, has a change, and follows another row of its life.
 *      The change has happened since that other row, and since the last survey before it was found. Summarized costs
 *      are also of their row's UTC day, and a single one has its exact time. */
#ifndef QUIPU_CLI_LEDGER_PERIOD_H
#define QUIPU_CLI_LEDGER_PERIOD_H

#include "cli/ledger/row_source.h"

struct chain_break {
    enum { BREAK_NONE, BREAK_MISSING_ROWS, BREAK_MISSING_PARENT, BREAK_MISSING_MERGED, BREAK_SEQ, BREAK_BALANCE } kind;
    struct row_summary row;
    struct row_name other; /* the row before it, or the one that is missing */
    decimal expected;      /* the balance */
};

struct uncertainty {
    decimal change;         /* 0 if the balance is certain */
    int64_t from_ms, to_ms; /* it has happened between these */
};

struct period_end {
    decimal balance;
    struct row_summary last; /* the line's last row before it, or none */
    struct uncertainty uncertainty;
};

/* Set the fields up to `context`, and zero the rest. The functions may be NULL. */
struct period {
    struct row_source *source;
    int64_t closed_ms, from_ms, to_ms; /* the last is exclusive */
    void (*begin)(void *context, decimal opening);
    void (*entry)(void *context, const struct lineage_row *row);
    void (*chain_break)(void *context, const struct chain_break *found);
    void *context;

    struct period_end opening, closing;
};

/* Calls `begin` once, and then the other functions. A failure stays in the source. */
void period_walk(struct period *p);

#endif
