/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/carried_list.h"

#include "command/budget/carried_holds.h"
#include "command/budget/record.h"

#include <float.h>

#define LIST_FIELD "carried_holds"
#define OPEN_HOLDS_MAX 100u /* the end of each listed hold rewrites the list */

/* It is stored as the mark, the member's length, and the member. */
struct listed_hold {
    int64_t mark;
    struct bytes member; /* of NAME:entries: the amount and the request */
    decimal amount;
    struct bytes request;
};

static bool parse_member(struct bytes member, struct listed_hold *hold)
{
    hold->member = hold->request = member;
    return word_take_amount(&hold->request, &hold->amount);
}

/* False at the end of the list, or if it is malformed. */
static bool take_hold(struct bytes *list, struct listed_hold *ret_hold)
{
    int64_t len;
    if (!word_take_integer(list, &ret_hold->mark) || !word_take_integer(list, &len)) return false;
    if (len < 0 || (uint64_t)len > list->len) return false;
    const struct bytes member = bytes_of(list->ptr, (size_t)len);
    *list = bytes_after(*list, lesser(member.len + 1, list->len));
    return parse_member(member, ret_hold);
}

static struct bytes read_list(struct terms *t, struct buffer *room)
{
    struct field field = FIELD(LIST_FIELD);
    (void)run_read_fields(t->run, run_key(t->run, t->name, PART_SUMS), &field, 1, room);
    return field.text;
}

/* --- Storing --- */

struct listing {
    struct terms *terms;
    struct buffer list;
};

static void add_hold(void *context, struct member_value member)
{
    struct listing *listing = context;
    struct listed_hold hold;
    if (!parse_member(member.name, &hold)) return;
    hold.mark = carried_holds_mark(listing->terms, hold.request);
    if (hold.mark >= carried_latest(&listing->terms->credits.carried).number) return;
    word_add_integer(&listing->list, hold.mark);
    word_add_integer(&listing->list, (int64_t)hold.member.len);
    word_add(&listing->list, hold.member);
}

void carried_list_store(struct terms *t)
{
    struct budget_run *r = t->run;
    struct listing listing = { .terms = t };
    struct buffer room = { 0 };
    const struct sorted_range open = { RANGE_BY_SCORE, .low.score = (double)r->now_ms + 1, .high.score = DBL_MAX };
    const uint32_t count = run_count_scores(r, run_key(r, t->name, PART_ENTRIES), open.low.score, DBL_MAX, NULL);
    if (t->credits.carried.items.len > 0 && count <= OPEN_HOLDS_MAX)
        run_visit(r, run_key(r, t->name, PART_ENTRIES), &open, add_hold, &listing);
    const bool has_changed =
        run_note(r, buffer_end(&listing.list)) && !bytes_equal(read_list(t, &room), buffer_view(&listing.list));
    if (has_changed && listing.list.len == 0) {
        run_delete_field(r, run_key(r, t->name, PART_SUMS), bytes_of_text(LIST_FIELD));
    } else if (has_changed) {
        buffer_bytes(run_text(r), buffer_view(&listing.list));
        run_write_field(r, run_key(r, t->name, PART_SUMS), bytes_of_text(LIST_FIELD), 0);
    }
    buffer_release(&room);
    buffer_release(&listing.list);
}

/* --- Applying --- */

static decimal sum_of(struct bytes list)
{
    decimal sum = 0;
    for (struct listed_hold hold; take_hold(&list, &hold);) sum += hold.amount;
    return sum;
}

void carried_list_apply(struct terms *t, decimal stored_sum, int64_t stored_ms)
{
    struct budget_run *r = t->run;
    struct buffer room = { 0 };
    struct bytes list = read_list(t, &room);
    const bool is_current = sum_of(list) == stored_sum;
    for (struct listed_hold hold; is_current && r->err == ERR_OK && take_hold(&list, &hold);) {
        /* The former script holds.lua ended a hold by moving its end into the past. */
        const struct member_value entry = run_find_member(r, run_key(r, t->name, PART_ENTRIES), hold.member);
        if (entry.exists && entry.score > (double)stored_ms) continue;
        decimal cost;
        if (run_require_all_locks(r) && record_find_cost(r, t->name, hold.request, &cost))
            carried_forgo(&t->credits.carried, hold.mark, hold.amount - amount_within(cost, hold.amount));
    }
    buffer_release(&room);
}
