/* SPDX-License-Identifier: Apache-2.0 */
#include "resp/parser.h"

#include "access/password.h"
#include "base/alloc_guard.h"

#include <ctype.h>

#define SPANS_MIN 16u
#define SPANS_KEPT 1024u /* a larger array is freed once it is unused */
#define INLINE_TEXT_KEPT 4096u
#define DIGITS_MAX 18u /* fits int64_t, and exceeds every limit */

/* Clients may match the part before the colon. */
#define ARGUMENT_TOO_LONG "invalid bulk length: " ARGUMENT_LIMIT_TEXT
#define TOO_MANY_ARGUMENTS "invalid multibulk length: a command has a fixed limit of 1,048,576 arguments"
#define COMMAND_TOO_LONG "too big request: a command has a fixed limit of 128 MiB"

static const char expected_dollar[] = "expected '$', got '";

void parser_release(struct parser *p)
{
    mem_free(p->spans);
    secret_release(&p->inline_text);
    *p = (struct parser){ 0 };
}

void parser_recycle(struct parser *p)
{
    uint32_t kept = p->count - p->first;
    if (kept > 0 && p->first > 0) memmove(p->spans, p->spans + p->first, kept * sizeof *p->spans);
    p->count = kept;
    p->first = 0;
    if (kept == 0 && p->cap > SPANS_KEPT) {
        mem_free(p->spans);
        p->spans = NULL;
        p->cap = 0;
    }
    if (p->inline_text.cap > INLINE_TEXT_KEPT) secret_release(&p->inline_text);
}

void parser_rewind(struct parser *p)
{
    p->first = p->count = 0;
    p->left = 0;
    p->in_array = p->in_bulk = false;
    p->at = 0;
    p->error = NULL;
    parser_recycle(p);
}

static bool spans_grow(struct parser *p)
{
    uint32_t cap = p->cap > 0 ? p->cap * 2 : SPANS_MIN;
    struct span *grown = mem_resize_guarded(p->spans, cap * sizeof *grown);
    if (!grown) return false;
    p->spans = grown;
    p->cap = cap;
    return true;
}

static inline bool spans_add(struct parser *p, size_t at, size_t len)
{
    if (__builtin_expect(p->count == p->cap, 0) && !spans_grow(p)) return false;
    p->spans[p->count++] = (struct span){ (uint32_t)at, (uint32_t)len };
    return true;
}

static enum parsed parser_fail(struct parser *p, const char *text)
{
    p->error = text;
    return PARSED_ERROR;
}

static enum parsed parser_done(struct parser *p, enum parsed parsed, const uint8_t *base, size_t bytes,
                               struct parsed_command *ret_command)
{
    *ret_command = (struct parsed_command){ base, p->first, p->count - p->first, bytes };
    p->first = p->count;
    p->at = 0;
    p->in_array = false;
    return parsed;
}

/* Parses a decimal number and its CR LF strictly: no '+', no leading zero. ERR_PARTIAL if the line is incomplete. */
static enum err line_number_any(const uint8_t *ptr, const uint8_t *end, const uint8_t **ret_after, int64_t *ret_value)
{
    bool negative = ptr < end && *ptr == '-';
    const uint8_t *first = ptr + negative, *at = first;
    uint64_t value = 0;
    while (at < end && (uint8_t)(*at - '0') <= 9) {
        if (at - first == DIGITS_MAX) return ERR_INVALID;
        value = value * 10 + (uint64_t)(*at++ - '0');
    }
    if (at == end) return ERR_PARTIAL;
    bool zero_first = *first == '0';
    if (at == first || (zero_first && (negative || at - first > 1)) || *at != '\r') return ERR_INVALID;
    if (at + 1 == end) return ERR_PARTIAL;
    if (at[1] != '\n') return ERR_INVALID;
    *ret_after = at + 2;
    *ret_value = negative ? -(int64_t)value : (int64_t)value;
    return ERR_OK;
}

/* Fast path: nearly every number has one or two digits. */
static inline enum err line_number(const uint8_t *ptr, const uint8_t *end, const uint8_t **ret_after,
                                   int64_t *ret_value)
{
    if (end - ptr >= 4) {
        uint32_t tens = (uint32_t)ptr[0] - '0', ones = (uint32_t)ptr[1] - '0';
        if (tens <= 9 && ptr[1] == '\r' && ptr[2] == '\n') {
            *ret_after = ptr + 3;
            *ret_value = tens;
            return ERR_OK;
        }
        if (tens - 1 <= 8 && ones <= 9 && ptr[2] == '\r' && ptr[3] == '\n') {
            *ret_after = ptr + 4;
            *ret_value = tens * 10 + ones;
            return ERR_OK;
        }
    }
    return line_number_any(ptr, end, ret_after, ret_value);
}

static enum parsed parser_expected(struct parser *p, uint8_t got)
{
    p->error_byte = got;
    return parser_fail(p, expected_dollar);
}

/* Parses an array's arguments from p->at on, and saves its position there if the input ends early. */
static enum parsed parse_arguments(struct parser *p, struct bytes input)
{
    const uint8_t *const end = input.ptr + input.len;
    const uint8_t *at = input.ptr + p->at;
    enum parsed parsed = PARSED_COMMAND;
    for (; p->left > 0; p->left--) {
        if (!p->in_bulk) {
            int64_t len;
            const uint8_t *bulk;
            parsed = PARSED_PARTIAL;
            if (at == end) break;
            if (*at != '$') return parser_expected(p, *at);
            enum err err = line_number(at + 1, end, &bulk, &len);
            if (err == ERR_PARTIAL) break;
            if (err || len < 0) return parser_fail(p, "invalid bulk length");
            if (len > ARGUMENT_BYTES_MAX) return parser_fail(p, ARGUMENT_TOO_LONG);
            if ((size_t)(bulk - input.ptr) + (size_t)len > COMMAND_BYTES_MAX) return parser_fail(p, COMMAND_TOO_LONG);
            at = bulk;
            p->bulk_len = (uint32_t)len;
            p->in_bulk = true;
        }
        parsed = PARSED_PARTIAL;
        if ((size_t)(end - at) <= p->bulk_len) break;
        const uint8_t *after = at + p->bulk_len;
        if (*after != '\r') return parser_fail(p, "invalid bulk terminator");
        if (after + 1 == end) break;
        if (after[1] != '\n') return parser_fail(p, "invalid bulk terminator");
        if (!spans_add(p, (size_t)(at - input.ptr), p->bulk_len)) return PARSED_NOMEM;
        p->in_bulk = false;
        at = after + 2;
        parsed = PARSED_COMMAND;
    }
    p->at = (size_t)(at - input.ptr);
    return parsed;
}

static enum parsed parse_array(struct parser *p, struct bytes input, struct parsed_command *ret_command)
{
    if (!p->in_array) {
        int64_t argc;
        const uint8_t *after;
        enum err err = line_number(input.ptr + 1, input.ptr + input.len, &after, &argc);
        if (err == ERR_PARTIAL) return PARSED_PARTIAL;
        if (err) return parser_fail(p, "invalid multibulk length");
        if (argc > ARGUMENTS_MAX) return parser_fail(p, TOO_MANY_ARGUMENTS);
        p->at = (size_t)(after - input.ptr);
        if (argc <= 0) return parser_done(p, PARSED_EMPTY, input.ptr, p->at, ret_command);
        p->left = (uint32_t)argc;
        p->in_array = true;
    }
    enum parsed parsed = parse_arguments(p, input);
    if (parsed != PARSED_COMMAND) return parsed;
    return parser_done(p, PARSED_COMMAND, input.ptr, p->at, ret_command);
}

/* --- Inline commands: words separated by whitespace, with shell-style quotes --- */

/* Reads one possibly escaped byte inside double quotes. The next byte must exist and not be the closing quote. */
static uint8_t read_quoted(struct reader *r)
{
    uint8_t c = reader_u8(r);
    if (c != '\\' || reader_left(r) == 0) return c;
    c = reader_u8(r);
    const int value = c == 'x' && reader_left(r) >= 2 ? hex_value(r->ptr, 2) : -1;
    if (value >= 0) {
        r->ptr += 2;
        return (uint8_t)value;
    }
    static const char letters[] = "nrtba", meanings[] = "\n\r\t\b\a";
    const char *letter = memchr(letters, c, sizeof letters - 1);
    return letter ? (uint8_t)meanings[letter - letters] : c;
}

/* After an opening quote: copies up to the closing one, which must end the word. */
static bool read_quotes(struct reader *r, uint8_t quote, struct buffer *out)
{
    while (reader_left(r) > 0 && *r->ptr != quote) {
        bool escaped = quote == '\'' && *r->ptr == '\\' && reader_left(r) >= 2 && r->ptr[1] == '\'';
        if (escaped) r->ptr++;
        buffer_u8(out, quote == '"' ? read_quoted(r) : reader_u8(r));
    }
    if (reader_left(r) == 0) return false;
    r->ptr++;
    return reader_left(r) == 0 || isspace(*r->ptr);
}

static bool is_word_end(uint8_t c)
{
    return c == ' ' || c == '\n' || c == '\r' || c == '\t';
}

static enum parsed parse_words(struct parser *p, struct bytes line)
{
    struct buffer *text = &p->inline_text;
    buffer_clear(text);
    if (!buffer_reserve(text, line.len + 1)) return PARSED_NOMEM; /* the words are never longer than the line */
    struct reader r = reader_of(line);
    for (;;) {
        while (reader_left(&r) > 0 && isspace(*r.ptr)) r.ptr++;
        if (reader_left(&r) == 0) break;
        size_t at = text->len;
        while (reader_left(&r) > 0 && !is_word_end(*r.ptr)) {
            uint8_t c = reader_u8(&r);
            if (c != '"' && c != '\'') {
                buffer_u8(text, c);
            } else if (!read_quotes(&r, c, text)) {
                return parser_fail(p, "unbalanced quotes in request");
            } else {
                break;
            }
        }
        if (!spans_add(p, at, text->len - at)) return PARSED_NOMEM;
    }
    return PARSED_INLINE;
}

static enum parsed parse_inline(struct parser *p, struct bytes input, struct parsed_command *ret_command)
{
    const size_t end = input.len < LINE_BYTES_MAX + 2 ? input.len : LINE_BYTES_MAX + 2; /* CR LF do not count */
    const uint8_t *newline = memchr(input.ptr + p->at, '\n', end - p->at);
    size_t len = newline ? (size_t)(newline - input.ptr) : end;
    const size_t bytes = len + 1;
    if (len > 0 && input.ptr[len - 1] == '\r') len--;
    if (len > LINE_BYTES_MAX) return parser_fail(p, "too big inline request");
    if (!newline) {
        p->at = end;
        return PARSED_PARTIAL;
    }
    enum parsed parsed = parse_words(p, bytes_of(input.ptr, len));
    if (parsed != PARSED_INLINE) return parsed;
    if (p->count == p->first) parsed = PARSED_EMPTY;
    return parser_done(p, parsed, p->inline_text.ptr, bytes, ret_command);
}

enum parsed parser_next(struct parser *p, struct bytes input, struct parsed_command *ret_command)
{
    if (p->error) return PARSED_ERROR;
    if (input.len == 0) return PARSED_PARTIAL;
    if (input.ptr[0] == '*') return parse_array(p, input, ret_command);
    return parse_inline(p, input, ret_command);
}

/* `left` arguments are still to come, and the next one has bulk_len bytes. */
static bool check_pre_auth_limits(struct parser *p, uint32_t first, uint32_t count, uint32_t left, uint32_t bulk_len)
{
    if (count + left > PRE_AUTH_ARGUMENTS_MAX) {
        (void)parser_fail(p, "unauthenticated multibulk length");
        return false;
    }
    bool is_long = bulk_len > PRE_AUTH_ARGUMENT_BYTES_MAX;
    for (uint32_t i = first; i < first + count; i++) is_long |= p->spans[i].len > PRE_AUTH_ARGUMENT_BYTES_MAX;
    if (is_long) (void)parser_fail(p, "unauthenticated bulk length");
    return !is_long;
}

bool parser_limit(struct parser *p, uint32_t first, uint32_t argc)
{
    return check_pre_auth_limits(p, first, argc, 0, 0);
}

bool parser_limit_rest(struct parser *p)
{
    return !p->in_array ||
           check_pre_auth_limits(p, p->first, p->count - p->first, p->left, p->in_bulk ? p->bulk_len : 0);
}

void parser_put_error(const struct parser *p, struct buffer *out)
{
    buffer_text(out, "-ERR Protocol error: ");
    buffer_text(out, p->error);
    if (p->error == expected_dollar) {
        bool ends_line = p->error_byte == '\r' || p->error_byte == '\n';
        buffer_u8(out, ends_line ? ' ' : p->error_byte);
        buffer_u8(out, '\'');
    }
    buffer_text(out, "\r\n");
}
