/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/gc/retirement.h"

bool retirement_covers(const struct retirement_rules *rules, const struct replica_entry *writer)
{
    return writer->replica < rules->marks.count && rules->ownerless_since_ms[writer->replica] > 0 &&
           writer->entry.seq > 0 && !entry_is_tombstone(&writer->entry);
}

/* Rule (1). */
static bool is_finished(const struct gc_subject *g)
{
    if (g->role == GC_HEAD_IN_USE) return false;
    for (uint32_t i = 0; i < g->view.count; i++) {
        if (!gc_is_replicated(g->marks, &g->view.entries[i])) return false;
    }
    struct contents contents = contents_of(g->replicas, g->view);
    for (struct holding h; g->role == GC_HOLDS_DATA && contents_next(&contents, &h);) {
        if (!gc_is_final(g, h.generation)) return false;
    }
    return true;
}

static bool is_empty_alone(const struct gc_subject *g, uint32_t which)
{
    struct holding h;
    struct contents contents = contents_of(g->replicas, (struct counter_view){ &g->view.entries[which], 1 });
    return g->role != GC_HOLDS_DATA || !contents_next(&contents, &h);
}

static bool is_live(const struct gc_subject *g, struct counter_view view)
{
    const struct evaluation e = counter_evaluate(g->replicas, view, g->lifetime);
    return survey_has_live(&e.survey);
}

/* Whether only another replica's reset keeps a part of the entry from counting, now or after an extension. */
static bool depends_on_reset(const struct gc_subject *g, uint32_t which)
{
    if (g->role != GC_HOLDS_DATA) return false;
    struct contents contents = contents_of(g->replicas, g->view);
    for (struct holding h; contents_next(&contents, &h);) {
        if (h.entry_index == which) return false; /* it has expired */
    }
    contents = contents_of(g->replicas, (struct counter_view){ &g->view.entries[which], 1 });
    for (struct holding h; contents_next(&contents, &h);) {
        if (!gc_is_final(g, h.generation)) return true;
    }
    return false;
}

/* Rule (3). A drain leaves no timestamp, and neither does a DEL that an older release has partly collected. An
 * observed removal has the timestamp of the value that it removed. */
static bool is_retained(const struct gc_subject *g, uint32_t which, const struct retirement_rules *rules)
{
    if (!depends_on_reset(g, which)) return false;
    const struct replica_entry *reset = entries_latest_reset(g->replicas, g->view.entries, g->view.count);
    const bool is_dated = reset && reset->entry.extras->assigned.timestamp.replica == reset->replica;
    const uint64_t deleted_ms = is_dated ? reset->entry.extras->assigned.timestamp.time / 1000
                                         : rules->ownerless_since_ms[g->view.entries[which].replica];
    return deleted_ms > rules->deleted_before_ms;
}

/* The rules once more, in terms of what a client would read. */
static void check_due(const struct gc_subject *g, const struct retirement_rules *rules)
{
    if (g->role != GC_HOLDS_DATA) return;
    const struct replica_entry *reset = entries_latest_reset(g->replicas, g->view.entries, g->view.count);
    const bool is_reset_old = reset && reset->entry.extras->assigned.timestamp.time / 1000 <= rules->deleted_before_ms;
    REQUIRE(!is_live(g, g->view)); /* rule (1) */
    for (uint32_t i = 0; i < g->view.count; i++) {
        const struct counter_view alone = { &g->view.entries[i], 1 };
        if (!retirement_covers(rules, alone.entries))
            REQUIRE(!is_live(g, alone)); /* rule (2) */
        else if (depends_on_reset(g, i) && !is_reset_old)
            REQUIRE(rules->ownerless_since_ms[alone.entries->replica] <= rules->deleted_before_ms); /* rule (3) */
    }
}

enum retirement_verdict retirement_evaluate(const struct gc_subject *g, uint32_t own,
                                            const struct retirement_rules *rules)
{
    bool has_ownerless = false, waits = false;
    for (uint32_t i = 0; i < g->view.count; i++) has_ownerless |= retirement_covers(rules, &g->view.entries[i]);
    if (!has_ownerless || !is_finished(g)) return RETIREMENT_WAITS;
    for (uint32_t i = 0; i < g->view.count; i++) {
        if (retirement_covers(rules, &g->view.entries[i])) {
            waits |= is_retained(g, i, rules) || gc_keeps_for_absent_member(g, &g->view.entries[i].entry);
        } else if (!is_empty_alone(g, i)) {
            if (g->view.entries[i].replica == own) return RETIREMENT_NEEDS_OWN_REWRITE;
            waits = true; /* for its owner's rewrite */
        }
    }
    if (!waits) check_due(g, rules);
    return waits ? RETIREMENT_WAITS : RETIREMENT_DUE;
}
