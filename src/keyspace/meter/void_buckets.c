/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/void_buckets.h"

#include "keyspace/meter/open_meter.h"
#include "keyspace/meter/untimed_ids.h"
#include "keyspace/meter_reserve.h"
#include "keyspace/store/memory_usage.h"

#define STEP_WORK 16384 /* in members visited */
#define METER_WORK 16
#define INDEX_BYTES 12u /* of a loose bucket, in the hash table and in its run */

bool void_scan_is_urgent(const struct keyspace *k)
{
    const uint64_t limit = keyspace_bytes_limit(k);
    return limit > 0 && untimed_ids_pressure_bytes(k) > limit - limit / 8;
}

bool void_buckets_use_reserve(const struct keyspace *k)
{
    const uint64_t untimed_bytes = atomic_load(&k->receipts->untimed_block_bytes);
    return atomic_load(&k->usage->exempt_bytes) > untimed_bytes && keyspace_bytes_limit(k) > 0 &&
           keyspace_bytes_cached(k) >= keyspace_bytes_limit(k) + untimed_bytes;
}

/* False if the meter has more buckets. */
static bool scan_collection(struct keyspace *k, struct stripe *s, struct void_scan *scan, int64_t *work)
{
    const struct collection *meter = index_at(stripe_index(k, s), scan->collection + 1);
    if (!meter || meter->type != KEY_METER) return true;
    const struct key_ref key = collection_key(meter);
    struct open_key o = key_open(k, &key, keyspace_view(k, s));
    const struct meter_times floors = meter_floors(&o);
    for (*work += METER_WORK; *work < STEP_WORK; ++*work) {
        struct key_member m;
        struct bucket b;
        if (!key_member_next(&o, &scan->cursor, &m)) return true;
        *work += eviction_visit(&scan->eviction, &o, &m);
        if (m.type != KEY_METER || !bucket_decode(m.name, &b) || bucket_start_ms(b) >= floors.ms[b.resolution])
            continue;
        const size_t bytes = stripe_counter_bytes(s, m.cell) + (number_is_packed(m.cell) ? 0 : INDEX_BYTES);
        *(stripe_holds(s, m.cell) ? &scan->existing_bytes : &scan->deleted_bytes) += bytes;
    }
    return false;
}

bool void_scan_step(struct keyspace *k, struct void_scan *scan)
{
    for (int64_t work = 0; work < STEP_WORK && scan->stripe < k->count; work++) {
        struct stripe *s = &k->stripes[scan->stripe];
        spinlock_take(&s->lock);
        if (scan->collection >= stripe_index(k, s)->used) {
            memory_usage_update(k, s); /* the total must not include freed buckets that the exemption has lost */
            scan->stripe++;
            scan->collection = scan->cursor = 0;
        } else if (scan_collection(k, s, scan, &work)) {
            scan->collection++;
            scan->cursor = 0;
        }
        spinlock_give(&s->lock);
    }
    if (scan->stripe < k->count) return false;
    const uint64_t void_bytes = scan->existing_bytes + lesser(scan->deleted_bytes, meter_reserve_bytes(k));
    atomic_store(&k->receipts->untimed_block_bytes, eviction_bytes(&scan->eviction));
    atomic_store(&k->usage->exempt_bytes, void_bytes + eviction_bytes(&scan->eviction));
    return true;
}
