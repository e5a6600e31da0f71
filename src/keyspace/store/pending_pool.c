/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/pending_pool.h"

#include "base/alloc.h"

#include <stdbool.h>

#define CHUNK_BYTES (POOL_CHUNK_PLACES * sizeof(union pool_place))

void pool_release(struct pool *p, struct pool_stock *stock)
{
    for (uint32_t i = 0; i < p->held; i++) mem_free(p->chunks[i]);
    mem_free(p->chunks);
    *p = (struct pool){ 0 };
    *stock = (struct pool_stock){ 0 };
}

/* The list of chunks has room for the next power of two, so its size need not be kept. */
static bool pool_list_is_full(const struct pool *p)
{
    return (p->held & (p->held - 1)) == 0;
}

static size_t pool_list_bytes(const struct pool *p)
{
    size_t cap = p->held > 0 ? 1 : 0;
    while (cap < p->held) cap *= 2;
    return cap * sizeof(void *);
}

static enum err pool_grow(struct pool *p, struct pool_stock *stock)
{
    if (p->held == UINT32_MAX / POOL_CHUNK_PLACES) return ERR_NOMEM; /* numbers have 32 bits */
    if (pool_list_is_full(p)) {
        size_t cap = p->held > 0 ? (size_t)p->held * 2 : 1;
        union pool_place **chunks = mem_resize(p->chunks, cap * sizeof(void *));
        if (!chunks) return ERR_NOMEM;
        p->chunks = chunks;
    }
    union pool_place *chunk = mem_alloc(CHUNK_BYTES);
    if (!chunk) return ERR_NOMEM;
    chunk->head.free = 0;
    stock->at_hand = ~UINT64_C(1);
    stock->chunk = p->held;
    p->chunks[p->held++] = chunk;
    return ERR_OK;
}

enum err pool_restock(struct pool *p, struct pool_stock *stock)
{
    if (stock->list == 0) return pool_grow(p, stock);
    stock->chunk = stock->list - 1;
    union pool_place *first = p->chunks[stock->chunk];
    stock->at_hand = first->head.free;
    stock->list = first->head.next;
    first->head.free = 0;
    if (stock->list > 0) { /* the next chunk's head and first places, two to a line; pool_take loads the rest ahead */
        const union pool_place *next = p->chunks[stock->list - 1];
        for (uint32_t i = 0; i <= POOL_AHEAD; i += 2) __builtin_prefetch(next + i, 1);
    }
    return ERR_OK;
}

size_t pool_bytes(const struct pool *p)
{
    return pool_list_bytes(p) + p->held * CHUNK_BYTES;
}
