/* SPDX-License-Identifier: Apache-2.0 */
/* roster: the members as the node lives with them. Private to src/node. */
#ifndef QUIPU_NODE_ROSTER_H
#define QUIPU_NODE_ROSTER_H

#include "cluster/message.h"
#include "node/peers/peer_link.h"

#define ASKED_MAX 3u
#define MEMBERS_PACE_MS 100u /* a link gets at most one list of changed members in this time */

void roster_tick(struct node *n);
void roster_tell_members(struct node *n, struct peer_link *l); /* all of them */
/* Sends changes of the member list to all peers. False if this step had no reason to look. */
bool roster_tell_changes(struct node *n, bool timed);
/* Call at the end of a step. */
void roster_plan_wake(struct node *n, bool timed);
/* Restarts the timeouts of all members and links: their silence was this node's fault. */
void roster_forgive(struct node *n, uint64_t now_ms);
void roster_take_seed(struct node *n, const char *address, bool from_discovery, bool from_dns);
/* A node said hello on this link. ERR_TOO_LONG: too many members; ERR_RANGE: its name cannot come back; ERR_NOMEM. */
MUST_USE enum err roster_admit(struct node *n, struct peer_link *l, const struct hello *hello, uint32_t *ret_member);
/* Only for the link that is to talk: on another one a hello may come late, with an id that its node has given up. */
void roster_name_replica(struct node *n, const struct peer_link *l, const struct id128 *replica);
/* Removes the member from the cluster. The log names the source. */
void roster_forget(struct node *n, uint32_t member, const char *source);
/* Frames. */
void roster_members(struct node *n, struct peer_link *l, struct bytes body);
void roster_ask(struct node *n, struct peer_link *l, struct bytes body);
void roster_heard(struct node *n, struct peer_link *l, struct bytes body);
void roster_goodbye(struct node *n, struct peer_link *l, struct bytes body);
void roster_leave(struct node *n, struct peer_link *l, struct bytes body);

#endif
