/* SPDX-License-Identifier: Apache-2.0 */
/* packed: the shares of a counter that several nodes write to, in few bytes: 19 to 31 for three nodes, where a full
 * counter (keyspace_full.h) has 300. Private to the keyspace; always used under the shard's lock.
 *
 * It is for counters that are only added to, which is almost all of them at almost any time: their value is a sum, and
 * an increment changes one part of it. Resets that still have to spread, and deadlines, need a full one.
 *
 * What is packed is durable. While increments are pending the cell shows them and the own share does not have them, so
 * they are the difference of the two. Publishing a commit cannot fail, and so must not need memory: packed_widen makes
 * the room before that, and no field gets narrower while it is here.
 *
 *   length of what follows, 1 byte
 *   for each share:
 *     replica index * 2 + whether extras follow, varint
 *     seq, varint of 4 bytes or more
 *     net, zigzag varint                          varints may be longer than they have to be
 *     extras: what follows, 1 byte; add_seq, varint; self base: seq, varint; net, zigzag varint;
 *             assigned value: stamp's time, varint; stamp's replica, varint; value, zigzag varint */
#ifndef QUIPU_COUNT_KEYSPACE_PACKED_H
#define QUIPU_COUNT_KEYSPACE_PACKED_H

#include "crdt/entry.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PACKED_SHARES_MAX 32u

/* As long as it has to be. Whose memory that is: keyspace_slab.h. */
struct __attribute__((may_alias)) packed {
    uint8_t len;
    uint8_t bytes[];
};

/* Room for the longest, in which it is made or changed. */
struct packed_draft {
    uint8_t bytes[sizeof(struct packed) + UINT8_MAX];
};

static inline struct packed *packed_of(struct packed_draft *draft)
{
    return (struct packed *)draft->bytes;
}

static inline size_t packed_bytes(const struct packed *p)
{
    return sizeof *p + p->len;
}

/* Whether the entry can be packed: beside its net it has a self base or a value that it assigned, and that is all. */
bool packed_takes(const struct entry *entry);
/* Of an entry that can be packed: whether it has increments that count. */
bool entry_has_counted(const struct entry *entry);
/* What an entry that can be packed adds to the value, beside what it assigned. */
int128 entry_sum(const struct entry *entry);

/* Packs them all but those with seq 0. ERR_TOO_LONG: they do not fit, or one cannot be packed. */
MUST_USE enum err packed_make(const struct share *shares, uint32_t count, struct packed_draft *ret_draft);
void packed_copy(const struct packed *p, struct packed_draft *ret_draft);
/* Puts the entry, one that can be packed, in the place of the replica's, or beside the others. An entry with seq 0
 * keeps the place for the first commit. ERR_TOO_LONG: it does not fit, and nothing has changed. */
MUST_USE enum err packed_put(struct packed_draft *draft, uint32_t replica, const struct entry *entry);
/* Makes sure that packed_count can write these numbers. ERR_TOO_LONG as above. */
MUST_USE enum err packed_widen(struct packed_draft *draft, uint32_t replica, uint64_t seq, int64_t net);
/* The replica's share has come to this by increments. */
void packed_count(struct packed *p, uint32_t replica, uint64_t seq, int64_t net);

/* False: there is no such share. The entry's extras are in *room, or NULL. */
bool packed_find(const struct packed *p, uint32_t replica, struct extras *room, struct entry *ret_entry);

/* A share with a plain entry (entry.h), and where its numbers stand. Good until the counter is changed otherwise. */
struct plain_share {
    uint64_t seq;
    int64_t net;
    uint8_t at, seq_width, net_width;
};
/* False: there is no such share, or it has extras, or one before it has. */
bool packed_find_plain(const struct packed *p, uint32_t replica, struct plain_share *ret_share);
/* Whether these numbers can be written where its own stand; and to do so. */
bool packed_plain_fits(const struct plain_share *share, uint64_t seq, int64_t net);
void packed_put_plain(struct packed *p, const struct plain_share *share, uint64_t seq, int64_t net);

/* Some share has been committed. */
bool packed_is_durable(const struct packed *p);
/* The value without what is pending. */
int128 packed_value(const struct packed *p);

#define UNPACKED_BASES_MAX 96u

/* Room to decode a packed or serialized counter. */
struct unpacked {
    struct share shares[PACKED_SHARES_MAX];
    struct extras extras[PACKED_SHARES_MAX]; /* that some of them point to */
    struct replica_base bases[UNPACKED_BASES_MAX];
    uint32_t count;
};
/* Those with an entry; all: the others too. */
void packed_read(const struct packed *p, bool all, struct unpacked *ret_unpacked);

#endif
