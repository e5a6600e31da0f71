/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/amount.h"

#include "cli/table/cell.h"
#include "http/json.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>

#define NOT_A_NUMBER "is not a number such as 1250 or -0.25"
#define OUT_OF_RANGE "does not fit a signed 64-bit integer"
#define MAY_GROUP "may have a thousands separator; pass --decimal point or --decimal comma"
#define EXPONENT_MAX 14 /* a double holds 15 digits */

static const char currencies[] =
    "$ US$ A$ AU$ C$ CA$ HK$ MX$ NT$ NZ$ R$ S$ € £ ¥ ￥ CN¥ 円 元 ₹ ₩ ₽ ₺ ₪ ₫ ₴ ₦ ₱ "
    "฿ zł Kč kr AED ARS AUD BRL CAD CHF CLP CNY COP CZK DKK EGP EUR GBP HKD HUF IDR ILS INR JPY KRW MXN MYR "
    "NGN NOK NZD PHP PLN RON RUB SAR SEK SGD THB TRY TWD UAH USD VND ZAR ";

/* Money */

/* Removes a currency from either end. */
static struct bytes without_currency(struct bytes text, struct bytes *currency)
{
    text = text_trim(text);
    for (int is_end = 0; is_end < 2 && text.len > 0; is_end++) {
        size_t len = 0;
        while (len < text.len && !byte_is_among(text.ptr[is_end ? text.len - 1 - len : len], "0123456789.()+- ")) len++;
        const struct bytes word = text_trim(bytes_of(text.ptr + (is_end ? text.len - len : 0), len));
        if (word.len == 0 || !text_is_listed(word, currencies)) continue;
        const bool is_pair = (currency->len == 1 && isalpha(word.ptr[0])) ||
                             (word.len == 1 && currency->len > 1 && isalpha(currency->ptr[0]));
        if (currency->len > 0 && !is_pair) break; /* as in $5 USD */
        if (word.len > currency->len) *currency = word;
        text = text_trim(is_end ? bytes_of(text.ptr, text.len - len) : bytes_after(text, len));
    }
    return text;
}

/* Turns money, such as -$5, 5 EUR, ($5) or 5-, into a signed number, and returns other text as it is. */
static struct bytes without_money(struct bytes text, struct number_text *room, struct bytes *ret_currency)
{
    *ret_currency = bytes_of_text("");
    struct bytes rest = without_currency(text, ret_currency);
    if (rest.len == 0 || rest.len >= sizeof room->text) return text;
    if (ret_currency->len > 0 && bytes_equal(rest, bytes_of_text("-"))) return bytes_of_text("0"); /* in accounting */
    const uint8_t last = rest.ptr[rest.len - 1];
    const bool ends_negative = last == '-' || (last == ')' && bytes_take_byte(&rest, '('));
    const struct bytes magnitude = ends_negative ? bytes_of(rest.ptr, rest.len - 1) : cell_without_sign(rest);
    room->text[0] = ends_negative || (magnitude.len < rest.len && rest.ptr[0] != '+') ? '-' : '+';
    rest = without_currency(magnitude, ret_currency);
    if (ret_currency->len == 0 && !ends_negative) return text;
    memcpy(room->text + 1, rest.ptr, rest.len);
    return bytes_of(room->text, rest.len + 1);
}

/* Separators */

/* The length of the thousands separator at the start of the text, or 0. */
static size_t separator_bytes(struct bytes text, uint8_t mark)
{
    static const char *const separators[] = { ",", ".", " ", "'", "\u00a0", "\u202f", "\u2019" };
    for (size_t i = 0; i < sizeof separators / sizeof *separators; i++)
        if (text.ptr[0] != mark && bytes_starts_with(text, separators[i])) return strlen(separators[i]);
    return 0;
}

/* Copies an unsigned number without its thousands separators, and with a decimal point. False if a separator is
 * misplaced. In India, the groups before the last have two digits. */
static bool ungroup(struct bytes text, uint8_t mark, char *plain)
{
    size_t len = 0, digits = 0, separators = 0, at = 0;
    while (at < text.len && text.ptr[at] != mark) {
        const size_t skipped = separator_bytes(bytes_after(text, at), mark);
        if (skipped == 0) {
            digits += isdigit(text.ptr[at]) != 0;
            plain[len++] = (char)text.ptr[at++];
            continue;
        }
        if (digits < (separators > 0 ? 2U : 1U) || digits > 3 || (separators == 0 && plain[len - digits] == '0'))
            return false;
        separators++;
        digits = 0;
        at += skipped;
    }
    for (; at < text.len; at++) plain[len++] = (char)(text.ptr[at] == mark ? '.' : text.ptr[at]);
    plain[len] = '\0';
    return separators == 0 || digits == 3;
}

/* Whether the number is valid with this mark and has thousands separators. */
static bool is_grouped(struct bytes text, uint8_t mark)
{
    struct number_text room;
    return ungroup(text, mark, room.text) && strlen(room.text) < text.len &&
           decimal_parse(bytes_of_text(room.text), &(decimal){ 0 }) == ERR_OK;
}

/* Without --decimal, a number has no thousands separators, and must not seem to have them. */
static const char *find_mark(struct bytes text, struct number_style style, uint8_t *ret_mark)
{
    const bool has_comma = memchr(text.ptr, ',', text.len) != NULL;
    const bool is_single_point = !has_comma && memchr(text.ptr, '.', text.len) == memrchr(text.ptr, '.', text.len);
    const bool may_have_exponent = memchr(text.ptr, 'e', text.len) || memchr(text.ptr, 'E', text.len);
    *ret_mark = has_comma ? ',' : '.';
    if (!may_have_exponent &&
        (is_grouped(text, '.') || (is_grouped(text, ',') && (style.points_may_group || !is_single_point))))
        return MAY_GROUP;
    if (has_comma && !style.has_decimal_commas && cell_is_numeric(text))
        return "has a comma; if that is a decimal comma, pass --decimal comma";
    return NULL;
}

/* Writes the number as C does. *ret_currency is set in any case. */
static const char *normalize(struct bytes cell, struct number_style style, struct number_text *room,
                             struct bytes *ret_currency)
{
    struct number_text signed_room;
    cell = text_trim(cell);
    const struct bytes text = without_money(cell, &signed_room, ret_currency), magnitude = cell_without_sign(text);
    const bool is_negative = magnitude.len < text.len && text.ptr[0] != '+';
    if (!utf8_is_valid(cell)) return CELL_NOT_UTF8;
    if (magnitude.len + strlen("-") >= sizeof room->text) return "is too long for a number";
    if (magnitude.len == 0 || memchr(magnitude.ptr, '\0', magnitude.len)) return NOT_A_NUMBER;
    if (!isalnum(magnitude.ptr[0]) && magnitude.ptr[0] != (style.mark ? style.mark : '.')) return NOT_A_NUMBER;
    style.points_may_group |= text.ptr != cell.ptr; /* money rarely has three decimal places */
    uint8_t mark = style.mark;
    const char *reason = mark ? NULL : find_mark(magnitude, style, &mark);
    if (reason) return reason;
    room->text[0] = '-';
    const bool is_valid = ungroup(magnitude, mark, room->text + is_negative);
    if (is_valid && (style.mark || strlen(room->text + is_negative) == magnitude.len)) return NULL;
    if (!style.mark || !cell_is_numeric(text)) return NOT_A_NUMBER;
    return mark == '.' ? "is not a number with a decimal point" : "is not a number with a decimal comma";
}

/* Numbers */

/* Spreadsheets write a plus before the exponent. They have dropped no digit of the whole part if as many follow the
 * point as the exponent says. */
static const char *check_rounding(const char *number)
{
    const char *exponent = strpbrk(number, "eE"), *point = strchr(number, '.');
    const long places = exponent && exponent[1] == '+' ? strtol(exponent + 2, NULL, 10) : 0;
    if (places <= EXPONENT_MAX && places <= (point && exponent ? exponent - point - 1 : 0)) return NULL;
    return "is in scientific notation and may have been rounded; save it with all its digits";
}

const char *amount_parse(struct bytes cell, struct number_style style, struct cell_amount *ret_amount)
{
    struct cell_amount amount = { .currency = bytes_of_text("") };
    struct number_text room;
    int64_t integer;
    const char *reason = NULL;
    enum err err = ERR_NOT_NUMBER;
    if (bytes_to_int64(cell, &integer) == ERR_OK) {
        amount.value = decimal_make(integer, 0);
        err = ERR_OK;
    } else if (style.is_json) {
        err = decimal_parse(text_trim(cell), &amount.value);
    }
    if (err == ERR_NOT_NUMBER) {
        if ((reason = normalize(cell, style, &room, &amount.currency))) return reason;
        err = decimal_parse(bytes_of_text(room.text), &amount.value);
        reason = check_rounding(room.text);
    }
    if (err != ERR_OK) return err == ERR_RANGE ? OUT_OF_RANGE : NOT_A_NUMBER;
    if (!reason) *ret_amount = amount;
    return reason;
}

/* Redis writes large scores as 1e+20. Spreadsheets round them, and write 1E+20. */
const char *amount_parse_score(struct bytes cell, struct number_style style, struct number_text *ret_score)
{
    char *end;
    if (style.is_json && decimal_parse(cell, &(decimal){ 0 }) != ERR_NOT_NUMBER) style.mark = '.';
    const char *reason = normalize(cell, style, ret_score, &(struct bytes){ 0 });
    if (reason) return reason;
    errno = 0;
    const double score = strtod(ret_score->text, &end);
    if (*end != '\0' || isnan(score) || strpbrk(ret_score->text, "xX")) return NOT_A_NUMBER;
    if (errno == ERANGE && (score == 0 || isinf(score))) return "is out of the range of a double";
    return !style.is_json && strstr(ret_score->text, "E+") ? check_rounding(ret_score->text) : NULL;
}

bool amount_is_meant(struct bytes cell)
{
    struct number_text room;
    return cell_is_numeric(cell) || cell_is_numeric(without_money(cell, &room, &(struct bytes){ 0 }));
}
