/* SPDX-License-Identifier: Apache-2.0 */
/* replicas: the table of all replica IDs that this process has encountered, and the version vector, which says how much
 * of each replica this node has.
 *
 * A replica is one writer. It keeps an *entry* in each counter that it has changed, and gives each change the next
 * sequence number (seq). A later change of the same counter supersedes the entry, so the live seqs have gaps.
 *
 * Each ID has a small index that is fixed while the process runs. Index 0 is unused, so that a zeroed field means no
 * replica. IDs are only appended, so any thread may call replicas_id, replicas_count and replicas_former_to for an
 * index that it was given. Everything else belongs to the node loop.
 *
 *  (1) known: every live entry of the replica up to this seq is in the keyspace, at that seq or a later one. An entry
 *      is not live once its owner has superseded it. So if seqs 5 and 9 changed the same counter, a node can know 7 and
 *      have neither. Corruption, or a peer that has collected entries, can also leave gaps, which later blocks fill.
 *  (2) durable <= known: the same, and also on this node's disk.
 *  (3) incarnation_id: of the incarnation that wrote seq `known`; 0 if it is unknown.
 *  (4) fingerprint: a hash of the set of seqs that are held. Nodes with equal `known` have equal fingerprints once they
 *      also have the entries that superseded those that their deltas omitted (node/replication/pull.c).
 *  (5) Reassignment moves the last incarnation's writes to a new replica (incarnations.h). Nothing else lowers `known`.
 *  (6) unclaimed: entries up to this seq were recovered from beyond a corrupt range of the journal, and the history
 *      covers them. Some may be missing, so it is not announced to peers (node/replication/salvage.h). It has no
 *      meaning once `known` reaches it.
 *  (7) complete <= known: a seq at which this node was verified to have all of the replica's entries
 *      (node/gc/checkpoint.h). An entry up to there that is absent has been superseded or collected for good. */
#ifndef QUIPU_CRDT_REPLICAS_H
#define QUIPU_CRDT_REPLICAS_H

#include "base/bytes.h"
#include "base/err.h"
#include "crdt/incarnations.h"

#include <stdint.h>

#define REPLICAS_MAX 65535 /* an index fits 16 bits in a keyspace cell */
#define REPLICA_NONE 0u

struct replica_version {
    uint64_t known, durable, incarnation_id; /* rules (1) to (3) */
    uint64_t fingerprint;                    /* rule (4), without tombstones */
    uint64_t tombstone_fingerprint;          /* kept apart, since nodes drop tombstones at different times */
    uint64_t unclaimed;                      /* rule (6) */
    uint64_t gc_horizon;                     /* entries up to here may have been collected (node/gc/horizon.h) */
    uint64_t complete;                       /* rule (7) */
    bool is_tracked;         /* false while all entries stem from releases that did not store `complete` */
    uint32_t filling;        /* merged blocks that fill gaps below `known`, and are not on disk yet */
    uint64_t divergence_end; /* one past the seq given to replicas_note_divergence; 0: none */
};

/* No entry above this is held. */
static inline uint64_t version_highest_seq(const struct replica_version *version)
{
    return version->unclaimed > version->known ? version->unclaimed : version->known;
}

/* Up to here, the node refuses entries that it lacks, and tells peers to remove them. */
static inline uint64_t version_collected(const struct replica_version *version)
{
    return version->gc_horizon < version->complete ? version->gc_horizon : version->complete;
}

/* The node may hold entries that were collected, and may lack live ones below the GC horizon. */
static inline bool version_is_partial(const struct replica_version *version)
{
    return version->complete < version->gc_horizon;
}

struct replicas;

MUST_USE enum err replicas_new(struct replicas **ret_replicas);
void replicas_free(struct replicas *r);
/* The first invariant that this replica violates, or NULL (base/invariant.h). */
const char *replicas_check(const struct replicas *r, uint32_t index);

/* The index of the ID, which is added if it is new. ERR_INVALID for the zero ID, ERR_TOO_LONG past REPLICAS_MAX. */
MUST_USE enum err replicas_intern(struct replicas *r, const struct id128 *id, uint32_t *ret_index);
/* REPLICA_NONE if the ID is not in the table. */
uint32_t replicas_find(const struct replicas *r, const struct id128 *id);
/* The zero id for REPLICA_NONE. */
const struct id128 *replicas_id(const struct replicas *r, uint32_t index);
/* One past the highest index. */
uint32_t replicas_count(const struct replicas *r);

const struct replica_version *replicas_version(const struct replicas *r, uint32_t index);
/* Ignores a seq that is not higher, and then also the incarnation ID. */
void replicas_raise_known(struct replicas *r, uint32_t index, uint64_t seq, uint64_t incarnation_id);
/* seq: at most known. */
void replicas_raise_durable(struct replicas *r, uint32_t index, uint64_t seq);
void replicas_set_unclaimed(struct replicas *r, uint32_t index, uint64_t seq);

/* A block with entries below `known` has been merged, and later reaches the disk. */
void replicas_begin_filling(struct replicas *r, uint32_t index);
void replicas_end_filling(struct replicas *r, uint32_t index);
/* Updates the fingerprint for an entry whose seq changes from `before` to `after`; 0 means no entry. */
void replicas_note_entry(struct replicas *r, uint32_t index, uint64_t before, uint64_t after);
/* How many of those calls were for a new entry. */
uint64_t replicas_entries_added(const struct replicas *r);
uint64_t replicas_fingerprint_of(uint64_t seq); /* of one entry; those of several are combined by XOR */
/* Moves that seq between the two fingerprints, when a tombstone is added or removed. */
void replicas_note_tombstone(struct replicas *r, uint32_t index, uint64_t seq);
void replicas_raise_gc_horizon(struct replicas *r, uint32_t index, uint64_t seq);
/* Ignores a seq above `known`. */
void replicas_raise_complete(struct replicas *r, uint32_t index, uint64_t seq);
/* After corruption: nothing is known to be complete, and that is tracked. */
void replicas_reset_complete(struct replicas *r, uint32_t index);
void replicas_set_tracked(struct replicas *r, uint32_t index, bool is_tracked);

/* Covers the known seqs, and those accepted beyond them. */
struct incarnation_history *replicas_history(const struct replicas *r, uint32_t index);
/* Records that a baseline's provenance shows the history to diverge at this seq (baselines.h). Each replica keeps the
 * lowest such seq until replicas_take_divergence returns it. */
void replicas_note_divergence(struct replicas *r, uint32_t index, uint64_t divergence);
/* REPLICA_NONE if there is none. */
uint32_t replicas_take_divergence(struct replicas *r, uint64_t *ret_divergence);
/* Moves the last incarnation of the history, and its part of the version, to replica `to`. ERR_NOMEM changes
 * nothing. */
MUST_USE enum err replicas_reassign_last(struct replicas *r, uint32_t index, uint32_t to);

/* The last sequence number that this node wrote under a former replica id (node/rotation.h), or a higher one if
 * that is unknown; 0 for any other replica. Any thread may read it. */
uint64_t replicas_former_to(const struct replicas *r, uint32_t index);
void replicas_set_former_to(struct replicas *r, uint32_t index, uint64_t seq);
/* Whether a node that has left has handed the replica to this one (node/drain_handover.h). Any thread may read it. */
bool replicas_is_inherited(const struct replicas *r, uint32_t index);
void replicas_set_inherited(struct replicas *r, uint32_t index, bool is_inherited);

#endif
