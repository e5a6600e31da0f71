/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keyspace_list.h"

#include "keyspace/feed.h"
#include "keyspace/store/counter.h"

static void shard_look(const struct keyspace *k, struct shard *s, uint32_t number, struct listed *ret_listed)
{
    const struct bytes name = cell_name(shard_cell(s, number));
    shard_see(k, s, number, keyspace_view(k), &ret_listed->seen);
    ret_listed->at = walk_at(cell_ref_of(k, s, number));
    ret_listed->name_len = name.len;
    memcpy(ret_listed->name, name.ptr, name.len);
}

bool keyspace_look(struct keyspace *k, const struct feed_record *record, struct listed *ret_listed)
{
    struct shard *s = cell_ref_shard(k, record->cell);
    const uint32_t number = (uint32_t)record->cell;
    spinlock_take(&s->lock);
    const struct cell *c = number <= s->cells.used ? shard_cell(s, number) : NULL;
    const bool is_there = c && !cell_is_free(c) && (uint32_t)keyspace_hash(k, cell_name(c)) == record->hash;
    if (is_there) shard_look(k, s, number, ret_listed);
    spinlock_give(&s->lock);
    return is_there;
}
