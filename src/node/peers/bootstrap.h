/* SPDX-License-Identifier: Apache-2.0 */
/* bootstrap: whether this node knows its cluster. Private to src/node.
 *
 * Nodes that have met only each other cannot tell a new cluster from one whose data is on a node that has not answered
 * yet. So the initial sync, the probes, complete answers and the founding of a region all depend on this rule:
 *
 *  (1) A node knows its cluster once it has copied the data of a peer that knows it. If there is no such peer, it needs
 *      the data of all members, each of which must have had an answer from all its configured peers. A node without
 *      configured peers is therefore a cluster of its own.
 *  (2) The node keeps that knowledge, also over a restart, unless it has to begin another initial sync. A node that has
 *      never had a member must meet the peers with which it restarts.
 *  (3) A pod (node/node.h) counts the other pods of its StatefulSet as a configured peer until it has met one.
 *  (4) If only some members have a --region, the cluster may be one region that is being named. So a node that would
 *      found a region beside members of the other kind does not know its cluster.
 *  (5) An empty node that is a cluster of its own may have lost its disk. So strict commands, complete answers and
 *      events with an id wait until it has a peer, or the members of a former cluster would have dialled it.
 *
 * A node that does not know its cluster is not synced, gives no complete answers, founds no region, and takes no event
 * that only the meter's ids could show to be a replay. It may still become ready, so that an operator can create a
 * cluster one node at a time (bootstrap_allows_ready). */
#ifndef QUIPU_NODE_PEERS_BOOTSTRAP_H
#define QUIPU_NODE_PEERS_BOOTSTRAP_H

#include "cluster/message.h"
#include "node/part.h"
#include "node/view.h"

void bootstrap_start(struct node *n, bool has_unfinished_sync);
/* For bootstrap_review.h, which applies the rules: its result, and two of its inputs. */
void bootstrap_update(struct node *n, const struct view_bootstrap *status);
bool bootstrap_awaits_pod(const struct node *n);
bool bootstrap_has_data(const struct node *n);

const struct view_bootstrap *bootstrap_status(const struct node *n);
enum bootstrap_state bootstrap_state(const struct node *n);
static inline bool bootstrap_knows_cluster(const struct node *n)
{
    return bootstrap_state(n) == BOOTSTRAP_DONE;
}
/* Set while it does not, unless the operator lets it serve partial data. Any thread may read it. */
const atomic_bool *bootstrap_flag(const struct node *n);
/* Whether the node knows its cluster, and all its own configured peers have answered. A decision that no majority of
 * the voters backs needs both, since any of those peers could have made another. */
bool bootstrap_is_unanimous(const struct node *n);
/* Rule (5). bootstrap_review.h calls the first in each step. Any thread may read the flag, which is set during the
 * wait. */
void bootstrap_await_dial(struct node *n);
bool bootstrap_may_be_dialled(const struct node *n);
const atomic_bool *bootstrap_dial_flag(const struct node *n);
uint64_t bootstrap_dialled_by_ms(const struct node *n); /* the end of the wait, or 0 */
/* False if the node has evidence that its cluster exists, and so must not serve without it. */
bool bootstrap_allows_ready(const struct node *n);

/* The OPTION_* bits that tell the peers this node's state. */
uint64_t bootstrap_options(const struct node *n);

/* Rule (2). The members record has a marker until the node knows its cluster. bootstrap_recover returns whether the
 * item is that marker, and bootstrap_discard forgets the previous record's. */
void bootstrap_write(const struct node *n, struct buffer *members);
bool bootstrap_recover(struct node *n, const struct member_item *item);
void bootstrap_discard(struct node *n);
/* Whether the recovered journal has that marker. */
bool bootstrap_was_unfinished(const struct node *n);

#endif
