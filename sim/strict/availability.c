/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/strict/availability.h"

#include "node/context.h"
#include "node/peers/initial_sync.h"
#include "node/replication/divergence.h"
#include "sim/strict/strict.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdio.h>

#define PROMOTION_MS_MAX 250u

enum single_fault {
    SINGLE_BREAK,
    SINGLE_ROTATE,
    SINGLE_BAD_LINK,
    SINGLE_ISOLATE,
    SINGLE_PAUSE,
    SINGLE_STUCK_DISK,
    SINGLE_KILL,
    SINGLE_POWER,
    SINGLE_LOST_DISK,
    SINGLE_ROLLING_RESTART,
    SINGLE_JOIN,
    SINGLE_NO_MAJORITY,
    SINGLE_COUNT
};

static void observe(struct strict_clients *c, uint32_t node, uint64_t sent_ms, const enum strict_reply *reply)
{
    const struct availability *a = (struct availability *)c;
    const struct node_fault *fault = &a->nodes[node];
    const bool is_excused = sent_ms <= fault->excused_until_ms;
    c->sim->tally->checks[CHECK_STRICT_AVAILABLE]++;
    if (c->sim->now_ms - sent_ms > a->wait_ms_max && !(is_excused && fault->may_be_slow))
        oracle_fail(c->sim, node, "STRICT_AVAILABLE", "a client has waited for more than %u ms", a->wait_ms_max);
    if (!reply) return;
    if (*reply != REPLY_ACKNOWLEDGED && !is_excused)
        oracle_fail(c->sim, node, "STRICT_AVAILABLE", "a client of a healthy node gets %s",
                    *reply == REPLY_NOREPLICAS ? "NOREPLICAS" : "UNCONFIRMED");
    if (*reply != REPLY_NOREPLICAS && fault->isolated_ms > 0 && sent_ms > fault->isolated_ms + WAIT_MS_MAX)
        oracle_fail(c->sim, node, "STRICT_AVAILABLE", "a command runs long after the majority was lost");
}

void availability_serve(struct availability *a, uint32_t ms)
{
    struct sim *s = a->sim;
    for (uint32_t i = 0; i < ms; i++) {
        strict_clients_step(&a->clients);
        if (a->budgets) budget_clients_step(a->budgets);
        const uint32_t node = sim_random(s, s->options.nodes - 1);
        const struct machine *m = sim_machine(s, node);
        if (a->local_one_in > 0 && sim_random(s, a->local_one_in - 1) == 0 && m->up && !m->paused &&
            sim_admits_others(s, node)) {
            char name[16];
            snprintf(name, sizeof name, "usage:%u", sim_random(s, 3));
            const enum err err = sim_add(s, node, name, 1);
            REQUIRE(err == ERR_OK || err == ERR_FENCED || err == ERR_CLOSED);
        }
        if (a->bursts) bursts_step(a->bursts);
        bad_link_step(s, &a->bad_link);
        sim_run_ms(s, 1);
    }
}

struct budget_habits *availability_add_budgets(struct availability *a)
{
    static const struct wrong_clocks right_clocks;
    a->budgets = budget_clients_new(&a->clients, &right_clocks, false, NULL);
    return budget_clients_habits(a->budgets);
}

/* The other clients disconnect first, since they could hold a turn. */
static void conclude_budgets(struct availability *a)
{
    a->clients.is_resting = true;
    strict_clients_step(&a->clients);
    a->clients.is_resting = false;
    budget_clients_conclude(a->budgets);
}

void availability_finish(struct availability *a)
{
    a->clients.idle_nodes = a->foreign_nodes;
    a->wait_ms_max = WAIT_MS_MAX;
    if (a->budgets) conclude_budgets(a);
    strict_clients_conclude(&a->clients);
    strict_clients_release(&a->clients);
    sim_free(a->sim);
    if (a->budgets) budget_clients_free(a->budgets);
}

void availability_excuse(struct availability *a, uint32_t node, uint32_t ms, bool may_be_slow)
{
    a->nodes[node] = (struct node_fault){ .excused_until_ms = a->sim->now_ms + ms, .may_be_slow = may_be_slow };
}

/* Splits the first `count` nodes from `first` on from the rest. With is_split, the rest is split up too. */
static void partition(struct availability *a, uint32_t first, uint32_t count, bool is_split, uint32_t length_ms)
{
    struct sim *s = a->sim;
    const uint32_t nodes = s->options.nodes;
    for (uint32_t i = 0; i < (is_split ? nodes : count); i++) {
        const uint32_t node = (first + i) % nodes;
        for (uint32_t k = i < count ? count : i + 1; k < nodes; k++) sim_partition(s, node, (first + k) % nodes);
        availability_excuse(a, node, length_ms + RECONNECT_MS, false);
        a->nodes[node].isolated_ms = s->now_ms;
    }
    availability_serve(a, length_ms);
    sim_heal_all(s);
    for (uint32_t node = 0; node < nodes; node++) a->nodes[node].isolated_ms = 0;
    availability_serve(a, RECONNECT_MS);
}

static void suspend(struct availability *a, uint32_t node, bool is_disk, uint32_t length_ms)
{
    availability_excuse(a, node, length_ms + RECONNECT_MS, true);
    is_disk ? sim_hold_disk(a->sim, node, true) : sim_pause(a->sim, node);
    availability_serve(a, length_ms);
    is_disk ? sim_hold_disk(a->sim, node, false) : sim_resume(a->sim, node);
    availability_serve(a, length_ms < SIM_PEER_TIMEOUT_MS ? WAIT_MS_MAX : RECONNECT_MS);
    availability_excuse(a, node, 0, true);
}

static void crash(struct availability *a, uint32_t node, enum single_fault fault, uint32_t length_ms)
{
    (fault == SINGLE_POWER ? sim_power_cut : sim_kill)(a->sim, node);
    if (fault == SINGLE_LOST_DISK) sim_lose_disk(a->sim, node);
    availability_serve(a, length_ms);
    sim_start(a->sim, node);
    if (fault == SINGLE_LOST_DISK) availability_excuse(a, node, WAIT_MS_MAX, true);
    availability_serve(a, 2 * WAIT_MS_MAX);
}

/* As an orchestrator does it: the next node stops as soon as the last is ready. */
static void restart_all(struct availability *a)
{
    struct sim *s = a->sim;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        sim_stop(s, node);
        while (sim_is_up(s, node)) availability_serve(a, 1);
        availability_serve(a, sim_random(s, 500));
        sim_start(s, node);
        while (!sim_node(s, node)->ready) availability_serve(a, 1);
        availability_serve(a, 100);
    }
}

/* The new node refuses its clients until it has caught up and is a voter. The entries of a retired replica ID reach it
 * only by anti-entropy, so that can take several rounds. */
static void join(struct availability *a)
{
    struct sim *s = a->sim;
    const uint32_t added = sim_add_node(s);
    availability_excuse(a, added, CATCH_UP_MS_MAX, true);
    sim_start(s, added);
    while (!sim_node(s, added)->ready || initial_sync_blocks(sim_node(s, added))) {
        if (s->now_ms > a->nodes[added].excused_until_ms)
            oracle_fail(s, added, "STRICT_AVAILABLE", "a new node is not ready after %u ms", CATCH_UP_MS_MAX);
        availability_serve(a, 1);
    }
    availability_excuse(a, added, PROMOTION_MS_MAX, true);
}

static void inject_one(struct availability *a)
{
    static const uint32_t lengths_ms[] = { 20, 200, 250, 300, 600, 1500, 4500 };
    struct sim *s = a->sim;
    const uint32_t nodes = s->options.nodes, node = sim_random(s, nodes - 1);
    const uint32_t length_ms = lengths_ms[sim_random(s, 6)] + sim_random(s, 50);
    const enum single_fault fault = (enum single_fault)sim_random(s, SINGLE_COUNT - 1);
    sim_trace(s, node, "fault: kind, length", fault, length_ms);
    if (fault == SINGLE_BREAK) {
        sim_break_links(s, node, (node + 1 + sim_random(s, nodes - 2)) % nodes);
    } else if (fault == SINGLE_ROTATE) {
        availability_excuse(a, node, WAIT_MS_MAX, false);
        divergence_rotate(sim_node(s, node));
    } else if (fault == SINGLE_BAD_LINK) {
        a->bad_link = bad_link_draw(s);
        bad_link_begin(s, &a->bad_link);
        availability_serve(a, length_ms);
        bad_link_end(s, &a->bad_link);
        availability_serve(a, RECONNECT_MS);
    } else if (fault == SINGLE_ISOLATE || fault == SINGLE_NO_MAJORITY) {
        partition(a, node, fault == SINGLE_ISOLATE ? 1 : nodes / 2, fault == SINGLE_NO_MAJORITY, length_ms);
    } else if (fault == SINGLE_PAUSE || fault == SINGLE_STUCK_DISK) {
        suspend(a, node, fault == SINGLE_STUCK_DISK, length_ms);
    } else if (fault == SINGLE_ROLLING_RESTART) {
        restart_all(a);
    } else if (fault == SINGLE_JOIN) {
        join(a);
    } else {
        crash(a, node, fault, length_ms);
    }
    availability_serve(a, WAIT_MS_MAX);
}

void availability_begin(struct availability *a, struct sim *s, struct random *random)
{
    *a = (struct availability){ .sim = s,
                                .wait_ms_max = WAIT_MS_MAX,
                                .local_one_in = 3 * (uint32_t)random_below(random, 2) };
    a->clients = (struct strict_clients){
        .sim = s, .think_ms_max = 8u << 2 * random_below(random, 4), .script_ms_max = 30, .observe = observe
    };
    sim_start_all(s);
    sim_run_ms(s, 3000);
}

static void start_with_grace(struct availability *a, uint64_t seed, uint32_t grace_ms, struct tally *tally)
{
    struct random random;
    random_init(&random, seed * 49979687 + 11);
    struct sim_options options = {
        .seed = seed, .unchecked = true, .has_gc = true, .seeds = 2, .backoff_ms_max = 1000, .relays = true
    };
    options.grace_ms = grace_ms;
    options.nodes = random_below(&random, 2) == 0 ? 3 : 4 + (uint32_t)random_below(&random, 2);
    options.async = random_below(&random, 2) == 0;
    options.latency_ms_max = 1 + (uint32_t)random_below(&random, 4);
    options.sync_ms_max = 1 + (uint32_t)random_below(&random, 8);
    struct sim *s = sim_new(&options);
    s->tally = tally;
    availability_begin(a, s, &random);
    availability_serve(a, 200);
}

static void start(struct availability *a, uint64_t seed, struct tally *tally)
{
    start_with_grace(a, seed, 0, tally);
}

/* A node restarts on a slow disk. Only its own clients wait for that. */
static void return_slowly(struct availability *a, struct random *random)
{
    struct sim *s = a->sim;
    const uint32_t node = (uint32_t)random_below(random, s->options.nodes);
    const uint32_t sync_ms = 260 + (uint32_t)random_below(random, 1240);
    void (*const ends[])(struct sim * s, uint32_t node) = { sim_stop, sim_kill, sim_power_cut };
    availability_serve(a, WAIT_MS_MAX);
    ends[random_below(random, 3)](s, node);
    while (sim_is_up(s, node)) availability_serve(a, 1);
    availability_serve(a, WAIT_MS_MAX);
    sim_trace(s, node, "slow return: sync", sync_ms, 0);
    availability_excuse(a, node, 3 * sync_ms + RECONNECT_MS, true);
    sim_start(s, node);
    sim_slow_disk(s, node, sync_ms);
    a->wait_ms_max = SLOW_RETURN_WAIT_MS_MAX;
    availability_serve(a, 3 * sync_ms);
    a->wait_ms_max = WAIT_MS_MAX;
    sim_slow_disk(s, node, 0);
    availability_serve(a, sync_ms + WAIT_MS_MAX);
}

void scenario_strict_availability(uint64_t seed, struct tally *tally)
{
    struct availability a;
    start(&a, seed, tally);
    for (uint32_t faults = 1 + sim_random(a.sim, 2); faults > 0; faults--) inject_one(&a);
    availability_finish(&a);
    struct random random;
    random_init(&random, seed * 86028121 + 15);
    if (random_below(&random, 2) == 0) return;
    start_with_grace(&a, seed, 10000, tally); /* only with a grace period does a new link wait for a sync */
    return_slowly(&a, &random);
    availability_finish(&a);
}

void scenario_budget_availability(uint64_t seed, struct tally *tally)
{
    struct availability a;
    start(&a, seed, tally);
    availability_add_budgets(&a)->only_charges = sim_random(a.sim, 1) == 0;
    if (sim_random(a.sim, 1) == 0) a.clients.source = REQUESTS_SCRIPTED;
    availability_serve(&a, 300);
    for (uint32_t faults = 1 + sim_random(a.sim, 2); faults > 0; faults--) inject_one(&a);
    availability_finish(&a);
}

/* Few joins meet a turn at the critical moment, so these runs are short and have no other fault. */
void scenario_strict_during_join(uint64_t seed, struct tally *tally)
{
    struct availability a;
    start(&a, seed, tally);
    join(&a);
    availability_serve(&a, 2 * PROMOTION_MS_MAX);
    availability_finish(&a);
}

enum race {
    RACE_WAKES_AT_TAKEOVER,
    RACE_WAKES_IN_SCRIPT,
    RACE_STALLS_WHILE_SENDING,
    RACE_RETURNS_BY_ONE_LINK,
    RACE_KINDS
};

static void race(struct availability *a, uint32_t node, enum race kind)
{
    struct sim *s = a->sim;
    const uint32_t other = (node + 1) % 3;
    const struct strict_client *client = &a->clients.clients[2 * node];
    while (client->stage != CLIENT_RUNNING) availability_serve(a, 1);
    if (kind == RACE_WAKES_AT_TAKEOVER) {
        suspend(a, node, false, BARRIER_TIMEOUT_MS_DEFAULT + sim_random(s, 70));
    } else if (kind == RACE_WAKES_IN_SCRIPT) { /* of the node that has taken over, which sends no request meanwhile */
        struct strict_client *successor = &a->clients.clients[2 * ((node + 2) % 3)];
        availability_excuse(a, node, RECONNECT_MS, true);
        sim_pause(s, node);
        while (successor->stage != CLIENT_RUNNING) availability_serve(a, 1);
        successor->due_ms = s->now_ms + BARRIER_TIMEOUT_MS_DEFAULT;
        sim_resume(s, node);
        availability_serve(a, WAIT_MS_MAX);
    } else if (kind == RACE_STALLS_WHILE_SENDING) {
        availability_excuse(a, node, RECONNECT_MS, true);
        sim_partition_one_way(s, node, other);
        availability_serve(a, 10);
        sim_pause(s, node);
        availability_serve(a, 1500);
        sim_heal_all(s);
        suspend(a, node, false, 1);
    } else {
        availability_excuse(a, node, RECONNECT_MS, false);
        sim_isolate(s, node);
        availability_serve(a, 1500);
        sim_heal(s, node, other);
        sim_heal(s, other, node);
        availability_serve(a, WAIT_MS_MAX);
        sim_heal_all(s);
        availability_serve(a, WAIT_MS_MAX);
    }
}

void scenario_strict_races(uint64_t seed, struct tally *tally)
{
    const enum race kind = (enum race)(seed % RACE_KINDS);
    const uint32_t node = (uint32_t)(seed / RACE_KINDS % 3);
    const struct sim_options options = { .seed = seed,
                                         .nodes = 3,
                                         .unchecked = true,
                                         .has_gc = true,
                                         .seeds = 2,
                                         .backoff_ms_max = 1000,
                                         .relays = kind != RACE_RETURNS_BY_ONE_LINK };
    struct availability a = { .sim = sim_new(&options), .wait_ms_max = WAIT_MS_MAX };
    a.sim->tally = tally;
    a.clients = (struct strict_clients){ .sim = a.sim, .think_ms_max = 10, .observe = observe };
    if (kind != RACE_WAKES_AT_TAKEOVER) a.clients.idle_nodes = 1u << (node + 1) % 3; /* it only votes */
    sim_start_all(a.sim);
    sim_run_ms(a.sim, 3000);
    availability_serve(&a, 100);
    race(&a, node, kind);
    availability_finish(&a);
}
