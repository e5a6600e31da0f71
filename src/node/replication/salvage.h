/* SPDX-License-Identifier: Apache-2.0 */
/* salvage: what becomes of a node whose journal has a hole. What stands behind a hole is sound, but no claim reaches
 * it:
 *
 *   (1) Such entries are joined as what they are, their replica's, and stay *unclaimed* (crdt/replicas.h). Nothing is
 *       moved or added up, so any number of nodes may keep the same entries any number of times.
 *   (2) Those of a replica whose owner is another member are dropped: it has them, and it writes on. So are those
 *       that came from a peer, if the trail does not say who wrote them.
 *   (3) The node takes a new replica id, unless the journal shows that nothing of its own can be missing. The old one
 *       is a replica like any other from now on, without an owner.
 *   (4) What peers have of the hole is fetched as ever. Once none has more, the rest is claimed: by empty deltas, as if
 *       all in the hole had been superseded. Who comes later with some of it has another fingerprint (chase.c, mend).
 *   (5) The disk may have been copied as well, so the trail must say which boots wrote what is kept. A block tells that
 *       of itself and of the boot before; beyond that the own trail is written again and again (commit.c), and a
 *       snapshot has all trails at both its ends. A split whose record is in the hole shows by the part that it made.
 *   (6) Where all of these were destroyed, the entries are kept under a boot that nobody remembers, for good. That is
 *       right unless there is another history, and the node says so (NOTICE_GUESSED).
 *
 * The hole is found again at each start until a snapshot has replaced it, with the same outcome.
 * Private to src/node. */
#ifndef QUIPU_NODE_SALVAGE_H
#define QUIPU_NODE_SALVAGE_H

#include "node/part.h"
#include "node/staging.h"

void salvage_hole(struct node *n, struct bytes where);
bool salvage_is_damaged(const struct node *n); /* recovery has found a hole */
/* Whether no record of the replica can be missing so far. */
bool salvage_is_intact(const struct node *n, uint32_t replica);
/* A snapshot claims entries, so its incarnation record does not prove that none are missing. */
void salvage_note_vector(struct node *n);
MUST_USE enum err salvage_note_own(struct node *n, uint32_t replica);
void salvage_note_boot(struct node *n, const struct id128 *replica, uint64_t seq);
/* Behind a hole, before anything of the replica is taken in. */
MUST_USE enum err salvage_meet(struct node *n, uint32_t replica);
/* Behind a hole, in the place of apply_block. */
MUST_USE enum err salvage_block(struct node *n, uint8_t kind, struct incoming *item);
/* After a hole, at the start: before anything is made of what was recovered. */
MUST_USE enum err salvage_finish(struct node *n);
void salvage_notice(struct node *n);
/* (4): what is unclaimed of the replica is claimed with the next append. */
void salvage_claim(struct node *n, uint32_t replica);

#endif
