/* SPDX-License-Identifier: Apache-2.0 */
/* turn_queue: workers take turns at the region lock (admission.h) and under `strict` (strict_gate.h) through one of
 * these. Turns are numbered from 1. When the node begins one, all waiters become its holders. Any thread may use it. */
#ifndef QUIPU_NODE_TURN_QUEUE_H
#define QUIPU_NODE_TURN_QUEUE_H

#include "base/lock.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct turn_queue {
    struct spinlock lock; /* guards writes to the next two */
    atomic_uint waiters;
    atomic_uint_fast64_t begun; /* the latest turn that has begun */
    atomic_uint holders;        /* the turn goes on until they have left */
};

/* Returns the turn to wait for. When it begins, the caller is a holder and has to leave. The caller has the node
 * stepped with EVENT_DIRTY. */
static inline uint64_t turn_request(struct turn_queue *q)
{
    spinlock_take(&q->lock);
    atomic_fetch_add(&q->waiters, 1);
    const uint64_t turn = atomic_load(&q->begun) + 1;
    spinlock_give(&q->lock);
    return turn;
}

static inline bool turn_has_begun(const struct turn_queue *q, uint64_t turn)
{
    return atomic_load(&q->begun) >= turn;
}

/* In place of waiting for the turn and leaving. */
static inline void turn_cancel(struct turn_queue *q, uint64_t turn)
{
    spinlock_take(&q->lock);
    atomic_fetch_sub(turn_has_begun(q, turn) ? &q->holders : &q->waiters, 1);
    spinlock_give(&q->lock);
}

/* True for the last holder. */
static inline bool turn_leave(struct turn_queue *q)
{
    return atomic_fetch_sub(&q->holders, 1) == 1;
}

/* For the node. Returns the number of waiters that have become holders. */
static inline unsigned turn_begin(struct turn_queue *q)
{
    spinlock_take(&q->lock);
    const unsigned waiters = atomic_exchange(&q->waiters, 0);
    atomic_fetch_add(&q->holders, waiters);
    atomic_fetch_add(&q->begun, 1);
    spinlock_give(&q->lock);
    return waiters;
}

#endif
