/* SPDX-License-Identifier: Apache-2.0 */
/* name: the stored name of a counter, which says where it belongs: its database, its key and, in a collection, its
 * member. Replication, the journal and garbage collection treat a stored name as an opaque byte string.
 *
 *   database 0, key does not end in NAME_SUFFIX    key
 *   database 0, key ends in NAME_SUFFIX            escape key                          escape < 0x80
 *   counter in another database; collection's head tag key NAME_SUFFIX                 tag = 0x80 | kind << 4 | db
 *   member of a collection (`field`)               tag varint(key length) key field NAME_SUFFIX
 *
 * The last two forms are *scoped* and need format version 2. Blocks hold the second form without its escape, as
 * version 1 does. The escape is the byte that precedes the key there, so decoding a block copies no name. */
#ifndef QUIPU_CRDT_NAME_H
#define QUIPU_CRDT_NAME_H

#include "base/bytes.h"

#define NAME_BYTES_MAX 1024 /* of a key, and of a field */
#define NAME_OVERHEAD_MAX 4
#define STORED_NAME_BYTES_MAX (2 * NAME_BYTES_MAX + NAME_OVERHEAD_MAX)
#define DATABASES 16
#define NAME_SUFFIX 0xf5 /* never occurs in UTF-8 */
#define NAME_TAG 0x80u

/* The keys that start with this are the server's own. Clients cannot name, list, count or flush them. */
#define RESERVED_PREFIX "\xf5\xf5quipu:"
/* Those of the ledger are in database 0, and are discarded together. The others are in this one. */
#define UNFLUSHED_DB 1u

static inline bool key_is_reserved(struct bytes key)
{
    return __builtin_expect(key.len > 0 && key.ptr[0] == NAME_SUFFIX, 0) && bytes_starts_with(key, RESERVED_PREFIX);
}

enum name_kind {
    NAME_COUNTER,
    NAME_FIELD,
    NAME_HEAD,
    NAME_SCORED,
    NAME_ELEMENT,
    NAME_REGISTERS,
    NAME_BUCKET,
    NAME_KINDS
};

static inline bool name_kind_is_member(enum name_kind kind)
{
    return kind != NAME_COUNTER && kind != NAME_HEAD;
}

struct name_parts {
    enum name_kind kind;
    uint32_t db;
    struct bytes key;   /* not empty */
    struct bytes field; /* of a member; may be empty */
};

struct name_buffer {
    uint8_t bytes[STORED_NAME_BYTES_MAX];
};

/* False for the first form. */
static inline bool name_is_encoded(struct bytes stored)
{
    return stored.len > 0 && stored.ptr[stored.len - 1] == NAME_SUFFIX;
}

static inline bool name_is_scoped(struct bytes stored)
{
    return name_is_encoded(stored) && stored.ptr[0] & NAME_TAG;
}

/* The result is a view of the key, or of `room`, which must hold the key, the field and NAME_OVERHEAD_MAX. */
struct bytes name_encode(const struct name_parts *parts, uint8_t *room);
/* False if name_encode cannot have produced it. The parts are views of the name. */
MUST_USE bool name_parse(struct bytes stored, struct name_parts *ret_parts);

static inline bool name_is_well_formed(struct bytes stored)
{
    struct name_parts parts;
    return name_is_encoded(stored) ? name_parse(stored, &parts) : stored.len > 0 && stored.len <= NAME_BYTES_MAX;
}

/* It is well-formed, and not that of a member or a head. */
static inline bool name_is_of_key(struct bytes stored)
{
    return name_is_well_formed(stored) && (!name_is_scoped(stored) || stored.ptr[0] < NAME_TAG + DATABASES);
}

/* Of a well-formed name. */
static inline struct name_parts name_decode(struct bytes stored)
{
    struct name_parts parts = { .key = stored };
    if (name_is_encoded(stored)) REQUIRE(name_parse(stored, &parts));
    return parts;
}

/* The bytes that a block holds. */
static inline struct bytes name_in_block(struct bytes stored)
{
    return name_is_encoded(stored) && !name_is_scoped(stored) ? bytes_of(stored.ptr + 1, stored.len - 1) : stored;
}

#endif
