/* SPDX-License-Identifier: Apache-2.0 */
/* rotation: a node takes a new replica id at startup when the current one has no room for another incarnation.
 *
 * The alternatives lose counts after a rollback: an incarnation that the history has dropped matches any other, and one
 * that is finalized without votes cannot be told from a clone's. The former replica keeps its entries and has no owner
 * from then on; finalize.h deals with its provisional incarnations.
 *
 * The node still drains what it counted under its former ids, so it has to recognize them at later starts. A new id is
 * 8 random bytes followed by a hash of the former id and its last sequence number, which needs no journal record. If a
 * clone has written on under the former id, the hash stops matching and the replica is left to the clone.
 *
 * A node also takes a new id if it may have lost entries that it had sent (boot_marker.h), or has proposed entries
 * without learning the outcome (strict/turns.h). It cannot know the last sequence number then, so the hash leaves the
 * end open, and the node drains whatever its peers return of that replica. Such a link holds only while there is no
 * sign of a clone.
 *
 * A node that has handed its drains over (drain_handover.h) takes an id that is entirely random. */
#ifndef QUIPU_NODE_ROTATION_H
#define QUIPU_NODE_ROTATION_H

#include "crdt/incarnations.h"
#include "node/part.h"
#include "node/succession.h"

/* Incarnations per replica id. One slot stays free for reassigning the running incarnation (divergence.c). */
#define ROTATION_INCARNATIONS_MAX (INCARNATIONS_MAX - 1)
/* Provisional incarnations per replica id. With n of them, a peer catches up on (n+1)(n+2)/2 versions of a counter. */
#define ROTATION_PROVISIONAL_MAX 8u

/* The arguments of node_was_restored; REPLICA_NONE if the data directory is no backup. */
struct restore_point {
    uint32_t replica;
    uint64_t seq;
};

struct restore_point rotation_restore_point(const struct node *n);
/* Whether the data directory is known to be a copy or a backup, so that the original may have written more. */
bool rotation_is_copy(const struct node *n);
/* For a node without a usable ID. ERR_INVALID if the random ID is already in use; else as replicas_intern. */
MUST_USE enum err rotation_take_new_id(struct node *n);

/* Call after recovery, before the new incarnation begins. Changes n->own if a limit is reached, and marks the former
 * ids (replicas_former_to). Fails as replicas_intern does. */
MUST_USE enum err rotation_start(struct node *n);
/* Changes n->own of a running node that has no pending writes; divergence_rotate arranges that. is_open: peers
 * may hold entries beyond n->own_seq. */
MUST_USE enum err rotation_switch(struct node *n, bool is_open);

/* Stops draining the former ids, because a clone may have the same ones. rotation_step does so for an open end. */
void rotation_end_chain(struct node *n);
/* Whether the current ID has been handed over, so that the node must not accept writes under it. */
bool rotation_has_handed_over(const struct node *n);
void rotation_step(struct node *n);

#endif
