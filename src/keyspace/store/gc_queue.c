/* SPDX-License-Identifier: Apache-2.0 */
/* gc_queue: the counters that garbage collection has to look at, as lists linked through the counters. */
#include "keyspace/store/counter.h"

void gc_queue_push(struct shard *s, uint32_t *list, uint32_t number)
{
    struct full *f = shard_cell(s, number)->full;
    f->untidy_next = *list;
    f->is_untidy = true;
    *list = number;
}

void shard_list_untidy(const struct keyspace *k, struct shard *s, uint32_t number)
{
    const struct full *f = shard_cell(s, number)->full;
    if (f->is_untidy) shard_untidy(k, s)->round = 0; /* it may wait for what has happened now: a deadline passed */
    if (!f->is_untidy && (f->has_extras || !f->exists)) gc_queue_push(s, &shard_untidy(k, s)->changed, number);
    if (!f->is_untidy) return;
    if (!atomic_load_explicit(&k->has_untidy, memory_order_relaxed))
        atomic_store_explicit((atomic_bool *)&k->has_untidy, true, memory_order_relaxed);
}

uint32_t gc_queue_pop(struct shard *s, uint32_t *list)
{
    const uint32_t number = *list;
    *list = shard_cell(s, number)->full->untidy_next;
    return number;
}

void gc_queue_dismiss(const struct keyspace *k, struct shard *s, uint32_t number)
{
    shard_cell(s, number)->full->is_untidy = false;
    shard_fold(k, s, number);
}
