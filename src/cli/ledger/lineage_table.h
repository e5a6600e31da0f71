/* SPDX-License-Identifier: Apache-2.0 */
/* lineage_table: a hash table from 128-bit digests to values of one size. The digest stands in for the key, so a row
 * takes the same memory whatever the length of its id. */
#ifndef QUIPU_CLI_LEDGER_LINEAGE_TABLE_H
#define QUIPU_CLI_LEDGER_LINEAGE_TABLE_H

#include "base/bytes.h"

struct row_digest {
    uint64_t low, high;
};
/* Extends a digest, which starts as zeroes, by one field. */
struct row_digest row_digest_add(struct row_digest digest, struct bytes field);

/* Set value_bytes, and zero the rest. */
struct lineage_table {
    size_t value_bytes;
    uint32_t count, keys_cap, values_cap, slots_count;
    struct row_digest *keys;
    uint8_t *values;
    uint32_t *slots; /* an index plus 1 */
};

/* A value moves when another is added. */
void *lineage_table_find(const struct lineage_table *t, struct row_digest key);
/* Finds the value, or adds one of zeroes. NULL: out of memory. */
MUST_USE void *lineage_table_add(struct lineage_table *t, struct row_digest key);
/* In the order in which they were added. */
void *lineage_table_at(const struct lineage_table *t, uint32_t index);
/* The table is then empty, and can be used again. */
void lineage_table_release(struct lineage_table *t);

#endif
