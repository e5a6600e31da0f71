/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/ids.h"

#include "keyspace/receipts/dormant.h"
#include "keyspace/receipts/effect.h"
#include "keyspace/receipts/retention.h"

bool keyspace_has_id(struct keyspace *k, uint64_t hash, struct bytes name, struct request_id id)
{
    struct stripe *s = keyspace_stripe(k, hash);
    spinlock_take(&s->lock);
    spinlock_take(&k->receipts->lock);
    const enum err err = receipt_look_up(k, s, (struct counter_name){ hash, name }, id, 0);
    spinlock_give(&k->receipts->lock);
    spinlock_give(&s->lock);
    return err != ERR_OK;
}

bool keyspace_awaits_id(struct keyspace *k, uint64_t hash, struct bytes name, struct request_id id)
{
    struct receipts *r = k->receipts;
    spinlock_take(&r->lock);
    uint32_t ref = receipts_first(r, receipts_find_counter(r, (struct counter_name){ hash, name }), id);
    while (ref > 0 && (receipt_is_obsolete(r, ref) || receipt_has_lapsed(r, ref, keyspace_clock_ms(k))))
        ref = receipts_next(r, ref);
    spinlock_give(&r->lock);
    return ref > 0 && !keyspace_has_id(k, hash, name, id);
}

void keyspace_use_packed_steps(struct keyspace *k)
{
    step_state_use(&k->receipts->steps);
}

struct id_stats keyspace_id_stats(const struct keyspace *k)
{
    struct receipts *r = k->receipts;
    spinlock_take(&r->lock);
    struct id_stats stats = r->stats;
    stats.count = r->by_id.count;
    stats.exempt_bytes = r->kept_bytes + r->steps.bytes + receipts_dormant_bytes(r);
    stats.bytes += r->untimed_bytes;
    stats.exempt_bytes += r->untimed_bytes;
    spinlock_give(&r->lock);
    return stats;
}

void keyspace_limit_ids(struct keyspace *k, uint32_t window_ms, uint64_t bytes_max)
{
    struct receipts *r = k->receipts;
    spinlock_take(&r->lock);
    r->window_ms = window_ms;
    r->stats.bytes_max = bytes_max;
    spinlock_give(&r->lock);
}
