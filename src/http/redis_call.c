/* SPDX-License-Identifier: Apache-2.0 */
#include "http/redis_call.h"

#define BUFFER_BYTES_KEPT (4u << 10)
#define SHORT_REPLY_BYTES_MAX 512u /* more than any error of queueing a command */
#define HEADER_BYTES_MAX 24u       /* a type, 20 digits, CR LF */

/* --- Commands --- */

static void header_write(struct buffer *out, uint8_t type, size_t length)
{
    uint8_t text[HEADER_BYTES_MAX], *at = text + sizeof text;
    *--at = '\n';
    *--at = '\r';
    do {
        *--at = (uint8_t)('0' + length % 10);
        length /= 10;
    } while (length > 0);
    *--at = type;
    buffer_bytes(out, bytes_of(at, (size_t)(text + sizeof text - at)));
}

void redis_call_add(struct redis_call *c, struct bytes argument)
{
    header_write(&c->arguments, '$', argument.len);
    buffer_bytes(&c->arguments, argument);
    buffer_bytes(&c->arguments, bytes_of("\r\n", 2));
    c->arguments_count++;
    c->is_used = true;
}

void redis_call_add_text(struct redis_call *c, const char *argument)
{
    redis_call_add(c, bytes_of_text(argument));
}

void redis_call_end_command(struct redis_call *c)
{
    REQUIRE(c->arguments_count > 0); /* an empty command would get no reply */
    header_write(&c->commands, '*', c->arguments_count);
    buffer_bytes(&c->commands, buffer_view(&c->arguments));
    c->commands.failed |= c->arguments.failed;
    redis_call_cancel_command(c);
    c->count++;
}

void redis_call_cancel_command(struct redis_call *c)
{
    buffer_clear(&c->arguments);
    c->arguments_count = 0;
    c->is_used = true;
}

/* --- Replies --- */

struct redis_value redis_value_take(struct bytes *rest)
{
    const uint8_t *end = memchr(rest->ptr, '\n', rest->len);
    REQUIRE(end && end - rest->ptr >= 2);
    const uint8_t type = rest->ptr[0];
    struct redis_value value = { .text = bytes_of(rest->ptr + 1, (size_t)(end - rest->ptr) - 2) };
    *rest = bytes_after(*rest, value.text.len + 3);
    if (type == '+' || type == '-') {
        value.kind = type == '+' ? REDIS_STATUS : REDIS_ERROR;
        return value;
    }
    REQUIRE(type == ':' || type == '*' || type == '$');
    REQUIRE(bytes_to_int64(value.text, &value.number) == ERR_OK);
    value.kind = type == ':' ? REDIS_INTEGER : value.number < 0 ? REDIS_NULL : type == '*' ? REDIS_ARRAY : REDIS_STRING;
    if (value.kind == REDIS_STRING) {
        REQUIRE((size_t)value.number + 2 <= rest->len);
        value.text = bytes_of(rest->ptr, (size_t)value.number);
        *rest = bytes_after(*rest, value.text.len + 2);
    }
    return value;
}

void redis_value_skip(struct bytes *rest)
{
    for (int64_t left = 1; left > 0; left--) {
        const struct redis_value value = redis_value_take(rest);
        if (value.kind == REDIS_ARRAY) left += value.number;
    }
}

void redis_call_drop_long(struct redis_call *c, struct bytes replies)
{
    struct buffer kept = { 0 };
    while (replies.len > 0) {
        struct bytes reply = replies;
        redis_value_skip(&replies);
        reply.len -= replies.len;
        if (reply.len <= SHORT_REPLY_BYTES_MAX)
            buffer_bytes(&kept, reply);
        else
            buffer_text(&kept, "-ERR the command has run, but its reply does not fit in --max-client-memory\r\n");
    }
    buffer_release(&c->replies);
    c->replies = kept;
}

/* --- Running --- */

enum err redis_call_begin(struct redis_call *c, const struct executor *executor, const struct command_context *owner,
                          enum consistency level)
{
    c->executor = executor;
    if (!c->session) c->session = executor->open(owner);
    if (!c->session || c->commands.failed) return ERR_NOMEM;
    executor->begin(c->session, owner, level);
    return ERR_OK;
}

static struct bytes commands_left(const struct redis_call *c)
{
    return c->count > 0 ? bytes_after(buffer_view(&c->commands), c->consumed) : bytes_of(NULL, 0);
}

/* Rule (1). A command has the form of an array reply. */
static void refuse_commands_left(struct redis_call *c)
{
    for (struct bytes rest = commands_left(c); rest.len > 0; redis_value_skip(&rest))
        buffer_printf(&c->replies, "-ERR the replies exceed the limit of %u MiB; this command has not run\r\n",
                      CALL_REPLY_BYTES_MAX >> 20);
    c->consumed = c->commands.len;
}

enum call_progress redis_call_step(struct redis_call *c, struct command_context *owner)
{
    if (owner->blocked.handle) return CALL_WORKS;
    const bool has_room = c->replies.len <= CALL_REPLY_BYTES_MAX || c->executor->has_forwarded(c->session);
    const bool may_start = !c->is_abandoned && has_room;
    struct session_result result;
    c->executor->feed(c->session, may_start ? commands_left(c) : bytes_of(NULL, 0), &c->replies, &result);
    c->consumed += result.consumed;
    c->session_bytes = result.memory_bytes;
    c->fell_back |= c->executor->fell_back(c->session);
    owner->wait_commit = greater(owner->wait_commit, result.wait_commit);
    owner->wait_round = greater(owner->wait_round, result.wait_round);
    if (result.close || c->replies.failed) return result.wait && redis_call_must_finish(c) ? CALL_WORKS : CALL_FAILED;
    if (result.wait || c->is_abandoned) return result.is_working ? CALL_WORKS : CALL_WAITS;
    if (!may_start) refuse_commands_left(c);
    if (c->consumed == c->commands.len) return c->replies.failed ? CALL_FAILED : CALL_DONE;
    if (c->replies.cap > c->room_bytes) redis_call_drop_long(c, buffer_view(&c->replies));
    if (c->replies.cap > c->room_bytes || c->replies.failed) return CALL_FAILED;
    return blocked_yield(&owner->blocked, owner->service) == ERR_OK ? CALL_WORKS : CALL_FAILED;
}

bool redis_call_must_finish(const struct redis_call *c)
{
    return c->session && c->executor->must_finish(c->session);
}

void redis_call_abandon(struct redis_call *c)
{
    c->is_abandoned = true;
    if (c->session) c->executor->abandon(c->session);
}

void redis_call_move(struct redis_call *c, const struct service *service)
{
    if (c->session) c->executor->move(c->session, service);
}

size_t redis_call_memory_bytes(const struct redis_call *c)
{
    return c->session_bytes + c->arguments.cap + c->commands.cap + c->replies.cap + c->refusals.cap;
}

void redis_call_clear(struct redis_call *c)
{
    struct buffer *const buffers[] = { &c->arguments, &c->commands, &c->replies, &c->refusals };
    if (!c->is_used) return;
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++) {
        if (buffers[i]->cap > BUFFER_BYTES_KEPT) buffer_release(buffers[i]);
        buffer_clear(buffers[i]);
    }
    c->count = c->arguments_count = 0;
    c->consumed = 0;
    c->fell_back = c->is_used = false;
}

void redis_call_release(struct redis_call *c)
{
    if (c->session) c->executor->free(c->session);
    buffer_release(&c->arguments);
    buffer_release(&c->commands);
    buffer_release(&c->replies);
    buffer_release(&c->refusals);
}
