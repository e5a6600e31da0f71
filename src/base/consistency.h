/* SPDX-License-Identifier: Apache-2.0 */
/* consistency: the levels at which commands run (docs/GUARANTEES.md). */
#ifndef QUIPU_BASE_CONSISTENCY_H
#define QUIPU_BASE_CONSISTENCY_H

#include "base/bytes.h"

#define REGION_BYTES 64u /* of a region's name, with its NUL */

/* The numbers are sent to peers. */
enum consistency { CONSISTENCY_LOCAL, CONSISTENCY_FRESH, CONSISTENCY_EXACT, CONSISTENCY_STRICT, CONSISTENCY_COUNT };

static inline const char *consistency_name(enum consistency level)
{
    static const char *const names[CONSISTENCY_COUNT] = { "local", "fresh", "exact", "strict" };
    return names[level];
}

/* Accepts any case. False: the text names no level. */
static inline bool consistency_parse(struct bytes text, enum consistency *ret_level)
{
    for (enum consistency level = 0; level < CONSISTENCY_COUNT; level++) {
        if (!bytes_equal_folded(text, consistency_name(level))) continue;
        *ret_level = level;
        return true;
    }
    return false;
}

/* Printable ASCII without spaces. Nodes that name no region share the empty one. */
static inline bool region_is_valid(struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] <= ' ' || name.ptr[i] > '~') return false;
    }
    return name.len < REGION_BYTES;
}

#endif
