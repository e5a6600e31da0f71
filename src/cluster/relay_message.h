/* SPDX-License-Identifier: Apache-2.0 */
/* relay_message: the body of FRAME_RELAY, which two members exchange through a third (node/peers/relay.h). */
#ifndef QUIPU_CLUSTER_RELAY_MESSAGE_H
#define QUIPU_CLUSTER_RELAY_MESSAGE_H

#include "base/bytes.h"
#include "base/err.h"

#define RELAY_DATA_BYTES_MAX (16u << 10)

enum relay_type {
    RELAY_PROBE,       /* count: bytes that the origin has received on its link to the destination, or UINT64_MAX */
    RELAY_PROBE_REPLY, /* likewise */
    RELAY_UNREACHABLE, /* the relay's answer to a probe that it cannot forward */
    RELAY_OPEN,
    RELAY_DATA, /* count: bytes of the tunnel before these */
    RELAY_ACK,  /* count: bytes of the tunnel received */
    RELAY_CLOSE,
    RELAY_TYPES
};

struct relay_message {
    enum relay_type type;
    bool is_last_hop;
    uint64_t peer; /* a name hash: of the origin on the last hop, otherwise of the destination */
    uint64_t id;   /* of the probe or the tunnel */
    uint64_t count;
    struct bytes data; /* a view; only padding, except in RELAY_DATA */
};

void relay_message_write(struct buffer *out, const struct relay_message *message);
/* ERR_CORRUPT. */
MUST_USE enum err relay_message_read(struct bytes body, struct relay_message *ret_message);

#endif
