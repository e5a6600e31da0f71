/* SPDX-License-Identifier: Apache-2.0 */
/* varint: LEB128 for 64-bit numbers, directly in memory, for hot paths that have already checked their bounds. Other
 * code uses the reader and buffer of bytes.h, which have the same encoding. */
#ifndef QUIPU_BASE_VARINT_H
#define QUIPU_BASE_VARINT_H

#include <stdbool.h>
#include <stdint.h>

#define VARINT_BYTES_MAX 10u

static inline uint64_t zigzag(int64_t value)
{
    return (uint64_t)value << 1 ^ (value < 0 ? UINT64_MAX : 0);
}

static inline int64_t unzigzag(uint64_t value)
{
    return (int64_t)(value >> 1 ^ (0 - (value & 1)));
}

/* Writes the shortest form and returns its end. */
static inline uint8_t *varint_put(uint8_t *to, uint64_t value)
{
    for (; value >= 0x80; value >>= 7) *to++ = (uint8_t)(value | 0x80);
    *to++ = (uint8_t)value;
    return to;
}

/* Unchecked: only for bytes that this process wrote. */
static inline uint64_t varint_get_trusted(const uint8_t **at)
{
    uint64_t value = *(*at)++;
    if (value < 0x80) return value;
    value &= 0x7f;
    for (uint32_t shift = 7;; shift += 7) {
        const uint8_t byte = *(*at)++;
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) return value;
    }
}

/* For untrusted input: reads a value of up to 63 bits in its shortest form that ends before `end`. For anything else,
 * even a valid larger value, returns false and leaves *at unchanged. */
static inline bool varint_get(const uint8_t **at, const uint8_t *end, uint64_t *ret_value)
{
    uint64_t value = 0;
    const uint8_t *next = *at;
    if (next < end && *next < 0x80) {
        *ret_value = *(*at)++;
        return true;
    }
    for (unsigned shift = 0; next < end && shift < 63; shift += 7) {
        const uint8_t byte = *next++;
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte >= 0x80) continue;
        if (byte == 0 && shift > 0) return false;
        *at = next;
        *ret_value = value;
        return true;
    }
    return false;
}

#endif
