/* SPDX-License-Identifier: Apache-2.0 */
/* lineage: which of a budget's rows are in effect. It reads the first row of each chain and the rows that those name,
 * and no others. test/model/ledger.py has the same rules; lineage_copies.h has the rest of them.
 *
 *  (1) The tip is the last provisional row. Without one, it is the latest row, or that row's last descendant if a clock
 *      has stepped back.
 *  (2) The line leads from the tip through seq and parents to a root. From there it continues in an earlier life: at
 *      the latest row before the root's detail.since, or at a `delete` that the server had forgotten.
 *  (3) The ancestors of the rows that detail.merged names are merged, unless they are on the line. They belong to the
 *      first chain of the line that includes them.
 *  (4) All other rows were rolled back.
 *  (5) A chain that merges rows, or follows an earlier life, has a carrier: the `unlisted` row that includes their
 *      effect. It is the chain's first row apart from renewals, expiries and summarized costs. If that has another
 *      type, the statement adds a carrier before the chain's first row.
 *  (6) If a parent or a chain's first row is missing, the line continues at the latest earlier row. */
#ifndef QUIPU_CLI_LEDGER_LINEAGE_H
#define QUIPU_CLI_LEDGER_LINEAGE_H

#include "cli/ledger/row_source.h"

/* Consecutive rows of one chain that are in effect. */
struct span {
    struct row_summary first, last; /* `first` is that of the chain, even if the span begins later */
    struct row_summary before;      /* the row that precedes the span; none for a merged chain's first span */
    struct row_name parent;         /* as `first` names it */
    uint32_t owner;                 /* the span of the line that it is, or that merges it */

    /* Only on the line: */
    struct row_summary carrier; /* `first` if the statement adds one */
    bool adds_carrier, has_merged;
    int64_t merged_from_ms, merged_last_ms; /* no merged row, nor the carrier, is outside these times */
};

struct lineage {
    struct row_source *source;
    struct span *spans; /* the line from its start, then the merged ones */
    uint32_t line_count, spans_count, spans_cap;
    struct lineage_table chains;
};

/* The line is empty if the budget has no rows. Call lineage_release also after a failure. */
void lineage_init(struct lineage *l, struct row_source *source);
void lineage_release(struct lineage *l);

/* NULL if the row was rolled back. */
const struct span *lineage_find_span(const struct lineage *l, const struct row_summary *row);
bool lineage_is_on_line(const struct lineage *l, const struct span *span);
/* Whether it begins a life, so that its balances start at 0. */
bool span_is_root(const struct span *span);
/* When the earliest chain began that a rolled-back one from from_ms on has merged; LINEAGE_END_MS if there is none. */
int64_t lineage_undone_merges_ms(const struct lineage *l, int64_t from_ms);

#endif
