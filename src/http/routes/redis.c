/* SPDX-License-Identifier: Apache-2.0 */
/* POST /v1/redis, /v1/redis/pipeline and /v1/redis/multi-exec: Redis commands as JSON arrays, in the format of
 * Upstash's REST API. The whole body is parsed before any command runs. Clients put unrelated calls into one
 * pipeline, so there an invalid command fails alone. */
#include "base/alloc.h"
#include "http/redis_error.h"

#define SLICE_BYTES (192u << 10) /* of JSON, written before other clients are served; a multiple of 3, for base64 */
#define DEPTH_MAX 160u           /* of arrays; more than a script may return inside a transaction */
#define COMMANDS_MAX 100000u
/* The RESP parser closes its session beyond these. The first applies to the whole body, which bounds its memory. */
#define WORDS_MAX (1u << 20)
#define WORD_BYTES_MAX (1u << 20)

/* Why a command is refused. The first values are those of enum json_value. */
enum { ACCEPTED = JSON_VALUE_TEXT, NOT_COMMAND = JSON_VALUE_MALFORMED + 1, TOO_LONG, NEEDS_CONNECTION };
static const char *const refusals[] = {
    [JSON_VALUE_NOT_UTF8] = "ERR an argument is not valid UTF-8, or has half a surrogate pair",
    [JSON_VALUE_NULL] = "ERR null args are not supported", /* as in Upstash */
    [JSON_VALUE_NESTED] = "ERR an argument is an array or object; send it as a string",
    [NOT_COMMAND] = "ERR a command must be an array with a name, as in [\"INCR\",\"key\"]",
    [TOO_LONG] = "ERR an argument has a fixed limit of 1 MiB",
    [NEEDS_CONNECTION] = "ERR this command needs a connection, so it is not available over HTTP",
};

struct parse {
    struct exchange *x;
    struct reader r;
    struct buffer store; /* for json_take_value */
    uint32_t words;
    bool is_pipeline;
    uint8_t refusal; /* of the current command */
};

/* --- Requests. The functions return false after answering. --- */

static bool refuse_syntax(struct parse *p, const char *expected)
{
    const size_t offset = p->x->request->body.len - reader_left(&p->r);
    return exchange_refuse(p->x, "ERR invalid body at byte %zu: expected %s", offset, expected);
}

/* Without a command such as MULTI, SELECT or AUTH, the others would do something that the client did not ask for. */
static bool can_fail_alone(struct bytes name)
{
    static const char *const names[] = { "asking",       "client",      "monitor",     "psubscribe",
                                         "punsubscribe", "quipu.local", "readonly",    "readwrite",
                                         "shutdown",     "subscribe",   "unsubscribe", "unwatch" };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (bytes_equal_folded(name, names[i])) return true;
    }
    return false;
}

static bool check_name(struct parse *p, struct bytes name)
{
    if (!p->x->service->site->executor->needs_connection(name)) return true;
    p->refusal = NEEDS_CONNECTION;
    if (p->is_pipeline && can_fail_alone(name)) return true;
    return exchange_refuse(
        p->x,
        "ERR %.*s needs a connection, so it is not available over HTTP; nothing has run (see /multi-exec, ?db= "
        "and ?consistency=)",
        (int)name.len, (const char *)name.ptr);
}

static bool read_word(struct parse *p, bool is_name)
{
    struct bytes text;
    const enum json_value value = json_take_value(&p->r, &p->store, &text);
    if (!exchange_succeeded(p->x, buffer_end(&p->store))) return false;
    if (value == JSON_VALUE_MALFORMED) return refuse_syntax(p, "a JSON value");
    if (++p->words > WORDS_MAX) return exchange_refuse(p->x, "ERR the body has more than 1,048,576 arguments");
    if (p->refusal == ACCEPTED) p->refusal = (uint8_t)value;
    if (p->refusal == ACCEPTED && text.len > WORD_BYTES_MAX) p->refusal = TOO_LONG;
    if (p->refusal != ACCEPTED) return true;
    redis_call_add(p->x->call, text);
    return !is_name || check_name(p, text);
}

static bool read_command(struct parse *p)
{
    struct redis_call *call = p->x->call;
    p->refusal = NOT_COMMAND;
    if (!json_take(&p->r, '[')) {
        if (!read_word(p, false)) return false;
    } else if (!json_take(&p->r, ']')) {
        p->refusal = ACCEPTED;
        for (bool is_name = true; is_name || json_take(&p->r, ','); is_name = false) {
            if (!read_word(p, is_name)) return false;
        }
        if (!json_take(&p->r, ']')) return refuse_syntax(p, "a comma or ]");
    }
    (p->refusal == ACCEPTED ? redis_call_end_command : redis_call_cancel_command)(call);
    if (!p->is_pipeline) return p->refusal == ACCEPTED || exchange_fail(p->x, FAULT_INVALID, refusals[p->refusal]);
    buffer_u8(&call->refusals, p->refusal);
    return exchange_succeeded(p->x, buffer_end(&call->refusals));
}

static bool read_commands(struct parse *p)
{
    if (!json_take(&p->r, '[')) return refuse_syntax(p, "an array of commands, as in [[\"INCR\",\"key\"]]");
    uint32_t count = 0;
    do {
        if (++count > COMMANDS_MAX) return exchange_refuse(p->x, "ERR the body has more than 100,000 commands");
        if (!read_command(p)) return false;
    } while (json_take(&p->r, ','));
    return json_take(&p->r, ']') || refuse_syntax(p, "a comma or ]");
}

static bool read_body(struct exchange *x, bool (*read)(struct parse *p), bool is_pipeline)
{
    if (!exchange_forbid_key(x, "ERR a Redis command")) return false;
    struct parse p = { x, reader_of(x->request->body), .is_pipeline = is_pipeline };
    const bool is_read = read(&p) && (json_is_at_end(&p.r) || refuse_syntax(&p, "the end of the body"));
    buffer_release(&p.store);
    return is_read;
}

/* --- Responses --- */

/* Writes replies as JSON, in slices. A reply becomes {"result":…} or {"error":…}. */
struct conversion {
    struct bytes replies, rest; /* all of them, and those that are left */
    struct bytes text;          /* the rest of the string that is being written */
    bool is_base64, is_member;  /* of that string; a member is followed by a brace */
    bool has_dropped;           /* the long replies */
    uint32_t count;             /* of the replies, which form an array; 0 for a single reply */
    uint32_t depth;             /* how many arrays are open */
    int64_t left[DEPTH_MAX];    /* the elements that each open array lacks */
};

/* After a complete value: closes the arrays and replies that end with it. */
static void end_value(struct conversion *c, struct buffer *out)
{
    while (c->depth > 0 && --c->left[c->depth - 1] == 0) {
        buffer_u8(out, ']');
        if (--c->depth == (c->count > 0)) buffer_u8(out, '}');
    }
    if (c->depth > 0) buffer_u8(out, ',');
}

static void convert_text(struct conversion *c, struct buffer *out)
{
    const size_t len = c->text.len < SLICE_BYTES ? c->text.len : SLICE_BYTES;
    if (c->is_base64) base64_write(out, bytes_of(c->text.ptr, len));
    c->text = bytes_after(c->text, c->is_base64 ? len : json_escape(out, c->text, len));
    if (c->text.len > 0) return;
    buffer_text(out, c->is_member ? "\"}" : "\"");
    end_value(c, out);
}

static struct redis_value next_value(const struct redis_call *call, struct conversion *c)
{
    const uint8_t refusal =
        c->depth == 1 && call->refusals.len > 0 ? call->refusals.ptr[c->count - c->left[0]] : ACCEPTED;
    if (refusal == ACCEPTED) return redis_value_take(&c->rest);
    return (struct redis_value){ REDIS_ERROR, .text = bytes_of_text(refusals[refusal]) };
}

static void convert_value(struct exchange *x, struct conversion *c)
{
    struct buffer *out = &x->answer->body;
    const struct redis_value value = next_value(x->call, c);
    const bool is_reply = c->depth == (c->count > 0), is_error = value.kind == REDIS_ERROR;
    if (is_reply || is_error) buffer_text(out, is_error ? "{\"error\":" : "{\"result\":");
    if (value.kind == REDIS_ARRAY && value.number > 0) {
        REQUIRE(c->depth < DEPTH_MAX);
        c->left[c->depth++] = value.number;
        buffer_u8(out, '[');
    } else if (is_error || value.kind == REDIS_STATUS || value.kind == REDIS_STRING) {
        /* Clients decode every string but a whole result of OK. */
        const bool is_ok = is_reply && value.kind == REDIS_STATUS && bytes_equal(value.text, bytes_of_text("OK"));
        c->is_base64 = x->request->wants_base64 && !is_error && !is_ok;
        c->is_member = is_reply || is_error;
        c->text = value.text;
        buffer_u8(out, '"');
        convert_text(c, out);
    } else {
        buffer_bytes(out, value.kind == REDIS_INTEGER ? value.text
                                                      : bytes_of_text(value.kind == REDIS_ARRAY ? "[]" : "null"));
        if (is_reply) buffer_u8(out, '}');
        end_value(c, out);
    }
}

static void convert_begin(struct exchange *x, struct conversion *c, struct bytes replies)
{
    c->replies = c->rest = replies;
    c->text.len = 0;
    c->depth = c->count > 0;
    c->left[0] = c->count;
    if (c->count > 0) buffer_u8(&x->answer->body, '[');
}

static void convert_slice(struct exchange *x)
{
    struct conversion *c = x->task->state;
    struct buffer *out = &x->answer->body;
    bool has_more = true;
    for (const size_t start = out->len; has_more && out->len - start < SLICE_BYTES && !out->failed;) {
        if (c->text.len > 0)
            convert_text(c, out);
        else
            convert_value(x, c);
        has_more = c->text.len > 0 || c->depth > 0;
    }
    if (out->failed || out->cap + x->call->replies.cap > x->call->room_bytes) { /* rule (4) of redis_call.h */
        buffer_release(out);
        if (!c->has_dropped) redis_call_drop_long(x->call, c->replies);
        struct bytes replies = buffer_view(&x->call->replies);
        if (c->has_dropped || x->call->replies.failed) {
            redis_error_answer_lost(x);
            return;
        }
        if (c->count == 0 && replies.ptr[0] == '-') {
            redis_error_answer(x, redis_value_take(&replies).text);
            return;
        }
        convert_begin(x, c, replies);
        has_more = c->has_dropped = true;
    }
    if (has_more) exchange_yield(x, convert_slice);
    if (has_more && !x->finish) redis_error_answer_lost(x);
}

static void answer_replies(struct exchange *x, struct bytes replies, uint32_t count)
{
    struct conversion *c = mem_alloc(sizeof *c);
    if (!c) {
        redis_error_answer_lost(x);
        return;
    }
    c->count = count;
    c->has_dropped = false;
    *x->task = (struct task){ c, .release = mem_free };
    convert_begin(x, c, replies);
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
    if (x->service->shard_table && x->call->count > 0 && are_all_moved(replies, x->call->count))
        redis_error_answer(x, redis_value_take(&replies).text);
    else
        answer_replies(x, replies, (uint32_t)x->call->refusals.len);
}

/* The replies are those of MULTI, of queueing each command, and of EXEC. */
static void finish_transaction(struct exchange *x)
{
    const uint32_t count = x->call->count - 2;
    struct bytes rest = buffer_view(&x->call->replies);
    if (redis_value_take(&rest).kind == REDIS_ERROR) { /* not expected: without memory, MULTI fails the call */
        redis_error_answer_lost(x);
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
    if (read_body(x, read_command, false)) exchange_call(x, finish_command);
}

void route_redis_pipeline(struct exchange *x)
{
    if (read_body(x, read_commands, true)) exchange_call(x, finish_pipeline);
}

void route_redis_transaction(struct exchange *x)
{
    redis_call_add_text(x->call, "MULTI");
    redis_call_end_command(x->call);
    if (!read_body(x, read_commands, false)) return;
    redis_call_add_text(x->call, "EXEC");
    redis_call_end_command(x->call);
    exchange_call(x, finish_transaction);
}
