/* SPDX-License-Identifier: Apache-2.0 */
/* older: versions of entries that newer ones have superseded, kept beside a shard's cells for as long as a loose boot
 * came between them (trail.h, (3)): with them an entry can be taken apart into what its replica had before the fork and
 * what was added since. Private to the keyspace; always used under the shard's lock.
 *  (1) Of an entry only those versions are kept that stood when a loose boot began.
 *  (2) Nothing is kept of a replica none of whose boots is loose, so on most nodes most of the time there is nothing.
 * They lie in order, in parts of some cells each: one table for all of the shard would stop its clients while it
 * grows. One costs 32 bytes, and up to half as much again is room for more. */
#ifndef QUIPU_COUNT_KEYSPACE_OLDER_H
#define QUIPU_COUNT_KEYSPACE_OLDER_H

#include "crdt/block.h"
#include "crdt/trail.h"

enum older_kind { OLDER_GONE, OLDER_COMPACT, OLDER_WIDE, OLDER_SERIALIZED };

struct older_row {
    uint32_t cell;
    uint16_t replica;
    uint8_t kind;
    union {
        uint8_t position; /* COMPACT */
        uint8_t serialized_len;
    };
    uint64_t seq;
    union {
        int64_t net;         /* COMPACT */
        struct entry *wide;  /* with extras, or a number that is too large */
        uint8_t *serialized; /* what older_add makes of a wide one without lists */
    };
    generation_id generation;
};
_Static_assert(sizeof(struct older_row) == 32, "there may be one for each counter");

struct older_part {
    struct older_row *rows; /* by cell and replica, falling in seq */
    uint32_t count, cap;
};

/* Zero-initialised is empty. */
struct older {
    struct older_part *parts; /* by cell */
    uint32_t parts_count;     /* 0 or a power of two */
    uint32_t live, cap;       /* rows of all parts */
    size_t wide_block_bytes;  /* what the wide ones may add to a block, beyond compact ones */
    size_t wide_bytes;        /* in memory, beside their rows */
    struct older_room *room;  /* where serialized rows are decoded */
};

void older_release(struct older *o);
size_t older_bytes(const struct older *o); /* in memory */
/* At most so many bytes do all kept versions add to a block. */
size_t older_block_bytes(const struct older *o);
/* The kept versions of the cell's entry below a seq, falling. Their extras stay the table's, and are valid until
 * the next call. Returns how many. (While a commit is on its way the durable entry's own seq is among them.) */
uint32_t older_find(const struct older *o, uint32_t cell, uint32_t replica, uint64_t below,
                    struct entry ret_older[BLOCK_OLDER_MAX]);
/* The kept version of just that seq; one with seq 0 if there is none. Its extras survive an older_find. */
struct entry older_version(const struct older *o, uint32_t cell, uint32_t replica, uint64_t seq);
/* Making a row is apart from adding it, so that whatever can fail comes before the first change. Takes over the
 * version's extras; ERR_NOMEM leaves them the caller's. */
MUST_USE enum err older_make(uint32_t cell, uint32_t replica, const struct entry *version, struct older_row *ret_row);
void older_unmake(struct older_row *row); /* of one that was not added */
/* After ERR_OK so many of the cell may be added. */
MUST_USE enum err older_reserve(struct older *o, uint32_t cell, uint32_t more);
void older_add(struct older *o, const struct older_row *row); /* not one that is there */
/* Drops all versions of the cell's entry but those that are in the list. */
void older_retain(struct older *o, uint32_t cell, uint32_t replica, const struct entry *versions, uint32_t count);
/* The seq of the durable entry that the cell has of the replica. */
typedef uint64_t older_entry_seq(const void *context, uint32_t cell, uint32_t replica);
/* Drops all of the replica that (1) does not keep any more, now that more boots of the trail are firm. In slices, with
 * *part 0 at first; false: that was the last. */
MUST_USE bool older_prune(struct older *o, uint32_t *part, uint32_t replica, const struct trail *trail,
                          older_entry_seq *entry_seq, const void *context);

#endif
