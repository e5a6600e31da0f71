/* SPDX-License-Identifier: Apache-2.0 */
/* pending_record: the state of a counter's pending writes. Private to the keyspace.
 *
 * A counter has a pending-write record while any of its changes is not durable. A commit that runs out of memory keeps
 * a detached dirty list for its retry, while workers put the same counters on the next list. At most two
 * consecutive commits use the lists at a time, so a record has one link, and a cell a listed and a dirty bit, for each
 * parity of the commit number. The bits are in the cell because encoding touches that anyway, and an increment of a
 * dirty counter then need not touch the record.
 *
 * Listed means on the list; dirty means that the list's commit must write it. Encoding takes all of a counter's
 * changes, including those made after the list was detached. The counter is then on the next list but not dirty, and
 * the next commit skips it unless it changes again. Writing the same state under a new seq would be wrong: a reset in
 * between has observed all increments, but the new seq would look like a further one. */
#ifndef QUIPU_KEYSPACE_STORE_PENDING_RECORD_H
#define QUIPU_KEYSPACE_STORE_PENDING_RECORD_H

#include <stdint.h>

/* The own entry that a serialized or expanded counter stores. */
enum own_state {
    OWN_COMMITTED, /* it is the last committed version, and has to be saved (versions.h) before it changes */
    OWN_SAVED,     /* it may change */
    OWN_REWRITTEN, /* it has been serialized with changes, and so with the placeholder seq of crdt/reset.h */
};

#define REWRITES_HOT 4u
#define PENDING_COMMIT_MASK ((UINT32_C(1) << 25) - 1)

/* `commit` and `seq` need only their low bits, since they are close to the stripe's commit number and to the last
 * published seq. */
struct pending_record {
    /* The value without the increments that are only in `net`. Of an inline cell, the durable one; unused for an
     * expanded cell. */
    int64_t net_stored;
    union {
        struct own_version *versions;
        uint32_t seq; /* of an inline cell: the last that a commit assigned */
    };
    uint32_t cell;
    uint32_t next[2];          /* on the dirty lists of even and odd numbers */
    uint32_t commit : 25;      /* the last commit that encoded the counter, ... */
    uint32_t is_in_flight : 1; /* ... which is not published yet. Thousands can be, while a sync hangs */
    uint32_t state : 2;        /* enum own_state */
    uint32_t is_quiet : 1;     /* garbage collection wrote the last change, so the feed omits it */
    uint32_t rewrites : 3;     /* the changes through a working copy, up to REWRITES_HOT */
};
_Static_assert(sizeof(struct pending_record) == 32, "two records share a line");

#endif
