/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/change.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#define EXACT_REAL_MAX 9007199254740991.0 /* 2^53 - 1 */

static const struct {
    enum member member;
    const char *name;
    enum json_kind kind;
} members[] = {
    { MEMBER_NAME, "name", JSON_KIND_TEXT },          { MEMBER_NAME_BASE64, "name_base64", JSON_KIND_TEXT },
    { MEMBER_VALUE, "value", JSON_KIND_INTEGER },     { MEMBER_DELTA, "delta", JSON_KIND_INTEGER },
    { MEMBER_LOWER, "lower", JSON_KIND_INTEGER },     { MEMBER_UPPER, "upper", JSON_KIND_INTEGER },
    { MEMBER_SATURATE, "saturate", JSON_KIND_TRUTH }, { MEMBER_TTL_MS, "ttl_ms", JSON_KIND_INTEGER },
    { MEMBER_ONLY_NEW, "only_new", JSON_KIND_TRUTH }, { MEMBER_ID, "id", JSON_KIND_TEXT },
};
#define MEMBERS_COUNT (sizeof members / sizeof *members)

/* Always false. */
static bool fail(struct wish *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
static bool fail(struct wish *w, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(w->wrong, sizeof w->wrong, format, args);
    va_end(args);
    return false;
}

static bool fail_unknown(struct wish *w, struct bytes key, uint32_t allowed)
{
    char names[128] = "";
    size_t len = 0;
    for (size_t i = 0; i < MEMBERS_COUNT; i++) {
        if (!(allowed & members[i].member)) continue;
        len += (size_t)snprintf(names + len, sizeof names - len, "%s%s", len > 0 ? ", " : "", members[i].name);
    }
    const int shown = key.len < 40 ? (int)key.len : 40;
    return fail(w, "unknown field \"%.*s\"; allowed: %s", shown, (const char *)key.ptr, len > 0 ? names : "none");
}

static bool set_name(struct wish *w, struct bytes text, bool is_base64)
{
    enum err err = ERR_OK;
    if (w->given & (MEMBER_NAME | MEMBER_NAME_BASE64)) return fail(w, "name and name_base64 are mutually exclusive");
    if (is_base64)
        err = base64_read(text, w->name.ptr, NAME_BYTES_MAX, &w->name.len);
    else
        err = name_set(&w->name, text);
    if (err == ERR_INVALID) return fail(w, "name_base64 must be padded base64");
    if (err != ERR_OK) return fail(w, "the counter's name is longer than 1,024 bytes");
    return w->name.len > 0 || fail(w, "the counter's name is empty");
}

static bool set_member(struct wish *w, enum member member, const struct json_field *field)
{
    switch (member) {
    case MEMBER_NAME:
    case MEMBER_NAME_BASE64:
        return set_name(w, field->text, member == MEMBER_NAME_BASE64);
    case MEMBER_ID:
        if (!id_is_valid(field->text)) return fail(w, "an id has 1 to 255 bytes");
        w->id = (struct increment_id){ request_id_of(field->text), ID_REQUIRED };
        break;
    case MEMBER_DELTA:
        w->delta = field->integer;
        break;
    case MEMBER_VALUE:
        w->value = field->integer;
        break;
    case MEMBER_LOWER:
        w->lower = field->integer;
        break;
    case MEMBER_UPPER:
        w->upper = field->integer;
        break;
    case MEMBER_SATURATE:
        w->saturate = field->integer;
        break;
    case MEMBER_ONLY_NEW:
        w->only_new = field->integer;
        break;
    case MEMBER_TTL_MS:
        w->ttl_ms = field->integer;
        if (w->ttl_ms >= 1 && w->ttl_ms <= TTL_MS_MAX) break;
        return fail(w, "ttl_ms must be from 1 to %" PRId64, TTL_MS_MAX);
    }
    return true;
}

static bool is_inexact_real(const struct json_field *field)
{
    return field->kind == JSON_KIND_REAL && (field->real < -EXACT_REAL_MAX || field->real > EXACT_REAL_MAX);
}

/* JavaScript can send an integer above 2^53 only as a string, and other languages write a whole float as 1.0. */
static bool convert_to_integer(const struct json_field *field, int64_t *ret_integer)
{
    if (field->kind == JSON_KIND_TEXT) return bytes_to_int64(field->text, ret_integer) == ERR_OK;
    if (field->kind != JSON_KIND_REAL || is_inexact_real(field)) return false;
    if (field->real != (double)(int64_t)field->real) return false;
    *ret_integer = (int64_t)field->real;
    return true;
}

static bool read_field(struct wish *w, const struct json_field *field, uint32_t allowed)
{
    static const char *const wanted[] = {
        [JSON_KIND_INTEGER] = "an integer", [JSON_KIND_TEXT] = "a string", [JSON_KIND_TRUTH] = "true or false"
    };
    size_t at = 0;
    while (at < MEMBERS_COUNT &&
           !(allowed & members[at].member && bytes_equal(field->key, bytes_of_text(members[at].name))))
        at++;
    if (at == MEMBERS_COUNT) return fail_unknown(w, field->key, allowed);
    struct json_field converted = { .kind = JSON_KIND_INTEGER };
    if (members[at].kind == JSON_KIND_INTEGER) {
        if (is_inexact_real(field))
            return fail(w, "%s must be written without a point or an exponent from 2^53 on", members[at].name);
        if (convert_to_integer(field, &converted.integer)) field = &converted;
    }
    if (field->kind != members[at].kind) return fail(w, "%s must be %s", members[at].name, wanted[members[at].kind]);
    if (!set_member(w, members[at].member, field)) return false;
    w->given |= members[at].member;
    return true;
}

static bool check_id(struct wish *w)
{
    return !(w->saturate && w->id.use == ID_REQUIRED) || fail(w, "an id cannot be combined with saturate");
}

bool wish_default_id(struct wish *wish, struct increment_id id)
{
    if (!(wish->given & MEMBER_ID)) wish->id = id;
    return check_id(wish);
}

bool wish_read(const struct json_object *object, uint32_t allowed, struct wish *ret_wish)
{
    struct wish *w = ret_wish;
    w->given = 0;
    w->id.use = ID_NONE;
    w->delta = 1;
    w->lower = INT64_MIN;
    w->upper = INT64_MAX;
    w->saturate = w->only_new = false;
    for (uint32_t i = 0; i < object->count; i++) {
        if (!read_field(w, &object->fields[i], allowed)) return false;
    }
    if (allowed & MEMBER_NAME && !(w->given & (MEMBER_NAME | MEMBER_NAME_BASE64)))
        return fail(w, "the counter's name is missing");
    if (allowed & MEMBER_VALUE && !(w->given & MEMBER_VALUE)) return fail(w, "value is missing");
    if (w->lower > w->upper) return fail(w, "lower must not exceed upper");
    if (w->only_new && !(w->given & MEMBER_TTL_MS)) return fail(w, "only_new requires ttl_ms");
    return check_id(w);
}

struct change wish_change(const struct wish *wish)
{
    const bool is_set = wish->given & MEMBER_VALUE, is_mortal = wish->given & MEMBER_TTL_MS;
    return (struct change){
        .kind = is_set ? CHANGE_SET : CHANGE_ADD,
        .amount = is_set ? wish->value : wish->delta,
        .lower = wish->lower,
        .upper = wish->upper,
        .saturate = wish->saturate,
        .life = is_mortal ? LIFE_LASTS
                : is_set  ? LIFE_FOREVER
                          : LIFE_KEEP,
        .at_ms = is_mortal ? (uint64_t)wish->ttl_ms : 0,
        .life_conditions = wish->only_new ? IF_IMMORTAL : 0,
    };
}
