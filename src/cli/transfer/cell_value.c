/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/cell_value.h"

#define NOT_A_NUMBER "is not a number such as 1250 or -0.25"

/* SQL dumps write an absent value as \N or NULL. */
struct bytes cell_value(const struct input *in, struct bytes text)
{
    if (in->format == FILE_JSONL) return text;
    text = text_trim(text);
    const bool is_null =
        text.len <= strlen("null") && (bytes_equal(text, bytes_of_text("\\N")) || bytes_equal_folded(text, "null"));
    return is_null ? bytes_of_text("") : text;
}

/* Spreadsheets in regions with a decimal comma write 1.234 for 1234, in files with semicolons or tabs. */
static const char *read_table_amount(const struct input *in, struct amount_rules *rules, struct bytes cell,
                                     bool is_money, struct cell_number *room, struct bytes *ret_amount)
{
    if (rules->decimal_mark) {
        const char *reason = cell_read_grouped(cell, rules->decimal_mark, room, ret_amount);
        return reason && !cell_is_numeric(cell) ? NOT_A_NUMBER : reason;
    }
    const bool points_may_group = is_money || in->has_semicolons || in->format == FILE_TSV || rules->has_decimal_commas;
    const char *reason = cell_read_decimal(cell, points_may_group, room, ret_amount);
    rules->has_decimal_commas |= !reason && memchr(cell.ptr, ',', cell.len);
    if (reason && (!cell_read_grouped(cell, '.', room, ret_amount) || !cell_read_grouped(cell, ',', room, ret_amount)))
        return "may have a thousands separator; pass --decimal point or --decimal comma";
    return reason && !cell_is_numeric(cell) ? NOT_A_NUMBER : reason;
}

/* JSON has one spelling in all regions, and its exponents are exact. */
static const char *read_json_amount(struct bytes cell, struct decimal_text *room, struct bytes *ret_amount)
{
    decimal amount;
    const enum err err = decimal_parse(text_trim(cell), &amount);
    if (err != ERR_OK) return err == ERR_RANGE ? "does not fit a signed 64-bit integer" : NOT_A_NUMBER;
    *ret_amount = decimal_format(amount, room);
    return NULL;
}

const char *cell_value_amount(const struct input *in, struct amount_rules *rules, struct bytes cell,
                              struct amount_room *room, struct bytes *ret_amount)
{
    const struct bytes number = cell_strip_money(cell, &room->money, &room->currency);
    const bool is_money = number.ptr != cell.ptr;
    return in->format == FILE_JSONL && !is_money
               ? read_json_amount(cell, &room->exact, ret_amount)
               : read_table_amount(in, rules, number, is_money, &room->amount, ret_amount);
}

bool amount_rules_read(const struct option_flags *flags, const struct output *out, struct amount_rules *rules)
{
    const char *mark = flags->decimal;
    if (!mark) return true;
    rules->decimal_mark = strcmp(mark, "point") == 0 ? '.' : strcmp(mark, "comma") == 0 ? ',' : 0;
    return rules->decimal_mark || output_refuse(out, "--decimal", mark, "point, comma");
}
