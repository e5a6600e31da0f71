/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/provisional_chain.h"

#include "cli/ask.h"
#include "cli/ledger/database.h"
#include "cli/ledger/lineage_row.h"
#include "cli/ledger/topup_mention.h"

struct extension {
    const struct provisional_chain *chain;
    json_t *rows;
    bool is_begun;
    int64_t seq, at_ms; /* of the last row so far */
    decimal balance;
};

static const char *merged_of(const struct provisional_chain *c)
{
    return export_row_detail(json_array_get(c->due, 0), "merged");
}

static const char *since_of(const struct provisional_chain *c)
{
    return ask_text(c->item, "chain") ? NULL : c->since;
}

bool provisional_chain_has_origin(const struct provisional_chain *c, const json_t *first)
{
    const char *chain = ask_text(c->item, "chain");
    return strcmp(export_row_text(first, EXPORT_PARENT_CHAIN), chain ? chain : "") == 0 &&
           export_row_integer(first, EXPORT_PARENT_SEQ) == json_integer_value(json_object_get(c->item, "seq")) &&
           export_row_has_detail(first, "merged", merged_of(c)) && export_row_has_detail(first, "since", since_of(c));
}

static bool read_amount(const json_t *text, decimal *ret_amount)
{
    return json_is_string(text) && ledger_amount_parse(bytes_of_text(json_string_value(text)), ret_amount);
}

/* Rule (3). It takes the reference to the row, which may be NULL. */
static bool append(struct extension *x, json_t *row)
{
    const json_t *item = x->chain->item;
    const bool has_parent = !x->is_begun && ask_text(item, "chain");
    const bool is_ok =
        json_array_append_new(x->rows, row) == 0 && x->seq < INT64_MAX &&
        json_array_set_new(row, EXPORT_SEQ, json_integer(x->seq + 1)) == 0 &&
        json_array_set(row, EXPORT_PARENT_CHAIN, has_parent ? json_object_get(item, "chain") : json_null()) == 0 &&
        json_array_set_new(row, EXPORT_PARENT_SEQ, has_parent ? json_integer(x->seq) : json_null()) == 0 &&
        export_row_set_detail(row, "merged", x->is_begun ? NULL : merged_of(x->chain)) &&
        export_row_set_detail(row, "since", x->is_begun ? NULL : since_of(x->chain));
    if (!is_ok) return false;
    x->is_begun = true;
    x->seq++;
    x->at_ms = export_row_ms(row);
    return export_row_note_checked(row, x->chain->complete_ms) &&
           read_amount(json_array_get(row, EXPORT_BALANCE), &x->balance);
}

/* The top-ups as they are after the first `count` due rows. */
static bool list_topups(const struct provisional_chain *c, size_t count, json_t *detail)
{
    json_t *left = json_object();
    bool is_ok = left != NULL, is_complete = false;
    while (is_ok && !is_complete && count > 0) {
        const json_t *earlier = json_array_get(json_array_get(c->due, --count), EXPORT_DETAIL);
        is_ok = topup_mentions_collect(earlier, left);
        is_complete = topup_mentions_are_complete(earlier);
    }
    is_ok = is_ok && topup_mentions_write(detail, left, is_complete);
    json_decref(left);
    return is_ok;
}

/* Whether the first `count` due rows are only renewals and expiries, apart from rows without a change. */
static bool are_events(const struct provisional_chain *c, size_t count)
{
    bool has_event = false;
    for (size_t i = 0; i < count; i++) {
        const json_t *row = json_array_get(c->due, i);
        const bool is_unlisted = strcmp(export_row_text(row, EXPORT_TYPE), "unlisted") == 0;
        if (is_unlisted && strcmp(export_row_text(row, EXPORT_CHANGE), "0") != 0) return false;
        has_event |= !is_unlisted;
    }
    return has_event;
}

/* Rule (2). The row has the state after the first `count` due rows. */
static bool append_difference(struct extension *x, size_t count, decimal balance, int64_t at_ms)
{
    const struct provisional_chain *c = x->chain;
    const json_t *state = count > 0 ? json_array_get(c->due, count - 1) : NULL;
    const char *expiring = state ? export_row_detail(state, "expiring") : ask_text(c->item, "expiring");
    decimal purchased = 0;
    const json_t *purchased_text =
        state ? json_array_get(state, EXPORT_PURCHASED) : json_object_get(c->item, "purchased");
    if (purchased_text && !read_amount(purchased_text, &purchased)) return false;
    const int64_t earliest_ms = x->at_ms > c->complete_ms ? x->at_ms : c->complete_ms;
    json_t *row =
        json_pack("[O,O,s,i,s,s,n,n,n,n,o,o,o,{s:s*,s:s*},n,n]", json_array_get(c->budget, EXPORT_BUDGET),
                  json_array_get(c->budget, EXPORT_DB), PROVISIONAL_CHAIN, 0,
                  database_time(at_ms > earliest_ms ? at_ms : earliest_ms).text, "unlisted",
                  ledger_amount_json(balance - x->balance), ledger_amount_json(balance), ledger_amount_json(purchased),
                  "expiring", expiring, "of", balance != x->balance && are_events(c, count) ? "late_events" : NULL);
    if (row && list_topups(c, count, json_array_get(row, EXPORT_DETAIL))) return append(x, row);
    json_decref(row);
    return false;
}

/* Rule (1). A node dates a difference when it is asked, so only the first survey can take its time. */
static bool can_append(const struct extension *x, const json_t *row)
{
    const bool is_unlisted = strcmp(export_row_text(row, EXPORT_TYPE), "unlisted") == 0;
    if (export_row_ms(row) < x->chain->complete_ms) return false;
    if (x->is_begun) return !is_unlisted && export_row_ms(row) > x->at_ms;
    return !is_unlisted || strcmp(export_row_text(row, EXPORT_CHANGE), "0") != 0;
}

/* After the first `count` due rows. */
static bool read_balance(const struct provisional_chain *c, size_t count, decimal *ret_balance)
{
    const json_t *row = json_array_get(c->due, count > 0 ? count - 1 : 0),
                 *balance = json_object_get(c->item, "balance");
    decimal change = 0;
    *ret_balance = 0;
    if (!row) return !balance || read_amount(balance, ret_balance);
    if (!read_amount(json_array_get(row, EXPORT_BALANCE), ret_balance) ||
        (count == 0 && !read_amount(json_array_get(row, EXPORT_CHANGE), &change)))
        return false;
    *ret_balance -= change;
    return true;
}

bool provisional_chain_extend(const struct provisional_chain *c, json_t *rows)
{
    const size_t count = json_array_size(c->due);
    struct extension x = { c, rows, c->last != NULL, json_integer_value(json_object_get(c->item, "seq")),
                           .at_ms = export_row_ms(c->last) };
    if (c->last) x.seq = export_row_integer(c->last, EXPORT_SEQ);
    size_t skipped = count;
    while (skipped > 0 && can_append(&x, json_array_get(c->due, skipped - 1))) skipped--;
    decimal balance;
    bool is_ok =
        read_balance(c, skipped, &balance) &&
        (c->last ? read_amount(json_array_get(c->last, EXPORT_BALANCE), &x.balance) : read_balance(c, 0, &x.balance));
    const size_t rows_count = json_array_size(rows);
    if (is_ok && balance != x.balance)
        is_ok = append_difference(&x, skipped, balance,
                                  skipped < count ? export_row_ms(json_array_get(c->due, skipped)) : c->found_ms);
    for (size_t i = skipped; is_ok && i < count; i++) is_ok = append(&x, json_deep_copy(json_array_get(c->due, i)));
    const bool is_marked = json_array_size(rows) > rows_count && x.at_ms >= c->found_ms;
    return is_ok && (!c->needs_mark || is_marked || append_difference(&x, count, x.balance, c->found_ms));
}
