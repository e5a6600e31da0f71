/* SPDX-License-Identifier: Apache-2.0 */
/* baselines: the versions of other replicas' entries that a replica's resets have observed.
 *
 * A baseline names a version by its seq, which is ambiguous if the replica's history has diverged (incarnations.h). So
 * a baseline is followed by its provenance: one item for each provisional incarnation that wrote some of the observed
 * increments. From these, any node can tell which increments are in its own history of the replica, and which were
 * reassigned.
 *  (1) A list has the same content on every node, whatever history that node holds. Reassignment does not rewrite it.
 *  (2) Its local meaning (`resolved`) depends on the histories. The node loop resolves it, under the stripe's lock,
 *      when a counter gets an entry and when a replica is reassigned. That changes no value.
 *  (3) The provenance of a finalized incarnation is dropped, since it can no longer be reassigned.
 *  (4) A list has no baseline for the replica whose entry contains it. It would clear nothing there, and a block cannot
 *      hold it. A reassignment changes both the owners and the targets of baselines, so it has to remove such items. */
#ifndef QUIPU_CRDT_BASELINES_H
#define QUIPU_CRDT_BASELINES_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

struct entry;
struct replicas;
struct incarnation_history;

/* The version of an entry that a reset observed: its net up to seq is cleared. seq 0: none was observed. */
struct baseline {
    uint64_t seq;
    int128 net;
} __attribute__((packed, aligned(8))); /* see struct extras */

#define RESOLVED_UNKNOWN UINT32_MAX         /* the incarnation is absent here: not received yet, or divergent */
#define RESOLVED_DIVERGENT (UINT32_MAX - 1) /* the same for the own replica, which is complete, so it is divergent */

/* An item of a list: a baseline, or a provenance item that follows one. */
struct replica_baseline {
    uint32_t replica;
    uint32_t resolved;       /* the replica that the incarnation was reassigned to; 0: it is in the local history */
    uint64_t incarnation_id; /* 0: a baseline. Otherwise this incarnation wrote from baseline.seq on, starting at
                                baseline.net */
    struct baseline baseline;
};
_Static_assert(sizeof(struct replica_baseline) == 40, "there is one for each replica that a reset saw");

/* Sorted by replica index. Each replica has one baseline, followed by its provenance in seq order. Owned by the extras
 * that contain it. */
struct baseline_list {
    struct replica_baseline *items;
    uint32_t count;
    bool has_provenance, has_divergent; /* some item is provenance; some item has a nonzero `resolved` */
};

MUST_USE enum err baseline_list_copy(const struct baseline_list *list, struct baseline_list *ret_copy);
/* Compares the replicated content, and ignores `resolved`. */
bool baseline_list_equal(const struct baseline_list *a, const struct baseline_list *b);
void baseline_list_sort(struct baseline_list *list);
/* Sorts the list, and removes what a block of `owner` cannot hold: the items for `owner`, empty baselines, all but the
 * highest one for each replica, and provenance that is repeated or does not fit its baseline. */
void baseline_list_normalize(struct baseline_list *list, uint32_t owner);
/* The replica's baseline as it was recorded, or NULL. */
struct replica_baseline *baseline_list_find(const struct baseline_list *list, uint32_t replica);
/* The baseline that applies on this node to the replica's entry, whose local version is `seq`. Its seq is 0 if none
 * does. */
struct baseline baseline_list_effective(const struct baseline_list *list, uint32_t replica, uint64_t seq);

/* For each replica, keeps the higher baseline of the two lists. ERR_NOMEM changes nothing. */
MUST_USE enum err baseline_list_raise(struct baseline_list *list, const struct baseline_list *observed);
/* The same with another owner's list and its provenance, except the items for `own`. ERR_NOMEM: may be partial. */
MUST_USE enum err baseline_list_copy_from(struct baseline_list *list, const struct baseline_list *other, uint32_t own);
/* Turns the provenance of reassigned incarnations into baselines for their new replicas. Only for a list that its owner
 * is about to change. */
void baseline_list_apply_reassignments(struct baseline_list *list, uint32_t owner);

/* The ID under which a provenance item is encoded: the first half of its replica's ID, as a big-endian number, plus
 * one; then the incarnation ID. It thus sorts after its baseline, and 0.1.0, which has no provenance, reads it as a
 * baseline for a replica that does not exist. */
struct id128 provenance_item_id(const struct id128 *replica, uint64_t incarnation_id);
/* The incarnation ID, if `id` encodes a provenance item of the replica; otherwise 0. */
uint64_t provenance_item_incarnation(const struct id128 *replica, const struct id128 *id);

/* A reassignment in progress: the replica's writes above `seq` move to another replica. Zero-initialized: none. */
struct divergence {
    uint32_t replica;
    uint64_t seq;
};
/* Resolves the provenance for the node whose replica is `own`, and drops that of finalized incarnations. An item can
 * prove that its incarnation wrote past the start of the next one in the local history. That is reported as a
 * divergence (replicas_note_divergence), even if no node still has those writes. */
void baseline_list_resolve(struct baseline_list *list, struct replicas *replicas, uint32_t own,
                           const struct divergence *divergence);

/* Ignores the baseline for the own entry, until the list is resolved again, if it was observed in another history: it
 * is above `durable`, or covers a provisional incarnation that its provenance omits. The owner is the first to learn
 * that its incarnation is finalized, so until then every observer includes it. (For a removed owner, see
 * node/replication/finalize.c.) Returns true if the baseline was not ignored before. */
bool baseline_list_ignore_divergent(struct baseline_list *list, uint32_t own, const struct incarnation_history *history,
                                    uint64_t durable);

#define PROVENANCE_ITEMS_MAX 64u /* as many incarnations as a history holds */
/* Computes the provenance of a baseline from its replica's history. `versions` are earlier versions of the entry,
 * newest first, including each one that was current when a provisional incarnation began. Returns the number of
 * items. */
uint32_t baseline_provenance(const struct replica_baseline *item, const struct incarnation_history *history,
                             const struct entry *versions, uint32_t count,
                             struct replica_baseline ret_provenance[PROVENANCE_ITEMS_MAX]);
/* Adds items that the list does not have: provenance for its baselines, or a new baseline with its provenance.
 * ERR_NOMEM changes nothing. */
MUST_USE enum err baseline_list_add(struct baseline_list *list, const struct replica_baseline *items, uint32_t count);
/* Whether the item is a baseline without provenance. */
bool baseline_list_lacks_provenance(const struct baseline_list *list, uint32_t at);

#endif
