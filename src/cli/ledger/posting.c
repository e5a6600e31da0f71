/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/posting.h"

#include "base/alloc.h"
#include "cli/ledger/correction.h"
#include "cli/ledger/database.h"
#include "cli/ledger/lineage_copies.h"

struct posting {
    struct row_source *source;
    int64_t closed_ms;
    struct lineage lineage;
    struct copies copies;
    decimal opening, remainder;          /* the books' balance at closed_ms, and rule (3) */
    decimal *span_openings;              /* for each span of the line, the stored balance before its first open row */
    const struct span *last_closed_span; /* or the first */
    struct row_summary cause;            /* rule (4); only a time if the line has no open row */
    bool adjusts_cause;                  /* rule (3) */
    int64_t doubtful_from_ms;            /* no earlier closed row can need a correction */
    struct lineage_table corrected;      /* int, by row: what the closed corrections add to its count */
};

/* One pass over the open rows. */
struct pass {
    const struct posting *posting;
    row_visitor *visit; /* or NULL */
    void *context;
    decimal balance, *span_balances;
    int64_t next_added_ms;          /* no added row is due before this time */
    const struct span *latest_span; /* of the line so far */
    int64_t added_count;
    bool has_stopped;
};

static struct row_digest name_key(const struct row_name *name)
{
    return row_digest_add((struct row_digest){ .low = (uint64_t)name->seq }, bytes_of_text(name->chain));
}

static void emit(struct pass *pass, struct lineage_row *row)
{
    struct row_source *source = pass->posting->source;
    rows_add(source, &pass->balance, row->booking.change);
    row->booking.balance = pass->balance;
    if (row_is_of_chain(&row->summary, LINEAGE_CORRECTIONS)) row->summary.balance = pass->balance;
    if (pass->visit && !pass->has_stopped && source->err == ERR_OK)
        pass->has_stopped = !pass->visit(pass->context, row);
}

/* Added rows */

static struct lineage_row begin_added(struct pass *pass, const struct row_summary *next, enum entry_type type,
                                      decimal change)
{
    return (struct lineage_row){
        { { LINEAGE_CORRECTIONS, ++pass->added_count }, next->at_ms, type, change, .purchased = next->purchased },
        .booking = { change, .marks = type == ENTRY_UNLISTED ? MARK_ADJUSTED : 0, .is_off_line = true },
        .occurred_ms = next->at_ms
    };
}

static void emit_amount(struct pass *pass, const struct row_summary *next, enum entry_type type, decimal change)
{
    if (change == 0) return;
    struct lineage_row row = begin_added(pass, next, type, change);
    emit(pass, &row);
}

static void emit_correction(struct pass *pass, const struct lineage_row *corrected, enum correction_reason reason)
{
    const struct posting *p = pass->posting;
    struct correction correction;
    const decimal change = correction_sign(reason) * corrected->summary.change;
    if (correction_init(&correction, begin_added(pass, &p->cause, ENTRY_CORRECTION, change), corrected, reason))
        emit(pass, &correction.row);
    else
        rows_fail(p->source, ERR_NOMEM);
    correction_release(&correction);
}

/* Rule (2). A merge whose rows are all closed was judged when they were. */
static bool correct_closed_row(void *context, const struct lineage_row *row)
{
    struct pass *pass = context;
    const struct posting *p = pass->posting;
    if (!lineage_row_is_request(row)) return true;
    const struct span *span = lineage_find_span(&p->lineage, &row->summary);
    const int *corrections = lineage_table_find(&p->corrected, name_key(&row->summary.name));
    const bool counts = lineage_row_is_counted(row) + (corrections ? *corrections : 0) > 0;
    if (!span) {
        if (counts) emit_correction(pass, row, CORRECTION_ROLLED_BACK);
    } else if (lineage_is_on_line(&p->lineage, span)) {
        const bool is_second_copy = !row->booking.is_off_line && row->booking.marks & MARK_RESENT;
        if (!counts && !is_second_copy) emit_correction(pass, row, CORRECTION_MERGED);
    } else if (copies_cover_merge(&p->copies, &p->lineage.spans[span->owner])) {
        if (counts == copies_adjustment(&p->copies, &row->summary).is_copy)
            emit_correction(pass, row, counts ? CORRECTION_DUPLICATE : CORRECTION_MERGED);
    }
    return !pass->has_stopped;
}

static bool correct_difference(void *context, const struct lineage_row *row)
{
    struct pass *pass = context;
    if (copies_adjustment(&pass->posting->copies, &row->summary).needs_correction)
        emit_correction(pass, row, CORRECTION_RESENT);
    return !pass->has_stopped;
}

static void emit_corrections(struct pass *pass)
{
    const struct posting *p = pass->posting;
    rows_read(p->source, (struct row_filter){ .from_ms = p->doubtful_from_ms, .to_ms = p->closed_ms },
              correct_closed_row, pass);
    if (p->copies.adjustments.count > 0)
        rows_read(p->source, (struct row_filter){ .from_ms = p->closed_ms, .to_ms = LINEAGE_END_MS },
                  correct_difference, pass);
    if (!p->adjusts_cause) emit_amount(pass, &p->cause, ENTRY_CORRECTION, p->remainder);
}

/* Visits the corrections and added carriers up to this time, since they sort before its other rows. */
static void emit_due(struct pass *pass, int64_t until_ms)
{
    const struct posting *p = pass->posting;
    const struct lineage *l = &p->lineage;
    while (pass->next_added_ms <= until_ms && pass->next_added_ms != LINEAGE_END_MS) {
        const int64_t now_ms = pass->next_added_ms;
        if (p->cause.at_ms == now_ms) emit_corrections(pass);
        pass->next_added_ms = p->cause.at_ms > now_ms ? p->cause.at_ms : LINEAGE_END_MS;
        for (const struct span *span = l->spans; span < l->spans + l->line_count; span++) {
            const int64_t at_ms = span->adds_carrier ? span->first.at_ms : -1;
            if (at_ms == now_ms)
                emit_amount(pass, &span->first, ENTRY_UNLISTED, copies_added_carrier(&p->copies, span));
            if (at_ms > now_ms && at_ms < pass->next_added_ms) pass->next_added_ms = at_ms;
        }
    }
}

/* Stored rows */

/* Rule (1). */
static void book(const struct posting *p, const struct span *span, struct lineage_row *row)
{
    struct booking *b = &row->booking;
    const struct adjustment adjustment = copies_adjustment(&p->copies, &row->summary);
    *b = (struct booking){ .marks = b->marks & (MARK_PROVISIONAL | MARK_LATE),
                           .is_off_line = !span || !lineage_is_on_line(&p->lineage, span) };
    if (!span)
        b->marks |= copies_was_resent(&p->copies, row) ? MARK_RESENT : MARK_ROLLED_BACK;
    else if (adjustment.is_copy)
        b->marks |= lineage_row_is_timed(row) ? MARK_DUPLICATE : MARK_RESENT;
    else if (b->is_off_line)
        b->marks |= MARK_MERGED;
    if (lineage_row_is_counted(row)) b->change = row->summary.change + adjustment.added;
    if (p->adjusts_cause && row_is_same(&row->summary, &p->cause)) b->change += p->remainder;
    if (span && !adjustment.is_copy && !(b->marks & MARK_LATE) && b->change != row->summary.change)
        b->marks |= MARK_ADJUSTED;
}

static bool post_row(void *context, const struct lineage_row *stored)
{
    struct pass *pass = context;
    const struct posting *p = pass->posting;
    const struct span *span = lineage_find_span(&p->lineage, &stored->summary);
    struct lineage_row row = *stored;
    emit_due(pass, row.summary.at_ms);
    book(p, span, &row);
    if (span && !row.booking.is_off_line) { /* rule (5) */
        decimal *previous = &pass->span_balances[span - p->lineage.spans];
        rows_add(p->source, &pass->balance, row.summary.balance - row.summary.change - *previous);
        *previous = row.summary.balance;
        /* A later chain has overtaken it: a clock has stepped back, or both have rows in one millisecond. */
        row.booking.is_off_line = span < pass->latest_span;
        if (span > pass->latest_span) pass->latest_span = span;
    }
    emit(pass, &row);
    return !pass->has_stopped;
}

/* Returns the balance after all rows. */
static decimal run_pass(const struct posting *p, row_visitor *visit, void *context)
{
    const uint32_t count = p->lineage.line_count;
    struct pass pass = { p,
                         visit,
                         context,
                         p->opening,
                         mem_alloc_zero(count, sizeof(decimal)),
                         .next_added_ms = p->closed_ms,
                         .latest_span = p->last_closed_span };
    if (!pass.span_balances) {
        rows_fail(p->source, ERR_NOMEM);
        return 0;
    }
    memcpy(pass.span_balances, p->span_openings, count * sizeof(decimal));
    rows_read(p->source, (struct row_filter){ .from_ms = p->closed_ms, .to_ms = LINEAGE_END_MS }, post_row, &pass);
    if (!pass.has_stopped) emit_due(&pass, LINEAGE_END_MS);
    mem_free(pass.span_balances);
    return pass.balance;
}

/* Preparing */

static bool keep_opening(void *context, const struct lineage_row *row)
{
    ((struct posting *)context)->opening = row->booking.balance;
    return false;
}

static bool keep_cause(void *context, const struct lineage_row *row)
{
    struct posting *p = context;
    const bool is_found_deletion = row->summary.type == ENTRY_DELETE && !row->user_name;
    p->cause = row->summary;
    p->adjusts_cause = (lineage_row_is_difference(row) || is_found_deletion) && row->summary.change != 0 &&
                       !(row->booking.marks & MARK_LATE);
    return false;
}

/* Sets span_openings, last_closed_span and the cause. A closing must not leave corrections behind it. */
static void find_boundary(struct posting *p)
{
    const struct lineage *l = &p->lineage;
    const struct span *cause = NULL;
    p->last_closed_span = l->spans;
    for (const struct span *span = l->spans; span < l->spans + l->line_count; span++) {
        const struct row_filter closed = { .from_ms = span->first.at_ms,
                                           .to_ms = p->closed_ms,
                                           .chain = span->first.name.chain,
                                           .is_newest_first = true };
        const bool is_open = span->first.at_ms >= p->closed_ms, has_open = span->last.at_ms >= p->closed_ms;
        decimal *opening = &p->span_openings[span - l->spans];
        if (is_open) *opening = span_is_root(span) ? 0 : span->before.balance;
        if (!is_open && has_open) *opening = rows_read_one(p->source, closed).balance;
        if (!is_open) p->last_closed_span = span;
        if (has_open && (!cause || (is_open && span->has_merged && span->first.at_ms < p->copies.closing_ms)))
            cause = span;
    }
    p->cause.at_ms = p->closed_ms;
    if (!cause) return;
    const int64_t from_ms = cause->first.at_ms > p->closed_ms ? cause->first.at_ms : p->closed_ms;
    rows_read(p->source,
              (struct row_filter){ ROWS_CHAINS, from_ms, LINEAGE_END_MS, cause->first.name.chain, .limit = 1 },
              keep_cause, p);
}

static void doubt_from(struct posting *p, int64_t ms)
{
    if (ms < p->doubtful_from_ms) p->doubtful_from_ms = ms;
}

/* Goes back to the last row that was on the line when it was closed, and still is. The books were right up to it,
 * except for what later corrections have changed. */
static bool find_settled_row(void *context, const struct lineage_row *row)
{
    struct posting *p = context;
    const struct span *span = lineage_find_span(&p->lineage, &row->summary);
    int64_t corrected_ms;
    doubt_from(p, database_time_read(lineage_row_detail(row, "corrects_at"), &corrected_ms) ? corrected_ms
                                                                                            : row->summary.at_ms);
    return !span || !lineage_is_on_line(&p->lineage, span) || row->booking.is_off_line;
}

static bool note_correction(void *context, const struct lineage_row *row)
{
    struct posting *p = context;
    struct row_name corrected;
    const int sign = correction_read(row, &corrected);
    int *count = sign != 0 ? rows_remember(p->source, &p->corrected, name_key(&corrected)) : NULL;
    if (count) *count += sign;
    return true;
}

static void find_doubtful_rows(struct posting *p)
{
    p->doubtful_from_ms = p->closed_ms;
    rows_read(p->source, (struct row_filter){ ROWS_ALL, .to_ms = p->closed_ms, .is_newest_first = true },
              find_settled_row, p);
    doubt_from(p, lineage_undone_merges_ms(&p->lineage, p->doubtful_from_ms));
    for (const struct span *span = p->lineage.spans; span < p->lineage.spans + p->lineage.line_count; span++) {
        if (copies_cover_merge(&p->copies, span)) doubt_from(p, span->merged_from_ms);
    }
    const struct row_filter corrections = { ROWS_ALL, p->doubtful_from_ms, p->closed_ms, .chain = LINEAGE_CORRECTIONS };
    rows_read(p->source, corrections, note_correction, p);
}

static void post(struct posting *p, row_visitor *visit, void *context)
{
    find_boundary(p);
    find_doubtful_rows(p);
    rows_read(p->source, (struct row_filter){ ROWS_ALL, .to_ms = p->closed_ms, .is_newest_first = true, .limit = 1 },
              keep_opening, p);
    p->remainder = p->lineage.spans[p->lineage.line_count - 1].last.balance - run_pass(p, NULL, NULL);
    (void)run_pass(p, visit, context);
}

void posting_run(struct row_source *source, int64_t closed_ms, int64_t closing_ms, row_visitor *visit, void *context)
{
    struct posting p = { source, closed_ms, .corrected.value_bytes = sizeof(int) };
    lineage_init(&p.lineage, source);
    copies_init(&p.copies, &p.lineage, closed_ms, closing_ms);
    p.span_openings = mem_alloc_zero(p.lineage.line_count + 1, sizeof *p.span_openings);
    if (!p.span_openings)
        rows_fail(source, ERR_NOMEM);
    else if (p.lineage.line_count > 0)
        post(&p, visit, context);
    mem_free(p.span_openings);
    lineage_table_release(&p.corrected);
    copies_release(&p.copies);
    lineage_release(&p.lineage);
}
