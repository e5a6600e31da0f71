/* SPDX-License-Identifier: Apache-2.0 */
/* drift: warns when the wall clock differs from most peers' by 2 s or more. It decides nothing; skew.h acts on a
 * difference of a minute. Private to src/node.
 *
 * A heartbeat carries whole seconds, and may have been delayed. Both make the peer's clock look earlier than it is.
 *
 *  (1) Only the best of several heartbeats counts, so one that was delayed has no effect.
 *  (2) A heartbeat that arrives after the reply to one of this node's was sent after that one, which bounds its delay.
 *      This node counts as ahead only by what that delay cannot explain, however slow the link is.
 *  (3) Rounding remains, so a difference between about 1.4 s and 2 s may or may not cause a warning. */
#ifndef QUIPU_NODE_PEERS_DRIFT_H
#define QUIPU_NODE_PEERS_DRIFT_H

#include "node/part.h"

/* The range of a peer's wall time minus this node's monotonic time. */
struct clock_range {
    int64_t low_ms, high_ms;
};

struct drift_link {
    struct clock_range measured; /* by the last complete series of heartbeats */
    bool is_measured;
    struct clock_range series; /* by the current one */
    uint32_t samples;
    uint64_t began_ms;
};

/* A heartbeat has reported the peer's wall time. */
void drift_peer_time(struct node *n, struct peer_link *l, uint64_t wall_ms);
/* Call after skew_evaluate. */
void drift_evaluate(struct node *n);
/* How far the wall clock is ahead while there is a warning, and otherwise 0. */
int64_t drift_ahead_ms(const struct node *n);

#endif
