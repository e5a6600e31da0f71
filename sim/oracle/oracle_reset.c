/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/oracle/oracle_reset.h"

#include "crdt/replicas.h"
#include "sim/cell.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <stdlib.h>

#define ORIGINS_MAX 64u

struct add {
    int128 total; /* running sum of the replica's increments */
};

/* A reset or drain, accumulated with all earlier ones. */
struct reset {
    uint32_t cleared[ORIGINS_MAX]; /* number of increments, by origin */
    struct assignment assigned;    /* the timestamp's replica is an origin */
    struct timestamp overwritten;  /* the latest that its node knew, even if collected since */
};

/* One replica's commands on one counter. */
struct command_log {
    struct add *adds;
    struct reset *resets;
    uint32_t adds_count, adds_cap, resets_count, resets_cap;
    uint64_t timestamp; /* the latest */
};

/* A node's view of one counter. */
struct counter_state {
    struct sim *s;
    const struct counter_record *record;
    uint32_t node, origins;
    struct {
        const struct command_log *command_log;
        const struct origin_entry *entry; /* the version that it has or had; NULL: none */
        uint32_t adds, resets, cleared;
        bool is_whole; /* it has all of the origin's entries */
        bool is_retired;
    } of[ORIGINS_MAX];
    struct assignment assigned;
    int64_t revived[ORIGINS_MAX]; /* other values that a read may return; see may_come_back */
    uint32_t revived_count;
};

/* The allowed results of a read: the sum of increments plus one of the possible assigned values. */
struct range {
    int128 counted;
    int64_t assigned[ORIGINS_MAX + 2];
    uint32_t assigned_count;
    bool may_exist, must_exist;
};

static bool is_checked(const struct sim *s, uint32_t counter)
{
    const struct counter_record *f = &s->registry.counters[counter];
    return !s->options.unchecked && !f->may_expire && counter_record_holds_value(f);
}

static struct command_log *command_log_of(struct sim *s, uint32_t origin, uint32_t counter)
{
    struct origin_log *l = &s->registry.origins[origin];
    l->command_logs = sim_grow(l->command_logs, &l->command_logs_cap, counter, sizeof *l->command_logs);
    return &l->command_logs[counter];
}

void reset_oracle_release(struct registry *r)
{
    for (uint32_t i = 0; i < r->origins_count; i++) {
        for (uint32_t c = 0; c < r->origins[i].command_logs_cap; c++) {
            free(r->origins[i].command_logs[c].adds);
            free(r->origins[i].command_logs[c].resets);
        }
        free(r->origins[i].command_logs);
    }
}

/* --- what a node knows --- */

static bool is_beaten(const struct counter_state *v, struct timestamp timestamp)
{
    for (uint32_t i = 1; i < v->origins; i++) {
        const struct command_log *p = v->of[i].command_log;
        if (p->resets_count == 0) continue;
        const struct timestamp last = p->resets[p->resets_count - 1].assigned.timestamp;
        if (last.time > 0 && timestamp_is_later(v->s->registry.replicas, last, timestamp)) return true;
    }
    return false;
}

/* Whether the owner has collected the assignment from its entry. A node that never received it cannot know it. */
static bool is_dropped(const struct counter_state *v, uint32_t origin, const struct reset *last)
{
    const struct origin_entry *entry = v->of[origin].entry;
    if (v->of[origin].is_retired) return true;
    if (!entry || entry->assigned >= last->assigned.timestamp.time || entry->resets == 0) return false;
    if (entry->assigned > 0) return false;
    return v->of[origin].command_log->resets[entry->resets - 1].assigned.timestamp.time ==
           last->assigned.timestamp.time;
}

/* An owner drops a value only once all nodes had a later assignment. A node that starts from old versions may have the
 * value but not its successor, if that was collected too. */
static void state_drop_assigned(struct counter_state *v, uint32_t origin)
{
    struct assignment *a = &v->assigned;
    if (a->has_value && a->timestamp.replica == origin && is_beaten(v, a->timestamp))
        *a = (struct assignment){ .timestamp = a->timestamp };
}

/* Whether the last assignment that this node remembers is still in its owner's entry. */
static bool last_is_stored(const struct counter_state *v)
{
    const struct origin_entry *entry = v->of[v->assigned.timestamp.replica].entry;
    return entry && !v->of[v->assigned.timestamp.replica].is_retired && entry->assigned >= v->assigned.timestamp.time;
}

/* Whether this reset's node knew the last assignment that we remember, and that was already collected. The reset then
 * wins even if a slow clock gave it an earlier timestamp. Example: n0 sets 5 at 12:00:05, replicates it, deletes it and
 * collects both. Then n1, whose clock is slow, sets 7 at 12:00:03, and nothing remains for 7 to beat. */
static bool was_dropped_before(const struct counter_state *v, const struct reset *r)
{
    return v->s->options.has_gc && !last_is_stored(v) &&
           !timestamp_is_later(v->s->registry.replicas, v->assigned.timestamp, r->overwritten);
}

/* The origin's assignment may not have been replicated when its owner was removed. Later resets were then collected,
 * so it takes effect when the owner returns (docs/internals/GC.md, "Limits of GC"). */
static bool may_return(const struct counter_state *v, uint32_t origin)
{
    return v->s->options.has_gc && v->s->registry.origins[origin].is_unreplicated;
}

/* Whether an overwritten value may reappear: its successor is collected, and so is the value at its owner, but this
 * node started with little or no data and has not learned that yet. */
static bool may_come_back(const struct counter_state *v, uint32_t origin, const struct reset *r)
{
    const bool is_catching_up = v->s->options.has_gc && !v->of[origin].is_whole;
    return r->assigned.has_value && !last_is_stored(v) && (is_catching_up || may_return(v, origin));
}

static void state_apply_resets(struct counter_state *v, uint32_t origin)
{
    if (v->of[origin].resets == 0) return;
    const struct reset *r = &v->of[origin].command_log->resets[v->of[origin].resets - 1];
    for (uint32_t i = 1; i < v->origins; i++) {
        const uint32_t cleared = r->cleared[i] < v->of[i].adds ? r->cleared[i] : v->of[i].adds;
        if (cleared > v->of[i].cleared) v->of[i].cleared = cleared;
    }
    if (r->assigned.timestamp.time == 0) return;
    if (is_dropped(v, origin, r)) {
        state_drop_assigned(v, origin);
        return;
    }
    if (timestamp_is_later(v->s->registry.replicas, r->assigned.timestamp, v->assigned.timestamp) ||
        was_dropped_before(v, r)) {
        v->assigned = r->assigned;
    } else if (may_come_back(v, origin, r)) {
        v->revived[v->revived_count++] = r->assigned.value;
    }
    /* GC can remove an overwritten value and keep its timestamp, after which the later reset may go first. */
    const struct origin_entry *entry = v->of[origin].entry;
    if (entry && entry->assigned == r->assigned.timestamp.time && !entry->has_value) state_drop_assigned(v, origin);
}

static void state_init(struct counter_state *v, struct sim *s, uint32_t node, uint32_t counter)
{
    struct ledger *l = &sim_machine(s, node)->ledger;
    *v = (struct counter_state){ .s = s, .node = node };
    ledger_fit_counter(l, counter);
    v->assigned = l->assigned[counter];
    v->record = &s->registry.counters[counter];
    v->origins = s->registry.origins_count;
    REQUIRE(v->origins <= ORIGINS_MAX);
    for (uint32_t i = 1; i < v->origins; i++) {
        const struct command_log *p = v->of[i].command_log = command_log_of(s, i, counter);
        const struct origin_log *origin = &s->registry.origins[i];
        v->of[i].is_whole = i < l->origins_cap && l->versions[i] == origin->count;
        const struct held_version held = ledger_version(l, i, counter);
        const struct origin_entry *entry = origin_entry_at(origin, held.seq),
                                  *collected = origin_entry_at(origin, held.collected);
        if (i == l->own || entry) v->of[i].adds = i == l->own ? p->adds_count : entry->adds;
        if (i == l->own || entry) v->of[i].resets = i == l->own ? p->resets_count : entry->resets;
        if (entry) v->of[i].cleared = entry->cleared;
        v->of[i].entry = entry;
        v->of[i].is_retired = collected && collected->is_retired && held.collected >= held.seq;
        if (!collected || held.collected <= held.seq) continue;
        v->of[i].entry = collected;
        v->of[i].cleared = collected->adds;
        if (i != l->own) v->of[i].adds = collected->adds;
        if (i != l->own) v->of[i].resets = collected->resets;
    }
    for (uint32_t i = 1; i < v->origins; i++) state_apply_resets(v, i);
    l->assigned[counter] = v->assigned;
}

/* --- allowed reads --- */

/* The sum of the origin's uncleared increments. */
static int128 sum_of(const struct counter_state *v, uint32_t origin)
{
    const struct add *adds = v->of[origin].command_log->adds;
    const uint32_t from = v->of[origin].cleared, to = v->of[origin].adds;
    return from < to ? adds[to - 1].total - (from > 0 ? adds[from - 1].total : 0) : 0;
}

static void range_add_origin(const struct counter_state *v, uint32_t origin, struct range *r)
{
    r->counted += sum_of(v, origin);
    r->must_exist |= v->of[origin].cleared < v->of[origin].adds;
}

static void range_may_have(struct range *r, int64_t assigned)
{
    r->assigned[r->assigned_count++] = assigned;
}

static void range_add_assigned(const struct counter_state *v, struct range *r)
{
    for (uint32_t i = 0; i < v->revived_count; i++) range_may_have(r, v->revived[i]);
    range_may_have(r, v->assigned.has_value ? v->assigned.value : 0);
    r->may_exist |= v->revived_count > 0;
    r->must_exist |= v->assigned.has_value;
}

static bool range_has(const struct range *r, int64_t value)
{
    for (uint32_t i = 0; i < r->assigned_count; i++) {
        if (value == value_clamped(r->counted + r->assigned[i])) return true;
    }
    return false;
}

static void explain_baselines(struct sim *s, uint32_t node, const char *what, const struct baseline_list *list)
{
    for (uint32_t i = 0; list && i < list->count; i++) {
        const struct replica_baseline *item = &list->items[i];
        fprintf(stderr, ", %s%s of origin %u: %llu, %lld", item->incarnation_id > 0 ? "provenance of a " : "", what,
                oracle_origin_of(s, node, item->replica), (unsigned long long)item->baseline.seq,
                (long long)item->baseline.net);
    }
}

static void explain_entry(struct sim *s, uint32_t node, const struct replica_entry *stored)
{
    const struct entry *entry = &stored->entry;
    const struct extras *x = entry->extras;
    fprintf(stderr, "origin %u has seq %llu, net %lld", oracle_origin_of(s, node, stored->replica),
            (unsigned long long)entry->seq, (long long)entry->net);
    if (x && x->self_baseline.seq > 0)
        fprintf(stderr, ", self baseline %llu, %lld", (unsigned long long)x->self_baseline.seq,
                (long long)x->self_baseline.net);
    if (x && x->assigned.timestamp.time > 0)
        fprintf(stderr, ", assigned %lld at %llu by origin %u", (long long)x->assigned.value,
                (unsigned long long)x->assigned.timestamp.time,
                oracle_origin_of(s, node, x->assigned.timestamp.replica));
    if (x) fprintf(stderr, ", last added to at %llu%s", (unsigned long long)x->add_seq, x->after ? ", after" : "");
    explain_baselines(s, node, "baseline", x ? &x->baselines : NULL);
    fprintf(stderr, "\n");
}

void oracle_explain(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct replica_entry *entries;
    const struct counter_record *f = &s->registry.counters[counter];
    const uint32_t count = cell_entries(node_keyspace(sim_node(s, node)), bytes_of(f->name, f->name_len), &entries);
    if (count > 0)
        fprintf(stderr, "n%u at %llu, %.99s (%u):\n", node, (unsigned long long)sim_wall_ms(s, node), f->name, counter);
    for (uint32_t i = 0; i < count; i++) explain_entry(s, node, &entries[i]);
}

static void explain(const struct counter_state *v, const struct range *r)
{
    for (uint32_t i = 0; i < v->s->options.nodes; i++)
        if (sim_is_up(v->s, i)) oracle_explain(v->s, i, (uint32_t)(v->record - v->s->registry.counters));
    for (uint32_t i = 1; i < v->origins; i++)
        fprintf(stderr, "origin %u (n%u): %u adds, cleared %u, sum of the rest %lld; %u resets\n", i,
                v->s->registry.origins[i].owner, v->of[i].adds, v->of[i].cleared, (long long)sum_of(v, i),
                v->of[i].resets);
    fprintf(stderr, "assigned %lld at %llu; there may be", (long long)(v->assigned.has_value ? v->assigned.value : 0),
            (unsigned long long)v->assigned.timestamp.time);
    for (uint32_t i = 0; i < r->assigned_count; i++) fprintf(stderr, " %lld", (long long)r->assigned[i]);
    fprintf(stderr, "\n");
}

void oracle_check_read(struct sim *s, uint32_t node, uint32_t counter, int64_t value, bool exists, bool is_quiescent)
{
    struct counter_state v;
    struct range r = { 0 };
    if (!is_checked(s, counter) || s->registry.counters[counter].is_untracked || oracle_catches_up(s, node)) return;
    state_init(&v, s, node, counter);
    for (uint32_t i = 1; i < v.origins; i++) range_add_origin(&v, i, &r);
    range_add_assigned(&v, &r);
    r.may_exist |= r.must_exist;
    s->tally->checks[CHECK_READ_RESET]++;
    if (!range_has(&r, value)) {
        explain(&v, &r);
        oracle_fail(s, node, "READ_RESET", "%s shows %lld, expected %lld from increments plus the assigned value%s",
                    v.record->name, (long long)value, (long long)r.counted, is_quiescent ? ", at quiescence" : "");
    }
    s->tally->checks[CHECK_EXISTS]++;
    if (exists ? !r.may_exist : r.must_exist)
        oracle_fail(s, node, "EXISTS", "%s %s%s", v.record->name, exists ? "exists" : "does not exist",
                    is_quiescent ? ", at quiescence" : "");
}

/* The node's current replica, a former one of the same disk, or one that it has inherited. When an heir takes over
 * depends on what it has received, so the totals and SIM-65h check that each increment is drained once. */
static bool is_local(struct sim *s, uint32_t node, uint32_t origin)
{
    const struct origin_log *origins = s->registry.origins;
    const struct replicas *replicas = node_replicas(sim_node(s, node));
    const uint32_t replica = replicas_find(replicas, replicas_id(s->registry.replicas, origin));
    return origins[origin].first_drained == origins[sim_machine(s, node)->ledger.own].first_drained ||
           (replica != REPLICA_NONE && replicas_is_inherited(replicas, replica));
}

void oracle_check_drained(struct sim *s, uint32_t node, uint32_t counter, int64_t taken)
{
    struct counter_state v;
    struct range r = { 0 };
    struct counter_record *f = &s->registry.counters[counter];
    f->is_untracked |= taken == INT64_MAX || taken == INT64_MIN;
    if (!is_checked(s, counter) || f->is_untracked || oracle_catches_up(s, node)) return;
    state_init(&v, s, node, counter);
    for (uint32_t i = 1; i < v.origins; i++) {
        if (is_local(s, node, i)) range_add_origin(&v, i, &r);
    }
    if (taken != value_clamped(r.counted))
        oracle_fail(s, node, "READ_RESET", "%lld were drained of %s, expected %lld", (long long)taken, v.record->name,
                    (long long)r.counted);
}

/* --- client commands --- */

static struct command_log *own_command_log(struct sim *s, uint32_t node, uint32_t counter)
{
    return command_log_of(s, sim_machine(s, node)->ledger.own, counter);
}

void reset_oracle_add(struct sim *s, uint32_t node, uint32_t counter, int64_t delta)
{
    if (!is_checked(s, counter)) return;
    struct command_log *p = own_command_log(s, node, counter);
    p->adds = sim_grow(p->adds, &p->adds_cap, p->adds_count, sizeof *p->adds);
    p->adds[p->adds_count].total = (p->adds_count > 0 ? p->adds[p->adds_count - 1].total : 0) + delta;
    p->adds_count++;
    sim_trace(s, node, "increments", counter, (uint64_t)delta);
}

/* The extras of the node's own entry, including pending writes, or NULL. */
static const struct extras *own_extras(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct counter_record *f = &s->registry.counters[counter];
    const struct replica_entry *entries;
    const uint32_t count = cell_entries(node_keyspace(sim_node(s, node)), bytes_of(f->name, f->name_len), &entries);
    for (uint32_t i = 0; i < count; i++) {
        if (oracle_origin_of(s, node, entries[i].replica) == sim_machine(s, node)->ledger.own)
            return entries[i].entry.extras;
    }
    return NULL;
}

static uint64_t own_timestamp(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct extras *x = own_extras(s, node, counter);
    return x ? x->assigned.timestamp.time : 0;
}

/* A timestamp that the node has collected does not constrain its next one. */
void reset_oracle_prepare(struct sim *s, uint32_t node, uint32_t counter)
{
    if (is_checked(s, counter) && s->options.has_gc && own_timestamp(s, node, counter) == 0)
        own_command_log(s, node, counter)->timestamp = 0;
}

/* The timestamp of the assignment just made. It must not precede the node's clock, and must follow all that the node
 * knows. */
static struct timestamp checked_timestamp(struct sim *s, uint32_t node, uint32_t counter)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    const uint64_t given = own_timestamp(s, node, counter), now_us = sim_expiry_clock_ms(s, node) * 1000;
    uint64_t latest = own_command_log(s, node, counter)->timestamp;
    for (uint32_t i = 1; i < l->origins_cap; i++) {
        const struct held_version held = ledger_version(l, i, counter);
        const struct origin_entry *entry = origin_entry_at(&s->registry.origins[i], held.seq);
        if (i != l->own && entry && held.collected < held.seq && entry->assigned > latest) latest = entry->assigned;
    }
    const uint64_t least = now_us > latest ? now_us : latest + 1;
    s->tally->checks[CHECK_TIMESTAMP_LATER]++;
    if (given < least)
        oracle_fail(s, node, "TIMESTAMP_LATER", "%s was assigned at %llu, expected at least %llu",
                    s->registry.counters[counter].name, (unsigned long long)given, (unsigned long long)least);
    return (struct timestamp){ given, l->own };
}

bool reset_oracle_has_all(struct sim *s, uint32_t node)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    for (uint32_t i = 1; i < s->registry.origins_count; i++) {
        if (i != l->own && (i >= l->origins_cap || l->versions[i] < s->registry.origins[i].count)) return false;
    }
    return !s->options.unchecked;
}

void reset_oracle_command(struct sim *s, uint32_t node, uint32_t counter, const struct reset_oracle_command *command)
{
    if (!is_checked(s, counter)) return;
    struct command_log *p = own_command_log(s, node, counter);
    struct counter_state v;
    p->resets = sim_grow(p->resets, &p->resets_cap, p->resets_count, sizeof *p->resets);
    struct reset *r = &p->resets[p->resets_count];
    *r = p->resets_count > 0 ? r[-1] : (struct reset){ 0 };
    state_init(&v, s, node, counter);
    for (uint32_t i = 1; i < v.origins; i++) {
        if (command->clears_all || (command->clears_own && is_local(s, node, i))) r->cleared[i] = v.of[i].adds;
    }
    p->resets_count++;
    sim_trace(s, node, command->clears_all ? "resets" : "drains", counter, 0);
    if (!command->clears_all) return;
    r->assigned = (struct assignment){ .timestamp = checked_timestamp(s, node, counter),
                                       .has_value = command->has_value,
                                       .value = command->value };
    r->overwritten = v.assigned.timestamp;
    p->timestamp = r->assigned.timestamp.time;
}

/* --- commits and recovery --- */

/* A copied reset has the timestamp of the SET that it hides (crdt/gc/receiver.h). */
static bool is_copied_reset(const struct counter_state *v, const struct origin_entry *entry)
{
    for (uint32_t origin = 1; origin < v->origins && v->s->options.has_gc && !entry->has_value; origin++) {
        for (uint32_t i = 0; i < v->of[origin].resets; i++) {
            const struct assignment *a = &v->of[origin].command_log->resets[i].assigned;
            if (a->has_value && a->timestamp.time == entry->assigned) return true;
        }
    }
    return false;
}

void reset_oracle_commit(struct sim *s, uint32_t node, struct origin_entry *entry)
{
    struct command_log *p = own_command_log(s, node, entry->counter);
    entry->adds = p->adds_count;
    entry->resets = p->resets_count;
    if (!is_checked(s, entry->counter)) return;
    struct counter_state v;
    state_init(&v, s, node, entry->counter);
    entry->cleared = v.of[sim_machine(s, node)->ledger.own].cleared;
    s->tally->checks[CHECK_TIMESTAMP_LATER]++;
    const bool is_dropped = s->options.has_gc && entry->assigned == 0;
    if (is_copied_reset(&v, entry)) p->timestamp = entry->assigned;
    if (entry->assigned != p->timestamp && !is_dropped)
        oracle_fail(s, node, "TIMESTAMP_LATER", "%s is assigned at %llu, expected %llu",
                    s->registry.counters[entry->counter].name, (unsigned long long)entry->assigned,
                    (unsigned long long)p->timestamp);
}

void reset_oracle_recover(struct sim *s, uint32_t node, uint32_t own)
{
    const struct ledger *l = &sim_machine(s, node)->ledger;
    const struct origin_log *origin = &s->registry.origins[own];
    for (uint32_t c = 0; c < origin->command_logs_cap; c++) {
        const struct held_version held = ledger_version(l, own, c);
        const struct origin_entry *entry =
            origin_entry_at(origin, held.collected > held.seq ? held.collected : held.seq);
        for (uint64_t seq = origin->synced + 1; seq <= origin->count; seq++) { /* lost here, but peers may have it */
            if (origin_entry_at(origin, seq)->counter == c) entry = origin_entry_at(origin, seq);
        }
        struct command_log *p = &origin->command_logs[c];
        p->adds_count = entry ? entry->adds : 0;
        p->resets_count = entry ? entry->resets : 0;
        p->timestamp = entry ? entry->assigned : 0;
    }
}

void reset_oracle_check_quiescent(struct sim *s, uint32_t node)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    if (!s->options.commands || s->options.unchecked) return;
    keyspace_tick_clock(k, sim_wall_ms(s, node) * 1000, sim_node_ms(s, node) * 1000);
    for (uint32_t c = 0; c < s->registry.counters_count; c++) {
        const struct bytes name = bytes_of(s->registry.counters[c].name, s->registry.counters[c].name_len);
        struct read_result reading;
        if (!is_checked(s, c)) continue;
        keyspace_get(k, keyspace_hash(k, name), name, &reading);
        oracle_check_read(s, node, c, reading.value, reading.exists, true);
    }
}
