/* SPDX-License-Identifier: Apache-2.0 */
/* lineage_copies: finds the steps that have several rows, and what the open rows count in place of their changes.
 *
 *  (1) Rows are copies if they have the same type, id, amount and first budget, and are less than a day apart. Later,
 *      the server would by default take the id for a new one. Renewals and expiries are copies if their times match.
 *  (2) A merged row counts unless it has a copy on the line, or an earlier merged one. A merged difference never
 *      counts: it repeats other rows, or else remains in the carrier. The carrier leaves out the rows that count.
 *  (3) A row on the line does not count if it has an earlier copy there, and a difference is between them, after any
 *      `delete`: an import has brought back a state without the first copy. The last such difference counts the change
 *      instead, or a correction does if that difference is closed first. The spending with which `budget import`
 *      creates a deleted budget again is no such difference.
 *  (4) A rolled-back step was resent if a row of it is in effect, from a day before it on. */
#ifndef QUIPU_CLI_LEDGER_LINEAGE_COPIES_H
#define QUIPU_CLI_LEDGER_LINEAGE_COPIES_H

#include "cli/ledger/lineage.h"

#define COPIES_WINDOW_MS INT64_C(86400000)

struct adjustment {
    decimal added;
    bool is_copy;          /* so it does not count */
    bool needs_correction; /* by rule (3) */
};

struct copies {
    const struct lineage *lineage;
    int64_t closed_ms, closing_ms;    /* as in posting.h */
    struct lineage_table adjustments; /* by row */
    struct lineage_table rolled_back; /* by step: the time of its latest row in effect */
};

/* Applies these rules, and rule (5) of lineage.h. */
void copies_init(struct copies *c, const struct lineage *l, int64_t closed_ms, int64_t closing_ms);
void copies_release(struct copies *c);

/* Whether the rules were applied to the rows that this span of the line merges, including the closed ones. */
bool copies_cover_merge(const struct copies *c, const struct span *owner);
struct adjustment copies_adjustment(const struct copies *c, const struct row_summary *row);
decimal copies_added_carrier(const struct copies *c, const struct span *span);
bool copies_was_resent(const struct copies *c, const struct lineage_row *row);

#endif
