/* SPDX-License-Identifier: Apache-2.0 */
/* roster: connects the member list (cluster/membership.h) to the links. Private to src/node. */
#ifndef QUIPU_NODE_PEERS_ROSTER_H
#define QUIPU_NODE_PEERS_ROSTER_H

#include "cluster/message.h"
#include "node/peers/peer_link.h"

#define ASKED_MAX 3u
#define MEMBERS_INTERVAL_MS 100u /* a link gets at most one list of changed members in this time */

void roster_tick(struct node *n);
void roster_send_members(struct node *n, struct peer_link *l, uint64_t since); /* 0: all of them */
/* Sends changes of the member list to all peers. False if this step had no reason to check. */
bool roster_send_changes(struct node *n, bool timed);
/* Call at the end of a step. */
void roster_plan_wake(struct node *n, bool timed);
/* Restarts the timeouts of all members and links: their silence was this node's fault. */
void roster_restart_timeouts(struct node *n, uint64_t now_ms);
void roster_take_seed(struct node *n, const char *address, bool from_discovery, bool from_dns);
/* Admits the sender of a HELLO. ERR_TOO_LONG: too many members. ERR_RANGE: its name has no epochs left. ERR_NOMEM. */
MUST_USE enum err roster_admit(struct node *n, struct peer_link *l, const struct hello *hello, uint32_t *ret_member);
/* Only for the link that is being established: a late HELLO on another may carry an ID that the peer no longer uses. */
void roster_set_replica(struct node *n, const struct peer_link *l, const struct id128 *replica);
/* Removes the member from the cluster. The log names the source. */
void roster_forget(struct node *n, uint32_t member, const char *source);
/* Records a name that was never a member as one that has left. ERR_TOO_LONG: too many members. ERR_NOMEM. */
MUST_USE enum err roster_add_left(struct node *n, struct bytes name, uint32_t *ret_member);
/* Frames. */
void roster_members(struct node *n, struct peer_link *l, struct bytes body);
void roster_ask(struct node *n, struct peer_link *l, struct bytes body);
void roster_heard(struct node *n, struct peer_link *l, struct bytes body);
void roster_goodbye(struct node *n, struct peer_link *l, struct bytes body);
void roster_leave(struct node *n, struct peer_link *l, struct bytes body);

#endif
