/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/csv_text.h"

#include "cli/table/amount.h"
#include "cli/table/cell.h"
#include "os/text.h"

#include <ctype.h>

#define CONSTANTS "true false #n/a #null! #div/0! #value! #ref! #name? #num! "
#define WORDS_IN_NUMBERS                                                                                               \
    "e t am pm jan january feb february mar march apr april may jun june jul july aug august sep sept september oct "  \
    "october nov november dec december "

bool csv_text_is_formula(struct bytes text)
{
    size_t at = 0;
    while (at < text.len && (text.ptr[at] == '\'' || text.ptr[at] == ' ')) at++;
    return at < text.len && byte_is_among(text.ptr[at], "=+-@");
}

/* Such as 007, 1e5, 50%, 9:30 PM or SEPT2. */
static bool is_number_or_date(struct bytes text)
{
    bool has_digit = false, has_letter = false;
    for (size_t at = 0, end; at < text.len; at = end) {
        for (end = at; end < text.len && isalpha(text.ptr[end]);) end++;
        if (end == at && !byte_is_among(text.ptr[end++], "0123456789.,:/ %+-()")) return false;
        if (isalpha(text.ptr[at]) && !text_is_listed(bytes_of(text.ptr + at, end - at), WORDS_IN_NUMBERS)) return false;
        has_digit |= isdigit(text.ptr[at]) != 0;
        has_letter |= isalpha(text.ptr[at]) != 0;
    }
    return (has_digit || !has_letter) && !byte_is_among(text.ptr[0], "eEtT");
}

static bool has_currency_sign(struct bytes text)
{
    return !isalpha(text.ptr[0]) && !isalpha(text.ptr[text.len - 1]) && amount_is_meant(text);
}

bool csv_text_needs_guard(struct bytes text)
{
    if (csv_text_is_formula(text)) return true;
    while (bytes_take_byte(&text, '\'')) continue;
    if (text.len == 0) return false;
    return is_number_or_date(text) || has_currency_sign(text) ||
           (byte_is_among(text.ptr[0], "tTfF#") && text_is_listed(text, CONSTANTS));
}

void csv_text_write(struct buffer *out, struct bytes text)
{
    const bool escapes = cell_is_binary(text);
    const bool is_guarded = escapes ? csv_text_is_formula(text) : csv_text_needs_guard(text);
    buffer_text(out, is_guarded ? "\"'" : "\"");
    while (text.len > 0) {
        char shown[TEXT_CHARACTER_BYTES_MAX];
        if (text.ptr[0] == '"') buffer_u8(out, '"');
        if (escapes) {
            buffer_bytes(out, bytes_of(shown, text_show_next(&text, shown)));
        } else {
            buffer_u8(out, text.ptr[0]);
            text = bytes_after(text, 1);
        }
    }
    buffer_u8(out, '"');
}
