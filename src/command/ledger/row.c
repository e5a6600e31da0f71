/* SPDX-License-Identifier: Apache-2.0 */
#include "command/ledger/row.h"

#include <stdio.h>

const char *ledger_type_name(enum ledger_type type)
{
#define X(name, text) text,
    static const char *const names[LEDGER_TYPES] = { LEDGER_TYPE_LIST(X) };
#undef X
    return names[type];
}

const char *ledger_chain_text(uint64_t chain, char room[CHAIN_TEXT_BYTES])
{
    if (chain == CHAIN_PROVISIONAL) return "provisional";
    snprintf(room, CHAIN_TEXT_BYTES, "%016llx", (unsigned long long)chain);
    return room;
}

void ledger_pair_add(struct buffer *pairs, struct bytes name, struct bytes value)
{
    buffer_string(pairs, name);
    buffer_string(pairs, value);
}

bool ledger_pair_take(struct bytes *pairs, struct bytes *ret_name, struct bytes *ret_value)
{
    if (pairs->len == 0) return false;
    struct reader r = reader_of(*pairs);
    *ret_name = reader_string(&r, pairs->len);
    *ret_value = reader_string(&r, pairs->len);
    *pairs = bytes_after(*pairs, pairs->len - reader_left(&r));
    return !r.failed;
}

void ledger_row_encode(const struct ledger_row *row, struct buffer *out)
{
    buffer_u64(out, row->position.chain);
    buffer_u64(out, __builtin_bswap64((uint64_t)row->position.seq));
    buffer_u8(out, (uint8_t)row->type);
    buffer_u8(out, (uint8_t)row->db);
    buffer_varint(out, (uint64_t)row->at_ms);
    buffer_varint(out, row->parent.chain);
    buffer_u8(out, row->has_amount);
    const decimal amounts[] = { row->amount, row->change, row->balance, row->purchased };
    const struct bytes texts[] = { row->budget, row->id, row->user_name, row->meters, row->detail };
    for (size_t i = 0; i < sizeof amounts / sizeof *amounts; i++) buffer_signed(out, amounts[i]);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) buffer_string(out, texts[i]);
}

bool ledger_row_decode(struct bytes encoded, struct ledger_row *ret_row)
{
    struct ledger_row *row = ret_row;
    struct reader r = reader_of(encoded);
    row->position.chain = reader_u64(&r);
    const uint64_t seq = __builtin_bswap64(reader_u64(&r));
    const uint8_t type = reader_u8(&r);
    row->db = reader_u8(&r);
    row->at_ms = (int64_t)reader_varint(&r);
    row->parent.chain = reader_varint(&r);
    row->has_amount = reader_u8(&r) != 0;
    decimal *const amounts[] = { &row->amount, &row->change, &row->balance, &row->purchased };
    struct bytes *const texts[] = { &row->budget, &row->id, &row->user_name, &row->meters, &row->detail };
    for (size_t i = 0; i < sizeof amounts / sizeof *amounts; i++) *amounts[i] = reader_signed(&r);
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) *texts[i] = reader_string(&r, encoded.len);
    if (reader_end(&r) != ERR_OK || type >= LEDGER_TYPES || row->db >= DATABASES || seq == 0 || seq > INT64_MAX)
        return false;
    row->type = type;
    row->position.seq = (int64_t)seq;
    row->parent.seq = row->parent.chain == CHAIN_NONE ? 0 : row->position.seq - 1;
    return true;
}
