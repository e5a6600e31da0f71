/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/key_body.h"

#include "http/query.h"

#include <stdarg.h>
#include <stdio.h>

#define OPTION_FIELDS "ttl_ms, only_new, saturate, id"
#define OPTION_MEMBERS (MEMBER_TTL_MS | MEMBER_ONLY_NEW | MEMBER_SATURATE | MEMBER_ID)

bool key_body_fail(const struct key_body *b, const char *format, ...)
{
    char detail[320];
    const int len = b->list ? snprintf(detail, sizeof detail, "%s[%u]: ", b->list, b->index) : 0;
    va_list args;
    va_start(args, format);
    vsnprintf(detail + len, sizeof detail - (size_t)len, format, args);
    va_end(args);
    return exchange_fail(b->exchange, FAULT_INVALID, detail);
}

bool key_body_check_fields(struct key_body *b, json_t *object, const char *fields)
{
    for (void *at = json_object_iter(object); at; at = json_object_iter_next(object, at)) {
        const char *field = json_object_iter_key(at);
        if (!name_is_listed(bytes_of_text(field), fields))
            return key_body_fail(b, "unknown field \"%.40s\"; allowed: %s", field, fields);
    }
    return true;
}

static bool parse(struct key_body *b)
{
    struct exchange *x = b->exchange;
    const struct bytes body = x->request->body.len > 0 ? x->request->body : bytes_of_text("{}");
    /* Nothing that is copied is longer than its JSON. */
    if (!exchange_succeeded(x, buffer_reserve(&b->copies, body.len) ? ERR_OK : ERR_NOMEM)) return false;
    b->root = exchange_read_tree(x, body, true);
    return b->root && (json_is_object(b->root) || key_body_fail(b, "the body must be a JSON object"));
}

/* Undoes the quoting of a whole number such as 6e4, which the counter routes accept. */
static void restore_integer(struct json_field *field)
{
    decimal number;
    if (field->kind != JSON_KIND_TEXT || decimal_parse(field->text, &number) != ERR_OK || decimal_fraction(number))
        return;
    field->kind = JSON_KIND_INTEGER;
    field->integer = decimal_whole(number);
}

bool key_body_read(struct exchange *x, const char *fields, struct key_body *ret_body)
{
    struct key_body *b = ret_body;
    struct json_object all, options = { 0 };
    *b = (struct key_body){ .exchange = x };
    if (!parse(b) || !key_body_check_fields(b, b->root, fields)) return false;
    REQUIRE(json_read_object(b->root, &all) == ERR_OK);
    for (struct json_field *field = all.fields; field < all.fields + all.count; field++) {
        if (name_is_listed(field->key, "ttl_ms")) restore_integer(field);
        if (name_is_listed(field->key, OPTION_FIELDS)) options.fields[options.count++] = *field;
    }
    return request_body_parse(&options, OPTION_MEMBERS, &b->options) || key_body_fail(b, "%s", b->options.error);
}

void key_body_release(struct key_body *b)
{
    json_decref(b->root);
    buffer_release(&b->copies);
}

static uint8_t *next_copy(struct key_body *b, size_t len)
{
    REQUIRE(len <= b->copies.cap - b->copies.len);
    b->copies.len += len;
    return b->copies.ptr + b->copies.len - len;
}

bool key_body_scalar(struct key_body *b, const json_t *scalar, const char *what, struct bytes *ret_bytes)
{
    if (json_is_string(scalar)) {
        *ret_bytes = bytes_of(json_string_value(scalar), json_string_length(scalar));
        return true;
    }
    if (!json_is_integer(scalar)) return key_body_fail(b, "%s must be a string or a number", what);
    char room[INT128_TEXT_BYTES];
    const struct bytes digits = bytes_of_text(int128_text(json_integer_value(scalar), room));
    *ret_bytes = bytes_of(memcpy(next_copy(b, digits.len), digits.ptr, digits.len), digits.len);
    return true;
}

bool key_body_bytes(struct key_body *b, const json_t *object, const char *field, struct bytes *ret_bytes)
{
    char encoded_field[32];
    snprintf(encoded_field, sizeof encoded_field, "%s_base64", field);
    const json_t *plain = json_object_get(object, field), *encoded = json_object_get(object, encoded_field);
    *ret_bytes = bytes_of(NULL, 0);
    if (plain && encoded) return key_body_fail(b, "%s and %s are mutually exclusive", field, encoded_field);
    if (!encoded) return !plain || key_body_scalar(b, plain, field, ret_bytes);
    const struct bytes text = bytes_of(json_string_value(encoded), json_string_length(encoded));
    uint8_t *decoded = next_copy(b, text.len);
    size_t len;
    if (!json_is_string(encoded) || base64_read(text, decoded, text.len, &len) != ERR_OK)
        return key_body_fail(b, "%s must be padded base64", encoded_field);
    *ret_bytes = bytes_of(decoded, len);
    return true;
}

bool key_body_decimal(struct key_body *b, const char *field, decimal *number)
{
    const json_t *scalar = json_object_get(b->root, field);
    struct bytes text = { 0 };
    if (!scalar) return true;
    if (!key_body_scalar(b, scalar, field, &text)) return false;
    return decimal_parse(text, number) == ERR_OK ||
           key_body_fail(b, "%s must be a number such as 0.25, whose whole part fits a signed 64-bit integer", field);
}

bool key_body_type(struct key_body *b, data_types allowed, enum data_type *ret_type)
{
    const json_t *name = json_object_get(b->root, "type");
    if (data_type_parse(bytes_of(json_string_value(name), json_string_length(name)), ret_type) &&
        data_types_have(allowed, *ret_type))
        return true;
    struct buffer names = { 0 };
    data_types_write(&names, allowed);
    buffer_u8(&names, '\0');
    (void)key_body_fail(b, "type must be one of %s", names.failed ? "the collection types" : (const char *)names.ptr);
    buffer_release(&names);
    return false;
}
