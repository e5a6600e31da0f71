/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/cell.h"

#include "os/text.h"

#include <ctype.h>
#include <strings.h>

#define SPACE_BYTES_MAX 3
#define MINUS_SIGN "\u2212"

/* Whether these bytes are exactly one space character. */
static bool is_space(const uint8_t *at, size_t len)
{
    if (len == 1) return isspace(at[0]);
    if (len == 2) return at[0] == 0xc2 && at[1] == 0xa0;
    if (at[0] == 0xe2 && at[1] == 0x80)
        return (at[2] >= 0x80 && at[2] <= 0x8b) || at[2] == 0xaf; /* U+2000 to 200B, 202F */
    return at[0] == 0xe3 && at[1] == 0x80 && at[2] == 0x80;       /* U+3000 */
}

static bool is_ascii_graphic(uint8_t byte)
{
    return byte > ' ' && byte < 0x7f;
}

struct bytes text_trim(struct bytes text)
{
    if (text.len == 0 || (is_ascii_graphic(text.ptr[0]) && is_ascii_graphic(text.ptr[text.len - 1]))) return text;
    for (size_t len = 1; len <= SPACE_BYTES_MAX && len <= text.len; len++) {
        if (!is_space(text.ptr, len)) continue;
        text = bytes_of(text.ptr + len, text.len - len);
        len = 0;
    }
    for (size_t len = 1; len <= SPACE_BYTES_MAX && len <= text.len; len++) {
        if (!is_space(text.ptr + text.len - len, len)) continue;
        text.len -= len;
        len = 0;
    }
    return text;
}

bool text_is_listed(struct bytes word, const char *list)
{
    for (size_t len; (len = strcspn(list, " ")) > 0; list += len + 1)
        if (len == word.len && strncasecmp(list, (const char *)word.ptr, len) == 0) return true;
    return false;
}

struct bytes cell_without_sign(struct bytes text)
{
    const size_t len =
        bytes_starts_with(text, MINUS_SIGN) ? strlen(MINUS_SIGN) : text.len > 0 && byte_is_among(text.ptr[0], "+-");
    return len > 0 ? bytes_of(text.ptr + len, text.len - len) : text;
}

bool cell_is_numeric(struct bytes text)
{
    bool has_digit = false;
    text = cell_without_sign(text_trim(text));
    for (size_t i = 0; i < text.len; i++) {
        if (isdigit(text.ptr[i]))
            has_digit = true;
        else if (!byte_is_among(text.ptr[i], has_digit ? "+-.,' eE" : "+-. "))
            return false;
    }
    return has_digit;
}

bool cell_is_rounded(struct bytes text)
{
    return text.len >= strlen("1E+11") && isdigit(text.ptr[0]) && byte_is_among(text.ptr[1], ".,E") &&
           memcmp(text.ptr + text.len - strlen("E+11"), "E+", 2) == 0 && cell_is_numeric(text);
}

/* The zero-width joiners are part of ordinary Persian words and of emoji. */
bool cell_is_binary(struct bytes text)
{
    for (size_t len; text.len > 0; text = bytes_of(text.ptr + len, text.len - len)) {
        const bool is_joiner = bytes_starts_with(text, "\u200c") || bytes_starts_with(text, "\u200d");
        len = is_joiner ? strlen("\u200c") : text_shown_bytes(text);
        if (len == 0) return true;
    }
    return false;
}
