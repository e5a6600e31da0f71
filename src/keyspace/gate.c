/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/gate.h"

/* Tens of microseconds, in which a typical section or commit ends. Sleeping and being woken would take longer. */
#define SPINS_MAX 50000u

static bool is_granted(const struct gate *g)
{
    return atomic_load_explicit(&g->is_granted, memory_order_acquire);
}

/* No section is blocked on wait_lock when the gate closes, since those that waited count as earlier ones. */
static void advance(struct gate *g)
{
    if (g->state == GATE_REQUESTED && g->earlier == 0) {
        g->state = GATE_CLOSED;
        spinlock_take(&g->wait_lock);
    }
    atomic_store_explicit(&g->is_granted, g->state == GATE_CLOSED && g->inside == 0, memory_order_release);
}

static void await_opening(struct gate *g)
{
    for (uint32_t i = 0; i < SPINS_MAX && atomic_load_explicit(&g->wait_lock.held, memory_order_relaxed); i++) continue;
    spinlock_take(&g->wait_lock);
    spinlock_give(&g->wait_lock);
}

uint32_t gate_enter(struct gate *g)
{
    spinlock_take(&g->lock);
    const uint32_t ticket = g->requests;
    const bool waits = g->state == GATE_CLOSED;
    if (waits)
        g->waiting++;
    else
        g->inside++;
    spinlock_give(&g->lock);
    if (waits) await_opening(g);
    return ticket;
}

bool gate_leave(struct gate *g, uint32_t ticket)
{
    spinlock_take(&g->lock);
    REQUIRE(g->inside > 0);
    g->inside--;
    if (g->state == GATE_REQUESTED && ticket != g->requests) g->earlier--;
    advance(g);
    const bool was_last = is_granted(g);
    spinlock_give(&g->lock);
    return was_last;
}

bool gate_is_closed(struct gate *g)
{
    spinlock_take(&g->lock);
    const bool is_closed = g->state == GATE_CLOSED;
    spinlock_give(&g->lock);
    return is_closed;
}

bool gate_close(struct gate *g)
{
    spinlock_take(&g->lock);
    const bool is_new = g->state == GATE_OPEN;
    if (is_new) {
        g->state = GATE_REQUESTED;
        g->requests++;
        g->earlier = g->inside;
        advance(g);
    }
    spinlock_give(&g->lock);
    for (uint32_t i = 0; is_new && i < SPINS_MAX && !is_granted(g); i++) continue;
    return is_granted(g);
}

void gate_open(struct gate *g)
{
    spinlock_take(&g->lock);
    REQUIRE(g->state != GATE_OPEN);
    if (g->state == GATE_CLOSED) spinlock_give(&g->wait_lock);
    g->state = GATE_OPEN;
    g->inside += g->waiting;
    g->waiting = 0;
    advance(g);
    spinlock_give(&g->lock);
}
