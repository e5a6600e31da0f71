/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of partial transfers. A delta omits entries that are superseded beyond its end, so a node at some version
 * may lack writes from below that version. */
#include "sim/scenarios/scenario_common.h"
#include "sim/world/faults.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>

/* Links are slow, and reads are not checked while a node catches up. */
static struct sim *begin(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = { .nodes = 3,
                                         .seed = seed,
                                         .commands = true,
                                         .has_gc = true,
                                         .backoff_ms_max = 1000,
                                         .unchecked = true,
                                         .catches_up = true,
                                         .held_bytes_max = 1,
                                         .link_bytes_per_ms = 100 };
    return scenario_begin(&options, tally);
}

/* SIM-8g: a removed node returns while a counter is incremented constantly. The counter must not shrink on that node
 * while it catches up. */
void scenario_counted_while_a_node_returns(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    int64_t total = 1000;
    sim_run_ms(s, 10000);
    scenario_add_many(s, 0, "page-", 6000);
    scenario_add(s, 0, "hot", total);
    scenario_add(s, 0, "k", 5);
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 2; i++) { /* drops the backlog, so the returning node gets a full scan */
        sim_kill(s, i);
        sim_start(s, i);
        sim_run_ms(s, 20000);
    }
    sim_partition(s, 2, 0);
    sim_partition(s, 2, 1);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n2:1");
    scenario_delete(s, 0, "k");
    scenario_expect(s, sim_run_until(s, scenario_is_collected, 200000), "the others have collected a counter");
    scenario_add_many(s, 0, "new-", 20000);
    sim_run_ms(s, 10000);
    sim_heal_all(s);
    for (uint32_t i = 0; i < 20000; i++, total++) {
        scenario_add(s, 0, "hot", 1);
        sim_run_ms(s, 1);
        scenario_expect(s, sim_value(s, 2, "hot") >= 1000, "a grow-only counter does not shrink during the catch-up");
    }
    sim_run_ms(s, 60000);
    for (uint32_t i = 0; i < 3; i++) scenario_expect(s, sim_value(s, i, "hot") == total, "every increment counts");
    scenario_end(s);
}

/* n0 increments c and many other counters, and n1 receives them. Then n0 increments c again, and dies when n2 has
 * received only a first part, which omits the superseded c. */
static struct sim *begin_partial_transfer(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_run_ms(s, 10000);
    scenario_add(s, 1, "k", 5);
    sim_run_ms(s, 20000);
    sim_partition(s, 2, 0);
    sim_partition(s, 2, 1);
    scenario_add(s, 0, "c", 1);
    sim_run_ms(s, 100);
    scenario_add_many(s, 0, "page-", 3000);
    sim_run_ms(s, 10000);
    sim_partition(s, 0, 1);
    scenario_add_many(s, 0, "more-", 20000);
    sim_run_ms(s, 100);
    scenario_add(s, 0, "c", 1);
    sim_run_ms(s, 100);
    sim_heal(s, 0, 2);
    sim_heal(s, 2, 0);
    for (uint32_t i = 0; i < 20000 && keyspace_count(node_keyspace(sim_node(s, 2))) < 100; i++) sim_run_ms(s, 1);
    sim_kill(s, 0);
    scenario_expect(s, sim_value(s, 1, "c") == 1 && sim_value(s, 2, "c") == 0, "n1 has the increment, and n2 does not");
    return s;
}

/* SIM-7b: the owner returns before the others have converged, and writes constantly. Deleted keys are still
 * collected. */
void scenario_deleted_under_load(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin_partial_transfer(seed, tally);
    sim_heal_all(s);
    sim_run_ms(s, 7000);
    sim_start(s, 0);
    for (uint32_t i = 0; i < 1500; i++) {
        scenario_add(s, 0, "busy", 1);
        if (i == 400) scenario_delete(s, 1, "k");
        sim_run_ms(s, 100);
    }
    scenario_expect(s, scenario_is_collected(s), "nothing is left of what was deleted two minutes ago");
    scenario_end(s);
}

/* SIM-7c: the owner is lost permanently, and the node that holds more of its entries leaves. */
void scenario_leave_with_a_dead_nodes_entries(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin_partial_transfer(seed, tally);
    enum admin_result result = ADMIN_RESULT_UNSAFE;
    sim_lose_disk(s, 0);
    sim_run_ms(s, 6000); /* n1 has noticed */
    sim_heal_all(s);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 60000), "the two meet");
    sim_leave(s, 1);
    for (uint32_t i = 0; i < 2000 && !sim_admin_result(s, 1, &result); i++) sim_run_ms(s, 10);
    scenario_expect(s, result != ADMIN_RESULT_DONE || sim_value(s, 2, "c") == 1,
                    "entries that only it held are not lost");
    scenario_end(s);
}

/* SIM-7d: a diskless peer confirms everything that it receives, but loses it at its next start. */
void scenario_leave_with_diskless_peer(uint64_t seed, struct tally *tally)
{
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 2, .seed = seed }, tally);
    const uint32_t diskless = sim_add_node(s);
    sim_machine(s, diskless)->is_diskless = true;
    sim_start(s, diskless);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    sim_kill(s, 1);
    scenario_add(s, 0, "k", 100);
    scenario_converge(s, 10000);
    sim_leave(s, 0);
    sim_run_ms(s, 20000);
    scenario_expect(s, sim_is_up(s, 0), "it stays while the only other disk is away");
    sim_start(s, 1);
    for (uint32_t ms = 0; ms < 3000; ms++) {
        if (ms == 2000) sim_leave(s, 0);
        scenario_add(s, diskless, "busy", 1);
        sim_run_ms(s, 1);
    }
    scenario_expect(s, !sim_is_up(s, 0), "it leaves once that is back, however busy the third is");
    sim_kill(s, diskless);
    sim_lose_disk(s, diskless);
    sim_power_cut(s, 1);
    sim_start(s, 1);
    scenario_expect(s, sim_value(s, 1, "k") == 100, "durable increments are still on a disk");
    scenario_end(s);
}

/* Runs until n1 has received a few thousand counters. */
static void transfer_partly(struct sim *s)
{
    for (uint32_t i = 0; i < 60000 && keyspace_count(node_keyspace(sim_node(s, 1))) < 5000; i++) {
        scenario_add(s, 0, "c", 1);
        sim_run_ms(s, 1);
    }
}

/* SIM-8h: two nodes were removed. The first is back and still catching up when the owner is lost permanently. */
void scenario_two_return(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_run_ms(s, 10000);
    scenario_add(s, 0, "k", 5);
    sim_run_ms(s, 60000);
    sim_isolate(s, 1);
    scenario_add(s, 0, "c", 1000);
    sim_run_ms(s, 5000);
    sim_isolate(s, 2);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n1:1");
    sim_forget(s, 0, "n2:1");
    sim_run_ms(s, 1000);
    scenario_delete(s, 0, "k");
    sim_run_ms(s, 60000); /* it collects the tombstone */
    scenario_add_many(s, 0, "new-", 30000);
    sim_run_ms(s, 10000);
    sim_heal(s, 0, 1);
    sim_heal(s, 1, 0);
    transfer_partly(s);
    sim_kill(s, 0);
    sim_lose_disk(s, 0);
    sim_heal_all(s);
    sim_run_ms(s, 200000);
    scenario_expect(s, sim_value(s, 2, "c") >= 1000, "entries that only it held are not lost");
    sim_forget(s, 1, "n0:1");
    sim_run_ms(s, 100000);
    for (uint32_t i = 1; i < 3; i++) scenario_expect(s, sim_value(s, i, "c") >= 1000, "all nodes have them");
    scenario_end(s);
}

/* SIM-8i: the owner is away for two minutes while a new node has part of its entries and a removed node returns. */
void scenario_owner_away(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_run_ms(s, 10000);
    scenario_add(s, 0, "k", 5);
    sim_run_ms(s, 60000);
    sim_isolate(s, 2);
    sim_run_ms(s, 10000);
    sim_forget(s, 0, "n2:1");
    scenario_delete(s, 0, "k");
    scenario_expect(s, sim_run_until(s, scenario_is_collected, 200000), "the others have collected a counter");
    scenario_add_many(s, 0, "new-", 30000);
    sim_run_ms(s, 10000);
    sim_kill(s, 1);
    sim_lose_disk(s, 1);
    sim_start(s, 1);
    transfer_partly(s);
    sim_partition(s, 0, 1);
    sim_heal(s, 1, 2);
    sim_heal(s, 2, 1);
    sim_run_ms(s, 120000);
    sim_heal_all(s);
    sim_run_ms(s, 300000);
    const uint64_t before = sim_bytes_sent(s, 0);
    sim_run_ms(s, 60000);
    scenario_expect(s, sim_bytes_sent(s, 0) - before < 100000, "the traffic stops");
    for (uint32_t i = 0; i < 3; i++) scenario_expect(s, sim_value(s, i, "k") == 0, "the deleted counter stays deleted");
    scenario_end(s);
}

/* SIM-3b: n2 gets the entries of n0 only from n1, which scans for them while more arrive and wait for its journal. */
void scenario_relay_by_scan(uint64_t seed, struct tally *tally)
{
    const uint32_t keys = 300;
    struct sim *s = scenario_begin(&(struct sim_options){ .nodes = 3, .seed = seed, .write_ms_max = 20 }, tally);
    struct run r = { .sim = s, .one_in = { [FORCE_SERVE_BY_SCAN] = 1, [FORCE_SCAN_SLOW] = seed % 2 } };
    random_init(&r.random, seed);
    scenario_expect(s, sim_run_until(s, scenario_all_met, 3000), "the nodes connect");
    sim_partition(s, 0, 2);
    sim_break_links(s, 0, 2);
    forces_begin(&r);
    for (uint32_t i = 0; i < keys; i++) {
        char name[16];
        snprintf(name, sizeof name, "k%u", i);
        scenario_add(s, 0, name, 1);
        sim_run_ms(s, sim_random(s, 40));
    }
    forces_end();
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, keyspace_count(node_keyspace(sim_node(s, 2))) == keys, "every key arrives");
    scenario_end(s);
}

/* SIM-7e: n2 receives a part of what it has missed, without two increments that n0 has superseded. A WAIT for one of
 * them must not count n2. Then n0 dies, so n1 and n2 reach the same version with different entries. */
void scenario_superseded_entry(uint64_t seed, struct tally *tally)
{
    const uint32_t keys = 200 + (uint32_t)(seed % 100); /* this decides whose fingerprint is the greater */
    const struct sim_options options = { .nodes = 3, .seed = seed, .backoff_ms_max = 1000, .held_bytes_max = 1 };
    struct sim *s = scenario_begin(&options, tally);
    struct run r = { .sim = s, .one_in[FORCE_FRAME_SMALL] = 1 };
    random_init(&r.random, seed);
    for (uint32_t i = 0; i < 3; i++) scenario_add(s, i, "c", 1);
    scenario_converge(s, RUN_CONVERGE_MS);
    sim_kill(s, 2);
    scenario_add(s, 0, "c", 10);
    sim_run_ms(s, 100);
    sim_isolate(s, 1);
    scenario_add(s, 0, "awaited", 1);
    const struct ack_wanted wanted = { .commit = sim_read(s, 0, "awaited").commit, .peers = 1 };
    sim_event(s, 0, &(struct event){ .kind = EVENT_ACK, .as.ack = { .ticket = wanted.commit, .wanted = wanted } });
    sim_run_ms(s, 100);
    scenario_add_long_names(s, 0, keys, 100);
    sim_run_ms(s, 100);
    scenario_add(s, 0, "awaited", 1);
    scenario_add(s, 0, "c", 100);
    sim_run_ms(s, 100);
    s->options.link_bytes_per_ms = 6;
    forces_begin(&r);
    sim_start(s, 2);
    for (uint32_t ms = 0; keyspace_count(node_keyspace(sim_node(s, 2))) < keys / 2; ms += 100) {
        scenario_expect(s, ms < RUN_CONVERGE_MS, "the transfer goes on");
        sim_run_ms(s, 100);
    }
    forces_end();
    sim_partition(s, 0, 2);
    REQUIRE(sim_remove(s, 0));
    s->options.link_bytes_per_ms = 0;
    scenario_expect(s, sim_value(s, 1, "c") == 13 && sim_value(s, 2, "c") == 3, "only n1 has the increment");
    sim_heal(s, 1, 2);
    sim_heal(s, 2, 1);
    scenario_converge(s, RUN_CONVERGE_MS);
    scenario_expect(s, sim_value(s, 1, "c") == 13 && sim_value(s, 2, "c") == 13, "both have it in the end");
    scenario_end(s);
}
