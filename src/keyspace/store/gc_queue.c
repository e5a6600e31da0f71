/* SPDX-License-Identifier: Apache-2.0 */
/* gc_queue: the counters that garbage collection has to examine, as lists linked through their cells. */
#include "keyspace/store/cell_prefetch.h"
#include "keyspace/store/encoding.h"

void gc_queue_push(struct stripe *s, uint32_t *list, uint32_t number)
{
    struct cell *c = stripe_cell(s, number);
    c->queue_next = *list;
    c->kind |= CELL_QUEUED;
    *list = number;
}

void gc_queue_add(struct stripe *s, uint32_t number)
{
    const struct keyspace *k = s->keyspace;
    const struct cell *c = stripe_cell(s, number);
    REQUIRE(!cell_is_inline(c));
    if (c->kind & CELL_QUEUED)
        stripe_gc_queue(k, s)->round = 0; /* it may be waiting for this change, such as an expiry */
    else
        gc_queue_push(s, &stripe_gc_queue(k, s)->changed, number);
    if (!atomic_load_explicit(&k->has_garbage, memory_order_relaxed))
        atomic_store_explicit((atomic_bool *)&k->has_garbage, true, memory_order_relaxed);
}

void gc_queue_withdraw(struct stripe *s, uint32_t number)
{
    struct gc_queue *queue = stripe_gc_queue(s->keyspace, s);
    struct cell *c = stripe_cell(s, number);
    if (queue->changed != number) return;
    queue->changed = c->queue_next;
    c->kind &= (uint8_t)~CELL_QUEUED;
}

uint32_t gc_queue_pop(struct stripe *s, uint32_t *list)
{
    const uint32_t number = *list;
    *list = stripe_cell(s, number)->queue_next;
    if (*list == 0) return number;
    const struct cell *next = stripe_cell(s, *list); /* which the previous call prefetched */
    cell_prefetch_heap(s, next);
    if (next->queue_next > 0) cell_prefetch_to_write(stripe_cell(s, next->queue_next));
    return number;
}
