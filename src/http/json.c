/* SPDX-License-Identifier: Apache-2.0 */
#include "http/json.h"

#include "base/alloc.h"

#include <inttypes.h>
#include <nettle/base64.h>
#include <pthread.h>
#include <stdio.h>
#include <unistr.h>

/* The fast path */

static bool is_space(uint8_t byte)
{
    return byte == ' ' || byte == '\n' || byte == '\r' || byte == '\t';
}

uint8_t json_peek(struct reader *r)
{
    while (r->ptr < r->end && is_space(*r->ptr)) r->ptr++;
    return r->ptr < r->end ? *r->ptr : 0;
}

bool json_take(struct reader *r, uint8_t punctuation)
{
    if (json_peek(r) != punctuation) return false;
    r->ptr++;
    return true;
}

bool json_is_at_end(struct reader *r)
{
    return json_peek(r) == 0 && r->ptr == r->end;
}

/* Printable ASCII without escapes. */
static bool plain_text(struct reader *r, struct bytes *ret_text)
{
    if (!json_take(r, '"')) return false;
    const uint8_t *const start = r->ptr, *const end = r->end, *at = start;
    while (at < end && *at >= ' ' && *at <= '~' && *at != '"' && *at != '\\') at++;
    if (at == end || *at != '"') return false;
    *ret_text = bytes_of(start, (size_t)(at - start));
    r->ptr = at + 1;
    return true;
}

/* The caller checks the next byte: only a comma, a brace or a space may follow the digits. */
static bool plain_integer(struct reader *r, int64_t *ret_integer)
{
    const uint8_t *start = r->ptr;
    if (r->ptr < r->end && *r->ptr == '-') r->ptr++;
    while (r->ptr < r->end && *r->ptr >= '0' && *r->ptr <= '9') r->ptr++;
    return bytes_to_int64(bytes_of(start, (size_t)(r->ptr - start)), ret_integer) == ERR_OK;
}

static bool plain_field(struct reader *r, struct json_field *field)
{
    if (!plain_text(r, &field->key) || !json_take(r, ':')) return false;
    uint8_t next = json_peek(r);
    field->kind = next == '"' ? JSON_KIND_TEXT : JSON_KIND_INTEGER;
    return next == '"' ? plain_text(r, &field->text) : plain_integer(r, &field->integer);
}

static bool has_key(const struct json_object *o, struct bytes key)
{
    for (uint32_t i = 0; i < o->count; i++) {
        if (bytes_equal(o->fields[i].key, key)) return true;
    }
    return false;
}

bool json_read_plain(struct bytes body, struct json_object *ret_object)
{
    struct reader r = reader_of(body);
    ret_object->count = 0;
    if (!json_take(&r, '{')) return false;
    bool more = json_peek(&r) != '}';
    while (more) {
        struct json_field field = { 0 };
        if (ret_object->count == JSON_FIELDS_MAX || !plain_field(&r, &field)) return false;
        if (has_key(ret_object, field.key)) return false;
        ret_object->fields[ret_object->count++] = field;
        more = json_take(&r, ',');
    }
    return json_take(&r, '}') && json_is_at_end(&r);
}

/* jansson */

/* After its opening quote. It does not check the string. */
static void skip_string(struct reader *r)
{
    while (r->ptr < r->end && *r->ptr != '"') r->ptr += *r->ptr == '\\' && r->ptr + 1 < r->end ? 2 : 1;
    if (r->ptr < r->end) r->ptr++;
}

/* jansson recurses for each level and allocates a few hundred bytes per object, so both are bounded first. Brackets in
 * strings are ignored. For malformed JSON the result does not matter, since it is rejected anyway. */
static const char *tree_too_large(struct bytes body)
{
    uint32_t depth = 0, items = 0;
    for (struct reader r = reader_of(body); r.ptr < r.end;) {
        const uint8_t byte = *r.ptr++;
        if (byte == '"') {
            skip_string(&r);
        } else if (byte == '[' || byte == '{') {
            if (++depth > JSON_DEPTH_MAX) return "the body is nested too deeply";
            if (items++ > JSON_ITEMS_MAX) return "the body has more than 10,000 items";
        } else if ((byte == ']' || byte == '}') && depth > 0) {
            depth--;
        }
    }
    return NULL;
}

/* After a failed allocation jansson may report invalid JSON or even succeed, so failures are tracked per thread. */
static _Thread_local bool allocation_failed;

static void *tree_alloc(size_t bytes)
{
    void *memory = mem_alloc(bytes);
    if (!memory) allocation_failed = true;
    return memory;
}

static void set_allocator(void)
{
    json_set_alloc_funcs(tree_alloc, mem_free);
}

static void tree_setup(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    REQUIRE(pthread_once(&once, set_allocator) == 0);
}

json_t *json_new_map(void)
{
    tree_setup();
    return json_object();
}

static const char not_json[] = "the body is not valid JSON";

/* Checks that precede jansson, which ignores a NUL byte after a number. */
static const char *tree_precheck(struct bytes body)
{
    const bool has_nul = body.len > 0 && memchr(body.ptr, '\0', body.len);
    return has_nul ? not_json : tree_too_large(body);
}

static json_t *tree_load(struct bytes body, json_error_t *ret_error)
{
    const size_t bom = body.len >= 3 && memcmp(body.ptr, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    const char *text = body.len > 0 ? (const char *)body.ptr + bom : "";
    return json_loadb(text, body.len - bom, JSON_REJECT_DUPLICATES | JSON_DECODE_ANY | JSON_ALLOW_NUL, ret_error);
}

const char *json_locate_error(struct bytes body, const char *detail, char room[JSON_DETAIL_BYTES])
{
    json_error_t error;
    if (detail != not_json || tree_precheck(body)) return detail;
    json_decref(tree_load(body, &error));
    const bool has_more = json_error_code(&error) == json_error_end_of_input_expected;
    snprintf(room, JSON_DETAIL_BYTES, "%s at line %d, column %d%s", not_json, error.line, error.column,
             has_more ? "; send one value, and a batch as an array" : "");
    return room;
}

enum err json_read_tree(struct bytes body, json_t **ret_root, const char **ret_detail)
{
    tree_setup();
    const char *detail = tree_precheck(body);
    if (detail) {
        *ret_detail = detail;
        return ERR_INVALID;
    }
    json_error_t error;
    allocation_failed = false;
    json_t *root = tree_load(body, &error);
    if (allocation_failed) {
        json_decref(root);
        return ERR_NOMEM;
    }
    if (root) {
        *ret_root = root;
        return ERR_OK;
    }
    switch (json_error_code(&error)) {
    case json_error_duplicate_key:
        *ret_detail = "duplicate field in the body";
        break;
    case json_error_numeric_overflow:
        *ret_detail = "a number is out of range";
        break;
    case json_error_null_byte_in_key: /* valid JSON, but no known key has one */
        *ret_detail = "a field name contains a NUL byte";
        break;
    default:
        *ret_detail = not_json;
        break;
    }
    return ERR_INVALID;
}

enum err json_read_object(json_t *value, struct json_object *ret_object)
{
    if (!json_is_object(value) || json_object_size(value) > JSON_FIELDS_MAX) return ERR_INVALID;
    ret_object->count = 0;
    const char *key;
    size_t key_len;
    json_t *member;
    json_object_keylen_foreach(value, key, key_len, member)
    {
        struct json_field field = { .key = bytes_of(key, key_len), .kind = JSON_KIND_OTHER };
        if (json_is_integer(member)) {
            field.kind = JSON_KIND_INTEGER;
            field.integer = json_integer_value(member);
        } else if (json_is_real(member)) {
            field.kind = JSON_KIND_REAL;
            field.real = json_real_value(member);
        } else if (json_is_string(member)) {
            field.kind = JSON_KIND_TEXT;
            field.text = bytes_of(json_string_value(member), json_string_length(member));
        } else if (json_is_boolean(member)) {
            field.kind = JSON_KIND_BOOLEAN;
            field.integer = json_is_true(member);
        }
        ret_object->fields[ret_object->count++] = field;
    }
    return ERR_OK;
}

/* Exact numbers */

static bool take_byte(struct reader *r, uint8_t byte)
{
    const bool is_next = r->ptr < r->end && *r->ptr == byte;
    r->ptr += is_next;
    return is_next;
}

static bool take_digits(struct reader *r)
{
    const uint8_t *const start = r->ptr;
    while (r->ptr < r->end && *r->ptr >= '0' && *r->ptr <= '9') r->ptr++;
    return r->ptr > start;
}

/* Takes the longest prefix of a number (RFC 8259, 6), and returns whether that is a complete one. */
static bool take_number(struct reader *r)
{
    (void)take_byte(r, '-');
    if (!take_byte(r, '0') && !take_digits(r)) return false;
    if (take_byte(r, '.') && !take_digits(r)) return false;
    if (!take_byte(r, 'e') && !take_byte(r, 'E')) return true;
    (void)(take_byte(r, '+') || take_byte(r, '-'));
    return take_digits(r);
}

void json_quote_reals(struct bytes json, struct buffer *out)
{
    struct reader r;
    for (r = reader_of(json); r.ptr < r.end;) {
        const uint8_t *const start = r.ptr;
        const bool is_number = take_number(&r);
        if (r.ptr == start && *r.ptr++ == '"') skip_string(&r);
        const struct bytes token = bytes_of(start, (size_t)(r.ptr - start));
        int64_t integer;
        const bool quotes = is_number && bytes_to_int64(token, &integer) != ERR_OK;
        if (quotes) buffer_u8(out, '"');
        buffer_bytes(out, token);
        if (quotes) buffer_u8(out, '"');
    }
}

/* The value of "e-12", or 0 for no text. It stops growing where no request has enough digits to make up for it. */
static int64_t exponent_of(struct bytes text)
{
    int64_t exponent = 0;
    for (size_t i = 1; i < text.len && exponent < INT32_MAX; i++) {
        if (text.ptr[i] >= '0') exponent = exponent * 10 + (text.ptr[i] - '0');
    }
    return text.len > 1 && text.ptr[1] == '-' ? -exponent : exponent;
}

/* It works on the digits, because a double would round both large integers and small fractions. */
bool json_parse_integer(struct bytes text, int64_t *ret_integer)
{
    if (text.len == 0) return false;
    struct reader r = reader_of(text);
    if (!take_number(&r) || r.ptr != r.end) return false;
    const bool is_negative = bytes_take_byte(&text, '-');
    const uint128 size_max = (uint128)INT64_MAX + is_negative;
    size_t len = 0; /* up to the exponent */
    while (len < text.len && text.ptr[len] != 'e' && text.ptr[len] != 'E') len++;
    const uint8_t *const point = memchr(text.ptr, '.', len);
    int64_t whole_digits = (point ? point - text.ptr : (int64_t)len) + exponent_of(bytes_after(text, len));
    uint128 size = 0;
    for (size_t i = 0; i < len && size <= size_max; i++) {
        if (text.ptr[i] == '.') continue;
        if (whole_digits-- > 0)
            size = size * 10 + (uint8_t)(text.ptr[i] - '0');
        else if (text.ptr[i] != '0')
            return false;
    }
    for (; whole_digits > 0 && size > 0 && size <= size_max; whole_digits--) size *= 10;
    if (size > size_max) return false;
    *ret_integer = (int64_t)(is_negative ? -(int128)size : (int128)size);
    return true;
}

struct bytes json_integer_digits(struct bytes text, char room[INT128_TEXT_BYTES])
{
    int64_t integer;
    return json_parse_integer(text, &integer) ? bytes_of_text(int128_text(integer, room)) : text;
}

void json_rewrite_integers(struct bytes json, struct buffer *out)
{
    const uint8_t *copied = json.ptr;
    for (struct reader r = reader_of(json); r.ptr < r.end;) {
        const uint8_t *const start = r.ptr;
        const bool is_number = take_number(&r);
        if (r.ptr == start && *r.ptr++ == '"') skip_string(&r);
        const struct bytes token = bytes_of(start, (size_t)(r.ptr - start));
        int64_t integer;
        if (!is_number || bytes_to_int64(token, &integer) == ERR_OK || !json_parse_integer(token, &integer)) continue;
        buffer_bytes(out, bytes_of(copied, (size_t)(start - copied)));
        buffer_printf(out, " %" PRId64 " ", integer); /* without the spaces, the invalid 1.0.5 would become 1.5 */
        copied = r.ptr;
    }
    if (copied != json.ptr) buffer_bytes(out, bytes_after(json, (size_t)(copied - json.ptr)));
}

/* Strings */

/* The length of the first character, or 0 if it is invalid. ASCII needs no call. */
bool utf8_is_valid(struct bytes text)
{
    return text.len == 0 || !u8_check(text.ptr, text.len);
}

static const char hex_digits[] = "0123456789abcdef";

size_t json_plain_len(struct bytes text)
{
    const uint8_t *at = text.ptr;
    size_t len = 0;
    while (len < text.len && at[len] >= ' ' && at[len] <= '~' && at[len] != '"' && at[len] != '\\') len++;
    return len;
}

size_t json_escape(struct buffer *out, struct bytes utf8, size_t len)
{
    size_t at = json_plain_len(bytes_of(utf8.ptr, len)); /* usually all */
    buffer_bytes(out, bytes_of(utf8.ptr, at));
    while (at < len) {
        uint8_t piece[1024], *to = piece;
        while (at < len && to + 6 <= piece + sizeof piece) {
            const uint8_t byte = utf8.ptr[at];
            size_t step = byte < 0x80 ? 1 : utf8_decode(bytes_after(utf8, at), &(uint32_t){ 0 });
            if (step == 0 || byte < 0x20) {
                const uint8_t code[] = { '\\', 'u', '0', '0', '0' + (byte >> 4), (uint8_t)hex_digits[byte & 15] };
                memcpy(to, step == 0 ? (const uint8_t *)"\\ufffd" : code, sizeof code);
                to += sizeof code;
                at++;
                continue;
            }
            if (byte == '"' || byte == '\\') *to++ = '\\';
            for (; step > 0; step--) *to++ = utf8.ptr[at++];
        }
        buffer_bytes(out, bytes_of(piece, (size_t)(to - piece)));
    }
    return at;
}

void json_write_text(struct buffer *out, struct bytes utf8)
{
    buffer_u8(out, '"');
    (void)json_escape(out, utf8, utf8.len);
    buffer_u8(out, '"');
}

void base64_write(struct buffer *out, struct bytes bytes)
{
    const size_t len = BASE64_ENCODE_RAW_LENGTH(bytes.len);
    uint8_t *text = len > 0 ? buffer_reserve(out, len) : NULL;
    if (!text) return;
    base64_encode_raw((char *)text, bytes.len, bytes.ptr);
    out->len += len;
}

void json_write_member(struct buffer *out, const char *key, struct bytes bytes)
{
    buffer_u8(out, '"');
    buffer_text(out, key);
    if (utf8_is_valid(bytes)) {
        buffer_text(out, "\":");
        json_write_text(out, bytes);
        return;
    }
    buffer_text(out, "_base64\":\"");
    base64_write(out, bytes);
    buffer_u8(out, '"');
}

void json_write_name(struct buffer *out, struct bytes name)
{
    json_write_member(out, "name", name);
}

enum err base64_read(struct bytes text, uint8_t *out, size_t cap, size_t *ret_len)
{
    struct base64_decode_ctx decoder;
    size_t len = 0;
    base64_decode_init(&decoder);
    for (size_t i = 0; i < text.len; i++) {
        uint8_t byte;
        const int decoded = base64_decode_single(&decoder, &byte, (char)text.ptr[i]);
        if (decoded < 0) return ERR_INVALID;
        if (decoded > 0 && len == cap) return ERR_TOO_LONG;
        if (decoded > 0) out[len++] = byte;
    }
    /* Nettle skips white space, which would give a name several spellings. */
    if (!base64_decode_final(&decoder) || text.len != BASE64_ENCODE_RAW_LENGTH(len)) return ERR_INVALID;
    *ret_len = len;
    return ERR_OK;
}

/* Single values. jansson cannot skip an invalid string, and is too slow for a body of several megabytes. */

static bool take_word(struct reader *r, const char *word)
{
    const bool is_next = bytes_starts_with(bytes_of(r->ptr, reader_left(r)), word);
    if (is_next) r->ptr += strlen(word);
    return is_next;
}

/* The UTF-16 code unit of the \u escape at the reader, or -1. */
static int32_t peek_unit(const struct reader *r)
{
    return reader_left(r) >= 6 && r->ptr[0] == '\\' && r->ptr[1] == 'u' ? hex_value(r->ptr + 2, 4) : -1;
}

/* Half a surrogate pair is encoded like a character, which makes the text invalid UTF-8. */
static bool take_escape(struct reader *r, struct buffer *out)
{
    static const char names[] = "\"\\/bfnrt", meanings[] = "\"\\/\b\f\n\r\t";
    const char *name = reader_left(r) >= 2 ? memchr(names, r->ptr[1], sizeof names - 1) : NULL;
    int32_t code = name ? meanings[name - names] : peek_unit(r);
    if (code < 0) return false;
    r->ptr += name ? 2 : 6;
    if (code >= 0xd800 && code < 0xdc00 && (peek_unit(r) & ~0x3ff) == 0xdc00) {
        code = 0x10000 + ((code & 0x3ff) << 10 | (peek_unit(r) & 0x3ff));
        r->ptr += 6;
    }
    int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    buffer_u8(out, (uint8_t)(more > 0 ? 0xff80 >> more | code >> 6 * more : code));
    while (more-- > 0) buffer_u8(out, (uint8_t)(0x80 | (code >> 6 * more & 0x3f)));
    return true;
}

static enum json_value take_text(struct reader *r, struct buffer *store, struct bytes *ret_text)
{
    const uint8_t *const quote = r->ptr;
    if (plain_text(r, ret_text)) return JSON_VALUE_TEXT;
    store->len = 0; /* a failure stays */
    r->ptr = quote + 1;
    do {
        const uint8_t *const start = r->ptr;
        while (r->ptr < r->end && *r->ptr >= ' ' && *r->ptr != '"' && *r->ptr != '\\') r->ptr++;
        buffer_bytes(store, bytes_of(start, (size_t)(r->ptr - start)));
    } while (r->ptr < r->end && *r->ptr == '\\' && take_escape(r, store));
    if (!take_byte(r, '"')) return JSON_VALUE_MALFORMED;
    *ret_text = buffer_view(store);
    return utf8_is_valid(*ret_text) ? JSON_VALUE_TEXT : JSON_VALUE_NOT_UTF8;
}

enum json_value json_take_key(struct reader *r, struct buffer *store, struct bytes *ret_text)
{
    const enum json_value key = json_peek(r) == '"' ? take_text(r, store, ret_text) : JSON_VALUE_MALFORMED;
    return key != JSON_VALUE_MALFORMED && json_take(r, ':') ? key : JSON_VALUE_MALFORMED;
}

static enum json_value take_value(struct reader *r, struct buffer *store, uint32_t depth, struct bytes *ret_text)
{
    const uint8_t first = json_peek(r), *const start = r->ptr, last = first == '[' ? ']' : '}';
    if (first == '"') return take_text(r, store, ret_text);
    if (first == 'n') return take_word(r, "null") ? JSON_VALUE_NULL : JSON_VALUE_MALFORMED;
    if (first != '[' && first != '{') {
        const bool is_valid = first == 't'   ? take_word(r, "true")
                              : first == 'f' ? take_word(r, "false")
                                             : take_number(r);
        *ret_text = bytes_of(start, (size_t)(r->ptr - start));
        return is_valid ? JSON_VALUE_TEXT : JSON_VALUE_MALFORMED;
    }
    r->ptr++;
    if (json_take(r, last)) return JSON_VALUE_NESTED;
    do {
        const bool has_key = first == '[' || json_take_key(r, store, ret_text) != JSON_VALUE_MALFORMED;
        if (!has_key || depth == JSON_PARSER_MAX_DEPTH ||
            take_value(r, store, depth + 1, ret_text) == JSON_VALUE_MALFORMED)
            return JSON_VALUE_MALFORMED;
    } while (json_take(r, ','));
    return json_take(r, last) ? JSON_VALUE_NESTED : JSON_VALUE_MALFORMED;
}

enum json_value json_take_value(struct reader *r, struct buffer *store, struct bytes *ret_text)
{
    return take_value(r, store, 0, ret_text);
}

/* Arrays of objects */

struct batch_parser {
    struct reader input;
    struct json_batch *batch;
    struct buffer store; /* for take_text */
    bool quotes_reals;
};

/* No string grows when it is decoded. So the first one reserves room for all, and none moves afterwards. */
static bool take_item_text(struct batch_parser *p, struct bytes *ret_text)
{
    struct buffer *decoded = &p->batch->decoded;
    if (take_text(&p->input, &p->store, ret_text) != JSON_VALUE_TEXT || p->store.failed) return false;
    if (ret_text->ptr != p->store.ptr) return true;
    uint8_t *copy = buffer_reserve(decoded, ret_text->len + (decoded->len == 0 ? reader_left(&p->input) : 0));
    if (!copy) return false;
    ret_text->ptr = memcpy(copy, ret_text->ptr, ret_text->len);
    decoded->len += ret_text->len;
    return true;
}

static bool take_item_value(struct batch_parser *p, struct json_field *field)
{
    struct reader *r = &p->input;
    const uint8_t first = json_peek(r), *const start = r->ptr;
    if (first == '"') {
        field->kind = JSON_KIND_TEXT;
        return take_item_text(p, &field->text);
    }
    if (first == 't' || first == 'f') {
        field->kind = JSON_KIND_BOOLEAN;
        field->integer = first == 't';
        return take_word(r, first == 't' ? "true" : "false");
    }
    if (!take_number(r)) return false;
    const struct bytes number = bytes_of(start, (size_t)(r->ptr - start));
    field->kind = JSON_KIND_INTEGER;
    if (bytes_to_int64(number, &field->integer) == ERR_OK) return true;
    if (!p->quotes_reals) return json_parse_integer(number, &field->integer);
    field->kind = JSON_KIND_TEXT;
    field->text = number;
    return true;
}

static bool take_item(struct batch_parser *p)
{
    struct json_batch *batch = p->batch;
    struct reader *r = &p->input;
    struct json_object object;
    object.count = 0;
    if (batch->count == JSON_ITEMS_MAX || !json_take(r, '{')) return false;
    for (bool more = json_peek(r) != '}'; more; more = json_take(r, ',')) {
        if (object.count == JSON_FIELDS_MAX) return false;
        struct json_field *field = &object.fields[object.count];
        *field = (struct json_field){ 0 };
        if (!plain_text(r, &field->key) || has_key(&object, field->key) || !json_take(r, ':')) return false;
        if (!take_item_value(p, field)) return false;
        object.count++;
    }
    buffer_bytes(&batch->fields, bytes_of(object.fields, object.count * sizeof *object.fields));
    buffer_u32(&batch->ends, (uint32_t)(batch->fields.len / sizeof *object.fields));
    batch->count++;
    return json_take(r, '}');
}

enum err json_batch_read(struct json_batch *batch, struct bytes body, bool quotes_reals)
{
    struct batch_parser p = { .input = reader_of(body), .batch = batch, .quotes_reals = quotes_reals };
    bool applies = json_take(&p.input, '[');
    if (applies && json_peek(&p.input) != ']') {
        do applies = take_item(&p);
        while (applies && json_take(&p.input, ','));
    }
    const bool has_failed = p.store.failed || batch->fields.failed || batch->ends.failed || batch->decoded.failed;
    buffer_release(&p.store);
    if (has_failed) return ERR_NOMEM;
    return applies && json_take(&p.input, ']') && json_is_at_end(&p.input) ? ERR_OK : ERR_INVALID;
}

static size_t fields_before(const struct json_batch *batch, size_t at)
{
    return at > 0 ? little_endian_load(batch->ends.ptr + (at - 1) * sizeof(uint32_t), sizeof(uint32_t)) : 0;
}

void json_batch_get(const struct json_batch *batch, size_t at, struct json_object *ret_object)
{
    REQUIRE(at < batch->count);
    const size_t first = fields_before(batch, at), count = fields_before(batch, at + 1) - first;
    const size_t each = sizeof *ret_object->fields;
    if (count > 0) memcpy(ret_object->fields, batch->fields.ptr + first * each, count * each);
    ret_object->count = (uint32_t)count;
}

void json_batch_release(struct json_batch *batch)
{
    buffer_release(&batch->fields);
    buffer_release(&batch->ends);
    buffer_release(&batch->decoded);
    batch->count = 0;
}
