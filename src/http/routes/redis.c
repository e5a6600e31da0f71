/* SPDX-License-Identifier: Apache-2.0 */
/* POST /v1/redis, /v1/redis/pipeline and /v1/redis/multi-exec: Redis commands as JSON arrays, in the format of
 * Upstash's REST API. The whole body is validated before any command runs. */
#include "base/alloc.h"
#include "http/redis_error.h"

#include <stdio.h>

#define SLICE_BYTES (128u << 10) /* of replies, converted before other clients are served */
#define DEPTH_MAX 160u           /* of arrays; more than a script may return inside a transaction */

/* --- Requests. The functions return false after answering. --- */

static bool refuse(struct exchange *x, const char *detail)
{
    answer_fail(x->answer, FAULT_INVALID, detail);
    return false;
}

static bool refuse_syntax(struct exchange *x, const struct reader *r, const char *expected)
{
    const size_t offset = x->request->body.len - reader_left(r);
    char detail[128];
    snprintf(detail, sizeof detail, "ERR invalid body at byte %zu: expected %s", offset, expected);
    return refuse(x, detail);
}

static bool check_name(struct exchange *x, struct bytes name)
{
    char detail[160];
    if (!x->service->site->executor->needs_connection(name)) return true;
    snprintf(detail, sizeof detail,
             "ERR %.*s needs a connection, so it is not available over HTTP; nothing has run (see /multi-exec, ?db= "
             "and ?consistency=)",
             (int)name.len, (const char *)name.ptr);
    return refuse(x, detail);
}

static bool read_argument(struct exchange *x, struct reader *r, bool is_name)
{
    struct bytes text;
    json_t *root;
    const enum err err = json_take_scalar(r, &text, &root);
    if (err == ERR_INVALID) return refuse_syntax(x, r, is_name ? "a command name" : "a string, number or boolean");
    if (!exchange_succeeded(x, err)) return false;
    const bool is_allowed = !is_name || check_name(x, text);
    if (is_allowed) redis_call_add(x->call, text);
    json_decref(root);
    return is_allowed;
}

static bool read_command(struct exchange *x, struct reader *r)
{
    if (!json_take(r, '[')) return refuse_syntax(x, r, "a command, as in [\"INCR\",\"key\"]");
    bool is_name = true;
    do {
        if (!read_argument(x, r, is_name)) return false;
        is_name = false;
    } while (json_take(r, ','));
    redis_call_end_command(x->call);
    return json_take(r, ']') || refuse_syntax(x, r, "a comma or ]");
}

static bool read_commands(struct exchange *x, struct reader *r)
{
    if (!json_take(r, '[')) return refuse_syntax(x, r, "an array of commands, as in [[\"INCR\",\"key\"]]");
    uint32_t count = 0;
    do {
        if (++count > JSON_ITEMS_MAX) return refuse(x, "ERR the body has more than 10,000 commands");
        if (!read_command(x, r)) return false;
    } while (json_take(r, ','));
    return json_take(r, ']') || refuse_syntax(x, r, "a comma or ]");
}

static bool read_body(struct exchange *x, bool (*read)(struct exchange *x, struct reader *r))
{
    struct reader r = reader_of(x->request->body);
    return read(x, &r) && (json_is_at_end(&r) || refuse_syntax(x, &r, "the end of the body"));
}

/* --- Responses --- */

/* Writes replies as JSON, in slices. A reply becomes {"result":…} or {"error":…}. */
struct conversion {
    struct bytes rest;       /* of the call's replies */
    uint32_t depth;          /* how many arrays are open */
    uint32_t reply_depth;    /* the depth of the replies: 1 if they form an array, otherwise 0 */
    int64_t left[DEPTH_MAX]; /* the elements that each open array lacks */
};

/* Clients decode every string but a whole result of OK. */
static void write_string(struct exchange *x, const struct redis_value *value, bool is_reply)
{
    struct buffer *out = &x->answer->body;
    const bool is_ok = is_reply && value->kind == REDIS_STATUS && bytes_equal(value->text, bytes_of_text("OK"));
    if (!x->request->wants_base64 || is_ok) {
        json_write_text(out, value->text);
        return;
    }
    buffer_u8(out, '"');
    base64_write(out, value->text);
    buffer_u8(out, '"');
}

/* After a complete value: closes the arrays and replies that end with it. */
static void end_value(struct conversion *c, struct buffer *out)
{
    while (c->depth > 0 && --c->left[c->depth - 1] == 0) {
        buffer_u8(out, ']');
        if (--c->depth == c->reply_depth) buffer_u8(out, '}');
    }
    if (c->depth > 0) buffer_u8(out, ',');
}

static void convert_value(struct exchange *x, struct conversion *c)
{
    struct buffer *out = &x->answer->body;
    const struct redis_value value = redis_value_take(&c->rest);
    const bool is_reply = c->depth == c->reply_depth, is_error = value.kind == REDIS_ERROR;
    if (is_reply || is_error) buffer_text(out, is_error ? "{\"error\":" : "{\"result\":");
    if (value.kind == REDIS_ARRAY && value.number > 0) {
        REQUIRE(c->depth < DEPTH_MAX);
        c->left[c->depth++] = value.number;
        buffer_u8(out, '[');
        return;
    }
    if (value.kind == REDIS_INTEGER)
        buffer_bytes(out, value.text);
    else if (value.kind == REDIS_ARRAY || value.kind == REDIS_NULL)
        buffer_text(out, value.kind == REDIS_ARRAY ? "[]" : "null");
    else if (is_error)
        json_write_text(out, value.text);
    else
        write_string(x, &value, is_reply);
    if (is_reply || is_error) buffer_u8(out, '}');
    end_value(c, out);
}

/* The commands have run, so an error response would be false. Without memory, the connection is closed instead. */
static void lose_response(struct exchange *x)
{
    x->answer->body.failed = true;
}

static void convert_slice(struct exchange *x)
{
    struct conversion *c = x->task->state;
    const size_t start = c->rest.len;
    while (c->rest.len > 0 && start - c->rest.len < SLICE_BYTES) convert_value(x, c);
    if (c->rest.len == 0) return;
    exchange_yield(x, convert_slice);
    if (!x->finish) lose_response(x);
}

/* count: of the replies, which form an array; 0 for a single reply. */
static void answer_replies(struct exchange *x, struct bytes replies, uint32_t count)
{
    struct conversion *c = mem_alloc(sizeof *c);
    if (!c) {
        lose_response(x);
        return;
    }
    c->rest = replies;
    c->depth = c->reply_depth = count > 0;
    c->left[0] = count;
    *x->task = (struct task){ c, .release = mem_free };
    if (count > 0) buffer_u8(&x->answer->body, '[');
    exchange_ignore_key(x);
    convert_slice(x);
}

/* Whether the next `count` replies all redirect to the same shard. The request can then be repeated there. */
static bool are_all_moved(struct bytes replies, uint32_t count)
{
    struct bytes first = { 0 };
    for (uint32_t i = 0; i < count; i++) {
        const struct redis_value value = redis_value_take(&replies);
        const struct bytes node = value.kind == REDIS_ERROR ? redis_error_moved_to(value.text) : bytes_of(NULL, 0);
        if (i == 0) first = node;
        if (node.len == 0 || !bytes_equal(node, first)) return false;
    }
    return true;
}

static void finish_command(struct exchange *x)
{
    struct bytes rest = buffer_view(&x->call->replies);
    const struct redis_value value = redis_value_take(&rest);
    if (value.kind == REDIS_ERROR)
        redis_error_answer(x, value.text);
    else
        answer_replies(x, buffer_view(&x->call->replies), 0);
}

static void finish_pipeline(struct exchange *x)
{
    struct bytes replies = buffer_view(&x->call->replies);
    if (x->service->shard_table && are_all_moved(replies, x->call->count))
        redis_error_answer(x, redis_value_take(&replies).text);
    else
        answer_replies(x, replies, x->call->count);
}

/* The replies are those of MULTI, of queueing each command, and of EXEC. */
static void finish_transaction(struct exchange *x)
{
    const uint32_t count = x->call->count - 2;
    struct bytes rest = buffer_view(&x->call->replies);
    if (redis_value_take(&rest).kind == REDIS_ERROR) { /* not expected: without memory, MULTI fails the call */
        lose_response(x);
        return;
    }
    const struct bytes queued = rest;
    struct redis_value value = { 0 };
    for (uint32_t i = 0; i <= count && value.kind != REDIS_ERROR; i++) value = redis_value_take(&rest);
    if (value.kind != REDIS_ERROR) {
        REQUIRE(value.kind == REDIS_ARRAY && value.number == count);
        answer_replies(x, rest, count);
    } else if (redis_error_moved_to(value.text).len > 0 && !are_all_moved(queued, count) &&
               x->service->own_slots != OWN_SLOTS_MOVED) {
        answer_fail(x->answer, FAULT_CROSS_SHARD,
                    "CROSSSLOT the commands do not all belong to one shard; give each a key with the same {hash tag}");
    } else {
        redis_error_answer(x, value.text);
    }
}

/* --- Routes --- */

void route_redis(struct exchange *x)
{
    if (read_body(x, read_command)) exchange_call(x, finish_command);
}

void route_redis_pipeline(struct exchange *x)
{
    if (read_body(x, read_commands)) exchange_call(x, finish_pipeline);
}

void route_redis_transaction(struct exchange *x)
{
    redis_call_add_text(x->call, "MULTI");
    redis_call_end_command(x->call);
    if (!read_body(x, read_commands)) return;
    redis_call_add_text(x->call, "EXEC");
    redis_call_end_command(x->call);
    exchange_call(x, finish_transaction);
}
