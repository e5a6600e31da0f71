/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/gc/retire.h"

#include "crdt/reset.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/packing.h"

/* Records in the own entry what other entries already say: that it adds and assigns nothing. */
static enum err empty_own_entry(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by)
{
    struct own_change own;
    if (keyspace_writes_refused(k) != ERR_OK) return ERR_OK;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    err = entry_renew(own.entry, own.replica, own.pending_seq);
    if (err == ERR_OK) {
        struct assignment *assigned = &own.entry->extras->assigned;
        if (assigned->has_value) assignment_replace(assigned, (struct assignment){ .timestamp = assigned->timestamp });
        entry_zero(own.entry);
    }
    own.has_changed = err == ERR_OK;
    own.is_quiet = true;
    stripe_end_own(k, s, number, &own);
    return err;
}

static void report(const struct keyspace *k, const struct stripe *s, uint32_t number, struct counter_view view,
                   const struct retirement_scan *scan)
{
    struct counter_versions counter;
    struct entry images[BEFORE_IMAGES_MAX];
    struct name_buffer name;
    counter.name = cell_name(s, stripe_cell(s, number), &name);
    counter.count = 0;
    for (uint32_t i = 0; i < view.count; i++) {
        const struct replica_entry *writer = &view.entries[i];
        /* A reassignment would restore the before-image, which may need a removed baseline. */
        if (before_images_find(keyspace_before_images(k, s), number, writer->replica, UINT64_MAX, images) > 0) return;
        if (!retirement_covers(&scan->rules, writer)) continue;
        if (counter.count == COUNTER_VERSIONS_MAX) return;
        counter.versions[counter.count++] = (struct entry_version){ writer->replica, writer->entry.seq };
    }
    scan->found(scan->context, &counter);
}

static enum err examine(struct keyspace *k, struct stripe *s, uint32_t number, const struct retirement_scan *scan)
{
    const struct reader_view by = keyspace_view(k, s);
    struct read_result reading;
    stripe_read(k, s, number, by, &reading);
    if (reading.exists || stripe_is_pending(s, number)) return ERR_OK;
    if (number_is_packed(number) && !stripe_has_room_to_delete(s)) return ERR_OK; /* a later scan finds it */
    if (stripe_unpack(s, &number) != ERR_OK) return ERR_NOMEM;
    struct gc_room room;
    const struct gc_subject subject = stripe_gc_subject(s, number, by, &scan->rules.marks, &room);
    const enum retirement_verdict verdict = retirement_evaluate(&subject, atomic_load(&k->own), &scan->rules);
    if (verdict == RETIREMENT_DUE) report(k, s, number, subject.view, scan);
    return verdict == RETIREMENT_NEEDS_OWN_REWRITE ? empty_own_entry(k, s, number, by) : ERR_OK;
}

enum err keyspace_scan_retirable(struct keyspace *k, struct retirement_scan *scan)
{
    REQUIRE(!k->proposal.is_open);
    struct walk *walk = &scan->walk;
    struct stripe *s = &k->stripes[walk->stripe];
    enum err err = ERR_OK;
    spinlock_take(&s->lock);
    for (uint32_t i = 0; i < SLICE_ITEMS && stripe_next_address(s, walk->cell) > 0 && err == ERR_OK; i++) {
        walk->cell = stripe_next_address(s, walk->cell);
        const uint32_t number = stripe_locate(s, walk->cell);
        if (number > 0) err = examine(k, s, number, scan);
    }
    if (stripe_next_address(s, walk->cell) == 0) *walk = (struct walk){ .stripe = walk->stripe + 1 };
    spinlock_give(&s->lock);
    scan->is_done = walk->stripe == k->count;
    return err;
}
