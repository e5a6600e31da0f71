/* SPDX-License-Identifier: Apache-2.0 */
/* named_members: reading and writing the members that a request names, in a hash, set or sorted set. Each call is
 * atomic on this node, from any thread. The code is in ops/, because it calls that of each type.
 *
 * Calls fail with ERR_WRONG_TYPE if the key has another type. *ret_key describes the key afterwards: its value is the
 * length, and its commit covers the whole result, also an error. */
#ifndef QUIPU_KEYSPACE_KEYS_NAMED_MEMBERS_H
#define QUIPU_KEYSPACE_KEYS_NAMED_MEMBERS_H

#include "keyspace/change.h"
#include "keyspace/keys/members.h"

/* The text of a hash's fields is a view of *text, which the caller releases; ERR_READ_TOO_LONG beyond READ_BYTES_MAX.
 * If text is NULL, decimals and text show only their form. */
MUST_USE enum err keyspace_members_read(struct keyspace *k, const struct key_ref *key, enum key_type type,
                                        struct member_value *members, uint32_t count, struct buffer *text,
                                        struct read_result *ret_key);

enum score_direction { SCORE_ANY_WAY, SCORE_ONLY_UP, SCORE_ONLY_DOWN };
struct member_write {
    /* CHANGE_SET, which also adds to a set; CHANGE_ADD, which replaces each value with the sum; or CHANGE_DELETE. */
    enum change_kind kind;
    uint32_t conditions;            /* IF_ABSENT, IF_PRESENT: other members stay as they are */
    uint64_t ttl_ms;                /* unless 0, also sets the TTL of the key if a member was written */
    bool keeps_ttl;                 /* but not if it has one */
    enum score_direction direction; /* in which an existing member of a sorted set may move */
    decimal *number;                /* unless NULL, CHANGE_ADD uses this in place of the value of a single field */
};
/* Fails like keyspace_change, with ERR_TOO_LONG for storing a name of more than NAME_BYTES_MAX bytes, and with
 * ERR_NOT_NUMBER if a score would be NaN. Only a failed allocation can leave it partly applied. */
MUST_USE enum err keyspace_members_write(struct keyspace *k, const struct key_ref *key, enum key_type type,
                                         const struct member_write *write, struct member_value *members, uint32_t count,
                                         struct read_result *ret_key);
/* The fast path for one increment in a hash. Sets the value and the commit in *ret_field. */
MUST_USE enum err keyspace_field_add(struct keyspace *k, const struct key_ref *key, struct bytes field, int64_t delta,
                                     struct read_result *ret_field);

#endif
