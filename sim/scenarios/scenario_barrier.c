/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of the read barrier and the poll (node/replication/barrier.h), and of the syncs that they wait for. */
#include "node/context.h"
#include "node/meters/full_poll.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/world.h"

#define NODES 3u
#define ROUND_MS_MAX 40u /* a round trip and a few syncs, far below the timeout */

static struct sim *begin(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = NODES, .seed = seed, .async = seed % 2, .commands = true, .no_waits = true, .backoff_ms_max = 1000
    };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, 10000);
    return s;
}

/* Returns whether the barrier was complete. */
static bool take_barrier(struct sim *s, uint32_t node, uint32_t limit_ms)
{
    const struct barrier_rounds *rounds = node_barrier_rounds(sim_node(s, node));
    const uint64_t round = oracle_barrier_request(s, node);
    for (uint32_t ms = 0; ms < limit_ms && !barrier_has_ended(rounds, round); ms++) sim_run_ms(s, 1);
    scenario_expect(s, barrier_has_ended(rounds, round), "the barrier ends in time");
    return barrier_is_complete(rounds, round);
}

/* One client uses the first nodes at random, and waits for each reply. */
static void count_in_sequence(struct sim *s, uint32_t nodes, int64_t *value)
{
    for (uint32_t i = 0; i < 100; i++) {
        const uint32_t node = sim_random(s, nodes - 1);
        scenario_expect(s, take_barrier(s, node, ROUND_MS_MAX) == (nodes == NODES), "it is complete if all answer");
        scenario_expect(s, sim_value(s, node, "k") == *value, "the client sees all its earlier commands");
        *value = *value > 0 && sim_random(s, 4) == 0 ? 0 : *value + 6;
        if (*value == 0)
            scenario_delete(s, node, "k");
        else
            scenario_add(s, node, "k", 6);
        while (sim_machine(s, node)->waiting_count > 0) sim_run_ms(s, 1);
    }
    sim_run_ms(s, ROUND_MS_MAX); /* so that the next fault does not strand the last write */
}

/* Node 2 answers an old request while node 0's next round, which cannot reach it, waits for node 1. */
static void resume_with_late_reply(struct sim *s)
{
    sim_hold_disk(s, 1, true);
    scenario_add(s, 1, "other", 1);
    sim_partition_one_way(s, 0, 2);
    const uint64_t round = oracle_barrier_request(s, 0);
    for (uint32_t node = 2; node > 0; node--) {
        sim_hold_disk(s, node, false);
        sim_run_ms(s, ROUND_MS_MAX);
    }
    scenario_expect(s, !barrier_is_complete(node_barrier_rounds(sim_node(s, 0)), round), "a late reply does not count");
    sim_heal_all(s);
    sim_run_ms(s, 2000);
}

/* SIM-40 */
void scenario_read_barrier(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    int64_t value = 0;
    count_in_sequence(s, NODES, &value);
    sim_hold_disk(s, 2, true); /* its heartbeats continue */
    scenario_add(s, 2, "other", 1);
    for (uint32_t i = 0; i < 2; i++)
        scenario_expect(s, !take_barrier(s, i, BARRIER_TIMEOUT_MS_DEFAULT + 1), "a stalled peer makes it time out");
    count_in_sequence(s, 2, &value);
    resume_with_late_reply(s);
    count_in_sequence(s, NODES, &value);
    sim_kill(s, 2);
    count_in_sequence(s, 2, &value);
    sim_start(s, 2);
    sim_run_ms(s, 5000);
    count_in_sequence(s, NODES, &value);
    scenario_end(s);
}

static bool forces_small_frames(enum force force)
{
    return force == FORCE_FRAME_SMALL;
}

/* SIM-40c: the reply arrives without the entry for k. Node 1 then rewrites k, so its retransmission passes the reply's
 * seq several frames before it includes k. Node 0 merges those frames one by one, as it does in a large transfer. */
void scenario_barrier_after_lost_entries(uint64_t seed, struct tally *tally)
{
    const struct sim_options options = {
        .nodes = 2, .seed = seed, .piece_bytes_max = 100, .link_bytes_per_ms = 20, .held_bytes_max = 1
    };
    struct sim *s = scenario_begin(&options, tally);
    const struct barrier_rounds *rounds = node_barrier_rounds(sim_node(s, 0));
    sim_run_ms(s, 10000);
    s->network.fault_rates.drop = 10000; /* every block */
    scenario_add(s, 1, "k", 1);
    sim_run_ms(s, ROUND_MS_MAX);
    const uint64_t round = oracle_barrier_request(s, 0);
    sim_run_ms(s, ROUND_MS_MAX);
    scenario_add_many(s, 1, "other", 10);
    sim_run_ms(s, ROUND_MS_MAX / 2);
    s->network.fault_rates.drop = 0;
    force_decide_by(forces_small_frames);
    scenario_add(s, 1, "k", 1);
    bool was_partial = false;
    while (!barrier_has_ended(rounds, round)) {
        sim_run_ms(s, 1);
        was_partial |= scenario_writers(s, 0) > 0 && sim_value(s, 0, "k") == 0;
    }
    force_decide_by(NULL);
    scenario_expect(s, was_partial, "other entries are merged before k");
    scenario_expect(s, barrier_is_complete(rounds, round) && sim_value(s, 0, "k") == 2, "the barrier waits for k");
    scenario_end(s);
}

/* Starts a poll, as the node would during a step. */
static struct barrier_poll start_poll(struct sim *s, uint32_t node)
{
    struct node *n = sim_node(s, node);
    n->actions = &s->actions;
    const struct barrier_poll poll = barrier_poll_start(n);
    n->actions = NULL;
    sim_execute_actions(s, node);
    return poll;
}

static enum poll_state await_poll(struct sim *s, struct barrier_poll poll)
{
    for (uint32_t ms = 0; ms < 10000 && barrier_poll_state(sim_node(s, 0), poll) == POLL_PENDING; ms++)
        sim_run_ms(s, 1);
    return barrier_poll_state(sim_node(s, 0), poll);
}

/* Keeps a full poll of node 0 from ending, by making each attempt look as if the members had changed meanwhile. */
static uint64_t count_attempts(struct sim *s, struct full_poll *p, uint32_t seconds)
{
    struct node *n = sim_node(s, 0);
    uint64_t attempts = 0;
    for (uint32_t ms = 0; ms < seconds * 1000; ms += FULL_POLL_RETRY_MS) {
        const uint64_t started_ms = p->started_ms;
        sim_run_ms(s, FULL_POLL_RETRY_MS);
        p->poll.members_version = n->members.gossip_seq - 1;
        n->actions = &s->actions;
        scenario_expect(s, !full_poll_has_ended(n, p), "a void attempt does not end a full poll");
        n->actions = NULL;
        sim_execute_actions(s, 0);
        attempts += p->started_ms != started_ms;
    }
    return attempts;
}

static void expect_backoff(struct sim *s)
{
    struct full_poll p = full_poll_join(sim_node(s, 0));
    scenario_expect(s, count_attempts(s, &p, 2) >= 4, "a full poll is repeated quickly at first");
    (void)count_attempts(s, &p, 40);
    const uint64_t attempts = count_attempts(s, &p, 10);
    scenario_expect(s, attempts >= 5 && attempts <= 11, "a poll that cannot end backs off");
}

/* SIM-40b */
void scenario_poll(uint64_t seed, struct tally *tally)
{
    struct sim *s = begin(seed, tally);
    sim_hold_disk(s, 1, true);
    scenario_add(s, 1, "k", 1);
    scenario_add(s, 1, "k", 1); /* stays dirty behind the first commit */
    struct barrier_poll poll = start_poll(s, 0);
    scenario_expect(s, await_poll(s, poll) == POLL_PENDING, "a poll has no timeout");
    sim_hold_disk(s, 1, false);
    scenario_expect(s, await_poll(s, poll) == POLL_COMPLETE && sim_value(s, 0, "k") == 2, "it covers dirty counters");

    sim_partition(s, 0, 2);
    scenario_add(s, 2, "k", 1);
    poll = start_poll(s, 0);
    scenario_expect(s, await_poll(s, poll) == POLL_PENDING, "it waits for a partitioned member");
    sim_heal_all(s);
    scenario_expect(s, await_poll(s, poll) == POLL_COMPLETE && sim_value(s, 0, "k") == 3, "a new link is asked again");

    sim_kill(s, 2);
    poll = start_poll(s, 0);
    scenario_expect(s, await_poll(s, poll) == POLL_PENDING, "it waits for a dead member");
    sim_forget(s, 0, "n2:1");
    scenario_expect(s, await_poll(s, poll) == POLL_VOID, "a change of members voids it");
    scenario_expect(s, await_poll(s, start_poll(s, 0)) == POLL_COMPLETE, "the remaining members complete the next");
    expect_backoff(s);
    scenario_end(s);
}

/* Node 1 writes, and node 0 receives the entry. Returns how long node 0 then takes to sync it. */
static uint32_t sync_delay_ms(struct sim *s, void (*wait_for_it)(struct sim *s))
{
    const struct commit_progress *c = &sim_node(s, 0)->commits;
    sim_run_ms(s, ROUND_MS_MAX);
    const int64_t before = sim_value(s, 0, "k");
    scenario_add(s, 1, "k", 1);
    while (sim_value(s, 0, "k") == before) sim_run_ms(s, 1);
    const uint64_t append = c->written, began_ms = s->now_ms;
    if (wait_for_it) wait_for_it(s);
    while (c->synced < append && s->now_ms < began_ms + ROUND_MS_MAX) sim_run_ms(s, 1);
    return (uint32_t)(s->now_ms - began_ms);
}

static void write_locally(struct sim *s)
{
    scenario_add(s, 0, "other", 1);
}

static void wait_for_replay(struct sim *s, uint32_t node, uint32_t peers)
{
    const struct ack_wanted wanted = { .peers = peers, .local = true, .has_replay = true };
    const uint64_t ticket = sim_machine(s, node)->synced;
    sim_event(s, node, &(struct event){ .kind = EVENT_ACK, .as.ack = { .ticket = ticket, .wanted = wanted } });
}

static void wait_on_the_owner(struct sim *s)
{
    wait_for_replay(s, 1, 1);
}

static void wait_locally(struct sim *s)
{
    wait_for_replay(s, 0, 0);
}

static void poll_locally(struct sim *s)
{
    (void)start_poll(s, 0);
}

static void poll_from_the_owner(struct sim *s)
{
    (void)start_poll(s, 1);
}

/* SIM-40d. A heartbeat may end any one delay early, so each is sampled several times. */
void scenario_deferred_sync(uint64_t seed, struct tally *tally)
{
    void (*const waits[])(struct sim *) = { write_locally, wait_on_the_owner, wait_locally, poll_locally,
                                            poll_from_the_owner };
    const uint32_t period_ms = FLUSH_SYNC_PERIOD_US / 1000;
    const struct sim_options options = {
        .nodes = 2, .seed = seed, .no_waits = true, .latency_ms_max = 1, .sync_ms_max = 1
    };
    struct sim *s = scenario_begin(&options, tally);
    sim_run_ms(s, 10000);
    bool was_deferred = false;
    for (uint32_t round = 0; round < 5; round++) {
        const uint32_t delay_ms = sync_delay_ms(s, NULL);
        was_deferred |= delay_ms >= period_ms;
        scenario_expect(s, delay_ms <= period_ms + 3, "a peer's entries are synced within the period");
        for (size_t i = 0; i < sizeof waits / sizeof *waits; i++)
            scenario_expect(s, sync_delay_ms(s, waits[i]) < period_ms, "they are synced at once if they are awaited");
    }
    scenario_expect(s, was_deferred, "otherwise they wait for another sync");
    scenario_end(s);
}
