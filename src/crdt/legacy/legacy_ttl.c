/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/legacy/legacy_ttl.h"

static generation_id generation_ending(uint64_t at_ms)
{
    if (at_ms == EXPIRY_NEVER) return GENERATION_LEGACY_PERSISTENT;
    if (at_ms < GENERATION_LEGACY_FIRST) return GENERATION_LEGACY_FIRST;
    return at_ms < GENERATION_LEGACY_PERSISTENT ? at_ms : GENERATION_LEGACY_PERSISTENT - 1;
}

/* The TTL that the entry carries, or NULL. */
static const struct legacy_ttl *carried(const struct share *share)
{
    const struct extras *x = share->entry.extras;
    return x && x->legacy.set.time > 0 ? &x->legacy : NULL;
}

/* The same, if the entry's increments expire with it. "None" at the TTL's timestamp says that they came later. */
static const struct legacy_ttl *adopted(const struct share *share)
{
    const struct legacy_ttl *ttl = carried(share);
    if (!ttl || ttl->is_exempt) return NULL;
    const struct assignment *assigned = &share->entry.extras->assigned;
    return !assigned->has_value && stamp_equal(assigned->stamp, ttl->set) ? NULL : ttl;
}

/* The latest adopted TTL, or NULL. */
static const struct legacy_ttl *latest_ttl(const struct share *shares, uint32_t count)
{
    const struct legacy_ttl *latest = NULL;
    for (uint32_t i = 0; i < count; i++) {
        const struct legacy_ttl *ttl = adopted(&shares[i]);
        if (!ttl || (latest && ttl->set.time < latest->set.time)) continue;
        const bool is_same = latest && ttl->set.time == latest->set.time;
        if (!is_same || ttl->at_ms > latest->at_ms) latest = ttl;
    }
    return latest;
}

/* Whether the TTL's setter observed increments of the share that it has not reset or given a later TTL since. */
static bool has_observed(const struct legacy_ttl *ttl, const struct share *share)
{
    const struct replica_base *item = base_list_find(&ttl->observed, share->replica);
    const struct extras *x = share->entry.extras;
    if (!item || item->base.seq > share->entry.seq) return false;
    if (!x) return true;
    const bool is_superseded = x->legacy.set.time >= ttl->set.time + !x->legacy.is_exempt;
    return x->self_base.seq <= item->base.seq && !is_superseded;
}

/* When the TTL that the share carries passes, after extensions. */
static uint64_t carried_end_ms(const struct share *shares, uint32_t count, const struct share *share)
{
    const struct legacy_ttl *own = carried(share), *latest = latest_ttl(shares, count);
    if (!latest || latest->set.time < own->set.time) return own->at_ms;
    bool is_extended = own->at_ms > latest->set.time / 1000 || own->set.time == latest->set.time;
    for (uint32_t i = 0; i < count && !is_extended; i++) {
        const struct legacy_ttl *copy = carried(&shares[i]);
        const bool is_setter = copy && copy->set.time == latest->set.time && copy->set.replica == shares[i].replica;
        is_extended = is_setter && has_observed(copy, share);
    }
    return is_extended ? latest->at_ms : own->at_ms;
}

/* The TTL's setter listed the share, but a reset has cleared all increments that it saw. */
static bool observed_only_cleared(const struct legacy_ttl *ttl, const struct share *shares, uint32_t count,
                                  uint32_t which)
{
    bool is_foreign;
    const struct base base = shares_base(shares, count, which, &is_foreign);
    const struct base seen = base_list_find(&ttl->observed, shares[which].replica)->base;
    const struct entry *entry = &shares[which].entry;
    const uint64_t add_seq = entry->extras ? entry->extras->add_seq : entry->seq;
    return seen.seq < base.seq || (seen.net == base.net && add_seq > seen.seq);
}

generation_id legacy_part_generation(const struct share *shares, uint32_t count, uint32_t which)
{
    uint64_t end_ms = EXPIRY_NEVER;
    for (uint32_t i = 0; i < count; i++) {
        const struct legacy_ttl *ttl = i == which ? adopted(&shares[i]) : carried(&shares[i]);
        if (!ttl) continue;
        if (i != which && (!has_observed(ttl, &shares[which]) || observed_only_cleared(ttl, shares, count, which)))
            continue;
        const uint64_t at_ms = carried_end_ms(shares, count, &shares[i]);
        if (at_ms < end_ms) end_ms = at_ms;
    }
    return generation_ending(end_ms);
}

generation_id legacy_value_generation(const struct share *shares, uint32_t count, uint64_t stamp)
{
    uint64_t end_ms = EXPIRY_NEVER;
    for (uint32_t i = 0; i < count; i++) {
        const struct legacy_ttl *ttl = carried(&shares[i]);
        if (!ttl || ttl->set.time < stamp) continue;
        const uint64_t at_ms = carried_end_ms(shares, count, &shares[i]);
        if (at_ms < end_ms) end_ms = at_ms;
    }
    return generation_ending(end_ms);
}

static void add_ttl(struct lifetime *l, generation_id since, uint64_t stamp, uint64_t at_ms)
{
    REQUIRE(l->legacy_count < LEGACY_TTLS_MAX);
    l->legacy[l->legacy_count++] = (struct ttl){ since, stamp, at_ms };
}

/* The latest SET, if it is a legacy one; or NULL. */
static const struct share *legacy_setter(const struct replicas *replicas, const struct lifetime *l)
{
    const struct share *share = shares_latest_reset(replicas, l->holders, l->holders_count);
    const struct assignment *a = share ? &share->entry.extras->assigned : NULL;
    return a && a->has_value && a->generation == GENERATION_UNRECORDED ? share : NULL;
}

/* The last time before `latest` was set at which the counter expired, as far as the entries show; or 0. "None" has
 * only the timestamp of a TTL, which probably was as long as this one. */
static uint64_t last_expiry_ms(const struct lifetime *l, const struct legacy_ttl *latest)
{
    const uint64_t set_ms = latest->set.time / 1000, length_ms = latest->at_ms > set_ms ? latest->at_ms - set_ms : 0;
    uint64_t last_ms = 0;
    for (uint32_t i = 0; i < l->holders_count; i++) {
        const struct share *share = &l->holders[i];
        const struct extras *x = share->entry.extras;
        const uint64_t end_ms = carried(share) ? carried_end_ms(l->holders, l->holders_count, share) : 0;
        if (end_ms <= set_ms && end_ms > last_ms) last_ms = end_ms;
        if (!x || x->assigned.has_value || x->assigned.stamp.time == 0) continue;
        const uint64_t none_ms = length_ms < set_ms ? x->assigned.stamp.time / 1000 + length_ms : set_ms;
        if (none_ms > last_ms) last_ms = none_ms;
    }
    return last_ms < set_ms ? last_ms : set_ms;
}

void legacy_counter_ttls(const struct replicas *replicas, struct lifetime *l)
{
    const struct legacy_ttl *latest = latest_ttl(l->holders, l->holders_count);
    if (latest) add_ttl(l, generation_ending(last_expiry_ms(l, latest) + 1), latest->set.time, latest->at_ms);
    const struct share *setter = legacy_setter(replicas, l);
    const uint64_t set_at = setter ? setter->entry.extras->assigned.stamp.time : 0;
    if (setter && (!latest || latest->set.time < set_at))
        add_ttl(l, GENERATION_LEGACY_PERSISTENT, set_at, EXPIRY_NEVER);
}

/* A hash had a counter with its TTL, whose value was the time of its first EXPIRE. That TTL extended all fields that
 * expire after this time. It ended none: an EXPIRE that shortened the hash's life rewrote the fields. */
void legacy_collection_ttls(const struct replicas *replicas, struct lifetime *l)
{
    const struct share *setter = legacy_setter(replicas, l);
    if (!setter) return;
    const struct assignment *since = &setter->entry.extras->assigned;
    const struct legacy_ttl *ttl = adopted(setter);
    const uint64_t since_ms = since->value > 0 ? (uint64_t)since->value : 0;
    l->legacy_only_extends = true;
    add_ttl(l, generation_ending(since_ms + 1), since->stamp.time, ttl ? ttl->at_ms : EXPIRY_NEVER);
}
