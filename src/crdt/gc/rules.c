/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/gc/rules.h"

#include "base/alloc.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"

bool spread_has_entry(const struct spread *spread, const struct share *share)
{
    return share->replica < spread->count && share->entry.seq <= spread->stable[share->replica];
}

/* An excused member may have seen what happened at this HLC time. */
static bool predates_outage(const struct spread *spread, uint64_t time)
{
    return time / 1000 < spread->contact_ms;
}

/* Rule (1): ended generations */

bool gc_is_final(const struct gc_subject *g, generation_id generation)
{
    const uint64_t end_ms = lifetime_end_ms(g->lifetime, generation);
    return end_ms <= g->lifetime->now_ms && end_ms <= g->spread->past_ms &&
           !predates_outage(g->spread, generation_born(generation));
}

/* What the counter holds, seen from one share. */
struct census {
    bool exists, others_hold;
    bool holds_value;                  /* the share's own value is held */
    bool keeps_parts, keeps_value;     /* of its holdings, some are not final */
    bool has_final_parts, has_waiting; /* some are final; some have ended and are not */
    uint64_t until_ms;
};

static void count_own(struct census *c, const struct gc_subject *g, const struct holding *h, uint64_t end_ms)
{
    const bool has_ended = end_ms <= g->lifetime->now_ms, is_final = has_ended && gc_is_final(g, h->generation);
    if (h->kind == HOLDING_VALUE) {
        c->holds_value = true;
        c->keeps_value = !is_final;
    } else {
        c->keeps_parts |= !is_final;
        c->has_final_parts |= is_final;
    }
    c->has_waiting |= has_ended && !is_final;
    if (has_ended && end_ms > g->spread->past_ms && end_ms > c->until_ms) c->until_ms = end_ms;
}

static struct census census_of(const struct gc_subject *g, uint32_t which)
{
    struct census c = { 0 };
    struct contents contents = contents_of(g->replicas, g->view);
    for (struct holding h; contents_next(&contents, &h);) {
        const bool is_own = h.share == which;
        if (g->role != GC_HOLDS_DATA) { /* a legacy value, which is part of the TTL */
            c.holds_value |= is_own;
            c.keeps_value |= is_own && g->role == GC_HEAD_IN_USE;
            continue;
        }
        const uint64_t end_ms = lifetime_end_ms(g->lifetime, h.generation);
        c.exists |= end_ms > g->lifetime->now_ms;
        c.others_hold |= !is_own;
        if (is_own) count_own(&c, g, &h, end_ms);
    }
    c.exists |= g->role == GC_HEAD_IN_USE;
    return c;
}

/* Rule (2): baselines and hidden values */

/* The target's owner says the same on all members, and no incarnation that was observed can be reassigned any more. */
static bool is_spare_base(const struct gc_subject *g, const struct base_list *bases, uint32_t at)
{
    const struct replica_base *item = &bases->items[at];
    const struct spread *spread = g->spread;
    if (!base_list_is_plain(bases, at)) return false;
    const struct share *share = view_find(g->view, item->replica);
    if (!share && spread->floors && item->replica < spread->count)
        return item->base.seq <= spread->floors[item->replica] && item->base.seq <= spread->stable[item->replica];
    return share && spread_has_entry(spread, share) && entry_records_reset(&share->entry, item->base);
}

/* A step names an incarnation that has been reassigned. Any rewrite turns it into a plain baseline, which can go. */
static bool has_reassigned_step(const struct spread *spread, const struct base_list *bases)
{
    for (uint32_t i = 0; i < bases->count && bases->has_parts; i++) {
        if (bases->items[i].part != REPLICA_NONE && bases->items[i].part < spread->count) return true;
    }
    return false;
}

/* A DEL has written it, even if a SET NX has followed. */
static bool is_none(const struct assignment *a)
{
    return a->stamp.time > 0 && (!a->has_value || a->created > 0);
}

/* What the other entries' resets mean for a share's assignment. */
struct rivals {
    bool hide_value, supersede_stamp; /* by an entry that all members have */
    bool have_hidden_value;           /* which the share's stamp hides */
    bool assign;                      /* some entry has a value or "none" */
    bool are_everywhere;              /* all entries are on all members */
};

static struct rivals rivals_of(const struct gc_subject *g, uint32_t which)
{
    const struct assignment *own = &g->view.shares[which].entry.extras->assigned;
    const struct assignment none = { .stamp = own->stamp };
    struct rivals r = { .are_everywhere = true };
    for (uint32_t i = 0; i < g->view.count; i++) {
        if (i == which) continue;
        const struct extras *x = g->view.shares[i].entry.extras;
        const bool is_everywhere = spread_has_entry(g->spread, &g->view.shares[i]);
        r.are_everywhere &= is_everywhere;
        if (!extras_assign(x)) continue;
        r.assign = true;
        r.have_hidden_value |= assignment_hides(g->replicas, &none, &x->assigned);
        if (!is_everywhere || x->assigned.stamp.time == 0) continue;
        r.hide_value |= assignment_hides(g->replicas, &x->assigned, own);
        r.supersede_stamp |= own->stamp.time > 0 && stamp_is_later(g->replicas, x->assigned.stamp, own->stamp);
    }
    return r;
}

/* A DEL from before a member was excused has to beat that member's earlier SET. The baselines stay with it for a member
 * on release 0.4.0, which does not copy resets (receiver.h). */
static bool keeps_reset(const struct gc_subject *g, const struct extras *x)
{
    const struct spread *spread = g->spread;
    const uint64_t time = x->assigned.stamp.time;
    const bool predates_excusal =
        spread->contact_ms > 0 && time > 0 && time / 1000 < spread->contact_ms + spread->grace_ms;
    return g->is_pinned || (predates_excusal && (is_none(&x->assigned) || x->bases.count > 0));
}

/* Rules (3) and (4): "none" and the TTL record */

static bool is_settled(const struct gc_subject *g, uint32_t which, const struct rivals *r)
{
    return r->are_everywhere && g->view.shares[which].entry.seq <= g->spread->settled;
}

static bool is_spare_none(const struct gc_subject *g, uint32_t which, const struct census *c, const struct rivals *r)
{
    if (r->supersede_stamp) return true;
    /* An excused member may yet bring a value that this has to hide. Keeping it for live counters takes bounded
     * memory. */
    if (g->spread->contact_ms > 0 && c->exists) return false;
    return is_settled(g, which, r) && !r->have_hidden_value;
}

/* An excused member may have added to a generation that they cover. */
static bool ttls_predate_outage(const struct spread *spread, const struct extras *x)
{
    const struct ttl_record *t = &x->ttls;
    return (x->legacy.set.time > 0 && predates_outage(spread, 0)) ||
           (t->current.stamp > 0 && predates_outage(spread, generation_born(t->current.since))) ||
           (t->ended.stamp > 0 && predates_outage(spread, generation_born(t->ended.since)));
}

/* Planning */

static void plan_assignment(struct gc_plan *p, const struct gc_subject *g, uint32_t which, const struct census *c,
                            const struct rivals *r)
{
    const struct extras *x = g->view.shares[which].entry.extras;
    const struct assignment *a = &x->assigned;
    const bool is_kept = keeps_reset(g, x);
    uint32_t spare_bases = 0;
    for (uint32_t i = 0; i < x->bases.count && !is_kept; i++) spare_bases += is_spare_base(g, &x->bases, i);
    p->drops_bases = spare_bases > 0;
    p->drops_value = a->has_value && (c->holds_value ? !c->keeps_value : r->hide_value);
    const bool leaves_none = is_none(a) || (a->stamp.time > 0 && p->drops_value);
    /* Retiring a replica without an owner needs the time of the reset that the remaining baselines are from. */
    const bool dates_bases = spare_bases < x->bases.count && !c->exists && !r->hide_value;
    p->drops_stamp = leaves_none && !is_kept && !dates_bases && is_spare_none(g, which, c, r);
    p->is_due |= p->drops_bases || p->drops_value || p->drops_stamp || has_reassigned_step(g->spread, &x->bases);
    p->waits |= x->bases.count > 0 || leaves_none || r->have_hidden_value || (a->has_value && !c->holds_value);
}

/* Another entry's "none" stays until the writes that were concurrent with its DEL are on all members. */
static void plan_ttls(struct gc_plan *p, const struct gc_subject *g, uint32_t which, const struct census *c,
                      const struct rivals *r)
{
    const struct extras *x = g->view.shares[which].entry.extras;
    if (!extras_have_ttl(x) || c->exists || c->others_hold || c->keeps_parts || r->assign) return;
    const bool keeps_assignment =
        (x->assigned.has_value && !p->drops_value) || (x->assigned.stamp.time > 0 && !p->drops_stamp);
    p->drops_ttls = !keeps_assignment && is_settled(g, which, r) && !ttls_predate_outage(g->spread, x);
    p->is_due |= p->drops_ttls;
    p->waits = true;
}

/* Whether the entry itself says that it has no increments, in the way that leaves nothing behind. */
static bool is_zeroed(const struct entry *own, struct base foreign)
{
    const struct extras *x = own->extras;
    return x && own->net == 0 && x->self_base.seq > 0 && x->self_base.net == 0 && x->self_base.seq >= foreign.seq &&
           x->parts.count == 0 && !x->after;
}

struct gc_plan gc_plan(const struct gc_subject *g, uint32_t which)
{
    const struct share *share = &g->view.shares[which];
    const struct extras *x = share->entry.extras;
    const struct census c = census_of(g, which);
    struct gc_plan p = { .is_due = c.has_final_parts,
                         .waits = c.has_waiting,
                         .until_ms = c.until_ms,
                         .discards_parts = c.has_final_parts && c.keeps_parts,
                         .zeroes = !c.keeps_parts };
    if (x) {
        const struct rivals r = rivals_of(g, which);
        plan_assignment(&p, g, which, &c, &r);
        plan_ttls(&p, g, which, &c, &r);
        p.awaits_return = !c.exists && c.until_ms == 0 && is_settled(g, which, &r) &&
                          (predates_outage(g->spread, x->assigned.stamp.time) || keeps_reset(g, x));
    }
    const struct base foreign = shares_foreign_base(g->view.shares, g->view.count, share);
    const bool says_more = x && (x->bases.count > 0 || extras_assign(x) || extras_have_ttl(x));
    if (foreign.seq > 0)
        p.is_due |= p.zeroes ? !is_zeroed(&share->entry, foreign) : !entry_covers(&share->entry, foreign);
    if (p.zeroes && !says_more) p.is_due |= !entry_is_bare(&share->entry);
    return p;
}

/* Rewriting */

static bool selects_final(const void *subject, generation_id generation)
{
    return gc_is_final(subject, generation);
}

static void drop_spare_bases(const struct gc_subject *g, struct base_list *bases)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < bases->count; i++) {
        if (!is_spare_base(g, bases, i)) bases->items[left++] = bases->items[i];
    }
    bases->count = left;
}

enum err gc_rewrite(const struct gc_subject *g, const struct gc_plan *plan, uint64_t seq_open)
{
    struct share *share = &g->view.shares[g->view.count - 1];
    struct entry *own = &share->entry;
    const struct base foreign = shares_foreign_base(g->view.shares, g->view.count, share);
    enum err err = entry_renew(own, seq_open);
    if (err == ERR_OK && plan->discards_parts) err = entry_discard(g->view, selects_final, g);
    if (err != ERR_OK) return err;
    struct extras *x = own->extras;
    if (plan->drops_value) assignment_replace(&x->assigned, (struct assignment){ .stamp = x->assigned.stamp });
    if (plan->drops_stamp) x->assigned.stamp = (struct stamp){ 0 };
    if (plan->zeroes) entry_zero(own);
    if (plan->zeroes && !x->assigned.has_value) own->position = 0;
    if (foreign.seq > 0 && !entry_covers(own, foreign)) entry_adopt_base(own, foreign);
    if (plan->drops_bases) drop_spare_bases(g, &x->bases);
    if (!plan->drops_ttls) return ERR_OK;
    mem_free(x->legacy.observed.items);
    x->legacy = (struct legacy_ttl){ 0 };
    x->ttls = (struct ttl_record){ 0 };
    return ERR_OK;
}

/* Whole counters */

bool gc_is_idle(struct counter_view view)
{
    uint32_t assigners = 0;
    for (uint32_t i = 0; i < view.count; i++) {
        const struct entry *entry = &view.shares[i].entry;
        const struct extras *x = entry->extras;
        if (!entry_has_open_part(entry) && !extras_have_ttl(x) && !extras_assign(x)) return false;
        if (!x) continue;
        if (x->bases.count > 0 || is_none(&x->assigned)) return false;
        assigners += x->assigned.has_value;
    }
    return view.count > 0 && assigners <= 1;
}

bool gc_may_drop_share(struct counter_view view, uint32_t which, uint32_t own, const struct spread *spread)
{
    const struct share *share = &view.shares[which], *own_share = view_find(view, own);
    const struct extras *x = own_share ? own_share->entry.extras : NULL;
    return entry_is_bare(&share->entry) && spread_has_entry(spread, share) &&
           !(x && base_list_find(&x->bases, share->replica));
}

bool gc_has_only_tombstones(const struct share *shares, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (shares[i].entry.seq > 0 && !entry_is_bare(&shares[i].entry)) return false;
    }
    return true;
}

bool gc_may_drop_counter(struct counter_view view, uint32_t own, const struct spread *spread)
{
    for (uint32_t i = 0; i < view.count; i++) {
        const struct share *share = &view.shares[i];
        if (share->entry.seq > 0 && !spread_has_entry(spread, share)) return false;
        if (share->replica == own && share->entry.seq > spread->settled) return false;
    }
    return gc_has_only_tombstones(view.shares, view.count);
}
