/* SPDX-License-Identifier: Apache-2.0 */
/* barrier_rounds: the read barrier (replication/barrier.h) as its clients see it. Any thread may use it.
 *
 * Rounds are numbered from 1 and run one at a time. A client waits for the first round that starts after its request,
 * so the clients that arrive during one round share the next. */
#ifndef QUIPU_NODE_BARRIER_ROUNDS_H
#define QUIPU_NODE_BARRIER_ROUNDS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define BARRIER_TIMEOUT_MS_DEFAULT 250u

struct barrier_rounds {
    atomic_uint_fast64_t wanted;
    atomic_uint_fast64_t started, ended, completed; /* the latest of each; only the node writes them */
    atomic_bool is_alone;                           /* without peers, the local view is always current */
    atomic_bool has_other_regions;                  /* rounds and the lock leave out their members */
    atomic_bool has_absent_member;                  /* one is disconnected */
};

struct node;
struct barrier_rounds *node_barrier_rounds(const struct node *n);
/* The latest append that is to be synced without delay. For flush_expedite, after a step. */
uint64_t node_urgent_append(const struct node *n);

/* Returns the round to wait for. The caller then has the node stepped with EVENT_DIRTY. */
static inline uint64_t barrier_request(struct barrier_rounds *r)
{
    const uint64_t round = atomic_load(&r->started) + 1;
    uint_fast64_t wanted = atomic_load(&r->wanted);
    while (wanted < round && !atomic_compare_exchange_weak(&r->wanted, &wanted, round)) continue;
    return round;
}

static inline bool barrier_has_ended(const struct barrier_rounds *r, uint64_t round)
{
    return atomic_load(&r->ended) >= round;
}

/* Whether the node holds every write that any member had acknowledged when the round was requested. */
static inline bool barrier_is_complete(const struct barrier_rounds *r, uint64_t round)
{
    return atomic_load(&r->completed) >= round;
}

#endif
