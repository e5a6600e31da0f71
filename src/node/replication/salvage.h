/* SPDX-License-Identifier: Apache-2.0 */
/* salvage: recovery from a journal with a corrupt range. The records after it are valid, but the version vector cannot
 * cover them. Private to src/node.
 *
 *  (1) Such entries are merged under their own replica, and stay *unclaimed* (crdt/replicas.h). Nothing is moved or
 *      summed, so any number of nodes may salvage the same entries any number of times.
 *  (2) Entries of a replica that another member owns are dropped, since that member has them and keeps writing. So are
 *      entries from a peer whose incarnation the history does not show.
 *  (3) The node takes a new replica ID, unless the journal proves that none of its own entries is missing. The old one
 *      becomes an ordinary replica without an owner.
 *  (4) Anti-entropy fetches what the peers have of the lost range. Once none has more, empty deltas claim the rest, as
 *      if the lost entries had been superseded. A peer that later brings some of them has another fingerprint, which
 *      starts a repair (pull.c).
 *  (5) The disk may also have been copied, so the history must show which incarnations wrote the salvaged entries. A
 *      block names its own and the previous one, the own history is journaled repeatedly (commit.c), and a snapshot has
 *      all histories at both ends. A reassignment whose record was lost is inferred from the replica that it created.
 *  (6) If all of these were destroyed, the entries are permanently attributed to an unknown incarnation. That is
 *      correct unless there is a divergent history, and the node logs NOTICE_GUESSED.
 *
 * Each start finds the corrupt range again, with the same result, until a snapshot replaces it. */
#ifndef QUIPU_NODE_REPLICATION_SALVAGE_H
#define QUIPU_NODE_REPLICATION_SALVAGE_H

#include "node/part.h"
#include "node/staging.h"

void salvage_corrupt_range(struct node *n, struct bytes where);
bool salvage_is_corrupt(const struct node *n); /* recovery has found a corrupt range */
/* Whether no record of the replica can be missing so far. */
bool salvage_is_intact(const struct node *n, uint32_t replica);
/* A snapshot has a version vector, so its incarnation record does not prove that no entries are missing. */
void salvage_note_vector(struct node *n);
MUST_USE enum err salvage_note_own(struct node *n, uint32_t replica);
void salvage_note_incarnation(struct node *n, const struct id128 *replica, uint64_t seq);
/* After a corrupt range, call before any of the replica is merged. */
MUST_USE enum err salvage_prepare_replica(struct node *n, uint32_t replica);
/* Replaces apply_block after a corrupt range. */
MUST_USE enum err salvage_block(struct node *n, uint8_t kind, struct incoming *item);
/* Call after the last record of a corrupt journal, before the recovered state is used. */
MUST_USE enum err salvage_finish(struct node *n);
void salvage_notice(struct node *n);
/* Rule (4): the next append claims the replica's unclaimed entries. */
void salvage_claim(struct node *n, uint32_t replica);

#endif
