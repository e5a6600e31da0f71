/* SPDX-License-Identifier: Apache-2.0 */
/* table: finds a cell's number by its name. Private to the keyspace; see table.c for how it grows. */
#ifndef QUIPU_KEYSPACE_STORE_TABLE_H
#define QUIPU_KEYSPACE_STORE_TABLE_H

#include "base/short.h"
#include "keyspace/store/stripe.h"

/* The first slot to probe. At any table size it is monotonic in the hash's low half, which incremental growth relies
 * on. */
static inline uint32_t table_home(uint32_t cap, uint64_t hash)
{
    return (uint32_t)((hash & UINT32_MAX) * cap >> 32);
}

void table_init(struct stripe *s);
void table_release(struct stripe *s);
size_t table_bytes(const struct stripe *s);

/* 0 if there is no counter of this name. */
uint32_t table_find(const struct stripe *s, uint64_t hash, struct bytes name);
/* The same for a member or a head, without composing its name. */
uint32_t table_find_member(const struct stripe *s, uint64_t hash, const struct name_parts *name);
/* keyspace_hash of the cell's name. */
uint64_t stripe_cell_hash(const struct stripe *s, const struct cell *c);
/* The first probed cell with the hash's tag, which is nearly always the right one. It reads no cell. */
uint32_t table_guess(const struct stripe *s, uint64_t hash);
/* Call it before creating a counter: it starts or continues growing the table. After ERR_OK the next table_insert
 * cannot fail. *ret_retired is set to any table that is no longer used. Free it after unlocking, since that can be
 * slow. */
MUST_USE enum err table_reserve(const struct keyspace *k, struct stripe *s, void **ret_retired);
void table_insert(struct stripe *s, uint64_t hash, uint32_t number);

/* Advances any growth, and returns whether it has ended. *ret_retired as above. */
bool table_continue_growth(struct stripe *s, void **ret_retired);
/* Calls that first, and erases nothing if it returns false. */
bool table_erase(struct stripe *s, uint64_t hash, uint32_t number, void **ret_retired);

/* Never true of a member or a head. */
static inline bool cell_is(const struct cell *c, uint64_t hash, struct bytes name)
{
    if (c->name_len <= NAME_INLINE_MAX) return c->name_len == name.len && short_equal(c->name, name.ptr, name.len);
    return c->name_len == NAME_IS_LONG && c->name_long.hash == (uint32_t)hash &&
           bytes_equal(cell_stored_bytes(c), name);
}

/* As table_find, but faster if `number` is the right cell. Any number is safe. */
static inline uint32_t table_find_guessed(const struct stripe *s, uint64_t hash, struct bytes name, uint32_t number)
{
    const bool is_right = number > 0 && number <= s->cells.used && cell_is(stripe_cell(s, number), hash, name);
    return is_right ? number : table_find(s, hash, name);
}

#endif
