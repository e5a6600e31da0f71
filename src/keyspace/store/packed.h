/* SPDX-License-Identifier: Apache-2.0 */
/* packed: the encoding of buckets without a cell (runs.h). Private to the store; call under the stripe's lock.
 *
 * Each entry is a row of its run's bit table, in the order of the slots. The rows of a run are alike, so an entry
 * usually takes 7 to 12 bytes.
 *  (1) The encoding is lossless: a packed bucket has exactly the entries that its cell had.
 *  (2) A packed bucket holds one generation, and its value is the sum of its rows' amounts. */
#ifndef QUIPU_KEYSPACE_STORE_PACKED_H
#define QUIPU_KEYSPACE_STORE_PACKED_H

#include "keyspace/store/runs.h"

#define PACKED_ENTRIES_MAX SERIALIZED_ENTRIES_MAX

struct packed_place {
    uint32_t slot;
    generation_id generation; /* the only one that the bucket holds, as its cell has it */
};
/* Writes a row for each entry of a bucket. False if the encoding cannot hold them. */
bool packed_rows_write(const struct replicas *replicas, struct packed_place place, struct counter_view view,
                       struct bit_row *ret_rows);
/* A view of the table of a run that has one, until the next call for another run. */
const struct bit_table *packed_table(struct run_index *runs, uint32_t run);
uint32_t packed_table_slot(const struct bit_table *t, uint32_t row);
uint32_t packed_row_slot(const struct bit_row *row);

/* What the cell cached. */
struct packed_value {
    decimal amount; /* as if nothing had expired */
    generation_id generation;
};
struct packed_value packed_value(const struct stripe *s, uint32_t address);
/* The same for these packed slots of a run. Sets only their elements. */
void packed_values(struct run_index *runs, uint32_t run, uint64_t slots, decimal ret_amounts[RUN_SLOTS],
                   generation_id ret_generations[RUN_SLOTS]);
/* The bucket's share of its run's memory. */
size_t packed_bytes(const struct stripe *s, uint32_t address);

/* NULL, or how the packed bucket differs from one with that generation and these entries. */
const char *packed_check(const struct stripe *s, uint32_t address, generation_id generation, struct counter_view view);

#endif
