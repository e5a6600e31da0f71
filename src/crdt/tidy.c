/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/tidy.h"

#include "crdt/replicas.h"
#include "crdt/reset.h"
#include "crdt/window.h"

static bool is_everywhere(const struct share *share, const struct spread *spread)
{
    return share->replica < spread->count && share->entry.seq <= spread->stable[share->replica];
}

static const struct share *share_of(const struct share *shares, uint32_t count, uint32_t replica)
{
    for (uint32_t i = 0; i < count; i++) {
        if (shares[i].replica == replica) return &shares[i];
    }
    return NULL;
}

/* The owner of the share that it is about says the same, and everybody has heard it; and no boot can be split off any
 * more of what was seen. */
static bool is_spare_base(const struct share *shares, uint32_t count, const struct spread *spread,
                          const struct base_list *bases, uint32_t at)
{
    const struct replica_base *item = &bases->items[at];
    if (!base_list_is_plain(bases, at)) return false;
    const struct share *share = share_of(shares, count, item->replica);
    if (!share && spread->floors && item->replica < spread->count)
        return item->base.seq <= spread->floors[item->replica] && item->base.seq <= spread->stable[item->replica];
    if (!share || !is_everywhere(share, spread)) return false;
    return entry_is_bare(&share->entry) || entry_covers(&share->entry, item->base);
}

/* The deadline is "never" or one that the share has put behind it, or there is none. */
static bool is_free(const struct extras *x)
{
    if (x->due.set.time == 0 || (x->fresh && x->later.count == 0)) return true;
    return !x->assigned.has_value && (x->due.at_ms == DEADLINE_NEVER || stamp_equal(x->assigned.stamp, x->due.set));
}

bool tidy_is_volatile(const struct extras *x)
{
    return x && !is_free(x) && x->due.at_ms < DEADLINE_NEVER;
}

static bool predates_outage(struct stamp stamp, const struct spread *spread)
{
    return stamp.time / 1000 < spread->contact_ms;
}

bool tidy_expiry_is_protected(const struct extras *x, const struct spread *spread)
{
    return tidy_is_volatile(x) && predates_outage(x->due.set, spread);
}

/* Of the assignment or of the deadline, whichever is later. */
static struct stamp last_stamp(const struct extras *x)
{
    return x->due.set.time > x->assigned.stamp.time ? x->due.set : x->assigned.stamp;
}

/* Nothing that "none" or "never" at that stamp would have to beat. All whose shares ended with one deadline say the
 * same "none", and none of them has to wait for the others; nor for a deadline that had nothing left to end. */
static bool is_harmless(const struct extras *x, struct stamp none)
{
    if (!x || last_stamp(x).time == 0) return true;
    const bool is_never = x->due.set.time > 0 && x->due.at_ms == DEADLINE_NEVER;
    return !x->assigned.has_value && is_free(x) && (x->fresh || is_never || stamp_equal(x->assigned.stamp, none));
}

/* Everybody has an assignment that holds instead. At the same stamp "none" does. */
static bool is_spare_value(const struct replicas *replicas, const struct share *shares, uint32_t count, uint32_t which,
                           const struct spread *spread)
{
    const struct stamp own = shares[which].entry.extras->assigned.stamp;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (i == which || !x || !is_everywhere(&shares[i], spread)) continue;
        if (stamp_is_later(replicas, x->assigned.stamp, own)) return true;
        if (!x->assigned.has_value && stamp_equal(x->assigned.stamp, own)) return true;
    }
    return false;
}

/* The share is under a deadline, and a later one has ended: that is known by the "none" it left. */
static bool is_replaced_by(const struct replicas *replicas, const struct extras *x, const struct extras *none)
{
    return tidy_is_volatile(x) && stamp_is_of_deadline(none->assigned.stamp) &&
           stamp_is_later(replicas, none->assigned.stamp, x->due.set);
}

/* Of "none" or "never": a later assignment holds that everybody has, or nobody has any that it would have to beat. */
static bool is_spare_end(const struct replicas *replicas, const struct share *shares, uint32_t count, uint32_t which,
                         const struct spread *spread)
{
    const struct extras *own = shares[which].entry.extras;
    /* Who is beside a deadline, or under "never", says so for as long as somebody is under an earlier one. */
    bool is_last = shares[which].entry.seq <= spread->settled, is_needed = own->due.set.time > 0;
    for (uint32_t i = 0; i < count; i++) is_needed |= is_replaced_by(replicas, shares[i].entry.extras, own);
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (i == which) continue;
        const bool has_spread = is_everywhere(&shares[i], spread);
        if (!is_needed && has_spread && x && stamp_is_later(replicas, x->assigned.stamp, last_stamp(own))) return true;
        is_last &= has_spread && is_harmless(x, last_stamp(own));
    }
    /* An excused member may yet bring a value or a TTL that this has to beat. Keeping it for live counters and for
     * those from before the outage takes bounded memory. */
    if (spread->contact_ms > 0 && shares_exist(replicas, shares, count)) return false;
    const bool cancels_ttl = own->due.set.time > 0 && !window_is_dependent(own);
    if (cancels_ttl && predates_outage(own->due.set, spread)) return false;
    return is_last && !predates_outage(last_stamp(own), spread);
}

/* What another's deadline has cleared is not gone for good before that one's owner says so, who may yet hear that the
 * deadline was moved in time. */
static bool is_nothing(const struct share *shares, uint32_t count, uint32_t which)
{
    const struct share *share = &shares[which];
    const struct extras *own = share->entry.extras;
    if (own && own->is_over && !own->fresh) return true;
    if (shares_part(shares, count, which) != 0 || share_exists(shares, count, which)) return false;
    const uint64_t foreign = shares_foreign_base(shares, count, share).seq, self = own ? own->self_base.seq : 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (i == which || !x || !x->is_over) continue;
        const uint64_t seen = base_list_seen(&x->later, share->replica, share->entry.seq).seq;
        if (seen > foreign && seen >= self) return false;
    }
    return true;
}

struct findings {
    uint32_t bases;  /* that are spare */
    uint32_t later;  /* the same, of what a deadline beside the share is to end */
    bool value, end; /* so is the one that was assigned, or "none" and "never" */
    bool is_nothing;
};

static struct findings look(const struct replicas *replicas, const struct share *shares, uint32_t count, uint32_t which,
                            const struct spread *spread)
{
    const struct extras *x = shares[which].entry.extras;
    struct findings f = { .is_nothing = is_nothing(shares, count, which) };
    for (uint32_t i = 0; x && i < x->bases.count; i++) f.bases += is_spare_base(shares, count, spread, &x->bases, i);
    for (uint32_t i = 0; x && x->fresh && i < x->later.count; i++)
        f.later += is_spare_base(shares, count, spread, &x->later, i);
    if (x && x->assigned.has_value)
        f.value = is_spare_value(replicas, shares, count, which, spread);
    else if (x && last_stamp(x).time > 0 && is_free(x))
        f.end = is_spare_end(replicas, shares, count, which, spread);
    /* A remaining baseline may be for a replica without an owner. Retirement needs the time of the deletion. */
    if (f.end && f.bases < x->bases.count) f.end = shares_exist(replicas, shares, count);
    return f;
}

/* Whether the entry itself says that the share is nothing, in the way that leaves nothing behind. */
static bool says_nothing(const struct entry *own, struct base foreign)
{
    const struct extras *x = own->extras;
    return x && own->net == 0 && x->self_base.seq > 0 && x->self_base.net == 0 && x->self_base.seq >= foreign.seq;
}

/* While a share is under a deadline others may go by this very version of it (window.h), so it is left alone. The
 * deadline can be put behind it when all know what is known here, and whoever moved it in time would have been heard;
 * but not while it is the last one, runs, and holds for others by that. */
static struct untidy judge_end(const struct replicas *replicas, const struct share *shares, uint32_t count,
                               uint32_t which, const struct spread *spread)
{
    const struct extras *own = shares[which].entry.extras;
    bool holds = !own->fresh && !own->is_over && shares_exist(replicas, shares, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        holds &= !window_is_meant(x) || !stamp_is_later(replicas, x->due.set, own->due.set);
    }
    if (holds) return (struct untidy){ 0 }; /* only a change or the expiry ends that, and both queue the counter */
    struct untidy u = { .waits = true };
    bool have_all = true;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (tidy_expiry_is_protected(x, spread)) return (struct untidy){ .waits = true };
        have_all &= is_everywhere(&shares[i], spread);
        if (x && x->is_over && x->due.at_ms > spread->past_ms && x->due.at_ms > u.until_ms) u.until_ms = x->due.at_ms;
    }
    u.is_under_deadline = have_all && u.until_ms == 0;
    return u;
}

struct untidy tidy_judge(const struct replicas *replicas, const struct share *shares, uint32_t count, uint32_t which,
                         const struct spread *spread)
{
    const struct entry *own = &shares[which].entry;
    const struct extras *x = own->extras;
    const struct findings f = look(replicas, shares, count, which, spread);
    const struct base foreign = shares_foreign_base(shares, count, &shares[which]);
    if (f.later > 0) return (struct untidy){ .is_due = true };
    const bool is_ending = f.is_nothing || (x && x->fresh && x->is_over);
    if (tidy_is_volatile(x) && is_ending) return judge_end(replicas, shares, count, which, spread);
    if (tidy_is_volatile(x)) return (struct untidy){ .waits = x->fresh };
    struct untidy u = { .is_due = f.bases > 0 || f.value || f.end };
    u.waits = x && (x->bases.count > 0 || (last_stamp(x).time > 0 && !x->assigned.has_value && is_free(x)));
    if (x && x->assigned.has_value) {
        const struct assignment holds = shares_assigned(replicas, shares, count);
        u.waits |= !holds.has_value || stamp_is_later(replicas, holds.stamp, x->assigned.stamp);
    }
    const bool is_more = x && (x->bases.count > 0 || x->assigned.stamp.time > 0 || x->due.set.time > 0);
    if (f.is_nothing)
        u.is_due |= !says_nothing(own, foreign) || (!is_more && !entry_is_bare(own));
    else
        u.is_due |= foreign.seq > 0 && !entry_covers(own, foreign);
    return u;
}

static bool share_is_idle(const struct share *shares, uint32_t count, uint32_t which)
{
    const struct entry *entry = &shares[which].entry;
    const struct extras *x = entry->extras;
    if (!x) return entry->seq > 0;
    if (x->bases.count > 0 || x->fresh || x->is_over) return false;
    const bool is_sole_value = count == 1 && x->assigned.has_value;
    if (tidy_is_volatile(x)) return is_sole_value || share_exists(shares, count, which);
    return is_sole_value && (says_nothing(entry, (struct base){ 0 }) || share_exists(shares, count, which));
}

bool tidy_is_idle(const struct share *shares, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!share_is_idle(shares, count, i)) return false;
    }
    return count > 0;
}

static void drop_spare(const struct share *shares, uint32_t count, const struct spread *spread, struct base_list *bases)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < bases->count; i++) {
        if (!is_spare_base(shares, count, spread, bases, i)) bases->items[left++] = bases->items[i];
    }
    bases->count = left;
}

enum err tidy_write(const struct replicas *replicas, struct share *shares, uint32_t count, uint32_t which,
                    const struct spread *spread, uint64_t seq_open)
{
    struct entry *own = &shares[which].entry;
    const struct findings f = look(replicas, shares, count, which, spread);
    const struct base foreign = shares_foreign_base(shares, count, &shares[which]);
    enum err err = entry_renew(own, seq_open, f.is_nothing);
    if (err != ERR_OK) return err;
    struct extras *x = own->extras;
    if (foreign.seq > 0 && !entry_covers(own, foreign)) {
        x->self_base = foreign;
        x->after = x->add_seq > foreign.seq;
    }
    drop_spare(shares, count, spread, &x->bases);
    if (x->fresh) drop_spare(shares, count, spread, &x->later);
    if (f.value || f.end) x->assigned = (struct assignment){ 0 };
    if (!f.end) return ERR_OK;
    x->due = (struct deadline){ 0 };
    x->fresh = false;
    x->later.count = 0;
    return ERR_OK;
}

bool tidy_is_spare(const struct share *shares, uint32_t count, uint32_t which, uint32_t own,
                   const struct spread *spread)
{
    const uint32_t replica = shares[which].replica;
    if (!entry_is_bare(&shares[which].entry) || !is_everywhere(&shares[which], spread)) return false;
    for (uint32_t i = 0; i < count; i++) {
        const struct extras *x = shares[i].entry.extras;
        if (!x) continue;
        if (shares[i].replica == own && base_list_find(&x->bases, replica)) return false;
        /* What is in `later` becomes a base when the deadline passes. */
        if ((shares[i].replica == own || !x->is_over) && base_list_find(&x->later, replica)) return false;
    }
    return true;
}

bool tidy_is_bare(const struct share *shares, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (shares[i].entry.seq > 0 && !entry_is_bare(&shares[i].entry)) return false;
    }
    return true;
}

bool tidy_may_go(const struct share *shares, uint32_t count, uint32_t own, const struct spread *spread)
{
    for (uint32_t i = 0; i < count; i++) {
        if (shares[i].entry.seq > 0 && !is_everywhere(&shares[i], spread)) return false;
        if (shares[i].replica == own && shares[i].entry.seq > spread->settled) return false;
    }
    return tidy_is_bare(shares, count);
}
