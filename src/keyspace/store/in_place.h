/* SPDX-License-Identifier: Apache-2.0 */
/* in_place: increments of inline and serialized counters without a working copy. Private to the store; under the
 * stripe's lock. ERR_TOO_LONG means that the counter must be expanded. That and ERR_NOMEM change no entry. */
#ifndef QUIPU_KEYSPACE_STORE_IN_PLACE_H
#define QUIPU_KEYSPACE_STORE_IN_PLACE_H

#include "keyspace/store/encoding.h"

/* Makes a serialized counter long enough for an entry of that length at that place. */
MUST_USE enum err stripe_reserve_entry(struct stripe *s, uint32_t number, const struct entry_place *place,
                                       uint32_t len);
/* As stripe_create, for an increment that the caller then makes. */
MUST_USE enum err stripe_create_own(const struct keyspace *k, struct stripe *s, uint64_t hash, struct bytes name,
                                    uint32_t position, uint32_t *ret_number, void **ret_retired);
/* Makes a sum, or another replica's inline cell, steady, for an increment that the caller then makes. */
MUST_USE enum err stripe_prepare_increment(struct stripe *s, uint32_t number, struct reader_view by);
/* Creates a counter or member from a merged entry that has only increments. Its extras stay the caller's. */
MUST_USE enum err stripe_create_sum(struct stripe *s, uint64_t hash, struct bytes name,
                                    const struct replica_entry *writer, struct reader_view by, uint32_t *ret_number,
                                    void **ret_retired);
/* Merges a newer entry that differs only by increments. Its extras stay the caller's. */
MUST_USE enum err stripe_merge_increments(struct stripe *s, uint32_t number, const struct replica_entry *writer,
                                          uint64_t *ret_old_seq);

#endif
