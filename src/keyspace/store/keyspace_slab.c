/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/keyspace_slab.h"

#include "base/alloc.h"

void slab_release(struct slab *slab)
{
    for (uint32_t chunk = 0; chunk < slab->cap; chunk++) mem_free(slab->chunks[chunk]);
    mem_free(slab->chunks);
    *slab = (struct slab){ 0 };
}

size_t slab_bytes(const struct slab *slab)
{
    return slab->cap * sizeof(void *) + slab->used * sizeof(struct cell);
}

enum err slab_reserve(struct slab *slab)
{
    if (slab->used == UINT32_MAX) return ERR_NOMEM;
    const uint32_t chunk = (slab->used + 1) / SLAB_CHUNK_CELLS;
    if (chunk == slab->cap) {
        const uint32_t cap = chunk > 0 ? 2 * chunk : 1;
        struct cell **chunks = mem_resize(slab->chunks, cap * sizeof(void *));
        if (!chunks) return ERR_NOMEM;
        slab->chunks = chunks;
        while (slab->cap < cap) chunks[slab->cap++] = NULL;
    }
    if (!slab->chunks[chunk]) slab->chunks[chunk] = mem_alloc(SLAB_CHUNK_CELLS * sizeof(struct cell));
    return slab->chunks[chunk] ? ERR_OK : ERR_NOMEM;
}
