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
    r->lines = sim_grow(NULL, &r->lines_cap, 0, sizeof *r->lines);
    r->lines_count = 1;
}

void registry_release(struct registry *r)
{
    past_release(r);
    for (uint32_t i = 0; i < r->fates_count; i++) free(r->fates[i].name);
    for (uint32_t i = 0; i < r->lines_count; i++) {
        free(r->lines[i].entries);
        free(r->lines[i].boots);
    }
    free(r->fates);
    free(r->table);
    free(r->lines);
    replicas_free(r->replicas);
}

static uint64_t name_key(struct bytes name)
{
    uint64_t key = 0;
    if (name.len > sizeof key) return XXH3_64bits(name.ptr, name.len);
    for (size_t i = 0; i < name.len; i++) key = key << 8 | name.ptr[i];
    return key;
}

/* Where the name is, or would be. */
static struct name_slot *slot_of(const struct registry *r, struct bytes name, uint64_t key)
{
    for (uint32_t at = (uint32_t)((key ^ key >> 32) * 0x9e3779b97f4a7c15 >> 32);; at++) {
        struct name_slot *slot = &r->table[at & (r->table_slots - 1)];
        if (slot->counter == 0) return slot;
        if (slot->key != key || slot->len != name.len) continue;
        if (name.len <= sizeof key || memcmp(r->fates[slot->counter - 1].name, name.ptr, name.len) == 0) return slot;
    }
}

static void table_put(struct registry *r, uint32_t counter)
{
    const struct fate *f = &r->fates[counter];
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
    for (uint32_t i = 0; i < r->fates_count; i++) table_put(r, i);
}

uint32_t registry_counter(struct registry *r, struct bytes name)
{
    const struct name_slot *slot = slot_of(r, name, name_key(name));
    if (slot->counter > 0) return slot->counter - 1;
    uint32_t counter = r->fates_count++;
    r->fates = sim_grow(r->fates, &r->fates_cap, counter, sizeof *r->fates);
    struct fate *f = &r->fates[counter];
    f->name = calloc(1, name.len + 1);
    REQUIRE(f->name);
    memcpy(f->name, name.ptr, name.len);
    f->name_len = (uint32_t)name.len;
    table_put(r, counter);
    if (r->fates_count * 2 > r->table_slots) table_grow(r);
    return counter;
}

uint32_t registry_line(struct registry *r, const struct id128 *id)
{
    uint32_t line = replicas_find(r->replicas, id);
    if (line == REPLICA_NONE) REQUIRE(replicas_intern(r->replicas, id, &line) == ERR_OK);
    r->lines = sim_grow(r->lines, &r->lines_cap, line, sizeof *r->lines);
    uint32_t count = replicas_count(r->replicas);
    for (; r->lines_count < count; r->lines_count++) {
        r->lines = sim_grow(r->lines, &r->lines_cap, r->lines_count, sizeof *r->lines);
        r->lines[r->lines_count].owner = UINT32_MAX;
    }
    return line;
}

const struct line_entry *line_entry_at(const struct line *l, uint64_t seq)
{
    return seq > 0 && seq <= l->count ? &l->entries[seq - 1] : NULL;
}

uint64_t line_bare_from(const struct line *l, uint32_t counter, uint64_t seq)
{
    for (seq = seq > 0 ? seq : 1; seq <= l->count; seq++) {
        const struct line_entry *entry = line_entry_at(l, seq);
        if (entry->counter == counter && (entry->is_bare || entry->is_retired)) return seq;
    }
    return 0;
}

void line_append(struct line *l, const struct line_entry *entry)
{
    if (l->count == l->cap) {
        l->cap = l->cap ? l->cap * 2 : 64;
        l->entries = realloc(l->entries, l->cap * sizeof *l->entries);
        REQUIRE(l->entries);
    }
    l->entries[l->count++] = *entry;
}

void line_boot(struct line *l, uint64_t nonce, uint64_t after)
{
    l->boots = sim_grow(l->boots, &l->boots_cap, l->boots_count, sizeof *l->boots);
    l->boots[l->boots_count++] = (struct boot_mark){ nonce, after };
}

uint32_t line_boot_of(const struct line *l, uint64_t seq)
{
    for (uint32_t i = l->boots_count; i-- > 0;) {
        if (l->boots[i].after < seq) return i;
    }
    return UINT32_MAX;
}

uint32_t line_boot_find(const struct line *l, uint64_t nonce)
{
    for (uint32_t i = l->boots_count; i-- > 0;) {
        if (l->boots[i].nonce == nonce) return i;
    }
    return UINT32_MAX;
}
