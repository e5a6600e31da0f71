/* SPDX-License-Identifier: Apache-2.0 */
/* request_id: the hash under which a client's id is stored. */
#ifndef QUIPU_KEYSPACE_RECEIPTS_REQUEST_ID_H
#define QUIPU_KEYSPACE_RECEIPTS_REQUEST_ID_H

#include "base/bytes.h"

#define ID_BYTES_MAX 255

/* The 96-bit hash of a client's id, equal on all nodes. */
struct request_id {
    uint64_t low;
    uint32_t high;
};

static inline bool id_is_valid(struct bytes id)
{
    return id.len > 0 && id.len <= ID_BYTES_MAX;
}
struct request_id request_id_of(struct bytes id);
/* A distinct id for each number, such as a position in a batch. */
struct request_id request_id_derive(struct request_id id, uint64_t number);

#endif
