/* SPDX-License-Identifier: Apache-2.0 */
/* table: finds a cell's number by its name. Private to the keyspace; see table.c for how it grows. */
#ifndef QUIPU_COUNT_KEYSPACE_TABLE_H
#define QUIPU_COUNT_KEYSPACE_TABLE_H

#include "base/short.h"
#include "keyspace/store/shard.h"

/* Where a hash begins to look. It rises with the hash's low half, whatever the size: growing rests on that. */
static inline uint32_t table_home(uint32_t cap, uint64_t hash)
{
    return (uint32_t)((hash & UINT32_MAX) * cap >> 32);
}

void table_init(struct shard *s);
void table_release(struct shard *s);
size_t table_bytes(const struct shard *s);

/* 0 if there is no counter of this name. */
uint32_t table_find(const struct shard *s, uint64_t hash, struct bytes name);
/* The same for a member or a head, without composing its name. */
uint32_t table_find_member(const struct shard *s, uint64_t hash, const struct name_parts *name);
/* What keyspace_hash makes of the cell's name. */
uint64_t shard_cell_hash(const struct shard *s, const struct cell *c);
/* The first cell on the way whose tag is the hash's, which is nearly always the right one; no cell is looked at. */
uint32_t table_guess(const struct shard *s, uint64_t hash);
/* Before a new counter: goes on with growing, or begins to. After ERR_OK the next table_insert cannot fail.
 * *ret_retired is set to a table that is no longer used, if there is one: freeing it can take long, and wants no lock.
 */
MUST_USE enum err table_reserve(const struct keyspace *k, struct shard *s, void **ret_retired);
void table_insert(struct shard *s, uint64_t hash, uint32_t number);

/* The counter goes. False: not yet, since the table is growing; each call lets it go on. *ret_retired as above. */
bool table_erase(struct shard *s, uint64_t hash, uint32_t number, void **ret_retired);

/* Never true of a member or a head. */
static inline bool cell_is(const struct cell *c, uint64_t hash, struct bytes name)
{
    if (c->name_len <= NAME_INLINE_MAX) return c->name_len == name.len && short_equal(c->name, name.ptr, name.len);
    return c->name_len == NAME_IS_LONG && c->name_long.hash == (uint32_t)hash &&
           bytes_equal(cell_stored_bytes(c), name);
}

/* As table_find, and quicker if it has that number; any will do. */
static inline uint32_t table_find_guessed(const struct shard *s, uint64_t hash, struct bytes name, uint32_t number)
{
    const bool is_right = number > 0 && number <= s->cells.used && cell_is(shard_cell(s, number), hash, name);
    return is_right ? number : table_find(s, hash, name);
}

#endif
