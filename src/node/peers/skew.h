/* SPDX-License-Identifier: Apache-2.0 */
/* skew: compares the wall clock with the peers', and chooses the time by which keys expire. Private to src/node. */
#ifndef QUIPU_NODE_PEERS_SKEW_H
#define QUIPU_NODE_PEERS_SKEW_H

#include "node/part.h"

#define SKEW_MS_MAX 60000

struct clock_status {
    bool is_off;        /* the wall clock disagrees with the peers' */
    bool is_corrected;  /* keys expire by the peers' time instead */
    uint64_t jumped_ms; /* the last clock jump or pause; 0: none */
};

/* Call at the start of a step, while n->now_ms and n->wall_ms are still those of the previous one. */
void skew_update_clock(struct node *n, uint64_t now_ms, uint64_t wall_ms);
void skew_evaluate(struct node *n);
/* A heartbeat has reported the peer's wall time. */
void skew_peer_time(struct node *n, struct peer_link *l, uint64_t wall_ms);
/* The process was paused, so the heartbeats in its sockets carry old times. */
void skew_paused(struct node *n, uint64_t now_ms);
struct clock_status skew_status(const struct node *n);
/* How far the wall clock is ahead of the latest reports of most peers; 0 if they disagree. */
int64_t skew_ahead_ms(const struct node *n);

#endif
