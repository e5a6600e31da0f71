/* SPDX-License-Identifier: Apache-2.0 */
/* The numbers of the header are varints:
 *
 *   rows, used, and for each used column: zigzag(base), width, [step, unless the width is 0]
 *   the rows' bits, lowest first
 *   PADDING_BYTES */
#include "base/bit_table.h"

#include "base/alloc.h"
#include "base/varint.h"

#define HEADER_BYTES_MAX ((2 + 3 * BIT_TABLE_COLUMNS) * VARINT_BYTES_MAX)
#define PADDING_BYTES 8u /* a value is accessed as 9 bytes */

static uint64_t greatest_common_divisor(uint64_t a, uint64_t b)
{
    while (b > 0) {
        const uint64_t rest = a % b;
        a = b;
        b = rest;
    }
    return a;
}

static struct bit_column column_fit(const struct bit_row *rows, uint32_t count, uint32_t column, uint32_t offset)
{
    int64_t lowest = INT64_MAX, highest = INT64_MIN;
    for (const struct bit_row *row = rows; row < rows + count; row++) {
        if (row->values[column] < lowest) lowest = row->values[column];
        if (row->values[column] > highest) highest = row->values[column];
    }
    const uint64_t base = (uint64_t)lowest, range = (uint64_t)highest - base;
    uint64_t step = range;
    for (const struct bit_row *row = rows; row < rows + count && step > 1; row++)
        step = greatest_common_divisor((uint64_t)row->values[column] - base, step);
    return (struct bit_column){ base, step, offset, range > 0 ? 64 - (uint32_t)__builtin_clzll(range / step) : 0 };
}

static void table_fit(struct bit_table *t, const struct bit_row *rows)
{
    struct bit_row any = { 0 };
    for (const struct bit_row *row = rows; row < rows + t->rows; row++) {
        for (uint32_t i = 0; i < BIT_TABLE_COLUMNS; i++) any.values[i] |= row->values[i];
    }
    for (uint32_t i = 0; i < BIT_TABLE_COLUMNS; i++) {
        if (any.values[i] == 0) continue;
        t->used |= 1u << i;
        t->columns[i] = column_fit(rows, t->rows, i, t->row_bits);
        t->row_bits += t->columns[i].width;
    }
}

static uint8_t *header_put(uint8_t *to, const struct bit_table *t)
{
    to = varint_put(varint_put(to, t->rows), t->used);
    for (uint32_t i = 0; i < BIT_TABLE_COLUMNS; i++) {
        const struct bit_column *c = &t->columns[i];
        if (t->used >> i & 1) to = varint_put(varint_put(to, zigzag((int64_t)c->base)), c->width);
        if (c->width > 0) to = varint_put(to, c->step);
    }
    return to;
}

/* The bits are 0 before. */
static void column_put(uint8_t *bits, const struct bit_table *t, const struct bit_row *rows, uint32_t column)
{
    const struct bit_column c = t->columns[column];
    for (uint32_t row = 0, at = c.offset; row < t->rows; row++, at += t->row_bits) {
        const uint64_t difference = (uint64_t)rows[row].values[column] - c.base;
        const uint64_t value = c.step == 1 ? difference : difference / c.step;
        uint8_t *bytes = bits + at / 8;
        little_endian_store(bytes, little_endian_load(bytes, 8) | value << at % 8, 8);
        bytes[8] |= (uint8_t)(value >> 56 >> (8 - at % 8));
    }
}

enum err bit_table_encode(const struct bit_row *rows, uint32_t count, uint8_t **ret_bytes, uint32_t *ret_len)
{
    REQUIRE(count > 0 && count <= UINT32_MAX / (64 * BIT_TABLE_COLUMNS));
    struct bit_table t = { .rows = count };
    uint8_t header[HEADER_BYTES_MAX];
    table_fit(&t, rows);
    const uint32_t header_len = (uint32_t)(header_put(header, &t) - header);
    const uint32_t len = header_len + (count * t.row_bits + 7) / 8 + PADDING_BYTES;
    uint8_t *bytes = mem_alloc_zero(len, 1);
    if (!bytes) return ERR_NOMEM;
    memcpy(bytes, header, header_len);
    for (uint32_t i = 0; i < BIT_TABLE_COLUMNS; i++) {
        if (t.columns[i].width > 0) column_put(bytes + header_len, &t, rows, i);
    }
    *ret_bytes = bytes;
    *ret_len = len;
    return ERR_OK;
}

void bit_table_open(const uint8_t *bytes, struct bit_table *ret_table)
{
    struct bit_table *t = ret_table;
    t->rows = (uint32_t)varint_get_trusted(&bytes);
    t->used = (uint32_t)varint_get_trusted(&bytes);
    t->row_bits = 0;
    for (uint32_t i = 0; i < BIT_TABLE_COLUMNS; i++) {
        struct bit_column c = { .offset = t->row_bits };
        if (t->used >> i & 1) {
            c.base = (uint64_t)unzigzag(varint_get_trusted(&bytes));
            c.width = (uint32_t)varint_get_trusted(&bytes);
        }
        if (c.width > 0) c.step = varint_get_trusted(&bytes);
        t->columns[i] = c;
        t->row_bits += c.width;
    }
    t->bits = bytes;
}

void bit_table_read(const struct bit_table *t, uint32_t row, struct bit_row *ret_row)
{
    *ret_row = (struct bit_row){ 0 };
    for (uint32_t rest = t->used; rest != 0; rest &= rest - 1) {
        const uint32_t column = (uint32_t)__builtin_ctz(rest);
        ret_row->values[column] = bit_table_get(t, row, column);
    }
}
