/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/lineage_copies.h"

struct line_copy {
    int64_t occurred_ms;
    uint64_t number; /* among the visited rows of the line */
};

struct merged_copy {
    struct row_summary row;
    int64_t occurred_ms;
    uint32_t owner;
};

struct search {
    struct copies *copies;
    struct row_source *source;
    struct lineage_table merged;           /* by step and day */
    struct lineage_table today, yesterday; /* the latest copy of each step on the line; two days bound the memory */
    int64_t today_ms;
    int64_t earliest_ms; /* of the rows that may have copies */
    uint64_t number, difference_number;
    struct row_summary difference;
    uint32_t difference_span, life_span; /* the second is the latest that follows a `delete` */
};

static struct row_digest add_number(struct row_digest digest, int128 number)
{
    return row_digest_add(digest, bytes_of(&number, sizeof number));
}

static struct row_digest row_key(const struct row_summary *row, bool is_added)
{
    const struct row_digest start = { (uint64_t)row->at_ms, 2 * (uint64_t)row->name.seq + is_added };
    return row_digest_add(start, bytes_of_text(row->name.chain));
}

/* Rule (1). */
static struct row_digest step_key(const struct lineage_row *row)
{
    const bool is_timed = lineage_row_is_timed(row);
    struct row_digest key = { .low = row->summary.type };
    key = row_digest_add(key, bytes_of_text(row->id ? row->id : ""));
    key = row_digest_add(key, bytes_of_text(lineage_row_detail(row, is_timed ? "of" : "first_budget")));
    key = row_digest_add(key, bytes_of_text(lineage_row_detail(row, "revoke_id")));
    return add_number(key, is_timed ? row->occurred_ms : row->amount);
}

static bool has_identity(const struct lineage_row *row)
{
    return row->id || lineage_row_is_timed(row);
}

static bool are_near(int64_t a_ms, int64_t b_ms)
{
    return a_ms - b_ms < COPIES_WINDOW_MS && b_ms - a_ms < COPIES_WINDOW_MS;
}

/* Adjustments */

static void adjust(struct copies *c, const struct row_summary *row, bool is_added, struct adjustment more)
{
    struct adjustment *a = rows_remember(c->lineage->source, &c->adjustments, row_key(row, is_added));
    if (!a) return;
    rows_add(c->lineage->source, &a->added, more.added);
    a->is_copy |= more.is_copy;
    a->needs_correction |= more.needs_correction;
}

static void adjust_carrier(struct copies *c, uint32_t owner, decimal change)
{
    const struct span *span = &c->lineage->spans[owner];
    adjust(c, &span->carrier, span->adds_carrier, (struct adjustment){ .added = change });
}

struct adjustment copies_adjustment(const struct copies *c, const struct row_summary *row)
{
    const struct adjustment *found =
        c->adjustments.count > 0 ? lineage_table_find(&c->adjustments, row_key(row, false)) : NULL;
    return found ? *found : (struct adjustment){ 0 };
}

decimal copies_added_carrier(const struct copies *c, const struct span *span)
{
    const struct adjustment *found = lineage_table_find(&c->adjustments, row_key(&span->first, true));
    return found ? found->added : 0;
}

bool copies_cover_merge(const struct copies *c, const struct span *owner)
{
    return owner->has_merged && owner->merged_last_ms >= c->closed_ms;
}

bool copies_was_resent(const struct copies *c, const struct lineage_row *row)
{
    const int64_t *latest_ms = lineage_row_is_request(row) ? lineage_table_find(&c->rolled_back, step_key(row)) : NULL;
    return latest_ms && *latest_ms > row->occurred_ms - COPIES_WINDOW_MS;
}

/* The first pass: rows that are off the line */

static const struct merged_copy *find_merged(const struct search *s, struct row_digest key, int64_t occurred_ms)
{
    for (int64_t day = -1; day <= 1 && s->merged.count > 0; day++) {
        const struct merged_copy *copy =
            lineage_table_find(&s->merged, add_number(key, occurred_ms / COPIES_WINDOW_MS + day));
        if (copy && are_near(copy->occurred_ms, occurred_ms)) return copy;
    }
    return NULL;
}

/* Rule (2). */
static void visit_merged(struct search *s, const struct lineage_row *row, uint32_t owner)
{
    const struct row_digest key = step_key(row);
    if (lineage_row_is_difference(row) || (row->booking.marks & MARK_LATE && !lineage_row_is_request(row))) return;
    if (has_identity(row) && find_merged(s, key, row->occurred_ms)) {
        adjust(s->copies, &row->summary, false, (struct adjustment){ .is_copy = true });
        return;
    }
    adjust_carrier(s->copies, owner, -row->summary.change);
    if (!has_identity(row)) return;
    struct merged_copy *copy =
        rows_remember(s->source, &s->merged, add_number(key, row->occurred_ms / COPIES_WINDOW_MS));
    if (copy) *copy = (struct merged_copy){ row->summary, row->occurred_ms, owner };
}

static bool visit_off_line(void *context, const struct lineage_row *row)
{
    struct search *s = context;
    struct copies *c = s->copies;
    const struct span *span = lineage_find_span(c->lineage, &row->summary);
    if (span && !lineage_is_on_line(c->lineage, span) && copies_cover_merge(c, &c->lineage->spans[span->owner])) {
        visit_merged(s, row, span->owner);
    } else if (!span && lineage_row_is_request(row) && row->summary.at_ms >= c->closed_ms) {
        int64_t *latest_ms = rows_remember(s->source, &c->rolled_back, step_key(row));
        if (latest_ms) *latest_ms = INT64_MIN;
    } else {
        return true;
    }
    if (row->occurred_ms < s->earliest_ms) s->earliest_ms = row->occurred_ms;
    return true;
}

/* The second pass: their copies, and those on the line */

/* Rule (3). */
static void compare_on_line(struct search *s, const struct lineage_row *row, struct row_digest key)
{
    struct copies *c = s->copies;
    const struct line_copy *earlier = lineage_table_find(&s->today, key);
    if (!earlier) earlier = lineage_table_find(&s->yesterday, key);
    if (earlier && are_near(earlier->occurred_ms, row->occurred_ms) && earlier->number < s->difference_number &&
        s->difference_span >= s->life_span) {
        const bool is_closed =
            s->difference.at_ms < (row->summary.at_ms < c->closing_ms ? c->closed_ms : c->closing_ms);
        adjust(c, &row->summary, false, (struct adjustment){ .is_copy = true, .needs_correction = is_closed });
        if (!is_closed) adjust(c, &s->difference, false, (struct adjustment){ .added = row->summary.change });
    }
    struct line_copy *stored = rows_remember(s->source, &s->today, key);
    if (stored) *stored = (struct line_copy){ row->occurred_ms, s->number };
}

/* Rule (2). */
static void compare_with_merged(struct search *s, const struct lineage_row *row, struct row_digest key)
{
    const struct merged_copy *copy = find_merged(s, key, row->occurred_ms);
    if (!copy || copies_adjustment(s->copies, &copy->row).is_copy) return;
    adjust(s->copies, &copy->row, false, (struct adjustment){ .is_copy = true });
    adjust_carrier(s->copies, copy->owner, copy->row.change);
}

/* Whether the row was written together with the plan that has created a deleted budget again. */
static bool continues_first_plan(const struct span *span, const struct row_summary *row)
{
    return span->before.type == ENTRY_DELETE && span->first.type == ENTRY_PLAN &&
           row->name.seq == span->first.name.seq + 1 && row->at_ms == span->first.at_ms;
}

static bool visit_in_effect(void *context, const struct lineage_row *row)
{
    struct search *s = context;
    const struct span *span = lineage_find_span(s->copies->lineage, &row->summary);
    if (!span) return true;
    const struct row_digest key = step_key(row);
    int64_t *resent_ms = lineage_table_find(&s->copies->rolled_back, key); /* rule (4) */
    if (resent_ms) *resent_ms = row->occurred_ms;
    if (!lineage_is_on_line(s->copies->lineage, span)) return true;
    if (row->summary.at_ms - s->today_ms >= COPIES_WINDOW_MS) {
        lineage_table_release(&s->yesterday);
        s->yesterday = s->today;
        s->today = (struct lineage_table){ .value_bytes = sizeof(struct line_copy) };
        s->today_ms = row->summary.at_ms;
    }
    s->number++;
    /* The `delete` itself may be visited later, if it has the same time as the next chain's first rows. */
    if (span->before.type == ENTRY_DELETE && span->owner > s->life_span) s->life_span = span->owner;
    if (has_identity(row)) compare_with_merged(s, row, key);
    if (has_identity(row)) compare_on_line(s, row, key);
    if (lineage_row_is_difference(row) && row->summary.change != 0 && !continues_first_plan(span, &row->summary)) {
        s->difference = row->summary;
        s->difference_number = s->number;
        s->difference_span = span->owner;
    }
    return true;
}

void copies_init(struct copies *c, const struct lineage *l, int64_t closed_ms, int64_t closing_ms)
{
    *c = (struct copies){ l, closed_ms, closing_ms, .adjustments.value_bytes = sizeof(struct adjustment),
                          .rolled_back.value_bytes = sizeof(int64_t) };
    struct search s = { c, l->source, .merged.value_bytes = sizeof(struct merged_copy),
                        .today.value_bytes = sizeof(struct line_copy), .earliest_ms = LINEAGE_END_MS };
    struct row_filter filter = { .from_ms = closed_ms, .to_ms = LINEAGE_END_MS };
    for (uint32_t i = 0; i < l->line_count; i++) {
        const struct span *span = &l->spans[i];
        if (i > 0 && span_is_root(span)) adjust_carrier(c, i, -span->before.balance);
        if (copies_cover_merge(c, span) && span->merged_from_ms < filter.from_ms) filter.from_ms = span->merged_from_ms;
    }
    if (l->chains.count > 1) rows_read(l->source, filter, visit_off_line, &s);

    const struct row_summary difference = rows_read_one(
        l->source, (struct row_filter){ ROWS_UNLISTED, closed_ms - COPIES_WINDOW_MS, .to_ms = LINEAGE_END_MS });
    const int64_t difference_ms = difference.at_ms > closed_ms ? difference.at_ms : closed_ms;
    if (difference.name.seq > 0 && difference_ms < s.earliest_ms) s.earliest_ms = difference_ms;
    filter.from_ms = s.earliest_ms - COPIES_WINDOW_MS;
    if (s.earliest_ms != LINEAGE_END_MS) rows_read(l->source, filter, visit_in_effect, &s);
    lineage_table_release(&s.merged);
    lineage_table_release(&s.today);
    lineage_table_release(&s.yesterday);
}

void copies_release(struct copies *c)
{
    lineage_table_release(&c->adjustments);
    lineage_table_release(&c->rolled_back);
}
