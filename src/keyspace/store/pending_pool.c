/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/pending_pool.h"

#include "base/alloc.h"

#define CHUNK_BYTES (POOL_CHUNK_SLOTS * sizeof(union pending_slot))

void pending_pool_release(struct pending_pool *p, struct pending_pool_stock *stock)
{
    for (uint32_t i = 0; i < p->chunk_count; i++) mem_free(p->chunks[i]);
    mem_free(p->chunks);
    *p = (struct pending_pool){ 0 };
    *stock = (struct pending_pool_stock){ 0 };
}

/* The array of chunks has a capacity of the next power of two, so that need not be stored. */
static size_t pool_list_bytes(const struct pending_pool *p)
{
    size_t cap = p->chunk_count > 0 ? 1 : 0;
    while (cap < p->chunk_count) cap *= 2;
    return cap * sizeof(void *);
}

static enum err pool_grow(struct pending_pool *p, struct pending_pool_stock *stock)
{
    if (p->chunk_count == INT32_MAX / POOL_CHUNK_SLOTS) return ERR_NOMEM; /* numbers have 31 bits */
    if ((p->chunk_count & (p->chunk_count - 1)) == 0) {                   /* the array is full */
        size_t cap = p->chunk_count > 0 ? (size_t)p->chunk_count * 2 : 1;
        union pending_slot **chunks = mem_resize(p->chunks, cap * sizeof(void *));
        if (!chunks) return ERR_NOMEM;
        p->chunks = chunks;
    }
    union pending_slot *chunk = mem_alloc(CHUNK_BYTES);
    if (!chunk) return ERR_NOMEM;
    chunk->header.free = 0;
    stock->available = ~UINT64_C(1);
    stock->chunk = p->chunk_count;
    p->chunks[p->chunk_count++] = chunk;
    return ERR_OK;
}

enum err pending_pool_restock(struct pending_pool *p, struct pending_pool_stock *stock)
{
    if (stock->list == 0) return pool_grow(p, stock);
    stock->chunk = stock->list - 1;
    union pending_slot *first = p->chunks[stock->chunk];
    stock->available = first->header.free;
    stock->list = first->header.next;
    first->header.free = 0;
    if (stock->list > 0) { /* prefetch the next chunk's header and first slots; pending_pool_take does the rest */
        const union pending_slot *next = p->chunks[stock->list - 1];
        for (uint32_t i = 0; i <= POOL_PREFETCH_DISTANCE; i += 2) __builtin_prefetch(next + i, 1);
    }
    return ERR_OK;
}

size_t pending_pool_bytes(const struct pending_pool *p)
{
    return pool_list_bytes(p) + p->chunk_count * CHUNK_BYTES;
}
