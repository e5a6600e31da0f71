/* SPDX-License-Identifier: Apache-2.0 */
/* Apart from alloc.c, which the scale simulator replaces. */
#include "base/alloc.h"

#include <string.h>

/* Returns the items, or NULL if nothing has changed. */
static uint8_t *array_resize(void *array, uint32_t *cap, uint64_t new_cap, size_t item_bytes)
{
    void *items;
    memcpy(&items, array, sizeof items);
    if (new_cap > UINT32_MAX || !(items = mem_resize(items, new_cap * item_bytes))) return NULL;
    memcpy(array, &items, sizeof items);
    *cap = (uint32_t)new_cap;
    return items;
}

enum err mem_reserve(void *array, uint32_t *cap, uint64_t needed, size_t item_bytes)
{
    if (needed <= *cap) return ERR_OK;
    const uint64_t grown_cap = needed > 2 * (uint64_t)*cap ? needed : 2 * (uint64_t)*cap;
    return array_resize(array, cap, grown_cap, item_bytes) ? ERR_OK : ERR_NOMEM;
}

enum err mem_extend(void *array, uint32_t *count, uint64_t needed, size_t item_bytes)
{
    const uint32_t old_count = *count;
    if (needed <= old_count) return ERR_OK;
    uint8_t *items = array_resize(array, count, needed, item_bytes);
    if (!items) return ERR_NOMEM;
    memset(items + old_count * item_bytes, 0, (needed - old_count) * item_bytes);
    return ERR_OK;
}
