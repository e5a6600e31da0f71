/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/keyspace_explain.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "keyspace/store/keyspace_form.h"
#include "keyspace/store/keyspace_table.h"

static enum err explain_full(const struct keyspace *k, const struct full *f, struct explanation *e)
{
    e->parts = mem_alloc(f->count * sizeof *e->parts);
    if (!e->parts) return ERR_NOMEM;
    for (uint32_t i = 0; i < f->count; i++) {
        const struct share *share = &f->shares[i];
        const int128 counts = shares_part(f->shares, f->count, i);
        e->parts[e->count++] = (struct explained_part){ .replica = *replicas_id(k->replicas, share->replica),
                                                        .seq = full_durable(f, i).seq,
                                                        .net = share->entry.net,
                                                        .base = share->entry.net - counts,
                                                        .counts = counts };
    }
    const struct assignment assigned = shares_assigned(k->replicas, f->shares, f->count);
    e->is_assigned = assigned.stamp.time > 0 && assigned.has_value;
    if (e->is_assigned) e->assigned = assigned.value;
    return ERR_OK;
}

static enum err shard_explain(const struct keyspace *k, struct shard *s, uint32_t number, struct explanation *e)
{
    shard_see(k, s, number, keyspace_view(k), &e->seen);
    const struct cell *c = shard_cell(s, number);
    if (!e->seen.exists) return ERR_OK;
    e->bytes = slab_cell_bytes(&s->cells, number) + sizeof(uint32_t);
    if (cell_has_long_name(c)) e->bytes += c->name_long.len;
    if (cell_is_full(c)) e->bytes += full_bytes(c->full);
    if (cell_is_full(c)) return explain_full(k, c->full, e);
    struct full *f;
    enum err err = cell_unfold(k, s, c, &f);
    if (err != ERR_OK) return err;
    err = explain_full(k, f, e);
    full_free(f);
    return err;
}

enum err keyspace_explain(struct keyspace *k, uint64_t hash, struct bytes name, struct explanation *ret_explanation)
{
    struct explanation e = { 0 };
    struct shard *s = keyspace_shard(k, hash);
    spinlock_take(&s->lock);
    const uint32_t number = table_find(s, hash, name);
    enum err err = number > 0 ? shard_explain(k, s, number, &e) : ERR_OK;
    spinlock_give(&s->lock);
    if (err == ERR_OK) *ret_explanation = e;
    return err;
}

void explanation_release(struct explanation *e)
{
    mem_free(e->parts);
    *e = (struct explanation){ 0 };
}
