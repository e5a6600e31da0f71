/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a node's cells, version vector and recovered state with its ledger. */
#include "base/invariant.h"
#include "keyspace/ops/handover_table.h"
#include "sim/cell.h"
#include "sim/world/world.h"

#include <stdlib.h>

/* --- ledger storage --- */

void ledger_fit_counter(struct ledger *l, uint32_t counter)
{
    if (counter < l->counters_cap) return;
    uint32_t cap = l->counters_cap, same;
    same = cap;
    l->total = sim_grow(l->total, &same, counter, sizeof *l->total);
    same = cap;
    l->assigned = sim_grow(l->assigned, &same, counter, sizeof *l->assigned);
    same = cap;
    l->shown = sim_grow(l->shown, &same, counter, sizeof *l->shown);
    same = cap;
    l->shown_before = sim_grow(l->shown_before, &same, counter, sizeof *l->shown_before);
    same = cap;
    l->changed = sim_grow(l->changed, &same, counter, sizeof *l->changed);
    same = cap;
    l->taken_by = sim_grow(l->taken_by, &same, counter, sizeof *l->taken_by);
    l->counters_cap = same;
}

void ledger_fit_origin(struct ledger *l, uint32_t origin)
{
    if (origin < l->origins_cap) return;
    uint32_t cap = l->origins_cap, same;
    same = cap;
    l->versions = sim_grow(l->versions, &same, origin, sizeof *l->versions);
    same = cap;
    l->durable = sim_grow(l->durable, &same, origin, sizeof *l->durable);
    l->origins_cap = same;
    if (l->held_cap == 0) return;
    struct held_version *held = calloc((size_t)l->held_cap * l->origins_cap, sizeof *held);
    REQUIRE(held);
    for (size_t c = 0; c < l->held_cap; c++) memcpy(&held[c * l->origins_cap], &l->held[c * cap], cap * sizeof *held);
    free(l->held);
    l->held = held;
}

struct held_version *ledger_held(struct ledger *l, uint32_t origin, uint32_t counter)
{
    ledger_fit_origin(l, origin);
    l->held = sim_grow(l->held, &l->held_cap, counter, l->origins_cap * sizeof *l->held);
    return &l->held[(size_t)counter * l->origins_cap + origin];
}

struct held_version ledger_version(const struct ledger *l, uint32_t origin, uint32_t counter)
{
    if (origin >= l->origins_cap || counter >= l->held_cap) return (struct held_version){ 0 };
    return l->held[(size_t)counter * l->origins_cap + origin];
}

/* Maps the node's own replica index to an origin. */
uint32_t oracle_origin_of(struct sim *s, uint32_t node, uint32_t replica)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger;
    l->origin_of = sim_grow(l->origin_of, &l->origin_of_cap, replica, sizeof *l->origin_of);
    if (l->origin_of[replica] == 0)
        l->origin_of[replica] = registry_origin(&s->registry, replicas_id(node_replicas(m->node), replica));
    return l->origin_of[replica];
}

/* --- one counter --- */

/* The node's version of the entry if it must still store it, otherwise NULL. */
static const struct origin_entry *entry_to_hold(const struct sim *s, const struct ledger *l, uint32_t origin,
                                                uint32_t counter)
{
    const struct held_version known = ledger_version(l, origin, counter);
    const struct origin_entry *entry = origin_entry_at(&s->registry.origins[origin], known.seq);
    return entry && known.collected < known.seq && !(s->options.has_gc && entry->is_tombstone) ? entry : NULL;
}

static int64_t value_of(const struct sim *s, const struct ledger *l, uint32_t counter, uint32_t *ret_entries)
{
    int128 value = counter < l->counters_cap ? l->total[counter] : 0;
    uint32_t origins = l->origins_cap < s->registry.origins_count ? l->origins_cap : s->registry.origins_count,
             entries = 0;
    for (uint32_t origin = 1; origin < origins; origin++) {
        const struct origin_entry *entry = entry_to_hold(s, l, origin, counter);
        if (!entry) continue;
        entries++;
        if (origin != l->own) value += entry->net;
    }
    *ret_entries = entries;
    return value_clamped(value);
}

int64_t oracle_value(struct sim *s, uint32_t node, uint32_t counter)
{
    uint32_t entries;
    return value_of(s, &sim_machine(s, node)->ledger, counter, &entries);
}

struct audit_context {
    struct sim *s;
    uint32_t node, counter; /* counter: the one being checked */
    uint64_t existing;
};

static const char *name_of(const struct sim *s, uint32_t counter)
{
    return s->registry.counters[counter].name;
}

static void check_entry(struct sim *s, uint32_t node, uint32_t counter, const struct replica_entry *stored)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    uint32_t origin = oracle_origin_of(s, node, stored->replica);
    const struct held_version known = ledger_version(l, origin, counter);
    const uint64_t held = known.seq;
    s->tally->checks[CHECK_SEQ_MONOTONIC]++;
    /* An entry that peers have collected may remain here as a tombstone (node/gc/discards.c). */
    if (known.collected > held && stored->entry.seq <= held + 1 && entry_is_tombstone(&stored->entry)) return;
    if (known.collected > held)
        oracle_fail(s, node, "SEQ_MONOTONIC", "%s of origin %u has seq %llu, and was a tombstone at %llu",
                    name_of(s, counter), origin, (unsigned long long)stored->entry.seq,
                    (unsigned long long)known.collected);
    if (stored->entry.seq != held)
        oracle_fail(s, node, "SEQ_MONOTONIC", "%s of origin %u has seq %llu, expected %llu", name_of(s, counter),
                    origin, (unsigned long long)stored->entry.seq, (unsigned long long)held);
    const struct origin_entry *truth = origin_entry_at(&s->registry.origins[origin], held);
    s->tally->checks[CHECK_SAME_BYTES]++;
    if (!truth || truth->counter != counter || truth->net != stored->entry.net)
        oracle_fail(s, node, "SAME_BYTES", "%s of origin %u seq %llu has net %lld, expected %lld", name_of(s, counter),
                    origin, (unsigned long long)held, (long long)stored->entry.net,
                    (long long)(truth ? truth->net : 0));
}

static void check_counter(struct sim *s, uint32_t node, uint32_t counter, const struct visit *visit)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    uint32_t expected, count = 0;
    int64_t value = value_of(s, l, counter, &expected);
    for (uint32_t i = 0; i < visit->count; i++) {
        check_entry(s, node, counter, &visit->entries[i]);
        count += !s->options.has_gc || !entry_is_tombstone(&visit->entries[i].entry);
    }
    if (count != expected)
        oracle_fail(s, node, "SEQ_MONOTONIC", "%s has %u entries, expected %u", name_of(s, counter), count, expected);
    if (s->options.commands) {
        oracle_check_read(s, node, counter, visit->value, visit->exists, false);
        return;
    }
    s->tally->checks[CHECK_READ_EXACT]++;
    if (visit->value != value)
        oracle_fail(s, node, "READ_EXACT", "%s is %lld, expected %lld", name_of(s, counter), (long long)visit->value,
                    (long long)value);
}

static void visit_one(void *context, const struct visit *visit)
{
    const struct audit_context *x = context;
    check_counter(x->s, x->node, x->counter, visit);
}

void oracle_check_counter(struct sim *s, uint32_t node, uint32_t counter)
{
    struct machine *m = sim_machine(s, node);
    ledger_fit_counter(&m->ledger, counter);
    /* The entries are scattered across the registry, so prefetch them during the lookup in the node. */
    for (uint32_t origin = 1; origin < s->registry.origins_count; origin++)
        __builtin_prefetch(
            origin_entry_at(&s->registry.origins[origin], ledger_version(&m->ledger, origin, counter).seq));
    const struct counter_record *f = &s->registry.counters[counter];
    const struct bytes name = bytes_of(f->name, f->name_len);
    struct audit_context x = { .s = s, .node = node, .counter = counter };
    sim_tick_clock(s, node);
    if (!cell_visit(node_keyspace(m->node), name, visit_one, &x))
        check_counter(s, node, counter, &(struct visit){ .name = name });
}

/* --- a whole node --- */

static void visit_all(void *context, const struct visit *visit)
{
    struct audit_context *x = context;
    x->existing += visit->exists;
    check_counter(x->s, x->node, registry_counter(&x->s->registry, visit->name), visit);
}

static void check_ids(struct sim *s, uint32_t node)
{
    uint32_t ids = replicas_count(node_replicas(sim_machine(s, node)->node)) - 1;
    s->tally->checks[CHECK_IDS_BOUNDED]++;
    if (ids > oracle_ids_max(s))
        oracle_fail(s, node, "IDS_BOUNDED", "%u replica ids, at most %u", ids, oracle_ids_max(s));
}

/* Up to `complete` the node holds every entry or a later version, unless a tombstone has followed. */
static void check_complete(struct sim *s, uint32_t node, uint32_t origin, uint64_t complete)
{
    const struct origin_log *truth = &s->registry.origins[origin];
    for (uint64_t seq = 1; seq <= complete; seq++) {
        const uint32_t counter = origin_entry_at(truth, seq)->counter;
        const struct held_version held = ledger_version(&sim_machine(s, node)->ledger, origin, counter);
        if (held.seq < seq && held.collected < seq && origin_tombstone_from(truth, counter, seq) == 0)
            oracle_fail(s, node, "VERSION_COVERED", "origin %u is complete up to %llu, but lacks %s of seq %llu",
                        origin, (unsigned long long)complete, name_of(s, counter), (unsigned long long)seq);
    }
}

void oracle_audit(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    op_log_audit(s, node);
    if (m->up) CHECK_INVARIANTS(keyspace_check(node_keyspace(m->node)));
    if (!m->up || s->options.unchecked) return;
    struct audit_context x = { .s = s, .node = node };
    struct walk walk = { 0 };
    sim_tick_clock(s, node);
    while (keyspace_walk(node_keyspace(m->node), &walk, 1024, visit_all, &x)) continue;
    /* Expired keys stay in the count until they are accessed or the node ticks. */
    if (s->options.skew_ms == 0 && x.existing != keyspace_count(node_keyspace(m->node)))
        oracle_fail(s, node, "EXISTS", "%llu counters exist, but the key count is %llu", (unsigned long long)x.existing,
                    (unsigned long long)keyspace_count(node_keyspace(m->node)));
    for (uint32_t c = 0; c < s->registry.counters_count; c++) {
        const struct counter_record *f = &s->registry.counters[c];
        if (cell_of(node_keyspace(m->node), bytes_of(f->name, f->name_len)) == 0) oracle_check_counter(s, node, c);
    }
    for (uint32_t i = 1; i < replicas_count(node_replicas(m->node)); i++) {
        uint32_t origin = oracle_origin_of(s, node, i);
        uint64_t known = replicas_version(node_replicas(m->node), i)->known;
        ledger_fit_origin(&m->ledger, origin);
        if (s->options.has_gc) check_complete(s, node, origin, replicas_version(node_replicas(m->node), i)->complete);
        if (known != m->ledger.versions[origin])
            oracle_fail(s, node, "VERSION_COVERED", "origin %u is known up to %llu, expected %llu", origin,
                        (unsigned long long)known, (unsigned long long)m->ledger.versions[origin]);
    }
    check_ids(s, node);
    s->tally->checks[CHECK_NODE_AUDITED]++;
}

/* --- after a restart --- */

static void visit_recovered(void *context, const struct visit *visit)
{
    struct audit_context *x = context;
    struct ledger *l = &sim_machine(x->s, x->node)->ledger;
    const struct replicas *replicas = node_replicas(sim_machine(x->s, x->node)->node);
    uint32_t counter = registry_counter(&x->s->registry, visit->name);
    ledger_fit_counter(l, counter);
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct entry *entry = &visit->entries[i].entry;
        uint32_t origin = oracle_origin_of(x->s, x->node, visit->entries[i].replica);
        const struct origin_log *truth = &x->s->registry.origins[origin];
        const uint64_t known = replicas_version(replicas, visit->entries[i].replica)->known;
        const bool is_ahead = entry->seq > known; /* the following journal record was torn */
        const bool is_substitute =
            entry_is_tombstone(entry) && (is_ahead || origin_tombstone_from(truth, counter, entry->seq) != entry->seq);
        struct held_version *held = ledger_held(l, origin, counter);
        held->seq = entry->seq - is_substitute;
        if (is_substitute) held->collected = origin_tombstone_from(truth, counter, entry->seq); /* node/gc/discards.c */
        if (origin == l->own) l->total[counter] = entry->net;
    }
}

static uint32_t own_origin(struct sim *s, uint32_t node)
{
    const struct view *view;
    REQUIRE(node_view(sim_machine(s, node)->node, sim_node_ms(s, node), &view) == ERR_OK);
    uint32_t origin = registry_origin(&s->registry, &view->replica);
    view_drop(view);
    return origin;
}

/* Invariant (1): a kill loses nothing. */
static void check_kept(struct sim *s, uint32_t node, const struct ledger *before)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t origin = 1; origin < before->origins_cap; origin++) {
        for (uint32_t c = 0; c < before->held_cap; c++) {
            s->tally->checks[CHECK_SEQ_SURVIVES]++;
            const struct held_version now = ledger_version(l, origin, c);
            const uint64_t had = ledger_version(before, origin, c).seq;
            if (now.seq < had && now.collected < had)
                oracle_fail(s, node, "SEQ_SURVIVES", "%s of origin %u had seq %llu before the kill, has %llu",
                            s->registry.counters[c].name, origin, (unsigned long long)had, (unsigned long long)now.seq);
        }
    }
}

/* Truncates the origin to what is on the owner's disk or may have been sent. */
static void truncate_own_origin(struct sim *s, uint32_t node, uint32_t own, bool killed)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger;
    struct origin_log *origin = &s->registry.origins[own];
    uint32_t index = replicas_find(node_replicas(m->node), replicas_id(s->registry.replicas, own));
    uint64_t recovered = replicas_version(node_replicas(m->node), index)->known;
    uint64_t safe = killed ? origin->written : origin->synced;
    s->tally->checks[CHECK_RECOVERED]++;
    if (recovered < safe || recovered > origin->count)
        oracle_fail(s, node, "RECOVERED", "own entries up to seq %llu came back, expected %llu to %llu",
                    (unsigned long long)recovered, (unsigned long long)safe, (unsigned long long)origin->count);
    if (recovered < origin->published && own == l->own)
        oracle_fail(s, node, "SENT_DURABLE", "it continues after seq %llu, but has published up to %llu",
                    (unsigned long long)recovered, (unsigned long long)origin->published);
    s->tally->checks[CHECK_SENT_LOST] += recovered < origin->published;
    if (recovered > origin->published) origin->published = recovered;
    origin->count = origin->published;
    origin->written = origin->synced = recovered;
    origin->owner = node;
    origin->is_unreplicated |= oracle_is_excused(s, node); /* it may have taken this ID during its outage */
    l->own_to = sim_grow(l->own_to, &l->own_to_cap, 0, sizeof *l->own_to);
    l->own_to[0] = recovered;
}

/* Peers cannot request an entry that no version covers. If its owner is dead, they would lack it permanently. */
static void check_covered(struct sim *s, uint32_t node)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t origin = 1; origin < l->origins_cap; origin++) {
        for (uint32_t c = 0; c < l->held_cap; c++) {
            const uint64_t seq = ledger_version(l, origin, c).seq;
            if (seq > l->versions[origin])
                oracle_fail(s, node, "VERSION_COVERED",
                            "%s of origin %u came back with seq %llu, but the version is %llu",
                            s->registry.counters[c].name, origin, (unsigned long long)seq,
                            (unsigned long long)l->versions[origin]);
        }
    }
}

static void check_recovered_versions(struct sim *s, uint32_t node, const uint64_t *at_least, uint32_t count)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger;
    memset(l->versions, 0, l->origins_cap * sizeof *l->versions);
    for (uint32_t i = 1; i < replicas_count(node_replicas(m->node)); i++)
        oracle_check_version(s, node, oracle_origin_of(s, node, i));
    for (uint32_t origin = 1; origin < count; origin++) {
        if (l->versions[origin] < at_least[origin])
            oracle_fail(s, node, "RECOVERED", "origin %u was known up to %llu, %llu came back", origin,
                        (unsigned long long)at_least[origin], (unsigned long long)l->versions[origin]);
    }
    check_covered(s, node);
    memcpy(l->durable, l->versions, l->origins_cap * sizeof *l->durable); /* recovery has synced it */
}

static void reset_ledger(struct ledger *l)
{
    if (l->counters_cap > 0) {
        memset(l->assigned, 0, l->counters_cap * sizeof *l->assigned); /* some may not have been durable */
        memset(l->total, 0, l->counters_cap * sizeof *l->total);
        memset(l->changed, 0, l->counters_cap * sizeof *l->changed);
        memset(l->taken_by, 0, l->counters_cap * sizeof *l->taken_by);
    }
    if (l->origin_of_cap > 0) memset(l->origin_of, 0, l->origin_of_cap * sizeof *l->origin_of);
    l->changed_count = 0;
    l->incarnation_append = l->append_last = 0;
    l->held = NULL;
    l->versions = l->durable = NULL;
    l->origins_cap = l->held_cap = 0;
}

/* Recovery does not find tombstones that the node had collected, and that is no loss. */
static void remember_dropped(struct sim *s, uint32_t node, const struct ledger *before)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t origin = 1; origin < before->origins_cap; origin++) {
        for (uint32_t c = 0; c < before->held_cap; c++) {
            const uint64_t seq = ledger_version(before, origin, c).seq;
            const struct origin_entry *entry = origin_entry_at(&s->registry.origins[origin], seq);
            if (!entry || !entry->is_tombstone || seq > l->versions[origin]) continue;
            struct held_version *now = ledger_held(l, origin, c);
            if (now->seq < seq) now->seq = seq;
        }
    }
}

void oracle_take_recovered(struct sim *s, uint32_t node)
{
    struct machine *m = sim_machine(s, node);
    struct ledger *l = &m->ledger, before = *l;
    bool killed = before.ended == END_KILL, lost = before.ended == END_LOST;
    reset_ledger(l);
    l->own = own_origin(s, node);
    ledger_fit_origin(l, s->registry.origins_count);
    ledger_fit_counter(l, 0);
    struct audit_context x = { .s = s, .node = node };
    struct walk walk = { 0 };
    while (keyspace_walk(node_keyspace(m->node), &walk, 1024, visit_recovered, &x)) continue;
    const bool is_same_disk = !lost && before.own != 0, has_new_id = is_same_disk && before.own != l->own;
    s->registry.origins[l->own].first = is_same_disk ? s->registry.origins[before.own].first : l->own;
    const bool keeps_drains =
        is_same_disk && !handover_table_has(node_keyspace(m->node), replicas_id(s->registry.replicas, before.own));
    s->registry.origins[l->own].first_drained = keeps_drains ? s->registry.origins[before.own].first_drained : l->own;
    if (has_new_id) truncate_own_origin(s, node, before.own, killed);
    truncate_own_origin(s, node, l->own, killed);
    check_recovered_versions(s, node, killed ? before.versions : before.durable, lost ? 0 : before.origins_cap);
    if (s->options.has_gc && !lost) remember_dropped(s, node, &before);
    if (s->options.commands) reset_oracle_recover(s, node, l->own);
    if (s->options.commands && has_new_id) reset_oracle_recover(s, node, before.own);
    if (killed) check_kept(s, node, &before);
    l->ended = END_NONE;
    oracle_audit(s, node);
    free(before.held);
    free(before.versions);
    free(before.durable);
}
