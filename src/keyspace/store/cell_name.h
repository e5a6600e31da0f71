/* SPDX-License-Identifier: Apache-2.0 */
/* cell_name: the stored name of a cell. A member's cell has only its own part of it; the key is in its collection. */
#ifndef QUIPU_KEYSPACE_STORE_CELL_NAME_H
#define QUIPU_KEYSPACE_STORE_CELL_NAME_H

#include "keyspace/store/runs.h"

/* The parts are views of the cell and the collection. */
static inline struct name_parts cell_name_parts(const struct stripe *s, const struct cell *c)
{
    if (!cell_is_in_collection(c)) return name_decode(cell_stored_bytes(c));
    const struct collection *coll = collection_of(s, c);
    return (struct name_parts){ cell_name_kind(c), coll->db, collection_key(coll).name, cell_stored_bytes(c) };
}

/* A view of the cell or of *room. */
static inline struct bytes cell_name(const struct stripe *s, const struct cell *c, struct name_buffer *room)
{
    if (!cell_is_in_collection(c)) return cell_stored_bytes(c);
    const struct name_parts parts = cell_name_parts(s, c);
    return name_encode(&parts, room->bytes);
}

/* These two are the same for a counter that may be a packed bucket. */
static inline struct name_parts stripe_name_parts(const struct stripe *s, uint32_t number, struct bucket_name *room)
{
    if (!number_is_packed(number)) return cell_name_parts(s, stripe_cell(s, number));
    const struct collection *coll = stripe_collection(s, number);
    return (struct name_parts){ NAME_BUCKET, coll->db, collection_key(coll).name,
                                bucket_encode(address_bucket(s, number), room) };
}

static inline struct bytes stripe_name(const struct stripe *s, uint32_t number, struct name_buffer *room)
{
    if (!number_is_packed(number)) return cell_name(s, stripe_cell(s, number), room);
    struct bucket_name member;
    const struct name_parts parts = stripe_name_parts(s, number, &member);
    return name_encode(&parts, room->bytes);
}

/* An upper bound for the room that a block needs for this entry of the cell. */
static inline size_t cell_block_bytes(const struct stripe *s, const struct cell *c, const struct entry *entry)
{
    const size_t key = cell_is_in_collection(c) ? collection_of(s, c)->key_len + (size_t)NAME_OVERHEAD_MAX : 0;
    return key + block_put_bytes(cell_stored_bytes(c), entry);
}

#endif
