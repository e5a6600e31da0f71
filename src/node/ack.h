/* SPDX-License-Identifier: Apache-2.0 */
/* ack: a client's request to wait until its writes are on enough disks, and the result. */
#ifndef QUIPU_NODE_ACK_H
#define QUIPU_NODE_ACK_H

#include <stdbool.h>
#include <stdint.h>

struct ack_wanted {
    uint64_t commit;     /* of the last write, as the keyspace reported it; 0: there are none */
    uint64_t first;      /* of the first write; 0: there is only one */
    uint32_t peers;      /* wait until this many have the writes on disk */
    bool local;          /* ... and this node too */
    uint64_t timeout_ms; /* 0: none */
    bool has_replay;     /* the writes include a replay, whose original may belong to another replica */
    bool has_forwarded;  /* ... or a step that a peer may have run */
};

/* The disks that had the writes when the wait succeeded or timed out. */
struct acked {
    uint32_t peers;
    bool local;
};

#endif
