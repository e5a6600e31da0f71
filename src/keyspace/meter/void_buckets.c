/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/void_buckets.h"

#include "keyspace/meter/open_meter.h"
#include "keyspace/meter_reserve.h"
#include "keyspace/store/memory_usage.h"

#define STEP_WORK 16384 /* in members visited */
#define METER_WORK 16
#define INDEX_BYTES 12u /* of a bucket, in the hash table and in its meter's list of members */

bool void_scan_is_needed(const struct keyspace *k)
{
    const uint64_t limit = keyspace_bytes_limit(k);
    if (atomic_load(&k->usage->exempt_bytes) > 0) return true;
    return limit > 0 && keyspace_bytes_cached(k) > limit - limit / 8;
}

bool void_buckets_use_reserve(const struct keyspace *k)
{
    return atomic_load(&k->usage->exempt_bytes) > 0 && meter_reserve_state(k, 0) != RESERVE_UNUSED;
}

/* False if the meter has more buckets. */
static bool scan_collection(struct keyspace *k, struct stripe *s, struct void_scan *scan, int64_t *work)
{
    const struct collection *meter = index_at(stripe_index(k, s), scan->collection + 1);
    if (!meter || meter->type != KEY_METER) return true;
    const struct key_ref key = collection_key(meter);
    const struct open_key o = key_open(k, &key, keyspace_view(k, s));
    const struct meter_times floors = meter_floors(&o);
    for (*work += METER_WORK; *work < STEP_WORK; ++*work) {
        struct key_member m;
        struct bucket b;
        if (!meter_next(&o, &scan->cursor, &m, &b)) return true;
        if (bucket_start_ms(b) >= floors.ms[b.resolution]) continue;
        const size_t bytes = stripe_counter_bytes(s, m.cell) + INDEX_BYTES;
        *(cell_exists(stripe_cell(s, m.cell)) ? &scan->existing_bytes : &scan->deleted_bytes) += bytes;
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
    atomic_store(&k->usage->exempt_bytes, scan->existing_bytes + lesser(scan->deleted_bytes, meter_reserve_bytes(k)));
    return true;
}
