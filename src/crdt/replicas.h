/* SPDX-License-Identifier: Apache-2.0 */
/* replicas: every replica id this process has met, by a small index that never changes while it runs, and how much of
 * each it knows: the version vector.
 *
 * Ids are appended and never removed, so replicas_id and replicas_count may be called from any thread for an index it
 * was handed; all else belongs to the replica thread. Index 0 is no replica, so that a zeroed field names nobody.
 *  (1) known: every live entry of the replica up to this seq is in the keyspace, at that seq or a later one.
 *  (2) durable <= known: the same, and also on this node's disk.
 *  (3) nonce: of the owner's boot that wrote seq `known`; 0 when nobody remembers.
 *  (4) print: a fingerprint of the entries that are held: equal sets of seqs have equal ones. Whoever knows as much has
 *      the same entries, once it has all that superseded what it was not sent any more; see node/replication/chase.c.
 *  (5) A replica may be split: what its last boot wrote becomes a replica of its own, see trail.h. That alone lowers
 *      `known`.
 *  (6) unclaimed: behind a hole of the journal entries up to this seq are held too, and the trail says who wrote them;
 *      but some may be missing, so nobody is told (node/replication/salvage.h). It means nothing once `known` has
 * reached it. */
#ifndef QUIPU_COUNT_REPLICAS_H
#define QUIPU_COUNT_REPLICAS_H

#include "base/bytes.h"
#include "base/err.h"
#include "crdt/trail.h"

#include <stdint.h>

#define REPLICAS_MAX 65535 /* an index fits 16 bits in a keyspace cell */
#define REPLICA_NONE 0u

struct known {
    uint64_t known, durable, nonce, print, unclaimed;
    uint64_t bare;  /* as print, of bare entries (gc/rules.h). These are not in print, since they go sooner or later */
    uint64_t floor; /* the GC horizon: entries up to here may have been collected (node/gc/horizon.h) */
    uint64_t complete; /* up to here, an absent entry is a collected one (node/gc/checkpoint.h) */
    bool is_tracked;   /* false while all entries stem from releases without `complete` (node/gc/checkpoint.c) */
    uint32_t filling;  /* blocks of entries below `known` that are held, and not on disk yet */
    uint64_t fork_end; /* one past what replicas_note_fork was told; 0: nothing */
};

/* No entry above this is held. */
static inline uint64_t known_reach(const struct known *known)
{
    return known->unclaimed > known->known ? known->unclaimed : known->known;
}

/* Up to here, the node refuses entries that it lacks, and tells peers to remove them. */
static inline uint64_t known_collected(const struct known *known)
{
    return known->floor < known->complete ? known->floor : known->complete;
}

/* The node may hold entries that were collected, and may lack live ones below the GC horizon. */
static inline bool known_is_partial(const struct known *known)
{
    return known->complete < known->floor;
}

struct replicas;

MUST_USE enum err replicas_new(struct replicas **ret_replicas);
void replicas_free(struct replicas *r);

/* Index of id, which is added if it is new. ERR_INVALID for the zero id, ERR_TOO_LONG past REPLICAS_MAX. */
MUST_USE enum err replicas_intern(struct replicas *r, const struct id128 *id, uint32_t *ret_index);
/* REPLICA_NONE if the id was never met. */
uint32_t replicas_find(const struct replicas *r, const struct id128 *id);
/* The zero id for REPLICA_NONE. */
const struct id128 *replicas_id(const struct replicas *r, uint32_t index);
/* One past the highest index. */
uint32_t replicas_count(const struct replicas *r);

const struct known *replicas_known(const struct replicas *r, uint32_t index);
/* Raise only; a lower seq changes nothing. The nonce is taken with a rise of known. */
void replicas_raise_known(struct replicas *r, uint32_t index, uint64_t seq, uint64_t nonce);
/* seq: at most known. */
void replicas_raise_durable(struct replicas *r, uint32_t index, uint64_t seq);
void replicas_set_unclaimed(struct replicas *r, uint32_t index, uint64_t seq);

/* A block brought what is below `known`; or one that did is on disk. */
void replicas_note_filling(struct replicas *r, uint32_t index, bool is_on_disk);
/* An entry of seq `before` is now one of seq `after`; 0: there was none, or is none. */
void replicas_note_entry(struct replicas *r, uint32_t index, uint64_t before, uint64_t after);
uint64_t replicas_print_of(uint64_t seq); /* the fingerprint of one entry; of several it is the XOR of theirs */
/* There is a bare entry of that seq, or none any more. */
void replicas_note_bare(struct replicas *r, uint32_t index, uint64_t seq);
void replicas_raise_floor(struct replicas *r, uint32_t index, uint64_t seq);
/* Ignores a seq above `known`. */
void replicas_raise_complete(struct replicas *r, uint32_t index, uint64_t seq);
void replicas_reset_complete(struct replicas *r, uint32_t index);
void replicas_set_tracked(struct replicas *r, uint32_t index, bool is_tracked);

/* Which boots wrote what is known, and what was accepted beyond it. Good until ids are added. */
struct trail *replicas_trail(const struct replicas *r, uint32_t index);
/* What a reset saw proves that the boot which starts at `fork` went on from an older state (bases.h). The lowest of
 * each replica is kept until it is taken. */
void replicas_note_fork(struct replicas *r, uint32_t index, uint64_t fork);
/* REPLICA_NONE if there is none. */
uint32_t replicas_take_fork(struct replicas *r, uint64_t *ret_fork);
/* What the last boot of the trail wrote becomes `to`'s. ERR_NOMEM changes nothing. */
MUST_USE enum err replicas_split_last(struct replicas *r, uint32_t index, uint32_t to);

/* The last sequence number that this node wrote under a former replica id (node/rotation.h); 0 for any other replica.
 * Any thread may read it. */
uint64_t replicas_former_to(const struct replicas *r, uint32_t index);
void replicas_set_former_to(struct replicas *r, uint32_t index, uint64_t seq);

#endif
