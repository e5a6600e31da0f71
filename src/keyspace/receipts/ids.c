/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/ids.h"

#include "keyspace/receipts/effect.h"
#include "keyspace/store/table.h"

/* A replay shows the present value, or 0 if text has replaced the number. */
static struct changed replayed(struct keyspace *k, struct shard *s, uint32_t number, const struct change *change)
{
    const struct reader_view by = keyspace_view(k, s);
    struct changed changed = {
        .applied = change->amount, .applied_fraction = change->fraction, .done = true, .is_replay = true
    };
    if (number == 0) return changed;
    shard_see(k, s, number, by, &changed.before);
    changed.after = changed.before;
    const struct value value = shard_value(s, number, by, &changed.after);
    if (value_number(&value, &changed.number) != ERR_OK) changed.number = 0;
    return changed;
}

enum err keyspace_add_once(struct keyspace *k, uint64_t hash, struct bytes name, const struct change *change,
                           struct request_id id, struct changed *ret_changed)
{
    REQUIRE(change->kind == CHANGE_ADD && !change->saturate);
    *ret_changed = (struct changed){ 0 };
    if (!name_is_of_key(name)) return ERR_INVALID;
    struct shard *s = keyspace_shard(k, hash);
    const struct counter_name key = { hash, name };
    uint32_t ref = 0;
    spinlock_take(&s->lock);
    enum err err = receipt_reserve(k, s, key, id, decimal_make(change->amount, change->fraction), &ref);
    if (err == ERR_OK) {
        err = keyspace_change_locked(k, hash, name, change, ret_changed);
        receipt_conclude(k, s, key, ref, ret_changed->done && ret_changed->after.exists);
    } else if (err == ERR_EXISTS) {
        *ret_changed = replayed(k, s, table_find(s, hash, name), change);
        err = ERR_OK;
    }
    spinlock_give(&s->lock);
    return ret_changed->job && !change->leaves_job ? changed_finish(ret_changed) : err;
}

bool keyspace_has_id(struct keyspace *k, uint64_t hash, struct bytes name, struct request_id id)
{
    struct shard *s = keyspace_shard(k, hash);
    spinlock_take(&s->lock);
    spinlock_take(&k->receipts->lock);
    const enum err err = receipt_look_up(k, s, (struct counter_name){ hash, name }, id, 0);
    spinlock_give(&k->receipts->lock);
    spinlock_give(&s->lock);
    return err != ERR_OK;
}

struct id_stats keyspace_id_stats(const struct keyspace *k)
{
    struct receipts *r = k->receipts;
    spinlock_take(&r->lock);
    struct id_stats stats = r->stats;
    stats.count = r->by_id.count;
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
