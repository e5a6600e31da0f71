/* SPDX-License-Identifier: Apache-2.0 */
/* Sets. See also algebra.c, members.c, random_members.c and scan.c. */
#include "resp/commands/sets.h"

#include "command/jobs.h"
#include "command/members.h"
#include "resp/commands/values.h"
#include "resp/members_reply.h"

void set_smembers(struct resp_session *s, const struct request *q)
{
    static const struct member_format format = { KEY_SET, reply_set, reply_member_name };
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
    for (struct member_value member; member_page_next(popped, &member);) reply_member_name(&held, &member);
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
