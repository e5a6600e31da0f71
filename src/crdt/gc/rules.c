/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/gc/rules.h"

#include "base/alloc.h"
#include "crdt/part_baselines.h"
#include "crdt/replicas.h"
#include "crdt/reset.h"

bool gc_is_replicated(const struct watermarks *marks, const struct replica_entry *writer)
{
    return writer->replica < marks->count && writer->entry.seq <= marks->replicated[writer->replica];
}

/* An excused member may have seen what happened at this HLC time. */
static bool predates_outage(const struct watermarks *marks, uint64_t time)
{
    return time / 1000 < marks->contact_ms;
}

/* Such a member may have added to a generation that ended at this time, or extended it. */
static bool spans_outage(const struct watermarks *marks, generation_id generation, uint64_t end_ms)
{
    return predates_outage(marks, generation_born(generation)) && end_ms >= marks->kept_from_ms;
}

/* Rule (1): ended generations */

bool gc_is_final(const struct gc_subject *g, generation_id generation)
{
    const uint64_t end_ms = lifetime_end_ms(g->lifetime, generation);
    return end_ms <= g->lifetime->now_ms && end_ms <= g->marks->delivered_ms &&
           !spans_outage(g->marks, generation, end_ms);
}

enum age { AGE_LIVE = 1, AGE_ENDED = 2, AGE_FINAL = 4, AGE_NOT_FINAL = AGE_LIVE | AGE_ENDED };

/* What the counter holds, from the view of one entry. */
struct census {
    unsigned parts, value, others; /* sets of enum age: the entry's increments and value, and those of other entries */
    bool exists;
    generation_id oldest; /* that the key holds; 0: there is none */
    uint64_t until_ms;    /* as in struct gc_plan */
};

static struct census census_of(const struct gc_subject *g, uint32_t which)
{
    struct census c = { .oldest = g->oldest_of_members };
    struct contents contents = contents_of(g->replicas, g->view);
    for (struct holding h; contents_next(&contents, &h);) {
        if (g->role != GC_HOLDS_DATA) { /* a legacy value, which is part of the TTL */
            if (h.entry_index == which) c.value = g->role == GC_HEAD_IN_USE ? AGE_LIVE : AGE_FINAL;
            continue;
        }
        if (c.oldest == 0 || h.generation < c.oldest) c.oldest = h.generation;
        const uint64_t end_ms = lifetime_end_ms(g->lifetime, h.generation);
        const enum age age = end_ms > g->lifetime->now_ms ? AGE_LIVE : AGE_ENDED;
        if (h.entry_index != which) {
            c.others |= age;
            continue;
        }
        *(h.kind == HOLDING_VALUE ? &c.value : &c.parts) |=
            age == AGE_ENDED && gc_is_final(g, h.generation) ? AGE_FINAL : age;
        if (age == AGE_ENDED && end_ms > g->marks->delivered_ms && end_ms > c.until_ms) c.until_ms = end_ms;
    }
    c.exists = (c.parts | c.value | c.others) & AGE_LIVE || g->role == GC_HEAD_IN_USE;
    return c;
}

/* Rule (2): baselines and hidden values */

/* For a replica without an entry here: whether its version up to that seq is gone on all members. */
static bool is_collected(const struct watermarks *marks, uint32_t replica, uint64_t seq)
{
    return marks->horizons && replica < marks->count && seq <= marks->horizons[replica] &&
           seq <= marks->replicated[replica];
}

static bool is_spare_part_baseline(const struct gc_subject *g, const struct part_baseline *item)
{
    const struct replica_entry *writer = view_find(g->view, item->replica);
    if (!writer) return is_collected(g->marks, item->replica, item->baseline.seq);
    return gc_is_replicated(g->marks, writer) &&
           (entry_is_tombstone(&writer->entry) || writer->entry.seq >= item->baseline.seq) &&
           entry_records_part_baseline(&writer->entry, item->generation, item->baseline);
}

/* The target's owner has recorded it on all members, and no observed incarnation can still be reassigned. */
static bool is_spare_baseline(const struct gc_subject *g, const struct baseline_list *baselines, uint32_t at)
{
    const struct replica_baseline *item = &baselines->items[at];
    const struct watermarks *marks = g->marks;
    if (!baseline_list_lacks_provenance(baselines, at)) return false;
    const struct replica_entry *writer = view_find(g->view, item->replica);
    if (!writer) return is_collected(marks, item->replica, item->baseline.seq);
    return gc_is_replicated(marks, writer) && entry_records_reset(&writer->entry, item->baseline);
}

/* A baseline's provenance names a reassigned incarnation. Any rewrite makes it a plain baseline, which can be
 * removed. */
static bool has_reassigned_provenance(const struct watermarks *marks, const struct baseline_list *baselines)
{
    for (uint32_t i = 0; i < baselines->count && baselines->has_divergent; i++) {
        if (baselines->items[i].resolved != REPLICA_NONE && baselines->items[i].resolved < marks->count) return true;
    }
    return false;
}

/* A DEL has written it, even if a SET NX has followed. */
static bool is_none(const struct assignment *a)
{
    return a->timestamp.time > 0 && (!a->has_value || a->created > 0);
}

/* What the other entries mean for one entry's assignment. */
struct rivals {
    bool hide_value, supersede_timestamp; /* by an entry that all members have */
    bool have_hidden_value;               /* which this entry's timestamp hides */
    bool assign;                          /* some entry has a value or "none" */
    bool are_stable;                      /* all members have all entries, and no concurrent write can still arrive */
};

static struct rivals rivals_of(const struct gc_subject *g, uint32_t which)
{
    const struct assignment *own = &g->view.entries[which].entry.extras->assigned;
    const struct assignment none = { .timestamp = own->timestamp };
    struct rivals r = { .are_stable = g->view.entries[which].entry.seq <= g->marks->stable && !g->may_be_reverted };
    for (uint32_t i = 0; i < g->view.count; i++) {
        if (i == which) continue;
        const struct extras *x = g->view.entries[i].entry.extras;
        const bool is_replicated = gc_is_replicated(g->marks, &g->view.entries[i]);
        r.are_stable &= is_replicated;
        if (!extras_have_assignment(x)) continue;
        r.assign = true;
        r.have_hidden_value |= assignment_hides(g->replicas, &none, &x->assigned);
        if (!is_replicated || x->assigned.timestamp.time == 0) continue;
        r.hide_value |= assignment_hides(g->replicas, &x->assigned, own);
        r.supersede_timestamp |=
            own->timestamp.time > 0 && timestamp_is_later(g->replicas, x->assigned.timestamp, own->timestamp);
    }
    return r;
}

/* A DEL from before a member was excused has to beat that member's earlier SET. The baselines stay with it for a member
 * that cannot copy the reset (receiver.h), because it refuses writes or crashes first. */
static bool keeps_reset(const struct gc_subject *g, const struct extras *x)
{
    const struct watermarks *marks = g->marks;
    const uint64_t time = x->assigned.timestamp.time;
    if (time / 1000 < marks->kept_from_ms) return false;
    const bool predates_excusal =
        marks->contact_ms > 0 && time > 0 && time / 1000 < marks->contact_ms + marks->grace_ms;
    return g->is_pinned || (predates_excusal && (is_none(&x->assigned) || x->baselines.count > 0));
}

/* Rules (3) and (4): "none" and the TTL record */

static bool is_spare_none(const struct gc_subject *g, const struct census *c, const struct rivals *r)
{
    if (r->supersede_timestamp) return true;
    /* An excused member may still bring a value that this must hide. For live counters the memory is bounded. */
    if (g->marks->contact_ms > 0 && c->exists) return false;
    return r->are_stable && !r->have_hidden_value;
}

/* A PERSIST never ends, so one removal after another would keep it for good. Without it, increments that were
 * concurrent with the PERSIST keep their TTL. */
static bool ttl_spans_outage(const struct watermarks *marks, const struct ttl *ttl)
{
    if (ttl->at_ms == EXPIRY_NEVER && marks->kept_from_ms > 0) return false;
    return ttl->timestamp > 0 && spans_outage(marks, ttl->since, ttl->at_ms);
}

/* Rule (5). Removed members need not ever return, so only the commands from the start of their absence stay. */
static bool keeps_deferred_ttl(const struct watermarks *marks, const struct extras *x)
{
    const struct deferred_ttl *ttl = extras_deferred_ttl(x);
    if (!ttl || marks->contact_ms == 0) return false;
    const uint64_t time_ms = ttl->timestamp / 1000;
    return marks->kept_from_ms == 0 ||
           (time_ms >= marks->kept_from_ms && time_ms < marks->contact_ms + marks->grace_ms);
}

/* An excused member may have added to a generation that they cover. */
static bool ttls_predate_outage(const struct watermarks *marks, const struct extras *x)
{
    const struct ttl legacy = { GENERATION_LEGACY_FIRST, x->legacy.set.time, x->legacy.at_ms };
    return ttl_spans_outage(marks, &legacy) || ttl_spans_outage(marks, &x->ttls.current) ||
           ttl_spans_outage(marks, &x->ttls.ended) || keeps_deferred_ttl(marks, x);
}

bool gc_keeps_for_absent_member(const struct gc_subject *g, const struct entry *entry)
{
    return entry->extras && (keeps_reset(g, entry->extras) || ttls_predate_outage(g->marks, entry->extras));
}

/* Planning. These three add to p->removals, and return whether the entry has more that GC will remove later. */

static bool plan_reset(struct gc_plan *p, const struct gc_subject *g, const struct extras *x, const struct census *c,
                       const struct rivals *r)
{
    const struct assignment *a = &x->assigned;
    const bool is_kept = keeps_reset(g, x);
    uint32_t spare_baselines = 0;
    for (uint32_t i = 0; i < x->baselines.count && !is_kept; i++)
        spare_baselines += is_spare_baseline(g, &x->baselines, i);
    if (spare_baselines > 0) p->removals |= GC_BASELINES;
    for (uint32_t i = 0; i < extras_part_baselines_count(x) && !is_kept; i++)
        p->removals |= is_spare_part_baseline(g, &x->rare->baselines[i]) ? GC_BASELINES : 0;
    if (a->has_value && (c->value ? c->value == AGE_FINAL : r->hide_value)) p->removals |= GC_VALUE;
    const bool leaves_none = is_none(a) || (a->timestamp.time > 0 && p->removals & GC_VALUE);
    /* Retiring a replica without an owner needs the time of the reset that the remaining baselines are from. */
    const bool dates_baselines = spare_baselines < x->baselines.count && !c->exists && !r->hide_value;
    if (leaves_none && !is_kept && !dates_baselines && is_spare_none(g, c, r)) p->removals |= GC_TIMESTAMP;
    return x->baselines.count > 0 || extras_part_baselines_count(x) > 0 || leaves_none || r->have_hidden_value ||
           (a->has_value && !c->value);
}

/* Another entry's "none" stays until the writes that were concurrent with its DEL are on all members. */
static bool plan_ttls(struct gc_plan *p, const struct gc_subject *g, const struct extras *x, const struct census *c,
                      const struct rivals *r)
{
    if (!extras_have_ttl(x) || c->exists || c->others || c->parts & AGE_NOT_FINAL || r->assign) return false;
    const bool keeps_assignment = (x->assigned.has_value && !(p->removals & GC_VALUE)) ||
                                  (x->assigned.timestamp.time > 0 && !(p->removals & GC_TIMESTAMP));
    if (!keeps_assignment && r->are_stable && !ttls_predate_outage(g->marks, x)) p->removals |= GC_TTL_RECORD;
    return true;
}

static bool plan_deferred_ttl(struct gc_plan *p, const struct gc_subject *g, const struct extras *x,
                              const struct census *c, const struct rivals *r)
{
    const struct deferred_ttl *ttl = extras_deferred_ttl(x);
    if (!ttl || (c->oldest > 0 && generation_born(c->oldest) <= ttl->timestamp)) return false;
    const bool is_oldest_known = g->role != GC_HEAD_IN_USE || c->oldest > 0;
    if (r->are_stable && is_oldest_known && !keeps_deferred_ttl(g->marks, x)) p->removals |= GC_DEFERRED_TTL;
    return true;
}

/* Whether the entry has yet to record that other replicas' resets cleared its increments, or that it has none left. */
static bool is_outdated(struct counter_view view, const struct replica_entry *writer, bool is_empty)
{
    const struct extras *x = writer->entry.extras;
    const struct baseline foreign = entries_foreign_baseline(view.entries, view.count, writer);
    if (!entry_records_part_baselines(view, writer)) return true;
    if (!is_empty) return foreign.seq > 0 && !entry_covers(&writer->entry, foreign);
    const bool is_zeroed = x && writer->entry.net == 0 && x->self_baseline.net == 0 &&
                           x->self_baseline.seq >= foreign.seq && x->parts.count == 0 && !x->after;
    const bool has_metadata =
        x && (x->baselines.count > 0 || extras_have_assignment(x) || extras_have_ttl(x) || x->rare);
    return (foreign.seq > 0 && !is_zeroed) || (!has_metadata && !entry_is_tombstone(&writer->entry));
}

static void check_reset_plan(const struct gc_plan *p, const struct census *c, const struct rivals *r)
{
    const bool loses_none = p->removals & GC_TIMESTAMP && !r->supersede_timestamp;
    REQUIRE(!(p->removals & GC_VALUE) || !(c->value & AGE_NOT_FINAL));    /* rule (1) */
    REQUIRE(!(p->removals & GC_VALUE) || c->value != 0 || r->hide_value); /* rule (2) */
    REQUIRE(!loses_none || !r->have_hidden_value);                        /* rule (3) */
    REQUIRE(!loses_none || r->are_stable);                                /* rule (3) */
}

struct gc_plan gc_plan(const struct gc_subject *g, uint32_t which)
{
    REQUIRE(which < g->view.count);
    const struct replica_entry *writer = &g->view.entries[which];
    const struct extras *x = writer->entry.extras;
    const struct census c = census_of(g, which);
    const bool is_empty = !(c.parts & AGE_NOT_FINAL);
    struct gc_plan p = { .until_ms = c.until_ms };
    bool waits = (c.parts | c.value) & AGE_ENDED, awaits_member = false;
    if (x) {
        const struct rivals r = rivals_of(g, which);
        waits |= plan_reset(&p, g, x, &c, &r);
        waits |= plan_ttls(&p, g, x, &c, &r);
        waits |= plan_deferred_ttl(&p, g, x, &c, &r);
        check_reset_plan(&p, &c, &r);
        awaits_member = !c.exists && c.until_ms == 0 && r.are_stable &&
                        (predates_outage(g->marks, x->assigned.timestamp.time) || keeps_reset(g, x) ||
                         keeps_deferred_ttl(g->marks, x));
    } else {
        awaits_member = !c.exists && c.until_ms == 0; /* nothing else keeps its ended part from being final */
    }
    if (waits) p.verdict = awaits_member ? GC_AWAITS_MEMBER : GC_WAITS;
    if (p.removals || c.parts & AGE_FINAL || is_outdated(g->view, writer, is_empty) ||
        (x && has_reassigned_provenance(g->marks, &x->baselines)))
        p.verdict = GC_REWRITE;
    p.removals |= is_empty ? GC_ALL_INCREMENTS : c.parts & AGE_FINAL ? GC_FINAL_PARTS : 0;
    REQUIRE(!(p.removals & GC_TTL_RECORD) || (is_empty && !c.exists)); /* rule (4) */
    return p;
}

/* Rewriting */

static bool selects_final(const void *subject, generation_id generation)
{
    return gc_is_final(subject, generation);
}

static void drop_spare_baselines(const struct gc_subject *g, struct baseline_list *baselines)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < baselines->count; i++) {
        if (!is_spare_baseline(g, baselines, i)) baselines->items[left++] = baselines->items[i];
    }
    baselines->count = left;
}

static void drop_spare_rare(const struct gc_subject *g, unsigned removals, struct extras *x)
{
    struct rare_extras *rare = x->rare;
    uint32_t left = 0;
    for (uint32_t i = 0; i < rare->count; i++) {
        if (!(removals & GC_BASELINES) || !is_spare_part_baseline(g, &rare->baselines[i]))
            rare->baselines[left++] = rare->baselines[i];
    }
    rare->count = left;
    if (removals & (GC_DEFERRED_TTL | GC_TTL_RECORD)) rare->deferred = (struct deferred_ttl){ 0 };
    extras_trim_rare(x);
}

enum err gc_rewrite(const struct gc_subject *g, const struct gc_plan *plan, uint64_t pending_seq)
{
    REQUIRE(plan->verdict == GC_REWRITE);
    struct replica_entry *writer = &g->view.entries[g->view.count - 1];
    struct entry *own = &writer->entry;
    const struct baseline foreign = entries_foreign_baseline(g->view.entries, g->view.count, writer);
    enum err err = entry_renew(own, writer->replica, pending_seq);
    if (err == ERR_OK && plan->removals & GC_FINAL_PARTS) err = entry_discard(g->view, own, selects_final, g);
    if (err != ERR_OK) return err;
    struct extras *x = own->extras;
    if (plan->removals & GC_VALUE)
        assignment_replace(&x->assigned, (struct assignment){ .timestamp = x->assigned.timestamp });
    if (plan->removals & GC_TIMESTAMP) x->assigned.timestamp = (struct timestamp){ 0 };
    if (plan->removals & GC_ALL_INCREMENTS) entry_zero(own);
    if (plan->removals & GC_ALL_INCREMENTS && !x->assigned.has_value) own->position = 0;
    if (foreign.seq > 0 && !entry_covers(own, foreign)) entry_adopt_baseline(own, foreign);
    if (entry_adopt_part_baselines(g->view) != ERR_OK) return ERR_NOMEM;
    if (plan->removals & GC_BASELINES) drop_spare_baselines(g, &x->baselines);
    if (x->rare) drop_spare_rare(g, plan->removals, x);
    if (!(plan->removals & GC_TTL_RECORD)) return ERR_OK;
    mem_free(x->legacy.observed.items);
    x->legacy = (struct legacy_ttl){ 0 };
    const struct ttl last = x->ttls.current;
    x->ttls = (struct ttl_record){ 0 };
    if (last.at_ms > g->lifetime->now_ms && !g->marks->is_alone) x->ttls.current = ttl_cancelled(last.timestamp);
    return ERR_OK;
}

/* Whole counters */

bool gc_is_idle(struct counter_view view)
{
    uint32_t assigners = 0;
    for (uint32_t i = 0; i < view.count; i++) {
        const struct entry *entry = &view.entries[i].entry;
        const struct extras *x = entry->extras;
        if (!entry_has_open_part(entry) && !extras_have_ttl(x) && !extras_have_assignment(x)) return false;
        if (!x) continue;
        if (x->baselines.count > 0 || x->rare || is_none(&x->assigned)) return false;
        assigners += x->assigned.has_value;
    }
    return view.count > 0 && assigners <= 1;
}

bool gc_may_drop_entry(struct counter_view view, uint32_t which, uint32_t own, const struct watermarks *marks)
{
    const struct replica_entry *writer = &view.entries[which], *own_entry = view_find(view, own);
    const struct extras *x = own_entry ? own_entry->entry.extras : NULL;
    for (uint32_t i = 0; i < extras_part_baselines_count(x); i++) {
        if (x->rare->baselines[i].replica == writer->replica) return false;
    }
    return entry_is_tombstone(&writer->entry) && gc_is_replicated(marks, writer) &&
           !(x && baseline_list_find(&x->baselines, writer->replica));
}

bool gc_has_only_tombstones(const struct replica_entry *entries, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (entries[i].entry.seq > 0 && !entry_is_tombstone(&entries[i].entry)) return false;
    }
    return true;
}

bool gc_may_drop_counter(struct counter_view view, uint32_t own, const struct watermarks *marks)
{
    for (uint32_t i = 0; i < view.count; i++) {
        const struct replica_entry *writer = &view.entries[i];
        if (writer->entry.seq > 0 && !gc_is_replicated(marks, writer)) return false;
        if (writer->replica == own && writer->entry.seq > marks->stable) return false;
    }
    return gc_has_only_tombstones(view.entries, view.count);
}
