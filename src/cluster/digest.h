/* SPDX-License-Identifier: Apache-2.0 */
/* digest: a peer's version vector, and the local one as last sent to that peer. Each link has one table, which is at
 * most twice as long as the replica table and is freed with the link. */
#ifndef QUIPU_CLUSTER_DIGEST_H
#define QUIPU_CLUSTER_DIGEST_H

#include "base/bytes.h"
#include "base/err.h"
#include "cluster/message.h"
#include "crdt/replicas.h"

#include <stdbool.h>
#include <stdint.h>

/* A node's `struct replica_version` of one replica at one moment (node/gc/checkpoint.h). */
struct checkpoint {
    uint64_t known, incarnation_id, fingerprint, complete, gc_horizon;
};

struct digest_entry {
    uint64_t known, durable, incarnation_id, fingerprint, finalized, voted;          /* received */
    uint64_t sent_known, sent_durable, sent_finalized, sent_voted, sent_fingerprint; /* sent */
    uint64_t history_sent_ms;     /* when the history was last sent to the peer */
    bool has_reassigned;          /* it has a reassigned incarnation, so it is no source */
    uint64_t gc_horizon;          /* the peer's GC horizon */
    bool is_partial;              /* the peer reports that its copy is partial */
    bool is_divergence_logged;    /* an unresolvable divergence was logged on this link */
    struct checkpoint checkpoint; /* the last one received */
    uint64_t sent_checkpoint;     /* a checksum of the last one sent */
    uint64_t collected;           /* what it may have collected, from a checkpoint in the local history */
};

/* Whether the peer's history of the replica matches the local one, as far as is known. */
static inline bool digest_entry_matches(const struct digest_entry *peer)
{
    return !peer->has_reassigned && peer->history_sent_ms == 0;
}

struct digest {
    struct digest_entry *entries; /* by replica index */
    uint32_t count;
    bool received_full; /* the peer's first, full digest has arrived */
    bool sent_full;
    bool omits_tombstones; /* it has OPTION_GC, so its fingerprints exclude tombstones too */
};

void digest_release(struct digest *d);
/* The peer's version of a replica; zeroes if it has reported none. */
struct digest_entry digest_lookup(const struct digest *d, uint32_t replica);

/* Records the peer's GC horizon. A horizon of 0 sets is_partial instead. ERR_NOMEM. */
MUST_USE enum err digest_note_horizon(struct digest *d, uint32_t replica, uint64_t gc_horizon);

/* The local version of a replica, as reported to peers. */
struct digest_item digest_item_of(const struct replicas *replicas, uint32_t replica);
/* Applies the body of a DIGEST frame, and adds unknown replicas to the table. ERR_CORRUPT, ERR_NOMEM, ERR_TOO_LONG: the
 * table is full. After an error the caller must close the link. */
MUST_USE enum err digest_receive(struct digest *d, struct replicas *replicas, struct bytes body);
/* Writes the full version vector the first time, and afterwards the changes of one replica or of all (REPLICA_NONE).
 * For the node's own replica `known` equals `durable`, so a crash cannot undo anything reported. *ret_count is the
 * number of items; if it is 0, only the first digest needs to be sent. */
MUST_USE enum err digest_write_changes(struct digest *d, const struct replicas *replicas, uint32_t only,
                                       struct buffer *out, uint32_t *ret_count);

#endif
