/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/gc/receiver.h"

#include "crdt/part_baselines.h"
#include "crdt/reset.h"

static bool ttl_includes(const struct ttl *ttl, const struct ttl *part)
{
    return ttl->timestamp >= part->timestamp && ttl->since <= part->since && !ttl_is_cancelled(ttl);
}

/* The timestamp of the newest TTL of `old` that has passed at that time and that `new` does not replace; or 0. */
static uint64_t lost_ttl_timestamp(const struct extras *old, const struct extras *new, uint64_t now_ms)
{
    const struct ttl *const ttls[] = { &old->ttls.current, &old->ttls.ended };
    uint64_t timestamp = 0;
    for (size_t i = 0; i < sizeof ttls / sizeof ttls[0]; i++) {
        const struct ttl *ttl = ttls[i];
        if (ttl->timestamp <= timestamp || ttl->at_ms > now_ms || ttl_is_cancelled(ttl)) continue;
        if (!new || (!ttl_includes(&new->ttls.current, ttl) && !ttl_includes(&new->ttls.ended, ttl)))
            timestamp = ttl->timestamp;
    }
    const struct deferred_ttl *deferred = extras_deferred_ttl(old), *next = extras_deferred_ttl(new);
    if (deferred && deferred->at_ms <= now_ms && (!next || next->timestamp != deferred->timestamp))
        timestamp = greater(timestamp, deferred->timestamp);
    return timestamp;
}

bool gc_may_lose_reset(const struct entry *before, const struct entry *after)
{
    static const struct extras none;
    const struct extras *old = before->extras, *new = after->extras ? after->extras : &none;
    if (!old) return false;
    return old->assigned.timestamp.time > new->assigned.timestamp.time ||
           (old->baselines.count > 0 && !baseline_list_equal(&old->baselines, &new->baselines)) ||
           extras_part_baselines_count(old) > 0 || lost_ttl_timestamp(old, new, EXPIRY_NEVER - 1) > 0;
}

static const struct entry *entry_after(const struct replica_entry *writer, struct counter_view changes)
{
    const struct replica_entry *change = view_find(changes, writer->replica);
    return change ? &change->entry : &writer->entry;
}

static uint64_t baseline_seq(const struct entry *holder, uint32_t replica, const struct entry *target)
{
    return holder->extras ? baseline_list_effective(&holder->extras->baselines, replica, target->seq).seq : 0;
}

/* Whether the changes take a baseline from the holder that no other entry has, and that its target has not recorded. */
static bool loses_baseline(struct counter_view view, const struct replica_entry *holder, uint32_t own,
                           struct counter_view changes)
{
    if (!holder->entry.extras || !view_find(changes, holder->replica)) return false;
    for (const struct replica_entry *writer = view.entries; writer < view.entries + view.count; writer++) {
        const struct entry *target = entry_after(writer, changes);
        const struct baseline baseline =
            baseline_list_effective(&holder->entry.extras->baselines, writer->replica, target->seq);
        bool is_lost =
            writer->replica != own && baseline.seq > 0 && target->seq > 0 && !entry_records_reset(target, baseline);
        for (uint32_t i = 0; i < view.count && is_lost; i++)
            is_lost = baseline_seq(entry_after(&view.entries[i], changes), writer->replica, target) < baseline.seq;
        if (is_lost) return true;
    }
    return false;
}

/* The same for a part baseline of an entry that the changes replace. */
static bool loses_part_baseline(struct counter_view view, const struct part_baseline *item, uint32_t own,
                                struct counter_view changes)
{
    const struct replica_entry *target = view_find(view, item->replica);
    if (!target || item->replica == own || entry_after(target, changes)->seq == 0 ||
        entry_records_part_baseline(entry_after(target, changes), item->generation, item->baseline))
        return false;
    for (const struct replica_entry *other = view.entries; other < view.entries + view.count; other++) {
        const struct counter_view alone = { &(struct replica_entry){ other->replica, *entry_after(other, changes) },
                                            1 };
        if (view_part_baseline(alone, item->replica, item->generation).seq >= item->baseline.seq) return false;
    }
    return true;
}

/* The first one that the changes take from the view although it is needed; or NULL. */
static const struct part_baseline *lost_part_baseline(struct counter_view view, uint32_t own,
                                                      struct counter_view changes)
{
    for (const struct replica_entry *holder = view.entries; holder < view.entries + view.count; holder++) {
        const struct extras *x = holder->entry.extras;
        for (uint32_t i = 0; i < extras_part_baselines_count(x) && view_find(changes, holder->replica); i++) {
            if (loses_part_baseline(view, &x->rare->baselines[i], own, changes)) return &x->rare->baselines[i];
        }
    }
    return NULL;
}

/* The latest timestamp of a value that the changes stop hiding; or time 0. It is used in place of the reset's own,
 * because an earlier timestamp is less likely to hide a later write from a slow clock. */
static struct timestamp exposed_timestamp(const struct replicas *replicas, struct counter_view view,
                                          struct counter_view changes)
{
    struct timestamp latest = { 0 };
    for (const struct replica_entry *writer = view.entries; writer < view.entries + view.count; writer++) {
        const struct extras *x = entry_after(writer, changes)->extras;
        if (!x || !x->assigned.has_value) continue;
        bool was_hidden = false, stays_hidden = false;
        for (const struct replica_entry *other = view.entries; other < view.entries + view.count; other++) {
            const struct extras *old = other->entry.extras, *new = entry_after(other, changes)->extras;
            was_hidden |= other != writer && old && assignment_hides(replicas, &old->assigned, &x->assigned);
            stays_hidden |= other != writer && new &&assignment_hides(replicas, &new->assigned, &x->assigned);
        }
        const struct timestamp timestamp = x->assigned.created > 0
                                               ? (struct timestamp){ x->assigned.created, writer->replica }
                                               : x->assigned.timestamp;
        if (was_hidden && !stays_hidden && timestamp_is_later(replicas, timestamp, latest)) latest = timestamp;
    }
    return latest;
}

bool gc_loses_needed_reset(const struct replicas *replicas, struct counter_view view, uint32_t own,
                           struct counter_view changes)
{
    for (const struct replica_entry *writer = view.entries; writer < view.entries + view.count; writer++) {
        if (loses_baseline(view, writer, own, changes)) return true;
    }
    return exposed_timestamp(replicas, view, changes).time > 0 || lost_part_baseline(view, own, changes);
}

enum err gc_copy_needed_resets(const struct replicas *replicas, struct counter_view view, struct counter_view changes)
{
    const struct replica_entry *last = &view.entries[view.count - 1];
    struct extras *own = last->entry.extras;
    for (const struct replica_entry *writer = view.entries; writer < last; writer++) {
        if (!loses_baseline(view, writer, last->replica, changes)) continue;
        if (baseline_list_copy_from(&own->baselines, &writer->entry.extras->baselines, last->replica) != ERR_OK)
            return ERR_NOMEM;
    }
    for (const struct part_baseline *item; (item = lost_part_baseline(view, last->replica, changes));) {
        if (extras_raise_part_baseline(own, *item) != ERR_OK) return ERR_NOMEM;
    }
    const struct assignment none = { .timestamp = exposed_timestamp(replicas, view, changes) };
    if (assignment_hides(replicas, &none, &own->assigned))
        assignment_replace(&own->assigned, none);
    else if (none.timestamp.time > 0 && timestamp_is_later(replicas, none.timestamp, own->assigned.timestamp))
        own->assigned.timestamp = none.timestamp;
    return ERR_OK;
}

/* TTLs */

struct ttl_copy ttl_copy_begin(const struct lifetime *l, struct counter_view changes)
{
    struct ttl_copy copy = { .lifetime = l };
    for (const struct replica_entry *holder = l->holders; holder < l->holders + l->holders_count; holder++) {
        const struct replica_entry *change = view_find(changes, holder->replica);
        if (!change || !holder->entry.extras) continue;
        copy.timestamp =
            greater(copy.timestamp, lost_ttl_timestamp(holder->entry.extras, change->entry.extras, l->now_ms));
    }
    return copy;
}

void ttl_copy_add(struct ttl_copy *copy, generation_id g)
{
    const uint64_t born = generation_born(g);
    if (lifetime_is_live(copy->lifetime, g))
        copy->timestamp = lesser(copy->timestamp, born > 0 ? born - 1 : 0);
    else if (copy->oldest_ended == 0 || g < copy->oldest_ended)
        copy->oldest_ended = g;
}

void ttl_copy_add_counter(struct ttl_copy *copy, const struct replicas *replicas, struct counter_view view,
                          struct counter_view changes)
{
    struct contents contents = contents_of(replicas, view);
    for (struct holding h; copy->timestamp > 0 && contents_next(&contents, &h);) {
        if (!view_find(changes, view.entries[h.entry_index].replica)) ttl_copy_add(copy, h.generation);
    }
}

struct ttl ttl_copy_end(const struct ttl_copy *copy)
{
    if (copy->oldest_ended == 0 || generation_born(copy->oldest_ended) > copy->timestamp) return (struct ttl){ 0 };
    return ttl_passed(copy->oldest_ended, copy->timestamp);
}
