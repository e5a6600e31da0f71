/* SPDX-License-Identifier: Apache-2.0 */
/* admission: the state by which workers decide whether a client's command may run now. Any thread may use it. The node
 * writes it in replication/barrier.h, catch_up.h and lock.h. Times are those of the node's monotonic clock.
 *
 * Each permit ends by itself, so a worker that wakes from a stall before the node does still makes its clients wait. */
#ifndef QUIPU_NODE_ADMISSION_H
#define QUIPU_NODE_ADMISSION_H

#include "node/barrier_rounds.h"
#include "node/bulk_gate.h"
#include "node/peer_rounds.h"
#include "node/stall.h"
#include "node/turn_queue.h"

struct catch_up_status {
    /* A round ends once the node has caught up and takes writes. It is incomplete if writes are still fenced. */
    struct barrier_rounds rounds;
    atomic_uint_fast64_t current_until_ms; /* 0 while the node catches up */
    atomic_bool awaits_probe;              /* `exact` clients wait for a round too */
    struct stall_status stall;
};

static inline bool catch_up_is_needed(const struct catch_up_status *s, uint64_t now_ms)
{
    return now_ms >= atomic_load(&s->current_until_ms);
}

/* The node keeps the lock while it has holders. A thread counts itself first and then reads is_open; the node clears
 * is_open first and then counts the holders. One of the two sees the other. */
struct region_lock {
    struct turn_queue turns;
    atomic_bool is_open;    /* no peer is waiting, so a client may enter without a turn */
    atomic_bool is_partial; /* it lacks the permission of some member of the region */
    atomic_bool was_used;
    atomic_uint_fast64_t valid_until_ms;
};

/* True: the caller has to have the node stepped. */
static inline bool region_lock_leave(struct region_lock *k)
{
    return turn_leave(&k->turns) && !atomic_load(&k->is_open);
}

/* Makes the caller a holder, which has to leave whatever the result. True: it may run commands. */
static inline bool region_lock_enter(struct region_lock *k, uint64_t now_ms, bool has_turn)
{
    atomic_fetch_add(&k->turns.holders, 1);
    if (!atomic_load(&k->was_used)) atomic_store(&k->was_used, true);
    return (has_turn || atomic_load(&k->is_open)) && now_ms < atomic_load(&k->valid_until_ms);
}

struct admission {
    struct barrier_rounds *reads;
    struct catch_up_status *catch_up;
    struct region_lock *lock;
    struct bulk_gate *bulk;
    const atomic_bool *lacks_cluster; /* it does not know its cluster (peers/bootstrap.h); may be NULL in tests */
    struct peer_rounds *events;
    const atomic_bool *awaits_dial; /* it is new, and may belong to a cluster (same header); may be NULL in tests */
};

/* Valid as long as the node. */
struct admission node_admission(struct node *n);

#endif
