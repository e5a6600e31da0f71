/* SPDX-License-Identifier: Apache-2.0 */
/* little_endian: loads and stores integers of `len` bytes, up to 8, with the low byte first. */
#ifndef QUIPU_BASE_LITTLE_ENDIAN_H
#define QUIPU_BASE_LITTLE_ENDIAN_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Converts between host and little-endian byte order, in either direction. */
static inline uint64_t little_endian(uint64_t value)
{
    return __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? value : __builtin_bswap64(value);
}

/* Returns the end of the number. */
static inline uint8_t *little_endian_store(uint8_t *at, uint64_t value, size_t len)
{
    value = little_endian(value);
    memcpy(at, &value, len);
    return at + len;
}

static inline uint64_t little_endian_load(const uint8_t *at, size_t len)
{
    uint64_t value = 0;
    memcpy(&value, at, len);
    return little_endian(value);
}

#endif
