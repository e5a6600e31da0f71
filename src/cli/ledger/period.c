/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/period.h"

#include "cli/ledger/database.h"
#include "cli/ledger/posting.h"

#define UTC_DAY_MS INT64_C(86400000)

struct reading {
    struct period *period;
    enum { BEFORE_PERIOD, BEFORE_FIRST_ON_LINE, IN_PERIOD, ENDED } stage;
    struct lineage_table chains; /* struct row_summary: the latest row of each */
};

static void report(const struct reading *r, struct chain_break found)
{
    if (r->period->chain_break && r->period->source->err == ERR_OK) r->period->chain_break(r->period->context, &found);
}

/* Breaks */

/* The latest row of the same chain, or none. The caller may replace it. */
static struct row_summary *latest_of_chain(struct reading *r, const struct lineage_row *row)
{
    const struct period *p = r->period;
    const char *chain = row->summary.name.chain;
    const struct row_digest key = row_digest_add((struct row_digest){ 0 }, bytes_of_text(chain));
    struct row_summary *latest = lineage_table_find(&r->chains, key);
    if (latest || !(latest = rows_remember(p->source, &r->chains, key)) || lineage_row_begins_chain(row)) return latest;
    *latest =
        rows_read_one(p->source, (struct row_filter){ .to_ms = p->from_ms, .chain = chain, .is_newest_first = true });
    return latest;
}

static struct chain_break check_merged(const struct reading *r, const struct lineage_row *row)
{
    struct bytes merged = bytes_of_text(lineage_row_detail(row, "merged"));
    for (struct row_name name; row_name_take(&merged, &name);) {
        if (rows_find(r->period->source, &name, row->summary.at_ms).name.seq != name.seq)
            return (struct chain_break){ BREAK_MISSING_MERGED, row->summary, .other = name };
    }
    return (struct chain_break){ .kind = BREAK_NONE };
}

/* Compares a row with the one that it follows. Closed provisional rows may follow ones that have been replaced. */
static struct chain_break check_chain(struct reading *r, const struct lineage_row *row)
{
    struct row_source *source = r->period->source;
    const struct row_summary *s = &row->summary;
    const bool is_first = lineage_row_begins_chain(row);
    const bool is_unchecked =
        row_is_of_chain(s, LINEAGE_CORRECTIONS) || (row_is_of_chain(s, LINEAGE_PROVISIONAL) && !is_first);
    struct row_summary *latest = r->period->chain_break && !is_unchecked ? latest_of_chain(r, row) : NULL;
    if (!latest) return (struct chain_break){ .kind = BREAK_NONE };
    const struct row_summary before = is_first ? rows_find(source, &row->parent, s->at_ms) : *latest;
    *latest = *s;
    struct chain_break found = { BREAK_NONE, *s, before.name, before.balance + s->change };
    if (row->booking.is_off_line && row->booking.marks & (MARK_ROLLED_BACK | MARK_RESENT)) return found;
    if (row->parent.seq > 0 && before.name.seq != row->parent.seq) {
        const bool is_erased = s->balance == s->change && rows_latest(source, ROWS_ALL, s->at_ms).name.seq == 0;
        found.kind = is_erased ? BREAK_NONE : BREAK_MISSING_PARENT; /* rule (3) */
        found.other = row->parent;
    } else if (s->name.seq != before.name.seq + 1) {
        found.kind = s->name.seq > before.name.seq ? BREAK_MISSING_ROWS : BREAK_SEQ;
    } else if (s->balance != found.expected) {
        found.kind = BREAK_BALANCE;
    }
    return found.kind == BREAK_NONE && is_first ? check_merged(r, row) : found;
}

/* Entries */

/* It includes the rows that a later chain has overtaken. */
static bool is_on_line(const struct lineage_row *row)
{
    const unsigned marks = MARK_ROLLED_BACK | MARK_RESENT | MARK_DUPLICATE | MARK_MERGED;
    return !row->booking.is_off_line ||
           !(row->booking.marks & marks || row_is_of_chain(&row->summary, LINEAGE_CORRECTIONS));
}

/* Rule (4), for the line's first row at or after a time. */
static struct uncertainty find_uncertainty(const struct period *p, const struct lineage_row *next, int64_t at_ms)
{
    const struct row_summary *s = &next->summary;
    if (s->type != ENTRY_UNLISTED || s->name.seq == 1 || s->change == 0 ||
        strcmp(lineage_row_detail(next, "costs"), "1") == 0)
        return (struct uncertainty){ 0 };
    const struct row_name name = lineage_row_previous(next);
    const struct row_summary previous = rows_find(p->source, &name, s->at_ms);
    int64_t from_ms = lineage_row_is_difference(next) ? 0 : s->at_ms - s->at_ms % UTC_DAY_MS, checked_ms;
    if (database_time_read(lineage_row_detail(next, "checked_at"), &checked_ms) && checked_ms > from_ms)
        from_ms = checked_ms;
    if (previous.at_ms > from_ms) from_ms = previous.at_ms;
    return (struct uncertainty){ previous.name.seq > 0 && from_ms < at_ms ? next->booking.change : 0, from_ms,
                                 s->at_ms };
}

static void pass_row(struct period_end *end, const struct lineage_row *row)
{
    end->balance = row->booking.balance;
    if (!row->booking.is_off_line) end->last = row->summary;
}

static void begin(struct reading *r)
{
    struct period *p = r->period;
    p->closing = p->opening;
    r->stage = BEFORE_FIRST_ON_LINE;
    if (p->begin && p->source->err == ERR_OK) p->begin(p->context, p->opening.balance);
}

/* Rule (1). */
static void add_entry(struct reading *r, const struct lineage_row *stored)
{
    struct period *p = r->period;
    struct lineage_row row = *stored;
    struct chain_break found = check_chain(r, &row);
    const decimal expected = p->closing.balance + row.booking.change, jump = row.booking.balance - expected;
    if (found.kind == BREAK_NONE && jump != 0) {
        found = (struct chain_break){ BREAK_BALANCE, row.summary, .expected = expected };
        found.row.balance = row.booking.balance;
    }
    if (found.kind != BREAK_NONE) {
        report(r, found);
        row.booking.marks |= MARK_BREAK;
    }
    const struct lineage_row gap = { { row.summary.name, row.summary.at_ms, .type = ENTRY_BREAK },
                                     .booking = { jump, p->closing.balance + jump, .marks = MARK_BREAK } };
    if (p->entry && jump != 0) p->entry(p->context, &gap);
    if (p->entry) p->entry(p->context, &row);
    pass_row(&p->closing, &row);
}

static bool visit_row(void *context, const struct lineage_row *row)
{
    struct reading *r = context;
    struct period *p = r->period;
    if (row->summary.at_ms < p->from_ms) {
        pass_row(&p->opening, row);
        return true;
    }
    if (r->stage == BEFORE_PERIOD) begin(r);
    if (r->stage == BEFORE_FIRST_ON_LINE && is_on_line(row)) {
        p->opening.uncertainty = find_uncertainty(p, row, p->from_ms);
        r->stage = IN_PERIOD;
    }
    if (row->summary.at_ms < p->to_ms) {
        add_entry(r, row);
        return true;
    }
    const struct chain_break found = check_chain(r, row); /* rule (2) */
    if (found.kind == BREAK_MISSING_ROWS || found.kind == BREAK_MISSING_PARENT) report(r, found);
    if (!is_on_line(row)) return true;
    p->closing.uncertainty = find_uncertainty(p, row, p->to_ms);
    r->stage = ENDED;
    return false;
}

static bool keep_opening_balance(void *context, const struct lineage_row *row)
{
    pass_row(context, row);
    return false;
}

static bool keep_last_on_line(void *context, const struct lineage_row *row)
{
    if (!row->booking.is_off_line) *(struct row_summary *)context = row->summary;
    return row->booking.is_off_line;
}

void period_walk(struct period *p)
{
    struct reading r = { p, .chains.value_bytes = sizeof(struct row_summary) };
    const int64_t from_ms = p->from_ms < p->closed_ms ? p->from_ms : p->closed_ms;
    const struct row_filter earlier = { ROWS_ALL, .to_ms = from_ms, .is_newest_first = true };
    rows_read(p->source, earlier, keep_opening_balance, &p->opening);
    if (p->opening.last.name.seq == 0) rows_read(p->source, earlier, keep_last_on_line, &p->opening.last);
    const int64_t to_ms = p->to_ms < p->closed_ms ? p->to_ms : p->closed_ms;
    rows_read(p->source, (struct row_filter){ ROWS_ALL, from_ms, .to_ms = to_ms }, visit_row, &r);
    /* A read of its own begins with a small page, and one row is usually enough. */
    rows_read(p->source, (struct row_filter){ ROWS_ALL, to_ms, .to_ms = p->closed_ms }, visit_row, &r);
    if (r.stage != ENDED) posting_run(p->source, p->closed_ms, LINEAGE_END_MS, visit_row, &r);
    if (r.stage == BEFORE_PERIOD) begin(&r);
    lineage_table_release(&r.chains);
}
