/* SPDX-License-Identifier: Apache-2.0 */
/* peer_rounds: the wait of meters' events for a peer (meters/event_acks.h), as clients see it. Any thread may use it.
 *
 * A client that has recorded an event requests a round, and its reply may leave once that has ended. All requests
 * between two steps of the node share a round. Rounds overlap, and end in order. */
#ifndef QUIPU_NODE_PEER_ROUNDS_H
#define QUIPU_NODE_PEER_ROUNDS_H

#include <stdatomic.h>
#include <stdint.h>

struct peer_rounds {
    atomic_uint_fast64_t commit, wanted; /* the highest that clients have asked for */
    atomic_uint_fast64_t started, ended; /* the latest of each; only the node writes them */
};

struct node;
struct peer_rounds *node_peer_rounds(const struct node *n);

static inline void peer_rounds_raise(atomic_uint_fast64_t *number, uint64_t to)
{
    uint_fast64_t old = atomic_load(number);
    while (old < to && !atomic_compare_exchange_weak(number, &old, to)) continue;
}

/* Returns a round that covers the commit, and all that the node has published. The caller then has the node stepped.
 * The node raises `started` before it reads `commit`, so a round that has not started by now will see this one. */
static inline uint64_t peer_rounds_request(struct peer_rounds *r, uint64_t commit)
{
    peer_rounds_raise(&r->commit, commit);
    const uint64_t round = atomic_load(&r->started) + 1;
    peer_rounds_raise(&r->wanted, round);
    return round;
}

static inline uint64_t peer_rounds_ended(const struct peer_rounds *r)
{
    return atomic_load(&r->ended);
}

#endif
