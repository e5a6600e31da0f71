/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/change.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

static const struct {
    enum member member;
    const char *name;
    enum json_kind kind;
} members[] = {
    { MEMBER_NAME, "name", JSON_KIND_TEXT },
    { MEMBER_NAME_BASE64, "name_base64", JSON_KIND_TEXT },
    { MEMBER_VALUE, "value", JSON_KIND_INTEGER },
    { MEMBER_DELTA, "delta", JSON_KIND_INTEGER },
    { MEMBER_LOWER, "lower", JSON_KIND_INTEGER },
    { MEMBER_UPPER, "upper", JSON_KIND_INTEGER },
    { MEMBER_SATURATE, "saturate", JSON_KIND_BOOLEAN },
    { MEMBER_TTL_MS, "ttl_ms", JSON_KIND_INTEGER },
    { MEMBER_ONLY_NEW, "only_new", JSON_KIND_BOOLEAN },
    { MEMBER_ID, "id", JSON_KIND_TEXT },
};
#define MEMBERS_COUNT (sizeof members / sizeof *members)

/* Always false. */
static bool fail(struct request_body *args, const char *format, ...) __attribute__((format(printf, 2, 3)));
static bool fail(struct request_body *args, const char *format, ...)
{
    va_list values;
    va_start(values, format);
    vsnprintf(args->error, sizeof args->error, format, values);
    va_end(values);
    return false;
}

static bool fail_unknown(struct request_body *args, struct bytes key, uint32_t allowed)
{
    char names[128] = "";
    size_t len = 0;
    for (size_t i = 0; i < MEMBERS_COUNT; i++) {
        if (!(allowed & members[i].member)) continue;
        len += (size_t)snprintf(names + len, sizeof names - len, "%s%s", len > 0 ? ", " : "", members[i].name);
    }
    const int shown = key.len < 40 ? (int)key.len : 40;
    return fail(args, "unknown field \"%.*s\"; allowed: %s", shown, (const char *)key.ptr, len > 0 ? names : "none");
}

static bool set_name(struct request_body *args, struct bytes text, bool is_base64)
{
    enum err err = ERR_OK;
    if (args->given & (MEMBER_NAME | MEMBER_NAME_BASE64))
        return fail(args, "name and name_base64 are mutually exclusive");
    if (is_base64)
        err = base64_read(text, args->name.ptr, NAME_BYTES_MAX, &args->name.len);
    else
        err = name_set(&args->name, text);
    if (err == ERR_INVALID) return fail(args, "name_base64 must be padded base64");
    if (err != ERR_OK) return fail(args, "the counter's name is longer than 1,024 bytes");
    return args->name.len > 0 || fail(args, "the counter's name is empty");
}

static bool set_member(struct request_body *args, enum member member, const struct json_field *field)
{
    switch (member) {
    case MEMBER_NAME:
    case MEMBER_NAME_BASE64:
        return set_name(args, field->text, member == MEMBER_NAME_BASE64);
    case MEMBER_ID:
        if (!id_is_valid(field->text)) return fail(args, "an id has 1 to 255 bytes");
        args->id = (struct increment_id){ request_id_of(field->text), true };
        break;
    case MEMBER_DELTA:
        args->delta = field->integer;
        break;
    case MEMBER_VALUE:
        args->value = field->integer;
        break;
    case MEMBER_LOWER:
        args->lower = field->integer;
        break;
    case MEMBER_UPPER:
        args->upper = field->integer;
        break;
    case MEMBER_SATURATE:
        args->saturate = field->integer;
        break;
    case MEMBER_ONLY_NEW:
        args->only_new = field->integer;
        break;
    case MEMBER_TTL_MS:
        args->ttl_ms = field->integer;
        if (args->ttl_ms >= 1 && args->ttl_ms <= TTL_MS_MAX) break;
        return fail(args, "ttl_ms must be from 1 to %" PRId64, TTL_MS_MAX);
    }
    return true;
}

static bool is_out_of_range(const struct json_field *field)
{
    return field->kind == JSON_KIND_REAL && (field->real <= (double)INT64_MIN || field->real >= -(double)INT64_MIN);
}

static bool read_field(struct request_body *args, const struct json_field *field, uint32_t allowed)
{
    static const char *const wanted[] = {
        [JSON_KIND_INTEGER] = "an integer", [JSON_KIND_TEXT] = "a string", [JSON_KIND_BOOLEAN] = "true or false"
    };
    size_t at = 0;
    while (at < MEMBERS_COUNT &&
           !(allowed & members[at].member && bytes_equal(field->key, bytes_of_text(members[at].name))))
        at++;
    if (at == MEMBERS_COUNT) return fail_unknown(args, field->key, allowed);
    struct json_field converted = { .kind = JSON_KIND_INTEGER };
    if (members[at].kind == JSON_KIND_INTEGER) {
        if (is_out_of_range(field)) return fail(args, "%s must fit a signed 64-bit integer", members[at].name);
        /* JavaScript can send an integer above 2^53 only as a string. */
        if (field->kind == JSON_KIND_TEXT && bytes_to_int64(field->text, &converted.integer) == ERR_OK)
            field = &converted;
    }
    if (field->kind != members[at].kind) return fail(args, "%s must be %s", members[at].name, wanted[members[at].kind]);
    if (!set_member(args, members[at].member, field)) return false;
    args->given |= members[at].member;
    return true;
}

static bool check_id(struct request_body *args)
{
    return !(args->saturate && args->id.is_given) || fail(args, "an id cannot be combined with saturate");
}

bool request_body_default_id(struct request_body *args, struct increment_id id)
{
    if (!(args->given & MEMBER_ID)) args->id = id;
    return check_id(args);
}

bool request_body_parse(const struct json_object *object, uint32_t allowed, struct request_body *ret_args)
{
    struct request_body *args = ret_args;
    args->given = 0;
    args->id.is_given = false;
    args->delta = 1;
    args->lower = INT64_MIN;
    args->upper = INT64_MAX;
    args->saturate = args->only_new = false;
    for (uint32_t i = 0; i < object->count; i++) {
        if (!read_field(args, &object->fields[i], allowed)) return false;
    }
    if (allowed & MEMBER_NAME && !(args->given & (MEMBER_NAME | MEMBER_NAME_BASE64)))
        return fail(args, "the counter's name is missing");
    if (allowed & MEMBER_VALUE && !(args->given & MEMBER_VALUE)) return fail(args, "value is missing");
    if (args->lower > args->upper) return fail(args, "lower must not exceed upper");
    if (args->only_new && !(args->given & MEMBER_TTL_MS)) return fail(args, "only_new requires ttl_ms");
    return check_id(args);
}

struct change request_body_to_change(const struct request_body *args)
{
    const bool is_set = args->given & MEMBER_VALUE, has_ttl = args->given & MEMBER_TTL_MS;
    return (struct change){
        .kind = is_set ? CHANGE_SET : CHANGE_ADD,
        .amount = is_set ? args->value : args->delta,
        .lower = args->lower,
        .upper = args->upper,
        .saturate = args->saturate,
        .ttl = has_ttl  ? TTL_CHANGE_AFTER
               : is_set ? TTL_CHANGE_PERSIST
                        : TTL_CHANGE_KEEP,
        .at_ms = has_ttl ? (uint64_t)args->ttl_ms : 0,
        .ttl_conditions = args->only_new ? IF_NO_TTL : 0,
    };
}

void rejection_write(struct exchange *x, const struct changed *changed)
{
    struct buffer *body = &x->answer->body;
    buffer_text(body, changed->is_rejected ? ",\"rejected\":true" : ",\"rejected\":false");
    if (!changed->is_rejected || changed->after.expires_ms == 0) return;
    const uint64_t now_ms = x->service->ops->wall_us(x->service->server) / 1000;
    const uint64_t expires_ms = changed->after.expires_ms < INT64_MAX ? changed->after.expires_ms : INT64_MAX;
    buffer_printf(body, ",\"retry_after_ms\":%" PRIu64, expires_ms > now_ms ? expires_ms - now_ms : 0);
}
