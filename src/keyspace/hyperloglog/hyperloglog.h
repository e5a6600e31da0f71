/* SPDX-License-Identifier: Apache-2.0 */
/* hyperloglog: reading and writing a HyperLogLog. Each call is atomic on this node, from any thread.
 *
 * As in Redis, a string in the format of redis_format.h is a HyperLogLog too. A write converts it and keeps its TTL.
 * Other strings fail like hll_parse, and other types with ERR_WRONG_TYPE. In every call, *ret_key describes the key
 * afterwards, and its commit covers the whole result, also an error. */
#ifndef QUIPU_KEYSPACE_HYPERLOGLOG_HYPERLOGLOG_H
#define QUIPU_KEYSPACE_HYPERLOGLOG_HYPERLOGLOG_H

#include "keyspace/hyperloglog/redis_format.h"
#include "keyspace/keyspace.h"

/* The value in *ret_key is the estimate, which is cached until the sketch changes. */
MUST_USE enum err keyspace_hll_count(struct keyspace *k, const struct key_ref *key, struct read_result *ret_key);
/* Merges the key's sketch, if it exists, into *h. With h NULL it only checks the type. */
MUST_USE enum err keyspace_hll_read(struct keyspace *k, const struct key_ref *key, struct hll *h,
                                    struct read_result *ret_key);

struct hll_write {
    const struct bytes *elements; /* to add */
    uint32_t count;
    const struct hll *sketch; /* to merge, or NULL */
    uint64_t ttl_ms;          /* unless 0, also sets the TTL */
    bool keeps_ttl;           /* but not if there is one */
};
/* Creates the key if need be. *ret_changed: it is new, or a register has risen. Fails like keyspace_change, and at the
 * memory limit unless there is nothing to write. Only a failed allocation can leave it partly applied. */
MUST_USE enum err keyspace_hll_write(struct keyspace *k, const struct key_ref *key, const struct hll_write *write,
                                     bool *ret_changed, struct read_result *ret_key);

#endif
