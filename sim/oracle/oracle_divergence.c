/* SPDX-License-Identifier: Apache-2.0 */
#include "crdt/replicas.h"
#include "sim/cell.h"
#include "sim/world/world.h"

/* The entry that this one superseded, or zeros if it is the counter's first. */
static struct origin_entry entry_before(const struct origin_log *l, uint64_t seq)
{
    const struct origin_entry *entry = origin_entry_at(l, seq);
    for (uint64_t before = seq - 1; before > 0; before--) {
        const struct origin_entry *e = origin_entry_at(l, before);
        if (e->counter == entry->counter) return *e;
    }
    return (struct origin_entry){ 0 };
}

static bool held_by_another(const struct sim *s, uint32_t node, uint32_t origin, uint64_t seq)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct machine *m = sim_machine(s, i);
        if (i != node && !m->is_removed && origin < m->ledger.origins_cap && m->ledger.durable[origin] >= seq)
            return true;
    }
    return false;
}

/* Own entries that no other disk holds may be lost although they were acknowledged. The rest must be recovered. */
static void may_be_gone(struct sim *s, uint32_t node, uint32_t origin)
{
    const struct origin_log *l = &s->registry.origins[origin];
    for (uint64_t seq = 1; seq <= l->count; seq++) {
        if (held_by_another(s, node, origin, seq)) continue;
        const struct origin_entry *entry = origin_entry_at(l, seq), before = entry_before(l, seq);
        struct counter_record *f = &s->registry.counters[entry->counter];
        const int128 delta = entry->net - before.net;
        f->may_lack_drain |= entry->resets > before.resets;
        if (delta > 0)
            f->maybe_min -= delta;
        else
            f->maybe_max -= delta;
    }
}

void oracle_may_diverge(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    /* the running incarnation may not have written yet */
    if (!m->is_diverged && !m->image) m->diverged_incarnations = m->up;
    m->is_diverged = true;
}

void oracle_corrupted(struct sim *s, uint32_t node)
{
    oracle_may_diverge(s, node);
    const struct origin_log *origins = s->registry.origins;
    for (uint32_t i = 1; i < s->registry.origins_count && !s->options.unchecked; i++) {
        if (origins[i].first == origins[sim_machine(s, node)->ledger.own].first) may_be_gone(s, node, i);
    }
    if (s->options.unchecked) s->lossy = true; /* individual losses are no longer tracked */
    s->corruptions++;
    sim_machine(s, node)->ledger.is_corrupted = true;
    sim_machine(s, node)->ledger.is_flipped = false;
    s->options.unchecked = true;
}

void oracle_flipped(struct sim *s, uint32_t node)
{
    oracle_corrupted(s, node);
    sim_machine(s, node)->ledger.is_flipped = s->corruptions == 1 && !s->options.async;
}

void oracle_note_durable(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    struct ledger *l = &sim_machine(s, node)->ledger;
    const struct replicas *replicas = node_replicas(m->node);
    const uint32_t own = cell_own(node_keyspace(m->node));
    l->kept_before = id128_equal(&l->kept_id, replicas_id(replicas, own)) ? l->kept : 0;
    l->kept_id = *replicas_id(replicas, own);
    l->kept = replicas_version(replicas, own)->durable;
}

/* Each block proves that the previous one was synced, so one flipped bit can silently lose only the last block. */
void oracle_check_corruption(struct sim *s, uint32_t node, uint64_t corrupt_ranges)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    const struct replicas *replicas = node_replicas(sim_machine(s, node)->node);
    const uint64_t found = replicas_version(replicas, replicas_find(replicas, &l->kept_id))->known;
    const bool is_checked =
        l->is_flipped && l->ended < END_LOST && corrupt_ranges == 0 && s->disks_old + s->disks_copied == 0;
    /* A zeroed sector at the end of the journal looks like a torn tail, and so rolls the disk back. */
    if (l->is_corrupted && l->ended < END_LOST && corrupt_ranges == 0 && found < l->kept) s->tails_lost++;
    l->is_flipped = false;
    if (l->ended >= END_LOST) l->kept = l->kept_before = 0; /* those were on another disk */
    if (!is_checked) return;
    s->tally->checks[CHECK_RECOVERED]++;
    if (found < l->kept_before)
        oracle_fail(
            s, node, "RECOVERED",
            "own entries up to %llu were on disk, those up to %llu were recovered, and no corruption was reported",
            (unsigned long long)l->kept_before, (unsigned long long)found);
}

/* After NOTICE_HISTORIES, convergence is no longer guaranteed. */
void oracle_unresolvable(struct sim *s, uint32_t node)
{
    if (s->disks_old + s->disks_copied + s->tails_lost == 0)
        oracle_fail(s, node, "HISTORIES", "it reports a divergence, but no disk was cloned or rolled back");
    s->is_unresolvable = true;
}

void oracle_diverged(struct sim *s, uint32_t node)
{
    sim_machine(s, node)->ledger.ended = END_NONE;
    s->options.unchecked = true;
}
