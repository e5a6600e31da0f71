/* SPDX-License-Identifier: Apache-2.0 */
/* lineage_copies: finds the steps that have several rows, and what a statement counts in place of the stored changes.
 *
 *  (1) Rows are copies if they have the same type, id, amount and first budget, and are less than a day apart. Later,
 *      the server would by default take the id for a new one. Renewals and expiries are copies if their times match.
 *  (2) A merged row counts unless it has a copy on the line, or an earlier merged one. A merged difference never
 *      counts: it repeats other rows, or else remains in the carrier. The carrier leaves out the rows that count.
 *  (3) A row on the line does not count if it has an earlier copy there, and a difference is between them, after any
 *      `delete`: an import has brought back a state without the first copy. The last such difference counts the change
 *      instead. The spending with which `budget import` creates a deleted budget again is no such difference.
 *  (4) A rolled-back step was resent if a row of it is in effect, from a day before it until a week after the period.
 *      No index has the ids, so without that end an old period would take longer with every new row. */
#ifndef QUIPU_CLI_LEDGER_LINEAGE_COPIES_H
#define QUIPU_CLI_LEDGER_LINEAGE_COPIES_H

#include "cli/ledger/lineage.h"

#define COPIES_WINDOW_MS INT64_C(86400000)

struct correction {
    bool is_copy; /* so it does not count */
    decimal added;
};

struct copies {
    struct lineage *lineage;
    int64_t from_ms, to_ms;
    decimal opening;                  /* what the corrections before from_ms add to the line's balance */
    struct lineage_table corrections; /* by row */
    struct lineage_table rolled_back; /* by step: the time of its latest row in effect */
};

/* Applies rules (1) to (3) to a period, and rule (5) of lineage.h. It reads rows only near a merge or a difference.
 * Failures are left in l->err. */
void copies_init(struct copies *c, struct lineage *l, int64_t from_ms, int64_t to_ms);
void copies_release(struct copies *c);
/* Prepares rule (4). */
void copies_find_resent(struct copies *c);

/* These are for the period's rows. */
struct correction copies_correction(const struct copies *c, const struct row_summary *row);
decimal copies_added_carrier(const struct copies *c, const struct span *span);
bool copies_was_resent(const struct copies *c, const struct lineage_row *row);

#endif
