/* SPDX-License-Identifier: Apache-2.0 */
#include "access/lines.h"

#include <string.h>

#define UTF8_BOM "\xef\xbb\xbf"

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

bool lines_next(struct bytes *rest, struct line *ret_line)
{
    if (rest->len == 0) return false;
    struct bytes text = bytes_take_until(rest, '\n');
    if (text.len > 0 && text.ptr[text.len - 1] == '\r') text.len--;
    ret_line->verbatim = text;
    while (bytes_starts_with(text, UTF8_BOM)) text = bytes_after(text, strlen(UTF8_BOM));
    ret_line->padded = text;
    while (text.len > 0 && is_blank(text.ptr[0])) text = bytes_after(text, 1);
    while (text.len > 0 && is_blank(text.ptr[text.len - 1])) text.len--;
    ret_line->text = text;
    ret_line->kind = text.len == 0 ? LINE_BLANK : text.ptr[0] == '#' ? LINE_COMMENT : LINE_VALUE;
    return true;
}

bool line_is_one_word(const struct line *line)
{
    for (size_t i = 0; i < line->text.len; i++) {
        if (is_blank(line->text.ptr[i])) return false;
    }
    return true;
}

bool lines_start_foreign_comment(struct bytes text)
{
    return bytes_starts_with(text, ";") || bytes_starts_with(text, "//");
}

bool lines_are_utf16(struct bytes text)
{
    return (bytes_starts_with(text, "\xff\xfe") || bytes_starts_with(text, "\xfe\xff")) &&
           memchr(text.ptr, 0, text.len);
}

bool lines_are_cr_only(struct bytes text)
{
    struct line line;
    return !lines_are_utf16(text) && lines_next(&text, &line) && text.len == 0 &&
           memchr(line.text.ptr, '\r', line.text.len);
}
