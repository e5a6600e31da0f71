/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/application.h"

#include "sim/application/workloads.h"
#include "sim/world/faults.h"
#include "sim/world/lives.h"
#include "sim/world/world.h"

#include <stdio.h>

#define PLAN_TICK 2000u
#define TICK_MS 20u
#define FOUNDED_MS 15000u
#define FINAL_MS 5000u
#define FREED_MS_MAX 600000u

enum traffic { TRAFFIC_WRITES, TRAFFIC_READS, TRAFFIC_NONE };

struct application {
    struct run run;
    struct client client;
    struct workloads *workloads;
    enum traffic traffic;
};

static uint32_t draw(struct application *a, uint32_t below)
{
    return run_draw(&a->run, below);
}

/* Faults that lose no acknowledged write, keep the members, and leave the clocks within the skew. */
static bool is_allowed(enum fault fault, bool is_async)
{
    if (fault == FAULT_POWER || fault == FAULT_POWER_IN_STEP || fault == FAULT_POWER_IN_DISK ||
        fault == FAULT_CRASH_ALL)
        return !is_async;
    return fault <= FAULT_BREAK || (fault >= FAULT_CUT_ONE_WAY && fault <= FAULT_STOP) || fault == FAULT_DISK_FULL ||
           fault == FAULT_SYNC_STALLS;
}

static void draw_cluster(struct application *a)
{
    struct sim_options options = { .seed = a->run.options.seed,
                                   .commands = true,
                                   .tidies = true,
                                   .unchecked = true,
                                   .retention_ms = 1,
                                   .seeds = 2,
                                   .backoff_ms_max = 1000 };
    options.nodes = draw(a, 2) == 0 ? 3 : 2 + draw(a, CLIENT_NODES_MAX - 1);
    options.async = draw(a, 2) == 0;
    options.latency_ms_max = 1 + draw(a, 40); /* read barriers must be able to complete */
    options.sync_ms_max = 1 + draw(a, 30);
    options.write_ms_max = draw(a, 5);
    options.piece_bytes_max = draw(a, 3) == 0 ? 50 + draw(a, 500) : 0;
    options.snapshot_bytes = 5000u << draw(a, 6);
    options.grace_ms = draw(a, 3) > 0 ? 500u << draw(a, 4) : 0;
    const uint32_t skew_ticks = draw(a, 2) == 0 ? 1 : 1 + draw(a, 15);
    options.skew_ms = skew_ticks * TICK_MS;
    struct sim *s = a->run.sim = sim_new(&options);
    s->tally = a->run.options.tally;
    /* Adding the node's number keeps two nodes from writing in the same millisecond, which is the clocks' resolution.
     */
    for (uint32_t node = 0; node < options.nodes; node++)
        sim_wall_offset(s, node, draw(a, skew_ticks) * TICK_MS + node);
    a->client = (struct client){ .sim = s, .nodes_count = options.nodes, .margin_ms = options.skew_ms };
}

static void draw_faults(struct run *r)
{
    const bool is_async = r->sim->options.async;
    faults_draw(r);
    forces_draw(r);
    r->sim->options.async = is_async;
    for (uint32_t fault = 0; fault < FAULT_COUNT; fault++) {
        if (!is_allowed(fault, is_async)) r->every_ms[fault] = 0;
    }
}

static void poll_client(struct application *a)
{
    client_poll(&a->client);
    workloads_advance(a->workloads);
}

static void planned(void *context, uint32_t what, uint32_t node)
{
    struct application *a = context;
    if (what != PLAN_TICK) {
        fault_strikes(&a->run, what, node);
        return;
    }
    if (a->traffic == TRAFFIC_NONE) return;
    poll_client(a);
    workloads_read(a->workloads);
    if (a->traffic == TRAFFIC_WRITES) workloads_write(a->workloads);
    sim_plan_at(a->run.sim, TICK_MS, PLAN_TICK, 0);
}

/* Ends on a tick. */
static void run_between(struct application *a, uint32_t min_ms, uint32_t max_ms)
{
    sim_run_ms(a->run.sim, (min_ms + draw(a, max_ms - min_ms)) / TICK_MS * TICK_MS);
}

static void write_to(struct application *a, uint32_t node)
{
    poll_client(a);
    workloads_write_to(a->workloads, node);
}

static void random_faults(struct application *a)
{
    a->run.calm = false;
    faults_begin(&a->run);
    run_between(a, 5000, 25000);
    a->run.calm = true;
}

/* One node is away for several TTLs, and takes writes before it has caught up. */
static void outage(struct application *a)
{
    static void (*const kinds[])(struct sim *, uint32_t) = { sim_kill, sim_stop, sim_pause, sim_isolate };
    struct sim *s = a->run.sim;
    const uint32_t node = draw(a, s->options.nodes);
    write_to(a, node);
    run_between(a, 0, 200);
    if (sim_is_up(s, node)) kinds[draw(a, 4)](s, node);
    run_between(a, 3000, 25000);
    sim_resume(s, node);
    if (!sim_is_up(s, node)) sim_start(s, node);
    if (draw(a, 4) > 0) write_to(a, node);
}

static void print_cell(void *context, const struct visit *visit)
{
    (void)context;
    const struct bytes key = name_decode(visit->name).key;
    fprintf(stderr, "%.*s has a cell with %u entries\n", (int)key.len, (const char *)key.ptr, visit->count);
}

static void expect_memory_freed(struct sim *s)
{
    s->tally->checks[CHECK_NOTHING_LEFT]++;
    if (sim_run_until(s, sim_stores_nothing, FREED_MS_MAX)) return;
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        struct walk walk = { 0 };
        while (keyspace_walk(node_keyspace(sim_node(s, node)), &walk, 1024, print_cell, NULL)) continue;
    }
    oracle_fail(s, 0, "NOTHING_LEFT", "expired keys still use memory");
}

static void finish(struct application *a)
{
    struct sim *s = a->run.sim;
    const uint64_t last_write_ms = a->client.now_ms;
    a->traffic = TRAFFIC_READS;
    sim_run_ms(s, WORKLOAD_TTL_MS_MAX + FINAL_MS);
    a->traffic = TRAFFIC_NONE;
    run_agree(&a->run, "the applications have stopped");
    poll_client(a);
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (a->client.nodes[node].synced_ms <= last_write_ms)
            oracle_fail(s, node, "BARRIER", "no read barrier completes in a healthy cluster");
    }
    workloads_finish(a->workloads);
    sim_run_ms(s, FINAL_MS);
    workloads_expect_no_keys(a->workloads);
    expect_memory_freed(s);
}

void application_run(uint64_t seed, workload_set kinds, struct tally *tally)
{
    struct application a = { .run = { .options = { .seed = seed, .tally = tally }, .calm = true } };
    random_init(&a.run.random, seed * 15485863 + 5);
    draw_cluster(&a);
    draw_faults(&a.run);
    struct sim *s = a.run.sim;
    a.workloads = workloads_new(&a.client, kinds, random_u64(&a.run.random));
    sim_plan(s, planned, &a);
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
    sim_plan_at(s, TICK_MS, PLAN_TICK, 0);
    run_between(&a, 1000, 10000);
    for (uint32_t rounds = 1 + draw(&a, 3); rounds > 0; rounds--) {
        forces_begin(&a.run);
        (draw(&a, 2) == 0 ? outage : random_faults)(&a);
        run_heal(&a.run);
        run_between(&a, 0, 3000);
        forces_end();
        run_between(&a, 3000, 12000);
        for (uint32_t node = 0; node < s->options.nodes; node++) oracle_audit(s, node);
    }
    finish(&a);
    workloads_free(a.workloads);
    sim_free(s);
}
