/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/words.h"

struct bytes word_take(struct bytes *text)
{
    return bytes_take_until(text, ' ');
}

bool word_take_amount(struct bytes *text, decimal *ret_amount)
{
    return decimal_parse(word_take(text), ret_amount) == ERR_OK;
}

bool word_take_integer(struct bytes *text, int64_t *ret_integer)
{
    return bytes_to_int64(word_take(text), ret_integer) == ERR_OK;
}

bool word_take_time(struct bytes *text, int64_t *ret_ms)
{
    return word_take_integer(text, ret_ms) && *ret_ms >= 0 && (uint64_t)*ret_ms < METER_TIME_MAX;
}

void word_add(struct buffer *out, struct bytes word)
{
    if (out->len > 0) buffer_u8(out, ' ');
    buffer_bytes(out, word);
}

void word_add_amount(struct buffer *out, decimal amount)
{
    struct sum_text room;
    word_add(out, sum_format(amount, &room));
}

void word_add_integer(struct buffer *out, int64_t integer)
{
    word_add_amount(out, decimal_make(integer, 0));
}

struct sum_text word_of_amount(decimal amount)
{
    struct sum_text room = { 0 };
    (void)sum_format(amount, &room); /* it writes from the start, and leaves room for the NUL */
    return room;
}
