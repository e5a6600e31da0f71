/* SPDX-License-Identifier: Apache-2.0 */
/* ack: on how many disks a client's writes are, and how long it wants to wait until they are on enough. */
#ifndef QUIPU_NODE_ACK_H
#define QUIPU_NODE_ACK_H

#include <stdbool.h>
#include <stdint.h>

#define ACK_ALL UINT64_MAX /* as commit: whatever anybody was answered by now */

struct ack_wanted {
    uint64_t commit;     /* that holds the last of the writes, as the keyspace named it; 0: there are none */
    uint64_t first;      /* ... and the first of them; 0: that is the only one */
    uint32_t peers;      /* wait until so many have them on disk, */
    bool local;          /* and this node as well; */
    uint64_t timeout_ms; /* but no longer; 0: for ever */
    bool has_replay;     /* the writes include a replay, whose original may belong to another replica */
};

/* What there is in the end: enough, or what the time allowed. */
struct acked {
    uint32_t peers;
    bool local;
};

#endif
