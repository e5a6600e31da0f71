/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/part_baselines.h"

#include "base/alloc.h"
#include "crdt/reset.h"

/* Writing */

/* Clears the live parts of another replica's entry. */
static enum err observe_live_parts(struct extras *own, struct counter_view view, uint32_t which,
                                   const struct lifetime *l, bool may_narrow)
{
    const struct replica_entry *writer = &view.entries[which];
    const struct baseline version = { writer->entry.seq, writer->entry.net };
    bool has_live_part = false, has_ended_part = false;
    struct contents contents = contents_of_parts(view, which);
    for (struct holding h; contents_next_part(&contents, &h);) {
        const bool is_live = lifetime_is_live(l, h.generation);
        has_live_part |= is_live;
        has_ended_part |= !is_live;
        may_narrow &= !is_live || !generation_is_legacy(h.generation); /* the entry may not record it */
    }
    if (!has_live_part) return ERR_OK;
    if (!has_ended_part || !may_narrow) {
        struct replica_baseline item = { .replica = writer->replica, .baseline = version };
        return baseline_list_raise(&own->baselines, &(struct baseline_list){ &item, .count = 1 });
    }
    enum err err = ERR_OK;
    contents = contents_of_parts(view, which);
    for (struct holding h; err == ERR_OK && contents_next_part(&contents, &h);) {
        if (lifetime_is_live(l, h.generation))
            err = extras_raise_part_baseline(own, (struct part_baseline){ writer->replica, h.generation, version });
    }
    return err;
}

static bool has_only_ended_values(const struct replicas *replicas, struct counter_view view, const struct lifetime *l)
{
    bool has_value = false;
    struct contents contents = contents_of(replicas, view);
    for (struct holding h; contents_next(&contents, &h);) {
        if (h.kind == HOLDING_VALUE && lifetime_is_live(l, h.generation)) return false;
        has_value |= h.kind == HOLDING_VALUE;
    }
    return has_value;
}

static bool selects_live(const void *lifetime, generation_id g)
{
    return lifetime_is_live(lifetime, g);
}

enum err entries_reset_live(const struct replicas *replicas, struct counter_view view, uint64_t pending_seq,
                            const struct lifetime *l, const struct assignment *assigned, bool may_narrow)
{
    struct replica_entry *own = &view.entries[view.count - 1];
    struct entry draft = own->entry;
    if (extras_copy(own->entry.extras, &draft.extras) != ERR_OK) return ERR_NOMEM;
    enum err err = entry_renew(&draft, own->replica, pending_seq);
    for (uint32_t i = 0; i + 1 < view.count && err == ERR_OK; i++)
        err = observe_live_parts(draft.extras, view, i, l, may_narrow);
    if (err == ERR_OK) err = entry_discard(view, &draft, selects_live, l);
    if (err != ERR_OK) {
        extras_free(draft.extras);
        return err;
    }
    if (assigned->has_value || !has_only_ended_values(replicas, view, l))
        assignment_replace(&draft.extras->assigned, *assigned);
    if (assigned->has_value && !entry_has_open_part(&draft)) draft.generation = assigned->generation;
    extras_free(own->entry.extras);
    own->entry = draft;
    return ERR_OK;
}

/* Recording */

/* The closed parts and the open one. */
static uint32_t parts_count(const struct entry *entry)
{
    return (entry->extras ? entry->extras->parts.count : 0) + entry_has_open_part(entry);
}

static struct part part_at(const struct entry *entry, uint32_t index)
{
    const struct extras *x = entry->extras;
    if (x && index < x->parts.count) return x->parts.items[index];
    return (struct part){ entry->generation, x ? x->add_seq : entry->seq, entry->net, x && x->is_decimal };
}

/* Whether the baseline, which is for the part's generation, clears some of it. */
static bool clears_some(const struct entry *entry, uint32_t index, struct baseline baseline)
{
    struct baseline start = entry->extras ? entry->extras->self_baseline : (struct baseline){ 0 };
    if (baseline.seq == 0 || baseline.seq < start.seq) return false;
    if (index > 0) start = (struct baseline){ part_at(entry, index - 1).seq, part_at(entry, index - 1).net };
    return part_at(entry, index).seq <= baseline.seq || (start.seq <= baseline.seq && start.net != baseline.net);
}

bool entry_records_part_baseline(const struct entry *target, generation_id g, struct baseline baseline)
{
    for (uint32_t i = 0; i < parts_count(target); i++) {
        if (part_at(target, i).generation == g && clears_some(target, i, baseline)) return false;
    }
    return true;
}

static struct baseline baseline_of_part(struct counter_view view, const struct replica_entry *writer, uint32_t index)
{
    return view_part_baseline(view, writer->replica, part_at(&writer->entry, index).generation);
}

bool entry_records_part_baselines(struct counter_view view, const struct replica_entry *writer)
{
    for (uint32_t i = 0; i < parts_count(&writer->entry); i++) {
        if (clears_some(&writer->entry, i, baseline_of_part(view, writer, i))) return false;
    }
    return true;
}

/* Makes the beginning of a part, up to that version, a discarded part of its own. */
static enum err split_part(struct entry *own, uint32_t index, struct baseline version)
{
    struct part_list *parts = &own->extras->parts;
    const bool has_open_part = entry_has_open_part(own);
    struct part *items = mem_resize(parts->items, (parts->count + 1) * sizeof *items);
    if (!items) return ERR_NOMEM;
    memmove(items + index + 1, items + index, (parts->count - index) * sizeof *items);
    items[index] = (struct part){ .generation = GENERATION_DISCARDED, .seq = version.seq, .net = version.net };
    *parts = (struct part_list){ items, parts->count + 1 };
    own->extras->after = has_open_part;
    return ERR_OK;
}

static bool selects_one(const void *generation, generation_id g)
{
    return g == *(const generation_id *)generation;
}

enum err entry_adopt_part_baselines(struct counter_view view)
{
    struct replica_entry *writer = &view.entries[view.count - 1];
    struct entry *own = &writer->entry;
    if (entry_records_part_baselines(view, writer)) return ERR_OK;
    generation_id cleared = GENERATION_DISCARDED; /* that of the open part, which is the last of its generation */
    for (uint32_t i = 0; i < parts_count(own); i++) {
        const struct baseline baseline = baseline_of_part(view, writer, i);
        if (!clears_some(own, i, baseline)) continue;
        if (part_at(own, i).seq > baseline.seq) {
            if (split_part(own, i, baseline) != ERR_OK) return ERR_NOMEM;
        } else if (i < own->extras->parts.count) {
            own->extras->parts.items[i].generation = GENERATION_DISCARDED;
        } else {
            cleared = own->generation;
        }
    }
    return entry_discard(view, own, selects_one, &cleared); /* also merges the discarded parts */
}
