/* SPDX-License-Identifier: Apache-2.0 */
/* n2 fails after it has run a command, and before a peer has it. n0 then runs a competing command, and n2 returns. Each
 * command goes to one history of every type. */
#include "sim/strict/strict.h"

#include "sim/scenarios/scenario_common.h"
#include "sim/strict/strict_clients.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define FAILING 2u
#define ACKNOWLEDGED_MS_MAX 15000u

enum turn_failure { FAILURE_PARTITION, FAILURE_KILL, FAILURE_POWER, FAILURE_PAUSE, FAILURE_LOST_VOTES, FAILURE_KINDS };

/* OP_READ stands for a step that is not needed. */
struct story {
    struct strict_op setup[HISTORY_KEYS];
    struct strict_op failed, competing, afterwards;
};

/* Resends it while it is refused. */
static void ask(struct strict_clients *c, uint32_t node, struct strict_op op)
{
    const uint64_t deadline_ms = c->sim->now_ms + ACKNOWLEDGED_MS_MAX;
    const struct strict_client *client;
    do {
        client = strict_clients_send(c, node, 1, DATA_TYPES_COUNT, op);
        while (client->stage != CLIENT_THINKING && c->sim->now_ms < deadline_ms) strict_clients_serve(c, 2);
        scenario_expect(c->sim, c->sim->now_ms < deadline_ms, "a node with a majority answers");
    } while (client->last_end == REQUEST_REFUSED);
    scenario_expect(c->sim, client->last_end == REQUEST_ACKNOWLEDGED, "it acknowledges the command");
}

static void fail_in_turn(struct strict_clients *c, struct strict_op op, enum turn_failure failure)
{
    struct sim *s = c->sim;
    const struct strict_client *client = strict_clients_send(c, FAILING, 1, DATA_TYPES_COUNT, op);
    while (client->stage == CLIENT_WAITING) strict_clients_serve(c, 2);
    scenario_expect(s, client->stage == CLIENT_RUNNING, "the command is admitted");
    for (uint32_t peer = 0; peer < FAILING; peer++) {
        sim_partition_one_way(s, peer, FAILING);
        if (failure != FAILURE_LOST_VOTES) sim_partition_one_way(s, FAILING, peer);
    }
    strict_clients_serve(c, 20); /* it runs, and is synced */
    sim_isolate(s, FAILING);
    if (failure == FAILURE_KILL) sim_kill(s, FAILING);
    if (failure == FAILURE_POWER) sim_power_cut(s, FAILING);
    if (failure == FAILURE_PAUSE) sim_pause(s, FAILING);
    strict_clients_serve(c, 1000);
}

static void run_story(const struct story *story, uint64_t seed, struct tally *tally, enum turn_failure failure)
{
    const struct sim_options options = {
        .seed = seed, .nodes = 3, .unchecked = true, .has_gc = true, .seeds = 2, .backoff_ms_max = 1000
    };
    struct strict_clients c = { .sim = sim_new(&options), .source = REQUESTS_SCRIPTED };
    struct sim *s = c.sim;
    s->tally = tally;
    c.readers = strict_readers_new(s, &c.workload);
    sim_start_all(s);
    sim_run_ms(s, 3000);
    for (uint32_t i = 0; i < DATA_TYPES_COUNT; i++)
        strict_workload_begin(&c.workload, s, (enum data_type)((seed + i) % DATA_TYPES_COUNT));
    for (uint32_t i = 0; i < HISTORY_KEYS; i++) ask(&c, i, story->setup[i]);
    fail_in_turn(&c, story->failed, failure);
    ask(&c, 0, story->competing);
    sim_heal_all(s);
    if (failure == FAILURE_PAUSE) sim_resume(s, FAILING);
    if (!sim_is_up(s, FAILING)) sim_start(s, FAILING);
    strict_clients_serve(&c, 2000);
    ask(&c, FAILING, story->afterwards);
    strict_clients_conclude(&c);
    strict_clients_release(&c);
    sim_free(s);
}

static void run_with_each_failure(const struct story *story, uint64_t seed, struct tally *tally)
{
    for (uint32_t i = 0; i < FAILURE_KINDS; i++)
        run_story(story, seed, tally, (enum turn_failure)((seed / DATA_TYPES_COUNT + i) % FAILURE_KINDS));
}

void scenario_strict_budget(uint64_t seed, struct tally *tally)
{
    const struct strict_op first = { .kind = OP_ADD, .amount = 5, .limit = 5, .ttl = 1, .id = 1 };
    const struct strict_op second = { .kind = OP_ADD, .amount = 5, .limit = 5, .ttl = 2, .id = 2 };
    run_with_each_failure(&(struct story){ .failed = first, .competing = second, .afterwards = first }, seed, tally);
}

void scenario_strict_lock(uint64_t seed, struct tally *tally)
{
    static const struct story story = {
        .failed = { .kind = OP_CREATE, .amount = 3, .ttl = 1 },
        .competing = { .kind = OP_CREATE, .amount = 1, .ttl = 2 },
        .afterwards = { .kind = OP_SWAP, .limit = 3, .amount = 0 }, /* releases the lock if it is the owner */
    };
    run_with_each_failure(&story, seed, tally);
}

void scenario_strict_transfers(uint64_t seed, struct tally *tally)
{
    static const struct story story = {
        .setup = { { .kind = OP_CREATE, .key = 0, .amount = 4, .ttl = 1 },
                   { .kind = OP_CREATE, .key = 1, .amount = 4, .ttl = 2 },
                   { .kind = OP_CREATE, .key = 2, .amount = 4, .ttl = 3 } },
        .failed = { .kind = OP_TRANSFER, .key = 0, .to = 1, .amount = 3, .limit = 8, .ttl = 4 },
        .competing = { .kind = OP_TRANSFER, .key = 1, .to = 2, .amount = 2, .limit = 8, .ttl = 5 },
    };
    run_with_each_failure(&story, seed, tally);
}
