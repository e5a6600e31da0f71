/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/commands/members.h"

#include "base/alloc.h"
#include "command/score_text.h"
#include "resp/locking.h"

/* The members that a request names. A single one needs no allocation. */
struct member_list {
    struct member_value *items, only;
    uint32_t count;
};

static void list_release(struct member_list *list)
{
    if (list->items != &list->only) mem_free(list->items);
}

/* With their values or scores, if the command takes those. False after an error reply. */
static bool list_read(struct resp_session *s, const struct request *q, enum key_type type, struct member_list *list)
{
    const struct key_range names = request_members(q, type);
    const bool has_values = names.step == 2 && type == KEY_HASH, has_scores = names.step == 2 && !has_values;
    if (has_values && q->argc % 2 != 0) {
        reply_arity_error(s, q);
        return false;
    }
    list->count = (names.end - names.first + names.step - 1) / names.step;
    list->items = list->count == 1 ? &list->only : mem_alloc(list->count * sizeof *list->items);
    if (!list->items) return succeeded(s, ERR_NOMEM);
    for (uint32_t i = 0, at = names.first; i < list->count; i++, at += names.step) {
        list->items[i] = (struct member_value){ .name = request_arg(q, at) };
        if (has_values) member_value_set(&list->items[i], request_arg(q, at + 1));
        if (!has_scores || score_parse(request_arg(q, at - 1), &list->items[i].score)) continue;
        reply_error(&s->reply, "ERR value is not a valid float");
        list_release(list);
        return false;
    }
    return true;
}

/* Writing */

bool members_write(struct resp_session *s, const struct request *q, const struct member_write *write,
                   struct members_written *ret_written)
{
    const enum key_type type = command_member_type(q->command);
    struct member_list list;
    struct read_result key;
    if (!list_read(s, q, type, &list)) return false;
    const enum err err = command_members_write(&s->context, request_key(q), type, write, list.items, list.count, &key);
    *ret_written = (struct members_written){ .first = list.items[0] };
    for (const struct member_value *member = list.items; member < list.items + list.count; member++) {
        ret_written->added += member->is_written && !member->exists;
        ret_written->existing += member->exists;
        ret_written->new_scores += member->has_new_score;
    }
    list_release(&list);
    if (err == ERR_NOT_NUMBER && type == KEY_SORTED_SET)
        reply_error(&s->reply, "ERR resulting score is not a number (NaN)");
    else if (err == ERR_TOO_LONG && type != KEY_HASH)
        reply_errorf(&s->reply, "ERR %s must be at most %d bytes long", type == KEY_SET ? "set member" : "member",
                     NAME_BYTES_MAX);
    else
        return succeeded(s, err);
    return false;
}

/* HSET and SADD */
void members_add(struct resp_session *s, const struct request *q)
{
    const struct member_write write = { .kind = CHANGE_SET };
    struct members_written written;
    if (members_write(s, q, &write, &written)) reply_integer(&s->reply, written.added);
}

/* HDEL, SREM and ZREM */
void members_remove(struct resp_session *s, const struct request *q)
{
    const struct member_write write = { .kind = CHANGE_DELETE };
    struct members_written written;
    if (members_write(s, q, &write, &written)) reply_integer(&s->reply, written.existing);
}

/* Reading */

bool members_read(struct resp_session *s, const struct request *q, struct member_value *members, uint32_t count,
                  struct buffer *text)
{
    const enum key_type type = command_member_type(q->command);
    struct read_result key;
    return succeeded(s, command_members_read(&s->context, request_key(q), type, members, count, text, &key));
}

/* HLEN, SCARD and ZCARD */
void members_length(struct resp_session *s, const struct request *q)
{
    const enum key_type type = command_member_type(q->command);
    struct read_result key;
    if (succeeded(s, command_members_read(&s->context, request_key(q), type, NULL, 0, NULL, &key)))
        reply_integer(&s->reply, key.exists ? key.value : 0);
}

/* HEXISTS and SISMEMBER */
void members_exists(struct resp_session *s, const struct request *q)
{
    struct member_value member = { .name = request_arg(q, 2) };
    if (members_read(s, q, &member, 1, NULL)) reply_integer(&s->reply, member.exists);
}

static void reply_member(struct reply *r, enum key_type type, const struct member_value *member)
{
    if (type == KEY_SET)
        reply_integer(r, member->exists);
    else if (type == KEY_SORTED_SET && member->exists)
        reply_score(r, member->score);
    else
        reply_member_value(r, member);
}

/* HGET and ZSCORE */
void members_get(struct resp_session *s, const struct request *q)
{
    struct member_value member = { .name = request_arg(q, 2) };
    struct buffer text = { 0 };
    if (members_read(s, q, &member, 1, &text)) reply_member(&s->reply, command_member_type(q->command), &member);
    if (text.ptr) buffer_release(&text);
}

/* HMGET, SMISMEMBER and ZMSCORE */
void members_get_many(struct resp_session *s, const struct request *q)
{
    const enum key_type type = command_member_type(q->command);
    struct member_list list;
    struct buffer text = { 0 };
    if (!list_read(s, q, type, &list)) return;
    if (members_read(s, q, list.items, list.count, &text)) {
        reply_array(&s->reply, list.count);
        for (uint32_t i = 0; i < list.count; i++) reply_member(&s->reply, type, &list.items[i]);
    }
    buffer_release(&text);
    list_release(&list);
}
