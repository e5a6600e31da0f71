/* SPDX-License-Identifier: Apache-2.0 */
#include "http/ledger_json.h"

#include "command/budget/words.h"
#include "http/json.h"

#define KEY_BYTES (2 * sizeof(uint64_t)) /* in hex, it has twice as many */
#define DETAIL_NAME_BYTES 32u

void ledger_json_write_key(struct buffer *out, struct row_key key)
{
    uint8_t bytes[KEY_BYTES];
    char digits[2 * KEY_BYTES];
    little_endian_store(little_endian_store(bytes, (uint64_t)key.written_ms, 8), key.hash, 8);
    hex_write(bytes_of(bytes, sizeof bytes), digits);
    buffer_text(out, "\"key\":\"");
    buffer_bytes(out, bytes_of(digits, sizeof digits));
    buffer_text(out, "\",\"written_ms\":");
    buffer_decimal(out, key.written_ms);
    buffer_u8(out, ',');
}

bool ledger_json_parse_key(struct bytes text, struct row_key *ret_key)
{
    uint8_t bytes[KEY_BYTES];
    if (text.len != 2 * KEY_BYTES) return false;
    for (size_t i = 0; i < KEY_BYTES; i++) {
        const int byte = hex_value(text.ptr + 2 * i, 2);
        if (byte < 0) return false;
        bytes[i] = (uint8_t)byte;
    }
    *ret_key = (struct row_key){ (int64_t)little_endian_load(bytes, 8), little_endian_load(bytes + 8, 8) };
    return true;
}

void ledger_json_write_position(struct buffer *out, const char *prefix, struct ledger_position position)
{
    char room[CHAIN_TEXT_BYTES];
    buffer_printf(out, ",\"%schain\":\"%s\",\"%sseq\":%lld", prefix, ledger_chain_text(position.chain, room), prefix,
                  (long long)position.seq);
}

/* Nothing for an empty text. */
static void write_text(struct buffer *out, const char *name, struct bytes text)
{
    if (text.len == 0) return;
    buffer_u8(out, ',');
    json_write_member(out, name, text);
}

static void write_amount(struct buffer *out, const char *name, decimal amount)
{
    write_text(out, name, bytes_of_text(word_of_amount(amount).text));
}

static void write_meters(struct buffer *out, struct bytes meters)
{
    buffer_text(out, ",\"meters\":[");
    for (struct bytes name, amount; ledger_pair_take(&meters, &name, &amount);) {
        buffer_u8(out, '{');
        json_write_name(out, name);
        write_text(out, "amount", amount);
        buffer_text(out, meters.len > 0 ? "}," : "}");
    }
    buffer_u8(out, ']');
}

static void write_detail(struct buffer *out, struct bytes detail)
{
    buffer_text(out, ",\"detail\":{");
    for (struct bytes name, value; ledger_pair_take(&detail, &name, &value);) {
        char terminated[DETAIL_NAME_BYTES] = { 0 };
        memcpy(terminated, name.ptr, lesser(name.len, sizeof terminated - 1));
        json_write_member(out, terminated, value);
        if (detail.len > 0) buffer_u8(out, ',');
    }
    buffer_u8(out, '}');
}

void ledger_json_write_row(struct buffer *out, const struct ledger_row *row)
{
    buffer_text(out, "\"db\":");
    buffer_decimal(out, row->db);
    write_text(out, "budget", row->budget);
    ledger_json_write_position(out, "", row->position);
    if (row->parent.chain != CHAIN_NONE) ledger_json_write_position(out, "parent_", row->parent);
    buffer_text(out, ",\"at_ms\":");
    buffer_decimal(out, row->at_ms);
    write_text(out, "type", bytes_of_text(ledger_type_name(row->type)));
    write_text(out, "id", row->id);
    if (row->has_amount) write_amount(out, "amount", row->amount);
    if (row->meters.len > 0) write_meters(out, row->meters);
    write_text(out, "user_name", row->user_name);
    write_amount(out, "change", row->change);
    write_amount(out, "balance", row->balance);
    write_amount(out, "purchased", row->purchased);
    if (row->detail.len > 0) write_detail(out, row->detail);
}
