/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/gc/collect.h"

#include "base/alloc.h"
#include "base/force.h"
#include "crdt/replicas.h"
#include "keyspace/merge/provenance.h"
#include "keyspace/replica.h"
#include "keyspace/store/counter.h"
#include "keyspace/store/table.h"

bool keyspace_is_untidy(const struct keyspace *k)
{
    return atomic_load_explicit(&k->has_untidy, memory_order_relaxed);
}

/* Dropping */

static void note_gone(struct keyspace *k, const struct shard *s, uint32_t number, const struct share *share)
{
    const struct entry nothing = { 0 };
    const bool is_own = share->replica == atomic_load_explicit(&k->own, memory_order_relaxed);
    if (share->entry.seq == 0) return;
    if (is_own && share->entry.seq > keyspace_gone(k))
        atomic_store_explicit(&k->gone, share->entry.seq, memory_order_relaxed);
    shard_note_entry(k, share->replica, &share->entry, &nothing);
    replicas_raise_floor(k->replicas, share->replica, share->entry.seq);
    older_retain(keyspace_older(k, s), number, share->replica, NULL, 0);
}

/* Of a counter that stays, what others have nothing to say in. Returns how many of their bare entries must wait. */
static uint32_t cell_shed(struct keyspace *k, struct shard *s, uint32_t number, uint32_t own, struct reader_view by,
                          const struct tidying *t)
{
    struct counter_edit edit = shard_begin_edit(s, number);
    const uint32_t count = edit.view.count;
    uint32_t waiting = 0;
    for (uint32_t i = edit.view.count; i-- > 0;) {
        const struct share share = edit.view.shares[i];
        if (share.replica == own || !entry_is_bare(&share.entry)) continue;
        const bool goes = t->may_drop && gc_may_drop_share(edit.view, i, own, &t->spread);
        waiting += !goes;
        if (!goes) continue;
        note_gone(k, s, number, &share);
        shard_edit_remove(s, number, &edit, share.replica);
        extras_free(share.entry.extras);
    }
    if (edit.view.count < count) shard_end_edit(k, s, number, by, &edit);
    return waiting;
}

/* An empty shard is as it was in the beginning, but for its commit's number. */
static void shard_empty(const struct keyspace *k, struct shard *s)
{
    REQUIRE(s->dirty == 0 && s->taken == 0 && s->existing == 0);
    shard_release_empty(k, s);
    table_init(s);
}

/* False: not yet. */
static bool shard_drop(struct keyspace *k, struct shard *s, uint32_t number, void **ret_retired)
{
    if (!table_erase(s, shard_cell_hash(s, shard_cell(s, number)), number, ret_retired)) return false;
    struct counter_room room;
    const struct counter_view view = shard_view(s, number, &room);
    for (uint32_t i = 0; i < view.count; i++) note_gone(k, s, number, &view.shares[i]);
    shard_free_counter(k, s, number);
    return true;
}

/* Looking at one */

enum outcome { OUTCOME_DONE, OUTCOME_WAITS, OUTCOME_PARKED, OUTCOME_GONE, OUTCOME_AGAIN };

/* The own share. */
static enum err cell_rewrite(struct keyspace *k, struct shard *s, uint32_t number, struct reader_view by,
                             struct gc_subject *subject, struct gc_room *room, const struct gc_plan *plan)
{
    struct own_change own;
    enum err err = shard_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    gc_subject_move(subject, room, own.view);
    err = gc_rewrite(subject, plan, own.seq_open);
    own.has_changed = own.entry->seq == own.seq_open;
    own.is_quiet = true; /* nothing else was pending */
    shard_end_own(k, s, number, &own);
    return err;
}

static enum err cell_doubt(struct keyspace *k, struct shard *s, uint32_t number, uint32_t own)
{
    const struct counter_edit edit = shard_begin_edit(s, number);
    const enum err err = ends_reserve(keyspace_ends(k, s));
    if (err == ERR_OK && view_doubt(k, edit.view, own)) shard_end_edit(k, s, number, keyspace_view(k, s), &edit);
    return err;
}

/* The counter was there when a boot began that may be split off, and then it is there again. */
static bool cell_has_older(const struct keyspace *k, const struct shard *s, uint32_t number, uint32_t own)
{
    struct entry versions[BLOCK_OLDER_MAX];
    return older_find(keyspace_older(k, s), number, own, UINT64_MAX, versions) > 0;
}

/* The own entry had a SET, a DEL or a deadline when a boot began that may be split off. A split brings that back, so
 * whatever ended it must stay known, and later writes must get a later stamp. */
static bool cell_had_more(const struct keyspace *k, const struct shard *s, uint32_t number, const struct share *own)
{
    struct entry versions[BLOCK_OLDER_MAX + 1];
    uint32_t count = older_find(keyspace_older(k, s), number, own->replica, UINT64_MAX, versions);
    /* If the current version predates such a boot, the next commit makes it a before-image. */
    if (trail_is_loose(replicas_trail(k->replicas, own->replica), own->entry.seq, UINT64_MAX))
        versions[count++] = own->entry;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = versions[i].extras;
        if (extras_assign(x) || extras_have_ttl(x)) return true;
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

/* Whether cell_doubt or cell_shed has anything to look at. */
static bool view_needs_edit(struct counter_view view, uint32_t own)
{
    for (uint32_t i = 0; i < view.count; i++) {
        const struct entry *entry = &view.shares[i].entry;
        if (view.shares[i].replica == own || !entry->extras) continue;
        if (entry->extras->bases.count > 0 || entry_is_bare(entry)) return true;
    }
    return false;
}

static enum err cell_tidy(struct keyspace *k, struct shard *s, uint32_t number, struct tidying *t,
                          enum outcome *ret_outcome, void **ret_retired)
{
    struct cell *c = shard_cell(s, number);
    const struct reader_view by = keyspace_view(k, s);
    struct seen seen;
    *ret_outcome = OUTCOME_WAITS;
    if (c->open) return ERR_OK;
    shard_see(k, s, number, by, &seen); /* as it is now, should a deadline have passed */
    struct gc_room room;
    struct spread spread = t->spread;
    struct gc_subject subject = shard_gc_subject(s, number, by, &spread, &room);
    const uint32_t own = atomic_load_explicit(&k->own, memory_order_relaxed);
    if (gc_has_only_tombstones(subject.view.shares, subject.view.count)) {
        const bool may_go = t->may_drop && gc_may_drop_counter(subject.view, own, &spread) &&
                            !(spread.is_nobody_else && cell_has_older(k, s, number, own));
        if (may_go) *ret_outcome = shard_drop(k, s, number, ret_retired) ? OUTCOME_GONE : OUTCOME_AGAIN;
        return ERR_OK;
    }
    uint32_t waiting = 0;
    if (view_needs_edit(subject.view, own)) {
        if (shard_expand(s, number) != ERR_OK || cell_doubt(k, s, number, own) != ERR_OK) return ERR_NOMEM;
        waiting = cell_shed(k, s, number, own, by, t);
        subject = shard_gc_subject(s, number, by, &spread, &room);
    }
    const struct share *share = view_find(subject.view, own);
    *ret_outcome = waiting > 0 ? OUTCOME_WAITS : OUTCOME_DONE;
    if (!share || share->entry.seq == 0) return ERR_OK;
    if (cell_had_more(k, s, number, share)) spread.settled = 0;
    subject.is_pinned = is_chunk_from_before(c, spread.contact_ms);
    const struct gc_plan plan = gc_plan(&subject, (uint32_t)(share - subject.view.shares));
    if (plan.until_ms > t->until_ms) t->until_ms = plan.until_ms;
    if (plan.is_due || plan.waits) *ret_outcome = OUTCOME_WAITS;
    const bool is_inert = !plan.is_due && !cell_exists(c) && !view_has_doubtful_base(subject.view);
    if (plan.waits && plan.awaits_return && is_inert) *ret_outcome = OUTCOME_PARKED;
    if (!plan.is_due || keyspace_writes_refused(k) != ERR_OK) return ERR_OK;
    const enum err err = cell_rewrite(k, s, number, by, &subject, &room, &plan);
    if (c->open || err != ERR_OK) *ret_outcome = OUTCOME_WAITS;
    t->written += c->open != 0;
    return err;
}

/* First those that wait, if more may have spread, then those that have changed, and then it is the next shard's turn:
 * there may always be some of both. */
static void list_choose(struct untidy_cells *u, uint64_t round)
{
    if (u->round != round && !u->is_changed_next) {
        u->now = u->waiting;
        u->waiting = 0;
        u->round = round;
        u->is_changed_next = u->now > 0;
    }
    if (u->now > 0) return;
    u->now = u->changed;
    u->changed = 0;
    u->is_changed_next = false;
}

static void unpark_slice(struct shard *s, struct untidy_cells *u)
{
    for (uint32_t i = 0; i < SLICE_ITEMS && u->unparked < s->cells.used; i++) {
        const struct cell *c = shard_cell(s, ++u->unparked);
        if (!cell_is_free(c) && !cell_exists(c)) gc_queue_add(s, u->unparked);
    }
    if (u->unparked >= s->cells.used) u->parked_ms = u->unparked = 0;
}

/* The slice of one shard. */
static enum err shard_tidy(struct keyspace *k, struct shard *s, struct tidying *t, uint32_t cells_max,
                           void **ret_retired)
{
    struct untidy_cells *u = shard_untidy(k, s);
    t->more = u->parked_ms > 0 && (u->parked_ms != t->spread.contact_ms || u->unparked > 0);
    if (t->more) {
        t->cells_max--; /* a slice takes about as long as one counter */
        unpark_slice(s, u);
        return ERR_OK;
    }
    enum err err = ERR_OK;
    if (cells_max > t->cells_max) cells_max = t->cells_max;
    if (u->now == 0) list_choose(u, t->round);
    const uint64_t round = u->round;
    for (; err == ERR_OK && u->now > 0 && cells_max > 0 && !*ret_retired; cells_max--, t->cells_max--) {
        const uint32_t number = gc_queue_pop(s, &u->now);
        enum outcome outcome;
        OBSERVE(s, number, false);
        err = cell_tidy(k, s, number, t, &outcome, ret_retired);
        OBSERVE(s, number, true);
        t->dropped += outcome == OUTCOME_GONE;
        if (outcome == OUTCOME_WAITS) gc_queue_push(s, &u->waiting, number);
        if (outcome == OUTCOME_WAITS) shard_fold(k, s, number);
        if (outcome == OUTCOME_PARKED) u->parked_ms = t->spread.contact_ms;
        if (outcome == OUTCOME_DONE || outcome == OUTCOME_PARKED) gc_queue_dismiss(k, s, number);
        if (outcome != OUTCOME_AGAIN) continue;
        gc_queue_push(s, &u->now, number);
        t->cells_max--; /* it took as long */
        break;
    }
    u->round = round; /* what was changed here needs no other look at those that wait */
    if (u->free_count > 0 && u->free_count == s->cells.used) shard_empty(k, s);
    u->is_changed_next &= u->now > 0 || u->changed > 0;
    t->more = u->now > 0 || u->is_changed_next;
    if (t->more || u->changed > 0 || u->waiting > 0 || u->parked_ms > 0)
        atomic_store_explicit(&k->has_untidy, true, memory_order_relaxed);
    return err;
}

enum err keyspace_tidy(struct keyspace *k, struct tidying *t)
{
    enum err err = ERR_OK;
    uint32_t shards = 0; /* that were looked through */
    t->dropped = t->written = t->until_ms = 0;
    atomic_store_explicit(&k->has_untidy, false, memory_order_relaxed);
    while (err == ERR_OK && shards < k->count && t->cells_max > 0) {
        struct shard *s = &k->shards[k->untidy_shard];
        void *retired = NULL;
        spinlock_take(&s->lock);
        err = shard_tidy(k, s, t, t->cells_max < SLICE_ITEMS ? t->cells_max : SLICE_ITEMS, &retired);
        spinlock_give(&s->lock);
        mem_free(retired);
        if (t->more) continue;
        k->untidy_shard = (k->untidy_shard + 1) % k->count;
        shards++;
    }
    t->more = shards < k->count;
    if (t->more) atomic_store_explicit(&k->has_untidy, true, memory_order_relaxed);
    return err;
}
