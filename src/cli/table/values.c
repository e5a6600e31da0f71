/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/values.h"

#include "cli/table/csv_text.h"
#include "http/json.h"
#include "os/text.h"

#include <ctype.h>
#include <inttypes.h>

/* Text */

static bool has_valid_escapes(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != '\\') continue;
        const uint8_t *next = text.ptr + ++i;
        const bool is_hex = i + 2 < text.len && next[0] == 'x' && isxdigit(next[1]) && isxdigit(next[2]);
        if (!is_hex && (i == text.len || next[0] != '\\')) return false;
    }
    return true;
}

struct bytes values_without_guard(const struct table *t, struct bytes text)
{
    const bool has_guard = t->format != FILE_JSONL && bytes_starts_with(text, "'") && csv_text_needs_guard(text);
    return has_guard ? bytes_after(text, 1) : text;
}

bool values_read_text(struct table *t, const char *what, enum text_coding coding, uint8_t *room, size_t max,
                      struct bytes *text)
{
    const char *too_long = max == NAME_BYTES_MAX ? "is longer than 1024 bytes" : "is longer than 512 KiB";
    size_t len = 0;
    if (text->len == 0) return true;
    if (!utf8_is_valid(*text)) {
        if (!t->is_list) return table_reject(t, what, *text, CELL_NOT_UTF8);
        table_warn(t, WARN_NOT_UTF8, what, *text, "is not UTF-8; its bytes are kept unless you pass --encoding");
    }
    if (text->ptr[0] == '\'' && (coding != CODING_PLAIN || (t->format == FILE_CSV && csv_text_is_formula(*text))))
        *text = values_without_guard(t, *text);
    if (coding == CODING_BASE64) {
        const enum err err = base64_read(*text, room, max, &len);
        if (err != ERR_OK) return table_reject(t, what, *text, "%s", err == ERR_TOO_LONG ? too_long : "is not base64");
        *text = bytes_of(room, len);
    } else if (t->format == FILE_TSV && memchr(text->ptr, '\\', text->len)) {
        if (!has_valid_escapes(*text))
            return table_reject(
                t, what, *text,
                "has a backslash that starts no escape (\\\\ or \\xHH); double it, or pass --format csv");
        if (!text_read_shown(*text, room, max, &len)) return table_reject(t, what, *text, "%s", too_long);
        *text = bytes_of(room, len);
    }
    return text->len <= max || table_reject(t, what, *text, "%s", too_long);
}

bool values_read_id(struct table *t, const char *what, enum text_coding coding, uint8_t room[NAME_BYTES_MAX],
                    struct bytes *id)
{
    if (cell_is_rounded(*id) && !t->is_exported && !t->is_list && coding != CODING_BASE64)
        return table_reject(t, what, *id, "was rounded by a spreadsheet; open the original with this column as text");
    return values_read_text(t, what, coding, room, NAME_BYTES_MAX, id);
}

/* Names */

struct name_traits {
    bool has_control;
    bool has_unusual_space; /* other than ASCII's */
    bool has_disguise;      /* two spaces, or an invisible, full-width or combining character */
};

static struct name_traits traits_of(struct bytes name)
{
    struct name_traits traits = { 0 };
    for (size_t len; name.len > 0; name = bytes_after(name, len)) {
        uint32_t point = name.ptr[0];
        len = 1;
        if (point > ' ' && point < 0x7f) continue;
        traits.has_control |= point < ' ';
        traits.has_disguise |= bytes_starts_with(name, "  ");
        if (point <= ' ' || utf8_decode(name, &point) == 0) continue;
        len = utf8_decode(name, &point);
        const bool is_full_width = point > 0xff00 && point < 0xff5f && isalnum((int)(point - 0xff00 + ' '));
        const bool is_combining = point >= 0x300 && point < 0x340, is_soft_hyphen = point == 0xad;
        traits.has_unusual_space |= text_trim(bytes_of(name.ptr, len)).len == 0;
        traits.has_disguise |= is_full_width || is_combining || is_soft_hyphen || text_shown_bytes(name) == 0;
    }
    return traits;
}

static bool has_unusual_outer_space(struct bytes name, struct bytes trimmed)
{
    const size_t start = (size_t)(trimmed.ptr - name.ptr);
    return traits_of(bytes_of(name.ptr, start)).has_unusual_space ||
           traits_of(bytes_after(name, start + trimmed.len)).has_unusual_space;
}

/* libcsv drops only ASCII spaces, and does not tell which cells of a row were quoted. Quipu's own TSV has no quotes. */
bool values_read_name(struct table *t, const char *what, enum text_coding coding, uint8_t room[NAME_BYTES_MAX],
                      struct bytes *name)
{
    if (name->len == 0 || coding == CODING_BASE64) return values_read_id(t, what, coding, room, name);
    const bool is_exact = t->is_exported || t->is_list;
    const struct bytes trimmed = text_trim(*name);
    if (!t->has_quotes && (t->format == FILE_CSV || (t->format == FILE_TSV && !is_exact))) *name = trimmed;
    const struct name_traits traits = traits_of(*name);
    const bool is_padded = trimmed.len < name->len;
    const bool is_odd = t->schema->takes_any_name ? is_padded && has_unusual_outer_space(*name, trimmed)
                                                  : is_padded || traits.has_control;
    if (is_odd && !is_exact)
        return table_reject(t, what, *name, "has outer spaces or control characters; remove them, or use TSV's \\xHH");
    if (traits.has_unusual_space || ((traits.has_disguise || is_padded) && !is_exact))
        table_warn(t, WARN_LOOKALIKE, what, *name,
                   "has unusual spaces, or an invisible, full-width or combining character, so it is another %s than a "
                   "name that looks the same",
                   t->schema->noun);
    return values_read_id(t, what, coding, room, name);
}

/* Numbers */

/* Spreadsheets in regions with a decimal comma write 1.234 for 1234, in files with semicolons or tabs. */
struct number_style values_number_style(const struct table *t)
{
    const bool is_regional = t->delimiter == ';' || t->delimiter == '\t', is_json = t->format == FILE_JSONL;
    return (struct number_style){ t->options.decimal_mark, .has_decimal_commas = is_regional || is_json,
                                  .points_may_group = is_regional && !(t->is_exported && t->delimiter == '\t'),
                                  .is_json = is_json };
}

bool values_read_amount(struct table *t, const char *what, struct bytes cell, struct cell_amount *ret_amount)
{
    const char *reason = amount_parse(cell, values_number_style(t), ret_amount);
    return !reason || table_reject(t, what, cell, "%s", reason);
}

bool values_read_integer(struct table *t, const char *what, struct bytes cell, int64_t *ret_integer)
{
    struct cell_amount amount;
    if (bytes_to_int64(cell, ret_integer) == ERR_OK) return true;
    if (!values_read_amount(t, what, cell, &amount)) return false;
    *ret_integer = (int64_t)(amount.value / DECIMAL_ONE);
    return (amount.value % DECIMAL_ONE == 0 && amount.currency.len == 0) ||
           table_reject(t, what, cell, "is not a plain integer");
}

uint64_t values_hash_folded(struct bytes text, uint64_t hash)
{
    for (size_t i = 0; i < text.len; i++) hash = (hash ^ (uint64_t)tolower(text.ptr[i])) * UINT64_C(0x100000001b3);
    return hash;
}

uint32_t values_other_currency(struct table *t, uint64_t owner, struct bytes currency)
{
    if (currency.len == 0 || t->is_skipped) return 0;
    const uint32_t hash = (uint32_t)values_hash_folded(currency, 1);
    const struct seen_entry first = seen_add(&t->seen, seen_hash(bytes_of_text("currency"), owner), t->line, hash);
    return first.value == hash ? 0 : first.line;
}

bool values_check_currency(struct table *t, struct bytes name, struct bytes currency)
{
    const uint32_t line = currency.len > 0 ? values_other_currency(t, seen_hash(name, t->options.seed), currency) : 0;
    return line == 0 || table_reject(t, "the currency", currency,
                                     "differs from this %s's in %s %" PRIu32
                                     "; convert the amounts, or give each currency its own %s",
                                     t->schema->noun, table_unit(t->has_items), line, t->schema->noun);
}

/* Times */

struct time_rules values_time_rules(const struct table *t, size_t column)
{
    struct time_rules rules = t->options.times;
    rules.title = t->zones[column];
    return rules;
}
