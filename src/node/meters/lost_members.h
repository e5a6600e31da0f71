/* SPDX-License-Identifier: Apache-2.0 */
/* lost_members: decides whether a member is gone with acknowledged events, and journals and replicates the writers'
 * records (keyspace/receipts/writers.h). Private to src/node.
 *
 *  (1) A writer is lost when its member is removed, or returns with another replica ID, unless it is settled.
 *  (2) A node settles a writer that leaves. It also does if it has all the entries that the writer has announced, and
 *      gets its goodbye.
 *  (3) Without a goodbye, the link must have worked until it ended, and the port must be found closed, or taken by a
 *      new replica ID, within a peer timeout. The writer's events must also have waited for a peer.
 *  (4) A node settles its own former ID. It begins a new run after a restart, and whenever it learns that its ID is
 *      not running. With a copied, restored or corrupt data directory, it cancels no loss from before its start.
 *  (5) A restored node settles the backup's members, since the operator has given up their later writes.
 *  (6) Each change is sent at once, so it precedes the node's next answer to a poll. */
#ifndef QUIPU_NODE_METERS_LOST_MEMBERS_H
#define QUIPU_NODE_METERS_LOST_MEMBERS_H

#include "node/part.h"

struct member_item;

/* Call after recovery. `last_writer` is the replica that the journal named as this node's, or REPLICA_NONE. The
 * last two arguments describe the data directory. */
void lost_members_start(struct node *n, uint32_t last_writer, bool is_restored, bool may_be_outdated);
void lost_members_tick(struct node *n);

/* The member's own link has ended. */
void lost_members_note_unlinked(struct node *n, const struct peer_link *l);
void lost_members_note_port_closed(struct node *n, const struct member *m);
/* Call before the member's removal. */
void lost_members_note_leave(struct node *n, const struct member *m);
/* Call after it, whatever the cause. */
void lost_members_note_removed(struct node *n, const struct member *m);
/* Call with the replica ID of a handshake, before the member gets it. */
void lost_members_note_replica(struct node *n, const struct member *m, const struct id128 *replica);

/* Call once the peer's options have arrived. */
void lost_members_greet(struct node *n, struct peer_link *l);
/* ERR_CORRUPT. */
MUST_USE enum err lost_members_receive(struct node *n, struct reader *in);

void lost_members_put_items(const struct node *n, struct buffer *members);
/* Returns whether the item of a members record is one of those. */
bool lost_members_recover(struct node *n, const struct member_item *item);

#endif
