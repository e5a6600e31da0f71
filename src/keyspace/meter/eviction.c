/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/meter/eviction.h"

#include "base/alloc.h"
#include "keyspace/meter/id_blocks.h"
#include "keyspace/meter/untimed_ids.h"

#define FREE_SHARE 16u
#define READ_WORK 4
#define DELETE_WORK 256

static bool evict(struct open_key *o, struct key_member *m)
{
    struct receipts *r = o->k->receipts;
    const size_t count = id_block_count(o, m);
    enum err err = keyspace_may_write(o->k);
    if (err == ERR_OK) err = id_member_expire(o, m);
    if (err == ERR_NOMEM) mem_tolerate_failure();
    if (err != ERR_OK) return false;
    spinlock_take(&r->lock);
    r->stats.evicted += count;
    spinlock_give(&r->lock);
    return true;
}

int64_t eviction_visit(struct eviction *e, struct open_key *o, struct key_member *m)
{
    struct id_block block;
    if (!id_block_decode(m, &block) || !id_level_is_untimed(block.level)) return 0;
    if (e->now_ms == 0) e->now_ms = view_ms(o->by);
    const uint64_t start_ms = bucket_start_ms(block.period), bytes = stripe_counter_bytes(o->s, m->cell);
    const uint64_t age = (e->now_ms - lesser(e->now_ms, start_ms)) / UNTIMED_PERIOD_MS;
    const bool has_ids = id_member_written_ms(o, m) > 0;
    const bool was_evicted = has_ids && start_ms < e->until_ms && evict(o, m);
    *(has_ids && !was_evicted ? &e->bytes_by_age[lesser(age, EVICTION_AGES - 1)] : &e->deleted_bytes) += bytes;
    e->has_written |= was_evicted;
    return was_evicted ? DELETE_WORK : READ_WORK;
}

uint64_t eviction_bytes(const struct eviction *e)
{
    uint64_t bytes = e->deleted_bytes;
    for (uint32_t age = 0; age < EVICTION_AGES; age++) bytes += e->bytes_by_age[age];
    return bytes;
}

/* The memory of a deletion is freed by its commit, so the pass after one only measures. */
uint64_t eviction_plan_ms(const struct eviction *e, const struct keyspace *k)
{
    const uint64_t limit = keyspace_bytes_limit(k), used = untimed_ids_pressure_bytes(k);
    uint64_t allowed = limit - limit / FREE_SHARE + e->deleted_bytes, until_ms = 0;
    for (uint32_t age = EVICTION_AGES; age-- > 0 && limit > 0 && e->until_ms == 0 && used > allowed;) {
        if (e->bytes_by_age[age] == 0) continue;
        allowed += e->bytes_by_age[age];
        until_ms = age > 0 ? untimed_period_start_ms(e->now_ms) - (age - 1) * UNTIMED_PERIOD_MS : UINT64_MAX;
    }
    return until_ms;
}
