/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/pinned.h"

#include "keyspace/receipts/effect.h"
#include "keyspace/store/memory_usage.h"

#define STEP_WORK 16384 /* in members visited */
#define LOOKUP_WORK 2
#define METER_WORK 16
#define INDEX_BYTES 12u /* of a bucket, in the hash table and in its meter's list of members */

static bool has_receipts(const struct open_key *o, struct bucket b, int64_t *work)
{
    struct bucket_name member_room;
    struct name_buffer room;
    const struct key_member m = meter_find(o, b, &member_room);
    *work += LOOKUP_WORK;
    return m.cell > 0 && counter_has_receipts(o->k, (struct counter_name){ m.hash, meter_stored_name(o, &m, &room) });
}

bool bucket_is_pinned(const struct open_key *o, struct bucket b, int64_t *work)
{
    struct bucket minute = bucket_at(RESOLUTION_MINUTE, bucket_start_ms(b));
    for (; b.resolution == RESOLUTION_HOUR && bucket_start_ms(minute) < bucket_end_ms(b); minute.number++) {
        if (has_receipts(o, minute, work)) return true;
    }
    return has_receipts(o, b, work);
}

bool pinned_scan_is_needed(const struct keyspace *k)
{
    const uint64_t limit = keyspace_bytes_limit(k);
    if (atomic_load(&k->usage->exempt_bytes) > 0) return true;
    return limit > 0 && keyspace_bytes_cached(k) > limit / 2 && keyspace_id_stats(k).count > 0;
}

/* False if the meter has more buckets. */
static bool scan_collection(struct keyspace *k, struct stripe *s, struct pinned_scan *scan, int64_t *work)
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
        scan->void_bytes += bytes;
        if (bucket_is_pinned(&o, b, work)) scan->pinned_bytes += bytes;
    }
    return false;
}

bool pinned_scan_step(struct keyspace *k, struct pinned_scan *scan)
{
    for (int64_t work = 0; work < STEP_WORK && scan->stripe < k->count; work++) {
        struct stripe *s = &k->stripes[scan->stripe];
        spinlock_take(&s->lock);
        if (scan->collection >= stripe_index(k, s)->used) {
            scan->stripe++;
            scan->collection = scan->cursor = 0;
        } else if (scan_collection(k, s, scan, &work)) {
            scan->collection++;
            scan->cursor = 0;
        }
        spinlock_give(&s->lock);
    }
    if (scan->stripe < k->count) return false;
    const uint64_t not_yet_freed = lesser(atomic_load(&k->usage->exempt_bytes), scan->void_bytes);
    atomic_store(&k->usage->exempt_bytes, greater(scan->pinned_bytes, not_yet_freed));
    return true;
}
