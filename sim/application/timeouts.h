/* SPDX-License-Identifier: Apache-2.0 */
/* timeouts: clients that send a write to a stalled node, time out, close the connection and retry elsewhere. When the
 * node resumes, its worker asks node/stall.h about each connection. A write that it runs although the client has gone
 * is in no history, so the key's oracle reports it. Other clients must not be turned away. */
#ifndef QUIPU_SIM_APPLICATION_TIMEOUTS_H
#define QUIPU_SIM_APPLICATION_TIMEOUTS_H

#include "base/random.h"
#include "node/stall.h"
#include "sim/application/client.h"

#define QUEUED_WRITES_MAX 32u

/* In a socket of the stalled node. */
struct queued_write {
    const struct client_key *key;
    void *sender;
    struct stall_client connection;
    uint64_t sent_ms, timeout_at_ms; /* by the node's clock */
    bool is_closed;
};

struct stalled_worker {
    uint32_t incarnation, pauses, queued_count;
    struct stall_watch watch;
    uint64_t stalled_ms; /* by the node's clock; 0: it runs */
    bool is_busy;        /* it serves other clients all the time */
    struct queued_write queued[QUEUED_WRITES_MAX];
};

struct timeouts {
    struct client *client;
    struct random random;
    void (*retry)(void *context, void *sender, uint32_t node);
    void *context;
    struct stalled_worker workers[CLIENT_NODES_MAX];
};

/* Does nothing unless the node is stalled. The key has to outlast the run. */
void timeouts_send(struct timeouts *t, uint32_t node, const struct client_key *key, void *sender);
/* Call after each client_poll, and directly after a node resumes. */
void timeouts_advance(struct timeouts *t);

#endif
