/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/transfer/row_table.h"

#include "base/alloc.h"

#include <xxhash.h>

#define CAPACITY_MIN 1024u

uint64_t row_table_hash(struct bytes bytes, uint64_t seed)
{
    const uint64_t hash = XXH64(bytes.ptr, bytes.len, seed);
    return hash + (hash == 0);
}

static struct row_entry *find_slot(const struct row_table *t, uint64_t hash)
{
    size_t at = hash & (t->capacity - 1);
    while (t->entries[at].hash != 0 && t->entries[at].hash != hash) at = (at + 1) & (t->capacity - 1);
    return &t->entries[at];
}

bool row_table_reserve(struct row_table *t, size_t count)
{
    if (t->count + count <= t->capacity / 4 * 3) return true;
    struct row_table grown = *t;
    grown.capacity = t->capacity > 0 ? 2 * t->capacity : CAPACITY_MIN;
    grown.entries = mem_alloc_zero(grown.capacity, sizeof *grown.entries);
    if (!grown.entries) return false;
    for (size_t i = 0; i < t->capacity; i++)
        if (t->entries[i].hash != 0) *find_slot(&grown, t->entries[i].hash) = t->entries[i];
    mem_free(t->entries);
    *t = grown;
    return true;
}

const struct row_entry *row_table_find(const struct row_table *t, uint64_t hash)
{
    static const struct row_entry absent = { 0 };
    return t->count > 0 ? find_slot(t, hash) : &absent;
}

struct row_entry *row_table_add(struct row_table *t, uint64_t hash)
{
    struct row_entry *entry = find_slot(t, hash);
    t->count += entry->hash == 0;
    entry->hash = hash;
    return entry;
}

void row_table_release(struct row_table *t)
{
    mem_free(t->entries);
    *t = (struct row_table){ 0 };
}
