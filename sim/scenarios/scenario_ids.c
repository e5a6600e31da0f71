/* SPDX-License-Identifier: Apache-2.0 */
/* Scripted scenarios on the counter `k`. Node 0 has the lowest name, so it is the corrector. */
#include "sim/scenarios/scenario_ids.h"

#include "keyspace/receipts/receipts.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

struct keyspace *ids_keyspace(struct sim *s, uint32_t node)
{
    sim_tick_clock(s, node);
    return node_keyspace(sim_node(s, node));
}

void ids_keep_for_removed(struct sim *s, uint32_t node, uint64_t kept_ms)
{
    keyspace_receipts(node_keyspace(sim_node(s, node)))->removals.kept_ms = kept_ms;
}

void ids_start(struct sim *s, uint32_t node)
{
    if (!sim_is_up(s, node)) sim_start(s, node);
    keyspace_limit_ids(ids_keyspace(s, node), IDS_WINDOW_MS, ID_MEMORY_DEFAULT);
    ids_keep_for_removed(s, node, 9 * IDS_WINDOW_MS);
}

struct sim *ids_begin(struct sim_options options, struct tally *tally)
{
    options.commands = options.has_gc = options.unchecked = true;
    options.skew_ms = 500;
    options.grace_ms = 10000;
    options.backoff_ms_max = 1000;
    options.snapshot_bytes = 8192;
    struct sim *s = scenario_begin(&options, tally);
    for (uint32_t node = 0; node < options.nodes; node++) ids_start(s, node);
    sim_run_ms(s, 15000);
    return s;
}

enum err ids_apply(struct sim *s, uint32_t node, const char *name, struct change change, uint64_t id,
                   struct changed *ret_changed)
{
    struct keyspace *k = ids_keyspace(s, node);
    const struct bytes key = bytes_of_text(name);
    change.lower = INT64_MIN;
    change.upper = INT64_MAX;
    if (id == 0) return keyspace_change(k, keyspace_hash(k, key), key, &change, ret_changed);
    return keyspace_add_once(k, keyspace_hash(k, key), key, &change, (struct request_id){ .low = id }, ret_changed);
}

void ids_commit(struct sim *s, uint32_t node)
{
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
}

static struct id_stats stats_at(struct sim *s, uint32_t node)
{
    return keyspace_id_stats(ids_keyspace(s, node));
}

static bool has_no_receipts(struct sim *s)
{
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (sim_is_up(s, node) && stats_at(s, node).bytes + stats_at(s, node).waiting > 0) return false;
    }
    return true;
}

void ids_heal(struct sim *s)
{
    sim_heal_all(s);
    sim_run_ms(s, 15000);
    scenario_expect(s, sim_run_until(s, has_no_receipts, 120000) || s->is_unresolvable, "all receipts expire");
    sim_run_ms(s, 5000);
}

static struct sim *begin(uint64_t seed, struct tally *tally)
{
    return ids_begin((struct sim_options){ .nodes = 3, .seed = seed, .seeds = 3, .latency_ms_max = 5 }, tally);
}

/* Returns whether it was a replay. */
static bool apply_uncommitted(struct sim *s, uint32_t node, struct change change, uint64_t id)
{
    struct changed changed;
    scenario_expect(s, ids_apply(s, node, "k", change, id, &changed) == ERR_OK, "the write is accepted");
    return changed.is_replay;
}

static bool apply(struct sim *s, uint32_t node, struct change change, uint64_t id)
{
    const bool is_replay = apply_uncommitted(s, node, change, id);
    ids_commit(s, node);
    sim_run_ms(s, 50);
    return is_replay;
}

static const struct change add_ten = { .kind = CHANGE_ADD, .amount = 10 },
                           add_one = { .kind = CHANGE_ADD, .amount = 1 };
static const struct change delete = { .kind = CHANGE_DELETE };

static struct change expire(uint64_t ttl_ms)
{
    return (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AFTER, .at_ms = ttl_ms };
}

/* Isolates `loser`. Both nodes then add 10 under the id. */
static void duplicate(struct sim *s, uint32_t winner, uint32_t loser, uint64_t id)
{
    sim_isolate(s, loser);
    scenario_expect(s, !apply(s, winner, add_ten, id) && !apply(s, loser, add_ten, id), "both sides accept the id");
}

static void expect_value(struct sim *s, int64_t value, const char *what)
{
    for (uint32_t node = 0; node < s->options.nodes; node++)
        scenario_expect(s, !sim_is_up(s, node) || sim_value(s, node, "k") == value, what);
}

static void heal_to(struct sim *s, int64_t value, const char *what)
{
    ids_heal(s);
    expect_value(s, value, what);
}

/* Runs until just after node 0 has made its next correction, which has not left it yet. */
static void await_correction(struct sim *s)
{
    const uint64_t before = stats_at(s, 0).corrected;
    for (uint32_t ms = 0; ms < 30000 && stats_at(s, 0).corrected == before; ms++) sim_run_ms(s, 1);
    scenario_expect(s, stats_at(s, 0).corrected > before, "node 0 corrects the duplicate");
}

void scenario_ids_in_an_outage(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    (void)apply(s, 1, add_ten, 1);
    (void)apply(s, 0, delete, 0);
    scenario_expect(s, sim_run_until(s, scenario_is_collected, IDS_WINDOW_MS - 1000), "receipts do not hold up GC");
    scenario_expect(s, apply(s, 0, add_ten, 1), "an id outlives its counter");

    duplicate(s, 1, 2, 2);
    sim_run_ms(s, 90000);
    (void)apply(s, 0, delete, 0);
    sim_run_ms(s, 120000);
    scenario_expect(s, scenario_is_collected(s), "the counter is collected without the absent member");
    (void)apply(s, 1, add_one, 3);
    heal_to(s, 1, "a winner that was deleted and collected in the outage still cancels its duplicate");

    const uint64_t bytes_max = 128u << 10;
    const int64_t requests = 1500;
    duplicate(s, 1, 2, 4);
    for (uint32_t node = 0; node < 3; node++) keyspace_limit_ids(ids_keyspace(s, node), IDS_WINDOW_MS, bytes_max);
    for (int64_t i = 0; i < requests; i++) (void)apply(s, 1, add_one, (uint64_t)(100 + i));
    scenario_expect(s, stats_at(s, 0).abandoned > 0 && stats_at(s, 0).bytes <= bytes_max, "old receipts make room");
    scenario_expect(s, apply(s, 0, add_one, (uint64_t)requests), "ids within the window are kept");
    heal_to(s, 11 + requests, "a duplicate from the start of the outage is still corrected");
    scenario_end(s);
}

void scenario_ids_in_divergent_histories(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    (void)apply(s, 1, add_one, 1);
    sim_keep_image(s, 1);
    (void)apply(s, 1, add_ten, 2);
    sim_kill(s, 1);
    sim_restore_image(s, 1);
    sim_isolate(s, 1);
    ids_start(s, 1);
    scenario_expect(s, apply(s, 1, add_one, 1) && !apply(s, 1, add_ten, 2), "the old disk knows only the first id");
    (void)apply(s, 1, add_one, 3);
    heal_to(s, 12, "an id that both histories accepted counts once");

    sim_kill(s, 2);
    duplicate(s, 0, 1, 4);
    sim_heal_all(s);
    sim_run_ms(s, 5000);
    scenario_expect(s, stats_at(s, 0).waiting == 1, "the duplicate waits for the absent member");
    sim_keep_image(s, 0);
    ids_start(s, 2);
    heal_to(s, 22, "the duplicate is corrected");
    for (uint32_t node = 0; node < 3; node++) sim_kill(s, node);
    sim_restore_image(s, 0);
    for (uint32_t node = 0; node < 3; node++) ids_start(s, node);
    heal_to(s, 22, "an old disk does not repeat a correction after all nodes restarted");
    sim_kill(s, 0);
    sim_restore_image(s, 0);
    ids_start(s, 0);
    heal_to(s, 22, "nor one whose receipt has expired");
    scenario_end(s);
}

static void resets_within_one_commit(struct sim *s)
{
    sim_isolate(s, 2);
    (void)apply(s, 1, add_ten, 10);
    (void)apply(s, 1, add_one, 11);
    (void)apply_uncommitted(s, 2, add_ten, 10);
    (void)apply_uncommitted(s, 2, delete, 0);
    (void)apply(s, 2, add_one, 11);
    heal_to(s, 11, "only the duplicate that followed the DEL is subtracted");
}

static void duplicate_that_expires_first(struct sim *s)
{
    (void)apply(s, 1, delete, 0);
    duplicate(s, 1, 2, 12);
    (void)apply(s, 2, expire(120000), 0);
    sim_run_ms(s, 2000);
    (void)apply(s, 1, (struct change){ .kind = CHANGE_SET, .amount = 100, .ttl = TTL_CHANGE_AFTER, .at_ms = 3600000 },
                0);
    ids_heal(s);
    sim_run_ms(s, 120000);
    expect_value(s, 100, "no correction outlives its duplicate");
}

/* The corrector starts a generation of its own, which outlasts that of the duplicate. */
static void duplicate_beside_a_longer_ttl(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_isolate(s, 0);
    duplicate(s, 1, 2, 1);
    for (uint32_t node = 1; node < 3; node++) (void)apply(s, node, expire(200000), 0);
    sim_run_ms(s, 2000);
    (void)apply(s, 0, add_one, 2);
    (void)apply(s, 0, expire(3600000), 0);
    heal_to(s, 11, "both generations count, and the id once");
    sim_run_ms(s, 200000);
    expect_value(s, 1, "the correction expires with its duplicate");
    scenario_end(s);
}

void scenario_ids_with_resets(uint64_t seed, struct tally *tally)
{
    duplicate_beside_a_longer_ttl(seed, tally);
    struct sim *s = begin(seed, tally);
    (void)apply(s, 2, add_one, 1);
    (void)apply(s, 1, expire(60000), 0);
    const uint64_t expires_ms = sim_read(s, 0, "k").expires_ms;
    duplicate(s, 1, 2, 2);
    heal_to(s, 11, "a duplicate is corrected while the TTL runs");
    scenario_expect(s, sim_read(s, 2, "k").expires_ms == expires_ms, "the TTL is unchanged");
    sim_run_ms(s, 60000);
    scenario_expect(s, !sim_read(s, 0, "k").exists, "the correction expires with the counter");

    const uint64_t corrected = stats_at(s, 0).corrected;
    duplicate(s, 1, 2, 3);
    for (uint32_t node = 1; node < 3; node++) (void)apply(s, node, expire(1000), 0);
    sim_run_ms(s, 2000);
    (void)apply(s, 1, add_one, 4);
    heal_to(s, 1, "an expired duplicate is not subtracted from the next window");
    scenario_expect(s, stats_at(s, 0).corrected == corrected, "an expired duplicate is not corrected");

    duplicate(s, 1, 2, 5);
    sim_run_ms(s, 2 * IDS_WINDOW_MS);
    sim_heal_all(s);
    await_correction(s);
    (void)apply(s, 2, delete, 0);
    (void)apply(s, 2, add_one, 6);
    heal_to(s, 1, "a correction that a concurrent DEL missed is undone");

    resets_within_one_commit(s);
    duplicate_that_expires_first(s);
    scenario_end(s);
}

void scenario_ids_of_lost_nodes(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_hold_disk(s, 1, true);
    (void)apply(s, 1, add_one, 1);
    sim_run_ms(s, 1000);
    sim_power_cut(s, 1);
    sim_hold_disk(s, 1, false);
    ids_start(s, 1);
    sim_run_ms(s, 3000);
    (void)apply(s, 1, add_one, 0);
    scenario_expect(s, !apply(s, 2, add_one, 1), "a receipt whose increment was lost is not replayed");
    heal_to(s, 2, "nor does it win");

    sim_partition(s, 1, 2);
    sim_run_ms(s, 5000);
    (void)apply(s, 1, add_one, 2);
    sim_run_ms(s, 6000);
    scenario_expect(s, apply(s, 2, add_one, 2), "receipts are relayed");
    ids_heal(s);

    duplicate(s, 1, 0, 3);
    sim_heal_all(s);
    await_correction(s);
    sim_isolate(s, 0);
    sim_run_ms(s, sim_random(s, 1) * 100);
    sim_kill(s, 0);
    sim_run_ms(s, 30000);
    sim_forget(s, 1, "n0:1");
    heal_to(s, 13, "the next corrector handles the duplicate of a forgotten node, once");
    scenario_end(s);
}

/* Node 0 loses its link to the writer, and fetches the increments from node 1, which still takes that link to be up. */
void scenario_ids_through_a_relay(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    uint64_t id = 0;
    for (uint32_t round = 0; round < 16; round++) {
        sim_partition(s, 0, 2);
        for (uint32_t ms = 0; ms < 5000; ms += 10) {
            scenario_expect(s, !apply_uncommitted(s, 2, add_one, ++id), "a new id counts");
            ids_commit(s, 2);
            sim_run_ms(s, 10);
            const int64_t newest = sim_value(s, 0, "k");
            scenario_expect(s, newest == 0 || apply_uncommitted(s, 0, add_one, (uint64_t)newest),
                            "a node that has an increment recognizes its retry");
        }
        sim_heal_all(s);
        sim_run_ms(s, 2000 + sim_random(s, 1000));
    }
    heal_to(s, (int64_t)id, "every increment counts once");
    scenario_end(s);
}
