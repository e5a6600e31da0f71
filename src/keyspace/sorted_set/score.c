/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/sorted_set/score.h"

#include <stdio.h>
#include <stdlib.h>

#define SUMMAND_LIMIT 0x1p62
#define PLAIN_INTEGER_MAX 0x1p62 /* up to here, Redis prints all digits of an integer */
#define ROUNDED_MIN 1e-6
#define DIGITS_KEPT 15
#define DIGITS_MAX 17 /* which identify any double */

static struct bytes format_integer(double score, struct score_text *room)
{
    char *const end = room->bytes + sizeof room->bytes, *at = end;
    for (uint64_t rest = (uint64_t)__builtin_fabs(score); rest > 0 || at == end; rest /= 10)
        *--at = (char)('0' + rest % 10);
    if (__builtin_signbit(score)) *--at = '-';
    return bytes_of(at, (size_t)(end - at));
}

/* A positive number as d.ddd times a power of ten. */
struct digits {
    char text[32];
    int count, exponent;
};

/* Every number of up to DIGITS_KEPT digits survives a round trip through a normal double, so fewer need not be
 * tried. */
static struct digits shortest_digits(double size)
{
    struct digits d = { .count = __builtin_isnormal(size) ? DIGITS_KEPT - 1 : 0 };
    do REQUIRE(snprintf(d.text, sizeof d.text, "%#.*e", d.count++, size) > 0);
    while (d.count < DIGITS_MAX && strtod(d.text, NULL) != size);
    d.exponent = (int)strtol(d.text + d.count + 2, NULL, 10);
    memmove(d.text + 1, d.text + 2, (size_t)d.count - 1);
    while (d.text[d.count - 1] == '0') d.count--;
    return d;
}

/* Returns the length. The limits of the plain forms are those of Redis. */
static int format_digits(const struct digits *d, char *out, size_t cap)
{
    static const char zeroes[] = "0000000";
    const int whole = d->exponent + 1, places = d->count - whole;
    if (places <= 0 ? places < -7 : places > 6 && abs(d->exponent) > 3)
        return snprintf(out, cap, "%c%s%.*se%+d", d->text[0], d->count > 1 ? "." : "", d->count - 1, d->text + 1,
                        d->exponent);
    if (places <= 0) return snprintf(out, cap, "%.*s%.*s", d->count, d->text, -places, zeroes);
    if (whole <= 0) return snprintf(out, cap, "0.%.*s%.*s", -whole, zeroes, d->count, d->text);
    return snprintf(out, cap, "%.*s.%.*s", whole, d->text, places, d->text + whole);
}

struct bytes score_format(double score, struct score_text *room)
{
    const double size = __builtin_fabs(score);
    if (size <= PLAIN_INTEGER_MAX && size == (double)(int64_t)size) return format_integer(score, room);
    if (!__builtin_isfinite(score)) return bytes_of_text(score > 0 ? "inf" : score < 0 ? "-inf" : "nan");
    const struct digits digits = shortest_digits(size);
    const size_t sign = score < 0;
    room->bytes[0] = '-';
    const int len = format_digits(&digits, room->bytes + sign, sizeof room->bytes - sign);
    REQUIRE(len > 0 && sign + (size_t)len < sizeof room->bytes);
    return bytes_of(room->bytes, sign + (size_t)len);
}

/* Divides with over 64 significant bits and a sticky last bit, so that only the conversion rounds. */
static double score_of_decimal(decimal d)
{
    const uint128 size = (uint128)(d < 0 ? -d : d);
    if (size >> 53 == 0) return (double)(int64_t)d / (double)DECIMAL_ONE;
    const int shift = size >> 64 > 0 ? __builtin_clzll((uint64_t)(size >> 64)) : 63;
    const uint128 scaled = size << shift, quotient = scaled / DECIMAL_ONE;
    const double score = (double)(quotient | (quotient * DECIMAL_ONE != scaled)) / (double)(UINT64_C(1) << shift);
    return d < 0 ? -score : score;
}

double score_of_value(const struct value *v)
{
    if (v->form == VALUE_INTEGER) return (double)v->integer;
    if (v->form == VALUE_DECIMAL) return score_of_decimal(decimal_make(v->integer, v->fraction));
    struct score_text text = { 0 };
    if (v->text.len > 0 && v->text.len < sizeof text.bytes) memcpy(text.bytes, v->text.ptr, v->text.len);
    const double score = strtod(text.bytes, NULL);
    return __builtin_isnan(score) ? 0 : score;
}

double score_of_member(const struct value *v, struct bytes assigned)
{
    const struct value text = { .form = VALUE_TEXT, .text = assigned };
    decimal rounded;
    if (v->form == VALUE_TEXT || !assigned.ptr || value_number(&text, &rounded) != ERR_OK) return score_of_value(v);
    return score_of_value(&text) + score_of_decimal(decimal_make(v->integer, v->fraction) - rounded);
}

/* For a score below SUMMAND_LIMIT. False if no decimal reads back as the score; the result is then the nearest. */
static bool shortest_decimal(double score, decimal *ret_decimal)
{
    const int64_t whole = (int64_t)score;
    const double fraction = score - (double)whole;
    *ret_decimal = decimal_make(whole, 0);
    if (fraction == 0) return true;
    for (int64_t scale = 10; scale <= DECIMAL_ONE; scale *= 10) {
        const int64_t digits = (int64_t)(fraction * (double)scale + (score < 0 ? -0.5 : 0.5));
        const bool is_near =
            __builtin_fabs((double)digits / (double)scale - fraction) <= __builtin_fabs(score) * 0x1p-51;
        if (!is_near && scale < DECIMAL_ONE) continue;
        *ret_decimal = decimal_make(whole, digits * (DECIMAL_ONE / scale));
        if (score_of_decimal(*ret_decimal) == score) return true;
    }
    return false;
}

struct value value_of_score(double score, struct score_text *room)
{
    decimal d;
    if (__builtin_fabs(score) < SUMMAND_LIMIT && shortest_decimal(score, &d)) return value_of_decimal(d);
    return value_of_bytes(score_format(score, room));
}

bool score_to_decimal(double score, decimal *ret_decimal)
{
    const double size = __builtin_fabs(score);
    return size < SUMMAND_LIMIT && (shortest_decimal(score, ret_decimal) || size >= ROUNDED_MIN);
}

bool score_takes_increments(double score)
{
    return __builtin_fabs(score) < SUMMAND_LIMIT;
}
