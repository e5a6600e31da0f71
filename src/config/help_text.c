/* SPDX-License-Identifier: Apache-2.0 */
#include "config/help_text.h"

#define GAP_COLUMNS 2u /* between a term and its description */

/* The length of the first line: up to the last space that fits, or else the whole first word. */
static size_t line_length(struct bytes text, size_t width)
{
    if (text.len <= width) return text.len;
    size_t len = width;
    while (len > 0 && text.ptr[len] != ' ') len--;
    while (len < text.len && (len == 0 || text.ptr[len] != ' ')) len++;
    return len;
}

void help_text_wrap(struct buffer *out, size_t indent, struct bytes text)
{
    REQUIRE(indent < HELP_COLUMNS);
    size_t column = 0;
    while (column < out->len && out->ptr[out->len - column - 1] != '\n') column++;
    if (column > 0 && column + GAP_COLUMNS > indent) {
        buffer_u8(out, '\n');
        column = 0;
    }
    for (;; column = 0) {
        const size_t len = line_length(text, HELP_COLUMNS - indent);
        buffer_printf(out, "%*s%.*s\n", (int)(indent - column), "", (int)len, (const char *)text.ptr);
        if (len + 1 >= text.len) return;
        text = bytes_of(text.ptr + len + 1, text.len - len - 1);
    }
}
