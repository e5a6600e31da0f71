/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_vote: checks finalization, after which an incarnation can no longer be reassigned. A node sends only votes
 * that are on its disk. It votes for its own incarnation after every member has sent its digest, and finalizes it once
 * all have voted too.
 *
 * The state is per node, and is checked only while its replica has not diverged. */
#ifndef QUIPU_SIM_ORACLE_ORACLE_VOTE_H
#define QUIPU_SIM_ORACLE_ORACLE_VOTE_H

#include "base/bytes.h"
#include "node/action.h"

#include <stdint.h>

struct sim;

/* A vote for the origin's incarnations that start below `below`. */
struct oracle_vote {
    uint32_t origin;
    uint64_t append, below;
};

/* A node's dealings with one peer since its start. */
struct relation {
    bool was_member;      /* continuously since the start */
    bool was_excused;     /* so the node's own incarnation does not need its vote */
    bool has_sent_digest; /* it has sent this node a full digest */
};

struct oracle_votes {
    uint64_t *on_disk, *sent; /* by origin: the `below` of the highest vote */
    uint32_t on_disk_cap, sent_cap;
    struct oracle_vote *pending; /* in unsynced appends */
    uint32_t pending_count, pending_cap;
    struct relation *others; /* by node */
    uint32_t others_cap;
    uint64_t unvoted_to; /* the last own seq that may have been sent without a vote */
};

void votes_release(struct oracle_votes *p);
void votes_started(struct sim *s, uint32_t node);
/* The node no longer waits for `other`, which may return. */
void votes_left(struct sim *s, uint32_t node, uint32_t other);
void votes_excused(struct sim *s, uint32_t node, uint32_t other);
void votes_record(struct sim *s, uint32_t node, uint64_t append, uint8_t kind, struct bytes record);
void votes_on_disk(struct sim *s, uint32_t node, uint64_t append);
/* Checks a digest that is sent to node `to`. */
void votes_check_digest(struct sim *s, uint32_t node, uint32_t to, struct bytes digest);
/* The network delivers an earlier digest again, perhaps to a later process of `to`. */
void votes_replayed_digest(struct sim *s, uint32_t node, uint32_t to, struct bytes digest);

#endif
