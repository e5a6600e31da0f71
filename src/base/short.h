/* SPDX-License-Identifier: Apache-2.0 */
/* short: memcmp and memcpy for typical key lengths. Two or three overlapping words cover such a key, which is faster
 * than a libc call. No byte beyond `len` is accessed. */
#ifndef QUIPU_BASE_SHORT_H
#define QUIPU_BASE_SHORT_H

#include "base/little_endian.h"

#include <stdbool.h>

static inline bool short_equal(const uint8_t *a, const uint8_t *b, size_t len)
{
    if (len < 8 || len > 24) return memcmp(a, b, len) == 0;
    const size_t last = len - 8, middle = last / 2;
    return ((little_endian_load(a, 8) ^ little_endian_load(b, 8)) |
            (little_endian_load(a + middle, 8) ^ little_endian_load(b + middle, 8)) |
            (little_endian_load(a + last, 8) ^ little_endian_load(b + last, 8))) == 0;
}

/* Returns the end of the copy. */
static inline uint8_t *short_copy(uint8_t *to, const uint8_t *from, size_t len)
{
    if (len < 8 || len > 16) return (uint8_t *)memcpy(to, from, len) + len;
    memcpy(to, from, 8);
    memcpy(to + len - 8, from + len - 8, 8);
    return to + len;
}

#endif
