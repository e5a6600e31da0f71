/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/caps.h"

#define LIMIT_FIELD "cap_limit"

struct stored_caps {
    decimal cap;
    decimal limit; /* at most `cap` */
    bool has_limit_field;
};

static bool is_writer(const struct budget_run *r)
{
    return user_may(r->context->user, RIGHT_WRITE);
}

static struct stored_caps read_caps(struct budget_run *r, struct bytes name)
{
    struct field fields[] = { FIELD("cap"), FIELD(LIMIT_FIELD) };
    struct buffer room = { 0 };
    struct stored_caps stored = { 0 };
    (void)run_read_fields(r, run_key(r, name, PART_SUMS), fields, 2, &room);
    stored.has_limit_field = fields[1].text.ptr != NULL;
    if (!word_take_amount(&fields[0].text, &stored.cap)) stored.cap = 0;
    if (!word_take_amount(&fields[1].text, &stored.limit) || stored.limit > stored.cap) stored.limit = stored.cap;
    buffer_release(&room);
    return stored;
}

void caps_apply(struct balance *b, const struct named_budget *named, bool is_held)
{
    if (is_writer(b->run)) {
        balance_set_cap(b, named->cap_amount);
        return;
    }
    const decimal limit = read_caps(b->run, b->name).limit;
    if (named->cap_amount > limit && !is_held)
        (void)run_refuse(b->run, REFUSAL_DENIED,
                         "a spender may not pass a cap above %s for the budget %.*s; a writer has to pass %s first",
                         word_of_amount(limit).text, SHOWN(b->name, 245), word_of_amount(named->cap_amount).text);
}

decimal caps_in_effect(const struct balance *b, const struct named_budget *named)
{
    if (is_writer(b->run)) return b->cap;
    const struct budget_call *call = b->run->call;
    if (budget_action_of(call->step) == BUDGET_RENEW && call->arguments[ARGUMENT_AMOUNT].ptr)
        return read_caps(b->run, b->name).limit;
    return named->cap.ptr && named->cap_amount < b->cap ? named->cap_amount : b->cap;
}

static void store_limit(struct budget_run *r, const struct named_budget *named)
{
    const struct stored_caps stored = read_caps(r, named->name);
    if (named->cap_amount >= stored.cap) {
        if (stored.has_limit_field) run_delete_field(r, run_key(r, named->name, PART_SUMS), bytes_of_text(LIMIT_FIELD));
    } else if (named->cap_amount != stored.limit) {
        word_add_amount(run_text(r), named->cap_amount);
        run_write_field(r, run_key(r, named->name, PART_SUMS), bytes_of_text(LIMIT_FIELD), 0);
    }
}

/* A resend, or a reservation that arrives after its request has ended, may have an outdated cap. */
void caps_store_limits(struct budget_run *r)
{
    const struct budget_call *call = r->call;
    if (!is_writer(r) || call->is_replayed || call->state == BUDGET_IS_SETTLED || call->state == BUDGET_IS_RELEASED)
        return;
    for (const struct named_budget *named = call->budgets; named < call->budgets + call->count; named++) {
        if (named->cap.ptr && r->err == ERR_OK) store_limit(r, named);
    }
}
