/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/contents.h"

#include "crdt/held_value.h"
#include "crdt/legacy/legacy_ttl.h"

struct replica_entry *view_find(struct counter_view view, uint32_t replica)
{
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.entries[i].replica == replica) return &view.entries[i];
    }
    return NULL;
}

bool view_has_baselines(struct counter_view view)
{
    for (uint32_t i = 0; i < view.count; i++) {
        if (extras_have_baselines(view.entries[i].entry.extras)) return true;
    }
    return false;
}

bool view_has_ignored_baseline(struct counter_view view)
{
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.entries[i].entry.extras && view.entries[i].entry.extras->baselines.has_divergent) return true;
    }
    return false;
}

struct baseline view_part_baseline(struct counter_view view, uint32_t replica, generation_id g)
{
    struct baseline best = { 0 };
    for (const struct replica_entry *holder = view.entries; holder < view.entries + view.count; holder++) {
        const uint32_t count = holder->replica != replica ? extras_part_baselines_count(holder->entry.extras) : 0;
        for (uint32_t i = 0; i < count; i++) {
            const struct part_baseline *item = &holder->entry.extras->rare->baselines[i];
            if (item->replica != replica || item->generation != g || item->baseline.seq < best.seq) continue;
            /* Divergent histories can have two nets at one seq, and all nodes must choose the same. */
            if (item->baseline.seq > best.seq || item->baseline.net > best.net) best = item->baseline;
        }
    }
    return best;
}

static bool view_has_part_baselines(struct counter_view view)
{
    for (uint32_t i = 0; i < view.count && view.count > 1; i++) {
        if (extras_part_baselines_count(view.entries[i].entry.extras) > 0) return true;
    }
    return false;
}

generation_id entry_part_generation(struct counter_view view, uint32_t which, generation_id recorded)
{
    return recorded == GENERATION_UNRECORDED ? legacy_part_generation(view.entries, view.count, which) : recorded;
}

/* Iterating. The steps of an entry are its closed parts, its open part and its value. */

static uint32_t closed_count(const struct entry *entry)
{
    return entry->extras ? entry->extras->parts.count : 0;
}

static void enter_entry(struct contents *c, uint32_t which)
{
    c->entry_index = which;
    c->step = 0;
    if (which < c->view.count) c->baseline = entries_baseline(c->view.entries, c->view.count, which, &c->is_foreign);
}

/* A foreign baseline covers whole commits. The self baseline clears nothing here, since the owner removes the parts
 * that it covers. */
static bool is_cleared(const struct contents *c, uint64_t seq)
{
    return c->is_foreign && seq <= c->baseline.seq;
}

/* The net before the first increment of the part that no reset has observed. */
static int128 net_before(const struct contents *c, const struct entry *entry, uint32_t part)
{
    const struct part *previous = part > 0 ? &entry->extras->parts.items[part - 1] : NULL;
    if (previous && !is_cleared(c, previous->seq)) return previous->net;
    return c->baseline.seq > 0 ? c->baseline.net : 0;
}

/* Applies any part baseline that is at least as high as the entry's. False: it clears the whole part. */
__attribute__((noinline)) static bool apply_part_baseline(const struct contents *c, const struct part *part,
                                                          struct holding *holding)
{
    const struct replica_entry *writer = &c->view.entries[c->entry_index];
    struct contents narrowed = *c;
    narrowed.baseline = view_part_baseline(c->view, writer->replica, part->generation);
    narrowed.is_foreign = true;
    if (narrowed.baseline.seq == 0 || narrowed.baseline.seq < c->baseline.seq) return true;
    holding->amount = part->net - net_before(&narrowed, &writer->entry, holding->part);
    return !is_cleared(&narrowed, part->seq);
}

static inline bool take_part(const struct contents *c, uint32_t index, struct holding *ret_holding)
{
    const struct entry *entry = &c->view.entries[c->entry_index].entry;
    const bool is_open = index == closed_count(entry);
    if (is_open && !entry_has_open_part(entry)) return false;
    const struct extras *x = entry->extras;
    const struct part part =
        is_open ? (struct part){ entry->generation, x ? x->add_seq : entry->seq, entry->net, x && x->is_decimal }
                : x->parts.items[index];
    if (part.generation == GENERATION_DISCARDED || is_cleared(c, part.seq)) return false;
    *ret_holding = (struct holding){ .kind = is_open ? HOLDING_OPEN_PART : HOLDING_CLOSED_PART,
                                     .entry_index = c->entry_index,
                                     .part = index,
                                     .generation = entry_part_generation(c->view, c->entry_index, part.generation),
                                     .amount = part.net - net_before(c, entry, index),
                                     .is_decimal = part.is_decimal,
                                     .seq = part.seq };
    return !c->has_part_baselines || apply_part_baseline(c, &part, ret_holding);
}

static inline bool take_value(const struct contents *c, struct holding *ret_holding)
{
    const struct assignment *a = held_value_of(&c->view.entries[c->entry_index], c->latest_reset);
    if (!a) return false;
    *ret_holding = (struct holding){ .kind = HOLDING_VALUE, .entry_index = c->entry_index, .amount = a->value };
    ret_holding->generation = held_value_generation(c->view, a);
    return true;
}

struct contents contents_of(const struct replicas *replicas, struct counter_view view)
{
    struct contents c = { .view = view,
                          .latest_reset = entries_latest_reset(replicas, view.entries, view.count),
                          .has_part_baselines = view_has_part_baselines(view) };
    enter_entry(&c, 0);
    return c;
}

bool contents_next(struct contents *c, struct holding *ret_holding)
{
    while (c->entry_index < c->view.count) {
        const uint32_t step = c->step++;
        const bool is_part = step <= closed_count(&c->view.entries[c->entry_index].entry);
        const bool is_held = is_part ? take_part(c, step, ret_holding) : take_value(c, ret_holding);
        if (!is_part) enter_entry(c, c->entry_index + 1);
        if (is_held) return true;
    }
    return false;
}

struct contents contents_of_parts(struct counter_view view, uint32_t which)
{
    struct contents c = { .view = view, .has_part_baselines = view_has_part_baselines(view) };
    enter_entry(&c, which);
    return c;
}

bool contents_next_part(struct contents *c, struct holding *ret_holding)
{
    while (c->step <= closed_count(&c->view.entries[c->entry_index].entry)) {
        if (take_part(c, c->step++, ret_holding)) return true;
    }
    return false;
}

/* Evaluating */

struct lifetime counter_lifetime(const struct replicas *replicas, struct counter_view view, uint64_t wall_ms)
{
    struct lifetime l = { .holders = view.entries, .holders_count = view.count, .wall_ms = wall_ms, .now_ms = wall_ms };
    bool has_legacy = false, has_ttl = false;
    for (uint32_t i = 0; i < view.count; i++) {
        const struct extras *x = view.entries[i].entry.extras;
        lifetime_note_birth(&l, view.entries[i].entry.generation);
        if (!x) continue;
        lifetime_note_birth(&l, x->assigned.generation);
        lifetime_note_holder(&l, x);
        has_legacy |= extras_are_legacy(x);
        has_ttl |= x->ttls.current.timestamp > 0;
    }
    if (has_legacy) legacy_counter_ttls(replicas, &l);
    if (!has_legacy && !has_ttl && !l.has_deferred) l.holders_count = 0; /* so that no query has to search them */
    return l;
}

static bool value_precedes(const struct replicas *replicas, const struct replica_entry *a,
                           const struct replica_entry *b)
{
    return timestamp_is_later(replicas, (struct timestamp){ b->entry.extras->assigned.created, b->replica },
                              (struct timestamp){ a->entry.extras->assigned.created, a->replica });
}

__attribute__((noinline)) void amount_add(int128 *whole, int64_t *fraction, int128 more_whole, int128 more_fraction)
{
    const int128 sum = *fraction + more_fraction;
    const int128 carry = net_is_narrow(sum) ? (int64_t)sum / DECIMAL_ONE : sum / DECIMAL_ONE;
    *whole += more_whole + carry;
    *fraction = (int64_t)(sum - carry * DECIMAL_ONE);
    const int64_t borrow = *whole > 0 && *fraction < 0 ? 1 : *whole < 0 && *fraction > 0 ? -1 : 0;
    *whole -= borrow;
    *fraction += borrow * DECIMAL_ONE;
}

/* Rule (5). `decimals` is the sum of the decimal parts, which *e does not include yet. */
__attribute__((noinline)) static void evaluate_rich(struct evaluation *e, int128 decimals, bool has_increments)
{
    const struct value assigned = e->assigned ? assignment_value(e->assigned) : value_of_integer(0);
    decimal number = assigned.fraction;
    if (assigned.form == VALUE_TEXT && (!has_increments || value_number(&assigned, &number) != ERR_OK)) {
        e->value = 0;
        e->form = VALUE_TEXT;
        return;
    }
    amount_add(&e->value, &e->fraction, 0, decimals + number);
    e->form = e->fraction != 0 ? VALUE_DECIMAL : VALUE_INTEGER;
}

/* Flattened, with loops instead of the iterator, since every write but an increment ends here. */
__attribute__((flatten)) struct evaluation counter_evaluate_for(const struct replicas *replicas,
                                                                struct counter_view view, const struct lifetime *l,
                                                                uint32_t which)
{
    struct evaluation e = { 0 };
    const struct replica_entry *assigner = NULL;
    int128 decimals = 0;
    bool has_increments = false;
    struct contents c = { .view = view,
                          .latest_reset = entries_latest_reset(replicas, view.entries, view.count),
                          .has_part_baselines = view_has_part_baselines(view) };
    for (uint32_t i = 0; i < view.count; i++) {
        struct holding h;
        enter_entry(&c, i);
        for (uint32_t index = 0; index <= closed_count(&view.entries[i].entry); index++) {
            const uint64_t end_ms = take_part(&c, index, &h) ? survey_add(&e.survey, l, h.generation) : 0;
            if (end_ms <= l->now_ms) continue;
            if (h.kind == HOLDING_OPEN_PART && i == which) e.open_end_ms = end_ms;
            has_increments = true;
            if (h.is_decimal)
                decimals += h.amount;
            else
                e.value += h.amount;
        }
        if (!take_value(&c, &h) || survey_add(&e.survey, l, h.generation) <= l->now_ms) continue;
        if (!assigner || value_precedes(replicas, &view.entries[i], assigner)) assigner = &view.entries[i];
    }
    const struct assignment *a = e.assigned = assigner ? &assigner->entry.extras->assigned : NULL;
    if (a) e.value += a->value;
    if (decimals != 0 || (a && (a->text || a->fraction != 0))) evaluate_rich(&e, decimals, has_increments);
    return e;
}

struct contribution entry_contribution(struct counter_view view, uint32_t which, const struct lifetime *l)
{
    struct contribution sum = { 0 };
    struct contents c = contents_of_parts(view, which);
    for (struct holding h; contents_next_part(&c, &h);) {
        if (!lifetime_is_live(l, h.generation)) continue;
        if (h.is_decimal || sum.fraction != 0)
            amount_add(&sum.amount, &sum.fraction, h.is_decimal ? 0 : h.amount, h.is_decimal ? h.amount : 0);
        else
            sum.amount += h.amount;
        sum.exists = true;
    }
    return sum;
}
