/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge/provenance.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"

/* Recording */

/* A cell whose own entry gets provenance, and the items found so far. */
struct writing {
    const struct keyspace *k;
    struct stripe *s;
    uint32_t number;
    struct counter_view view;
    struct replica_baseline *found;
    uint32_t count, cap;
};

/* For one baseline. Without the observed version or a later one, the earlier versions are unknown. */
static enum err find_provenance(struct writing *w, const struct replica_baseline *item)
{
    const struct incarnation_history *history = replicas_history(w->k->replicas, item->replica);
    const struct replica_entry *writer = view_find(w->view, item->replica);
    struct entry versions[BEFORE_IMAGES_MAX];
    if (!writer || writer->entry.seq < item->baseline.seq ||
        !incarnations_have_provisional(history, 0, item->baseline.seq))
        return ERR_OK;
    if (mem_reserve(&w->found, &w->cap, w->count + PROVENANCE_ITEMS_MAX, sizeof *w->found) != ERR_OK) return ERR_NOMEM;
    const struct before_images *images = keyspace_before_images(w->k, w->s);
    const uint32_t count = before_images_find(images, w->number, item->replica, item->baseline.seq, versions);
    w->count += baseline_provenance(item, history, versions, count, w->found + w->count);
    return ERR_OK;
}

static enum err list_write_provenance(struct writing *w, struct baseline_list *list)
{
    enum err err = ERR_OK;
    w->count = 0;
    for (uint32_t i = 0; i < list->count && err == ERR_OK; i++) {
        if (baseline_list_lacks_provenance(list, i)) err = find_provenance(w, &list->items[i]);
    }
    return err == ERR_OK ? baseline_list_add(list, w->found, w->count) : err;
}

void keyspace_expect_finalization(struct keyspace *k, uint64_t finalized)
{
    if (finalized > k->finalizing) k->finalizing = finalized;
}

bool view_ignore_divergent(struct keyspace *k, struct counter_view view, uint32_t own)
{
    const struct incarnation_history *history = replicas_history(k->replicas, own);
    struct incarnation_history expected;
    if (k->finalizing > history->finalized) {
        expected = *history;
        incarnations_set_finalized(&expected, k->finalizing);
        history = &expected;
    }
    const uint64_t published = replicas_version(k->replicas, own)->known;
    bool has_ignored_baselines = false;
    for (uint32_t i = 0; i < view.count; i++) {
        struct extras *x = view.entries[i].entry.extras;
        if (x && view.entries[i].replica != own)
            has_ignored_baselines |= baseline_list_ignore_divergent(&x->baselines, own, history, published);
    }
    keyspace_note_provenance(k, has_ignored_baselines);
    k->has_ignored_baselines |= has_ignored_baselines;
    return has_ignored_baselines;
}

bool keyspace_ignores_baselines(const struct keyspace *k)
{
    return k->has_ignored_baselines;
}

enum err stripe_write_provenance(struct keyspace *k, struct stripe *s, uint32_t number)
{
    if (!stripe_cell(s, number)->pending) return ERR_OK;
    const struct counter_edit edit = stripe_begin_edit(s, number);
    if (edit.view.count == 0) return ERR_OK;
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    const bool has_ignored_baselines = view_ignore_divergent(k, edit.view, own);
    struct extras *x = view_find(edit.view, own)->entry.extras;
    const bool has_baselines = x && x->baselines.count > 0;
    enum err err = ERR_OK;
    if (has_baselines) {
        struct writing w = { .k = k, .s = s, .number = number, .view = edit.view };
        err = list_write_provenance(&w, &x->baselines);
        mem_free(w.found);
        keyspace_note_provenance(k, x->baselines.has_provenance);
    }
    if (has_ignored_baselines || has_baselines) stripe_end_invisible_edit(s, number);
    return err;
}

/* Resolving */

#define RESOLVE_COST 16u /* of a cell with provenance, in visits of other cells */

static bool extras_have_provenance(const struct extras *x)
{
    return x && (x->baselines.has_provenance || x->baselines.has_divergent);
}

static bool extras_resolve_provenance(const struct keyspace *k, struct extras *x, const struct divergence *divergence)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    if (!extras_have_provenance(x)) return false;
    baseline_list_resolve(&x->baselines, k->replicas, own, divergence);
    return true;
}

void entry_resolve_provenance(struct keyspace *k, const struct entry *entry)
{
    static const struct divergence none;
    keyspace_note_provenance(k, extras_resolve_provenance(k, entry->extras, &none));
}

void stripe_resolve_provenance(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                               const struct divergence *divergence)
{
    if (!k->has_provenance || number == 0) return;
    const struct counter_edit edit = stripe_begin_edit(s, number);
    bool has_resolved = extras_resolve_provenance(k, edit.durable, divergence);
    for (uint32_t i = 0; i < edit.view.count; i++)
        has_resolved |= extras_resolve_provenance(k, edit.view.entries[i].entry.extras, divergence);
    if (has_resolved) stripe_end_edit(s, number, by, &edit);
}

static bool stripe_has_provenance(const struct stripe *s, uint32_t number)
{
    if (!cell_may_have_baselines(stripe_cell(s, number))) return false;
    struct counter_room room;
    const struct counter_view view = stripe_view(s, number, &room);
    bool has_provenance = extras_have_provenance(stripe_begin_edit(s, number).durable);
    for (uint32_t i = 0; i < view.count; i++) has_provenance |= extras_have_provenance(view.entries[i].entry.extras);
    return has_provenance;
}

/* Resolving differently may make a TTL apply to the counter. */
static enum err stripe_resolve_again(struct keyspace *k, struct stripe *s, uint32_t number)
{
    static const struct divergence none;
    enum err err = expiry_index_reserve(keyspace_expiry_index(k, s));
    if (err == ERR_OK) err = stripe_expand(s, number);
    if (err != ERR_OK) return err;
    const struct reader_view by = keyspace_view(k, s);
    struct read_result reading;
    stripe_read(k, s, number, by, &reading);
    stripe_resolve_provenance(k, s, number, by, &none);
    stripe_notify_merged(k, s, number, by, &reading, 0);
    keyspace_note_provenance(k, stripe_has_provenance(s, number));
    stripe_serialize(s, number);
    return ERR_OK;
}

enum err keyspace_resolve_provenance(struct keyspace *k, struct provenance_pass *pass, uint64_t cells_max)
{
    enum err err = ERR_OK;
    if (!pass->is_running) {
        *pass = (struct provenance_pass){ .is_running = true };
        k->has_ignored_baselines = k->keeps_provenance = false;
    }
    while (pass->stripe < k->count && k->has_provenance) {
        if (cells_max == 0 || err != ERR_OK) return err;
        struct stripe *s = &k->stripes[pass->stripe];
        spinlock_take(&s->lock);
        const uint64_t end = lesser(s->cells.used, pass->visited + lesser(cells_max, SLICE_ITEMS));
        for (; pass->visited < end && cells_max > 0; pass->visited++) {
            const bool has_provenance = stripe_has_provenance(s, pass->visited + 1);
            cells_max -= lesser(cells_max, has_provenance ? RESOLVE_COST : 1);
            if (has_provenance) err = stripe_resolve_again(k, s, pass->visited + 1);
            if (err != ERR_OK) break;
        }
        if (pass->visited >= s->cells.used) *pass = (struct provenance_pass){ true, .stripe = pass->stripe + 1 };
        spinlock_give(&s->lock);
    }
    k->has_provenance = k->keeps_provenance;
    pass->is_running = false;
    return ERR_OK;
}
