/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/cell.h"

#include "node/counters.h"
#include "os/text.h"

#include <ctype.h>
#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#define SPACE_BYTES_MAX 3
#define MAY_BE_ROUNDED "is in scientific notation and may have been rounded; save it with all its digits"
#define NOT_A_NUMBER "is not a number without thousands separators"
#define MINUS_SIGN "\xe2\x88\x92"
#define EXPONENT_MAX 14 /* a double holds 15 digits */
#define YEAR_10000_MS INT64_C(253402300800000)

static const char currencies[] =
    "$ US$ A$ AU$ C$ CA$ HK$ MX$ NT$ NZ$ R$ S$ € £ ¥ ￥ CN¥ 円 元 ₹ ₩ ₽ ₺ ₪ ₫ ₴ ₦ ₱ "
    "฿ zł Kč kr AED ARS AUD BRL CAD CHF CLP CNY COP CZK DKK EGP EUR GBP HKD HUF IDR ILS INR JPY KRW MXN MYR "
    "NGN NOK NZD PHP PLN RON RUB SAR SEK SGD THB TRY TWD UAH USD VND ZAR ";

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte != '\0' && strchr(set, byte);
}

/* Whether these bytes are exactly one space character. */
static bool is_space(const uint8_t *at, size_t len)
{
    if (len == 1) return isspace(at[0]);
    if (len == 2) return at[0] == 0xc2 && at[1] == 0xa0;
    if (at[0] == 0xe2 && at[1] == 0x80)
        return (at[2] >= 0x80 && at[2] <= 0x8b) || at[2] == 0xaf; /* U+2000 to 200B, 202F */
    return at[0] == 0xe3 && at[1] == 0x80 && at[2] == 0x80;       /* U+3000 */
}

struct bytes text_trim(struct bytes text)
{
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

static struct bytes without_sign(struct bytes text)
{
    const size_t len =
        bytes_starts_with(text, MINUS_SIGN) ? strlen(MINUS_SIGN) : text.len > 0 && is_one_of(text.ptr[0], "+-");
    return len > 0 ? bytes_of(text.ptr + len, text.len - len) : text;
}

bool cell_is_numeric(struct bytes text)
{
    bool has_digit = false;
    text = without_sign(text_trim(text));
    for (size_t i = 0; i < text.len; i++) {
        if (isdigit(text.ptr[i]))
            has_digit = true;
        else if (!is_one_of(text.ptr[i], has_digit ? "+-.,' eE" : "+-. "))
            return false;
    }
    return has_digit;
}

bool cell_is_rounded(struct bytes text)
{
    return text.len >= strlen("1E+11") && isdigit(text.ptr[0]) && is_one_of(text.ptr[1], ".,E") &&
           memcmp(text.ptr + text.len - strlen("E+11"), "E+", 2) == 0 && cell_is_numeric(text);
}

enum total_label cell_total_label(struct bytes text)
{
    bool has_total = false, has_other = false, has_space = false;
    for (size_t start = 0, end = 0; end <= text.len; end++) {
        if (end < text.len && (isalnum(text.ptr[end]) || !isascii(text.ptr[end]))) continue;
        const struct bytes word = bytes_of(end > start ? text.ptr + start : NULL, end - start);
        const bool is_total =
            word.len >= strlen("total") && text_is_listed(word, "total totals subtotal subtotals grandtotal ");
        has_total |= is_total;
        has_other = has_other || (word.len > 0 && !is_total && !text_is_listed(word, "sub grand "));
        has_space |= end < text.len && text.ptr[end] == ' ';
        start = end + 1;
    }
    if (has_total && !has_other) return TOTAL_ALONE;
    return has_total && has_space ? TOTAL_IN_NAME : TOTAL_NONE; /* not a key such as requests:total */
}

bool cell_is_formula(struct bytes text)
{
    size_t at = 0;
    while (at < text.len && is_one_of(text.ptr[at], "' ")) at++;
    return at < text.len && is_one_of(text.ptr[at], "=+-@");
}

bool cell_looks_like_number(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '\0' || !strchr("0123456789.,:/ eE%+-", text.ptr[i])) return false;
    }
    return text.len > 0 && text.ptr[0] != 'e' && text.ptr[0] != 'E';
}

bool cell_is_guarded(struct bytes text)
{
    if (!bytes_starts_with(text, "'")) return false;
    while (bytes_starts_with(text, "'")) text = bytes_after(text, 1);
    return cell_is_formula(text) || cell_looks_like_number(text);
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

/* Exactly three zeros could also follow a thousands separator. */
static bool is_zero_fraction(struct bytes text)
{
    for (size_t i = 1; i < text.len; i++)
        if (text.ptr[i] != '0') return false;
    return text.len > 1 && text.len != 4 && is_one_of(text.ptr[0], ".,");
}

/* Scientific notation that shows every digit of an integer, such as 1.200E+03. */
static bool read_scientific(struct bytes text, int64_t *ret_magnitude)
{
    size_t end = 2; /* of the mantissa */
    while (end < text.len && isdigit(text.ptr[end])) end++;
    if (text.len != end + strlen("E+03") || !isdigit(text.ptr[0]) || !is_one_of(text.ptr[1], ".,")) return false;
    const uint8_t *tail = text.ptr + end;
    if (!is_one_of(tail[0], "eE") || tail[1] != '+' || !isdigit(tail[2]) || !isdigit(tail[3])) return false;
    const size_t exponent = (size_t)(tail[2] - '0') * 10 + (size_t)(tail[3] - '0');
    if (exponent > EXPONENT_MAX || 2 + exponent > end) return false;
    int64_t magnitude = text.ptr[0] - '0';
    for (size_t i = 2; i < end; i++) {
        if (i < 2 + exponent)
            magnitude = magnitude * 10 + (text.ptr[i] - '0');
        else if (text.ptr[i] != '0')
            return false;
    }
    *ret_magnitude = magnitude;
    return true;
}

const char *cell_read_integer(struct bytes text, int64_t *ret_value)
{
    text = text_trim(text);
    if (text.len == 0) return "is empty; write an integer";
    const bool is_negative = text.ptr[0] == '-' || bytes_starts_with(text, MINUS_SIGN);
    const size_t first = text.len - without_sign(text).len;
    int128 magnitude = 0;
    size_t at = first;
    for (; at < text.len && isdigit(text.ptr[at]); at++) {
        magnitude = magnitude * 10 + (text.ptr[at] - '0');
        if (magnitude > (int128)INT64_MAX + is_negative) return "does not fit a signed 64-bit integer";
    }
    if (at > first && (at == text.len || is_zero_fraction(bytes_of(text.ptr + at, text.len - at)))) {
        *ret_value = (int64_t)(is_negative ? -magnitude : magnitude);
        return NULL;
    }
    if (read_scientific(without_sign(text), ret_value)) {
        if (is_negative) *ret_value = -*ret_value;
        return NULL;
    }
    if (!cell_is_numeric(text)) return "is not an integer";
    if (memchr(text.ptr, 'e', text.len) || memchr(text.ptr, 'E', text.len)) return MAY_BE_ROUNDED;
    return "is not a plain integer; save it without a fraction or thousands separators";
}

/* Whether this separator of an unsigned number could precede the thousands. */
static bool may_group(const char *digits, const char *separator)
{
    return digits[0] != '0' && separator > digits && separator - digits <= 3 && strlen(separator) == strlen(",000") &&
           strspn(separator + 1, "0123456789") == 3;
}

/* Copies a number with an ASCII sign and a decimal point. */
static const char *normalize_number(struct bytes text, bool groups_by_points, struct cell_number *room)
{
    text = text_trim(text);
    const struct bytes magnitude = without_sign(text);
    const bool is_negative = magnitude.len < text.len && text.ptr[0] != '+';
    if (magnitude.len + 2 > sizeof room->text) return "is too long for a number";
    if (magnitude.len == 0 || !(isalnum(magnitude.ptr[0]) || magnitude.ptr[0] == '.')) return NOT_A_NUMBER;
    if (memchr(magnitude.ptr, '\0', magnitude.len)) return NOT_A_NUMBER;
    char *digits = room->text + is_negative;
    room->text[0] = '-';
    memcpy(digits, magnitude.ptr, magnitude.len);
    digits[magnitude.len] = '\0';
    char *separator = strpbrk(digits, ".,");
    if (separator && (*separator == ',' || groups_by_points) && may_group(digits, separator))
        return "may have a thousands separator; remove that, or add a 0 to the fraction";
    if (separator) *separator = '.';
    return NULL;
}

/* Spreadsheets write a plus before the exponent. They have dropped no digit of the whole part if as many follow the
 * point as the exponent says. */
static bool may_be_rounded(const char *number)
{
    const char *exponent = strpbrk(number, "eE"), *point = strchr(number, '.');
    if (!exponent || exponent[1] != '+') return false;
    const long places = strtol(exponent + 2, NULL, 10);
    return places > EXPONENT_MAX || places > (point ? exponent - point - 1 : 0);
}

const char *cell_read_decimal(struct bytes text, bool groups_by_points, struct cell_number *room,
                              struct bytes *ret_text)
{
    int64_t integer = 0;
    decimal number = 0;
    if (cell_read_integer(text, &integer)) {
        const char *reason = normalize_number(text, groups_by_points, room);
        if (reason) return reason;
        const enum err err = decimal_parse(bytes_of_text(room->text), &number);
        if (err != ERR_OK) return err == ERR_RANGE ? "does not fit a signed 64-bit integer" : NOT_A_NUMBER;
        if (may_be_rounded(room->text)) return MAY_BE_ROUNDED;
    }
    struct decimal_text canonical;
    const struct bytes digits = decimal_format(number + decimal_make(integer, 0), &canonical);
    _Static_assert(sizeof canonical <= sizeof room->text, "room for any decimal");
    *ret_text = bytes_of(memcpy(room->text, digits.ptr, digits.len), digits.len);
    return NULL;
}

/* The length of the thousands separator at the start of the text, or 0. */
static size_t separator_bytes(struct bytes text, uint8_t mark)
{
    static const char *const separators[] = { ",", ".", " ", "'", "\u00a0", "\u202f", "\u2019" };
    for (size_t i = 0; i < sizeof separators / sizeof *separators; i++)
        if (text.ptr[0] != mark && bytes_starts_with(text, separators[i])) return strlen(separators[i]);
    return 0;
}

/* In India, the groups before the last have two digits. */
const char *cell_read_grouped(struct bytes text, uint8_t mark, struct cell_number *room, struct bytes *ret_text)
{
    const char *misplaced =
        mark == '.' ? "is not a number with a decimal point" : "is not a number with a decimal comma";
    uint8_t plain[sizeof room->text];
    text = text_trim(text);
    if (text.len > sizeof plain) return "is too long for a number";
    size_t len = 0, digits = 0, separators = 0, at = 0;
    while (at < text.len && text.ptr[at] != mark) {
        const size_t skipped = separator_bytes(bytes_of(text.ptr + at, text.len - at), mark);
        if (skipped == 0) {
            digits += isdigit(text.ptr[at]) != 0;
            plain[len++] = text.ptr[at++];
            continue;
        }
        if (digits < (separators > 0 ? 2U : 1U) || digits > 3 || (separators == 0 && plain[len - digits] == '0'))
            return misplaced;
        separators++;
        digits = 0;
        at += skipped;
    }
    if (separators > 0 && digits != 3) return misplaced;
    for (; at < text.len; at++) plain[len++] = text.ptr[at] == mark ? '.' : text.ptr[at];
    return cell_read_decimal(bytes_of(plain, len), false, room, ret_text);
}

/* Removes a currency from either end. */
static struct bytes without_currency(struct bytes text, struct bytes *currency)
{
    text = text_trim(text);
    for (int is_end = 0; is_end < 2; is_end++) {
        size_t len = 0;
        while (len < text.len && !is_one_of(text.ptr[is_end ? text.len - 1 - len : len], "0123456789.()+- ")) len++;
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

struct bytes cell_strip_money(struct bytes text, struct cell_number *room, struct bytes *ret_currency)
{
    *ret_currency = bytes_of_text("");
    struct bytes rest = without_currency(text, ret_currency);
    if (rest.len == 0 || rest.len >= sizeof room->text) return text;
    if (ret_currency->len > 0 && bytes_equal(rest, bytes_of_text("-"))) return bytes_of_text("0"); /* in accounting */
    const uint8_t last = rest.ptr[rest.len - 1];
    const bool ends_negative = last == '-' || (last == ')' && bytes_take_byte(&rest, '('));
    const struct bytes magnitude = ends_negative ? bytes_of(rest.ptr, rest.len - 1) : without_sign(rest);
    room->text[0] = ends_negative || (magnitude.len < rest.len && rest.ptr[0] != '+') ? '-' : '+';
    rest = without_currency(magnitude, ret_currency);
    if (ret_currency->len == 0 && !ends_negative) return text;
    memcpy(room->text + 1, rest.ptr, rest.len);
    return bytes_of(room->text, rest.len + 1);
}

/* Redis writes large scores as 1e+20. Spreadsheets round them, and write 1E+20. */
const char *cell_read_score(struct bytes text, bool groups_by_points, struct cell_number *room, struct bytes *ret_text)
{
    const char *reason = normalize_number(text, groups_by_points, room);
    if (reason) return reason;
    if (strstr(room->text, "E+")) return cell_read_decimal(text, groups_by_points, room, ret_text);
    char *end;
    errno = 0;
    const double score = strtod(room->text, &end);
    if (*end != '\0' || isnan(score) || strpbrk(room->text, "xX")) return NOT_A_NUMBER;
    if (errno == ERANGE && (score == 0 || isinf(score))) return "is out of the range of a double";
    *ret_text = bytes_of_text(room->text);
    return NULL;
}

const char *cell_read_time(struct bytes text, int64_t *ret_unix_ms)
{
    static const char invalid[] = "is not a time with a time zone, such as 2030-01-31T12:00:00Z";
    char copy[48] = { 0 };
    struct tm time = { 0 }, zone = { 0 };
    int64_t number, ms = 0;
    if (bytes_to_int64(text, &number) == ERR_OK && number >= YEAR_10000_MS) {
        *ret_unix_ms = number;
        return NULL;
    }
    if (text.len == 0 || text.len >= sizeof copy) return invalid;
    memcpy(copy, text.ptr, text.len);
    const char *at = strptime(copy, copy[10] == ' ' ? "%F %T" : "%FT%T", &time);
    if (!at) return invalid;
    if (*at == '.')
        for (int64_t weight = 100; isdigit((uint8_t)(*++at)); weight /= 10) ms += weight * (*at - '0');
    if (strptime(at, "%z", &zone) != copy + text.len) return invalid;
    const int day = time.tm_mday;
    const int64_t seconds = timegm(&time) - zone.tm_gmtoff;
    if (time.tm_mday != day || seconds < 0) return invalid;
    *ret_unix_ms = seconds * 1000 + ms;
    return NULL;
}

void cell_write_time(struct buffer *out, int64_t unix_ms)
{
    const time_t seconds = unix_ms / 1000;
    struct tm time;
    char text[32];
    if (unix_ms < YEAR_10000_MS && gmtime_r(&seconds, &time) && strftime(text, sizeof text, "%FT%T", &time) > 0)
        buffer_printf(out, "%s.%03dZ", text, (int)(unix_ms % 1000));
    else
        buffer_decimal(out, unix_ms);
}
