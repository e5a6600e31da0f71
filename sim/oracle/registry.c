/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/registry.h"

#include "sim/oracle/oracle_reset.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

void *sim_grow_more(void *items, uint32_t *cap, uint32_t need, size_t item_bytes)
{
    uint32_t more = *cap ? *cap : 8;
    while (more <= need) more *= 2;
    uint8_t *grown = realloc(items, more * item_bytes);
    REQUIRE(grown);
    memset(grown + *cap * item_bytes, 0, (more - *cap) * item_bytes);
    *cap = more;
    return grown;
}

void registry_init(struct registry *r)
{
    *r = (struct registry){ .table_slots = 256 };
    r->table = calloc(r->table_slots, sizeof *r->table);
    REQUIRE(r->table && replicas_new(&r->replicas) == ERR_OK);
    r->origins = sim_grow(NULL, &r->origins_cap, 0, sizeof *r->origins);
    r->origins_count = 1;
}

void registry_release(struct registry *r)
{
    reset_oracle_release(r);
    for (uint32_t i = 0; i < r->counters_count; i++) free(r->counters[i].name);
    for (uint32_t i = 0; i < r->origins_count; i++) {
        free(r->origins[i].entries);
        free(r->origins[i].incarnations);
    }
    free(r->counters);
    free(r->table);
    free(r->origins);
    replicas_free(r->replicas);
}

static uint64_t name_key(struct bytes name)
{
    uint64_t key = 0;
    if (name.len > sizeof key) return XXH3_64bits(name.ptr, name.len);
    for (size_t i = 0; i < name.len; i++) key = key << 8 | name.ptr[i];
    return key;
}

/* The name's slot, or the free slot where it belongs. */
static struct name_slot *slot_of(const struct registry *r, struct bytes name, uint64_t key)
{
    for (uint32_t at = (uint32_t)((key ^ key >> 32) * 0x9e3779b97f4a7c15 >> 32);; at++) {
        struct name_slot *slot = &r->table[at & (r->table_slots - 1)];
        if (slot->counter == 0) return slot;
        if (slot->key != key || slot->len != name.len) continue;
        if (name.len <= sizeof key || memcmp(r->counters[slot->counter - 1].name, name.ptr, name.len) == 0) return slot;
    }
}

static void table_put(struct registry *r, uint32_t counter)
{
    const struct counter_record *f = &r->counters[counter];
    const struct bytes name = bytes_of(f->name, f->name_len);
    const uint64_t key = name_key(name);
    *slot_of(r, name, key) = (struct name_slot){ key, f->name_len, counter + 1 };
}

static void table_grow(struct registry *r)
{
    free(r->table);
    r->table_slots *= 2;
    r->table = calloc(r->table_slots, sizeof *r->table);
    REQUIRE(r->table);
    for (uint32_t i = 0; i < r->counters_count; i++) table_put(r, i);
}

uint32_t registry_counter(struct registry *r, struct bytes name)
{
    const struct name_slot *slot = slot_of(r, name, name_key(name));
    if (slot->counter > 0) return slot->counter - 1;
    uint32_t counter = r->counters_count++;
    r->counters = sim_grow(r->counters, &r->counters_cap, counter, sizeof *r->counters);
    struct counter_record *f = &r->counters[counter];
    f->name = calloc(1, name.len + 1);
    REQUIRE(f->name);
    memcpy(f->name, name.ptr, name.len);
    f->name_len = (uint32_t)name.len;
    table_put(r, counter);
    if (r->counters_count * 2 > r->table_slots) table_grow(r);
    return counter;
}

uint32_t registry_origin(struct registry *r, const struct id128 *id)
{
    uint32_t origin = replicas_find(r->replicas, id);
    if (origin == REPLICA_NONE) REQUIRE(replicas_intern(r->replicas, id, &origin) == ERR_OK);
    r->origins = sim_grow(r->origins, &r->origins_cap, origin, sizeof *r->origins);
    uint32_t count = replicas_count(r->replicas);
    for (; r->origins_count < count; r->origins_count++) {
        r->origins = sim_grow(r->origins, &r->origins_cap, r->origins_count, sizeof *r->origins);
        r->origins[r->origins_count].owner = UINT32_MAX;
    }
    return origin;
}

const struct origin_entry *origin_entry_at(const struct origin_log *l, uint64_t seq)
{
    return seq > 0 && seq <= l->count ? &l->entries[seq - 1] : NULL;
}

uint64_t origin_tombstone_from(const struct origin_log *l, uint32_t counter, uint64_t seq)
{
    for (seq = seq > 0 ? seq : 1; seq <= l->count; seq++) {
        const struct origin_entry *entry = origin_entry_at(l, seq);
        if (entry->counter == counter && (entry->is_tombstone || entry->is_retired)) return seq;
    }
    return 0;
}

void origin_append(struct origin_log *l, const struct origin_entry *entry)
{
    if (l->count == l->cap) {
        l->cap = l->cap ? l->cap * 2 : 64;
        l->entries = realloc(l->entries, l->cap * sizeof *l->entries);
        REQUIRE(l->entries);
    }
    l->entries[l->count++] = *entry;
}

void origin_add_incarnation(struct origin_log *l, uint64_t incarnation_id, uint64_t after)
{
    l->incarnations = sim_grow(l->incarnations, &l->incarnations_cap, l->incarnations_count, sizeof *l->incarnations);
    l->incarnations[l->incarnations_count++] = (struct incarnation_mark){ incarnation_id, after };
}

uint32_t origin_incarnation_of(const struct origin_log *l, uint64_t seq)
{
    for (uint32_t i = l->incarnations_count; i-- > 0;) {
        if (l->incarnations[i].after < seq) return i;
    }
    return UINT32_MAX;
}

uint32_t origin_incarnation_find(const struct origin_log *l, uint64_t incarnation_id)
{
    for (uint32_t i = l->incarnations_count; i-- > 0;) {
        if (l->incarnations[i].incarnation_id == incarnation_id) return i;
    }
    return UINT32_MAX;
}
