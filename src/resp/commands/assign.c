/* SPDX-License-Identifier: Apache-2.0 */
/* SET and its kin: a value takes the place of what this node has seen. */
#include "base/alloc.h"
#include "resp/commands/counter.h"
#include "resp/commands/expiry.h"
#include "resp/consistency.h"

enum set_answer {
    ANSWER_OK,      /* or null, when a condition did not hold */
    ANSWER_BEFORE,  /* the value before, whether it was set or not */
    ANSWER_WHETHER, /* 1 or 0 */
};

static void set(struct resp_session *s, const struct request *q, struct bytes value, struct change *change,
                enum set_answer answer)
{
    struct changed changed;
    change->kind = CHANGE_SET;
    change->any_type = answer != ANSWER_BEFORE;
    if (!read_value(s, q, 1, value, &change->amount) || !counter_change(s, q, change, &changed)) return;
    if (answer == ANSWER_BEFORE) {
        command_record_lookup(&s->context, changed.before.exists);
        reply_value(s, &changed.before);
    } else if (answer == ANSWER_WHETHER) {
        reply_integer(&s->reply, changed.done);
    } else if (changed.done) {
        reply_ok(&s->reply);
    } else {
        reply_null(&s->reply);
    }
}

void assign_set(struct resp_session *s, const struct request *q)
{
    struct change change = { .life = LIFE_FOREVER };
    struct expiry expiry = { 0 };
    enum set_answer answer = ANSWER_OK;
    for (uint32_t i = 3; i < q->argc; i++) {
        struct bytes word = request_arg(q, i);
        if (arg_is(word, "nx") && !(change.conditions & IF_PRESENT)) {
            change.conditions |= IF_ABSENT;
        } else if (arg_is(word, "xx") && !(change.conditions & IF_ABSENT)) {
            change.conditions |= IF_PRESENT;
        } else if (arg_is(word, "get")) {
            answer = ANSWER_BEFORE;
        } else if (arg_is(word, "persist") || !expiry_take(&expiry, q, &i)) {
            reply_syntax_error(s);
            return;
        }
    }
    if (expiry_apply(s, q, &expiry, &change)) set(s, q, request_arg(q, 2), &change, answer);
}

void assign_setnx(struct resp_session *s, const struct request *q)
{
    struct change change = { .life = LIFE_FOREVER, .conditions = IF_ABSENT };
    set(s, q, request_arg(q, 2), &change, ANSWER_WHETHER);
}

static void set_for(struct resp_session *s, const struct request *q, enum expiry_option option)
{
    struct change change = { 0 };
    const struct expiry expiry = { option, request_arg(q, 2) };
    if (expiry_apply(s, q, &expiry, &change)) set(s, q, request_arg(q, 3), &change, ANSWER_OK);
}

void assign_setex(struct resp_session *s, const struct request *q)
{
    set_for(s, q, EXPIRY_EX);
}

void assign_psetex(struct resp_session *s, const struct request *q)
{
    set_for(s, q, EXPIRY_PX);
}

/* With the value before */

void assign_getset(struct resp_session *s, const struct request *q)
{
    struct change change = { .life = LIFE_FOREVER };
    set(s, q, request_arg(q, 2), &change, ANSWER_BEFORE);
}

void assign_getdel(struct resp_session *s, const struct request *q)
{
    const struct change change = { .kind = CHANGE_DELETE };
    struct changed changed;
    if (!counter_change(s, q, &change, &changed)) return;
    command_record_lookup(&s->context, changed.before.exists);
    reply_value(s, &changed.before);
}

/* As in Redis, nobody looks at the time if there is no counter. */
void assign_getex(struct resp_session *s, const struct request *q)
{
    struct expiry expiry = { 0 };
    for (uint32_t i = 2; i < q->argc; i++) {
        if (!arg_is(request_arg(q, i), "keepttl") && expiry_take(&expiry, q, &i)) continue;
        reply_syntax_error(s);
        return;
    }
    struct seen seen;
    if (!counter_see(s, q, &seen)) return;
    if (!seen.exists && expiry.option != EXPIRY_NONE && consistency_retries(s)) return;
    if (!seen.exists || expiry.option == EXPIRY_NONE) {
        reply_value(s, &seen);
        return;
    }
    struct change change = { .kind = CHANGE_LIFE };
    struct changed changed;
    if (expiry_apply(s, q, &expiry, &change) && counter_change(s, q, &change, &changed))
        reply_value(s, &changed.before);
}

/* Several at once */

/* Checks all names and values before anything is set. False after an error reply; the items are the caller's. */
static bool items_read(struct resp_session *s, const struct request *q, struct named_amount **ret_items)
{
    if (q->argc % 2 == 0) {
        reply_errorf(&s->reply, "ERR wrong number of arguments for '%.*s' command", q->command->name_len,
                     q->command->name);
        return false;
    }
    if (!names_are_sound(s, q, 1, 2)) return false;
    struct named_amount *items = mem_alloc(q->argc / 2 * sizeof *items);
    if (!items) {
        reply_refused(s, ERR_NOMEM);
        return false;
    }
    for (uint32_t i = 0; i < q->argc / 2; i++) {
        items[i].name = request_arg(q, 2 * i + 1);
        if (read_value(s, q, 2 * i + 1, request_arg(q, 2 * i + 2), &items[i].amount)) continue;
        mem_free(items);
        return false;
    }
    *ret_items = items;
    return true;
}

/* False after an error reply. */
static bool set_all(struct resp_session *s, const struct request *q, bool if_absent, bool *ret_is_done)
{
    struct named_amount *items;
    if (!items_read(s, q, &items)) return false;
    const enum err err = command_set_all(&s->context, items, q->argc / 2, if_absent, ret_is_done);
    mem_free(items);
    return succeeded(s, await_jobs(s, err));
}

void assign_mset(struct resp_session *s, const struct request *q)
{
    bool is_done;
    if (set_all(s, q, false, &is_done)) reply_ok(&s->reply);
}

void assign_msetnx(struct resp_session *s, const struct request *q)
{
    bool is_done;
    if (set_all(s, q, true, &is_done)) reply_integer(&s->reply, is_done);
}
