/* SPDX-License-Identifier: Apache-2.0 */
/* A strict reply precedes the sync of the commit that publishes its turn, so only acceptors have the write on disk. */
#include "sim/strict/strict.h"

#include "node/context.h"
#include "node/staging.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/increments.h"
#include "sim/strict/scripted.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define NODES 3u

static void expect_write(struct strict_clients *c, uint32_t node, enum consistency level)
{
    struct sim_session reader = { 0 };
    increments_admit_session(c, &reader, node, level);
    scenario_expect(c->sim, sim_value(c->sim, node, INCREMENTS_KEY) == 2, "the first read sees the acknowledged write");
    sim_session_end_feed(&reader);
    sim_session_close(&reader);
}

/* The node `absent` stays down, unless that is NODES. The reader's node starts last, so that it finds a majority. */
static void run_power_loss(uint64_t seed, struct tally *tally, enum consistency level, uint32_t absent)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .nodes = NODES, .sync_ms_max = 8 + level + absent },
                     tally);
    struct sim *s = c.sim;
    const uint32_t node = (absent + 1 + sim_random(s, absent == NODES ? 2 : 1)) % NODES;
    increments_add(&c, PROPOSER);
    for (uint32_t i = 0; i < NODES; i++) sim_power_cut(s, i);
    for (uint32_t i = 0; i < NODES; i++) {
        if (i != absent && i != node) sim_start(s, i);
    }
    sim_run_ms(s, sim_random(s, 1) * sim_random(s, 50));
    sim_start(s, node);
    sim_trace(s, node, "read: level, absent", level, absent);
    expect_write(&c, node, level);
    increments_finish(&c);
}

/* n0 has missed the turn, and restarts alone. It is read as soon as n1 has returned, which has only its vote. */
static void run_late_majority(uint64_t seed, struct tally *tally, enum consistency level)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .nodes = NODES }, tally);
    struct sim *s = c.sim;
    sim_run_ms(s, 1000);
    sim_isolate(s, 0);
    sim_slow_disk(s, 1, 20);
    const struct strict_client *client = increments_send(&c, PROPOSER);
    while (client->stage != CLIENT_THINKING && !increments_are_accepted(s, 1)) increments_step(&c);
    sim_partition_one_way(s, PROPOSER, 1);
    scenario_expect(s, increments_await_reply(&c, client) == REQUEST_ACKNOWLEDGED, "two votes are a majority");
    for (uint32_t i = 0; i < NODES; i++) sim_power_cut(s, i);
    sim_heal_all(s);
    sim_start(s, 0);
    sim_run_ms(s, 1000);
    sim_start(s, 1);
    const uint64_t deadline_ms = s->now_ms + RECOVERY_MS;
    while (scripted_status(s, 0).reachable < 2) {
        scenario_expect(s, s->now_ms < deadline_ms, "the two nodes meet");
        sim_run_ms(s, 1);
    }
    expect_write(&c, 0, level);
    increments_finish(&c);
}

/* All nodes return on copies of their directories. */
static void run_copies(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .nodes = NODES, .sync_ms_max = 10 }, tally);
    struct sim *s = c.sim;
    increments_add(&c, PROPOSER);
    for (uint32_t i = 0; i < NODES; i++) {
        sim_power_cut(s, i);
        sim_mark_copied(s, i);
    }
    sim_start_all(s);
    sim_run_ms(s, RECOVERY_MS);
    increments_add(&c, 0);
    scenario_expect(s, sim_value(s, 0, INCREMENTS_KEY) == 3, "the next command sees the acknowledged write");
    increments_finish(&c);
}

static void run_wait(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .sync_ms_max = 1 }, tally);
    struct sim *s = c.sim;
    const struct machine *m = sim_machine(s, PROPOSER);
    const uint64_t written = m->written;
    const struct ack_wanted wanted = { .commit = c.clients[2 * PROPOSER].session.context.wait_commit, .local = true };
    sim_event(s, PROPOSER, &(struct event){ .kind = EVENT_ACK, .as.ack.wanted = wanted });
    sim_run_ms(s, 2 * s->options.sync_ms_max);
    scenario_expect(s, m->synced >= written, "a client that waits for the disk ends the deferral");
    increments_finish(&c);
}

void scenario_strict_deferred_sync(uint64_t seed, struct tally *tally)
{
    run_wait(seed, tally);
    run_copies(seed, tally);
    for (enum consistency level = CONSISTENCY_LOCAL; level < CONSISTENCY_STRICT; level++) {
        for (uint32_t absent = 0; absent <= NODES; absent++) run_power_loss(seed, tally, level, absent);
        run_late_majority(seed, tally, level);
    }
}

/* An append during a turn's vote is still not on disk when the next turn fails. node_check has the expectation. */
void scenario_strict_abort_on_slow_disk(uint64_t seed, struct tally *tally)
{
    struct strict_clients c;
    increments_start(&c, (struct sim_options){ .seed = seed, .latency_ms_min = 10, .latency_ms_max = 10 }, tally);
    struct sim *s = c.sim;
    struct node *n = sim_node(s, PROPOSER);
    const struct strict_client *client = increments_admit(&c, PROPOSER);
    scenario_expect(s, client != NULL, "the command is admitted");
    while (n->commits.proposed == 0 || n->commits.synced < n->commits.appended) increments_step(&c);
    sim_slow_disk(s, PROPOSER, 3000);
    staging_request(n, RECORD_MEMBERS);
    sim_event(s, PROPOSER, &(struct event){ .kind = EVENT_TICK });
    scenario_expect(s, increments_await_reply(&c, client) == REQUEST_ACKNOWLEDGED, "the first turn is chosen");
    client = increments_send(&c, PROPOSER);
    while (client->stage == CLIENT_WAITING) increments_step(&c);
    sim_isolate(s, PROPOSER);
    strict_clients_serve(&c, 2000);
    sim_slow_disk(s, PROPOSER, 0);
    sim_heal_all(s);
    strict_clients_serve(&c, RECOVERY_MS);
    increments_finish(&c);
}
