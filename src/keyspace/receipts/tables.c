/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/tables.h"

#include "base/alloc.h"

uint32_t handle_alloc(struct handle_table *t, size_t bytes)
{
    void *item = mem_alloc(bytes);
    if (!item) return 0;
    const uint64_t needed = t->cap > 0 ? (uint64_t)t->used + 2 : 16; /* slot 0 is unused */
    if (t->first_free == 0 && mem_reserve(&t->slots, &t->cap, needed, sizeof *t->slots) != ERR_OK) {
        mem_free(item);
        return 0;
    }
    const uint32_t handle = t->first_free > 0 ? t->first_free : ++t->used;
    if (t->first_free > 0) t->first_free = t->slots[handle].next_free;
    t->slots[handle].item = item;
    t->count++;
    return handle;
}

void handle_free(struct handle_table *t, uint32_t handle)
{
    mem_free(t->slots[handle].item);
    t->slots[handle].next_free = t->first_free;
    t->first_free = handle;
    if (--t->count > 0) return;
    mem_free(t->slots);
    *t = (struct handle_table){ 0 };
}

static uint32_t *bucket_of(const struct chain_table *t, uint32_t hash)
{
    const uint32_t at = hash & (t->cap - 1);
    return &t->buckets[at < t->used ? at : at - t->cap / 2];
}

uint32_t chain_first(const struct chain_table *t, uint32_t hash)
{
    return t->count > 0 ? *bucket_of(t, hash) : 0;
}

/* Returns the item's previous successor. */
static uint32_t push(struct chain_table *t, uint32_t item)
{
    struct chain_link *link = t->link_of(t->context, item);
    uint32_t *bucket = bucket_of(t, link->hash);
    const uint32_t next = link->next;
    link->next = *bucket;
    *bucket = item;
    return next;
}

static enum err split_bucket(struct chain_table *t)
{
    /* Doubling from 1 keeps the capacity a power of two. */
    if (mem_reserve(&t->buckets, &t->cap, (uint64_t)t->used + 1, sizeof *t->buckets) != ERR_OK) return ERR_NOMEM;
    uint32_t *source = &t->buckets[t->used - t->cap / 2];
    t->buckets[t->used++] = 0;
    uint32_t item = *source;
    *source = 0;
    while (item > 0) item = push(t, item);
    return ERR_OK;
}

enum err chain_insert(struct chain_table *t, uint32_t item)
{
    if (t->count == t->used && split_bucket(t) != ERR_OK) return ERR_NOMEM;
    (void)push(t, item);
    t->count++;
    return ERR_OK;
}

void chain_move(struct chain_table *t, uint32_t from, uint32_t to)
{
    uint32_t *at = bucket_of(t, t->link_of(t->context, from)->hash);
    while (*at != from) at = &t->link_of(t->context, *at)->next;
    *at = to;
}

void chain_remove(struct chain_table *t, uint32_t item)
{
    chain_move(t, item, t->link_of(t->context, item)->next);
    if (--t->count > 0) return;
    mem_free(t->buckets);
    t->buckets = NULL;
    t->used = t->cap = 0;
}
