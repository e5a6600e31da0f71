/* SPDX-License-Identifier: Apache-2.0 */
/* Retirement of the entries of replicas that no member owns (crdt/gc/retirement.h). */
#include "sim/scenarios/scenario_common.h"

#include "node/counters.h"
#include "sim/application/stalled_disk.h"
#include "sim/cell.h"
#include "sim/run.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>

#define FREED_WITHIN_MS 120000u
#define RETENTION_MS 300000u

static struct sim *begin(uint64_t seed, uint32_t retention_ms, struct tally *tally)
{
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .commands = true,
                                         .has_gc = true,
                                         .skew_ms = 30000,
                                         .snapshot_bytes = seed % 2 ? 2000 : 0,
                                         .grace_ms = 10000,
                                         .retention_ms = retention_ms };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, 45000);
    return s;
}

static void expire(struct sim *s, uint32_t node, const char *name, uint64_t ttl_ms)
{
    const struct change change = { .kind = CHANGE_TTL,
                                   .ttl = TTL_CHANGE_AT,
                                   .at_ms = sim_expiry_clock_ms(s, node) + ttl_ms };
    scenario_expect(s, sim_change(s, node, name, &change) == ERR_OK, "the TTL is accepted");
}

static uint32_t nodes_storing(struct sim *s, const char *name)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) count += sim_is_up(s, i) && sim_stores(s, i, name);
    return count;
}

static void replace_disk(struct sim *s, uint32_t node)
{
    sim_run_ms(s, 2000);
    sim_kill(s, node);
    sim_lose_disk(s, node);
    sim_start(s, node);
}

static void expect_value(struct sim *s, const char *name, int64_t value, const char *what)
{
    scenario_converge(s, RUN_CONVERGE_MS);
    for (uint32_t i = 0; i < s->options.nodes; i++) scenario_expect(s, sim_value(s, i, name) == value, what);
}

void scenario_retirement(uint64_t seed, struct tally *tally)
{
    static const char *const names[] = { "expired", "expired later", "missed", "live", "deleted", "deleted later" };
    const struct change set = { .kind = CHANGE_SET, .amount = 9, .ttl = TTL_CHANGE_PERSIST };
    const int64_t amount = seed % 4 >= 2 ? -5 : 5;
    struct sim *s = begin(seed, RETENTION_MS, tally);
    scenario_expect(s, sim_change(s, 2, "assigned", &set) == ERR_OK, "the SET is accepted");
    for (uint32_t i = 0; i < 3 * sizeof names / sizeof *names; i++) {
        if (i % 3 > 0 || strcmp(names[i / 3], "missed") != 0) scenario_add(s, i % 3, names[i / 3], amount);
    }
    sim_run_ms(s, 1000);
    sim_kill(s, 1); /* so that only the lost replica's entry will clear its part of "missed" */
    expire(s, 2, "missed", 500);
    expire(s, 2, "expired", 10000);
    replace_disk(s, 2);
    sim_start(s, 1);
    expire(s, 0, "expired later", 10000);
    scenario_delete(s, 0, "deleted");
    sim_run_ms(s, FREED_WITHIN_MS);
    for (uint32_t i = 0; i < 3; i++) scenario_expect(s, nodes_storing(s, names[i]) == 0, "expired entries are freed");
    sim_run_ms(s, RETENTION_MS - FREED_WITHIN_MS - 10000);
    scenario_expect(s, nodes_storing(s, "deleted") == 3, "deleted entries are retained");
    for (uint32_t i = 0; i < 3; i++) sim_power_cut(s, i);
    sim_start_all(s);
    sim_run_ms(s, FREED_WITHIN_MS);
    scenario_expect(s, nodes_storing(s, "deleted") == 0, "a restart does not prolong the retention");
    scenario_delete(s, 0, "deleted later");
    sim_run_ms(s, FREED_WITHIN_MS);
    scenario_expect(s, nodes_storing(s, "deleted later") == 3, "the retention of a DEL counts from its own time");
    expect_value(s, "live", 3 * amount, "live entries stay");
    expect_value(s, "assigned", set.amount, "so does an assigned value");
    scenario_end(s);
}

/* Adds or removes a member of both the set and the sorted set with this suffix. */
static void change_members(struct sim *s, uint32_t node, const char *suffix, enum change_kind kind)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    for (int is_sorted = 0; is_sorted < 2; is_sorted++) {
        char key[32];
        snprintf(key, sizeof key, "%s %s", is_sorted ? "sorted set" : "set", suffix);
        const struct key_ref ref = key_in_db(bytes_of_text(key), keyspace_hash_key(k, bytes_of_text(key)), 0);
        struct member_value member = { .name = bytes_of_text("member"), .score = 7 };
        sim_tick_clock(s, node);
        const enum err err =
            keyspace_members_write(k, &ref, is_sorted ? KEY_SORTED_SET : KEY_SET,
                                   &(struct member_write){ .kind = kind }, &member, 1, &(struct read_result){ 0 });
        scenario_expect(s, err == ERR_OK, "the member is changed");
    }
    sim_event(s, node, &(struct event){ .kind = EVENT_DIRTY });
}

static void restart_all(struct sim *s, uint64_t seed)
{
    for (uint32_t i = 0; i < 3; i++) {
        if (seed % 4 >= 2)
            sim_power_cut(s, i);
        else
            sim_kill(s, i);
    }
    sim_start_all(s);
}

/* No node runs for as long as the retention time. */
void scenario_retirement_of_removed_members(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, RETENTION_MS, tally);
    change_members(s, 2, "a", CHANGE_SET);
    replace_disk(s, 2);
    change_members(s, 0, "a", CHANGE_DELETE);
    for (int i = 0; i < 2; i++) {
        sim_run_ms(s, RETENTION_MS / 2 - 10000);
        scenario_expect(s, nodes_storing(s, "set a") == 3 && nodes_storing(s, "sorted set a") == 3,
                        "removed members are retained");
        restart_all(s, seed);
    }
    sim_run_ms(s, RETENTION_MS / 2);
    scenario_expect(s, nodes_storing(s, "set a") == 0 && nodes_storing(s, "sorted set a") == 0,
                    "restarts do not prolong the retention of removed members");
    scenario_end(s);
}

/* Node 0 is down while node 2 is back, so only the new entries tell it of that. */
void scenario_retention_begins_again(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, RETENTION_MS, tally);
    change_members(s, 2, "a", CHANGE_SET);
    sim_run_ms(s, 2000);
    sim_isolate(s, 2);
    sim_run_ms(s, 30000);
    sim_forget(s, 0, sim_machine(s, 2)->name);
    sim_run_ms(s, RETENTION_MS + FREED_WITHIN_MS);
    sim_kill(s, 0);
    sim_heal_all(s);
    sim_run_ms(s, 60000);
    change_members(s, 2, "b", CHANGE_SET);
    sim_run_ms(s, 2000);
    scenario_expect(s, nodes_storing(s, "set b") == 2, "the forgotten node has returned");
    replace_disk(s, 2);
    sim_start(s, 0);
    change_members(s, 1, "b", CHANGE_DELETE);
    sim_run_ms(s, FREED_WITHIN_MS);
    scenario_expect(s, nodes_storing(s, "set b") == 3 && nodes_storing(s, "sorted set b") == 3,
                    "the retention counts from the owner's latest loss");
    sim_run_ms(s, RETENTION_MS);
    scenario_expect(s, nodes_storing(s, "set b") == 0 && nodes_storing(s, "sorted set b") == 0, "and then ends");
    scenario_end(s);
}

void scenario_retirement_awaits_extensions(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, 1, tally);
    scenario_run_ahead(s, 0, 29000);
    scenario_add(s, 2, "k", 5);
    expire(s, 2, "k", FREED_WITHIN_MS);
    replace_disk(s, 2);
    sim_run_ms(s, FREED_WITHIN_MS - 3000);
    expire(s, 1, "k", 100 * FREED_WITHIN_MS);
    expect_value(s, "k", 5, "a node whose clock is ahead does not retire what another can extend");
    scenario_end(s);
}

/* Node 2 stays connected while it is excused, and cannot send its extensions until its disk resumes. */
void scenario_retirement_awaits_stalled_member(uint64_t seed, struct tally *tally)
{
    static const char *const names[] = { "ownerless", "shared", "expired" };
    struct sim *s = begin(seed, 1, tally);
    scenario_add(s, 0, "shared", 2);
    sim_run_ms(s, 1000);
    for (uint32_t i = 0; i < 3; i++) {
        scenario_add(s, 1, names[i], 5);
        expire(s, 1, names[i], FREED_WITHIN_MS);
    }
    replace_disk(s, 1);
    sim_run_ms(s, FREED_WITHIN_MS / 2);
    stalled_disk_begin(s, 2, DISK_STALL_STUCK);
    expire(s, 2, "ownerless", 100 * FREED_WITHIN_MS);
    expire(s, 2, "shared", 100 * FREED_WITHIN_MS);
    scenario_add(s, 0, "k", 1);
    sim_run_ms(s, FREED_WITHIN_MS);
    scenario_expect(s, sim_notices(s, 0, NOTICE_STALLED) == 1 && sim_notices(s, 0, NOTICE_EXCUSED) == 1,
                    "the member is stalled and excused");
    stalled_disk_end(s, 2);
    sim_run_ms(s, FREED_WITHIN_MS / 2);
    expect_value(s, "shared", 7, "a stalled member's extension keeps the increments of every replica");
    expect_value(s, "ownerless", 5, "also if none of them has an owner");
    scenario_expect(s, nodes_storing(s, "expired") == 0, "retirement resumes once the member has recovered");
    scenario_end(s);
}

/* A copy of the TTL (crdt/gc/receiver.h) would hide the increments too, but not on a node that refuses writes. */
static void expect_ended_without_copy(struct sim *s, const char *name)
{
    const bool has_copy = cell_has_own_entry(node_keyspace(sim_node(s, 0)), bytes_of_text(name));
    scenario_expect(s, sim_value(s, 0, name) == 0 && !has_copy,
                    "a TTL is not retired before the increments that it ends");
}

/* Some TTL passes just before a scan for retirement, so that the owner has not discarded its increments yet. */
void scenario_retirement_awaits_owners(uint64_t seed, struct tally *tally)
{
    enum { KEYS = 400, STEP_MS = 50, READ_MS = 10, RECENT_KEYS = 100 };
    struct sim *s = begin(seed, 1, tally);
    char names[KEYS][8];
    for (uint32_t i = 0; i < KEYS; i++) {
        snprintf(names[i], sizeof names[i], "k%u", i);
        scenario_add(s, 1, names[i], seed % 4 >= 2 ? -5 : 5);
    }
    sim_run_ms(s, 1000);
    const uint64_t first_end_ms = s->now_ms + FREED_WITHIN_MS;
    for (uint32_t i = 0; i < KEYS; i++) expire(s, 2, names[i], FREED_WITHIN_MS + i * STEP_MS);
    replace_disk(s, 2);
    sim_run_ms(s, first_end_ms + STEP_MS - s->now_ms);
    for (uint32_t ended = 1; ended <= KEYS; ended = (uint32_t)(s->now_ms - first_end_ms) / STEP_MS) {
        for (uint32_t i = ended > RECENT_KEYS ? ended - RECENT_KEYS : 0; i < ended; i++)
            expect_ended_without_copy(s, names[i]);
        sim_run_ms(s, READ_MS);
    }
    scenario_end(s);
}

static void shape_retirement(struct run *r)
{
    r->counters = 20;
    for (uint32_t i = 0; i < COMMAND_COUNT; i++) r->command_every[i] = i == COMMAND_FLUSHALL ? 0 : 4u << run_draw(r, 3);
    commands_allow(r, 1 + run_draw(r, 1000));
    commands_enable_gc(r);
    r->every_ms[FAULT_DISK_LOST] = 10000;
    r->sim->options.retention_ms = 1;
    r->sim->options.backoff_ms_max = 1000; /* shortens the wait for unknown members */
}

void scenario_random_retirement(uint64_t seed, struct tally *tally)
{
    run_seed(&(struct run_options){ .seed = seed, .nodes = 3, .tally = tally, .shape = shape_retirement });
}

void scenario_retired_owner_returns(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, 1, tally);
    scenario_add(s, 2, "deleted", 100);
    scenario_add(s, 2, "live", 1);
    scenario_add(s, 2, "expired", 100);
    expire(s, 2, "expired", 5000);
    const bool has_volatile = seed % 8 < 4; /* it makes the owner reconcile without being asked */
    if (has_volatile) {
        scenario_add(s, 0, "volatile", 100);
        expire(s, 0, "volatile", 100 * FREED_WITHIN_MS);
    }
    sim_run_ms(s, 1000);
    sim_isolate(s, 2);
    if (has_volatile) scenario_delete(s, 0, "volatile");
    scenario_delete(s, 0, "deleted");
    sim_run_ms(s, FREED_WITHIN_MS);
    scenario_expect(s, nodes_storing(s, "expired") == 3, "an absent member still owns its entries");
    sim_forget(s, 0, sim_machine(s, 2)->name);
    sim_run_ms(s, FREED_WITHIN_MS);
    scenario_expect(s, nodes_storing(s, "deleted") == 1, "a forgotten node's entries are retired");
    scenario_add(s, 0, "deleted", 3);
    if (seed % 4 >= 2) scenario_add(s, 2, "expired", 7);
    sim_heal_all(s);
    sim_run_ms(s, FREED_WITHIN_MS);
    scenario_add(s, 2, "deleted", 20);
    expect_value(s, "deleted", 23, "the owner does not restore its retired entry");
    expect_value(s, "expired", seed % 4 >= 2 ? 7 : 0, "its new window counts");
    expect_value(s, "volatile", 0, "it removes a collected entry whose TTL still runs");
    expect_value(s, "live", 1, "its other entries stay");
    scenario_end(s);
}
