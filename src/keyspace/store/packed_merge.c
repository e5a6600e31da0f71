/* SPDX-License-Identifier: Apache-2.0 */
/* packed_merge: merges new entries of closed buckets straight into their run. A snapshot lists a run's buckets
 * together, and giving each a cell only to pack it would make a start take half as long again. */
#include "keyspace/store/packing.h"

#include "base/alloc.h"
#include "base/invariant.h"
#include "keyspace/store/memory_usage.h"
#include "keyspace/store/run_draft.h"

struct packed_merge {
    struct stripe *s;
    struct collection *meter;
    struct run_draft draft;
    uint64_t open_or_loose; /* slots */
    uint32_t replica;
};

/* The generation that a bucket with only this entry holds, if it holds one. */
static generation_id generation_of(const struct entry *entry)
{
    const struct extras *x = entry->extras;
    return x && x->assigned.has_value ? x->assigned.generation : entry->generation;
}

/* False if the entry needs more than a row: a new group, a visit by GC, or a comparison with an older version. */
static bool take_entry(struct packed_merge *m, uint32_t slot, const struct entry *entry)
{
    const uint64_t bit = UINT64_C(1) << slot;
    if ((m->open_or_loose | m->draft.slots) & bit) return false;
    const struct replicas *replicas = m->s->keyspace->replicas;
    const uint32_t address = run_address(m->draft.run, slot);
    const bool is_packed = run_at(m->draft.runs, m->draft.run)->packed & bit;
    struct counter_room room;
    struct counter_view view =
        is_packed ? packed_view(m->s, address, &room) : (struct counter_view){ room.decoded.entries, 0 };
    if (view.count == PACKED_ENTRIES_MAX || view_find(view, m->replica)) return false;
    view.entries[view.count++] = (struct replica_entry){ m->replica, *entry };

    const generation_id generation = is_packed ? packed_value(m->s, address).generation : generation_of(entry);
    const struct cell_generation mark = { HOLDS_ONE, .only = generation };
    if (groups_summarize(&m->meter->groups, KEY_METER, mark).state >= GROUP_MIXED) return false;
    if (!gc_is_idle(view) || !groups_match(&m->meter->groups, KEY_METER, mark, replicas, view)) return false;
    return run_draft_add(&m->draft, replicas, (struct packed_place){ slot, generation }, view, view.count - 1);
}

/* NULL, or how the entry differs from its row. */
static const char *check_entry(const struct packed_merge *m, uint32_t address, const struct entry *entry)
{
    struct counter_room room;
    const struct counter_view view = packed_view(m->s, address, &room);
    view.entries[view.count - 1] = (struct replica_entry){ m->replica, *entry };
    return packed_check(m->s, address, packed_value(m->s, address).generation, view);
}

uint32_t stripe_merge_packed(struct stripe *s, uint32_t run, uint32_t replica, const uint8_t *slots,
                             const struct entry *entries, uint32_t count)
{
    const struct keyspace *k = s->keyspace;
    const struct bucket_run before = *run_at(stripe_runs(s), run);
    struct packed_merge m = { s,
                              index_slot(stripe_index(k, s), before.collection),
                              { stripe_runs(s), .run = run },
                              ~run_closed_slots(s, &before) | before.loose,
                              replica };
    collection_update(s, m.meter, keyspace_view(k, s));
    uint32_t taken = 0;
    while (taken < count && !m.meter->is_ungrouped && take_entry(&m, slots[taken], &entries[taken])) taken++;
    if (taken > 0 && run_draft_install(&m.draft) != ERR_OK) {
        mem_tolerate_failure();
        taken = 0;
    }
    run_draft_release(&m.draft);
    for (uint32_t i = 0; i < taken; i++) {
        const uint32_t address = run_address(run, slots[i]);
        CHECK_INVARIANTS(check_entry(&m, address, &entries[i]));
        if (!(before.packed & address_bit(address))) collection_add_packed(s, m.meter, generation_of(&entries[i]));
        stripe_note_entry(k, replica, (struct entry_mark){ 0 }, entry_mark_of(&entries[i]));
    }
    memory_usage_update(k, s);
    return taken;
}
