/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/reset.h"

#include "base/alloc.h"
#include "crdt/replicas.h"

enum err entry_add(struct entry *own, uint64_t pending_seq, int128 delta)
{
    REQUIRE(pending_seq >= own->seq);
    int128 net = own->net + delta;
    if (net > NET_MAX || net < -NET_MAX) return ERR_RANGE;
    own->net = net;
    own->seq = pending_seq;
    if (own->extras) {
        own->extras->add_seq = pending_seq;
        own->extras->after = extras_have_boundary(own->extras);
    }
    return ERR_OK;
}

enum err entry_renew(struct entry *own, uint32_t own_replica, uint64_t pending_seq)
{
    REQUIRE(pending_seq >= own->seq);
    if (own->extras) {
        baseline_list_apply_reassignments(&own->extras->baselines, own_replica);
    } else {
        struct extras *extras = mem_alloc(sizeof *extras);
        if (!extras) return ERR_NOMEM;
        *extras = (struct extras){ .add_seq = own->seq };
        own->extras = extras;
    }
    own->seq = pending_seq;
    return ERR_OK;
}

/* A change in several steps works on a renewed copy, so that a failure at any step changes nothing. */
static enum err draft_begin(const struct entry *own, uint32_t own_replica, uint64_t pending_seq,
                            struct entry *ret_draft)
{
    *ret_draft = *own;
    ret_draft->extras = NULL;
    const enum err err = extras_copy(own->extras, &ret_draft->extras);
    return err == ERR_OK ? entry_renew(ret_draft, own_replica, pending_seq) : err;
}

/* Keeps the draft if err is ERR_OK. Returns err. */
static enum err draft_end(struct entry *own, struct entry *draft, enum err err)
{
    extras_free(err == ERR_OK ? own->extras : draft->extras);
    if (err == ERR_OK) *own = *draft;
    return err;
}

/* Parts */

static void parts_remove(struct part_list *parts, uint32_t from, uint32_t count)
{
    if (count == 0) return;
    parts->count -= count;
    memmove(parts->items + from, parts->items + from + count, (parts->count - from) * sizeof *parts->items);
    if (parts->count > 0) return;
    mem_free(parts->items);
    parts->items = NULL;
}

static enum err close_open_part(struct entry *own)
{
    struct extras *x = own->extras;
    struct part *items = mem_resize(x->parts.items, (x->parts.count + 1) * sizeof *items);
    if (!items) return ERR_NOMEM;
    items[x->parts.count] = (struct part){ own->generation, x->add_seq, own->net, x->is_decimal };
    x->parts = (struct part_list){ items, x->parts.count + 1 };
    x->after = false;
    return ERR_OK;
}

static bool has_ended(const struct lifetime *l, const struct part *part)
{
    return part->generation >= GENERATION_LEGACY_FIRST && !lifetime_is_live(l, part->generation);
}

/* Merges the newest pair, because an absent member can have extended only the generations from before it left. */
static void merge_ended_pair(struct part_list *parts, const struct lifetime *l)
{
    for (uint32_t i = parts->count - 1; i > 0; i--) {
        if (!has_ended(l, &parts->items[i - 1]) || !has_ended(l, &parts->items[i])) continue;
        if (parts->items[i - 1].is_decimal != parts->items[i].is_decimal) continue;
        parts->items[i].generation = parts->items[i - 1].generation;
        parts_remove(parts, i - 1, 1);
        return;
    }
}

enum err entry_enter(struct counter_view view, uint64_t pending_seq, generation_id g, const struct lifetime *l)
{
    struct entry *own = &view.entries[view.count - 1].entry;
    const bool has_open_part = entry_has_open_part(own);
    /* The generation of any other unrecorded part can change with a peer's entry, so it takes no new increments. */
    const bool stays_unrecorded = has_open_part && g == GENERATION_LEGACY_PERSISTENT;
    if (own->generation == g || (stays_unrecorded && entry_open_generation(view, view.count - 1) == g)) return ERR_OK;
    if (has_open_part) {
        struct entry draft;
        enum err err = draft_begin(own, view.entries[view.count - 1].replica, pending_seq, &draft);
        if (err == ERR_OK) err = close_open_part(&draft);
        if (draft_end(own, &draft, err) != ERR_OK) return err;
        if (own->extras->parts.count > CLOSED_PARTS_GOAL) merge_ended_pair(&own->extras->parts, l);
    }
    own->generation = g;
    return ERR_OK;
}

enum err entry_enter_decimal(struct counter_view view, uint64_t pending_seq, generation_id g, const struct lifetime *l)
{
    struct entry draft, *own = &view.entries[view.count - 1].entry;
    if (own->extras && own->extras->is_decimal) return entry_enter(view, pending_seq, g, l);
    enum err err = draft_begin(own, view.entries[view.count - 1].replica, pending_seq, &draft);
    if (err == ERR_OK && entry_has_open_part(own)) err = close_open_part(&draft);
    if (draft_end(own, &draft, err) != ERR_OK) return err;
    own->extras->is_decimal = true;
    own->generation = g;
    return ERR_OK;
}

/* Merges adjacent discarded parts, and turns a leading one into the self baseline. */
static void parts_compact(struct extras *x)
{
    struct part_list *parts = &x->parts;
    for (uint32_t i = parts->count; i-- > 1;) {
        const struct part *pair = &parts->items[i - 1];
        if (pair[0].generation == GENERATION_DISCARDED && pair[1].generation == GENERATION_DISCARDED)
            parts_remove(parts, i - 1, 1);
    }
    if (parts->count == 0 || parts->items[0].generation != GENERATION_DISCARDED) return;
    x->self_baseline.net = parts->items[0].net;
    if (parts->items[0].seq > x->self_baseline.seq) x->self_baseline.seq = parts->items[0].seq;
    parts_remove(parts, 0, 1);
}

enum err entry_discard(struct counter_view view, struct entry *own, generation_filter *selects, const void *context)
{
    const uint32_t which = view.count - 1;
    struct extras *x = own->extras;
    const bool discards_open = entry_has_open_part(own) && selects(context, entry_open_generation(view, which));
    if (discards_open && close_open_part(own) != ERR_OK) return ERR_NOMEM;
    if (discards_open)
        x->parts.items[x->parts.count - 1] =
            (struct part){ .generation = GENERATION_DISCARDED, .seq = own->seq, .net = own->net };
    for (uint32_t i = 0; i < x->parts.count; i++) {
        struct part *part = &x->parts.items[i];
        if (part->generation == GENERATION_DISCARDED) continue;
        if (selects(context, entry_part_generation(view, which, part->generation)))
            part->generation = GENERATION_DISCARDED;
    }
    parts_compact(x);
    return ERR_OK;
}

/* Resets */

/* Raises the baselines to the current versions of `others`, and keeps those for other replicas. */
static enum err baselines_observe(struct baseline_list *baselines, const struct replica_entry *others, uint32_t count)
{
    struct baseline_list observed = { .items = mem_alloc(count * sizeof *observed.items) };
    if (!observed.items) return ERR_NOMEM;
    for (uint32_t i = 0; i < count; i++) {
        const struct entry *entry = &others[i].entry;
        if (entry->seq == 0) continue;
        observed.items[observed.count++] =
            (struct replica_baseline){ .replica = others[i].replica, .baseline = { entry->seq, entry->net } };
    }
    baseline_list_sort(&observed);
    enum err err = baseline_list_raise(baselines, &observed);
    mem_free(observed.items);
    return err;
}

static void clear_increments(struct entry *own)
{
    struct extras *x = own->extras;
    parts_remove(&x->parts, 0, x->parts.count);
    x->self_baseline = (struct baseline){ own->seq, own->net };
    x->after = x->is_decimal = false;
}

void entry_zero(struct entry *own)
{
    own->net = 0;
    own->generation = own->extras->assigned.generation;
    clear_increments(own);
}

enum err entry_observe_reset(struct entry *own, uint32_t own_replica, uint64_t pending_seq,
                             const struct replica_entry *others, uint32_t count, const struct assignment *assigned)
{
    struct entry draft;
    enum err err =
        count == 0 ? entry_renew(own, own_replica, pending_seq) : draft_begin(own, own_replica, pending_seq, &draft);
    if (count > 0)
        err = draft_end(own, &draft, err == ERR_OK ? baselines_observe(&draft.extras->baselines, others, count) : err);
    if (err != ERR_OK) return err;
    clear_increments(own);
    assignment_replace(&own->extras->assigned, *assigned);
    own->generation = assigned->generation; /* the next increment most likely joins it */
    return ERR_OK;
}

/* Drains */

bool entry_is_former(const struct replicas *replicas, const struct replica_entry *writer)
{
    const uint64_t seq = writer->entry.seq;
    return seq > 0 &&
           (seq <= replicas_former_to(replicas, writer->replica) || replicas_is_inherited(replicas, writer->replica));
}

struct contribution entries_local(const struct replicas *replicas, struct counter_view view, uint32_t own,
                                  const struct lifetime *l)
{
    struct contribution sum = { 0 };
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.entries[i].replica != own && !entry_is_former(replicas, &view.entries[i])) continue;
        const struct contribution one = entry_contribution(view, i, l);
        amount_add(&sum.amount, &sum.fraction, one.amount, one.fraction);
        sum.exists |= one.exists;
    }
    return sum;
}

static bool selects_live(const void *lifetime, generation_id g)
{
    return lifetime_is_live(lifetime, g);
}

static bool has_only_ended_parts(struct counter_view view, uint32_t which, const struct lifetime *l)
{
    return !entry_contribution(view, which, l).exists &&
           entry_contribution(view, which, &(struct lifetime){ 0 }).exists;
}

enum err entries_drain(const struct replicas *replicas, struct counter_view view, uint64_t pending_seq,
                       const struct lifetime *l)
{
    struct entry draft, *own = &view.entries[view.count - 1].entry;
    enum err err = draft_begin(own, view.entries[view.count - 1].replica, pending_seq, &draft);
    for (uint32_t i = 0; i + 1 < view.count && err == ERR_OK; i++) {
        if (entry_is_former(replicas, &view.entries[i]) && !has_only_ended_parts(view, i, l))
            err = baselines_observe(&draft.extras->baselines, &view.entries[i], 1);
    }
    if (err == ERR_OK) err = entry_discard(view, &draft, selects_live, l);
    return draft_end(own, &draft, err);
}

/* Adopting a foreign baseline */

static bool open_part_survives(const struct entry *own, struct baseline baseline)
{
    return entry_has_open_part(own) && own->extras->add_seq > baseline.seq;
}

bool entry_covers(const struct entry *own, struct baseline baseline)
{
    const struct extras *x = own->extras;
    if (!x || x->self_baseline.seq < baseline.seq) return false;
    if (x->self_baseline.seq > baseline.seq) return true;
    if (x->parts.count > 0 && x->parts.items[0].seq <= baseline.seq) return false;
    return x->self_baseline.net == baseline.net && x->after == open_part_survives(own, baseline);
}

void entry_adopt_baseline(struct entry *own, struct baseline baseline)
{
    struct extras *x = own->extras;
    uint32_t cleared = 0;
    while (cleared < x->parts.count && x->parts.items[cleared].seq <= baseline.seq) cleared++;
    x->after = open_part_survives(own, baseline);
    x->self_baseline = baseline;
    parts_remove(&x->parts, 0, cleared);
    parts_compact(x);
}

enum err entry_adopt_foreign_baseline(struct entry *own, uint64_t pending_seq, uint32_t own_replica,
                                      const struct replica_entry *others, uint32_t count)
{
    const struct baseline baseline =
        entries_foreign_baseline(others, count, &(struct replica_entry){ own_replica, *own });
    /* No peer can have observed a version at or above pending_seq. */
    if (baseline.seq == 0 || baseline.seq >= pending_seq || entry_covers(own, baseline)) return ERR_OK;
    const enum err err = entry_renew(own, own_replica, pending_seq);
    if (err == ERR_OK) entry_adopt_baseline(own, baseline);
    return err;
}

/* Committing */

bool entry_needs_extras(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return x && (x->add_seq != entry->seq || extras_have_boundary(x) || extras_have_assignment(x) ||
                 extras_have_ttl(x) || x->baselines.count > 0 || x->is_decimal || x->rare);
}

void entry_assign_seq(struct entry *own, uint64_t pending_seq, uint64_t seq)
{
    REQUIRE(own->seq == pending_seq);
    REQUIRE(seq >= pending_seq);
    own->seq = seq;
    struct extras *x = own->extras;
    if (!x) return;
    if (x->add_seq == pending_seq) x->add_seq = seq;
    if (x->self_baseline.seq == pending_seq) x->self_baseline.seq = seq;
    for (uint32_t i = 0; i < x->parts.count; i++) {
        if (x->parts.items[i].seq == pending_seq) x->parts.items[i].seq = seq;
    }
}

void entry_seal(struct entry *own, uint64_t pending_seq, uint64_t seq)
{
    entry_assign_seq(own, pending_seq, seq);
    if (entry_needs_extras(own)) return;
    extras_free(own->extras);
    own->extras = NULL;
}
