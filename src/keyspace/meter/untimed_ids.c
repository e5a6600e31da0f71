/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/untimed_ids.h"

#include "keyspace/format_gate.h"
#include "keyspace/receipts/retention.h"
#include "keyspace/write_cost.h"

#define MARGIN_SHARE 64u /* of the limit; new blocks are exempt from it only once they have been measured */

bool untimed_ids_are_kept(const struct keyspace *k)
{
    return !keyspace_receipts(k)->forgets_untimed && keyspace_may_use_format_8(k);
}

uint64_t untimed_ids_pressure_bytes(const struct keyspace *k)
{
    struct receipts *r = keyspace_receipts(k);
    spinlock_take(&r->lock);
    const uint64_t kept_bytes = receipts_kept_excess_bytes(r);
    spinlock_give(&r->lock);
    return keyspace_bytes_cached(k) + kept_bytes;
}

bool untimed_ids_admit(struct keyspace *k, size_t count)
{
    struct receipts *r = keyspace_receipts(k);
    const uint64_t limit = keyspace_bytes_limit(k), bytes = count * sizeof(uint64_t);
    if (!keyspace_may_use_format_8(k)) return false;
    const bool fits = limit == 0 || untimed_ids_pressure_bytes(k) + bytes < limit - limit / MARGIN_SHARE;
    if (fits && keyspace_may_grow(k, bytes)) {
        keyspace_use_format_8(k);
        return true;
    }
    spinlock_take(&r->lock);
    r->stats.evicted += count;
    spinlock_give(&r->lock);
    return false;
}
