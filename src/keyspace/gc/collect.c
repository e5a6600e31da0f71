/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/gc/collect.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/replicas.h"
#include "keyspace/merge/provenance.h"
#include "keyspace/store/collection.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/table.h"

bool keyspace_has_garbage(const struct keyspace *k)
{
    return atomic_load_explicit(&k->has_garbage, memory_order_relaxed);
}

/* Dropping */

static void note_dropped(struct keyspace *k, const struct stripe *s, uint32_t number,
                         const struct replica_entry *writer)
{
    const bool is_own = writer->replica == atomic_load_explicit(&k->own, memory_order_relaxed);
    if (writer->entry.seq == 0) return;
    if (is_own && writer->entry.seq > keyspace_dropped_seq(k))
        atomic_store_explicit(&k->dropped_seq, writer->entry.seq, memory_order_relaxed);
    stripe_note_entry(k, writer->replica, entry_mark_of(&writer->entry), (struct entry_mark){ 0 });
    replicas_raise_gc_horizon(k->replicas, writer->replica, writer->entry.seq);
    before_images_retain(keyspace_before_images(k, s), number, writer->replica, NULL, 0);
}

/* Drops other replicas' tombstones from a counter that stays. Returns how many have to wait. */
static uint32_t drop_tombstones(struct keyspace *k, struct stripe *s, uint32_t number, uint32_t own,
                                struct reader_view by, const struct gc_pass *pass)
{
    struct counter_edit edit = stripe_begin_edit(s, number);
    const uint32_t count = edit.view.count;
    uint32_t waiting = 0;
    for (uint32_t i = edit.view.count; i-- > 0;) {
        const struct replica_entry writer = edit.view.entries[i];
        if (writer.replica == own || !entry_is_tombstone(&writer.entry)) continue;
        const bool is_dropped = pass->may_drop && gc_may_drop_entry(edit.view, i, own, &pass->marks);
        waiting += !is_dropped;
        if (!is_dropped) continue;
        note_dropped(k, s, number, &writer);
        stripe_edit_remove(s, number, &edit, writer.replica);
        extras_free(writer.entry.extras);
    }
    if (edit.view.count < count) stripe_end_edit(s, number, by, &edit);
    return waiting;
}

/* False: the hash table cannot erase it yet. */
static bool drop_counter(struct keyspace *k, struct stripe *s, uint32_t number, void **ret_retired)
{
    if (!table_erase(s, stripe_cell_hash(s, stripe_cell(s, number)), number, ret_retired)) return false;
    struct counter_room room;
    const struct counter_view view = stripe_view(s, number, &room);
    REQUIRE(gc_has_only_tombstones(view.entries, view.count));
    for (uint32_t i = 0; i < view.count; i++) note_dropped(k, s, number, &view.entries[i]);
    stripe_free_counter(k, s, number);
    return true;
}

/* Visiting a counter */

enum outcome { OUTCOME_DONE, OUTCOME_WAITS, OUTCOME_PARKED, OUTCOME_DROPPED, OUTCOME_AGAIN };

static enum err rewrite_own(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                            struct gc_subject *subject, struct gc_room *room, const struct gc_plan *plan)
{
    struct own_change own;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    gc_subject_move(subject, room, own.view);
    err = gc_rewrite(subject, plan, own.pending_seq);
    own.has_changed = own.entry->seq == own.pending_seq;
    own.is_quiet = true; /* nothing else was pending */
    stripe_end_own(k, s, number, &own);
    return err;
}

static enum err verify_baselines(struct keyspace *k, struct stripe *s, uint32_t number, uint32_t own)
{
    const struct counter_edit edit = stripe_begin_edit(s, number);
    const enum err err = expiry_index_reserve(keyspace_expiry_index(k, s));
    if (err == ERR_OK && view_ignore_divergent(k, edit.view, own))
        stripe_end_edit(s, number, keyspace_view(k, s), &edit);
    return err;
}

/* Whether the own entry had a SET, DEL or TTL before a provisional incarnation. A reassignment would restore that, so
 * whatever ended it must stay, and later writes must get a later timestamp. */
static bool may_be_reverted(const struct keyspace *k, const struct stripe *s, uint32_t number,
                            const struct replica_entry *own)
{
    struct entry versions[BEFORE_IMAGES_MAX + 1];
    uint32_t count = before_images_find(keyspace_before_images(k, s), number, own->replica, UINT64_MAX, versions);
    /* If the current version predates such an incarnation, the next commit makes it a before-image. */
    if (incarnations_have_provisional(replicas_history(k->replicas, own->replica), own->entry.seq, UINT64_MAX))
        versions[count++] = own->entry;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = versions[i].extras;
        if (extras_have_assignment(x) || extras_have_ttl(x)) return true;
    }
    return false;
}

/* The excused member may add chunks to that generation, which only this DEL can clear (hyperloglog/sketch.h). */
static bool is_chunk_from_before(const struct cell *c, uint64_t contact_ms)
{
    if (!cell_is_member(c)) return false;
    const struct key_type_row *row = &key_types[key_type_of_member(cell_name_kind(c))];
    return row->member_generation && generation_born(row->member_generation(cell_stored_bytes(c))) / 1000 < contact_ms;
}

/* Whether other replicas have a baseline to verify or a tombstone to drop. */
static bool view_needs_edit(struct counter_view view, uint32_t own)
{
    for (uint32_t i = 0; i < view.count; i++) {
        const struct entry *entry = &view.entries[i].entry;
        if (view.entries[i].replica == own || !entry->extras) continue;
        if (entry->extras->baselines.count > 0 || entry_is_tombstone(entry)) return true;
    }
    return false;
}

static enum err visit(struct keyspace *k, struct stripe *s, uint32_t number, struct gc_pass *pass,
                      enum outcome *ret_outcome, void **ret_retired)
{
    struct cell *c = stripe_cell(s, number);
    const struct reader_view by = keyspace_view(k, s);
    struct read_result reading;
    *ret_outcome = OUTCOME_WAITS;
    if (c->pending) return ERR_OK;
    stripe_read(k, s, number, by, &reading); /* applies a TTL that has just passed */
    struct gc_room room;
    struct gc_subject subject = stripe_gc_subject(s, number, by, &pass->marks, &room);
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    if (gc_has_only_tombstones(subject.view.entries, subject.view.count)) {
        struct entry images[BEFORE_IMAGES_MAX]; /* a reassignment would restore the counter from these */
        const bool is_droppable = pass->may_drop && gc_may_drop_counter(subject.view, own, &pass->marks) &&
                                  !(pass->marks.is_alone && before_images_find(keyspace_before_images(k, s), number,
                                                                               own, UINT64_MAX, images) > 0);
        if (is_droppable) *ret_outcome = drop_counter(k, s, number, ret_retired) ? OUTCOME_DROPPED : OUTCOME_AGAIN;
        return ERR_OK;
    }
    uint32_t waiting = 0;
    if (view_needs_edit(subject.view, own)) {
        if (stripe_expand(s, number) != ERR_OK || verify_baselines(k, s, number, own) != ERR_OK) return ERR_NOMEM;
        waiting = drop_tombstones(k, s, number, own, by, pass);
        subject = stripe_gc_subject(s, number, by, &pass->marks, &room);
    }
    const struct replica_entry *writer = view_find(subject.view, own);
    *ret_outcome = waiting > 0 ? OUTCOME_WAITS : OUTCOME_DONE;
    if (!writer || writer->entry.seq == 0) return ERR_OK;
    subject.may_be_reverted = may_be_reverted(k, s, number, writer);
    subject.is_pinned = is_chunk_from_before(c, pass->marks.contact_ms);
    const struct gc_plan plan = gc_plan(&subject, (uint32_t)(writer - subject.view.entries));
    if (plan.until_ms > pass->until_ms) pass->until_ms = plan.until_ms;
    if (plan.verdict != GC_DONE) *ret_outcome = OUTCOME_WAITS;
    if (plan.verdict == GC_AWAITS_MEMBER && !cell_exists(c) && !view_has_ignored_baseline(subject.view))
        *ret_outcome = OUTCOME_PARKED;
    if (plan.verdict != GC_REWRITE || keyspace_writes_refused(k) != ERR_OK) return ERR_OK;
    const enum err err = rewrite_own(k, s, number, by, &subject, &room, &plan);
    pass->written += c->pending != 0;
    return err;
}

/* A stripe visits its waiting counters if the round is new, then its changed ones, and then yields to the next stripe,
 * because neither list need ever be empty. */
static void choose_list(struct gc_queue *queue, uint64_t round)
{
    if (queue->round != round && !queue->is_changed_next) {
        queue->now = queue->waiting;
        queue->waiting = 0;
        queue->round = round;
        queue->is_changed_next = queue->now > 0;
    }
    if (queue->now > 0) return;
    queue->now = queue->changed;
    queue->changed = 0;
    queue->is_changed_next = false;
}

static void unpark_slice(struct stripe *s, struct gc_queue *queue)
{
    for (uint32_t i = 0; i < SLICE_ITEMS && queue->unparked < s->cells.used; i++) {
        const struct cell *c = stripe_cell(s, ++queue->unparked);
        if (!cell_is_free(c) && !cell_exists(c)) gc_queue_add(s, queue->unparked);
    }
    if (queue->unparked >= s->cells.used) queue->parked_ms = queue->unparked = 0;
}

static enum err collect_stripe(struct keyspace *k, struct stripe *s, struct gc_pass *pass, uint32_t cells_max,
                               void **ret_retired)
{
    struct gc_queue *queue = stripe_gc_queue(k, s);
    pass->more =
        queue->parked_ms > 0 && (queue->parked_ms != watermarks_outage_id(&pass->marks) || queue->unparked > 0);
    if (pass->more) {
        pass->cells_max--; /* a slice takes about as long as one counter */
        unpark_slice(s, queue);
        return ERR_OK;
    }
    enum err err = ERR_OK;
    if (cells_max > pass->cells_max) cells_max = pass->cells_max;
    if (queue->now == 0) choose_list(queue, pass->round);
    const uint64_t round = queue->round;
    for (; err == ERR_OK && queue->now > 0 && cells_max > 0 && !*ret_retired; cells_max--, pass->cells_max--) {
        const uint32_t number = gc_queue_pop(s, &queue->now);
        enum outcome outcome;
        WORK(COLLECT, 1);
        OBSERVE(s, number, false);
        err = visit(k, s, number, pass, &outcome, ret_retired);
        OBSERVE(s, number, true);
        pass->dropped += outcome == OUTCOME_DROPPED;
        pass->dismissed += outcome == OUTCOME_DONE || outcome == OUTCOME_PARKED;
        if (outcome == OUTCOME_WAITS) gc_queue_push(s, &queue->waiting, number);
        if (outcome == OUTCOME_WAITS) stripe_serialize(s, number);
        REQUIRE(outcome != OUTCOME_PARKED || pass->marks.contact_ms > 0); /* or nothing would unpark it */
        if (outcome == OUTCOME_PARKED) queue->parked_ms = watermarks_outage_id(&pass->marks);
        if (outcome == OUTCOME_DONE || outcome == OUTCOME_PARKED) gc_queue_dismiss(s, number);
        if (outcome != OUTCOME_AGAIN) continue;
        gc_queue_push(s, &queue->now, number);
        pass->cells_max--; /* the attempt took as long as a visit */
        break;
    }
    queue->round = round; /* the rewrites above are no reason to visit the waiting counters again */
    const bool is_empty = queue->free_count == s->cells.used && stripe_index(k, s)->count == 0;
    if (queue->free_count > 0 && is_empty) { /* free its tables; it keeps its commit number */
        REQUIRE(s->dirty == 0 && s->taken == 0 && s->existing == 0);
        stripe_release_empty(k, s);
        table_init(s);
    }
    queue->is_changed_next &= queue->now > 0 || queue->changed > 0;
    pass->more = queue->now > 0 || queue->is_changed_next;
    if (pass->more || queue->changed > 0 || queue->waiting > 0 || queue->parked_ms > 0)
        atomic_store_explicit(&k->has_garbage, true, memory_order_relaxed);
    return err;
}

/* A member that has just failed is still connected, but the stable mark no longer moves. */
static void renew_deferred_ttl_allowance(struct memory_usage *usage, const struct watermarks *marks)
{
    const bool has_excused_member = marks->contact_ms > 0 && marks->kept_from_ms == 0;
    if (marks->count == 0 || has_excused_member || marks->stable == usage->deferred_ttl_stable) return;
    usage->deferred_ttl_stable = marks->stable;
    atomic_store(&usage->deferred_ttl_bytes, 0);
}

enum err keyspace_collect(struct keyspace *k, struct gc_pass *pass)
{
    REQUIRE(!k->proposal.is_open);
    enum err err = ERR_OK;
    uint32_t stripes = 0; /* finished */
    renew_deferred_ttl_allowance(k->usage, &pass->marks);
    pass->dropped = pass->dismissed = pass->written = pass->until_ms = 0;
    atomic_store_explicit(&k->has_garbage, false, memory_order_relaxed);
    while (err == ERR_OK && stripes < k->count && pass->cells_max > 0) {
        struct stripe *s = &k->stripes[k->gc_stripe];
        void *retired = NULL;
        spinlock_take(&s->lock);
        err = collect_stripe(k, s, pass, pass->cells_max < SLICE_ITEMS ? pass->cells_max : SLICE_ITEMS, &retired);
        spinlock_give(&s->lock);
        mem_free(retired);
        if (pass->more) continue;
        k->gc_stripe = (k->gc_stripe + 1) % k->count;
        stripes++;
    }
    pass->more = stripes < k->count;
    if (pass->more) atomic_store_explicit(&k->has_garbage, true, memory_order_relaxed);
    return err;
}
