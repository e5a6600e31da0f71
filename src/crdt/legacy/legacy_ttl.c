/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/legacy/legacy_ttl.h"

static generation_id generation_ending(uint64_t at_ms)
{
    if (at_ms == EXPIRY_NEVER) return GENERATION_LEGACY_PERSISTENT;
    if (at_ms < GENERATION_LEGACY_FIRST) return GENERATION_LEGACY_FIRST;
    return at_ms < GENERATION_LEGACY_PERSISTENT ? at_ms : GENERATION_LEGACY_PERSISTENT - 1;
}

/* The TTL that the entry carries, or NULL. */
static const struct legacy_ttl *carried(const struct replica_entry *writer)
{
    const struct extras *x = writer->entry.extras;
    return x && x->legacy.set.time > 0 ? &x->legacy : NULL;
}

/* The same, if the entry's increments expire with it. "None" at the TTL's timestamp says that they came later. */
static const struct legacy_ttl *adopted(const struct replica_entry *writer)
{
    const struct legacy_ttl *ttl = carried(writer);
    if (!ttl || ttl->is_exempt) return NULL;
    const struct assignment *assigned = &writer->entry.extras->assigned;
    return !assigned->has_value && timestamp_equal(assigned->timestamp, ttl->set) ? NULL : ttl;
}

/* The latest adopted TTL, or NULL. */
static const struct legacy_ttl *latest_ttl(const struct replica_entry *entries, uint32_t count)
{
    const struct legacy_ttl *latest = NULL;
    for (uint32_t i = 0; i < count; i++) {
        const struct legacy_ttl *ttl = adopted(&entries[i]);
        if (!ttl || (latest && ttl->set.time < latest->set.time)) continue;
        const bool is_same = latest && ttl->set.time == latest->set.time;
        if (!is_same || ttl->at_ms > latest->at_ms) latest = ttl;
    }
    return latest;
}

/* Whether the TTL's setter observed increments of the entry that its owner has not reset or given a later TTL since. */
static bool has_observed(const struct legacy_ttl *ttl, const struct replica_entry *writer)
{
    const struct replica_baseline *item = baseline_list_find(&ttl->observed, writer->replica);
    const struct extras *x = writer->entry.extras;
    if (!item || item->baseline.seq > writer->entry.seq) return false;
    if (!x) return true;
    const bool is_superseded = x->legacy.set.time >= ttl->set.time + !x->legacy.is_exempt;
    return x->self_baseline.seq <= item->baseline.seq && !is_superseded;
}

/* When the TTL that the entry carries passes, after extensions. */
static uint64_t carried_end_ms(const struct replica_entry *entries, uint32_t count, const struct replica_entry *writer)
{
    const struct legacy_ttl *own = carried(writer), *latest = latest_ttl(entries, count);
    if (!latest || latest->set.time < own->set.time) return own->at_ms;
    bool is_extended = own->at_ms > latest->set.time / 1000 || own->set.time == latest->set.time;
    for (uint32_t i = 0; i < count && !is_extended; i++) {
        const struct legacy_ttl *copy = carried(&entries[i]);
        const bool is_setter = copy && copy->set.time == latest->set.time && copy->set.replica == entries[i].replica;
        is_extended = is_setter && has_observed(copy, writer);
    }
    return is_extended ? latest->at_ms : own->at_ms;
}

/* The TTL's setter listed the entry, but a reset has cleared all increments that it saw. */
static bool observed_only_cleared(const struct legacy_ttl *ttl, const struct replica_entry *entries, uint32_t count,
                                  uint32_t which)
{
    bool is_foreign;
    const struct baseline baseline = entries_baseline(entries, count, which, &is_foreign);
    const struct baseline observed = baseline_list_find(&ttl->observed, entries[which].replica)->baseline;
    const struct entry *entry = &entries[which].entry;
    const uint64_t add_seq = entry->extras ? entry->extras->add_seq : entry->seq;
    return observed.seq < baseline.seq || (observed.net == baseline.net && add_seq > observed.seq);
}

generation_id legacy_part_generation(const struct replica_entry *entries, uint32_t count, uint32_t which)
{
    uint64_t end_ms = EXPIRY_NEVER;
    for (uint32_t i = 0; i < count; i++) {
        const struct legacy_ttl *ttl = i == which ? adopted(&entries[i]) : carried(&entries[i]);
        if (!ttl) continue;
        if (i != which && (!has_observed(ttl, &entries[which]) || observed_only_cleared(ttl, entries, count, which)))
            continue;
        const uint64_t at_ms = carried_end_ms(entries, count, &entries[i]);
        if (at_ms < end_ms) end_ms = at_ms;
    }
    return generation_ending(end_ms);
}

generation_id legacy_value_generation(const struct replica_entry *entries, uint32_t count, uint64_t timestamp)
{
    uint64_t end_ms = EXPIRY_NEVER;
    for (uint32_t i = 0; i < count; i++) {
        const struct legacy_ttl *ttl = carried(&entries[i]);
        if (!ttl || ttl->set.time < timestamp) continue;
        const uint64_t at_ms = carried_end_ms(entries, count, &entries[i]);
        if (at_ms < end_ms) end_ms = at_ms;
    }
    return generation_ending(end_ms);
}

static void add_ttl(struct lifetime *l, generation_id since, uint64_t timestamp, uint64_t at_ms)
{
    REQUIRE(l->legacy_count < LEGACY_TTLS_MAX);
    l->legacy[l->legacy_count++] = (struct ttl){ since, timestamp, at_ms };
}

/* The latest SET, if it is a legacy one; or NULL. */
static const struct replica_entry *legacy_setter(const struct replicas *replicas, const struct lifetime *l)
{
    const struct replica_entry *writer = entries_latest_reset(replicas, l->holders, l->holders_count);
    const struct assignment *a = writer ? &writer->entry.extras->assigned : NULL;
    return a && a->has_value && a->generation == GENERATION_UNRECORDED ? writer : NULL;
}

/* The last time before `latest` was set at which the counter expired, as far as the entries show; or 0. "None" has
 * only the timestamp of a TTL, which probably was as long as this one. */
static uint64_t last_expiry_ms(const struct lifetime *l, const struct legacy_ttl *latest)
{
    const uint64_t set_ms = latest->set.time / 1000, length_ms = latest->at_ms > set_ms ? latest->at_ms - set_ms : 0;
    uint64_t last_ms = 0;
    for (uint32_t i = 0; i < l->holders_count; i++) {
        const struct replica_entry *writer = &l->holders[i];
        const struct extras *x = writer->entry.extras;
        const uint64_t end_ms = carried(writer) ? carried_end_ms(l->holders, l->holders_count, writer) : 0;
        if (end_ms <= set_ms && end_ms > last_ms) last_ms = end_ms;
        if (!x || x->assigned.has_value || x->assigned.timestamp.time == 0) continue;
        const uint64_t none_ms = length_ms < set_ms ? x->assigned.timestamp.time / 1000 + length_ms : set_ms;
        if (none_ms > last_ms) last_ms = none_ms;
    }
    return last_ms < set_ms ? last_ms : set_ms;
}

void legacy_counter_ttls(const struct replicas *replicas, struct lifetime *l)
{
    const struct legacy_ttl *latest = latest_ttl(l->holders, l->holders_count);
    if (latest) add_ttl(l, generation_ending(last_expiry_ms(l, latest) + 1), latest->set.time, latest->at_ms);
    const struct replica_entry *setter = legacy_setter(replicas, l);
    const uint64_t set_at = setter ? setter->entry.extras->assigned.timestamp.time : 0;
    if (setter && (!latest || latest->set.time < set_at))
        add_ttl(l, GENERATION_LEGACY_PERSISTENT, set_at, EXPIRY_NEVER);
}

/* A hash had a counter with its TTL, whose value was the time of its first EXPIRE. That TTL extended all fields that
 * expire after this time. It ended none: an EXPIRE that shortened the hash's life rewrote the fields. */
void legacy_collection_ttls(const struct replicas *replicas, struct lifetime *l)
{
    const struct replica_entry *setter = legacy_setter(replicas, l);
    if (!setter) return;
    const struct assignment *since = &setter->entry.extras->assigned;
    const struct legacy_ttl *ttl = adopted(setter);
    const uint64_t since_ms = since->value > 0 ? (uint64_t)since->value : 0;
    l->legacy_only_extends = true;
    add_ttl(l, generation_ending(since_ms + 1), since->timestamp.time, ttl ? ttl->at_ms : EXPIRY_NEVER);
}
