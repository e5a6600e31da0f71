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

/* Whether only another replica's reset keeps a part of the entry from counting. */
static bool depends_on_reset(const struct gc_subject *g, uint32_t which)
{
    if (g->role != GC_HOLDS_DATA) return false;
    struct contents contents = contents_of(g->replicas, g->view);
    for (struct holding h; contents_next(&contents, &h);) {
        if (h.entry_index == which) return false; /* it has expired */
    }
    const struct counter_view alone = { &g->view.entries[which], 1 };
    const struct evaluation e = counter_evaluate(g->replicas, alone, g->lifetime);
    return survey_has_live(&e.survey);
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

enum retirement_verdict retirement_evaluate(const struct gc_subject *g, uint32_t own,
                                            const struct retirement_rules *rules)
{
    bool has_ownerless = false, waits = false;
    for (uint32_t i = 0; i < g->view.count; i++) has_ownerless |= retirement_covers(rules, &g->view.entries[i]);
    if (!has_ownerless || !is_finished(g)) return RETIREMENT_WAITS;
    for (uint32_t i = 0; i < g->view.count; i++) {
        if (retirement_covers(rules, &g->view.entries[i])) {
            waits |= is_retained(g, i, rules);
        } else if (!is_empty_alone(g, i)) {
            if (g->view.entries[i].replica == own) return RETIREMENT_NEEDS_OWN_REWRITE;
            waits = true; /* for its owner's rewrite */
        }
    }
    return waits ? RETIREMENT_WAITS : RETIREMENT_DUE;
}
