/* SPDX-License-Identifier: Apache-2.0 */
/* A node begins a turn although the region lock has not excluded another node, or has not brought its writes. Only the
 * rules of the votes can then protect the clients. The nodes have no relays. */
#include "sim/strict/strict.h"

#include "sim/scenarios/scenario_common.h"
#include "sim/strict/increments.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define LONG_SCRIPT_MS 3000u /* a node with a stuck disk bypasses the lock sooner */

/* n0 and n2 lose their link, and go on without each other at almost the same moment. n1 has given its permission to
 * both before it votes for the write of n2. So n0 learns of that write only from the floor in n1's promise. */
static void run_two_holders(uint64_t seed, struct tally *tally, uint32_t lead_ms)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    strict_clients_serve(&c, 1000); /* the permissions end */
    sim_partition(c.sim, 0, PROPOSER);
    const struct strict_client *first = increments_send(&c, PROPOSER);
    strict_clients_serve(&c, lead_ms);
    increments_add(&c, 0);
    (void)increments_await_reply(&c, first);
    sim_heal_all(c.sim);
    increments_finish(&c);
}

/* Behind the same cut, each node in turn believes that it has had the latest turn. */
static void run_unnoticed_takeovers(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    sim_partition(c.sim, 0, PROPOSER);
    for (uint32_t i = 0; i < 4; i++) {
        const enum request_end end = increments_await_reply(&c, increments_send(&c, i % 2 ? PROPOSER : 0));
        scenario_expect(c.sim, end == REQUEST_ACKNOWLEDGED, "a node that has been overtaken catches up first");
    }
    sim_heal_all(c.sim);
    increments_finish(&c);
}

/* Only n2, n0 and n1 accept a write, and only n0 gets its entries. n0 reads it with the votes of n3 and n4, whose later
 * value displaces the write on n1. So those two must have fetched the entries, before n2 and n0 fail. */
static void run_displaced_write(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .nodes = 5 }, tally);
    struct sim *s = c.sim;
    const struct strict_client *client = increments_admit(&c, PROPOSER);
    scenario_expect(s, client != NULL, "the command is admitted");
    sim_partition(s, PROPOSER, 3);
    sim_partition(s, PROPOSER, 4);
    sim_slow_disk(s, 1, 10);
    while (!increments_are_accepted(s, 1)) increments_step(&c);
    sim_partition_one_way(s, PROPOSER, 1);
    scenario_expect(s, increments_await_reply(&c, client) == REQUEST_ACKNOWLEDGED, "three of five choose it");
    sim_isolate(s, 1);
    strict_clients_serve(&c, 20);
    sim_isolate(s, PROPOSER);
    sim_power_cut(s, PROPOSER);
    client = strict_clients_send(&c, 0, 1, 1, (struct strict_op){ .kind = OP_READ });
    scenario_expect(s, increments_await_reply(&c, client) == REQUEST_ACKNOWLEDGED, "three of five confirm the read");
    sim_kill(s, 0);
    for (uint32_t node = 3; node < 5; node++) {
        sim_heal(s, 1, node);
        sim_heal(s, node, 1);
    }
    increments_finish(&c);
}

/* n2's disk is stuck, and it gets a request while a script runs on n0. */
static void run_bypass(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed }, tally);
    struct sim *s = c.sim;
    increments_add(&c, 0);
    sim_hold_disk(s, 2, true);
    increments_add(&c, 0);
    struct strict_client *script = increments_admit(&c, 0);
    scenario_expect(s, script != NULL, "the script is admitted");
    script->due_ms = s->now_ms + LONG_SCRIPT_MS;
    const enum request_end end = increments_await_reply(&c, increments_send(&c, 2));
    scenario_expect(s, increments_await_reply(&c, script) == REQUEST_ACKNOWLEDGED,
                    "a node that cannot write causes no error on the others");
    scenario_expect(s, end == REQUEST_REFUSED, "it refuses its own clients");
    sim_hold_disk(s, 2, false);
    increments_finish(&c);
}

void scenario_strict_takeovers(uint64_t seed, struct tally *tally)
{
    for (uint32_t lead_ms = 2; lead_ms <= 32; lead_ms *= 4) run_two_holders(seed, tally, lead_ms);
    run_unnoticed_takeovers(seed, tally);
    run_displaced_write(seed, tally);
    run_bypass(seed, tally);
}
