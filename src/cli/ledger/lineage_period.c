/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/lineage_period.h"

#include "base/alloc.h"

struct entry_walk {
    struct period *period;
    struct lineage *lineage;
    const struct period_visitor *visitor;
};

/* The span's last row before a time, or else the row before the span. */
static struct row_summary find_latest(struct lineage *l, const struct span *span, int64_t to_ms)
{
    if (span->last.at_ms < to_ms) return span->last;
    if (!lineage_is_on_line(l, span) && span->before.name.seq > 0 && span->before.at_ms >= to_ms) return span->before;
    const struct row_summary row = lineage_read_one(
        l, (struct row_filter){ ROWS_ALL, span->first.at_ms, to_ms, span->first.name.chain, .is_newest_first = true });
    return row.name.seq > 0 ? row : span->before;
}

enum err period_init(struct period *p, struct lineage *l, int64_t from_ms, int64_t to_ms)
{
    *p = (struct period){ .latest = mem_alloc_zero(l->spans_count, sizeof *p->latest) };
    copies_init(&p->copies, l, from_ms, to_ms);
    if (!p->latest) return ERR_NOMEM;
    p->balance = p->copies.opening;
    for (uint32_t i = 0; i < l->spans_count; i++) {
        const struct span *span = &l->spans[i];
        p->latest[i] = find_latest(l, span, from_ms);
        if (i >= l->line_count || span->first.at_ms >= from_ms) continue;
        p->last = p->latest[i];
        lineage_add(l, &p->balance, p->last.balance - (span_is_root(span) ? 0 : span->before.balance));
    }
    return l->err;
}

void period_release(struct period *p)
{
    copies_release(&p->copies);
    mem_free(p->latest);
}

/* Breaks */

static bool is_same_name(const struct row_name *a, const struct row_name *b)
{
    return a->seq == b->seq && strcmp(a->chain, b->chain) == 0;
}

/* Compares a row with the one before it. A merged chain's parent was checked when it was found. */
static struct chain_break check_row(const struct entry_walk *w, const struct span *span, const struct row_summary *row)
{
    const bool is_first = row_is_same(row, &span->first);
    struct row_summary before = w->period->latest[span - w->lineage->spans];
    if (is_first && span_is_root(span)) before = (struct row_summary){ 0 };
    struct chain_break found = { BREAK_NONE, *row, before.name, before.balance + row->change };
    if (is_first && !lineage_is_on_line(w->lineage, span)) return found;
    if (is_first && span->parent.seq > 0 && before.name.seq == 0 && row->balance == row->change) return found; /* (4) */
    if (is_first && span->parent.seq > 0 && !is_same_name(&span->parent, &before.name)) {
        found.kind = BREAK_MISSING_PARENT;
        found.other = span->parent;
    } else if (is_first && span->parent.seq == 0 && row->name.seq > 1) {
        found.kind = BREAK_MISSING_ROWS;
        found.other = (struct row_name){ 0 };
    } else if (row->name.seq != before.name.seq + 1) {
        found.kind = row->name.seq > before.name.seq ? BREAK_MISSING_ROWS : BREAK_SEQ;
    } else if (row->balance != found.expected) {
        found.kind = BREAK_BALANCE;
    }
    return found;
}

/* Rule (3), for the first row of a span after the period. */
static void check_following_row(const struct entry_walk *w, const struct span *span)
{
    const int64_t to_ms = w->period->copies.to_ms;
    const struct row_summary *before = &w->period->latest[span - w->lineage->spans];
    if (span->last.at_ms < to_ms || (before->name.seq > 0 && before->at_ms >= to_ms && span->first.at_ms >= to_ms))
        return;
    const struct row_filter next = { ROWS_ALL, to_ms, LINEAGE_END_MS, .chain = span->first.name.chain };
    const struct row_summary row = span->first.at_ms >= to_ms ? span->first : lineage_read_one(w->lineage, next);
    const struct chain_break found = check_row(w, span, &row);
    if (w->lineage->err == ERR_OK && (found.kind == BREAK_MISSING_ROWS || found.kind == BREAK_MISSING_PARENT))
        w->visitor->chain_break(w->visitor->context, &found);
}

/* Entries */

static void emit(const struct entry_walk *w, struct period_entry entry)
{
    if (strcmp(entry.row->summary.name.chain, LINEAGE_PROVISIONAL) == 0) entry.marks |= MARK_PROVISIONAL;
    lineage_add(w->lineage, &w->period->balance, entry.change);
    entry.balance = w->period->balance;
    if (w->lineage->err == ERR_OK) w->visitor->entry(w->visitor->context, &entry);
}

static void emit_added(const struct entry_walk *w, const struct row_summary *next, enum entry_type type, decimal change)
{
    const struct lineage_row row = { .summary = { next->name, next->at_ms, .type = type } };
    const unsigned marks = type == ENTRY_BREAK ? MARK_BREAK : MARK_ADJUSTED;
    if (change != 0) emit(w, (struct period_entry){ &row, change, .marks = marks, .is_counted = true });
}

/* Reports what precedes a row that is in effect, and returns whether it has a break. */
static bool begin_row(const struct entry_walk *w, const struct span *span, const struct row_summary *row)
{
    const bool is_on_line = lineage_is_on_line(w->lineage, span);
    const bool begins_line_span = is_on_line && row_is_same(row, &span->first);
    const bool lacks_merged = begins_line_span && span->lacking.seq > 0;
    const struct chain_break found = check_row(w, span, row);
    w->period->latest[span - w->lineage->spans] = *row;
    if (found.kind != BREAK_NONE) w->visitor->chain_break(w->visitor->context, &found);
    if (lacks_merged)
        w->visitor->chain_break(w->visitor->context,
                                &(struct chain_break){ BREAK_MISSING_MERGED, *row, .other = span->lacking });
    if (is_on_line) emit_added(w, row, ENTRY_BREAK, row->balance - found.expected);
    if (begins_line_span) emit_added(w, row, ENTRY_UNLISTED, copies_added_carrier(&w->period->copies, span));
    return found.kind != BREAK_NONE || lacks_merged;
}

static void visit_row(void *context, const struct lineage_row *row)
{
    const struct entry_walk *w = context;
    const struct copies *copies = &w->period->copies;
    const struct span *span = lineage_find_span(w->lineage, &row->summary);
    struct period_entry entry = { .row = row };
    if (!span) {
        entry.marks = copies_was_resent(copies, row) ? MARK_RESENT : MARK_ROLLED_BACK;
        emit(w, entry);
        return;
    }
    const struct correction correction = copies_correction(copies, &row->summary);
    const bool is_merged = !lineage_is_on_line(w->lineage, span);
    if (begin_row(w, span, &row->summary)) entry.marks |= MARK_BREAK;
    if (correction.is_copy) entry.marks |= lineage_row_is_timed(row) ? MARK_DUPLICATE : MARK_RESENT;
    if (is_merged && !correction.is_copy) entry.marks |= MARK_MERGED;
    entry.is_counted = !correction.is_copy && !(is_merged && lineage_row_is_difference(row));
    entry.change = (entry.is_counted ? row->summary.change : 0) + correction.added;
    if (!correction.is_copy && entry.change != row->summary.change) entry.marks |= MARK_ADJUSTED;
    emit(w, entry);
}

enum err period_walk(struct period *p, const struct period_visitor *visitor)
{
    struct lineage *l = p->copies.lineage;
    struct entry_walk w = { p, l, visitor };
    copies_find_resent(&p->copies);
    lineage_read(l, (struct row_filter){ .from_ms = p->copies.from_ms, .to_ms = p->copies.to_ms }, visit_row, &w);
    for (uint32_t i = 0; i < l->line_count && l->err == ERR_OK; i++) check_following_row(&w, &l->spans[i]);
    return l->err;
}
