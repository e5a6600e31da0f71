/* SPDX-License-Identifier: Apache-2.0 */
/* request_id: the hash under which a client's id is stored. */
#include "keyspace/receipts/ids.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

static struct request_id hash_id(struct bytes bytes, uint64_t seed)
{
    const XXH128_hash_t hash = XXH3_128bits_withSeed(bytes.ptr, bytes.len, seed);
    return (struct request_id){ hash.low64, (uint32_t)hash.high64 };
}

struct request_id request_id_of(struct bytes id)
{
    return hash_id(id, 0);
}

struct request_id request_id_derive(struct request_id id, uint64_t number)
{
    uint8_t bytes[20];
    little_endian_store(bytes, id.low, 8);
    little_endian_store(bytes + 8, id.high, 4);
    little_endian_store(bytes + 12, number, 8);
    return hash_id(bytes_of(bytes, sizeof bytes), 1);
}
