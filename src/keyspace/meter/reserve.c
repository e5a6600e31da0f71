/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/reserve.h"

#include "keyspace/keys/open_key.h"
#include "keyspace/store/memory_usage.h"

#define RESERVE_BYTES_MIN (UINT64_C(1) << 20)

uint64_t meter_reserve_bytes(const struct keyspace *k)
{
    const uint64_t limit = keyspace_bytes_limit(k);
    if (limit == 0) return 0;
    return limit / 4 > RESERVE_BYTES_MIN ? limit / 4 : RESERVE_BYTES_MIN;
}

enum reserve_state meter_reserve_state(const struct keyspace *k, uint64_t more_bytes)
{
    const uint64_t limit = keyspace_bytes_limit(k);
    if (limit == 0) return RESERVE_UNUSED;
    const uint64_t bytes = keyspace_bytes_lately(k) + more_bytes;
    if (bytes < limit) return RESERVE_UNUSED;
    return bytes - limit < meter_reserve_bytes(k) ? RESERVE_IN_USE : RESERVE_EXHAUSTED;
}

enum err meter_admit(const struct open_key *o, uint64_t bytes)
{
    if (held_has_room(o->k, bytes)) return ERR_OK;
    const struct collection *h = key_collection(o);
    const bool exists = h && collection_is_visible(h);
    return exists && meter_reserve_state(o->k, bytes) != RESERVE_EXHAUSTED ? ERR_OK : ERR_NOMEM;
}
