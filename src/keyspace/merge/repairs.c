/* SPDX-License-Identifier: Apache-2.0 */
#include "keyspace/merge/repairs.h"

#include "base/alloc.h"
#include "crdt/gc/receiver.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "keyspace/keys/open_key.h"

/* Garbage collection is paused during a proposal, so the counter keeps its cell. */
struct deferred_repair {
    cell_ref cell;
    struct replica_entry replaced; /* a copy, whose resets may be needed; REPLICA_NONE: a deletion may be incomplete */
};

static bool may_repair(const struct keyspace *k)
{
    return k->has_recovered && keyspace_writes_refused(k) == ERR_OK;
}

static enum err defer(struct keyspace *k, const struct stripe *s, uint32_t number, struct replica_entry replaced)
{
    struct proposal_state *p = &k->proposal;
    enum err err = mem_reserve(&p->repairs, &p->repairs_cap, (uint64_t)p->repairs_count + 1, sizeof *p->repairs);
    if (err == ERR_OK) err = extras_copy(replaced.entry.extras, &replaced.entry.extras);
    if (err == ERR_OK) p->repairs[p->repairs_count++] = (struct deferred_repair){ cell_ref_of(k, s, number), replaced };
    return err;
}

/* Lost resets */

/* Copies `view` into *room, with `replaced` in place of its replica's entry, and any last entry still last. Without
 * `replaced`, it returns the view itself. */
static struct counter_view view_before(struct counter_view view, const struct replica_entry *replaced,
                                       struct replica_entry *room)
{
    if (!replaced) return view;
    struct counter_view before = { room, 1 };
    room[0] = *replaced;
    for (uint32_t i = 0; i < view.count; i++) {
        if (view.entries[i].replica != replaced->replica) room[before.count++] = view.entries[i];
    }
    return before;
}

/* `before` is the cell's view without the changes. */
static struct ttl needed_ttl(const struct stripe *s, const struct cell *c, struct reader_view by,
                             struct counter_view before, struct counter_view changes)
{
    if (cell_is_member(c)) return (struct ttl){ 0 };
    struct counter_room room;
    const struct collection *coll = cell_is_in_collection(c) ? collection_of(s, c) : NULL;
    struct lifetime l =
        coll ? collection_lifetime(s, coll, by, &room) : counter_lifetime(by.replicas, before, view_ms(by));
    l.holders = before.entries;
    l.holders_count = before.count;
    l.has_deferred = true; /* the replaced entry may have had one */
    struct ttl_copy copy = ttl_copy_begin(&l, changes);
    if (coll) {
        FOR_EACH_GROUP (&coll->groups, group) ttl_copy_add(&copy, group->generation);
    } else {
        ttl_copy_add_counter(&copy, by.replicas, before, changes);
    }
    return ttl_copy_end(&copy);
}

/* If the change has been made already, `replaced` is the entry from before, and `room` as for view_before. */
static enum err copy_resets(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                            struct counter_view changes, const struct replica_entry *replaced,
                            struct replica_entry *room)
{
    struct counter_room decoded;
    const struct counter_view before = view_before(stripe_view(s, number, &decoded), replaced, room);
    const struct ttl ttl = needed_ttl(s, stripe_cell(s, number), by, before, changes);
    if (ttl.timestamp == 0 && !gc_loses_needed_reset(k->replicas, before, atomic_load(&k->own), changes)) return ERR_OK;
    const bool is_pending = stripe_cell(s, number)->pending != 0;
    struct own_change own;
    enum err err = stripe_begin_own(k, s, number, by, &own);
    if (err != ERR_OK) return err;
    err = entry_renew(own.entry, own.replica, own.pending_seq);
    own.has_changed = err == ERR_OK;
    /* The change feed has to report a pending write of a client, and that a value which had returned is gone. */
    own.is_quiet = !is_pending && !replaced;
    if (err == ERR_OK && ttl.timestamp > 0)
        own.entry->extras->ttls = ttl_record_with_passed(&own.entry->extras->ttls, ttl);
    if (err == ERR_OK) err = gc_copy_needed_resets(k->replicas, view_before(own.view, replaced, room), changes);
    stripe_end_own(k, s, number, &own);
    return err;
}

enum err stripe_copy_lost_resets(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                 struct counter_view changes)
{
    if (!k->proposal.is_open) return may_repair(k) ? copy_resets(k, s, number, by, changes, NULL, NULL) : ERR_OK;
    struct counter_room room;
    const struct counter_view view = stripe_view(s, number, &room);
    enum err err = ERR_OK;
    for (uint32_t i = 0; i < changes.count && err == ERR_OK; i++) {
        const struct replica_entry *old = view_find(view, changes.entries[i].replica);
        if (old && gc_may_lose_reset(&old->entry, &changes.entries[i].entry)) err = defer(k, s, number, *old);
    }
    return err;
}

static enum err copy_deferred_resets(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by,
                                     const struct replica_entry *replaced)
{
    struct counter_room decoded;
    const struct counter_view view = stripe_view(s, number, &decoded);
    const struct replica_entry *found = view_find(view, replaced->replica);
    struct replica_entry change = found ? *found : (struct replica_entry){ .replica = replaced->replica };
    if (extras_copy(change.entry.extras, &change.entry.extras) != ERR_OK) return ERR_NOMEM; /* the entries may move */
    struct replica_entry *room = mem_alloc((view.count + 2) * sizeof *room); /* with `replaced` and a new own entry */
    const enum err err =
        room ? copy_resets(k, s, number, by, (struct counter_view){ &change, 1 }, replaced, room) : ERR_NOMEM;
    mem_free(room);
    extras_free(change.entry.extras);
    return err;
}

/* Incomplete deletions */

enum err stripe_complete_deletion(struct keyspace *k, struct stripe *s, uint32_t number, struct reader_view by)
{
    const struct cell *c = stripe_cell(s, number);
    const struct key_type_row *row = cell_is_member(c) ? member_row(c) : NULL;
    if (!row || !row->complete_deletion) return ERR_OK;
    if (k->proposal.is_open) return defer(k, s, number, (struct replica_entry){ .replica = REPLICA_NONE });
    if (!may_repair(k)) {
        collection_of(s, c)->may_be_half_deleted = true;
        return ERR_OK;
    }
    const struct key_ref key = collection_key(collection_of(s, c));
    struct open_key o = key_open(k, &key, by);
    return row->complete_deletion(&o, row->member_generation(cell_stored_bytes(c)));
}

/* After a proposal */

enum err repairs_write_deferred(struct keyspace *k)
{
    struct proposal_state *p = &k->proposal;
    REQUIRE(!p->is_open);
    for (; p->repairs_count > 0 && may_repair(k); p->repairs_count--) {
        const struct deferred_repair *repair = &p->repairs[p->repairs_count - 1];
        struct stripe *s = cell_ref_stripe(k, repair->cell);
        const uint32_t number = (uint32_t)repair->cell;
        spinlock_take(&s->lock);
        const struct reader_view by = keyspace_view(k, s);
        const enum err err = repair->replaced.replica == REPLICA_NONE
                                 ? stripe_complete_deletion(k, s, number, by)
                                 : copy_deferred_resets(k, s, number, by, &repair->replaced);
        spinlock_give(&s->lock);
        if (err != ERR_OK) return err;
        extras_free(repair->replaced.entry.extras);
    }
    repairs_release(k);
    return ERR_OK;
}

void repairs_release(struct keyspace *k)
{
    struct proposal_state *p = &k->proposal;
    for (uint32_t i = 0; i < p->repairs_count; i++) extras_free(p->repairs[i].replaced.entry.extras);
    mem_free(p->repairs);
    p->repairs = NULL;
    p->repairs_count = p->repairs_cap = 0;
}
