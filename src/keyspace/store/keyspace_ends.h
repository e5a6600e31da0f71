/* SPDX-License-Identifier: Apache-2.0 */
/* ends: which of a shard's counters changes next by the clock alone, as deadlines pass. Private to the keyspace; always
 * used under the shard's lock. A heap, where each counter that has a time to come stands once, at heap_place - 1. */
#ifndef QUIPU_COUNT_KEYSPACE_ENDS_H
#define QUIPU_COUNT_KEYSPACE_ENDS_H

#include "base/err.h"

#include <stddef.h>
#include <stdint.h>

struct __attribute__((packed, aligned(4))) end {
    uint64_t at_ms;
    uint32_t cell;
};

/* Zero-initialised is empty. */
struct ends {
    struct end *items;
    uint32_t count, cap;
    uint64_t passed; /* counters that a deadline has ended */
};

struct shard;

void ends_release(struct ends *e);
size_t ends_bytes(const struct ends *e);
/* After ERR_OK the next ends_update cannot lack room. */
MUST_USE enum err ends_reserve(struct ends *e);
/* The cell, an expanded one, has another until_ms now. */
void ends_update(struct ends *e, const struct shard *s, uint32_t cell);
/* The cell that changes first, if its time has come; else 0. */
static inline uint32_t ends_due(const struct ends *e, uint64_t now_ms)
{
    return e->count > 0 && e->items[0].at_ms <= now_ms ? e->items[0].cell : 0;
}

#endif
