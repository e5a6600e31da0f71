/* SPDX-License-Identifier: Apache-2.0 */
/* check: recomputes a stripe's indexes, lists and totals from its cells (base/invariant.h). It changes nothing. */
#include "crdt/replicas.h"
#include "keyspace/store/cell_name.h"
#include "keyspace/store/encoding.h"
#include "keyspace/store/key_index.h"
#include "keyspace/store/table.h"

/* Totals that are recomputed from the cells. */
struct totals {
    uint64_t heap_bytes;
    uint32_t free, expiring, queued;
    uint32_t dirty, listed[2]; /* listed: by parity of the commit number */
};

static bool is_cell(const struct stripe *s, uint32_t number)
{
    return number > 0 && number <= s->cells.used;
}

static bool is_record(const struct stripe *s, uint32_t number)
{
    return number % POOL_CHUNK_SLOTS > 0 && number / POOL_CHUNK_SLOTS < s->pending_pool.chunk_count;
}

static const char *check_entries(const struct keyspace *k, const struct replica_entry *entries, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (entries[i].replica == REPLICA_NONE || entries[i].replica >= replicas_count(k->replicas))
            return "an entry names an unknown replica";
        for (uint32_t j = 0; j < i; j++) {
            if (entries[j].replica == entries[i].replica) return "a replica has two entries in one counter";
        }
    }
    return NULL;
}

static const char *check_counter(const struct keyspace *k, const struct stripe *s, uint32_t number)
{
    const struct cell *c = stripe_cell(s, number);
    const struct expanded *copy = cell_is_expanded(c) ? c->expanded : NULL;
    if (copy && (cell_is_serialized(c) || copy->count > copy->cap)) return "a counter's encoding is malformed";
    if (copy ? c->has_increments || (c->pending && copy->own >= copy->count)
             : c->has_increments && !c->is_steady && !cell_is_decimal(c))
        return "a counter and its cell disagree on pending writes";
    const uint64_t until_ms = cell_times(s, c).until_ms;
    if (until_ms < EXPIRY_NEVER && !expiry_index_covers(keyspace_expiry_index(k, s), number, until_ms))
        return "the expiry index would miss a counter";
    struct counter_room room;
    const struct counter_view view = cell_view(s, c, &room);
    const char *violation = check_entries(k, view.entries, view.count);
    if (violation || view_has_ignored_baseline(view) || cell_name_kind(c) == NAME_HEAD) return violation;
    const struct lifetime lifetime =
        cell_is_member(c) ? (struct lifetime){ 0 } : counter_lifetime(k->replicas, view, cell_times(s, c).since_ms);
    const struct evaluation e = counter_evaluate(k->replicas, view, &lifetime);
    if (survey_has_live(&e.survey) != cell_exists(c)) return "a counter's cached existence differs from the entries";
    decimal cached;
    if (cell_get_decimal(c, &cached) && cached != e.value * DECIMAL_ONE + e.fraction)
        return "a cached decimal is not the value";
    return cell_form(c) == e.form && (e.form != VALUE_INTEGER || cell_exact_value(c) == e.value)
               ? NULL
               : "a cached value differs from the entries";
}

/* versions.h: each commit in flight makes one more version durable. */
static bool versions_are_complete(const struct stripe *s, const struct cell *c)
{
    const struct pending_record *record = stripe_pending_record(s, c->pending);
    if (cell_is_inline(c)) return record->state == OWN_COMMITTED;
    uint32_t count = record->state == OWN_COMMITTED;
    for (const struct own_version *version = record->versions; version; version = version->next)
        count += 1u + version->has_inline_commits;
    const bool has_changed = c->kind & CELL_DIRTY && !c->has_increments;
    return count > 0 && (count > 1) == record->is_in_flight && !(has_changed && record->state == OWN_COMMITTED);
}

static const char *check_pending(const struct stripe *s, uint32_t number)
{
    const struct cell *c = stripe_cell(s, number);
    for (uint64_t commit = 0; commit < 2; commit++) {
        if (c->kind & dirty_bit(commit) && !(c->kind & listed_bit(commit)))
            return "a dirty counter is on no dirty list";
    }
    if (!c->pending) return c->kind & CELL_LISTED ? "a listed counter has no pending-write record" : NULL;
    if (!is_record(s, c->pending) || stripe_pending_record(s, c->pending)->cell != number)
        return "a pending-write record belongs to another counter";
    const bool is_needed = c->kind & CELL_LISTED || stripe_pending_record(s, c->pending)->is_in_flight;
    if (!is_needed) return "a pending-write record has leaked";
    return versions_are_complete(s, c) ? NULL : "a version of an own entry is missing";
}

static const char *check_cell(const struct keyspace *k, const struct stripe *s, uint32_t number)
{
    const struct cell *c = stripe_cell(s, number);
    if (cell_is_free(c)) return c->kind || c->pending ? "a free cell is in use" : NULL;
    struct name_buffer room;
    const struct bytes name = cell_name(s, c, &room);
    const uint64_t hash = keyspace_hash(k, name);
    if (keyspace_stripe(k, hash) != s || table_find(s, hash, name) != number)
        return "a counter cannot be found by its name";
    const char *violation = check_pending(s, number);
    if (violation) return violation;
    if (!cell_is_inline(c)) return check_counter(k, s, number);
    return check_entries(k, &(struct replica_entry){ .replica = c->replica }, 1);
}

static void totals_add(struct totals *t, const struct stripe *s, const struct cell *c)
{
    t->free += cell_is_free(c);
    t->expiring += cell_times(s, c).until_ms < EXPIRY_NEVER;
    t->queued += (c->kind & CELL_QUEUED) != 0;
    t->heap_bytes += cell_heap_bytes(c) + cell_versions_bytes(s, c);
    t->dirty += (c->kind & dirty_bit(s->number)) != 0;
    for (uint64_t commit = 0; commit < 2; commit++) t->listed[commit] += (c->kind & listed_bit(commit)) != 0;
}

/* Each walk below is bounded by the expected length, so a cycle is reported too. */

static bool dirty_list_is_valid(const struct stripe *s, uint32_t pending, uint64_t commit, const struct totals *t)
{
    for (uint32_t left = t->listed[commit % 2]; left > 0; left--) {
        if (!is_record(s, pending)) return false;
        const struct pending_record *record = stripe_pending_record(s, pending);
        if (!is_cell(s, record->cell) || !(stripe_cell(s, record->cell)->kind & listed_bit(commit))) return false;
        pending = record->next[commit % 2];
    }
    return pending == 0;
}

static bool free_list_is_valid(const struct stripe *s, uint32_t left)
{
    uint32_t number = s->cells_free;
    for (; left > 0; left--) {
        if (!is_cell(s, number) || !cell_is_free(stripe_cell(s, number))) return false;
        number = (uint32_t)stripe_cell(s, number)->net;
    }
    return number == 0;
}

static bool gc_queue_is_valid(const struct stripe *s, const struct gc_queue *u, uint32_t left)
{
    const uint32_t heads[] = { u->changed, u->now, u->waiting };
    for (size_t i = 0; i < sizeof heads / sizeof *heads; i++) {
        for (uint32_t number = heads[i]; number > 0; left--) {
            if (left == 0 || !is_cell(s, number)) return false;
            const struct cell *c = stripe_cell(s, number);
            if (cell_is_inline(c) || !(c->kind & CELL_QUEUED)) return false;
            number = c->queue_next;
        }
    }
    return left == 0;
}

/* By the next commit, or by the retry of one that ran out of memory. */
static bool will_be_visited(const struct keyspace *k, size_t stripe)
{
    for (uint32_t i = k->drained.done; i < k->drained.count; i++) {
        if (k->drained.stripes[i] == stripe) return true;
    }
    return atomic_load(&k->marks[stripe / 64]) >> stripe % 64 & 1;
}

static const char *stripe_check(const struct keyspace *k, const struct stripe *s)
{
    struct totals t = { 0 };
    for (uint32_t number = 1; number <= s->cells.used; number++) {
        const char *violation = check_cell(k, s, number);
        if (violation) return violation;
        totals_add(&t, s, stripe_cell(s, number));
    }
    const size_t at = (size_t)(s - k->stripes);
    if (t.heap_bytes != s->heap_bytes) return "the memory accounting is wrong";
    if (t.dirty != s->dirty_count || !dirty_list_is_valid(s, s->dirty, s->number, &t) ||
        !dirty_list_is_valid(s, s->taken, s->number - 1, &t))
        return "a dirty list is broken";
    if (s->dirty > 0 && !will_be_visited(k, at)) return "the next commit would skip a dirty stripe";
    if (t.free != stripe_gc_queue(k, s)->free_count || !free_list_is_valid(s, t.free)) return "the free list is broken";
    if (!gc_queue_is_valid(s, stripe_gc_queue(k, s), t.queued)) return "the GC queue is broken";
    return keyspace_expiry_index(k, s)->count == t.expiring ? index_check(s)
                                                            : "the number of expiring counters is wrong";
}

const char *keyspace_check(const struct keyspace *k)
{
    const char *violation = NULL;
    for (uint32_t i = 0; i < k->count && !violation; i++) {
        spinlock_take(&k->stripes[i].lock);
        violation = stripe_check(k, &k->stripes[i]);
        spinlock_give(&k->stripes[i].lock);
    }
    return violation;
}
