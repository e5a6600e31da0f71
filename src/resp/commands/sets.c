/* SPDX-License-Identifier: Apache-2.0 */
/* Sets. See also algebra.c, random_members.c and scan.c. */
#include "resp/commands/sets.h"

#include "base/alloc.h"
#include "base/buffer_move.h"
#include "command/jobs.h"
#include "command/sets.h"
#include "resp/commands/counter.h"
#include "resp/members_reply.h"

/* The arguments after the key, in *one if that is enough. NULL after an error reply. */
static struct member_value *members_read(struct resp_session *s, const struct request *q, struct member_value *one)
{
    struct member_value *members = q->argc == 3 ? one : mem_alloc((q->argc - 2) * sizeof *members);
    if (!members) reply_refused(s, ERR_NOMEM);
    for (uint32_t i = 2; members && i < q->argc; i++)
        members[i - 2] = (struct member_value){ .name = request_arg(q, i) };
    return members;
}

/* Replies with the number of members that were added or removed. */
static void write_members(struct resp_session *s, const struct request *q, struct set_write write)
{
    struct member_value one, *members = members_read(s, q, &one);
    struct read_result set;
    if (!members) return;
    const enum err err = command_set_write(&s->context, request_key(q), &write, members, q->argc - 2, &set);
    int64_t changed = 0;
    for (uint32_t i = 0; i < q->argc - 2; i++) changed += members[i].exists == (write.kind == SET_REMOVE);
    if (members != &one) mem_free(members);
    if (err == ERR_TOO_LONG)
        reply_errorf(&s->reply, "ERR set member must be at most %d bytes long", NAME_BYTES_MAX);
    else if (succeeded(s, err))
        reply_integer(&s->reply, changed);
}

void set_sadd(struct resp_session *s, const struct request *q)
{
    write_members(s, q, (struct set_write){ .kind = SET_ADD });
}

void set_srem(struct resp_session *s, const struct request *q)
{
    write_members(s, q, (struct set_write){ .kind = SET_REMOVE });
}

void set_scard(struct resp_session *s, const struct request *q)
{
    struct read_result set;
    if (succeeded(s, command_set_contains(&s->context, request_key(q), NULL, 0, &set)))
        reply_integer(&s->reply, set.exists ? set.value : 0);
}

void set_sismember(struct resp_session *s, const struct request *q)
{
    struct member_value member = { .name = request_arg(q, 2) };
    struct read_result set;
    if (succeeded(s, command_set_contains(&s->context, request_key(q), &member, 1, &set)))
        reply_integer(&s->reply, member.exists);
}

void set_smismember(struct resp_session *s, const struct request *q)
{
    struct member_value one, *members = members_read(s, q, &one);
    struct read_result set;
    if (members && succeeded(s, command_set_contains(&s->context, request_key(q), members, q->argc - 2, &set))) {
        reply_array(&s->reply, q->argc - 2);
        for (uint32_t i = 0; i < q->argc - 2; i++) reply_integer(&s->reply, members[i].exists);
    }
    if (members != &one) mem_free(members);
}

static void write_name(struct reply *r, const struct member_value *member)
{
    reply_bulk(r, member->name);
}

void set_smembers(struct resp_session *s, const struct request *q)
{
    static const struct member_format format = { KEY_SET, reply_set, write_name };
    reply_members(s, request_key(q), &format);
}

void set_smove(struct resp_session *s, const struct request *q)
{
    struct command_context *c = &s->context;
    const struct key from = command_key(c, request_arg(q, 1)), to = command_key(c, request_arg(q, 2));
    struct member_value member = { .name = request_arg(q, 3) };
    if (succeeded(s, command_set_move(c, from, to, &member))) reply_integer(&s->reply, member.exists);
}

/* Collects the members that SPOP has removed so far. Without a header, it replies with the only one. A reply that
 * lacks memory closes the connection, since an error would say that nothing was removed. */
static bool write_popped(struct resp_session *s, void (*header)(struct reply *r, uint64_t members))
{
    struct incremental *c = &s->incremental;
    const enum err err = command_step_jobs(&s->context);
    if (err != ERR_PARTIAL && !succeeded(s, err)) return true;
    struct member_page *popped = &c->listing.page;
    struct reply held = { .out = &c->reply, .version = s->reply.version };
    for (struct member_value member; member_page_next(popped, &member);) write_name(&held, &member);
    if (err == ERR_PARTIAL) return false;
    if (header)
        header(&s->reply, popped->count);
    else if (popped->count == 0)
        reply_null(&s->reply);
    buffer_move(s->reply.out, &c->reply);
    return true;
}

static bool pop_one_slice(struct resp_session *s)
{
    return write_popped(s, NULL);
}

static bool pop_many_slice(struct resp_session *s)
{
    return write_popped(s, reply_set);
}

void set_spop(struct resp_session *s, const struct request *q)
{
    int64_t count;
    if (!read_pop_count(s, q, &count)) return;
    if (succeeded(s, command_set_pop(&s->context, request_key(q), (uint64_t)count, &s->incremental.listing.page)))
        incremental_run(s, q->argc == 3 ? pop_many_slice : pop_one_slice, NULL, NULL);
    else
        incremental_release(s);
}

bool read_pop_count(struct resp_session *s, const struct request *q, int64_t *ret_count)
{
    *ret_count = 1;
    if (q->argc > 3)
        reply_syntax_error(s);
    else if (q->argc == 3 && (bytes_to_int64(request_arg(q, 2), ret_count) != ERR_OK || *ret_count < 0))
        reply_error(&s->reply, "ERR value is out of range, must be positive");
    else
        return true;
    return false;
}

bool set_would_grow(struct resp_session *s, const struct request *q)
{
    const struct key key = command_key(&s->context, request_arg(q, 1));
    for (uint32_t i = 2; i < q->argc; i++) {
        if (command_would_create_set_member(&s->context, key, request_arg(q, i))) return true;
    }
    return false;
}
