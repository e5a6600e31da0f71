/* SPDX-License-Identifier: Apache-2.0 */
/* What becomes of a turn's writes while they are only a proposal. n2 proposes, and every request adds 1 to one key. */
#include "sim/strict/strict.h"

#include "node/context.h"
#include "node/snapshots.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/increments.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>
#include <string.h>

#define WAIT_MS_MAX 1000u
#define SLOW_SYNC_MS 100u
#define FLAPS 20u
#define NEW_IDS_MAX 17u /* in that many flaps */

/* Only n0 gets the proposal, and nothing after it. */
static const struct strict_client *propose_to_one(struct strict_clients *c, bool loses_vote)
{
    struct sim *s = c->sim;
    const struct strict_client *client = increments_admit(c, PROPOSER);
    scenario_expect(s, client != NULL, "the command is admitted");
    sim_isolate(s, 1);
    if (loses_vote) sim_partition_one_way(s, 0, PROPOSER);
    while (!increments_are_accepted(s, 0)) increments_step(c);
    sim_partition_one_way(s, PROPOSER, 0);
    return client;
}

/* Whatever n2 has sent stays held up. */
static void join_acceptors(struct sim *s)
{
    sim_heal(s, 0, 1);
    sim_heal(s, 1, 0);
}

static void write_usage(struct sim *s, uint32_t node, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        char name[24];
        snprintf(name, sizeof name, "usage:%u", i);
        REQUIRE(sim_add(s, node, name, 1) == ERR_OK);
    }
}

/* --- Chosen, and known only to the acceptors --- */

enum acceptor_fault { ACCEPTOR_RUNS, ACCEPTOR_LOSES_POWER, ACCEPTOR_COMPACTS, ACCEPTOR_FAULTS };

static void run_unpublished(uint64_t seed, struct tally *tally, enum acceptor_fault fault)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .snapshot_bytes = 5000, .segment_bytes = 4096 }, tally);
    struct sim *s = c.sim;
    sim_slow_disk(s, 0, 50);
    scenario_expect(s, increments_await_reply(&c, propose_to_one(&c, false)) == REQUEST_ACKNOWLEDGED,
                    "two of three choose it");
    sim_kill(s, PROPOSER);
    const uint64_t snapshots = stats_get(&sim_machine(s, 0)->stats, STAT_snapshots);
    while (fault == ACCEPTOR_COMPACTS && stats_get(&sim_machine(s, 0)->stats, STAT_snapshots) < snapshots + 2) {
        write_usage(s, 0, 200);
        sim_run_ms(s, 100);
    }
    if (fault != ACCEPTOR_RUNS) {
        sim_power_cut(s, 0);
        sim_start(s, 0);
    }
    sim_slow_disk(s, 0, 0);
    join_acceptors(s);
    sim_run_ms(s, RECOVERY_MS);
    scenario_expect(s, sim_value(s, 0, INCREMENTS_KEY) == 2 && sim_value(s, 1, INCREMENTS_KEY) == 2,
                    "the others complete it without clients");
    sim_heal_all(s);
    increments_finish(&c);
}

/* --- Given up by its proposer --- */

enum proposer_fault { PROPOSER_WAITS, PROPOSER_SNAPSHOTS, PROPOSER_IS_KILLED, PROPOSER_LOSES_POWER, PROPOSER_FAULTS };

static struct id128 own_id(const struct node *n)
{
    return *replicas_id(n->replicas, n->own);
}

static void run_abandoned(uint64_t seed, struct tally *tally, enum proposer_fault fault)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .snapshot_bytes = fault == PROPOSER_SNAPSHOTS ? 5000 : 0 },
                     tally);
    struct sim *s = c.sim;
    if (fault == PROPOSER_SNAPSHOTS) write_usage(s, PROPOSER, 30000);
    if (fault == PROPOSER_LOSES_POWER) sim_slow_disk(s, PROPOSER, SLOW_SYNC_MS);
    const struct strict_client *client = propose_to_one(&c, true);
    const uint64_t began_ms = s->now_ms;
    const struct id128 proposed_as = own_id(sim_node(s, PROPOSER));
    if (fault >= PROPOSER_IS_KILLED) {
        (fault == PROPOSER_IS_KILLED ? sim_kill : sim_power_cut)(s, PROPOSER);
        sim_slow_disk(s, PROPOSER, 0);
        sim_start(s, PROPOSER);
    }
    while (!sim_admits_others(s, PROPOSER)) strict_clients_serve(&c, 2);
    scenario_expect(s, s->now_ms - began_ms < WAIT_MS_MAX, "other levels wait under a second");
    scenario_expect(s, fault != PROPOSER_SNAPSHOTS || snapshots_is_running(sim_node(s, PROPOSER)), "a snapshot runs");
    if (fault != PROPOSER_LOSES_POWER || increments_read(&c, PROPOSER, CONSISTENCY_LOCAL, INCREMENTS_KEY))
        scenario_expect(s, sim_value(s, PROPOSER, INCREMENTS_KEY) == 1, "they see the first write, and not the second");
    const struct id128 writes_as = own_id(sim_node(s, PROPOSER));
    scenario_expect(s, memcmp(&writes_as, &proposed_as, sizeof writes_as) != 0, "they write under a new replica ID");
    REQUIRE(sim_add(s, PROPOSER, "usage:0", 100) == ERR_OK);
    scenario_expect(s, increments_await_reply(&c, client) == REQUEST_UNKNOWN, "its client does not learn the outcome");
    while (snapshots_is_running(sim_node(s, PROPOSER))) sim_run_ms(s, 10);
    sim_run_ms(s, 100);
    sim_kill(s, PROPOSER);
    sim_start(s, PROPOSER);
    join_acceptors(s);
    sim_run_ms(s, RECOVERY_MS);
    scenario_expect(s, sim_value(s, 1, INCREMENTS_KEY) == 2, "the others complete it");
    sim_heal_all(s);
    sim_run_ms(s, RECOVERY_MS);
    for (uint32_t node = 0; node < 3; node++) {
        scenario_expect(s, sim_value(s, node, "usage:0") == 100 + (fault == PROPOSER_SNAPSHOTS), "their writes count");
        scenario_expect(s,
                        sim_value(s, node, INCREMENTS_KEY) == sim_value(s, 0, INCREMENTS_KEY) &&
                            !increments_are_accepted(s, node),
                        "all nodes learn the same outcome");
        scenario_expect(s, replicas_count(sim_node(s, node)->replicas) <= 5, "that costs one replica ID");
    }
    increments_finish(&c);
}

/* n2 gave up alone. A later turn without writes bars its proposal, even if n1 forgets all that it has not synced. */
static void run_barred(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = c.sim;
    const struct strict_client *client = increments_admit(&c, PROPOSER);
    sim_isolate(s, PROPOSER);
    (void)increments_await_reply(&c, client);
    while (increments_await_reply(&c, strict_clients_send(&c, 0, 1, 1, (struct strict_op){ 0 })) !=
           REQUEST_ACKNOWLEDGED)
        continue;
    sim_kill(s, 0);
    sim_power_cut(s, 1);
    sim_start(s, 1);
    sim_heal_all(s);
    sim_run_ms(s, RECOVERY_MS);
    scenario_expect(s, !increments_are_accepted(s, PROPOSER) && sim_value(s, PROPOSER, INCREMENTS_KEY) == 1,
                    "it never takes effect");
    increments_finish(&c);
}

void scenario_strict_proposals(uint64_t seed, struct tally *tally)
{
    for (enum acceptor_fault fault = 0; fault < ACCEPTOR_FAULTS; fault++) run_unpublished(seed, tally, fault);
    for (enum proposer_fault fault = 0; fault < PROPOSER_FAULTS; fault++) run_abandoned(seed, tally, fault);
    run_barred(seed, tally);
}

/* --- Sick members --- */

static void run_flapping(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = c.sim;
    for (uint32_t i = 0; i < FLAPS; i++) {
        const struct strict_client *client = increments_admit(&c, PROPOSER);
        sim_isolate(s, PROPOSER);
        if (client) (void)increments_await_reply(&c, client);
        sim_heal_all(s);
        sim_run_ms(s, 2500);
    }
    const uint64_t new_ids = stats_get(&sim_machine(s, PROPOSER)->stats, STAT_strict_abandoned);
    scenario_expect(s, new_ids >= FLAPS / 2 && new_ids <= NEW_IDS_MAX, "a flapping node takes a limited number of IDs");
    increments_add(&c, 0);
    sim_run_ms(s, 60000);
    increments_add(&c, PROPOSER);
    increments_finish(&c);
}

/* With rounds in turn on all nodes, as when each has clients. */
static void run_slow_disk(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = c.sim;
    for (uint32_t node = 0; node < 3; node++) increments_add(&c, node);
    sim_slow_disk(s, PROPOSER, SLOW_SYNC_MS);
    const uint64_t ballot = acceptor_state(sim_node(s, 0))->promised / TURNS_PER_BALLOT;
    for (uint32_t i = 0; i < 10; i++) {
        const struct strict_client *client = increments_admit(&c, PROPOSER);
        const uint64_t began_ms = s->now_ms;
        increments_add(&c, i % 2);
        scenario_expect(s, s->now_ms - began_ms < SLOW_SYNC_MS / 2, "no turn waits for the slow disk");
        scenario_expect(s, client && increments_await_reply(&c, client) == REQUEST_ACKNOWLEDGED,
                        "that node's turns are chosen");
    }
    scenario_expect(s, acceptor_state(sim_node(s, 0))->promised / TURNS_PER_BALLOT == ballot, "none needs phase 1");
    increments_finish(&c);
}

void scenario_strict_with_sick_member(uint64_t seed, struct tally *tally)
{
    run_flapping(seed, tally);
    run_slow_disk(seed, tally);
}
