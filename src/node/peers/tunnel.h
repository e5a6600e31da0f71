/* SPDX-License-Identifier: Apache-2.0 */
/* tunnel: a link whose bytes go through a relay (relay.h). To the rest of the node it is a link like any other
 * (cluster/link.h), with its own handshake. Private to src/node.
 *
 *  (1) It is ordered and reliable while it lasts. It ends with its carrier, the direct link to the relay, and at a gap
 *      in the byte offsets, which shows that the relay has lost or dropped data. Nothing is retransmitted.
 *  (2) At most TUNNEL_WINDOW_BYTES are unacknowledged in each direction, which bounds the relay's memory. The rest
 *      waits at the sender and counts as the link's `outstanding`.
 *  (3) A node keeps at most one unfinished handshake with a member in each direction.
 *  (4) Its data travels in messages of at most TUNNEL_MESSAGE_BYTES. The relay and the peer take only whole messages,
 *      so a slow transfer in larger ones would look like silence to a check (link_monitor.h). */
#ifndef QUIPU_NODE_PEERS_TUNNEL_H
#define QUIPU_NODE_PEERS_TUNNEL_H

#include "cluster/relay_message.h"
#include "node/part.h"

#define TUNNEL_WINDOW_BYTES (128u << 10)
#define TUNNEL_MESSAGE_BYTES 1024u

struct tunnel {
    link_id carrier;      /* 0: the link is direct */
    uint32_t peer, relay; /* members */
    uint64_t id;          /* chosen by the side that opened it */
    uint64_t sent, acknowledged;
    uint64_t received, reported;
    struct buffer input, output; /* peering.c reads the input, and node_send appends to the output */
    link_id replaces;            /* the link that this node found bad when it opened the tunnel; 0: none */
    const char *cause;           /* why this node opened it */
    const char *end;             /* why it has ended; NULL: it has not */
};

/* The new link is LINK_DIALLING until peering_step starts its handshake. cause must be a literal. */
void tunnel_open(struct node *n, struct peer_link *carrier, uint32_t member, const char *cause);
/* Takes RELAY_OPEN, RELAY_DATA, RELAY_ACK and RELAY_CLOSE. */
void tunnel_receive(struct node *n, struct peer_link *carrier, uint32_t member, const struct relay_message *message);
/* Sends the output of all tunnels as far as their windows allow, and ends those that were closed. */
void tunnels_flush(struct node *n);
/* Call when a tunnel leaves the link table. */
void tunnel_removed(struct node *n);
uint64_t tunnels_made(const struct node *n); /* since the start */

#endif
