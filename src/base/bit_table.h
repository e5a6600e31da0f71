/* SPDX-License-Identifier: Apache-2.0 */
/* bit_table: an immutable table of integers in frame-of-reference encoding. A column stores its lowest value and the
 * greatest common divisor of the differences from it. Each row then takes only the bits that the quotients need, so a
 * constant column takes none. Any value is read in constant time. The bytes never leave the process. */
#ifndef QUIPU_BASE_BIT_TABLE_H
#define QUIPU_BASE_BIT_TABLE_H

#include "base/err.h"
#include "base/little_endian.h"

#define BIT_TABLE_COLUMNS 16u

struct bit_row {
    int64_t values[BIT_TABLE_COLUMNS];
};

/* Allocates the encoding of at least one row. ERR_NOMEM. */
MUST_USE enum err bit_table_encode(const struct bit_row *rows, uint32_t count, uint8_t **ret_bytes, uint32_t *ret_len);

struct bit_column {
    uint64_t base, step;
    uint32_t offset, width; /* in bits, within a row */
};

/* A view of the encoding. */
struct bit_table {
    const uint8_t *bits;
    uint32_t rows, row_bits;
    uint32_t used; /* a bit for each column that has a value other than 0 */
    struct bit_column columns[BIT_TABLE_COLUMNS];
};

void bit_table_open(const uint8_t *bytes, struct bit_table *ret_table);

static inline int64_t bit_table_get(const struct bit_table *t, uint32_t row, uint32_t column)
{
    const struct bit_column *c = &t->columns[column];
    if (c->width == 0) return (int64_t)c->base;
    const uint32_t at = row * t->row_bits + c->offset, shift = at % 8;
    const uint8_t *bytes = t->bits + at / 8;
    const uint64_t bits = little_endian_load(bytes, 8) >> shift | (uint64_t)bytes[8] << 56 << (8 - shift);
    return (int64_t)(c->base + (bits & UINT64_MAX >> (64 - c->width)) * c->step);
}

void bit_table_read(const struct bit_table *t, uint32_t row, struct bit_row *ret_row);

#endif
