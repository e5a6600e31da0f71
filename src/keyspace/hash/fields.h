/* SPDX-License-Identifier: Apache-2.0 */
/* fields: what clients do with the fields of a hash, and copying a key of either type. Each call is atomic on this
 * node, from any thread. keyspace_get and keyspace_change read, delete and expire a hash as a whole.
 *
 * Keys have 1 to NAME_BYTES_MAX bytes and fields at most as many. Calls on fields fail with ERR_WRONG_TYPE if the key
 * is a counter. Writes also fail like keyspace_change; only a failed allocation can leave one partly applied. */
#ifndef QUIPU_KEYSPACE_FIELDS_H
#define QUIPU_KEYSPACE_FIELDS_H

#include "keyspace/keyspace_change.h"

struct field {
    struct bytes name;
    int64_t value;
    bool exists; /* a result: after a read, or before a write */
};

/* In every call, *ret_hash describes the hash afterwards. Its commit covers the whole result, also an error. */

MUST_USE enum err keyspace_fields_get(struct keyspace *k, const struct key_ref *key, struct field *fields,
                                      uint32_t count, struct seen *ret_hash);

struct field_write {
    enum change_kind kind; /* CHANGE_ADD, which replaces each value with the sum; CHANGE_SET; CHANGE_DELETE */
    uint32_t conditions;   /* IF_ABSENT, IF_PRESENT: other fields stay as they are */
    uint64_t ttl_ms;       /* unless 0, also sets the TTL of the hash if a field was written */
    bool keeps_ttl;        /* but not if it has one */
};
MUST_USE enum err keyspace_fields_write(struct keyspace *k, const struct key_ref *key, const struct field_write *write,
                                        struct field *fields, uint32_t count, struct seen *ret_hash);
/* The fast path for one increment. Sets the value and the commit in *ret_field. */
MUST_USE enum err keyspace_field_add(struct keyspace *k, const struct key_ref *key, struct bytes field, int64_t delta,
                                     struct seen *ret_field);

/* A copy of some fields. A field that exists from the first page to the last is on exactly one of them. */
struct field_page {
    uint32_t cursor; /* 0 before the first page and after the last; any value is safe */
    uint32_t count;
    struct buffer bytes; /* the caller releases it, also after an error */
    size_t read;
};
MUST_USE enum err keyspace_fields_scan(struct keyspace *k, const struct key_ref *key, uint32_t count_max,
                                       struct field_page *page, struct seen *ret_hash);
/* False after the last. The name is a view of the page. */
bool field_page_next(struct field_page *page, struct field *ret_field);

/* As keyspace_get, but the value of a hash is a checksum of its fields. */
void keyspace_fingerprint(struct keyspace *k, const struct key_ref *key, struct seen *ret_seen);

/* Sets `to` to the value and TTL that `from` has on this node. */
struct key_copy {
    struct key_ref from, to;
    bool replaces; /* otherwise ERR_EXISTS if `to` exists */
    bool moves;    /* deletes `from`, unless it is `to` */
};
/* ERR_NOT_FOUND if `from` does not exist. *ret_commit is always set. */
MUST_USE enum err keyspace_copy(struct keyspace *k, const struct key_copy *copy, uint64_t *ret_commit);

#endif
