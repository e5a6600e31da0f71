/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/leaks.h"

#include "node/context.h"
#include "node/counters.h"
#include "sim/ledger/ledger_calls.h"
#include "sim/run.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define COLLECTION_MS_MAX 300000u
#define POLL_MS 2000u
#define RECORD_TTL_MS 60000u

struct stored_record {
    uint64_t key_hash;
    bool is_field, is_pinned;
};

/* What one node stores. */
struct stored_records {
    struct sim *sim;
    const struct node *node;
    struct stored_record *items;
    uint32_t count, cap;
};

static bool is_record_key(struct bytes key)
{
    for (; key.len > 0; key = bytes_after(key, 1)) {
        if (bytes_starts_with(key, ":request:") || bytes_starts_with(key, ":ended:")) return true;
    }
    return false;
}

static bool has_owner(struct sim *s, const struct id128 *replica)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct node *n = sim_node(s, i);
        if (id128_equal(replicas_id(n->replicas, n->own), replica)) return true;
    }
    return false;
}

static void add_record(void *context, const struct visit *visit)
{
    struct stored_records *all = context;
    if (visit->name.len == 0) return;
    const struct name_parts name = name_decode(visit->name);
    if (!is_record_key(name.key) && !ledger_name_is_of_row(visit->name)) return;
    const struct replicas *replicas = all->node->replicas;
    struct stored_record record = { .key_hash = keyspace_hash(all->node->keyspace, name.key),
                                    .is_field = name.kind == NAME_FIELD };
    for (uint32_t i = 0; i < visit->count; i++) {
        const struct replica_entry *e = &visit->entries[i];
        record.is_pinned |= e->entry.seq > replicas_version(replicas, e->replica)->complete &&
                            !has_owner(all->sim, replicas_id(replicas, e->replica));
    }
    all->items = sim_grow(all->items, &all->cap, all->count, sizeof *all->items);
    all->items[all->count++] = record;
}

static bool may_remain(const struct stored_records *all, const struct stored_record *record)
{
    for (const struct stored_record *other = all->items; other < all->items + all->count; other++) {
        if (other->is_pinned && other->key_hash == record->key_hash && other->is_field != record->is_field) return true;
    }
    return record->is_pinned;
}

static bool stores_records(struct sim *s, uint32_t node, bool ignores_pinned)
{
    struct stored_records all = { .sim = s, .node = sim_node(s, node) };
    struct walk walk = { 0 };
    while (keyspace_walk(all.node->keyspace, &walk, 4, add_record, &all)) continue;
    bool is_found = false;
    for (uint32_t i = 0; i < all.count && !is_found; i++)
        is_found = !ignores_pinned || !may_remain(&all, &all.items[i]);
    free(all.items);
    return is_found;
}

static bool are_all_freed(struct sim *s)
{
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (stores_records(s, i, false)) return false;
    }
    return true;
}

void leaks_check(struct sim *s)
{
    for (uint32_t waited_ms = 0; waited_ms <= COLLECTION_MS_MAX && !are_all_freed(s); waited_ms += POLL_MS)
        sim_run_ms(s, POLL_MS);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (stores_records(s, i, true)) oracle_fail(s, i, "BUDGET_FORGETS", "requests still take memory");
    }
    s->tally->checks[CHECK_BUDGET_FORGETS]++;
}

/* --- SIM-90h --- */

/* Like a budget's record, it is a field of a hash that gets a TTL when it is created. */
static void write_record(struct sim *s, uint32_t node, const char *key, const char *field)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const struct bytes name = bytes_of_text(key);
    const struct key_ref ref = key_in_db(name, keyspace_hash_key(k, name), 0);
    const struct change expire = {
        .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = RECORD_TTL_MS, .any_type = true
    };
    const bool is_new = !sim_stores(s, node, key);
    struct read_result reading;
    struct changed changed;
    sim_tick_clock(s, node);
    REQUIRE(keyspace_field_add(k, &ref, bytes_of_text(field), 1, &reading) == ERR_OK);
    if (is_new) REQUIRE(keyspace_change(k, ref.hash, name, &expire, &changed) == ERR_OK);
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
    sim_run_ms(s, 100);
}

static bool has_late_record(struct sim *s)
{
    return sim_stores(s, 1, "b:request:late");
}

/* n0 loses its disk when n1 has only the first part of a delta, which omits a superseded entry. The records in that
 * part are pinned. Those that n0 wrote before, and those of n1, must still be freed. */
void scenario_pinned_records(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 2,
                                         .seed = seed,
                                         .seeds = 2,
                                         .commands = true,
                                         .has_gc = true,
                                         .retention_ms = 1000,
                                         .backoff_ms_max = 1000,
                                         .unchecked = true,
                                         .held_bytes_max = 1,
                                         .link_bytes_per_ms = 100 };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, 45000);
    write_record(s, 0, "b:request:early", "reserve");
    write_record(s, 0, "b:ended:0", "early");
    sim_run_ms(s, 2000);
    sim_kill(s, 1);
    write_record(s, 0, "superseded", "count");
    write_record(s, 0, "b:ended:0", "late");
    write_record(s, 0, "b:request:late", "reserve");
    scenario_add_long_names(s, 0, 2000, 200);
    sim_run_ms(s, 100);
    write_record(s, 0, "superseded", "count");
    sim_start(s, 1);
    scenario_expect(s, sim_run_until(s, has_late_record, RUN_CONVERGE_MS), "the transfer begins");
    sim_power_cut(s, 0);
    sim_break_links(s, 0, 1);
    sim_lose_disk(s, 0);
    sim_start(s, 0);
    write_record(s, 1, "b:request:late", "settle");
    write_record(s, 1, "b:request:other", "reserve");
    write_record(s, 1, "b:ended:0", "other");
    leaks_check(s);
    scenario_expect(s, has_late_record(s), "the interrupted transfer has pinned a record");
    scenario_end(s);
}
