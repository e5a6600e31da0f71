/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/reserve.h"

#include "keyspace/store/memory_usage.h"

enum err meter_admit(const struct open_key *o, uint64_t bytes)
{
    if (memory_usage_has_room(o->k, bytes)) return ERR_OK;
    const struct collection *meter = key_collection(o);
    const bool exists = meter && collection_is_visible(meter);
    const bool has_reserve = exists && meter_reserve_state(o->k, bytes) != RESERVE_EXHAUSTED;
    return has_reserve && keyspace_may_grow(o->k, bytes) ? ERR_OK : ERR_NOMEM;
}
