/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter_reserve.h"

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
    const uint64_t bytes = keyspace_bytes_cached(k) + more_bytes;
    if (bytes < limit) return RESERVE_UNUSED;
    return bytes - limit < meter_reserve_bytes(k) ? RESERVE_IN_USE : RESERVE_EXHAUSTED;
}
