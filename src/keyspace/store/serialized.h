/* SPDX-License-Identifier: Apache-2.0 */
/* serialized: a general counter (keyspace_full.h) with no pending write, as a byte string. With a TTL and one writer
 * that is about 22 bytes instead of 320. The bytes never leave the process.
 *
 * The conversion is lossless and knows no counting rule. Readers decode onto the stack, which cannot fail. Writers
 * expand the counter (shard_expand), and shard_fold serializes it again once the write is durable. */
#ifndef QUIPU_KEYSPACE_SERIALIZED_H
#define QUIPU_KEYSPACE_SERIALIZED_H

#include "keyspace/store/keyspace_full.h"
#include "keyspace/store/keyspace_packed.h"

/* The flags are those of struct full. */
struct serialized {
    bool exists : 1, was_there : 1, has_extras : 1, is_steady : 1;
    bool expires_apart : 1; /* expires_ms differs from until_ms, and is stored */
    uint8_t bytes[];
};

#define SERIALIZED_LEN_BITS 15

/* Allocates *ret_serialized. ERR_NOMEM, or ERR_TOO_LONG if the counter has no share, an uncommitted one, a number
 * beyond 64 bits, or more than struct unpacked holds. */
MUST_USE enum err serialized_new(const struct full *f, struct serialized **ret_serialized, uint16_t *ret_len);
/* Sets only the flags above, the three times and `shown`. */
void serialized_read_head(const struct serialized *z, struct full *ret_head);
void serialized_read_shares(const struct serialized *z, size_t len, struct unpacked *ret_unpacked);
/* The inverse of serialized_new. ERR_NOMEM. */
MUST_USE enum err serialized_expand(const struct serialized *z, size_t len, struct full **ret_full);

#endif
