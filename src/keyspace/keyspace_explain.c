/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keyspace_explain.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "keyspace/hash/hash.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/keyspace_table.h"

struct explaining {
    const struct keyspace *keyspace;
    const struct shard *shard;
    const struct cell *cell;
    struct explanation *result;
};

static enum err explain_shares(void *context, struct counter_view view)
{
    const struct explaining *x = context;
    const struct keyspace *k = x->keyspace;
    struct explanation *e = x->result;
    struct counter_room room;
    e->parts = mem_alloc(view.count * sizeof *e->parts);
    if (!e->parts) return ERR_NOMEM;
    for (uint32_t i = 0; i < view.count; i++) {
        const struct share *share = &view.shares[i];
        const int128 counts = shares_part(view.shares, view.count, i);
        e->parts[e->count++] = (struct explained_part){ .replica = *replicas_id(k->replicas, share->replica),
                                                        .seq = cell_entry(x->shard, x->cell, share->replica, &room).seq,
                                                        .net = share->entry.net,
                                                        .base = share->entry.net - counts,
                                                        .counts = counts };
    }
    const struct assignment assigned = shares_assigned(k->replicas, view.shares, view.count);
    e->is_assigned = assigned.stamp.time > 0 && assigned.has_value;
    if (e->is_assigned) e->assigned = assigned.value;
    return ERR_OK;
}

static enum err shard_explain(const struct keyspace *k, struct shard *s, uint32_t number, struct explanation *e)
{
    shard_see(k, s, number, keyspace_view(k, s), &e->seen);
    const struct cell *c = shard_cell(s, number);
    if (!e->seen.exists) return ERR_OK;
    e->bytes = shard_counter_bytes(s, number);
    return cell_read_current(k, s, c, explain_shares, &(struct explaining){ k, s, c, e });
}

/* A hash has a size, but no parts. */
static void explain_hash(struct open_hash *o, struct explanation *e)
{
    hash_see(o, &e->seen);
    e->bytes = sizeof *o->hash + (o->hash->ttl_cell > 0 ? shard_counter_bytes(o->s, o->hash->ttl_cell) : 0);
    for (uint32_t number = 0; (number = cell_set_next(&o->hash->fields, number)) > 0;)
        e->bytes += sizeof number + shard_counter_bytes(o->s, number);
}

enum err keyspace_explain(struct keyspace *k, uint64_t hash, struct bytes name, struct explanation *ret_explanation)
{
    struct explanation e = { 0 };
    struct shard *s = keyspace_shard(k, hash);
    spinlock_take(&s->lock);
    const uint32_t number = table_find(s, hash, name);
    enum err err = number > 0 ? shard_explain(k, s, number, &e) : ERR_OK;
    struct open_hash o = { .k = k, .s = s, .by = keyspace_view(k, s) };
    if (!e.seen.exists && hash_open_beside(&o, hash, name)) explain_hash(&o, &e);
    spinlock_give(&s->lock);
    if (err == ERR_OK) *ret_explanation = e;
    return err;
}

void explanation_release(struct explanation *e)
{
    mem_free(e->parts);
    *e = (struct explanation){ 0 };
}
