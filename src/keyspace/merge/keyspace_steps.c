/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge/keyspace_steps.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "keyspace/merge/keyspace_replica.h"
#include "keyspace/store/keyspace_tell.h"

/* --- writing --- */

/* A cell whose own entry is to say more, and the steps found for one of its lists. */
struct writing {
    const struct keyspace *k;
    struct shard *s;
    uint32_t number;
    struct replica_base *steps;
    uint32_t count, cap;
};

/* Those behind one base. Without the version that was seen, or a later one, nothing is known of what came before. */
static enum err steps_find(struct writing *w, const struct replica_base *item)
{
    const struct trail *trail = replicas_trail(w->k->replicas, item->replica);
    const struct share *share = full_find(shard_cell(w->s, w->number)->full, item->replica);
    struct entry versions[BLOCK_OLDER_MAX];
    if (!share || share->entry.seq < item->base.seq || !trail_is_loose(trail, 0, item->base.seq)) return ERR_OK;
    if (w->cap < w->count + BASE_STEPS_MAX) {
        const uint32_t cap = 2 * w->cap + BASE_STEPS_MAX;
        struct replica_base *steps = mem_resize(w->steps, cap * sizeof *steps);
        if (!steps) return ERR_NOMEM;
        w->steps = steps;
        w->cap = cap;
    }
    const struct older *older = keyspace_older(w->k, w->s);
    const uint32_t count = older_find(older, w->number, item->replica, item->base.seq, versions);
    w->count += base_steps(item, trail, versions, count, w->steps + w->count);
    return ERR_OK;
}

static enum err list_write_steps(struct writing *w, struct base_list *list)
{
    enum err err = ERR_OK;
    w->count = 0;
    for (uint32_t i = 0; i < list->count && err == ERR_OK; i++) {
        if (base_list_is_plain(list, i)) err = steps_find(w, &list->items[i]);
    }
    return err == ERR_OK ? base_list_add(list, w->steps, w->count) : err;
}

bool full_doubt(struct keyspace *k, struct full *f, uint32_t own)
{
    const struct trail *trail = replicas_trail(k->replicas, own);
    const uint64_t durable = replicas_known(k->replicas, own)->durable;
    bool has_doubts = false;
    for (uint32_t i = 0; i < f->count; i++) {
        struct extras *x = f->shares[i].entry.extras;
        if (x && f->shares[i].replica != own) has_doubts |= base_list_doubt(&x->bases, own, trail, durable);
    }
    k->has_steps |= has_doubts;
    return has_doubts;
}

enum err shard_write_steps(struct keyspace *k, struct shard *s, uint32_t number)
{
    const struct cell *c = shard_cell(s, number);
    if (!cell_is_full(c) || !c->full->open) return ERR_OK;
    if (c->full->has_extras) (void)full_doubt(k, c->full, c->full->shares[c->full->own].replica);
    struct extras *x = full_own(c->full)->extras;
    if (!x || x->bases.count + x->later.count == 0) return ERR_OK;
    struct writing w = { .k = k, .s = s, .number = number };
    const struct weight before = full_weight(c->full);
    enum err err = list_write_steps(&w, &x->bases);
    if (err == ERR_OK) err = list_write_steps(&w, &x->later);
    mem_free(w.steps);
    shard_resized(s, c->full, before);
    k->has_steps |= x->bases.has_steps || x->later.has_steps;
    return err;
}

/* --- reading --- */

static bool extras_have_steps(const struct extras *x)
{
    return x && (x->bases.has_steps || x->bases.has_parts || x->later.has_steps);
}

static bool extras_read_steps(const struct keyspace *k, struct extras *x, const struct fork *fork)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    if (!extras_have_steps(x)) return false;
    base_list_read(&x->bases, k->replicas, own, fork);
    base_list_read(&x->later, k->replicas, own, fork);
    return true;
}

void entry_read_steps(struct keyspace *k, const struct entry *entry)
{
    static const struct fork none;
    if (extras_read_steps(k, entry->extras, &none)) k->has_steps = true;
}

void shard_read_steps(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                      const struct fork *fork)
{
    if (!k->has_steps || number == 0 || !cell_is_full(shard_cell(s, number))) return;
    struct full *f = shard_cell(s, number)->full;
    const struct weight before = full_weight(f);
    bool has_read = extras_read_steps(k, f->durable.extras, fork);
    for (uint32_t i = 0; i < f->count; i++) has_read |= extras_read_steps(k, f->shares[i].entry.extras, fork);
    if (has_read) shard_changed(k, s, number, by, before);
}

static bool full_has_steps(const struct full *f)
{
    bool has_steps = extras_have_steps(f->durable.extras);
    for (uint32_t i = 0; i < f->count; i++) has_steps |= extras_have_steps(f->shares[i].entry.extras);
    return has_steps;
}

/* Another reading may bring the counter under a deadline. */
static enum err shard_read_again(struct keyspace *k, struct shard *s, uint32_t number, bool *ret_has_steps)
{
    static const struct fork none;
    const struct cell *c = shard_cell(s, number);
    if (!cell_is_full(c) || !full_has_steps(c->full)) return ERR_OK;
    enum err err = ends_reserve(keyspace_ends(k, s));
    if (err != ERR_OK) return err;
    const struct reader_view by = keyspace_view(k);
    struct seen seen;
    shard_see(k, s, number, by, &seen);
    shard_read_steps(k, s, number, by, &none);
    shard_tell_joined(k, s, number, by, &seen, 0);
    *ret_has_steps |= full_has_steps(c->full);
    return ERR_OK;
}

enum err keyspace_read_steps(struct keyspace *k)
{
    enum err err = ERR_OK;
    bool has_steps = false;
    for (uint32_t i = 0; i < k->count && k->has_steps; i++) {
        struct shard *s = &k->shards[i];
        uint32_t number = 1;
        for (bool has_more = true; err == ERR_OK && has_more;) {
            spinlock_take(&s->lock);
            for (uint32_t n = 0; n < SLICE_ITEMS && err == ERR_OK && number <= s->cells.used; n++, number++)
                err = shard_read_again(k, s, number, &has_steps);
            has_more = number <= s->cells.used;
            spinlock_give(&s->lock);
        }
    }
    if (err == ERR_OK) k->has_steps = has_steps;
    return err;
}
