/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/fallback.h"

#include "base/alloc.h"
#include "crdt/reset.h"

/* Used when the entry no longer has the TTL. It is the shortest that EXPIRE sets. */
#define UNKNOWN_TTL_MS 1000u
/* Leaves room for a fallback's stamp above that of a dependent share. */
#define STAMP_MIN (DEPENDENT_TIME + 4)

static bool has_stamp(const struct extras *x, struct stamp stamp)
{
    return x && (stamp_equal(x->due.set, stamp) || stamp_equal(x->assigned.stamp, stamp));
}

static struct stamp latest_stamp(const struct replicas *replicas, const struct extras *x)
{
    return stamp_is_later(replicas, x->due.set, x->assigned.stamp) ? x->due.set : x->assigned.stamp;
}

bool late_expiry_find(const struct replicas *replicas, const struct share *arriving, const struct extras *previous,
                      uint64_t now_ms, struct late_expiry *ret_expiry)
{
    const struct extras *x = arriving->entry.extras;
    const struct deadline *due = window_due(x);
    struct late_expiry found = {
        x, arriving->replica, latest_stamp(replicas, x), now_ms + UNKNOWN_TTL_MS, false, false
    };
    const bool has_passed = due && due->at_ms <= now_ms && !has_stamp(previous, due->set);
    if (has_passed && deadline_is_fallback(due)) {
        found.stamp = due->set;
    } else if (has_passed && stamp_equal(due->set, found.stamp)) {
        const uint64_t set_ms = due->set.time / 1000;
        if (set_ms < due->at_ms) found.fallback_ms = now_ms + (due->at_ms - set_ms);
    } else {
        found.is_concluded = !x->assigned.has_value && stamp_equal(x->assigned.stamp, found.stamp);
        if (!found.is_concluded || has_stamp(previous, found.stamp)) return false;
    }
    if (found.stamp.time < STAMP_MIN) return false;
    *ret_expiry = found;
    return true;
}

/* Whether the expiry ends some of shares[which], which exists. */
static bool is_covered(const struct share *shares, uint32_t count, uint32_t which, const struct late_expiry *expiry)
{
    const struct share *share = &shares[which];
    const struct base_list *seen = expiry->is_concluded ? &expiry->extras->bases : &expiry->extras->later;
    bool is_foreign;
    const struct base cleared = shares_base(shares, count, which, &is_foreign);
    const struct base observed = base_list_seen(seen, share->replica, share->entry.seq);
    if (share->replica == expiry->sender || observed.seq > cleared.seq) return true;
    /* The first increment of a window has the seq of the baseline that cleared the previous window. */
    return observed.seq > 0 && observed.seq == cleared.seq && observed.net != cleared.net;
}

/* Whether some of the share, which exists, would still count at the fallback deadline. */
static bool outlives(const struct share *share, const struct late_expiry *expiry)
{
    const struct deadline *due = window_due(share->entry.extras);
    if (share->replica == expiry->sender || (due && due->at_ms <= expiry->fallback_ms)) return false;
    return !share_is_observed(share, &expiry->extras->bases) &&
           (expiry->is_concluded || !share_is_observed(share, &expiry->extras->later));
}

/* Whether this node has already seen the key expire, possibly by another node's fallback for this same expiry. */
static bool has_seen_end(const struct window *w, const struct late_expiry *expiry)
{
    if (window_has_expired(w) || expiry->predates_hash) return true;
    return !w->has_value && w->assigned.time + 1 == expiry->stamp.time && w->assigned.replica != expiry->stamp.replica;
}

struct fallback_plan fallback_decide(const struct window *w, const struct share *shares, uint32_t count, uint32_t own,
                                     const struct late_expiry *expiry)
{
    const struct extras *mine = NULL; /* its mark also stands for the shares of former ids */
    struct stamp known = { 0 };
    bool covers = false, has_survivor = false, is_anchored = w->has_value;
    bool is_observed = false, has_ttl = false; /* of the survivors */
    uint32_t existing = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (shares[i].replica == own) mine = x;
        if (x && stamp_is_later(w->replicas, latest_stamp(w->replicas, x), known)) known = latest_stamp(w->replicas, x);
        if (!share_exists(shares, count, i)) continue;
        existing++;
        const bool is_local = shares[i].replica == own || share_is_former(w->replicas, &shares[i]);
        const bool covers_share = is_covered(shares, count, i, expiry);
        if (is_local && outlives(&shares[i], expiry)) {
            has_survivor = true;
            has_ttl |= window_due(x) != NULL;
            is_observed |= covers_share && !window_due(x);
        }
        if (covers_share)
            covers = true;
        else if (!is_local)
            is_anchored |= window_is_anchor(w, shares, count, i);
    }
    const bool is_new = stamp_is_later(w->replicas, expiry->stamp, known);
    const bool is_latest = is_new || stamp_equal(expiry->stamp, known);
    const bool is_overridden = stamp_is_later(w->replicas, w->assigned, expiry->stamp);
    const bool is_original = stamp_is_of_deadline(expiry->stamp);
    struct fallback_plan plan = { .ends_counter = is_latest && is_original && (covers || w->has_value) };
    /* An odd "none" is that of a DEL, unless its stamp is just before a known expiry's. */
    const bool is_of_fallback = w->assigned.time == expiry->stamp.time + 1;
    if (!has_survivor || (expiry->is_concluded && !is_original && !is_of_fallback)) return plan;
    const bool is_deleted = is_overridden && !stamp_is_of_deadline(w->assigned);
    const bool is_restarted = has_seen_end(w, expiry) && !is_observed && !has_ttl; /* (4) */
    const bool may_be_on_top = window_is_dependent(mine) || (is_new && !is_restarted);
    const bool loses_support = (is_observed && is_original) || (covers && !is_anchored && may_be_on_top);
    const bool is_orphaned = loses_support && !is_deleted && !window_governs_all(w);
    plan.ends_counter &= is_orphaned || !is_restarted;
    plan.sets_deadline = (plan.ends_counter && is_new) || is_orphaned;
    plan.sets_dependent = !plan.sets_deadline && !is_restarted && is_new && existing > 1 && window_may_depend(w, mine);
    return plan;
}

enum err fallback_set(const struct replicas *replicas, struct share *shares, uint32_t count, uint64_t seq_open,
                      const struct late_expiry *expiry)
{
    struct share *own = &shares[count - 1];
    const struct extras *x = own->entry.extras;
    struct deadline due = { { (expiry->stamp.time - 1) | 1, own->replica }, expiry->fallback_ms };
    if (x && stamp_equal(x->assigned.stamp, due.set)) due.set.time -= 2; /* or it would read as concluded */
    struct base_list later = { 0 };
    enum err err = x ? base_list_copy(&x->later, &later) : ERR_OK;
    base_list_settle(&later);
    for (uint32_t i = 0; i + 1 < count && err == ERR_OK; i++) {
        if (!share_is_former(replicas, &shares[i]) || !share_exists(shares, count, i)) continue;
        struct replica_base item = { shares[i].replica, .base = { shares[i].entry.seq, shares[i].entry.net } };
        err = base_list_raise(&later, &(struct base_list){ .items = &item, .count = 1 });
    }
    if (err == ERR_OK) err = entry_set_due(&own->entry, seq_open, &due, &later);
    if (err != ERR_OK) mem_free(later.items);
    return err;
}
