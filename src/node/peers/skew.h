/* SPDX-License-Identifier: Apache-2.0 */
/* skew: whether this node's wall clock is right, as far as its peers can tell, and by which time it judges deadlines.
 * Private to src/node. */
#ifndef QUIPU_NODE_SKEW_H
#define QUIPU_NODE_SKEW_H

#include "node/part.h"

#define SKEW_MS_MAX 60000

struct clock_status {
    bool is_off;        /* the wall clock disagrees with the peers' */
    bool is_corrected;  /* keys expire by the peers' time instead */
    uint64_t jumped_ms; /* the last clock jump or pause; 0: none */
};

/* At the beginning of a step, with n->now_ms and n->wall_ms still those of the last one. */
void skew_tell(struct node *n, uint64_t now_ms, uint64_t wall_ms);
void skew_judge(struct node *n);
/* A heartbeat has told the peer's wall time. */
void skew_peer_time(struct node *n, struct peer_link *l, uint64_t wall_ms);
/* The process has been paused, so the heartbeats in its sockets tell an old time. */
void skew_paused(struct node *n, uint64_t now_ms);
struct clock_status skew_status(const struct node *n);
/* How far this node's wall clock is ahead of what most peers say, or said last; 0 when they do not agree on that. */
int64_t skew_ahead_ms(const struct node *n);

#endif
