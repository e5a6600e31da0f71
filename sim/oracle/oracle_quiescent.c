/* SPDX-License-Identifier: Apache-2.0 */
/* Checks of a quiescent cluster: nothing is in flight, and all participating nodes are equal. */
#include "sim/cell.h"
#include "sim/world/world.h"

#include "crdt/gc/rules.h"
#include "node/context.h"
#include "node/rotation.h"

#include <stdio.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

static bool takes_part(const struct machine *m)
{
    return m->up && !m->is_excluded;
}

static bool is_idle(struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    return m->waiting_count == 0 && !keyspace_is_dirty(node_keyspace(m->node)) && !m->write_scheduled &&
           m->synced == m->flush.state.submitted && m->node->commits.merged == m->written;
}

/* Compares each version of `one` with `other`, and describes the first difference in `problem`. */
static bool vector_agrees(struct sim *s, uint32_t one, uint32_t other, char problem[PROBLEM_BYTES])
{
    const struct replicas *a = node_replicas(sim_node(s, one)), *b = node_replicas(sim_node(s, other));
    static const struct replica_version none;
    for (uint32_t i = 1; i < replicas_count(a); i++) {
        uint32_t at = replicas_find(b, replicas_id(a, i));
        const struct replica_version *here = replicas_version(a, i),
                                     *there = at == REPLICA_NONE ? &none : replicas_version(b, at);
        /* Divergent histories may have the same length, and even the same sums. */
        const bool is_diverged =
            here->known > 0 && incarnations_differ(here->incarnation_id, there->incarnation_id) && s->guessed == 0;
        const bool same = here->known == there->known && here->fingerprint == there->fingerprint && !is_diverged;
        if (same && here->known == here->durable && there->known == there->durable) continue;
        char id[33];
        id128_hex(replicas_id(a, i), id);
        snprintf(problem, PROBLEM_BYTES,
                 "of %.8s n%u has %llu (%llu on disk, fingerprint %llx), n%u %llu (%llu on disk, fingerprint %llx)%s",
                 id, one, (unsigned long long)here->known, (unsigned long long)here->durable,
                 (unsigned long long)here->fingerprint, other, (unsigned long long)there->known,
                 (unsigned long long)there->durable, (unsigned long long)there->fingerprint,
                 is_diverged ? ", from another incarnation" : "");
        return false;
    }
    return true;
}

static bool vectors_agree(struct sim *s, uint32_t first, char problem[PROBLEM_BYTES])
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i == first || !takes_part(sim_machine(s, i))) continue;
        if (!vector_agrees(s, first, i, problem) || !vector_agrees(s, i, first, problem)) return false;
    }
    return true;
}

/* Acknowledged increments may be missing if a disk was lost or the node that holds them is excluded. */
static bool has_all_writes(const struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct machine *m = sim_machine(s, i);
        if (m->is_excluded || m->is_removed) return false;
    }
    return !s->lossy;
}

/* Whether every absent node has been removed permanently. */
static bool are_all_present(const struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!takes_part(sim_machine(s, i)) && !sim_machine(s, i)->is_removed) return false;
    }
    return true;
}

/* Entries whose incarnation history was destroyed are correct only without divergence (salvage.h, (6)). They are
 * excused only if a node has logged NOTICE_GUESSED. */
static bool was_guessed(const struct sim *s)
{
    return s->guessed > 0 && s->disks_old + s->disks_copied > 0;
}

/* Even after data loss, nothing may count twice. A node that was not healed may have replicated a write without
 * replying, and that write may count or not. */
static bool value_allowed(const struct sim *s, uint32_t counter, int64_t shown, bool all)
{
    const struct counter_record *f = &s->registry.counters[counter];
    int128 lowest = f->acknowledged + f->maybe_min, highest = f->acknowledged + f->maybe_max;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct machine *m = sim_machine(s, i);
        for (uint32_t j = 0; m->is_excluded && j < m->waiting_count; j++) {
            const struct operation *o = &m->waiting[j];
            if (o->writes && o->counter == counter) *(o->delta > 0 ? &highest : &lowest) += o->delta;
        }
    }
    if ((all || s->options.grow_only) && shown > value_clamped(highest)) return false;
    return !all || shown >= value_clamped(lowest);
}

static bool values_agree(struct sim *s, uint32_t first, char problem[PROBLEM_BYTES])
{
    bool all = has_all_writes(s);
    /* Two divergent histories may both drain their common prefix. */
    const bool drains_once = s->options.drains_only && s->disks_old + s->disks_copied == 0;
    const bool sums_up = !s->options.commands || drains_once;
    if (was_guessed(s)) return true;
    for (uint32_t c = 0; c < s->registry.counters_count; c++) {
        const struct counter_record *f = &s->registry.counters[c];
        if (!counter_record_holds_value(f)) continue;
        const struct read_result here = sim_read(s, first, f->name);
        if (sums_up && !f->may_lack_drain && !value_allowed(s, c, here.value, all)) {
            snprintf(problem, PROBLEM_BYTES, "n%u shows %.99s as %lld; acknowledged %lld, unacknowledged %lld to %lld",
                     first, f->name, (long long)here.value, (long long)f->acknowledged, (long long)f->maybe_min,
                     (long long)f->maybe_max);
            return false;
        }
        for (uint32_t i = first + 1; i < s->options.nodes; i++) {
            if (!takes_part(sim_machine(s, i))) continue;
            const struct read_result there = sim_read(s, i, f->name);
            const bool is_same = there.value == here.value && there.exists == here.exists;
            if (is_same && there.expires_ms == here.expires_ms) continue;
            snprintf(problem, PROBLEM_BYTES, "n%u shows %.99s as %lld%s until %llu, n%u as %lld%s until %llu", i,
                     f->name, (long long)there.value, there.exists ? "" : " (none)",
                     (unsigned long long)there.expires_ms, first, (long long)here.value, here.exists ? "" : " (none)",
                     (unsigned long long)here.expires_ms);
            return false;
        }
    }
    return true;
}

bool oracle_is_quiescent(struct sim *s, char problem[PROBLEM_BYTES])
{
    uint32_t first = UINT32_MAX;
    if (s->is_unresolvable) return true; /* convergence is no longer guaranteed */
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!takes_part(sim_machine(s, i))) continue;
        if (first == UINT32_MAX) first = i;
        if (is_idle(s, i)) continue;
        snprintf(problem, PROBLEM_BYTES, "n%u has not written everything", i);
        return false;
    }
    if (first == UINT32_MAX) return true;
    return vectors_agree(s, first, problem) && values_agree(s, first, problem);
}

bool oracle_values_agree(struct sim *s, char problem[PROBLEM_BYTES])
{
    uint32_t first = 0;
    while (first < s->options.nodes && !takes_part(sim_machine(s, first))) first++;
    return first == s->options.nodes || values_agree(s, first, problem);
}

bool oracle_catches_up(const struct sim *s, uint32_t node)
{
    const struct machine *m = sim_machine(s, node);
    return !s->is_quiescent && (s->options.catches_up || m->catches_up || m->is_newcomer);
}

/* --- once it is quiescent --- */

void entries_sum_visit(void *context, const struct visit *visit)
{
    struct entries_sum *p = context;
    const bool holds_value = visit->name.len > 0 && name_holds_value(visit->name);
    /* Skip cells that are empty or await collection. */
    if (!(visit->exists && holds_value) && (p->values_only || gc_has_only_tombstones(visit->entries, visit->count)))
        return;
    uint64_t name = XXH3_64bits(visit->name.ptr, visit->name.len);
    uint64_t value[] = { name, (uint64_t)visit->value, visit->exists };
    if (holds_value) p->sum += XXH3_64bits(value, sizeof value);
    if (p->values_only) return;
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *stored = &visit->entries[i];
        if (stored->entry.seq == 0 || entry_is_tombstone(&stored->entry)) continue;
        const struct id128 *id = replicas_id(p->replicas, stored->replica);
        uint64_t entry[] = { name, stored->entry.seq, (uint64_t)stored->entry.net,
                             entry_extras_sum(p->replicas, &stored->entry) };
        p->sum += XXH3_64bits_withSeed(entry, sizeof entry, XXH3_64bits(id->bytes, sizeof id->bytes));
    }
}

static uint64_t entries_hash_of(struct sim *s, uint32_t node, bool values_only)
{
    struct node *n = sim_machine(s, node)->node;
    struct entries_sum p = { .replicas = node_replicas(n), .values_only = values_only };
    struct walk walk = { 0 };
    while (keyspace_walk(node_keyspace(n), &walk, 1024, entries_sum_visit, &p)) continue;
    return p.sum;
}

uint64_t oracle_entries_hash(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (takes_part(sim_machine(s, i))) return entries_hash_of(s, i, s->options.has_gc);
    }
    return 0;
}

uint64_t oracle_seqs_of(struct sim *s, uint32_t node)
{
    const struct replicas *replicas = node_replicas(sim_machine(s, node)->node);
    uint64_t seqs = 0;
    for (uint32_t i = 1; i < replicas_count(replicas); i++) seqs += replicas_version(replicas, i)->known;
    return seqs;
}

/* Each origin must be known as far as it is in its owner's journal, if its owner participates. */
static void check_origins(struct sim *s, uint32_t node)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t origin = 1; origin < s->registry.origins_count && origin < l->origins_cap; origin++) {
        const struct origin_log *truth = &s->registry.origins[origin];
        if (truth->owner == UINT32_MAX) continue;
        const struct machine *owner = sim_machine(s, truth->owner);
        bool is_there = takes_part(owner) && s->registry.origins[owner->ledger.own].first == truth->first;
        s->tally->checks[CHECK_QUIESCENT_EQUAL]++;
        if (is_there && l->versions[origin] < truth->written)
            oracle_fail(s, node, "QUIESCENT_EQUAL", "origin %u is known up to %llu, its owner n%u has written %llu",
                        origin, (unsigned long long)l->versions[origin], truth->owner,
                        (unsigned long long)truth->written);
    }
}

/* One per node and per lost disk. After a divergence, each later incarnation may be reassigned to an id of its own. */
uint32_t oracle_ids_max(const struct sim *s)
{
    uint32_t count = s->options.nodes + s->disks_lost + s->ids_forced;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct machine *m = sim_machine(s, i);
        count += m->incarnation / 2 / ROTATION_PROVISIONAL_MAX; /* node/rotation.h */
        if (m->is_diverged) count += m->diverged_incarnations;
    }
    return count;
}

void oracle_check_ids(struct sim *s, uint32_t node)
{
    const uint32_t ids = replicas_count(node_replicas(sim_node(s, node))) - 1, ids_max = oracle_ids_max(s);
    if (ids > ids_max) oracle_fail(s, node, "IDS_BOUNDED", "%u replica ids, at most %u", ids, ids_max);
}

void oracle_check_quiescent(struct sim *s)
{
    char problem[PROBLEM_BYTES] = "";
    if (s->is_unresolvable) return;
    if (!oracle_is_quiescent(s, problem)) oracle_fail(s, 0, "CONVERGED", "%s", problem);
    uint64_t hash = 0;
    bool first = true;
    const bool is_whole = are_all_present(s); /* otherwise a node that has collected something may be absent */
    s->is_quiescent = is_whole || !s->options.catches_up;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (!takes_part(sim_machine(s, i))) continue;
        oracle_audit(s, i);
        if (is_whole) sim_machine(s, i)->catches_up = false;
        if (!s->options.unchecked) check_origins(s, i);
        reset_oracle_check_quiescent(s, i);
        oracle_check_ids(s, i);
        uint64_t mine = entries_hash_of(s, i, false);
        s->tally->checks[CHECK_QUIESCENT_EQUAL]++;
        if (!first && mine != hash) oracle_fail(s, i, "QUIESCENT_EQUAL", "it holds other entries than the first");
        hash = mine;
        first = false;
    }
    s->is_quiescent = false;
    if (is_whole) s->options.catches_up = false;
    for (uint32_t i = 0; i < s->options.nodes && is_whole; i++) {
        if (!takes_part(sim_machine(s, i))) continue;
        op_log_check_quiescent(s, i);
        break;
    }
    s->tally->checks[CHECK_QUIESCENT_VALUE] += s->registry.counters_count;
    s->tally->checks[CHECK_CONVERGED]++;
}

bool sim_is_converged(struct sim *s)
{
    char problem[PROBLEM_BYTES];
    return oracle_is_quiescent(s, problem);
}

void sim_check_converged(struct sim *s)
{
    oracle_check_quiescent(s);
}
