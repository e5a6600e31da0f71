/* SPDX-License-Identifier: Apache-2.0 */
/* gate: which replies may leave. Whoever writes or syncs the journal, one at a time, raises it to the last commit that
 * is written (`async`) or synced (`sync`); workers keep replies back until the commit that they have seen is let
 * through.
 *
 * No wake-up is lost: a worker first says what it wants and then looks at the gate, the other first raises the gate and
 * then looks at what is wanted, all in one total order (seq_cst). One of the two sees the other. */
#ifndef QUIPU_SERVER_GATE_H
#define QUIPU_SERVER_GATE_H

#include "base/err.h"
#include "os/loop.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define GATE_NOTHING UINT64_MAX
#define GATE_STAND_US 1000u /* the longest that a worker blocks for a sync */

/* One per worker. Written by the worker, read by who raises the gate. */
struct gate_waiter {
    _Alignas(64) atomic_uint_fast64_t wanted; /* lowest commit that a reply waits for, or GATE_NOTHING */
    uv_async_t *wake;
    atomic_bool stands; /* in gate_stand, until opened is signalled */
    uv_mutex_t lock;
    uv_cond_t opened;
};

struct gate {
    _Alignas(64) atomic_uint_fast64_t released;
    atomic_bool is_quick; /* replies wait for syncs, and the last one took less than GATE_STAND_US */
    struct gate_waiter *waiters;
    uint32_t waiters_count;
};

static inline void gate_waiter_init(struct gate_waiter *w, uv_async_t *wake)
{
    atomic_init(&w->wanted, GATE_NOTHING);
    atomic_init(&w->stands, false);
    w->wake = wake;
    REQUIRE(uv_mutex_init(&w->lock) == 0 && uv_cond_init(&w->opened) == 0);
}

static inline void gate_waiter_release(struct gate_waiter *w)
{
    uv_cond_destroy(&w->opened);
    uv_mutex_destroy(&w->lock);
}

static inline uint64_t gate_released(const struct gate *g)
{
    return atomic_load_explicit(&g->released, memory_order_acquire);
}

/* Wakes the workers that wait for what is let through now, and no others. */
static inline void gate_raise(struct gate *g, uint64_t commit)
{
    atomic_store(&g->released, commit);
    for (uint32_t i = 0; i < g->waiters_count; i++) {
        if (atomic_load(&g->waiters[i].wanted) <= commit) loop_wake(g->waiters[i].wake);
        if (!atomic_load(&g->waiters[i].stands)) continue;
        uv_mutex_lock(&g->waiters[i].lock); /* it has looked at the gate, and waits */
        uv_mutex_unlock(&g->waiters[i].lock);
        uv_cond_signal(&g->waiters[i].opened);
    }
}

/* Worker, before it does something that may raise the gate: returns what it waited for, and is not woken until it says
 * so anew. */
static inline uint64_t gate_look_away(struct gate_waiter *w)
{
    return atomic_exchange(&w->wanted, GATE_NOTHING);
}

/* Worker. True: its wake will be called once commit is let through. False: it is let through already. */
static inline bool gate_wait(const struct gate *g, struct gate_waiter *w, uint64_t commit)
{
    if (commit < atomic_load_explicit(&w->wanted, memory_order_relaxed)) atomic_store(&w->wanted, commit);
    return atomic_load(&g->released) < commit;
}

/* Worker, while it looks away: stands at the gate until that commit is let through, but not much longer than most_ns.
 */
static inline void gate_stand(const struct gate *g, struct gate_waiter *w, uint64_t commit, uint64_t most_ns)
{
    const uint64_t until_ns = uv_hrtime() + most_ns;
    uv_mutex_lock(&w->lock);
    atomic_store(&w->stands, true);
    for (uint64_t now_ns = 0; atomic_load(&g->released) < commit && now_ns < until_ns; now_ns = uv_hrtime())
        (void)uv_cond_timedwait(&w->opened, &w->lock, now_ns > 0 ? until_ns - now_ns : most_ns);
    atomic_store(&w->stands, false);
    uv_mutex_unlock(&w->lock);
}

/* Worker, after it has gone through all its waiting replies: the lowest commit that is left. As gate_wait. */
static inline bool gate_wait_anew(const struct gate *g, struct gate_waiter *w, uint64_t commit)
{
    atomic_store(&w->wanted, commit);
    return atomic_load(&g->released) < commit;
}

#endif
