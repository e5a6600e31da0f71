/* SPDX-License-Identifier: Apache-2.0 */
/* list: the counters there are, one by one, for lists that are read in parts. Any thread; others are served between, as
 * a shard's lock is held for some microseconds at a time. */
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

enum listing {
    LISTING_FOUND,
    LISTING_PAUSED, /* so many cells were looked at, none fits; there are more */
    LISTING_ENDED,
};

/* The next counter from *walk on that exists and whose name begins with prefix. *walk begins with zeroes and is moved
 * behind what was looked at; any other value is safe, and good for the life of the process. *cells is how many cells
 * may be looked at; what was used is taken off. Each counter that is there throughout a list is found exactly once. */
MUST_USE enum listing keyspace_list(struct keyspace *k, struct walk *walk, struct bytes prefix, uint32_t *cells,
                                    struct listed *ret_listed);
/* The counter that a record of the feed is about; it may not exist any more. False: it was dropped since (tidy.h), and
 * its place may be another's. */
struct feed_record;
MUST_USE bool keyspace_look(struct keyspace *k, const struct feed_record *record, struct listed *ret_listed);

#endif
