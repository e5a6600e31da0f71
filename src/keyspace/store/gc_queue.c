/* SPDX-License-Identifier: Apache-2.0 */
/* gc_queue: the counters that garbage collection has to examine, as lists linked through their cells. */
#include "keyspace/store/cell_prefetch.h"
#include "keyspace/store/counter.h"

void gc_queue_push(struct shard *s, uint32_t *list, uint32_t number)
{
    struct cell *c = shard_cell(s, number);
    c->queue_next = *list;
    c->kind |= CELL_QUEUED;
    *list = number;
}

void gc_queue_add(struct shard *s, uint32_t number)
{
    const struct keyspace *k = s->keyspace;
    const struct cell *c = shard_cell(s, number);
    REQUIRE(!cell_is_inline(c));
    if (c->kind & CELL_QUEUED)
        shard_gc_queue(k, s)->round = 0; /* it may be waiting for this change, such as an expiry */
    else
        gc_queue_push(s, &shard_gc_queue(k, s)->changed, number);
    if (!atomic_load_explicit(&k->has_garbage, memory_order_relaxed))
        atomic_store_explicit((atomic_bool *)&k->has_garbage, true, memory_order_relaxed);
}

uint32_t gc_queue_pop(struct shard *s, uint32_t *list)
{
    const uint32_t number = *list;
    *list = shard_cell(s, number)->queue_next;
    if (*list == 0) return number;
    const struct cell *next = shard_cell(s, *list); /* which the previous call prefetched */
    cell_prefetch_heap(s, next);
    if (next->queue_next > 0) cell_prefetch_to_write(shard_cell(s, next->queue_next));
    return number;
}
