/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_guard: keeps this node's cluster identity (cluster/cluster_id.h), and lets only nodes of that cluster have a
 * link. Private to src/node.
 *
 *  (1) A HELLO names the sender's cluster ID. If the receiver does not know it, the two exchange claims, and the side
 *      that dials then repeats its HELLO. Neither records the other as a member until they share an ID.
 *  (2) A change of the identity precedes all later frames on each link, and is journaled with the members.
 *  (3) A node is alone until it has had a member, unless it was restored. Only such a node, or one that has just ceased
 *      to be alone, gives up its ID. If it then does not get the link, it begins again with a new one.
 *  (4) A restored data directory gets a new ID, and moves to format version 8, which keeps release 0.9.0 out.
 *  (5) Release 0.9.0 has no IDs. Its nodes are admitted if they are members, or could join a cluster of that release.
 */
#ifndef QUIPU_NODE_PEERS_CLUSTER_GUARD_H
#define QUIPU_NODE_PEERS_CLUSTER_GUARD_H

#include "cluster/message.h"
#include "node/part.h"

struct peer_link;
struct view;

#define NEWCOMER_MS 60000u

struct cluster_link {
    bool peer_has_ids;             /* it runs release 1.0.0 or later */
    bool has_claimed;              /* this side has sent a claim */
    bool is_undecided, is_foreign; /* why the handshake has failed */
};

/* Call after the last journal record, before the node chooses its replica ID. */
void cluster_guard_finish_recovery(struct node *n);
/* Call after bootstrap_review_step. */
void cluster_guard_step(struct node *n);
void cluster_guard_show(const struct node *n, struct view *v);

/* Fills in the fields by which the receiver recognizes the cluster. */
void cluster_guard_prepare_hello(struct node *n, const struct peer_link *l, struct hello *hello);
/* False: the link is being closed, or awaits a claim. */
MUST_USE bool cluster_guard_admits(struct node *n, struct peer_link *l, const struct hello *hello);
/* NULL unless rule (5) keeps this sender out. */
const char *cluster_guard_old_release_refusal(struct node *n, const struct peer_link *l, const struct hello *hello);
/* A FRAME_CLUSTER during the handshake. Returns whether to repeat the HELLO. */
MUST_USE bool cluster_guard_negotiate(struct node *n, struct peer_link *l, struct bytes body);
/* The peer has been recorded as a member. */
void cluster_guard_note_member(struct node *n, const struct peer_link *l);
/* Rule (2): the first frame on an established link, and its handler. */
void cluster_guard_send(struct node *n, struct peer_link *l);
void cluster_guard_receive(struct node *n, struct peer_link *l, struct bytes body);

/* The items of the members record. The last record applies. */
void cluster_guard_put_items(const struct node *n, struct buffer *members);
bool cluster_guard_is_item(const struct member_item *item);
MUST_USE enum err cluster_guard_recover_items(struct node *n, struct bytes members);

#endif
