/* SPDX-License-Identifier: Apache-2.0 */
/* Apart from alloc.c, which the scale simulator replaces. */
#include "base/alloc.h"

#include <string.h>

enum err mem_reserve(void *array, uint32_t *cap, uint64_t needed, size_t item_bytes)
{
    if (needed <= *cap) return ERR_OK;
    const uint64_t grown_cap = needed > 2 * (uint64_t)*cap ? needed : 2 * (uint64_t)*cap;
    void *items;
    memcpy(&items, array, sizeof items);
    if (grown_cap > UINT32_MAX || !(items = mem_resize(items, grown_cap * item_bytes))) return ERR_NOMEM;
    memcpy(array, &items, sizeof items);
    *cap = (uint32_t)grown_cap;
    return ERR_OK;
}
