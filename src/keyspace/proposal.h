/* SPDX-License-Identifier: Apache-2.0 */
/* proposal: a commit that the node may still abort, because it takes effect only if other nodes accept it. Only the
 * node loop may call these.
 *
 *   begin --> clients write --> keyspace_take --+--> keyspace_publish ------------------+--> end
 *                                               +--> keyspace_abort --> new replica ID -+
 *
 *  (1) From its beginning to its end, the own replica writes nothing but this commit. The node holds back other clients
 *      and its background writers. Merges and discards go on, and the repairs that they would write wait for the end.
 *  (2) Snapshots and peers get only durable versions, and the change feed is held until the outcome is known. Reads do
 *      show the pending changes, so the node must not send their results before that.
 *  (3) An abort leaves the entries as if the commit's writes had not happened. Peers may hold its block, so its seqs
 *      are not used again. The block can be merged later, once the replica is no longer the own one.
 *  (4) Its receipts stay in their log, as after a crash: they are in force only where the block has been merged. They
 *      travel as usual, and have to precede the block on each link and in each journal. Until they expire, a drain of
 *      their counter subtracts instead of resetting. */
#ifndef QUIPU_KEYSPACE_PROPOSAL_H
#define QUIPU_KEYSPACE_PROPOSAL_H

#include "keyspace/replica.h"

/* Nothing may be dirty, but earlier commits may be unpublished. The next keyspace_take is the proposal. Any number of
 * empty commits may follow, and be published before it. */
void keyspace_begin_proposal(struct keyspace *k);
/* While this is true, garbage collection, retirement, duplicate passes, handovers and meter sweeps must not run. */
bool keyspace_is_proposing(const struct keyspace *k);

/* Instead of keyspace_publish: restores the durable versions of the batch's entries, and all that is derived from them.
 * Earlier commits must be published. After ERR_NOMEM, repeat the call to continue.
 *
 * Before the next write, change the own replica (keyspace_reassign, keyspace_set_own) and the incarnation that writes
 * receipts. A key job that has taken a step in the proposal cannot continue; any other can. */
MUST_USE enum err keyspace_abort(struct keyspace *k, const struct batch *batch);

/* Call it after publishing, after the change of replica that follows an abort, or without a commit if nothing was
 * written. It writes the repairs of (1), unless writes are refused. After ERR_NOMEM, repeat the call to continue. */
MUST_USE enum err keyspace_end_proposal(struct keyspace *k);

#endif
