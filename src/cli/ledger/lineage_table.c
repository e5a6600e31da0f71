/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/lineage_table.h"

#include "base/alloc.h"

#include <xxhash.h>

#define SLOTS_MIN 16u

struct row_digest row_digest_add(struct row_digest digest, struct bytes field)
{
    const XXH128_hash_t part = XXH3_128bits(field.ptr, field.len);
    const uint64_t both[] = { digest.low, digest.high, part.low64, part.high64 };
    const XXH128_hash_t result = XXH3_128bits(both, sizeof both);
    return (struct row_digest){ result.low64, result.high64 };
}

static uint32_t *find_slot(const struct lineage_table *t, struct row_digest key)
{
    for (uint64_t i = key.low;; i++) {
        uint32_t *slot = &t->slots[i & (t->slots_count - 1)];
        if (*slot == 0 || (t->keys[*slot - 1].low == key.low && t->keys[*slot - 1].high == key.high)) return slot;
    }
}

void *lineage_table_at(const struct lineage_table *t, uint32_t index)
{
    REQUIRE(index < t->count);
    return t->values + index * t->value_bytes;
}

void *lineage_table_find(const struct lineage_table *t, struct row_digest key)
{
    const uint32_t slot = t->count > 0 ? *find_slot(t, key) : 0;
    return slot > 0 ? lineage_table_at(t, slot - 1) : NULL;
}

static bool grow_slots(struct lineage_table *t)
{
    const uint32_t count = t->slots_count > 0 ? 2 * t->slots_count : SLOTS_MIN;
    uint32_t *slots = count > t->slots_count ? mem_alloc_zero(count, sizeof *slots) : NULL;
    if (!slots) return false;
    mem_free(t->slots);
    t->slots = slots;
    t->slots_count = count;
    for (uint32_t i = 0; i < t->count; i++) *find_slot(t, t->keys[i]) = i + 1;
    return true;
}

void *lineage_table_add(struct lineage_table *t, struct row_digest key)
{
    void *found = lineage_table_find(t, key);
    if (found) return found;
    if ((t->count >= t->slots_count / 2 && !grow_slots(t)) ||
        mem_reserve(&t->keys, &t->keys_cap, t->count + 1, sizeof *t->keys) != ERR_OK ||
        mem_reserve(&t->values, &t->values_cap, t->count + 1, t->value_bytes) != ERR_OK)
        return NULL;
    t->keys[t->count] = key;
    *find_slot(t, key) = t->count + 1;
    t->count++;
    return memset(lineage_table_at(t, t->count - 1), 0, t->value_bytes);
}

void lineage_table_release(struct lineage_table *t)
{
    mem_free(t->keys);
    mem_free(t->values);
    mem_free(t->slots);
    *t = (struct lineage_table){ .value_bytes = t->value_bytes };
}
