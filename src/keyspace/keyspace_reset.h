/* SPDX-License-Identifier: Apache-2.0 */
/* Observed reset of one counter. Private to the keyspace; call under the shard's lock. */
#ifndef QUIPU_KEYSPACE_RESET_H
#define QUIPU_KEYSPACE_RESET_H

#include "keyspace/store/counter.h"

/* What a reset leaves behind. */
struct reset_to {
    bool has_value;
    int64_t value;
    uint64_t at_ms; /* when that ends; 0: never */
};
/* An observed reset of the cell. ERR_NOMEM: nothing has changed. */
MUST_USE enum err shard_reset(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                              const struct reset_to *to);
/* The own entry, or a copy of it, becomes what the reset makes of it. ERR_NOMEM changes nothing. */
MUST_USE enum err own_reset(const struct keyspace *k, const struct own_change *change, struct entry *own,
                            const struct reset_to *to);
/* For a new assignment or deadline of the counter. */
struct stamp shard_stamp(const struct keyspace *k, const struct own_change *change, bool is_of_deadline);

#endif
