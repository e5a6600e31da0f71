/* SPDX-License-Identifier: Apache-2.0 */
/* row_table: facts about earlier rows of a file, by 64-bit hash. An entry takes at most 64 bytes, also while the table
 * grows. Zero-initialized, it is empty. */
#ifndef QUIPU_CLI_TRANSFER_ROW_TABLE_H
#define QUIPU_CLI_TRANSFER_ROW_TABLE_H

#include "base/bytes.h"

struct row_entry {
    uint64_t hash; /* 0: free */
    uint32_t line; /* 0: new */
    uint32_t value;
};

struct row_table {
    struct row_entry *entries;
    size_t count, capacity;
};

/* Never 0. */
uint64_t row_table_hash(struct bytes bytes, uint64_t seed);
/* Makes room for a few more entries, and may move the others. Call it before row_table_add. False without memory. */
MUST_USE bool row_table_reserve(struct row_table *t, size_t count);
/* An entry that is not in the table has only zeroes. */
const struct row_entry *row_table_find(const struct row_table *t, uint64_t hash);
struct row_entry *row_table_add(struct row_table *t, uint64_t hash);
void row_table_release(struct row_table *t);

static inline void row_entry_set(struct row_entry *entry, uint64_t line, uint32_t value)
{
    entry->line = line < UINT32_MAX ? (uint32_t)line : UINT32_MAX;
    entry->value = value;
}

#endif
