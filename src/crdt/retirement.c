/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/retirement.h"

bool retirement_covers(const struct retirement_rules *rules, const struct share *share)
{
    return share->replica < rules->spread.count && rules->ownerless_since_ms[share->replica] > 0 &&
           share->entry.seq > 0 && !entry_is_bare(&share->entry);
}

static bool is_final(const struct share *share, const struct spread *spread)
{
    const struct extras *x = share->entry.extras;
    if (x && x->is_over && x->due.at_ms > spread->past_ms) return false;
    return share->replica < spread->count && share->entry.seq <= spread->stable[share->replica];
}

static bool is_empty_alone(const struct replicas *replicas, const struct share *share)
{
    return shares_part(share, 1, 0) == 0 && !shares_exist(replicas, share, 1);
}

/* Rule (3). A drain leaves no timestamp, and neither does a DEL that an older release has partly collected. */
static bool is_retained(const struct replicas *replicas, const struct share *share, struct stamp ended,
                        const struct retirement_rules *rules)
{
    const struct extras *x = share->entry.extras;
    const bool has_running_ttl = tidy_is_volatile(x) && !x->is_over;
    if (!has_running_ttl && is_empty_alone(replicas, share)) return false;
    if (ended.time == 0) return rules->ownerless_since_ms[share->replica] > rules->deleted_before_ms;
    return !stamp_is_of_deadline(ended) && ended.time / 1000 > rules->deleted_before_ms;
}

enum retirement_verdict retirement_judge(const struct replicas *replicas, const struct share *shares, uint32_t count,
                                         uint32_t own, const struct retirement_rules *rules)
{
    bool has_ownerless = false, waits = false;
    for (uint32_t i = 0; i < count; i++) {
        if (!is_final(&shares[i], &rules->spread)) return RETIREMENT_WAITS;
        has_ownerless |= retirement_covers(rules, &shares[i]);
    }
    if (!has_ownerless || shares_exist(replicas, shares, count)) return RETIREMENT_WAITS;
    const struct stamp ended = shares_assigned(replicas, shares, count).stamp;
    for (uint32_t i = 0; i < count; i++) {
        const struct share *share = &shares[i];
        if (retirement_covers(rules, share)) {
            waits |= is_retained(replicas, share, ended, rules);
        } else if (tidy_is_volatile(share->entry.extras)) {
            waits = true; /* its owner makes the expiry permanent first */
        } else if (!is_empty_alone(replicas, share)) {
            if (share->replica == own) return RETIREMENT_NEEDS_OWN_REWRITE;
            waits = true; /* for its owner's rewrite */
        }
    }
    return waits ? RETIREMENT_WAITS : RETIREMENT_DUE;
}
