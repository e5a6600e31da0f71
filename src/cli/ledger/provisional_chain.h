/* SPDX-License-Identifier: Apache-2.0 */
/* provisional_chain: extends a budget's provisional rows by what a node says is due. It uses no database.
 *
 *  (1) Stored rows stay as they are, and no new row is dated before complete_ms or before the last of them.
 *  (2) One `unlisted` row stands for the due rows that this leaves out, and for any other difference.
 *  (3) The first row names the row that the node's latest one is, and the last row has the node's balance. */
#ifndef QUIPU_CLI_LEDGER_PROVISIONAL_CHAIN_H
#define QUIPU_CLI_LEDGER_PROVISIONAL_CHAIN_H

#include "cli/ledger/export_row.h"

struct provisional_chain {
    const json_t *budget, *item, *due; /* one budget of a struct due_page */
    const json_t *last;                /* of the stored rows that it continues, or NULL */
    const char *since;                 /* of the ledger, as in detail.since */
    int64_t complete_ms;
    int64_t found_ms; /* the time of a difference, unless a due row follows it */
    bool needs_mark;  /* it must end with a row of that time, even one without a change */
};

/* Whether the stored chain with this first row follows from the same rows as the item. */
bool provisional_chain_has_origin(const struct provisional_chain *c, const json_t *first);
/* Appends the new rows. False if the item is malformed, or without memory. */
MUST_USE bool provisional_chain_extend(const struct provisional_chain *c, json_t *rows);

#endif
