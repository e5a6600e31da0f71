/* SPDX-License-Identifier: Apache-2.0 */
/* tables: two containers that refer to items by 32-bit numbers, which take half the memory of pointers. 0 is no item.
 * Both are empty when zeroed, and free their memory with their last item. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_TABLES_H
#define QUIPU_KEYSPACE_RECEIPTS_TABLES_H

#include "base/bytes.h"

/* Owns allocations and numbers them from 1, reusing free numbers. */
struct handle_table {
    union handle_slot {
        void *item;
        uint32_t next_free;
    } * slots;
    uint32_t count, used, cap, first_free;
};

/* Allocates an uninitialized item. Returns 0 without memory. */
uint32_t handle_alloc(struct handle_table *t, size_t bytes);
void handle_free(struct handle_table *t, uint32_t handle);
static inline void *handle_item(const struct handle_table *t, uint32_t handle)
{
    return t->slots[handle].item;
}

/* A chained hash table that uses linear hashing: it grows by one bucket at a time, so no insertion stalls a worker. */
struct chain_link {
    uint32_t hash, next;
};
struct chain_table {
    struct chain_link *(*link_of)(const void *context, uint32_t item); /* these two are set by the owner */
    const void *context;
    uint32_t *buckets;
    uint32_t count, used, cap; /* items; buckets in use, over half of cap; a power of two */
};

/* The head of the chain that holds all items with this hash, among others. */
uint32_t chain_first(const struct chain_table *t, uint32_t hash);
MUST_USE enum err chain_insert(struct chain_table *t, uint32_t item);
void chain_remove(struct chain_table *t, uint32_t item);
/* The item has been copied, with its link, to another number. */
void chain_move(struct chain_table *t, uint32_t from, uint32_t to);

#endif
