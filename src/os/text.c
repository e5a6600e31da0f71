/* SPDX-License-Identifier: Apache-2.0 */
#include "os/text.h"

#include <stdarg.h>
#include <stdio.h>

#define WORD_BYTES_MAX 40

size_t text_shown_bytes(struct bytes text)
{
    static const struct {
        uint32_t first, last;
    } hidden[] = {
        { 0x00, 0x1f },       { 0x7f, 0x9f },     { 0x061c, 0x061c }, { 0x200b, 0x200f }, /* no width, direction */
        { 0x2028, 0x202e },   { 0x2060, 0x206f }, { 0xfeff, 0xfeff }, { 0xfff9, 0xfffb },
        { 0xe0000, 0xe007f }, /* tags: invisible */
    };
    uint32_t point = 0;
    size_t len = utf8_decode(text, &point);
    for (size_t i = 0; i < sizeof hidden / sizeof *hidden; i++) {
        if (point >= hidden[i].first && point <= hidden[i].last) return 0;
    }
    return len;
}

size_t text_show_next(struct bytes *rest, char ret_shown[TEXT_CHARACTER_BYTES_MAX])
{
    static const char digits[] = "0123456789abcdef";
    const uint8_t *at = rest->ptr;
    size_t taken = text_shown_bytes(*rest), shown = taken;
    if (taken == 0) {
        taken = 1;
        shown = 4;
        memcpy(ret_shown, (const char[]){ '\\', 'x', digits[*at >> 4], digits[*at & 15] }, shown);
    } else if (*at == '\\') {
        shown = 2;
        memcpy(ret_shown, "\\\\", shown);
    } else {
        memcpy(ret_shown, at, shown);
    }
    *rest = bytes_of(at + taken, rest->len - taken);
    return shown;
}

void text_show(struct bytes text, char *ret_shown, size_t cap)
{
    static const char ellipsis[] = "...";
    REQUIRE(cap >= TEXT_CHARACTER_BYTES_MAX + sizeof ellipsis);
    size_t len = 0, ellipsis_at = 0; /* ellipsis_at: the last place where "..." still fits */
    while (text.len > 0) {
        char shown[TEXT_CHARACTER_BYTES_MAX];
        size_t more = text_show_next(&text, shown);
        if (len + more >= cap) {
            memcpy(ret_shown + ellipsis_at, ellipsis, sizeof ellipsis);
            return;
        }
        memcpy(ret_shown + len, shown, more);
        len += more;
        if (len + sizeof ellipsis <= cap) ellipsis_at = len;
    }
    ret_shown[len] = '\0';
}

struct brief text_brief(const char *value)
{
    struct brief brief;
    text_show(bytes_of_text(value), brief.text, sizeof brief.text);
    return brief;
}

enum err text_fail(char ret_error[TEXT_ERROR_BYTES], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    (void)vsnprintf(ret_error, TEXT_ERROR_BYTES, format, args);
    va_end(args);
    return ERR_INVALID;
}

/* Consumes the escape sequence after a backslash and returns its byte; -1 if it is invalid. */
static int escaped_take(struct bytes *rest)
{
    if (bytes_take_byte(rest, '\\')) return '\\';
    const int byte = rest->len >= 3 && rest->ptr[0] == 'x' ? hex_value(rest->ptr + 1, 2) : -1;
    if (byte >= 0) *rest = bytes_after(*rest, 3);
    return byte;
}

bool text_read_shown(struct bytes shown, uint8_t *ret_text, size_t cap, size_t *ret_len)
{
    size_t len = 0;
    while (shown.len > 0) {
        int byte = shown.ptr[0];
        shown = bytes_of(shown.ptr + 1, shown.len - 1);
        if (byte == '\\') byte = escaped_take(&shown);
        if (byte < 0 || len == cap) return false;
        ret_text[len++] = (uint8_t)byte;
    }
    *ret_len = len;
    return true;
}

/* Levenshtein distance, computed one row at a time. */
static size_t edit_distance(const char *a, size_t a_len, const char *b, size_t b_len)
{
    size_t row[WORD_BYTES_MAX + 1];
    for (size_t j = 0; j <= b_len; j++) row[j] = j;
    for (size_t i = 1; i <= a_len; i++) {
        size_t diagonal = row[0];
        row[0] = i;
        for (size_t j = 1; j <= b_len; j++) {
            size_t above = row[j];
            row[j] = lesser(diagonal + (a[i - 1] != b[j - 1]), lesser(above, row[j - 1]) + 1);
            diagonal = above;
        }
    }
    return row[b_len];
}

const char *text_nearest(const char *word, const char *const *names, size_t count)
{
    const char *nearest = NULL;
    size_t word_len = strlen(word), distance_min = SIZE_MAX;
    if (word_len > WORD_BYTES_MAX) return NULL;
    for (size_t i = 0; i < count; i++) {
        size_t len = strlen(names[i]);
        REQUIRE(len <= WORD_BYTES_MAX);
        size_t distance = edit_distance(word, word_len, names[i], len);
        if (distance < distance_min) {
            distance_min = distance;
            nearest = names[i];
        }
    }
    /* A third of the letters may be wrong; more would be a guess. */
    return nearest && distance_min <= (word_len + 2) / 3 ? nearest : NULL;
}
