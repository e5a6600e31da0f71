/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/carried_holds.h"

#include "command/budget/hold_sums.h"

#include <float.h>

#define MANY_HOLDS 128u /* if more have expired, reading the open ones may be faster */

static struct bytes mark_field(struct bytes request, struct key_room *room)
{
    char digits[INT128_TEXT_BYTES];
    return name_join(bytes_of_text("mark "), int128_text(request_key_hash(request), digits), room);
}

/* The hold's mark. Each raise under a later carry-over adds the amount before it, and the mark of the increase. */
static struct bytes read_marks(struct terms *t, struct bytes request, struct buffer *text)
{
    if (t->credits.carried.last_number == 0) return bytes_of(NULL, 0);
    struct key_room room;
    struct field field = { .name = mark_field(request, &room) };
    (void)run_read_fields(t->run, run_key(t->run, t->name, PART_SUMS), &field, 1, text);
    return field.text;
}

static int64_t take_mark(struct bytes *marks)
{
    int64_t mark;
    return word_take_integer(marks, &mark) ? mark : 0;
}

int64_t carried_holds_mark(struct terms *t, struct bytes request)
{
    struct buffer text = { 0 };
    struct bytes marks = read_marks(t, request, &text);
    const int64_t mark = take_mark(&marks);
    buffer_release(&text);
    return mark;
}

/* Returns the last mark. */
static int64_t count_parts(struct carried *c, struct bytes marks, decimal amount, int sign)
{
    int64_t mark = take_mark(&marks);
    decimal counted = 0;
    for (decimal before; word_take_amount(&marks, &before); mark = take_mark(&marks)) {
        const decimal part = amount_within(before, amount) - counted;
        carried_count(c, mark, sign * part);
        counted += part;
    }
    carried_count(c, mark, sign * (amount - counted));
    return mark;
}

void carried_holds_count(struct terms *t, struct bytes request, decimal amount, int sign)
{
    struct buffer text = { 0 };
    (void)count_parts(&t->credits.carried, read_marks(t, request, &text), amount, sign);
    buffer_release(&text);
}

struct tally {
    struct terms *terms;
    int sign;
};

static void tally_hold(void *context, struct member_value member)
{
    const struct tally *tally = context;
    decimal amount;
    if (word_take_amount(&member.name, &amount)) carried_holds_count(tally->terms, member.name, amount, tally->sign);
}

static size_t count_carry_overs(const struct carried *c)
{
    return c->items.len / sizeof(struct carry_over);
}

/* The sum of all holds, and then that of each carry-over. */
static decimal *held_at(struct carried *c, size_t index)
{
    return index == 0 ? &c->held : &((struct carry_over *)(void *)c->items.ptr)[index - 1].held;
}

/* What counting these holds would add to each of those sums. */
static struct hold_sums sum_by_marks(const struct hold_summer *summer, const struct sorted_range *holds)
{
    struct terms *t = summer->context;
    struct carried *c = &t->credits.carried;
    struct hold_sums sums = { 0 };
    for (size_t i = 0; i <= count_carry_overs(c); i++) sums.items[i] = -*held_at(c, i);
    run_visit(t->run, run_key(t->run, t->name, PART_ENTRIES), holds, tally_hold, &(struct tally){ t, 1 });
    for (size_t i = 0; i <= count_carry_overs(c); i++) {
        sums.items[i] += *held_at(c, i);
        *held_at(c, i) -= sums.items[i];
    }
    return sums;
}

/* Replication may bring a mark after its hold. The stored sum of the holds then changes with it. */
static uint64_t kind_of_marks(const struct carried *c)
{
    const struct carry_over *items = (const void *)c->items.ptr;
    struct request_id id = request_id_of(bytes_of(&c->held, sizeof c->held));
    for (size_t i = 0; i < count_carry_overs(c); i++) {
        const uint64_t words[] = { id.low, (uint64_t)items[i].number };
        id = request_id_of(bytes_of(words, sizeof words));
    }
    return id.low | 2;
}

/* 0 unless some of the counted holds have begun after the oldest carry-over, since only then do marks matter. */
static uint64_t kind_of_counted_marks(struct carried *c)
{
    return count_carry_overs(c) > 0 && *held_at(c, 1) != c->held ? kind_of_marks(c) : 0;
}

/* Counts the holds that end after counted_ms, and up to this time. With a `kind` of 0, it reads no marks. */
static void tally_holds(struct terms *t, uint64_t kind, double until_ms, int sign)
{
    struct budget_run *r = t->run;
    struct carried *c = &t->credits.carried;
    const struct key entries = run_key(r, t->name, PART_ENTRIES);
    const struct sorted_range range = { RANGE_BY_SCORE, .low.score = (double)c->counted_ms + 1,
                                        .high.score = until_ms };
    struct rank_span span = { 0 };
    if (r->err != ERR_OK ||
        !run_note(r, command_range_locate(r->context, entries, &range, &span, &(struct read_result){ 0 })))
        return;
    if (kind == 0) {
        carried_count(c, 0, sign * hold_sums_valid_total(r, t->name, span.first, span.count));
    } else if (count_carry_overs(c) < HOLD_SUMS_MAX) {
        const struct hold_summer summer = { r, t->name, kind, sum_by_marks, t };
        const struct hold_sums sums = hold_sums_of(&summer, span.first, span.count);
        for (size_t i = 0; i <= count_carry_overs(c); i++) *held_at(c, i) += sign * sums.items[i];
    } else {
        run_visit(r, entries, &range, tally_hold, &(struct tally){ t, sign });
    }
}

static void recount_holds(struct terms *t, uint64_t kind)
{
    carried_forget_holds(&t->credits.carried);
    tally_holds(t, kind, DBL_MAX, 1);
}

void carried_holds_expire(struct terms *t, int64_t until_ms, decimal lasting)
{
    struct carried *c = &t->credits.carried;
    const struct key entries = run_key(t->run, t->name, PART_ENTRIES);
    const uint32_t expired = run_count_scores(t->run, entries, (double)c->counted_ms + 1, (double)until_ms, NULL);
    const bool recounts =
        expired > MANY_HOLDS && expired > run_count_scores(t->run, entries, (double)until_ms + 1, DBL_MAX, NULL);
    const uint64_t kind = kind_of_counted_marks(c);
    if (expired > 0 && !recounts) tally_holds(t, kind, (double)until_ms, -1);
    c->counted_ms = until_ms;
    if (recounts) recount_holds(t, kind);
    credits_divide(&t->credits, t->credits.spent, lasting);
}

void carried_holds_verify(struct terms *t, decimal held)
{
    if (t->credits.carried.held != held) recount_holds(t, kind_of_marks(&t->credits.carried));
    t->credits.carried.held = held; /* even if a client has written a malformed hold */
}

void carried_holds_begin(struct terms *t, struct bytes request, decimal amount)
{
    struct carried *c = &t->credits.carried;
    struct key_room room;
    carried_count(c, c->last_number, amount);
    if (c->items.len == 0) return;
    word_add_integer(run_text(t->run), c->last_number);
    run_write_field(t->run, run_key(t->run, t->name, PART_SUMS), mark_field(request, &room), 0);
}

void carried_holds_raise(struct terms *t, struct bytes request, decimal amount, decimal raised)
{
    struct carried *c = &t->credits.carried;
    struct key_room room;
    struct buffer text = { 0 };
    const struct bytes marks = read_marks(t, request, &text);
    carried_count(c, c->last_number, raised - amount);
    if (c->items.len > 0 && count_parts(c, marks, 0, 0) < c->last_number) {
        word_add(run_text(t->run), marks.ptr ? marks : bytes_of_text("0"));
        word_add_amount(&t->run->text, amount);
        word_add_integer(&t->run->text, c->last_number);
        run_write_field(t->run, run_key(t->run, t->name, PART_SUMS), mark_field(request, &room), 0);
    }
    buffer_release(&text);
}

void carried_holds_end(struct terms *t, struct bytes request, decimal amount)
{
    struct key_room room;
    struct buffer text = { 0 };
    const struct bytes marks = read_marks(t, request, &text);
    (void)count_parts(&t->credits.carried, marks, amount, -1);
    if (marks.ptr) run_delete_field(t->run, run_key(t->run, t->name, PART_SUMS), mark_field(request, &room));
    buffer_release(&text);
}

static void unmark_hold(void *terms, struct member_value member)
{
    (void)word_take(&member.name);
    carried_holds_end(terms, member.name, 0);
}

void carried_holds_sweep(struct terms *t, uint32_t count)
{
    const struct sorted_range range = { RANGE_BY_RANK, .high.rank = (int64_t)count - 1 };
    if (t->credits.carried.last_number > 0)
        run_visit(t->run, run_key(t->run, t->name, PART_ENTRIES), &range, unmark_hold, t);
}
