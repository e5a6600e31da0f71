/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/table/seen.h"

#include <glib.h>
#include <xxhash.h>

_Static_assert(sizeof(gpointer) == sizeof(uint64_t), "hashes and entries are stored in place of pointers");

uint64_t seen_hash(struct bytes bytes, uint64_t seed)
{
    const uint64_t hash = XXH64(bytes.ptr, bytes.len, seed);
    return hash + (hash == 0);
}

struct seen_entry seen_get(const struct seen *s, uint64_t hash)
{
    const uint64_t entry = s->table ? GPOINTER_TO_SIZE(g_hash_table_lookup(s->table, GSIZE_TO_POINTER(hash))) : 0;
    return (struct seen_entry){ (uint32_t)(entry >> 32), (uint32_t)entry };
}

void seen_put(struct seen *s, uint64_t hash, uint64_t line, uint32_t value)
{
    if (!s->table) s->table = g_hash_table_new(NULL, NULL);
    g_hash_table_insert(s->table, GSIZE_TO_POINTER(hash), GSIZE_TO_POINTER(lesser(line, UINT32_MAX) << 32 | value));
}

struct seen_entry seen_add(struct seen *s, uint64_t hash, uint64_t line, uint32_t value)
{
    REQUIRE(line > 0);
    const struct seen_entry earlier = seen_get(s, hash);
    if (earlier.line == 0) seen_put(s, hash, line, value);
    return earlier;
}

void seen_release(struct seen *s)
{
    if (s->table) g_hash_table_destroy(s->table);
    s->table = NULL;
}
