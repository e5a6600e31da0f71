/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge/provenance.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"
#include "keyspace/store/counter.h"

/* --- writing --- */

/* A cell whose own entry is to say more, and the steps found for one of its lists. */
struct writing {
    const struct keyspace *k;
    struct shard *s;
    uint32_t number;
    struct counter_view view;
    struct replica_base *steps;
    uint32_t count, cap;
};

/* Those behind one base. Without the version that was seen, or a later one, nothing is known of what came before. */
static enum err steps_find(struct writing *w, const struct replica_base *item)
{
    const struct trail *trail = replicas_trail(w->k->replicas, item->replica);
    const struct share *share = view_find(w->view, item->replica);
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

bool view_doubt(struct keyspace *k, struct counter_view view, uint32_t own)
{
    const struct trail *trail = replicas_trail(k->replicas, own);
    const uint64_t durable = replicas_known(k->replicas, own)->durable;
    bool has_doubts = false;
    for (uint32_t i = 0; i < view.count; i++) {
        struct extras *x = view.shares[i].entry.extras;
        if (x && view.shares[i].replica != own) has_doubts |= base_list_doubt(&x->bases, own, trail, durable);
    }
    k->has_steps |= has_doubts;
    k->has_doubts |= has_doubts;
    return has_doubts;
}

bool keyspace_ignores_baselines(const struct keyspace *k)
{
    return k->has_doubts;
}

enum err shard_write_steps(struct keyspace *k, struct shard *s, uint32_t number)
{
    if (!shard_cell(s, number)->open) return ERR_OK;
    const struct counter_edit edit = shard_begin_edit(s, number);
    if (edit.view.count == 0) return ERR_OK;
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    const bool has_doubts = view_doubt(k, edit.view, own);
    struct extras *x = view_find(edit.view, own)->entry.extras;
    const bool has_bases = x && x->bases.count > 0;
    enum err err = ERR_OK;
    if (has_bases) {
        struct writing w = { .k = k, .s = s, .number = number, .view = edit.view };
        err = list_write_steps(&w, &x->bases);
        mem_free(w.steps);
        k->has_steps |= x->bases.has_steps;
    }
    if (has_doubts || has_bases) shard_end_edit_unseen(s, number, &edit);
    return err;
}

/* --- reading --- */

static bool extras_have_steps(const struct extras *x)
{
    return x && (x->bases.has_steps || x->bases.has_parts);
}

static bool extras_read_steps(const struct keyspace *k, struct extras *x, const struct fork *fork)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    if (!extras_have_steps(x)) return false;
    base_list_read(&x->bases, k->replicas, own, fork);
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
    if (!k->has_steps || number == 0) return;
    const struct counter_edit edit = shard_begin_edit(s, number);
    bool has_read = extras_read_steps(k, edit.durable, fork);
    for (uint32_t i = 0; i < edit.view.count; i++)
        has_read |= extras_read_steps(k, edit.view.shares[i].entry.extras, fork);
    if (has_read) shard_end_edit(k, s, number, by, &edit);
}

static bool shard_has_steps(const struct shard *s, uint32_t number)
{
    struct counter_room room;
    const struct counter_view view = shard_view(s, number, &room);
    bool has_steps = extras_have_steps(shard_begin_edit(s, number).durable);
    for (uint32_t i = 0; i < view.count; i++) has_steps |= extras_have_steps(view.shares[i].entry.extras);
    return has_steps;
}

/* Another reading may bring the counter under a deadline. */
static enum err shard_read_again(struct keyspace *k, struct shard *s, uint32_t number, bool *ret_has_steps)
{
    static const struct fork none;
    if (!shard_has_steps(s, number)) return ERR_OK;
    enum err err = ends_reserve(keyspace_ends(k, s));
    if (err == ERR_OK) err = shard_expand(s, number);
    if (err != ERR_OK) return err;
    const struct reader_view by = keyspace_view(k, s);
    struct seen seen;
    shard_see(k, s, number, by, &seen);
    shard_read_steps(k, s, number, by, &none);
    shard_tell_joined(k, s, number, by, &seen, 0);
    *ret_has_steps |= shard_has_steps(s, number);
    shard_fold(k, s, number);
    return ERR_OK;
}

enum err keyspace_read_steps(struct keyspace *k)
{
    enum err err = ERR_OK;
    bool has_steps = false;
    k->has_doubts = false;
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
