/* SPDX-License-Identifier: Apache-2.0 */
/* ack_peers: counts the peers that have a client's writes on their disks (acks.h). Private to src/node.
 *
 * A peer's digests *confirm* how far it has each replica on disk. A heartbeat that follows this node's entries asks the
 * peer to sync them and to confirm at once.
 *
 *  (1) Only connected peers count, since an unreachable peer's disk may be gone. Their history of the replica must
 *      match this node's, and they must not be stale (node/gc/resync.h). A peer without a disk counts for
 *      what it has in memory.
 *  (2) Confirming a seq does not always prove that the peer has that write. If seq 5 and seq 9 wrote the same counter,
 *      only entry 9 is sent, and a peer that confirms 7 has neither. So this node notes the *catch-up points*: the seqs
 *      at which it had sent a peer everything. A confirmation counts up to the last such point that it reaches.
 *      Only the sender knows those points, so for other replicas the confirmed seq has to do. That can count a peer
 *      too early while it catches up (docs/reference/compound-faults.md).
 *  (3) Each disk counts once. A peer that loses power leaves its link open, and may return under another name and
 *      replica ID, so neither identifies a disk. But only one process at a time can use a data directory. So peers are
 *      added up only if they ran at the same time: each has answered a heartbeat since the newest of them connected. */
#ifndef QUIPU_NODE_REPLICATION_ACK_PEERS_H
#define QUIPU_NODE_REPLICATION_ACK_PEERS_H

#include "node/replication/ack_marks.h"

#define ACK_POINTS_MAX 16u

/* The catch-up points of one link, which are seqs of this node's replica. */
struct acks_link {
    uint64_t confirmed_point;        /* the last that the peer has confirmed */
    uint64_t points[ACK_POINTS_MAX]; /* the later ones, in ascending order */
    uint32_t points_count;
    uint64_t asked_point; /* the last after which a heartbeat has asked the peer to confirm */
};

/* What a peer must have on disk to count for one client. */
struct ack_target {
    struct ack_mark last_write;
    struct ack_mark first_write; /* equal to last_write, unless it was made under a former replica ID */
    struct ack_mark last_read;
    const struct ack_mark *elsewhere; /* for writes that an earlier request or another node has made (acks.h) */
    size_t elsewhere_count;
};

bool ack_peers_link_has(const struct node *n, const struct peer_link *l, struct ack_mark mark);
uint32_t ack_peers_count(const struct node *n, const struct ack_target *target);
/* Call while a client waits. After a link has come up, it sends the heartbeats that rule (3) needs, instead of waiting
 * for the regular ones. Returns when to call it again, or UINT64_MAX. */
uint64_t ack_peers_send_heartbeats(struct node *n);

/* The link's cursor has reached this node's last entry. */
void ack_peers_sent_all(struct node *n, struct peer_link *l);
/* Call after sending entries. Asks the peer to confirm them, once they include `awaited_seq`. */
void ack_peers_ask_to_confirm(struct node *n, struct peer_link *l, uint64_t awaited_seq);
/* A digest has updated the member's `confirmed`. */
void ack_peers_confirmed(struct node *n, struct peer_link *l);
/* The link's cursor was set back. */
void ack_peers_link_rewound(struct peer_link *l);

#endif
