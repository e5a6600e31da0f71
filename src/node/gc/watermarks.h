/* SPDX-License-Identifier: Apache-2.0 */
/* watermarks: computes the struct watermarks of crdt/gc/rules.h, by which GC decides. Private to src/node.
 *
 * Peers with OPTION_GC exchange two messages for it, each after the sender's entries up to `to`:
 *   REPLICATED  all members have the sender's entries up to `seen`, except those that it has superseded
 *   STABLE      the sender had the receiver's entries up to `seen`, and its clock showed `at_ms`, before it wrote any
 *               entry above `to`
 * The watermarks are unknown while a member is absent and not excused, lacks that option, or is stale (resync.h). */
#ifndef QUIPU_NODE_GC_WATERMARKS_H
#define QUIPU_NODE_GC_WATERMARKS_H

#include "cluster/message.h"
#include "node/part.h"

#define STABLE_MARK_MS 500u
#define GC_PASS_MS 100u

/* A received message applies once the peer's entries up to its `to` are merged. */
struct watermarks_link {
    struct replicated_mark replicated, next_replicated, sent_replicated;
    struct stable_mark next_stable, last_stable; /* received and not applied yet: the oldest and the newest */
    struct stable_mark due_stable, sent_stable;
    bool is_stable_due;
    uint64_t stable, delivered_ms; /* as in struct watermarks, for this peer alone */
    uint64_t awaited_ms;           /* the peer waits for a stable mark of this time */
};

struct watermarks;

/* Valid until the next call. False: they are unknown, and *marks only describes the excused members. */
bool watermarks_find(struct node *n, struct watermarks *marks);
/* Asks the peers for a stable mark once their clocks have reached that time. */
void watermarks_await(struct node *n, uint64_t time_ms);
uint64_t watermarks_awaited_ms(const struct node *n);

void watermarks_step(struct node *n);
void watermarks_append_began(struct node *n);
void watermarks_synced(struct node *n);
/* Call when the peer has been sent all of this node's entries. */
void watermarks_send(struct node *n, struct peer_link *l);
/* The peer has asked for this node's entries again, so it has ignored the messages that followed them. */
void watermarks_link_rewound(struct peer_link *l);
void watermarks_receive_stable(struct node *n, struct peer_link *l, struct bytes body);
void watermarks_receive_replicated(struct node *n, struct peer_link *l, struct bytes body);

#endif
