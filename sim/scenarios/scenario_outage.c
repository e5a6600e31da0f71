/* SPDX-License-Identifier: Apache-2.0 */
/* Garbage collection and restarts while a member is absent (docs/internals/GC.md). */
#include "sim/scenarios/scenario_outage.h"

#include "crdt/replicas.h"
#include "node/counters.h"
#include "node/peers/timekeeper.h"
#include "node/replication/finalize.h"
#include "sim/run.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define HOUR_MS 3600000u

struct sim *outage_scenario_begin(uint32_t nodes, uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = nodes,
                                         .seed = seed,
                                         .commands = true,
                                         .has_gc = true,
                                         .skew_ms = 30000,
                                         .backoff_ms_max = 1000,
                                         .snapshot_bytes = 20000,
                                         .grace_ms = GRACE_MS };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, PHASE_MS);
    return s;
}

static void apply(struct sim *s, uint32_t node, const char *name, struct change change)
{
    scenario_expect(s, sim_change(s, node, name, &change) == ERR_OK, "the command is accepted");
}

static void expire(struct sim *s, uint32_t node, const char *name, uint64_t ttl_ms)
{
    apply(s, node, name,
          (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_AT, .at_ms = sim_expiry_clock_ms(s, node) + ttl_ms });
}

static void persist(struct sim *s, uint32_t node, const char *name)
{
    apply(s, node, name, (struct change){ .kind = CHANGE_TTL, .ttl = TTL_CHANGE_PERSIST });
}

static void restart(struct sim *s, uint32_t node)
{
    sim_kill(s, node);
    sim_start(s, node);
}

static void expect_collection(struct sim *s, uint32_t node, const char *name)
{
    scenario_add(s, node, name, 1);
    expire(s, node, name, 2000);
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, !sim_stores(s, node, name), "an expired counter is freed during the outage");
}

/* Ends the outage and the scenario. */
static void expect_after_healing(struct sim *s, int64_t value, const char *what)
{
    sim_heal_all(s);
    sim_start_all(s);
    sim_run_ms(s, PHASE_MS);
    scenario_converge(s, SETTLE_MS);
    scenario_expect(s, !s->is_unresolvable, "the histories merge");
    for (uint32_t i = 0; i < s->options.nodes; i++) scenario_expect(s, sim_value(s, i, "k") == value, what);
    scenario_end(s);
}

void scenario_collection_in_a_partition(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    scenario_add(s, 0, "k", 100);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    sim_run_ms(s, GRACE_MS);
    scenario_expect(s, sim_notices(s, 0, NOTICE_EXCUSED) == 0, "no member is excused within the grace period");
    sim_run_ms(s, PHASE_MS);
    scenario_delete(s, 1, "k");
    scenario_add(s, 2, "k", 7);
    expect_collection(s, 0, "majority");
    expect_collection(s, 2, "minority");
    scenario_expect(s, !sim_stores(s, 0, "k"), "a deleted counter is freed during the outage");
    restart(s, 0);
    sim_start(s, sim_add_node(s));
    sim_isolate(s, 2);
    sim_run_ms(s, PHASE_MS);
    expect_collection(s, 3, "newcomer");
    expect_after_healing(s, 7, "deleted increments stay deleted, and the others count");
}

enum ttl_path { PATH_DIRECT, PATH_FAST_CLOCK, PATH_FAST_MEMBER, PATH_RELAYED, PATH_BRIEF_RETURN, PATH_COUNT };

/* Node 2 learns of a TTL, is partitioned, and extends or removes the TTL in time. */
static void extend_in_partition(uint64_t seed, enum ttl_path path, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    if (path == PATH_FAST_CLOCK) scenario_run_ahead(s, 0, 20000);
    if (path == PATH_FAST_MEMBER) scenario_run_ahead(s, 2, 20000);
    if (path == PATH_RELAYED) sim_partition(s, 0, 2);
    if (path == PATH_BRIEF_RETURN) sim_isolate(s, 2);
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, path != PATH_RELAYED || sim_notices(s, 0, NOTICE_EXCUSED) == 0,
                    "a member that a peer reaches is not excused");
    if (path == PATH_FAST_MEMBER) scenario_add(s, 2, "k", 2);
    while (path == PATH_FAST_MEMBER && sim_value(s, 0, "k") == 0) sim_run_ms(s, 1);
    scenario_add(s, 0, "k", path == PATH_FAST_MEMBER ? 3 : 5);
    expire(s, path == PATH_FAST_MEMBER ? 2 : 0, "k", PHASE_MS);
    if (path == PATH_BRIEF_RETURN) sim_heal_all(s);
    while (sim_read(s, 0, "k").expires_ms == 0 || sim_read(s, 2, "k").expires_ms == 0) sim_run_ms(s, 1);
    sim_isolate(s, 2);
    if (seed % 2)
        persist(s, 2, "k");
    else
        expire(s, 2, "k", HOUR_MS);
    if (path == PATH_FAST_CLOCK) {
        sim_wall_offset(s, 0, 0);
        sim_break_links(s, 0, 1); /* so that it learns that the step is a correction */
    }
    for (uint32_t i = 0; i < 2 && path == PATH_BRIEF_RETURN; i++) restart(s, i);
    sim_run_ms(s, 2 * PHASE_MS);
    if (path != PATH_BRIEF_RETURN) expect_collection(s, 0, "other"); /* the restart leaves node 2 unverified */
    expect_after_healing(s, 5, "an extension by the excused member holds");
}

void scenario_extension_by_an_excused_member(uint64_t seed, struct tally *tally)
{
    for (enum ttl_path path = PATH_DIRECT; path < PATH_COUNT; path++) extend_in_partition(seed, path, tally);
}

void scenario_persist_during_an_outage(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    scenario_add(s, 0, "k", 5);
    expire(s, 0, "k", 4 * PHASE_MS);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    scenario_add(s, 2, "k", 2);
    sim_run_ms(s, PHASE_MS);
    const bool deletes = seed % 4 >= 2;
    (deletes ? scenario_delete : persist)(s, seed % 2, "k");
    const bool writes_at_once = seed % 8 >= 4;
    sim_run_ms(s, writes_at_once ? 100 : PHASE_MS);
    scenario_add(s, 0, "k", 100);
    if (writes_at_once) sim_run_ms(s, PHASE_MS);
    sim_heal_all(s);
    sim_run_ms(s, 3 * PHASE_MS);
    expect_after_healing(s, deletes ? 100 : 107, "the excused member does not bring the removed TTL back");
}

/* Alone, or with the last node down. */
static void restart_often(uint32_t nodes, uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(nodes, seed, tally);
    if (nodes > 1) sim_kill(s, nodes - 1);
    for (uint32_t i = 0; i < 50; i++) {
        scenario_add(s, 0, "k", 1);
        sim_run_ms(s, 500);
        restart(s, 0);
    }
    scenario_expect(s, scenario_writers(s, 0) == 1, "restarts do not change the replica id");
    sim_run_ms(s, PHASE_MS);
    scenario_add(s, 0, "spanning", 1);
    expire(s, 0, "spanning", 5000);
    sim_run_ms(s, 1000);
    restart(s, 0);
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, !sim_stores(s, 0, "spanning"), "a counter from before the restart is freed");
    expect_after_healing(s, 50, "every increment counts");
}

void scenario_restarts_during_an_outage(uint64_t seed, struct tally *tally)
{
    for (uint32_t nodes = 1; nodes <= 3; nodes++) restart_often(nodes, seed, tally);
}

/* Node 0 starts into an outage of which its disk knows nothing, so it cannot tell whether it was rolled back. */
static void start_unverified(bool is_rolled_back, uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(2, seed, tally);
    scenario_add(s, 0, "k", 1);
    sim_run_ms(s, 1000);
    sim_keep_image(s, 0);
    scenario_add(s, 0, "k", 10);
    sim_run_ms(s, 1000);
    sim_kill(s, 0);
    sim_kill(s, 1);
    if (is_rolled_back) sim_restore_image(s, 0);
    sim_start(s, 0);
    sim_run_ms(s, PHASE_MS);
    scenario_add(s, 0, "garbage", 1);
    scenario_delete(s, 0, "garbage");
    scenario_add(s, 0, "k", 100);
    scenario_add_many(s, 0, "load", FINALIZE_BUSY_ENTRIES);
    sim_run_ms(s, PHASE_MS);
    expect_collection(s, 0, "other");
    if (seed % 2) restart(s, 0);
    if (!is_rolled_back) apply(s, 0, "k", (struct change){ .kind = CHANGE_DRAIN });
    scenario_add(s, 0, "k", 1000);
    expect_after_healing(s, is_rolled_back ? 1111 : 1000, "both histories count, and a drain covers the former id");
}

void scenario_start_into_an_outage(uint64_t seed, struct tally *tally)
{
    start_unverified(false, seed, tally);
    start_unverified(true, seed, tally);
}

/* The DEL falls before the contact time, so it must outlast the outage to beat the SET. */
static void set_in_partition(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    scenario_add(s, 0, "k", -5);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    apply(s, 2, "k", (struct change){ .kind = CHANGE_SET, .amount = 9, .ttl = TTL_CHANGE_PERSIST });
    sim_run_ms(s, 500);
    scenario_delete(s, 0, "k");
    sim_run_ms(s, 2 * PHASE_MS);
    expect_after_healing(s, 0, "a DEL beats the earlier SET of an excused member");
}

static void delete_assigned(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    apply(s, 0, "k", (struct change){ .kind = CHANGE_SET, .amount = 9, .ttl = TTL_CHANGE_PERSIST });
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    sim_run_ms(s, PHASE_MS);
    scenario_delete(s, 1, "k");
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, !sim_stores(s, 0, "k"), "a deleted value is freed during the outage");
    expect_after_healing(s, 0, "the excused member does not bring the value back");
}

static void shorten_ttl(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    scenario_add(s, 0, "k", 5);
    expire(s, 0, "k", HOUR_MS);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    sim_run_ms(s, PHASE_MS);
    expire(s, 0, "k", 2000);
    sim_run_ms(s, PHASE_MS);
    scenario_expect(s, !sim_read(s, 0, "k").exists, "a counter whose TTL was shortened during the outage expires");
    expect_after_healing(s, 0, "the excused member does not bring the longer TTL back");
}

/* Node 2 sees its increment expire, and collects garbage on its side of the partition. */
static void slide_ttl(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    scenario_add(s, 2, "k", 5);
    expire(s, 2, "k", 2 * GRACE_MS);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    for (uint32_t i = 0; i < 12; i++) {
        scenario_add(s, i % 2, "k", 10);
        expire(s, i % 2, "k", 2 * GRACE_MS);
        sim_run_ms(s, GRACE_MS / 2);
    }
    expire(s, 0, "k", HOUR_MS);
    expect_after_healing(s, 125, "a sliding TTL keeps the increments of an excused member");
}

void scenario_commands_during_an_outage(uint64_t seed, struct tally *tally)
{
    set_in_partition(seed, tally);
    delete_assigned(seed, tally);
    shorten_ttl(seed, tally);
    slide_ttl(seed, tally);
}

static void miss_ttl(bool expires_too, uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    scenario_add(s, 0, "k", 5);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    expire(s, 0, "k", 2000);
    sim_run_ms(s, PHASE_MS);
    scenario_add(s, 2, "k", 2);
    if (expires_too) expire(s, 2, "k", HOUR_MS);
    expect_after_healing(s, expires_too ? 7 : 0, "the later TTL applies to all increments");
}

static void set_long_before_delete(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    scenario_add(s, 0, "k", 5);
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    apply(s, 2, "k", (struct change){ .kind = CHANGE_SET, .amount = 9, .ttl = TTL_CHANGE_PERSIST });
    sim_run_ms(s, PHASE_MS);
    scenario_delete(s, 0, "k");
    sim_run_ms(s, PHASE_MS);
    expect_after_healing(s, 9, "the SET applies after a DEL that has been collected");
}

/* The rules in "Conflicts across a partition" of docs/reference/guarantees.md. */
void scenario_conflicts_in_a_partition(uint64_t seed, struct tally *tally)
{
    miss_ttl(false, seed, tally);
    miss_ttl(true, seed, tally);
    set_long_before_delete(seed, tally);
}

/* Node 1 extends a TTL in time, but its disk or its link delays that until the TTL has run out on node 0. */
static void extend_delayed(bool by_disk, uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    sim_kill(s, 2);
    sim_run_ms(s, PHASE_MS);
    scenario_add(s, 0, "k", 5);
    expire(s, 0, "k", 5000);
    sim_run_ms(s, 4900);
    if (by_disk)
        sim_hold_disk(s, 1, true);
    else
        sim_partition_one_way(s, 1, 0);
    expire(s, 1, "k", HOUR_MS);
    sim_run_ms(s, SIM_PEER_TIMEOUT_MS - 2 * SIM_HEARTBEAT_MS);
    sim_hold_disk(s, 1, false);
    expect_after_healing(s, 5, "a delayed extension holds");
}

/* Node 1 returns briefly, and node 0 loses power before it has recorded that. */
static void return_unrecorded(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(2, seed, tally);
    sim_isolate(s, 1);
    sim_run_ms(s, PHASE_MS);
    scenario_add(s, 0, "k", 5);
    expire(s, 0, "k", PHASE_MS);
    sim_run_ms(s, 1000);
    sim_hold_disk(s, 0, true);
    sim_heal_all(s);
    sim_run_ms(s, GRACE_MS);
    sim_isolate(s, 1);
    const int64_t seen = sim_value(s, 1, "k");
    if (seen > 0) expire(s, 1, "k", HOUR_MS);
    sim_power_cut(s, 0);
    sim_hold_disk(s, 0, false);
    sim_start(s, 0);
    sim_run_ms(s, 2 * PHASE_MS);
    expect_after_healing(s, seen, "a member can extend every TTL that it has received");
}

void scenario_delays_during_an_outage(uint64_t seed, struct tally *tally)
{
    extend_delayed(true, seed, tally);
    extend_delayed(false, seed, tally);
    return_unrecorded(seed, tally);
}

/* Two nodes create a key before they have met, one of them with a TTL. That node collects its key while its disk is
 * stuck, so the version that it could send still has the TTL. */
void scenario_first_contact_during_a_collection(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 2, .seed = seed, .commands = true, .has_gc = true, .skew_ms = 1, .no_seeds = true, .no_waits = true
    };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, 2 * PHASE_MS);
    scenario_add(s, 1, "k", 5);
    scenario_add(s, 0, "k", 1);
    expire(s, 0, "k", 2000);
    sim_run_ms(s, 1900);
    sim_hold_disk(s, 0, true);
    sim_run_ms(s, 5000);
    sim_seed(s, (uint32_t)(seed % 2), seed % 2 ? "n0:1" : "n1:1");
    for (uint32_t ms = 0; ms < 4000; ms++) {
        if (ms == 2000) sim_hold_disk(s, 0, false);
        sim_run_ms(s, 1);
        scenario_expect(s, sim_value(s, 1, "k") == 5, "a collected TTL does not hide the count");
    }
    expect_after_healing(s, 5, "the count without a TTL is kept");
}

void scenario_clock_jump_before_an_outage(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(3, seed, tally);
    for (uint32_t i = 0; i < 3; i++) sim_wall_offset(s, i, HOUR_MS);
    sim_run_ms(s, CLOCK_JUMP_HOLD_MS);
    sim_run_ms(s, PHASE_MS);
    for (uint32_t i = 0; i < 3; i++) sim_wall_offset(s, i, 0);
    sim_run_ms(s, PHASE_MS);
    scenario_add(s, 0, "k", 5);
    sim_kill(s, 2);
    sim_run_ms(s, CLOCK_ERROR_MS_MAX + PHASE_MS);
    expect_collection(s, 0, "other");
    expect_after_healing(s, 5, "the live counter is kept");
}

/* The backup or file copy records an absence that has ended since, and a TTL that the member then extended. */
void scenario_backup_from_an_outage(uint64_t seed, struct tally *tally)
{
    struct sim *s = outage_scenario_begin(2, seed, tally);
    sim_kill(s, 1);
    sim_run_ms(s, PHASE_MS);
    scenario_add(s, 0, "k", 5);
    expire(s, 0, "k", 2 * PHASE_MS);
    sim_run_ms(s, 1000);
    sim_keep_image(s, 0);
    sim_start(s, 1);
    sim_run_ms(s, PHASE_MS);
    scenario_add(s, 0, "k", 10);
    sim_run_ms(s, 1000);
    sim_kill(s, 0);
    sim_isolate(s, 1);
    expire(s, 1, "k", HOUR_MS);
    sim_restore_image(s, 0);
    if (seed % 2)
        sim_mark_restored(s, 0);
    else
        sim_machine(s, 0)->is_file_copy = true;
    s->options.grace_ms = PHASE_MS; /* longer than the wait for readiness */
    sim_start(s, 0);
    const uint32_t excused = sim_notices(s, 0, NOTICE_EXCUSED);
    sim_run_ms(s, PHASE_MS - 1000);
    scenario_expect(s, sim_notices(s, 0, NOTICE_EXCUSED) == excused, "the grace period starts again");
    sim_run_ms(s, 3 * PHASE_MS);
    expect_after_healing(s, 15, "the extension holds");
}

static void shape_outages(struct run *r)
{
    r->counters = 20;
    for (uint32_t i = 0; i < COMMAND_COUNT; i++) r->command_every[i] = i == COMMAND_FLUSHALL ? 0 : 8u << run_draw(r, 3);
    commands_allow(r, 1 + run_draw(r, 1000));
    commands_enable_gc(r);
    r->sim->options.grace_ms = 1 + run_draw(r, 2000);
}

void scenario_random_outages(uint64_t seed, struct tally *tally)
{
    run_seed(&(struct run_options){ .seed = seed, .nodes = 3, .tally = tally, .shape = shape_outages });
}
