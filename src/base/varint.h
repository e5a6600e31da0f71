/* SPDX-License-Identifier: Apache-2.0 */
/* varint: 64-bit numbers as LEB128, straight to and from memory, for paths that have made sure of their room before.
 * All others use the reader and the buffer of bytes.h, which write the same bytes. */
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

/* In its shortest form. Returns where it ends. */
static inline uint8_t *varint_put(uint8_t *to, uint64_t value)
{
    for (; value >= 0x80; value >>= 7) *to++ = (uint8_t)(value | 0x80);
    *to++ = (uint8_t)value;
    return to;
}

/* Of bytes that this process wrote: nothing is checked. */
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

/* Of bytes from outside: one of up to 63 bits in its shortest form, which ends before `end`. False for any other, sound
 * or not; *at has not moved then. */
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
