/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/topups_left.h"

#include "cli/ledger/topup_mention.h"

struct search {
    struct row_source *source;
    struct row_name wanted;
    json_t *left;
    void *summed; /* the last member of `left` that `unknown` leaves out */
    decimal unknown;
};

/* A step may have replaced the first rows of a provisional chain by its own. */
static bool is_wanted(const struct search *s, const struct row_summary *row)
{
    return row_name_equal(&row->name, &s->wanted) ||
           (row->name.seq == s->wanted.seq && strcmp(s->wanted.chain, LINEAGE_PROVISIONAL) == 0 &&
            (row->type == ENTRY_RENEWAL || row->type == ENTRY_EXPIRY || row->type == ENTRY_UNLISTED));
}

static void sum_new_members(struct search *s)
{
    void *at = s->summed ? json_object_iter_next(s->left, s->summed) : json_object_iter(s->left);
    for (; at; s->summed = at, at = json_object_iter_next(s->left, at)) {
        decimal amount;
        if (ledger_amount_parse(bytes_of_text(json_string_value(json_object_iter_value(at))), &amount))
            rows_add(s->source, &s->unknown, -amount);
        else
            rows_fail(s->source, ERR_CORRUPT);
    }
}

static bool visit_row(void *context, const struct lineage_row *row)
{
    struct search *s = context;
    if (!is_wanted(s, &row->summary)) return true;
    if (row->summary.type == ENTRY_DELETE || !row->summary.has_expiring) return false;
    if (!topup_mentions_collect(row->detail, s->left)) rows_fail(s->source, ERR_NOMEM);
    sum_new_members(s);
    s->wanted = lineage_row_previous(row);
    return s->unknown > 0 && s->wanted.seq > 0 && !topup_mentions_are_complete(row->detail);
}

json_t *topups_left_read(struct row_source *source, const struct row_summary *last, decimal *ret_unknown)
{
    struct search s = { source, last->name, json_object(), .unknown = last->purchased + last->expiring };
    if (!s.left) rows_fail(source, ERR_NOMEM);
    if (s.unknown != 0)
        rows_read(source, (struct row_filter){ ROWS_ALL, .to_ms = last->at_ms + 1, .is_newest_first = true }, visit_row,
                  &s);
    *ret_unknown = s.unknown;
    return s.left;
}
