/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/lineage_uncertainty.h"

/* Rules (1) and (2). from_ms starts as the time of the previous row. */
static void note_next_row(void *context, const struct lineage_row *row)
{
    struct uncertainty *u = context;
    const struct row_summary *next = &row->summary;
    if (next->type != ENTRY_UNLISTED || next->name.seq == 1 || strcmp(lineage_row_detail(row, "costs"), "1") == 0)
        return;
    const int64_t day_ms = next->at_ms - next->at_ms % UNCERTAINTY_DAY_MS;
    u->row = *next;
    u->is_difference = lineage_row_is_difference(row);
    if (!u->is_difference && day_ms > u->from_ms) u->from_ms = day_ms;
}

/* With the stored change. */
static struct uncertainty find_unlisted(const struct period *p, int64_t at_ms)
{
    struct lineage *l = p->copies.lineage;
    uint32_t i = 0;
    while (i < l->line_count && l->spans[i].last.at_ms < at_ms) i++;
    if (i == l->line_count || p->latest[i].name.seq == 0) return (struct uncertainty){ 0 };
    struct uncertainty u = { .from_ms = p->latest[i].at_ms };
    const struct row_summary *first = &l->spans[i].first;
    const struct row_filter next = { ROWS_ALL, first->at_ms > at_ms ? first->at_ms : at_ms, LINEAGE_END_MS,
                                     first->name.chain, .limit = 1 };
    lineage_read(l, next, note_next_row, &u);
    if (u.from_ms < at_ms) u.change = u.row.change;
    return u;
}

struct uncertainty uncertainty_estimate(const struct period *p, int64_t at_ms)
{
    struct uncertainty u = find_unlisted(p, at_ms);
    if (u.change != 0) lineage_add(p->copies.lineage, &u.change, copies_correction(&p->copies, &u.row).added);
    return u;
}

struct uncertainty uncertainty_find(const struct period *p, int64_t at_ms)
{
    struct uncertainty u = find_unlisted(p, at_ms);
    if (u.change == 0 || !u.is_difference) return u;
    struct copies copies;
    copies_init(&copies, p->copies.lineage, u.row.at_ms, u.row.at_ms + 1);
    lineage_add(copies.lineage, &u.change, copies_correction(&copies, &u.row).added);
    copies_release(&copies);
    return u;
}
