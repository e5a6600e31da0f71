/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge_gate.h"

static bool may_merge(const struct merge_gate *g)
{
    return g->state == MERGE_GATE_CLOSED && g->inside == 0;
}

/* No section is blocked on wait_lock then, since those that waited count as earlier ones. */
static void close_if_drained(struct merge_gate *g)
{
    if (g->state != MERGE_GATE_REQUESTED || g->earlier > 0) return;
    g->state = MERGE_GATE_CLOSED;
    spinlock_take(&g->wait_lock);
}

uint32_t merge_gate_enter(struct merge_gate *g)
{
    spinlock_take(&g->lock);
    const uint32_t ticket = g->requests;
    const bool waits = g->state == MERGE_GATE_CLOSED;
    if (waits)
        g->waiting++;
    else
        g->inside++;
    spinlock_give(&g->lock);
    if (waits) {
        spinlock_take(&g->wait_lock);
        spinlock_give(&g->wait_lock);
    }
    return ticket;
}

bool merge_gate_leave(struct merge_gate *g, uint32_t ticket)
{
    spinlock_take(&g->lock);
    REQUIRE(g->inside > 0);
    g->inside--;
    if (ticket != g->requests) g->earlier--;
    close_if_drained(g);
    const bool was_last = may_merge(g);
    spinlock_give(&g->lock);
    return was_last;
}

bool merge_gate_is_closed(struct merge_gate *g)
{
    spinlock_take(&g->lock);
    const bool is_closed = g->state == MERGE_GATE_CLOSED;
    spinlock_give(&g->lock);
    return is_closed;
}

bool merge_gate_close(struct merge_gate *g)
{
    spinlock_take(&g->lock);
    if (g->state == MERGE_GATE_OPEN) {
        g->state = MERGE_GATE_REQUESTED;
        g->requests++;
        g->earlier = g->inside;
        close_if_drained(g);
    }
    const bool is_granted = may_merge(g);
    spinlock_give(&g->lock);
    return is_granted;
}

void merge_gate_open(struct merge_gate *g)
{
    spinlock_take(&g->lock);
    REQUIRE(may_merge(g));
    g->state = MERGE_GATE_OPEN;
    g->inside = g->waiting;
    g->waiting = 0;
    spinlock_give(&g->wait_lock);
    spinlock_give(&g->lock);
}
