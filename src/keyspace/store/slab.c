/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/store/slab.h"

#include "base/alloc.h"

void slab_release(struct slab *slab)
{
    for (uint32_t chunk = 0; chunk < slab->cap; chunk++) mem_free(slab->chunks[chunk].cells);
    mem_free(slab->chunks);
    *slab = (struct slab){ 0 };
}

size_t slab_bytes(const struct slab *slab)
{
    return slab->cap * sizeof(struct slab_chunk) + slab->used * sizeof(struct cell) +
           (size_t)slab->wide * SLAB_CHUNK_CELLS * CELL_TAIL_BYTES;
}

enum err slab_reserve(struct slab *slab)
{
    if (slab->used == BUCKET_ADDRESS_FIRST - 1) return ERR_NOMEM;
    const uint32_t chunk = (slab->used + 1) / SLAB_CHUNK_CELLS;
    if (chunk == slab->cap) {
        const uint32_t cap = chunk > 0 ? 2 * chunk : 1;
        struct slab_chunk *chunks = mem_resize(slab->chunks, cap * sizeof(struct slab_chunk));
        if (!chunks) return ERR_NOMEM;
        slab->chunks = chunks;
        while (slab->cap < cap) chunks[slab->cap++] = (struct slab_chunk){ .stride = sizeof(struct cell) };
    }
    if (!slab->chunks[chunk].cells) slab->chunks[chunk].cells = mem_alloc(SLAB_CHUNK_CELLS * sizeof(struct cell));
    return slab->chunks[chunk].cells ? ERR_OK : ERR_NOMEM;
}

enum err slab_set_wide(struct slab *slab, uint32_t number, bool is_wide)
{
    struct slab_chunk *chunk = &slab->chunks[number / SLAB_CHUNK_CELLS];
    const size_t stride = sizeof(struct cell) + (is_wide ? CELL_TAIL_BYTES : 0);
    if (stride == chunk->stride) return ERR_OK;
    uint8_t *cells = mem_alloc(SLAB_CHUNK_CELLS * stride);
    if (!cells) return ERR_NOMEM;
    for (size_t i = 0; i < SLAB_CHUNK_CELLS; i++)
        memcpy(cells + i * stride, chunk->cells + i * chunk->stride, sizeof(struct cell));
    mem_free(chunk->cells);
    *chunk = (struct slab_chunk){ cells, stride };
    slab->wide = is_wide ? slab->wide + 1 : slab->wide - 1;
    return ERR_OK;
}
