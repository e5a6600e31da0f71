/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/lineage_copies.h"

#define RESENT_WITHIN_MS (7 * COPIES_WINDOW_MS)
#define LISTED_IDS_MAX 10000u /* with more, all rows are read */

struct line_copy {
    int64_t at_ms;
    uint64_t number; /* among the visited rows of the line */
};

struct merged_copy {
    int64_t at_ms;              /* of the latest */
    struct row_summary counted; /* or none */
    uint32_t owner;
};

/* The latest copies of each step. Two generations of a day each bound the memory. */
struct recent {
    struct lineage_table current, previous;
};

struct search {
    struct copies *copies;
    struct recent line, merged;
    int64_t generation_ms;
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
    return add_number(key, is_timed ? row->summary.at_ms : row->amount);
}

/* Corrections */

static void correct(struct copies *c, const struct row_summary *row, bool is_added, decimal change)
{
    struct correction *correction = lineage_remember(c->lineage, &c->corrections, row_key(row, is_added));
    if (correction) lineage_add(c->lineage, &correction->added, change);
    if (row->at_ms < c->from_ms) lineage_add(c->lineage, &c->opening, change);
}

static void mark_copy(struct copies *c, const struct row_summary *row)
{
    struct correction *correction = lineage_remember(c->lineage, &c->corrections, row_key(row, false));
    if (correction) correction->is_copy = true;
}

/* A merge that ends before the period, or begins after it, has no net effect on its balances. */
static bool merges_in_period(const struct copies *c, const struct span *span)
{
    return span->has_merged && span->merged_from_ms < c->to_ms && span->merged_last_ms >= c->from_ms;
}

/* Moves a change from a carrier to the time of a merged row. */
static void count_merged(struct copies *c, uint32_t owner, int64_t at_ms, decimal change)
{
    const struct span *span = &c->lineage->spans[owner];
    if (!merges_in_period(c, span)) return;
    correct(c, &span->carrier, span->adds_carrier, -change);
    if (at_ms < c->from_ms) lineage_add(c->lineage, &c->opening, change);
}

struct correction copies_correction(const struct copies *c, const struct row_summary *row)
{
    const struct correction *found =
        c->corrections.count > 0 ? lineage_table_find(&c->corrections, row_key(row, false)) : NULL;
    return found ? *found : (struct correction){ 0 };
}

decimal copies_added_carrier(const struct copies *c, const struct span *span)
{
    const struct correction *found = lineage_table_find(&c->corrections, row_key(&span->first, true));
    return found ? found->added : 0;
}

/* Copies that are in effect */

static void *recent_find(const struct recent *r, struct row_digest key)
{
    void *found = lineage_table_find(&r->current, key);
    return found ? found : lineage_table_find(&r->previous, key);
}

static void recent_age(struct recent *r)
{
    lineage_table_release(&r->previous);
    r->previous = r->current;
    r->current = (struct lineage_table){ .value_bytes = r->previous.value_bytes };
}

/* Rule (2). */
static void visit_merged_step(struct search *s, const struct lineage_row *row, uint32_t owner)
{
    const int64_t at_ms = row->summary.at_ms;
    const struct row_digest key = step_key(row);
    const struct line_copy *on_line = recent_find(&s->line, key);
    const struct merged_copy *earlier = recent_find(&s->merged, key);
    struct merged_copy copy = earlier ? *earlier : (struct merged_copy){ 0 };
    if ((on_line && at_ms - on_line->at_ms < COPIES_WINDOW_MS) ||
        (earlier && at_ms - earlier->at_ms < COPIES_WINDOW_MS)) {
        mark_copy(s->copies, &row->summary);
    } else {
        copy = (struct merged_copy){ .counted = row->summary, .owner = owner };
        count_merged(s->copies, owner, at_ms, row->summary.change);
    }
    copy.at_ms = at_ms;
    struct merged_copy *stored = lineage_remember(s->copies->lineage, &s->merged.current, key);
    if (stored) *stored = copy;
}

/* Rules (2) and (3). */
static void visit_line_step(struct search *s, const struct lineage_row *row)
{
    struct copies *c = s->copies;
    const struct row_summary *summary = &row->summary;
    const struct row_digest key = step_key(row);
    struct merged_copy *merged = recent_find(&s->merged, key);
    if (merged && merged->counted.name.seq > 0 && summary->at_ms - merged->counted.at_ms < COPIES_WINDOW_MS) {
        mark_copy(c, &merged->counted);
        count_merged(c, merged->owner, merged->counted.at_ms, -merged->counted.change);
        merged->counted.name.seq = 0;
    }
    const struct line_copy *earlier = recent_find(&s->line, key);
    if (earlier && summary->at_ms - earlier->at_ms < COPIES_WINDOW_MS && earlier->number < s->difference_number &&
        s->difference_span >= s->life_span) {
        mark_copy(c, summary);
        correct(c, &s->difference, false, summary->change);
        if (summary->at_ms < c->from_ms) lineage_add(c->lineage, &c->opening, -summary->change);
    }
    struct line_copy *stored = lineage_remember(c->lineage, &s->line.current, key);
    if (stored) *stored = (struct line_copy){ summary->at_ms, s->number };
}

/* Whether the row was written together with the plan that has created a deleted budget again. */
static bool continues_first_plan(const struct span *span, const struct row_summary *row)
{
    return span->before.type == ENTRY_DELETE && span->first.type == ENTRY_PLAN &&
           row->name.seq == span->first.name.seq + 1 && row->at_ms == span->first.at_ms;
}

static void search_row(void *context, const struct lineage_row *row)
{
    struct search *s = context;
    const struct span *span = lineage_find_span(s->copies->lineage, &row->summary);
    const bool has_identity = row->id || lineage_row_is_timed(row);
    if (!span) return;
    if (row->summary.at_ms - s->generation_ms >= COPIES_WINDOW_MS) {
        recent_age(&s->line);
        recent_age(&s->merged);
        s->generation_ms = row->summary.at_ms;
    }
    if (!lineage_is_on_line(s->copies->lineage, span)) {
        if (lineage_row_is_difference(row)) return;
        if (has_identity) visit_merged_step(s, row, span->owner);
        if (!has_identity) count_merged(s->copies, span->owner, row->summary.at_ms, row->summary.change);
        return;
    }
    s->number++;
    /* The `delete` itself may be visited later, if it has the same time as the next chain's first rows. */
    if (span->before.type == ENTRY_DELETE && span->owner > s->life_span) s->life_span = span->owner;
    if (has_identity) visit_line_step(s, row);
    if (lineage_row_is_difference(row) && row->summary.change != 0 && !continues_first_plan(span, &row->summary)) {
        s->difference = row->summary;
        s->difference_number = s->number;
        s->difference_span = span->owner;
    }
}

static void widen(struct row_filter *filter, int64_t from_ms, int64_t last_ms)
{
    if (from_ms - COPIES_WINDOW_MS < filter->from_ms) filter->from_ms = from_ms - COPIES_WINDOW_MS;
    if (last_ms + COPIES_WINDOW_MS > filter->to_ms) filter->to_ms = last_ms + COPIES_WINDOW_MS;
}

/* Rule (3) affects the period only if the difference is before its end, and the second copy is not before its start. */
static void widen_to_differences(const struct copies *c, struct row_filter *filter)
{
    struct row_filter differences = { ROWS_UNLISTED, .from_ms = c->from_ms - COPIES_WINDOW_MS, .to_ms = c->to_ms };
    const struct row_summary first = lineage_read_one(c->lineage, differences);
    if (first.name.seq == 0) return;
    differences.is_newest_first = true;
    widen(filter, first.at_ms > c->from_ms ? first.at_ms : c->from_ms, lineage_read_one(c->lineage, differences).at_ms);
}

void copies_init(struct copies *c, struct lineage *l, int64_t from_ms, int64_t to_ms)
{
    *c = (struct copies){ l, from_ms, to_ms, .corrections.value_bytes = sizeof(struct correction),
                          .rolled_back.value_bytes = sizeof(int64_t) };
    struct row_filter filter = { .from_ms = LINEAGE_END_MS };
    bool has_later_rows = false;
    for (const struct span *span = l->spans; span < l->spans + l->line_count; span++) {
        if (span > l->spans && span_is_root(span))
            correct(c, &span->carrier, span->adds_carrier, -span->before.balance);
        if (merges_in_period(c, span)) widen(&filter, span->merged_from_ms, span->merged_last_ms);
        has_later_rows |= span->last.at_ms >= from_ms;
    }
    if (has_later_rows) widen_to_differences(c, &filter);
    struct search s = { c, .line.current.value_bytes = sizeof(struct line_copy),
                        .merged.current.value_bytes = sizeof(struct merged_copy) };
    lineage_read(l, filter, search_row, &s);
    lineage_table_release(&s.line.current);
    lineage_table_release(&s.line.previous);
    lineage_table_release(&s.merged.current);
    lineage_table_release(&s.merged.previous);
}

void copies_release(struct copies *c)
{
    lineage_table_release(&c->corrections);
    lineage_table_release(&c->rolled_back);
}

/* Rule (4) */

struct resend_search {
    struct copies *copies;
    json_t *ids; /* NULL if they cannot be listed */
    int64_t first_ms;
};

static bool can_be_resent(const struct lineage_row *row)
{
    return row->id && !lineage_row_is_timed(row);
}

static void note_rolled_back(void *context, const struct lineage_row *row)
{
    struct resend_search *s = context;
    struct copies *c = s->copies;
    if (!can_be_resent(row) || lineage_find_span(c->lineage, &row->summary)) return;
    if (c->rolled_back.count == 0) s->first_ms = row->summary.at_ms;
    int64_t *latest_ms = lineage_remember(c->lineage, &c->rolled_back, step_key(row));
    if (latest_ms) *latest_ms = INT64_MIN;
    if (s->ids &&
        (json_array_size(s->ids) == LISTED_IDS_MAX || json_array_append_new(s->ids, json_string(row->id)) != 0)) {
        json_decref(s->ids);
        s->ids = NULL;
    }
}

static void note_in_effect(void *context, const struct lineage_row *row)
{
    const struct copies *c = context;
    int64_t *latest_ms = can_be_resent(row) ? lineage_table_find(&c->rolled_back, step_key(row)) : NULL;
    if (latest_ms && lineage_find_span(c->lineage, &row->summary)) *latest_ms = row->summary.at_ms;
}

void copies_find_resent(struct copies *c)
{
    if (c->lineage->chains.count == 1) return;
    struct resend_search s = { c, .ids = json_array() };
    lineage_read(c->lineage, (struct row_filter){ .from_ms = c->from_ms, .to_ms = c->to_ms }, note_rolled_back, &s);
    const int64_t to_ms = c->to_ms == LINEAGE_END_MS ? c->to_ms : c->to_ms + RESENT_WITHIN_MS;
    const struct row_filter later = { .from_ms = s.first_ms - COPIES_WINDOW_MS, .to_ms = to_ms, .ids = s.ids };
    if (c->rolled_back.count > 0) lineage_read(c->lineage, later, note_in_effect, c);
    json_decref(s.ids);
}

bool copies_was_resent(const struct copies *c, const struct lineage_row *row)
{
    const int64_t *latest_ms = can_be_resent(row) ? lineage_table_find(&c->rolled_back, step_key(row)) : NULL;
    return latest_ms && *latest_ms > row->summary.at_ms - COPIES_WINDOW_MS;
}
