/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/application/application.h"

#include "sim/application/cluster.h"
#include "sim/application/crash_loop.h"
#include "sim/application/stalled_disk.h"
#include "sim/application/workloads.h"
#include "sim/world/bad_link.h"
#include "sim/world/faults.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define FINAL_MS 5000u
#define REMOVAL_RETENTION_MS 90000u /* longer than any outage */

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

static void poll_client(struct application *a)
{
    client_poll(&a->client);
    workloads_advance(a->workloads);
}

static void planned(void *context, uint32_t what, uint32_t node)
{
    struct application *a = context;
    if (what != PLAN_TICK) {
        fault_inject(&a->run, what, node);
        return;
    }
    if (a->traffic == TRAFFIC_NONE) return;
    poll_client(a);
    workloads_read(a->workloads);
    if (a->traffic == TRAFFIC_WRITES) workloads_write(a->workloads);
    sim_plan_at(a->run.sim, TICK_MS, PLAN_TICK, 0);
}

static void write_to(struct application *a, uint32_t node)
{
    poll_client(a);
    workloads_write_to(a->workloads, node);
}

static void random_faults(struct application *a)
{
    a->run.faults_stopped = false;
    faults_begin(&a->run);
    run_ticks(&a->run, 5000, 25000);
    a->run.faults_stopped = true;
}

/* One node is away for several TTLs, and takes writes before it has caught up. */
static void outage(struct application *a)
{
    static void (*const kinds[])(struct sim *, uint32_t) = { sim_kill, sim_stop, sim_pause, sim_isolate };
    struct sim *s = a->run.sim;
    const uint32_t node = draw(a, s->options.nodes);
    write_to(a, node);
    run_ticks(&a->run, 0, 200);
    if (sim_is_up(s, node)) kinds[draw(a, 4)](s, node);
    run_ticks(&a->run, 3000, 25000);
    sim_resume(s, node);
    if (!sim_is_up(s, node)) sim_start(s, node);
    if (draw(a, 4) > 0) write_to(a, node);
}

/* Most are too short for the node to notice. */
static void short_stalls(struct application *a)
{
    struct sim *s = a->run.sim;
    for (uint32_t stalls = draw(a, 4); stalls > 0; stalls--) {
        const uint32_t node = draw(a, s->options.nodes);
        if (!sim_is_up(s, node)) continue;
        poll_client(a); /* so that the writes of the previous stall are checked */
        sim_pause(s, node);
        run_ticks(&a->run, 0, 200);
        write_to(a, node);
        run_ticks(&a->run, 0, 800);
        sim_resume(s, node);
        if (draw(a, 2) == 0) poll_client(a); /* the worker wakes before the node */
        run_ticks(&a->run, 0, 1500);
    }
}

static void crash_loop(struct application *a)
{
    struct sim *s = a->run.sim;
    struct crash_loop loop = crash_loop_draw(&a->run, draw(a, s->options.nodes));
    const uint64_t end_ms = sim_now_ms(s) + 10000 + draw(a, 20000);
    while (sim_now_ms(s) < end_ms) sim_run_ms(s, crash_loop_step(s, &loop));
    sim_run_ms(s, TICK_MS - sim_now_ms(s) % TICK_MS);
}

static void fail_link(struct application *a)
{
    struct sim *s = a->run.sim;
    struct bad_link link = bad_link_draw(s);
    bad_link_begin(s, &link);
    for (uint32_t ticks = (5000 + draw(a, 20000)) / TICK_MS; ticks > 0; ticks--) {
        sim_run_ms(s, TICK_MS);
        bad_link_step(s, &link);
    }
    bad_link_end(s, &link);
}

static void stall_disk(struct application *a)
{
    struct sim *s = a->run.sim;
    const uint32_t node = draw(a, s->options.nodes);
    stalled_disk_begin(s, node, (enum disk_stall)draw(a, DISK_STALL_COUNT));
    run_ticks(&a->run, 5000, 30000);
    stalled_disk_end(s, node);
}

static void finish(struct application *a)
{
    struct sim *s = a->run.sim;
    const uint64_t last_write_ms = a->client.now_ms;
    a->traffic = TRAFFIC_READS;
    sim_run_ms(s, WORKLOAD_TTL_MS_MAX + FINAL_MS);
    a->traffic = TRAFFIC_NONE;
    run_converge(&a->run, "the applications have stopped");
    poll_client(a);
    for (uint32_t node = 0; node < s->options.nodes; node++) {
        if (a->client.nodes[node].synced_ms <= last_write_ms)
            oracle_fail(s, node, "BARRIER", "no read barrier completes in a healthy cluster");
    }
    workloads_finish(a->workloads);
    sim_run_ms(s, FINAL_MS);
    workloads_expect_no_keys(a->workloads);
    cluster_expect_memory_freed(s);
}

/* In some runs, --forget-after-ms removes the node that is away. That must change nothing for the clients. */
static void draw_removal(struct sim_options *options)
{
    struct random random;
    random_init(&random, options->seed * 32452843 + 11);
    if (options->grace_ms == 0 || random_below(&random, 3) > 0) return;
    options->forget_after_ms = 1 + (uint32_t)random_below(&random, 5000);
    options->retention_ms = REMOVAL_RETENTION_MS;
}

void application_run(uint64_t seed, workload_set kinds, struct tally *tally)
{
    struct application a = { .run = { .options = { .seed = seed, .tally = tally }, .faults_stopped = true } };
    random_init(&a.run.random, seed * 15485863 + 5);
    cluster_draw(&a.run, draw(&a, 2) == 0 ? 3 : 2 + draw(&a, CLIENT_NODES_MAX - 1), &a.client);
    cluster_draw_faults(&a.run, fault_keeps_writes);
    struct sim *s = a.run.sim;
    draw_removal(&s->options);
    if (kinds & WORKLOADS_STALLED_DISKS) s->options.segment_bytes = STALLED_DISK_SEGMENT_BYTES;
    a.workloads = workloads_new(&a.client, kinds, random_u64(&a.run.random));
    sim_plan(s, planned, &a);
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
    sim_plan_at(s, TICK_MS, PLAN_TICK, 0);
    run_ticks(&a.run, 1000, 10000);
    for (uint32_t rounds = 1 + draw(&a, 3); rounds > 0; rounds--) {
        short_stalls(&a);
        forces_begin(&a.run);
        if (kinds & WORKLOADS_CRASH_LOOPS)
            crash_loop(&a);
        else if (kinds & WORKLOADS_BAD_LINKS)
            fail_link(&a);
        else if (kinds & WORKLOADS_STALLED_DISKS)
            stall_disk(&a);
        else
            (draw(&a, 2) == 0 ? outage : random_faults)(&a);
        run_heal(&a.run);
        run_ticks(&a.run, 0, 3000);
        forces_end();
        run_ticks(&a.run, 3000, 12000);
        for (uint32_t node = 0; node < s->options.nodes; node++) oracle_audit(s, node);
    }
    finish(&a);
    workloads_free(a.workloads);
    sim_free(s);
}
