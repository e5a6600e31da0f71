/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/receipts/ids.h"

#include "keyspace/receipts/effect.h"
#include "keyspace/store/keyspace_table.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

static struct request_id hash_id(struct bytes bytes, uint64_t seed)
{
    const XXH128_hash_t hash = XXH3_128bits_withSeed(bytes.ptr, bytes.len, seed);
    return (struct request_id){ hash.low64, (uint32_t)hash.high64 };
}

struct request_id request_id_of(struct bytes id)
{
    return hash_id(id, 0);
}

struct request_id request_id_derive(struct request_id id, uint64_t number)
{
    uint8_t bytes[20];
    little_endian_store(bytes, id.low, 8);
    little_endian_store(bytes + 8, id.high, 4);
    little_endian_store(bytes + 12, number, 8);
    return hash_id(bytes_of(bytes, sizeof bytes), 1);
}

/* ERR_EXISTS for a replay, ERR_ID_REUSED, or ERR_OK if the id is new. */
static enum err look_up(struct receipts *r, const struct shard *s, struct counter_name name,
                        const struct receipt_data *request)
{
    enum err err = ERR_OK;
    uint32_t ref = receipts_first(r, receipts_find_counter(r, name), request->id);
    const uint32_t number = ref > 0 ? table_find(s, name.hash, name.name) : 0;
    for (; ref > 0 && err != ERR_EXISTS; ref = receipts_next(r, ref)) {
        struct receipt_log *log = receipt_chunk_of(r, ref)->log;
        struct counter_room room;
        uint64_t entry_seq = 0;
        if (number > 0 && log && log != r->own && log->seq_max > 0) {
            entry_seq = cell_entry(s, shard_cell(s, number), log->replica, &room).seq;
            if (entry_seq > log->replayed_seq) log->replayed_seq = entry_seq;
        }
        if (!receipt_is_in_force(r, ref, entry_seq)) continue;
        err = receipt_at(r, ref)->delta == request->delta ? ERR_EXISTS : ERR_ID_REUSED;
    }
    return err;
}

/* The receipt is allocated first, because the increment cannot be undone. */
static enum err reserve(struct keyspace *k, const struct shard *s, struct counter_name name,
                        const struct receipt_data *request, uint32_t *ret_ref)
{
    struct receipts *r = k->receipts;
    spinlock_take(&r->lock);
    enum err err = look_up(r, s, name, request);
    if (err == ERR_OK && !receipts_make_room(r, keyspace_clock_ms(k))) err = ERR_IDS_FULL;
    if (err == ERR_OK) err = receipts_add_pending(r, name, request, ret_ref);
    spinlock_give(&r->lock);
    return err;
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
    enum err err = reserve(k, s, key, &(struct receipt_data){ .id = id, .delta = change->amount }, &ref);
    if (err == ERR_OK) {
        err = keyspace_change_locked(k, hash, name, change, ret_changed);
        receipt_conclude(k, s, key, ref, ret_changed->done && ret_changed->after.exists);
    } else if (err == ERR_EXISTS) {
        const uint32_t number = table_find(s, hash, name);
        struct seen seen = { 0 };
        if (number > 0) shard_see(k, s, number, keyspace_view(k, s), &seen);
        *ret_changed = (struct changed){ seen, seen, change->amount, .done = true, .is_replay = true };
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
    const enum err err =
        look_up(k->receipts, s, (struct counter_name){ hash, name }, &(struct receipt_data){ .id = id });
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
