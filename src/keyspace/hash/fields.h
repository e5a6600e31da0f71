/* SPDX-License-Identifier: Apache-2.0 */
/* fields: reading and writing the fields of a hash. Each call is atomic on this node, from any thread. The key layer
 * (keys/) does everything that concerns a hash as a whole.
 *
 * Keys have 1 to NAME_BYTES_MAX bytes and fields at most as many. Calls fail with ERR_WRONG_TYPE if the key has another
 * type. Writes also fail like keyspace_change; only a failed allocation can leave one partly applied. */
#ifndef QUIPU_KEYSPACE_HASH_FIELDS_H
#define QUIPU_KEYSPACE_HASH_FIELDS_H

#include "keyspace/change.h"
#include "keyspace/keys/members.h"

/* In every call, *ret_hash describes the hash afterwards. Its commit covers the whole result, also an error. */

/* The fields' text is a view of *text, which the caller releases; ERR_READ_TOO_LONG beyond READ_BYTES_MAX. If text is
 * NULL, decimals and text show only their form. */
MUST_USE enum err keyspace_fields_read(struct keyspace *k, const struct key_ref *key, struct member_value *fields,
                                       uint32_t count, struct buffer *text, struct read_result *ret_hash);
struct field_write {
    enum change_kind kind; /* CHANGE_ADD, which replaces each value with the sum; CHANGE_SET; CHANGE_DELETE */
    uint32_t conditions;   /* IF_ABSENT, IF_PRESENT: other fields stay as they are */
    uint64_t ttl_ms;       /* unless 0, also sets the TTL of the hash if a field was written */
    bool keeps_ttl;        /* but not if it has one */
};
MUST_USE enum err keyspace_fields_write(struct keyspace *k, const struct key_ref *key, const struct field_write *write,
                                        struct member_value *fields, uint32_t count, struct read_result *ret_hash);
/* A CHANGE_ADD of a decimal. */
struct decimal_field {
    struct bytes name;
    decimal number; /* the amount, which is replaced by the sum */
    bool exists;    /* a result: before the write */
};
MUST_USE enum err keyspace_field_add_decimal(struct keyspace *k, const struct key_ref *key,
                                             const struct field_write *write, struct decimal_field *field,
                                             struct read_result *ret_hash);
/* The fast path for one increment. Sets the value and the commit in *ret_field. */
MUST_USE enum err keyspace_field_add(struct keyspace *k, const struct key_ref *key, struct bytes field, int64_t delta,
                                     struct read_result *ret_field);

#endif
