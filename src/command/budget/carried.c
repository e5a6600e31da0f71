/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/carried.h"

#include "command/budget/words.h"

/* NULL beyond the last. */
static struct carry_over *item_at(const struct carried *c, size_t index)
{
    struct carry_over *items = (void *)c->items.ptr;
    return index < c->items.len / sizeof *items ? &items[index] : NULL;
}

#define FOR_EACH_CARRY_OVER(c, o)                                                                                      \
    for (struct carry_over *o = item_at(c, 0), *first = o; o; o = item_at(c, (size_t)(o - first) + 1))

decimal carried_sum(const struct carried *c)
{
    decimal sum = 0;
    FOR_EACH_CARRY_OVER (c, o) sum += o->amount;
    return sum;
}

decimal carried_of_allowance(const struct carried *c)
{
    decimal sum = 0;
    FOR_EACH_CARRY_OVER (c, o) sum += o->is_of_allowance ? o->amount : 0;
    return sum;
}

struct carry_over carried_latest(const struct carried *c)
{
    return c->items.len > 0 ? *item_at(c, c->items.len / sizeof(struct carry_over) - 1) : (struct carry_over){ 0 };
}

decimal carried_need(const struct carried *c, decimal credit)
{
    return amount_within(credit, c->held - carried_sum(c));
}

/* The number is a time, so that it also exceeds the marks of another region that has used the budget. */
void carried_add(struct carried *c, decimal credit, bool is_of_allowance)
{
    const decimal amount = carried_need(c, credit);
    if (amount == 0) return;
    struct carry_over *last = c->items.len > 0 ? item_at(c, c->items.len / sizeof *last - 1) : NULL;
    if (last && last->held == c->held && last->is_of_allowance == is_of_allowance) {
        last->amount += amount;
        return;
    }
    c->last_number = c->counted_ms > c->last_number ? c->counted_ms : c->last_number + 1;
    const struct carry_over added = { c->last_number, amount, c->held, c->held, is_of_allowance };
    buffer_bytes(&c->items, bytes_of(&added, sizeof added));
}

decimal carried_detach(struct carried *c)
{
    const decimal sum = carried_of_allowance(c);
    FOR_EACH_CARRY_OVER (c, o) o->is_of_allowance = false;
    return sum;
}

void carried_count(struct carried *c, int64_t mark, decimal amount)
{
    c->held += amount;
    FOR_EACH_CARRY_OVER (c, o) o->held += o->number > mark ? amount : 0;
}

void carried_forgo(struct carried *c, int64_t mark, decimal unused)
{
    FOR_EACH_CARRY_OVER (c, o) o->held_before -= o->number > mark ? unused : 0;
}

void carried_forget_holds(struct carried *c)
{
    c->held = 0;
    FOR_EACH_CARRY_OVER (c, o) o->held = 0;
}

decimal carried_divide(struct carried *c, decimal cost, decimal *allowance_used)
{
    decimal paid = 0, earlier = 0;
    size_t kept = 0;
    FOR_EACH_CARRY_OVER (c, o) {
        const decimal part = amount_within(o->amount, amount_within(cost, o->held_before - o->held) - paid);
        paid += part;
        c->paid += part;
        if (o->is_of_allowance) *allowance_used += part;
        o->held_before = o->held = amount_within(o->held, c->held);
        o->amount = amount_within(o->amount - part, o->held - earlier);
        earlier += o->amount;
        if (o->amount > 0) *item_at(c, kept++) = *o;
    }
    c->items.len = kept * sizeof(struct carry_over);
    return paid;
}

void carried_encode(const struct carried *c, struct buffer *out)
{
    word_add_integer(out, c->last_number);
    word_add_integer(out, c->counted_ms);
    word_add_amount(out, c->held);
    FOR_EACH_CARRY_OVER (c, o) {
        word_add_integer(out, o->number);
        word_add_amount(out, o->amount);
        word_add_amount(out, o->held);
        word_add_integer(out, o->is_of_allowance);
    }
}

bool carried_decode(struct bytes text, struct carried *c)
{
    bool is_valid = word_take_time(&text, &c->last_number) && word_take_time(&text, &c->counted_ms) &&
                    word_take_amount(&text, &c->held);
    while (is_valid && text.len > 0) {
        struct carry_over o = { 0 };
        is_valid =
            word_take_time(&text, &o.number) && word_take_amount(&text, &o.amount) && word_take_amount(&text, &o.held);
        o.held_before = o.held;
        o.is_of_allowance = bytes_equal(word_take(&text), bytes_of_text("1"));
        buffer_bytes(&c->items, bytes_of(&o, sizeof o));
    }
    return is_valid;
}
