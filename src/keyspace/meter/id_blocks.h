/* SPDX-License-Identifier: Apache-2.0 */
/* id_blocks: the ids that an open meter remembers, as members of its collection. Private to the keyspace.
 *
 *  (1) An event has one block on each level, given by its time and hash. It is stored in the first that has room, and
 *      never moves. A lookup reads all levels, so blocks may arrive and expire in any order.
 *  (2) Each replica keeps its own copy of a block, written like SET NX. The block is the union of the valid copies.
 *  (3) A copy names an epoch, and is valid while the meter's anchor holds that value. A deletion writes only the
 *      members that its node has, but by clearing the anchor it also voids the blocks that a concurrent handover
 *      writes. A copy that a client's command has written, with NO_EPOCH, needs no anchor.
 *  (4) A value of the anchor that a deletion has missed is not used if it has another TTL than the new meter.
 *  (5) The ids of untimed events (untimed_ids.h) have their own levels. A lookup of those reads several periods, so it
 *      ends a path at the first block that has never been written. */
#ifndef QUIPU_KEYSPACE_METER_ID_BLOCKS_H
#define QUIPU_KEYSPACE_METER_ID_BLOCKS_H

#include "keyspace/meter/periods.h"

#define ANCHOR_NAME "id"
#define NO_EPOCH 0u
#define ID_BLOCK_NAME_BYTES 7u

struct event_hash {
    uint64_t hash;   /* event_hash_of, or untimed_hash_of */
    uint32_t minute; /* since 1970; of an untimed event, the first of its period */
    bool is_untimed;
};

/* A part is a share of the period's hashes. */
enum id_level {
    ID_LEVEL_DAY,
    ID_LEVEL_HOUR,
    ID_LEVEL_MINUTE,
    ID_LEVEL_PART,
    ID_LEVEL_SMALL_PART,
    ID_LEVEL_UNTIMED,
    ID_LEVEL_UNTIMED_PART,
    ID_LEVEL_UNTIMED_SMALL_PART,
    ID_LEVELS,
};
#define UNTIMED_PART_BITS 6u

static inline bool id_level_is_untimed(enum id_level level)
{
    return level >= ID_LEVEL_UNTIMED;
}

static inline uint32_t hash_part(uint64_t hash, uint32_t bits)
{
    return (uint32_t)((hash & UINT32_MAX) >> (32 - bits)); /* the high half stays spread evenly within a block */
}

struct id_block {
    enum id_level level;
    struct bucket period; /* of untimed ids, its first hour */
    uint16_t part;
};

/* False for any other member. */
bool id_block_decode(const struct key_member *m, struct id_block *ret_block);
/* Raises *commit to the commit that the member's value depends on. */
void member_raise_commit(const struct open_key *o, const struct key_member *m, uint64_t *commit);
/* Raises *commit to what a positive answer depends on. */
bool id_blocks_have(const struct open_key *o, struct event_hash event, uint64_t *commit);
/* The number of ids that id_block_read would append. */
size_t id_block_count(const struct open_key *o, const struct key_member *m);
/* Appends a struct event_hash for each id of the member, with the first minute of its period. May set `failed`. */
void id_block_read(const struct open_key *o, const struct key_member *m, struct buffer *events);

/* The parameters and running totals of adding ids to blocks. */
struct id_write {
    uint64_t epoch;
    const struct settled_seqs *settled; /* unless NULL, other replicas' copies beyond these do not count */
    uint64_t added, commit;             /* new ids; the commit also covers those that the meter already had */
    int64_t work;                       /* in the units of a sweep: members visited */
};
/* Groups the events by block. */
void events_sort(struct event_hash *events, size_t count);
/* Adds as many of the sorted events as take about a millisecond at most, unless the meter has them. It sets *ret_taken,
 * and overwrites those. ERR_NOMEM, ERR_TOO_LONG: a block of the last level is full. Untimed ids are dropped instead
 * if they do not fit. */
MUST_USE enum err id_blocks_add(struct open_key *o, struct id_write *w, struct event_hash *events, size_t count,
                                size_t *ret_taken);
/* Adds them all to this block, whether or not it has room. It overwrites them, and fails like id_blocks_add. */
MUST_USE enum err id_block_merge(struct open_key *o, struct id_write *w, struct id_block block,
                                 struct event_hash *events, size_t count);

/* When the member's newest value was written; 0 if it holds none. */
uint64_t id_member_written_ms(const struct open_key *o, const struct key_member *m);
/* Deletes the values that this node has of a block, but none that is written later. */
MUST_USE enum err id_member_expire(struct open_key *o, struct key_member *m);

bool anchor_holds(const struct open_key *o, uint64_t epoch);
/* The lowest usable epoch that every member has, or NO_EPOCH. */
uint64_t anchor_settled_epoch(const struct open_key *o, struct settled_seqs settled);
/* Does nothing if the anchor has a usable value. The epoch is one that the meter has never had. */
MUST_USE enum err anchor_create(struct open_key *o, uint64_t epoch);

#endif
