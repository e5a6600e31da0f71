/* SPDX-License-Identifier: Apache-2.0 */
/* peering: the handshake, and the dispatch of incoming frames. Private to src/node. */
#ifndef QUIPU_NODE_PEERS_PEERING_H
#define QUIPU_NODE_PEERS_PEERING_H

#include "node/part.h"

#define HANDSHAKES_MAX 128u
#define HANDSHAKE_BYTES_MAX 4096u /* of a frame before the peer's HELLO */

struct peering_link {
    bool to_self;
    struct id128 hello_replica; /* that the peer named in its HELLO */
    struct buffer input;        /* the start of an incomplete frame */
    size_t input_credited;      /* how much of it has counted as a sign of life */
};

static inline void peering_link_release(struct peering_link *link)
{
    buffer_release(&link->input);
}

/* Takes the EVENT_LINK_* events. */
void peering_take(struct node *n, const struct event *event);
/* Dispatches the frames that were held back and need not wait any longer (replication/unsynced.h). */
void peering_resume(struct node *n);
/* Gives tunnels the events that sockets get from outside, and adopts chosen standby links. True if a link has ended. */
bool peering_step(struct node *n);

#endif
