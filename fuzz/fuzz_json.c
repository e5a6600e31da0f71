/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the JSON readers, and each writer with its reader. jansson must agree on whatever the other readers
 * accept, and written values must round-trip. */
#include "http/json.h"
#include "http/query.h"

#include "fuzz/harness.h"

#include <stdlib.h>

static void require_same_object(const struct json_object *a, const struct json_object *b)
{
    REQUIRE(a->count == b->count);
    for (uint32_t i = 0; i < a->count; i++) {
        REQUIRE(bytes_equal(a->fields[i].key, b->fields[i].key));
        REQUIRE(a->fields[i].kind == b->fields[i].kind);
        REQUIRE(a->fields[i].integer == b->fields[i].integer);
        REQUIRE(bytes_equal(a->fields[i].text, b->fields[i].text));
    }
}

static void check_body(struct bytes body)
{
    struct json_object plain, slow;
    json_t *root = NULL, *again = NULL;
    const char *detail = NULL;
    bool is_plain = json_read_plain(body, &plain);
    enum err err = json_read_tree(body, &root, &detail);
    REQUIRE(err == ERR_OK || (err == ERR_INVALID && detail && !is_plain));
    if (err != ERR_OK) return;
    bool is_object = json_read_object(root, &slow) == ERR_OK;
    REQUIRE(is_object || !is_plain);
    if (is_plain) require_same_object(&plain, &slow);
    char *text = json_dumps(root, JSON_ENCODE_ANY | JSON_COMPACT);
    REQUIRE(text);
    REQUIRE(json_read_tree(bytes_of_text(text), &again, &detail) == ERR_OK);
    REQUIRE(json_equal(root, again));
    free(text);
    json_decref(again);
    json_decref(root);
}

static void check_batch(struct bytes body, bool quotes_reals)
{
    struct json_batch batch = { 0 };
    struct buffer exact = { 0 };
    json_t *root = NULL;
    if (json_batch_read(&batch, body, quotes_reals) == ERR_OK) {
        const char *detail;
        (quotes_reals ? json_quote_reals : json_rewrite_integers)(body, &exact);
        REQUIRE(json_read_tree(exact.len > 0 ? buffer_view(&exact) : body, &root, &detail) == ERR_OK);
        REQUIRE(json_is_array(root) && json_array_size(root) == batch.count);
    }
    for (size_t at = 0; at < json_array_size(root); at++) {
        struct json_object fast, slow;
        json_batch_get(&batch, at, &fast);
        REQUIRE(json_read_object(json_array_get(root, at), &slow) == ERR_OK);
        require_same_object(&fast, &slow);
    }
    json_decref(root);
    buffer_release(&exact);
    json_batch_release(&batch);
}

/* Quoting changes nothing but the numbers that jansson would round, and the digits stay. */
static void require_quoted(json_t *plain, json_t *quoted)
{
    if (json_is_number(plain) && json_is_string(quoted)) {
        json_t *again = json_loads(json_string_value(quoted), JSON_DECODE_ANY, NULL);
        REQUIRE(json_equal(plain, again));
        json_decref(again);
        return;
    }
    REQUIRE(json_typeof(plain) == json_typeof(quoted) && !json_is_real(quoted));
    REQUIRE(json_array_size(plain) == json_array_size(quoted) && json_object_size(plain) == json_object_size(quoted));
    for (size_t i = 0; i < json_array_size(plain); i++)
        require_quoted(json_array_get(plain, i), json_array_get(quoted, i));
    for (void *at = json_object_iter(plain); at; at = json_object_iter_next(plain, at))
        require_quoted(json_object_iter_value(at), json_object_get(quoted, json_object_iter_key(at)));
    REQUIRE(json_is_array(plain) || json_is_object(plain) || json_equal(plain, quoted));
}

/* Only reals have changed, each into an integer that jansson would have rounded to that real. */
static void require_rewritten(json_t *plain, json_t *rewritten)
{
    if (json_is_real(plain) && json_is_integer(rewritten)) {
        REQUIRE(json_real_value(plain) == (double)json_integer_value(rewritten));
        return;
    }
    REQUIRE(json_typeof(plain) == json_typeof(rewritten) && json_array_size(plain) == json_array_size(rewritten));
    for (size_t i = 0; i < json_array_size(plain); i++)
        require_rewritten(json_array_get(plain, i), json_array_get(rewritten, i));
    for (void *at = json_object_iter(plain); at; at = json_object_iter_next(plain, at))
        require_rewritten(json_object_iter_value(at), json_object_get(rewritten, json_object_iter_key(at)));
    REQUIRE(json_is_array(plain) || json_is_object(plain) || json_equal(plain, rewritten));
}

static void check_integers(struct bytes body)
{
    struct buffer text = { 0 };
    json_t *plain = NULL, *rewritten = NULL;
    const char *detail;
    char room[INT128_TEXT_BYTES];
    const struct bytes digits = query_integer_digits(body, room);
    REQUIRE(digits.ptr == body.ptr || bytes_to_int64(digits, &(int64_t){ 0 }) == ERR_OK);
    json_rewrite_integers(body, &text);
    const bool is_valid = json_read_tree(body, &plain, &detail) == ERR_OK;
    if (text.len > 0) REQUIRE(is_valid == (json_read_tree(buffer_view(&text), &rewritten, &detail) == ERR_OK));
    if (rewritten) require_rewritten(plain, rewritten);
    json_decref(plain);
    json_decref(rewritten);
    buffer_release(&text);
}

static void check_quoting(struct bytes body)
{
    struct buffer text = { 0 };
    json_t *plain = NULL, *quoted = NULL;
    const char *detail;
    json_quote_reals(body, &text);
    if (json_read_tree(body, &plain, &detail) == ERR_OK) {
        REQUIRE(json_read_tree(buffer_view(&text), &quoted, &detail) == ERR_OK);
        require_quoted(plain, quoted);
    }
    json_decref(plain);
    json_decref(quoted);
    buffer_release(&text);
}

/* jansson must accept any string that we write. Invalid UTF-8 becomes U+FFFD. */
static void check_text(struct bytes text)
{
    struct buffer out = { 0 };
    json_t *root = NULL;
    const char *detail;
    json_write_text(&out, text);
    REQUIRE(buffer_end(&out) == ERR_OK);
    REQUIRE(json_read_tree(buffer_view(&out), &root, &detail) == ERR_OK);
    struct bytes read = bytes_of(json_string_value(root), json_string_length(root));
    REQUIRE(utf8_is_valid(read));
    REQUIRE(bytes_equal(read, text) == utf8_is_valid(text));
    json_decref(root);
    buffer_release(&out);
    json_t *theirs = json_stringn((const char *)text.ptr, text.len);
    REQUIRE((theirs != NULL) == utf8_is_valid(text));
    json_decref(theirs);
}

/* A name round-trips, as text or as base64. */
static void check_name(struct bytes name)
{
    struct buffer out = { 0 };
    json_t *root = NULL;
    const char *detail;
    struct json_object object;
    buffer_u8(&out, '{');
    json_write_name(&out, name);
    buffer_u8(&out, '}');
    REQUIRE(buffer_end(&out) == ERR_OK);
    REQUIRE(json_read_tree(buffer_view(&out), &root, &detail) == ERR_OK);
    REQUIRE(json_read_object(root, &object) == ERR_OK && object.count == 1);
    struct bytes text = object.fields[0].text;
    if (utf8_is_valid(name)) {
        REQUIRE(bytes_equal(text, name));
    } else {
        size_t len = 0;
        uint8_t *bytes = malloc(name.len);
        REQUIRE(bytes);
        REQUIRE(base64_read(text, bytes, name.len, &len) == ERR_OK);
        REQUIRE(bytes_equal(bytes_of(bytes, len), name));
        REQUIRE(base64_read(text, bytes, name.len - 1, &len) == ERR_TOO_LONG);
        free(bytes);
    }
    json_decref(root);
    buffer_release(&out);
}

static size_t digit_bits(uint8_t c)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    const char *at = c ? strchr(digits, c) : NULL;
    return at ? (size_t)(at - digits) : 0;
}

/* The decoded bytes must be the concatenated bits of the digits. */
static void check_base64(struct bytes text)
{
    uint8_t bytes[4096];
    size_t len;
    if (base64_read(text, bytes, sizeof bytes, &len) != ERR_OK) return;
    REQUIRE(text.len % 4 == 0 && len <= text.len / 4 * 3 && len + 2 >= text.len / 4 * 3);
    for (size_t bit = 0; bit < 6 * text.len; bit++) {
        size_t digit = digit_bits(text.ptr[bit / 6]) >> (5 - bit % 6) & 1;
        if (bit < 8 * len)
            REQUIRE(((unsigned)bytes[bit / 8] >> (7 - bit % 8) & 1u) == digit);
        else
            REQUIRE(digit == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = fence_copy(0, bytes_of(data, size));
    check_body(input);
    check_batch(input, false);
    check_batch(input, true);
    check_quoting(input);
    check_integers(input);
    check_text(input);
    if (size > 0) check_name(input);
    check_base64(input);
    return 0;
}
