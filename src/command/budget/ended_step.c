/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/ended_step.h"

#include "command/budget/usage.h"

#define NO_AMOUNT "-"
#define EXPONENTS 16

/* Packed */

/* An amount is its significant digits and the number of zeroes after them, so a usual price takes two bytes. */
static void pack_amount(decimal amount, struct buffer *out)
{
    int zeroes = 0;
    for (; zeroes + 1 < EXPONENTS && amount % 10 == 0; zeroes++) amount /= 10;
    buffer_signed(out, amount * EXPONENTS + zeroes);
}

static decimal unpack_amount(struct reader *in)
{
    const int128 packed = reader_signed(in);
    const int zeroes = (int)((uint128)packed % EXPONENTS);
    const decimal digits = (packed - zeroes) / EXPONENTS;
    int64_t unit = 1;
    for (int i = 0; i < zeroes; i++) unit *= 10;
    in->failed |= digits > DECIMAL_MAX / unit || digits < DECIMAL_MIN / unit;
    return in->failed ? 0 : digits * unit;
}

struct ended_record ended_step_pack(const struct ended_step *ended, struct buffer *out)
{
    REQUIRE(ended->step < ENDING_STEPS && out->len == 0);
    const unsigned flags = ended->step | (ended->is_strict_cost ? ENDED_STRICT_COST : 0) |
                           (ended->meters > 0 ? ENDED_HAS_METERS : 0) | (ended->was_reserved ? ENDED_WAS_RESERVED : 0) |
                           (ended->budgets.text[0] ? ENDED_HAS_BUDGETS : 0);
    pack_amount(ended->amount, out);
    if (flags & ENDED_HAS_METERS) buffer_varint(out, ended->meters);
    if (flags & ENDED_WAS_RESERVED) pack_amount(ended->reserved, out);
    for (size_t i = 0; flags & ENDED_HAS_BUDGETS && i < DIGEST_BYTES; i += 2)
        buffer_u8(out, (uint8_t)hex_value((const uint8_t *)ended->budgets.text + i, 2));
    buffer_bytes(out, ended->others);
    return (struct ended_record){ flags, buffer_view(out) };
}

bool ended_step_unpack(struct ended_record record, struct ended_step *ret_ended)
{
    struct reader in = reader_of(record.fields);
    struct ended_step ended = { .step = record.flags & ENDED_STEP_MASK,
                                .amount = unpack_amount(&in),
                                .was_reserved = record.flags & ENDED_WAS_RESERVED,
                                .is_strict_cost = record.flags & ENDED_STRICT_COST };
    if (record.flags & ENDED_HAS_METERS) ended.meters = (uint32_t)reader_varint(&in);
    if (ended.was_reserved) ended.reserved = unpack_amount(&in);
    if (record.flags & ENDED_HAS_BUDGETS) hex_write(reader_bytes(&in, DIGEST_BYTES / 2), ended.budgets.text);
    ended.others = reader_bytes(&in, reader_left(&in));
    if (in.failed || ended.step >= ENDING_STEPS) return false;
    *ret_ended = ended;
    return true;
}

/* Text: "AMOUNT [METERS] [RESERVED [DIGEST [KEYS]]]" */

void ended_step_print(const struct ended_step *ended, struct buffer *out)
{
    word_add_amount(out, ended->amount);
    usage_add_digest(ended->meters, out);
    if (ended->was_reserved) word_add_amount(out, ended->reserved);
    if (!ended->budgets.text[0]) return;
    if (!ended->was_reserved) word_add(out, bytes_of_text(NO_AMOUNT));
    word_add(out, bytes_of_text(ended->budgets.text));
    if (ended->others.len > 0) word_add(out, ended->others);
}

bool budgets_digest_take(struct bytes *text, struct budgets_digest *ret_digest)
{
    const struct bytes word = word_take(text);
    if (word.len == DIGEST_BYTES) memcpy(ret_digest->text, word.ptr, DIGEST_BYTES);
    return word.len == DIGEST_BYTES;
}

bool ended_step_parse(enum recorded_step step, struct bytes text, struct ended_step *ret_ended)
{
    struct ended_step ended = { .step = step };
    if (!word_take_amount(&text, &ended.amount)) return false;
    ended.meters = usage_take_digest(&text);
    ended.was_reserved = word_take_amount(&text, &ended.reserved);
    if (text.len > 0 && !budgets_digest_take(&text, &ended.budgets)) return false;
    ended.others = text;
    *ret_ended = ended;
    return true;
}
