/* SPDX-License-Identifier: Apache-2.0 */
/* Monotonic reads. A node's earlier state is tracked by incarnation, because after a divergence its entries may return
 * under another replica id. */
#include "sim/world/world.h"

static void past_version_raise(struct ledger *l, uint64_t incarnation_id, uint64_t to)
{
    uint32_t i = 0;
    while (i < l->past_versions_count && l->past_versions[i].incarnation_id != incarnation_id) i++;
    if (i == l->past_versions_count) {
        l->past_versions = sim_grow(l->past_versions, &l->past_versions_cap, i, sizeof *l->past_versions);
        l->past_versions[l->past_versions_count++] = (struct past_version){ .incarnation_id = incarnation_id };
    }
    if (to > l->past_versions[i].to) l->past_versions[i].to = to;
}

/* The last seq of incarnation i that version `known` covers; 0: none. */
static uint64_t incarnation_known(const struct incarnation_history *history, uint32_t i, uint64_t known)
{
    const uint64_t end = i + 1 < history->count ? history->incarnations[i + 1].start : UINT64_MAX;
    return known <= history->incarnations[i].start ? 0 : known < end ? known : end;
}

/* Earlier versions that the node has not regained yet remain required. */
void oracle_exiting(struct sim *s, uint32_t node)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    const struct replicas *replicas = node_replicas(sim_machine(s, node)->node);
    if (!s->options.grow_only) return;
    if (!l->is_behind) l->past_versions_count = 0;
    for (uint32_t replica = 1; replica < replicas_count(replicas); replica++) {
        const struct incarnation_history *history = replicas_history(replicas, replica);
        for (uint32_t i = 0; i < history->count; i++) {
            const uint64_t to = incarnation_known(history, i, version_highest_seq(replicas_version(replicas, replica)));
            if (to > 0) past_version_raise(l, history->incarnations[i].id, to);
        }
    }
}

/* Under `async`, earlier replies may have shown writes that no version covered yet, so they no longer bind. */
void oracle_lost_data(struct sim *s, uint32_t node)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t c = 0; c < l->counters_cap; c++) {
        if (s->options.async)
            l->shown_before[c] = 0;
        else if (l->shown[c] > l->shown_before[c])
            l->shown_before[c] = l->shown[c];
        l->shown[c] = 0;
    }
    l->is_behind = !s->options.async;
}

/* A version that passes a corrupt range also covers the entries lost in it (salvage.h, (4)), and spreads to all
 * nodes. */
void oracle_note_incomplete(struct sim *s, uint32_t node, const struct action *append)
{
    const struct replicas *replicas = node_replicas(sim_machine(s, node)->node);
    for (uint32_t i = 0; i < append->as.append.count; i++) {
        const struct record *r = &append->as.append.records[i];
        struct block_reader block;
        if (r->kind != RECORD_PEER) continue;
        REQUIRE(block_open(&block, bytes_of(r->bytes->ptr, r->bytes->len)) == ERR_OK);
        const struct replica_version *version =
            replicas_version(replicas, replicas_find(replicas, &block.header.replica));
        if (block.header.count > 0 || block.header.to > version->unclaimed) continue;
        s->incomplete = sim_grow(s->incomplete, &s->incomplete_cap, s->incomplete_count, sizeof *s->incomplete);
        s->incomplete[s->incomplete_count++] = block.header.incarnation_id;
    }
}

/* Whether a version of that incarnation may cover lost entries. Id 0 matches any. */
static bool is_incomplete(const struct sim *s, uint64_t incarnation_id)
{
    for (uint32_t i = 0; i < s->incomplete_count; i++) {
        if (!incarnations_differ(s->incomplete[i], incarnation_id)) return true;
    }
    return false;
}

/* The node's highest seq of that incarnation. */
static uint64_t highest_seq(const struct replicas *replicas, uint64_t incarnation_id)
{
    uint64_t most = 0;
    for (uint32_t replica = 1; replica < replicas_count(replicas); replica++) {
        const struct incarnation_history *history = replicas_history(replicas, replica);
        const uint64_t known = replicas_version(replicas, replica)->known;
        for (uint32_t i = 0; i < history->count; i++) {
            const uint64_t to =
                history->incarnations[i].id == incarnation_id ? incarnation_known(history, i, known) : 0;
            if (to > most) most = to;
        }
    }
    return most;
}

/* The same for a machine. with_past includes its versions when its process ended. */
static uint64_t machine_highest_seq(const struct machine *m, uint64_t incarnation_id, bool with_past)
{
    uint64_t most = m->node ? highest_seq(node_replicas(m->node), incarnation_id) : 0;
    for (uint32_t i = 0; with_past && i < m->ledger.past_versions_count; i++) {
        if (m->ledger.past_versions[i].incarnation_id == incarnation_id && m->ledger.past_versions[i].to > most)
            most = m->ledger.past_versions[i].to;
    }
    return most;
}

/* Whether the node has regained an earlier version. Forgotten incarnations have id 0 and cannot be identified. A delta
 * omits entries superseded beyond its end, so gaps are possible until the node is level with every other. A corrupted
 * sender may have lost those entries since, so a node that has to refetch must also reach the others' past versions. */
static bool has_regained(const struct sim *s, const struct machine *m, const struct past_version *past)
{
    const struct replicas *replicas = node_replicas(m->node);
    const bool with_past = s->corruptions > 0 && (m->is_diverged || s->disks_lost > 0);
    const uint64_t known = past->incarnation_id != 0 ? highest_seq(replicas, past->incarnation_id) : 0;
    if (known == 0 || known < past->to || is_incomplete(s, past->incarnation_id)) return false;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (machine_highest_seq(sim_machine(s, i), past->incarnation_id, with_past) > known) return false;
    }
    return true;
}

int64_t oracle_lower_bound(struct sim *s, uint32_t node, uint32_t counter)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    uint32_t regained = 0;
    if (!s->options.grow_only) return 0; /* values may fall */
    /* An entry without its incarnation history may hide one from a divergent history (salvage.h, (6)). */
    if (s->guessed > 0 && s->disks_old + s->disks_copied > 0) return 0;
    while (l->is_behind && regained < l->past_versions_count &&
           has_regained(s, sim_machine(s, node), &l->past_versions[regained]))
        regained++;
    if (regained == l->past_versions_count) l->is_behind = false;
    const int64_t before = l->is_behind ? 0 : l->shown_before[counter];
    return before > l->shown[counter] ? before : l->shown[counter];
}
