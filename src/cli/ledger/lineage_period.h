/* SPDX-License-Identifier: Apache-2.0 */
/* lineage_period: a period's entries and balances.
 *
 *  (1) The balance at a time is the sum of the counted changes before it. So the opening balance and a period's changes
 *      add up to its closing balance, which is the next period's opening balance.
 *  (2) If a row on the line does not follow from the one before it, an entry of type `break` counts the difference.
 *      That keeps rule (1) in a damaged ledger, and lets the stored balances stand in for the sum.
 *  (3) Missing rows are a break in every period that they could belong to.
 *  (4) The earliest row is no break if it begins a chain with a balance of 0 before it. The budget was erased. */
#ifndef QUIPU_CLI_LEDGER_LINEAGE_PERIOD_H
#define QUIPU_CLI_LEDGER_LINEAGE_PERIOD_H

#include "cli/ledger/lineage_copies.h"

enum entry_mark {
    MARK_PROVISIONAL = 1 << 0,
    MARK_ROLLED_BACK = 1 << 1,
    MARK_RESENT = 1 << 2,    /* another row of this step counts */
    MARK_DUPLICATE = 1 << 3, /* the same for a renewal or expiry */
    MARK_MERGED = 1 << 4,
    MARK_ADJUSTED = 1 << 5, /* an `unlisted` entry, without what other entries explain */
    MARK_BREAK = 1 << 6,
};

struct period_entry {
    const struct lineage_row *row; /* an added entry has only a time, a type and the name of the following row */
    decimal change, balance;       /* as counted */
    unsigned marks;
    bool is_counted;
};

struct chain_break {
    enum { BREAK_NONE, BREAK_MISSING_ROWS, BREAK_MISSING_PARENT, BREAK_MISSING_MERGED, BREAK_SEQ, BREAK_BALANCE } kind;
    struct row_summary row;
    struct row_name other; /* the row before it, or the one that is missing */
    decimal expected;      /* the balance */
};

struct period_visitor {
    void (*entry)(void *context, const struct period_entry *entry);
    void (*chain_break)(void *context, const struct chain_break *found);
    void *context;
};

struct period {
    struct copies copies;
    decimal balance;            /* the opening balance; after period_walk, the closing one */
    struct row_summary last;    /* of the line before the period, or none */
    struct row_summary *latest; /* for each span, the row before its next one */
};

/* to_ms is exclusive. Call period_release also after an error. */
MUST_USE enum err period_init(struct period *p, struct lineage *l, int64_t from_ms, int64_t to_ms);
/* Call it at most once. */
MUST_USE enum err period_walk(struct period *p, const struct period_visitor *visitor);
void period_release(struct period *p);

#endif
