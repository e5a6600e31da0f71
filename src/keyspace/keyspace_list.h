/* SPDX-License-Identifier: Apache-2.0 */
/* list: a copy of one counter, for scans and notifications that use it after the shard's lock is released. */
#ifndef QUIPU_COUNT_KEYSPACE_LIST_H
#define QUIPU_COUNT_KEYSPACE_LIST_H

#include "keyspace/keyspace.h"

/* A counter on a list. */
struct listed {
    struct walk at; /* a list that goes on from here begins with this one */
    struct seen seen;
    size_t name_len;
    uint8_t name[NAME_BYTES_MAX];
};

/* The position from which keyspace_walk visits this cell first. */
static inline struct walk walk_at(cell_ref cell)
{
    return (struct walk){ .shard = (uint32_t)(cell >> 32), .cell = (uint32_t)cell - 1 };
}

/* The counter that a record of the feed is about; it may not exist any more. False: it was dropped since (tidy.h), and
 * its place may be another's. */
struct feed_record;
MUST_USE bool keyspace_look(struct keyspace *k, const struct feed_record *record, struct listed *ret_listed);

#endif
