/* SPDX-License-Identifier: Apache-2.0 */
/* The SET family. An assignment replaces only the increments that this node has observed. */
#include "base/alloc.h"
#include "resp/commands/expiry.h"
#include "resp/commands/values.h"
#include "resp/consistency.h"

enum set_reply {
    SET_REPLY_OK,   /* or null if a condition failed */
    SET_REPLY_OLD,  /* the previous value, whether or not the key was set */
    SET_REPLY_FLAG, /* 1 if the key was set, otherwise 0 */
};

/* Replies with the key's previous value. */
static void change_and_reply(struct resp_session *s, const struct request *q, struct change change, bool is_lookup)
{
    struct buffer text = { 0 };
    struct changed changed;
    change.text_before = &text;
    change.may_lack_writes = command_may_lack_writes(&s->context);
    const bool is_changed = counter_change(s, q, &change, &changed);
    if (is_changed && is_lookup) command_record_lookup(&s->context, changed.before.exists);
    if (is_changed) reply_value(s, &changed.before, &text);
    buffer_release(&text);
}

static void set(struct resp_session *s, const struct request *q, struct bytes value, struct change *change,
                enum set_reply reply_kind)
{
    struct changed changed;
    change->kind = CHANGE_SET;
    change->any_type = reply_kind != SET_REPLY_OLD;
    change_set_value(change, value_of_bytes(value));
    if (reply_kind == SET_REPLY_OLD) {
        change_and_reply(s, q, *change, true);
    } else if (!counter_change(s, q, change, &changed)) {
        return;
    } else if (reply_kind == SET_REPLY_FLAG) {
        reply_integer(&s->reply, changed.done);
    } else if (changed.done) {
        reply_ok(&s->reply);
    } else {
        reply_null(&s->reply);
    }
}

void assign_set(struct resp_session *s, const struct request *q)
{
    struct change change = { .ttl = TTL_CHANGE_PERSIST };
    struct expiry expiry = { 0 };
    enum set_reply reply_kind = SET_REPLY_OK;
    for (uint32_t i = 3; i < q->argc; i++) {
        struct bytes word = request_arg(q, i);
        if (arg_is(word, "nx") && !(change.conditions & IF_PRESENT)) {
            change.conditions |= IF_ABSENT;
        } else if (arg_is(word, "xx") && !(change.conditions & IF_ABSENT)) {
            change.conditions |= IF_PRESENT;
        } else if (arg_is(word, "get")) {
            reply_kind = SET_REPLY_OLD;
        } else if (arg_is(word, "persist") || !expiry_take(&expiry, q, &i)) {
            reply_syntax_error(s);
            return;
        }
    }
    if (expiry_apply(s, q, &expiry, &change)) set(s, q, request_arg(q, 2), &change, reply_kind);
}

void assign_setnx(struct resp_session *s, const struct request *q)
{
    struct change change = { .ttl = TTL_CHANGE_PERSIST, .conditions = IF_ABSENT };
    set(s, q, request_arg(q, 2), &change, SET_REPLY_FLAG);
}

static void set_with_ttl(struct resp_session *s, const struct request *q, enum expiry_option option)
{
    struct change change = { 0 };
    const struct expiry expiry = { option, request_arg(q, 2) };
    if (expiry_apply(s, q, &expiry, &change)) set(s, q, request_arg(q, 3), &change, SET_REPLY_OK);
}

void assign_setex(struct resp_session *s, const struct request *q)
{
    set_with_ttl(s, q, EXPIRY_EX);
}

void assign_psetex(struct resp_session *s, const struct request *q)
{
    set_with_ttl(s, q, EXPIRY_PX);
}

/* Commands that return the previous value */

void assign_getset(struct resp_session *s, const struct request *q)
{
    struct change change = { .ttl = TTL_CHANGE_PERSIST };
    set(s, q, request_arg(q, 2), &change, SET_REPLY_OLD);
}

void assign_getdel(struct resp_session *s, const struct request *q)
{
    change_and_reply(s, q, (struct change){ .kind = CHANGE_DELETE }, true);
}

/* As in Redis, the time is not validated if the key does not exist. */
void assign_getex(struct resp_session *s, const struct request *q)
{
    struct expiry expiry = { 0 };
    for (uint32_t i = 2; i < q->argc; i++) {
        if (!arg_is(request_arg(q, i), "keepttl") && expiry_take(&expiry, q, &i)) continue;
        reply_syntax_error(s);
        return;
    }
    if (expiry.option == EXPIRY_NONE) {
        counter_get(s, q);
        return;
    }
    struct read_result reading;
    struct change change = { .kind = CHANGE_TTL };
    if (!counter_lookup(s, q, &reading)) return;
    if (reading.exists) {
        if (expiry_apply(s, q, &expiry, &change)) change_and_reply(s, q, change, false);
    } else if (consistency_retries(s)) {
        return;
    } else if (command_may_lack_writes(&s->context) && expiry_try_apply(s, q, &expiry, &change)) {
        change_and_reply(s, q, change, false); /* it leaves a deferred TTL */
    } else {
        reply_null(&s->reply);
    }
}

/* MSET and MSETNX */

/* Checks all names before anything is set. False after an error reply. The caller frees the items. */
static bool items_read(struct resp_session *s, const struct request *q, struct named_amount **ret_items)
{
    if (q->argc % 2 == 0) {
        reply_arity_error(s, q);
        return false;
    }
    if (!check_key_names(s, q, 1, 2)) return false;
    struct named_amount *items = mem_alloc(q->argc / 2 * sizeof *items);
    if (!items) {
        reply_refused(s, ERR_NOMEM);
        return false;
    }
    for (uint32_t i = 0; i < q->argc / 2; i++) {
        const struct value value = value_of_bytes(request_arg(q, 2 * i + 2));
        items[i] =
            (struct named_amount){ request_arg(q, 2 * i + 1), value.integer, value.form, request_arg(q, 2 * i + 2) };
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
