/* SPDX-License-Identifier: Apache-2.0 */
/* incarnations: the history of a replica: which incarnations (process runs) of its node wrote which seqs. Each
 * incarnation draws a random ID, so a seq and its writer's ID identify a whole history, like a commit hash in version
 * control. A disk that is rolled back or copied gives one replica two histories, and comparing them shows where they
 * diverge.
 *  (1) Incarnations are sorted by start. Each wrote the seqs above its start, up to the start of the next.
 *  (2) Only the latest INCARNATIONS_MAX are kept. Older ones are merged into one with ID 0, which matches any ID.
 *  (3) An incarnation that starts below `finalized` belongs to the replica permanently. Later ones are provisional:
 *      their entries carry before-images (before_image.h), so that any node can reassign them to another replica. At
 *      most INCARNATIONS_PROVISIONAL_MAX are provisional.
 *  (4) voted >= finalized. This node does not reassign an incarnation that starts below `voted`, except to follow a
 *      node that did so before voting. Once all members have voted none can, and the incarnation is finalized.
 * Only releases up to 0.2.0 reach the limits of (2) and (3). Later ones take a new ID first (node/rotation.h). */
#ifndef QUIPU_CRDT_INCARNATIONS_H
#define QUIPU_CRDT_INCARNATIONS_H

#include "base/bytes.h"
#include "base/err.h"

#include <stdbool.h>
#include <stdint.h>

#define INCARNATIONS_MAX 64u
#define INCARNATIONS_PROVISIONAL_MAX 32u

struct incarnation {
    uint64_t start, id;
};

/* Zero-initialised is empty. */
struct incarnation_history {
    struct incarnation *incarnations;
    uint32_t count, cap;
    uint64_t finalized, voted;
    uint64_t finalized_durable, voted_durable; /* the values on this node's disk; only these are sent to peers */
    bool is_guessed; /* at recovery: corruption has destroyed part of it (node/replication/salvage.h) */
};

/* Whether they are certainly different. 0 is unknown, and matches any ID. */
static inline bool incarnations_differ(uint64_t incarnation_id, uint64_t other)
{
    return incarnation_id != other && incarnation_id != 0 && other != 0;
}

void incarnations_release(struct incarnation_history *history);
/* The ID of the incarnation that wrote seq; 0 if it is unknown or seq is 0. */
uint64_t incarnations_writer_at(const struct incarnation_history *history, uint64_t seq);
/* The last seq of the incarnation that wrote seq + 1; UINT64_MAX for the latest incarnation. */
uint64_t incarnations_end_after(const struct incarnation_history *history, uint64_t seq);
/* Whether the history attributes some seq in (from, to] to a different incarnation. */
bool incarnations_conflict(const struct incarnation_history *history, uint64_t from, uint64_t to,
                           uint64_t incarnation_id);
/* Whether the incarnation that wrote seq is finalized. */
bool incarnations_are_finalized_at(const struct incarnation_history *history, uint64_t seq);
/* The incarnation with exactly that start, or NULL. */
const struct incarnation *incarnations_find_start(const struct incarnation_history *history, uint64_t start);
/* Appends a provisional incarnation; `start` is not below that of any other. It replaces one with the same start, which
 * wrote nothing, even if that was finalized. ERR_NOMEM changes nothing. */
MUST_USE enum err incarnations_extend(struct incarnation_history *history, uint64_t start, uint64_t incarnation_id);
/* Removes the incarnations that start at or above `end`. */
void incarnations_truncate(struct incarnation_history *history, uint64_t end);
/* Both ignore a lower value. */
void incarnations_set_finalized(struct incarnation_history *history, uint64_t finalized);
void incarnations_set_voted(struct incarnation_history *history, uint64_t voted);
/* Records the values that are on disk. Ignores lower ones. */
void incarnations_set_durable(struct incarnation_history *history, uint64_t finalized, uint64_t voted);
/* Whether a provisional incarnation starts in [from, to). If so, version `to` of an entry needs version `from` as a
 * before-image. */
bool incarnations_have_provisional(const struct incarnation_history *history, uint64_t from, uint64_t to);

/* Compares two histories up to the lower of a_known and b_known. Sets *ret_divergence to the last seq of their common
 * prefix, and returns true if both continue from there and differ. */
bool incarnations_diverge(const struct incarnation_history *a, uint64_t a_known, const struct incarnation_history *b,
                          uint64_t b_known, uint64_t *ret_divergence);
/* Removes the last incarnation. *ret_rest is the history of the replica that it becomes: only that incarnation,
 * starting at 0, and finalized. ERR_NOMEM changes nothing. */
MUST_USE enum err incarnations_reassign_last(struct incarnation_history *history, struct incarnation_history *ret_rest);
/* The replica ID to which that incarnation's writes are reassigned. Every node derives the same one. */
struct id128 incarnations_reassigned_id(const struct id128 *replica, uint64_t incarnation_id);

#endif
