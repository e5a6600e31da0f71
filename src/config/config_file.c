/* SPDX-License-Identifier: Apache-2.0 */
#include "config/config_file.h"

#include "access/lines.h"
#include "config/spelling.h"

#include <ctype.h>

static struct bytes without_comment(struct bytes text)
{
    for (size_t i = 1; i < text.len; i++) {
        if (text.ptr[i] == '#' && isblank(text.ptr[i - 1])) text.len = i;
    }
    return bytes_trim(text);
}

/* Whether an unquoted value has a comment or terminator of another format: "a ; b", "a; b", "a;" or "a // b". */
static bool has_foreign_comment(struct bytes value)
{
    for (size_t i = 0; i < value.len; i++) {
        const bool starts_word = i == 0 || isblank(value.ptr[i - 1]);
        const bool ends_word = i + 1 == value.len || isblank(value.ptr[i + 1]);
        if (value.ptr[i] == ';' && (starts_word || ends_word)) return true;
        if (i > 0 && starts_word && lines_start_foreign_comment(bytes_after(value, i))) return true;
    }
    return false;
}

/* These two return the error, or NULL. */
static const char *read_value(struct config_reader *r, struct bytes text)
{
    r->value = without_comment(text);
    text = bytes_trim(text);
    if (text.len >= 3 && memcmp(text.ptr, "\xe2\x80", 2) == 0) return "use straight quotes, not typographic ones";
    if (text.len == 0 || (text.ptr[0] != '"' && text.ptr[0] != '\''))
        return has_foreign_comment(r->value) ? LINES_COMMENT_ERROR "; remove that part, or quote the value to keep it"
                                             : NULL;
    const uint8_t *end = memchr(text.ptr + 1, text.ptr[0], text.len - 1);
    if (!end) return "the closing quote is missing";
    r->value = bytes_of(text.ptr + 1, (size_t)(end - text.ptr) - 1);
    return without_comment(bytes_after(text, r->value.len + 2)).len > 0 ? "text follows the closing quote" : NULL;
}

static const char *read_line(struct config_reader *r, struct bytes text)
{
    if (memchr(text.ptr, 0, text.len)) return "the line contains a NUL byte; save the file as UTF-8";
    if (memmem(text.ptr, text.len, "\xc2\xa0", 2)) return "the line contains a no-break space; use a plain space";
    if (text.ptr[0] == '[') return "the file has no sections; remove this line";
    if (lines_start_foreign_comment(text)) return LINES_COMMENT_ERROR;
    size_t len = 0;
    while (len < text.len && !strchr(" \t=:", text.ptr[len])) len++;
    r->name = bytes_of(text.ptr, len);
    const struct bytes rest = bytes_after(text, len), next = bytes_trim(rest);
    /* After a blank, a colon may begin the value: "listen :8000". */
    const bool is_colon =
        next.len > 0 && next.ptr[0] == ':' && (next.ptr == rest.ptr || next.len == 1 || isblank(next.ptr[1]));
    r->is_name_only = without_comment(rest).len == 0;
    return read_value(r, is_colon || (next.len > 0 && next.ptr[0] == '=') ? bytes_after(next, 1) : rest);
}

enum err config_next(struct config_reader *r)
{
    if (r->line == 0 && (lines_are_utf16(r->rest) || lines_are_cr_only(r->rest))) {
        r->line = 1;
        r->error = lines_are_utf16(r->rest) ? LINES_UTF16_ERROR : LINES_CR_ERROR;
        return ERR_INVALID;
    }
    for (struct line line; lines_next(&r->rest, &line);) {
        r->line++;
        if (line.kind != LINE_VALUE) continue;
        r->error = read_line(r, line.text);
        return r->error ? ERR_INVALID : ERR_OK;
    }
    return ERR_STALE;
}

bool config_name_is(struct bytes name, const char *setting)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] == '-' || name.ptr[i] == '_') continue;
        setting += strspn(setting, "-_");
        if (*setting == '\0' || tolower(name.ptr[i]) != tolower((unsigned char)*setting)) return false;
        setting++;
    }
    return *setting == '\0';
}
