/* SPDX-License-Identifier: Apache-2.0 */
/* Reassigning a replica's writes after its history has diverged. Two processes continued from the same state, so their
 * later writes need separate replica IDs. With before-images, any node can do that at any time, without coordination:
 * an entry (q, net) that was (p, old_net) at the divergence becomes (p, old_net) of the old replica and (q, net -
 * old_net) of the new one. Their sum is unchanged. */
#include "base/force.h"
#include "crdt/replicas.h"
#include "keyspace/merge/provenance.h"
#include "keyspace/replica.h"
#include "keyspace/store/packing.h"

struct reassignment {
    struct keyspace *k;
    uint32_t from, to;
    uint64_t divergence;
    bool is_own;
    bool has_later_entries; /* false: it only changes the own replica */
};

/* An entry divided at the divergence: its version at that point (seq 0: none), and the later versions, newest first,
 * with nets relative to it. */
struct parts {
    struct entry before;
    struct entry after[BEFORE_IMAGES_MAX + 1];
    uint32_t after_count;
    struct entry kept[BEFORE_IMAGES_MAX]; /* older than `before` */
    uint32_t kept_count;
};

/* Adds a baseline for the old replica, with its provenance, to a reassigned version's list. */
static enum err version_add_baseline(const struct reassignment *reassignment, const struct parts *p,
                                     struct baseline_list *baselines, struct baseline observed)
{
    const struct replica_baseline item = { .replica = reassignment->from, .baseline = observed };
    struct replica_baseline items[1 + PROVENANCE_ITEMS_MAX] = { item };
    struct entry versions[1 + BEFORE_IMAGES_MAX] = { p->before };
    memcpy(versions + 1, p->kept, p->kept_count * sizeof *versions);
    const struct incarnation_history *history = replicas_history(reassignment->k->replicas, reassignment->from);
    const uint32_t provenance_count = baseline_provenance(&item, history, versions, 1 + p->kept_count, items + 1);
    keyspace_note_provenance(reassignment->k, provenance_count > 0);
    return baseline_list_add(baselines, items, 1 + provenance_count);
}

/* Whether the value was assigned before the divergence. The old replica's entry keeps it then. A second copy could
 * bring it back after the other history has deleted it and collected the deletion. */
static bool is_value_of(const struct extras *before, const struct extras *x)
{
    return before && before->assigned.has_value && x->assigned.has_value &&
           before->assigned.created == x->assigned.created &&
           (x->assigned.created > 0 ? assignment_compare(&before->assigned, &x->assigned) == 0
                                    : timestamp_equal(before->assigned.timestamp, x->assigned.timestamp));
}

/* The parts up to the divergence stay with the old replica's entry. */
static void parts_rebase(struct part_list *parts, struct baseline before)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < parts->count; i++) {
        const struct part part = parts->items[i];
        if (part.seq > before.seq)
            parts->items[kept++] = (struct part){ part.generation, part.seq, part.net - before.net, part.is_decimal };
    }
    parts->count = kept;
}

/* Makes a version relative to the divergence, since the new replica's entry starts from 0. Increments from before that
 * point which the version had cleared now belong to another replica. They need a foreign baseline, unless the old
 * replica's entry clears them itself. */
static enum err version_rebase(const struct reassignment *reassignment, const struct parts *p, struct entry *version)
{
    struct extras *x = version->extras;
    const struct baseline before = { p->before.seq, p->before.net };
    version->net -= before.net;
    if (!x) return ERR_OK;
    const bool has_open_part = entry_has_open_part(version) && x->add_seq > before.seq;
    if (is_value_of(p->before.extras, x)) assignment_replace(&x->assigned, (struct assignment){ 0 });
    parts_rebase(&x->parts, before);
    baseline_list_normalize(&x->baselines, reassignment->to); /* baselines.h (4) */
    baseline_list_normalize(&x->legacy.observed, reassignment->to);
    if (x->add_seq <= before.seq) x->add_seq = 0;
    const struct baseline self = x->self_baseline;
    const bool is_since = self.seq > before.seq;
    const uint64_t recorded_seq = p->before.extras ? p->before.extras->self_baseline.seq : 0;
    x->self_baseline = is_since ? (struct baseline){ self.seq, self.net - before.net } : (struct baseline){ 0 };
    x->after = has_open_part && extras_have_boundary(x);
    const bool is_recorded = is_since ? before.seq == 0 : self.seq <= recorded_seq;
    return is_recorded ? ERR_OK : version_add_baseline(reassignment, p, &x->baselines, is_since ? before : self);
}

static enum err split_versions_of(const struct reassignment *reassignment, const struct before_images *store,
                                  uint32_t cell, const struct entry *entry, struct parts *p)
{
    struct entry versions[BEFORE_IMAGES_MAX + 1];
    versions[0] = *entry;
    uint32_t count = 1 + before_images_find(store, cell, reassignment->from, entry->seq, versions + 1);
    *p = (struct parts){ .before = { 0 } };
    for (uint32_t i = 0; i < count; i++) {
        struct entry copy = versions[i];
        enum err err = extras_copy(versions[i].extras, &copy.extras);
        if (err != ERR_OK) return err;
        entry_resolve_provenance(reassignment->k, &copy);
        if (copy.seq > reassignment->divergence)
            p->after[p->after_count++] = copy;
        else if (p->before.seq == 0)
            p->before = copy;
        else
            p->kept[p->kept_count++] = copy;
    }
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < p->after_count && err == ERR_OK; i++) err = version_rebase(reassignment, p, &p->after[i]);
    return err;
}

static void split_versions_release(struct parts *p)
{
    extras_free(p->before.extras);
    for (uint32_t i = 0; i < p->after_count; i++) extras_free(p->after[i].extras);
    for (uint32_t i = 0; i < p->kept_count; i++) extras_free(p->kept[i].extras);
}

/* The before-images for both replicas, prepared so that nothing can fail after the first change. */
struct image_rows {
    struct before_image rows[2 * BEFORE_IMAGES_MAX];
    uint32_t count;
};

/* Takes ownership of the versions' extras. */
static enum err rows_make(struct image_rows *rows, uint32_t cell, uint32_t replica, struct entry *versions,
                          uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        enum err err = before_image_make(cell, replica, &versions[i], &rows->rows[rows->count]);
        if (err != ERR_OK) return err;
        versions[i].extras = NULL;
        rows->count++;
    }
    return ERR_OK;
}

static enum err rows_of(const struct reassignment *reassignment, struct before_images *store, uint32_t cell,
                        struct parts *p, struct image_rows *rows)
{
    rows->count = 0;
    enum err err = rows_make(rows, cell, reassignment->from, p->kept, p->kept_count);
    if (err == ERR_OK && before_images_are_in_range(&p->after[0], p->after + 1, p->after_count - 1))
        err = rows_make(rows, cell, reassignment->to, p->after + 1, p->after_count - 1);
    if (err == ERR_OK && rows->count > 0) err = before_images_reserve(store, cell, rows->count);
    return err;
}

static void rows_put(const struct reassignment *reassignment, struct before_images *store, uint32_t cell,
                     struct image_rows *rows, bool is_newer)
{
    before_images_retain(store, cell, reassignment->from, NULL, 0);
    if (is_newer) before_images_retain(store, cell, reassignment->to, NULL, 0);
    for (uint32_t i = 0; i < rows->count; i++) {
        if (is_newer || rows->rows[i].replica == reassignment->from)
            before_images_add(store, &rows->rows[i]);
        else
            before_image_discard(&rows->rows[i]);
    }
    rows->count = 0;
}

static enum err cell_reassign(const struct reassignment *reassignment, struct stripe *s, uint32_t number,
                              struct cell *c, const struct entry *entry)
{
    struct before_images *store = keyspace_before_images(reassignment->k, s);
    struct counter_room room;
    const struct entry existing = cell_entry(s, c, reassignment->to, &room);
    const struct entry_mark from_old = entry_mark_of(entry), to_old = entry_mark_of(&existing);
    struct parts p;
    struct image_rows rows = { .count = 0 };
    enum err err = split_versions_of(reassignment, store, number, entry, &p);
    if (err == ERR_OK) err = rows_of(reassignment, store, number, &p, &rows);
    const struct entry_mark from_new = entry_mark_of(&p.before), to_new = entry_mark_of(&p.after[0]);
    if (err == ERR_OK)
        err = stripe_reassign_entry(reassignment->k, s, number, reassignment->from, &p.before, reassignment->to,
                                    &p.after[0]);
    if (err == ERR_OK) {
        const bool is_newer = to_old.seq < to_new.seq;
        rows_put(reassignment, store, number, &rows, is_newer);
        stripe_note_entry(reassignment->k, reassignment->from, from_old, from_new);
        if (is_newer) stripe_note_entry(reassignment->k, reassignment->to, to_old, to_new);
    }
    for (uint32_t i = 0; i < rows.count; i++) before_image_discard(&rows.rows[i]);
    split_versions_release(&p);
    return err;
}

/* Records and resolves the provenance of all baselines, before the entry that they observed is reassigned. */
static enum err reassign_baselines(const struct reassignment *reassignment, struct stripe *s, uint32_t number)
{
    enum err err = stripe_write_provenance(reassignment->k, s, number);
    if (err == ERR_OK && reassignment->k->has_provenance)
        err = expiry_index_reserve(keyspace_expiry_index(reassignment->k, s));
    if (err == ERR_OK && reassignment->k->has_provenance) err = stripe_expand(s, number);
    const struct divergence divergence = { reassignment->from, reassignment->divergence };
    if (err == ERR_OK)
        stripe_resolve_provenance(reassignment->k, s, number, keyspace_view(reassignment->k, s), &divergence);
    return err;
}

static enum err stripe_reassign_cell(const struct reassignment *reassignment, struct stripe *s, uint32_t number)
{
    struct cell *c = stripe_cell(s, number);
    REQUIRE(!reassignment->is_own || !c->pending);
    enum err err = reassign_baselines(reassignment, s, number);
    if (err != ERR_OK) return err;
    if (reassignment->is_own) stripe_disown(s, c);
    struct counter_room room;
    const struct entry entry = cell_entry(s, c, reassignment->from, &room);
    if (entry.seq > reassignment->divergence) err = cell_reassign(reassignment, s, number, c, &entry);
    if (err == ERR_OK) stripe_serialize(s, number);
    return err;
}

/* False if the cell alone shows that its entries stay as they are. Decoding them takes many times as long. */
static bool may_change(const struct reassignment *reassignment, const struct cell *c)
{
    return reassignment->has_later_entries || (reassignment->k->has_provenance && cell_may_have_baselines(c));
}

static enum err stripe_reassign_counter(const struct reassignment *reassignment, struct stripe *s, uint32_t number)
{
    struct keyspace *k = reassignment->k;
    if (number_is_packed(number)) { /* it has no baselines */
        struct counter_room room;
        if (stripe_entry(s, number, reassignment->from, &room).seq <= reassignment->divergence) return ERR_OK;
        if (stripe_unpack(s, &number) != ERR_OK) return ERR_NOMEM;
    }
    struct cell *c = stripe_cell(s, number);
    if (!may_change(reassignment, c)) {
        if (reassignment->is_own) stripe_disown(s, c);
        return ERR_OK;
    }
    const struct reader_view by = keyspace_view(k, s);
    struct read_result reading;
    stripe_read(k, s, number, by, &reading);
    WORK(REASSIGN, 1);
    const enum err err = stripe_reassign_cell(reassignment, s, number);
    stripe_notify_merged(k, s, number, by, &reading, 0); /* baselines may now resolve differently */
    stripe_pack_due(s, 1);
    return err;
}

/* *address is that of the last counter visited, and 0 at the end of the stripe. */
static enum err stripe_reassign_slice(const struct reassignment *reassignment, struct stripe *s, uint32_t *address)
{
    enum err err = ERR_OK;
    for (uint32_t n = 0; n < SLICE_ITEMS && err == ERR_OK && (*address = stripe_next_address(s, *address)) > 0; n++) {
        const uint32_t number = stripe_locate(s, *address);
        if (number > 0 && (reassignment->has_later_entries || !number_is_packed(number)))
            err = stripe_reassign_counter(reassignment, s, number);
    }
    return err;
}

static enum err reassign_all(struct reassignment reassignment)
{
    struct keyspace *k = reassignment.k;
    reassignment.is_own = atomic_load_explicit(&k->own, memory_order_relaxed) == reassignment.from;
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < k->count && err == ERR_OK; i++) {
        struct stripe *s = &k->stripes[i];
        uint32_t address = 0;
        do {
            spinlock_take(&s->lock);
            err = stripe_reassign_slice(&reassignment, s, &address);
            spinlock_give(&s->lock);
        } while (err == ERR_OK && address > 0);
    }
    return err;
}

enum err keyspace_reassign(struct keyspace *k, uint32_t replica, uint64_t divergence, uint32_t to)
{
    return reassign_all((struct reassignment){
        .k = k, .from = replica, .to = to, .divergence = divergence, .has_later_entries = true });
}

enum err keyspace_disown(struct keyspace *k, uint64_t last_seq)
{
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    return reassign_all((struct reassignment){ .k = k, .from = own, .divergence = last_seq });
}

static uint64_t entry_seq(const void *stripe, uint32_t cell, uint32_t replica)
{
    const struct stripe *s = stripe;
    struct counter_room room;
    return cell_entry(s, stripe_cell(s, cell), replica, &room).seq;
}

void keyspace_prune_before_images(struct keyspace *k, uint32_t replica)
{
    const struct incarnation_history *history = replicas_history(k->replicas, replica);
    for (uint32_t i = 0; i < k->count; i++) {
        struct stripe *s = &k->stripes[i];
        uint32_t part = 0;
        for (bool has_more = true; has_more;) {
            spinlock_take(&s->lock);
            has_more = before_images_prune(keyspace_before_images(k, s), &part, replica, history, entry_seq, s);
            spinlock_give(&s->lock);
        }
    }
}
