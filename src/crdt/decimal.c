/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/decimal.h"

#define EXPONENT_MAX 100000 /* beyond it, every input is 0 or out of range */
#define SHORT_WHOLE_DIGITS_MAX 18u

/* A number as it was written. */
struct numeral {
    bool is_negative;
    struct bytes whole, fraction; /* digits */
    int32_t exponent;
};

/* True for a minus. */
static bool take_sign(struct bytes *rest)
{
    return !bytes_take_byte(rest, '+') && bytes_take_byte(rest, '-');
}

static struct bytes take_digits(struct bytes *rest)
{
    struct bytes digits = bytes_of(rest->ptr, 0);
    while (digits.len < rest->len && rest->ptr[digits.len] >= '0' && rest->ptr[digits.len] <= '9') digits.len++;
    *rest = bytes_of(rest->ptr + digits.len, rest->len - digits.len);
    return digits;
}

static bool take_exponent(struct bytes *rest, int32_t *ret_exponent)
{
    const bool is_negative = take_sign(rest);
    const struct bytes digits = take_digits(rest);
    int32_t exponent = 0;
    for (size_t i = 0; i < digits.len && exponent < EXPONENT_MAX; i++) exponent = exponent * 10 + (digits.ptr[i] - '0');
    *ret_exponent = is_negative ? -exponent : exponent;
    return digits.len > 0;
}

static bool numeral_read(struct bytes rest, struct numeral *ret_numeral)
{
    if (rest.len == 0 || rest.len > DECIMAL_INPUT_BYTES_MAX) return false;
    struct numeral n = { .is_negative = take_sign(&rest) };
    n.whole = take_digits(&rest);
    if (bytes_take_byte(&rest, '.')) n.fraction = take_digits(&rest);
    if ((bytes_take_byte(&rest, 'e') || bytes_take_byte(&rest, 'E')) && !take_exponent(&rest, &n.exponent))
        return false;
    *ret_numeral = n;
    return rest.len == 0 && n.whole.len + n.fraction.len > 0;
}

/* Counted from the first digit; there are zeroes on both sides. */
static int digit_at(const struct numeral *n, int64_t index)
{
    if (index < 0 || (size_t)index >= n->whole.len + n->fraction.len) return 0;
    return ((size_t)index < n->whole.len ? n->whole.ptr[index] : n->fraction.ptr[(size_t)index - n->whole.len]) - '0';
}

static bool rounds_up(const struct numeral *n, int64_t first_dropped, bool is_odd)
{
    const int digit = digit_at(n, first_dropped);
    if (digit != 5) return digit > 5;
    for (int64_t i = first_dropped + 1; (size_t)i < n->whole.len + n->fraction.len; i++) {
        if (digit_at(n, i) > 0) return true;
    }
    return is_odd;
}

/* The common case needs neither rounding nor 128 bits. */
static bool numeral_is_short(const struct numeral *n)
{
    return n->exponent == 0 && n->fraction.len <= DECIMAL_PLACES && n->whole.len <= SHORT_WHOLE_DIGITS_MAX;
}

static int64_t digits_value(struct bytes digits, size_t places)
{
    int64_t value = 0;
    for (size_t i = 0; i < digits.len; i++) value = value * 10 + (digits.ptr[i] - '0');
    for (size_t i = digits.len; i < places; i++) value *= 10;
    return value;
}

enum err decimal_parse(struct bytes text, decimal *ret_decimal)
{
    struct numeral n;
    if (!numeral_read(text, &n)) return ERR_NOT_NUMBER;
    if (numeral_is_short(&n)) {
        const decimal size = decimal_make(digits_value(n.whole, 0), digits_value(n.fraction, DECIMAL_PLACES));
        *ret_decimal = n.is_negative ? -size : size;
        return ERR_OK;
    }
    const int64_t digits = (int64_t)(n.whole.len + n.fraction.len);
    const int64_t kept = (int64_t)n.whole.len + n.exponent + DECIMAL_PLACES;
    const decimal limit = n.is_negative ? -DECIMAL_MIN : DECIMAL_MAX;
    decimal size = 0;
    for (int64_t i = 0; i < kept && size <= limit && (size > 0 || i < digits); i++) size = size * 10 + digit_at(&n, i);
    size += rounds_up(&n, kept, size & 1);
    if (size > limit) return ERR_RANGE;
    *ret_decimal = n.is_negative ? -size : size;
    return ERR_OK;
}

/* Writes backwards, and returns the first byte. */
static uint8_t *put_digits(uint8_t *end, uint64_t number, int digits_min)
{
    for (; number > 0 || digits_min > 0; number /= 10, digits_min--) *--end = (uint8_t)('0' + number % 10);
    return end;
}

struct bytes decimal_format(decimal d, struct decimal_text *room)
{
    REQUIRE(d >= DECIMAL_MIN && d <= DECIMAL_MAX);
    const int64_t whole = decimal_whole(d), signed_fraction = (int64_t)(d - decimal_make(whole, 0));
    uint64_t fraction = (uint64_t)(d < 0 ? -signed_fraction : signed_fraction);
    uint8_t *const end = room->bytes + sizeof room->bytes, *at = end;
    if (fraction > 0) {
        int places = DECIMAL_PLACES;
        for (; fraction % 10 == 0; fraction /= 10) places--;
        at = put_digits(at, fraction, places);
        *--at = '.';
    }
    at = put_digits(at, d < 0 ? -(uint64_t)whole : (uint64_t)whole, 1);
    if (d < 0) *--at = '-';
    return bytes_of(at, (size_t)(end - at));
}
