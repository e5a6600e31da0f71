/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/long_outage.h"

#include "node/context.h"
#include "sim/application/cluster.h"
#include "sim/budgets/footprint.h"
#include "sim/budgets/paid_traffic.h"
#include "sim/ledger/consumer.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"
#include "sim/world/world.h"

#include <stdio.h>

#define HOME_NODES 3u /* the first region; a further node is in the second */
#define ROUND_MS 2000u
#define PERIOD_ROUNDS 8u
#define GRACE_MS 3000u
#define RECONNECT_MS 6000u
#define RETURN_MS 30000u
#define ID_WINDOW_MS 5000u
#define ID_MEMORY_BYTES (256u << 10)
#define EVENT_METERS 600u
#define EVENT_ROUNDS 20u
#define SPARE_BYTES (320u << 10) /* mostly for the pending writes of the largest commit, which a node keeps */

enum restart { RESTART_NONE, RESTART_SAME_ID, RESTART_NEW_ID, RESTART_KINDS };

struct outage_run {
    struct sim *sim;
    struct paid_traffic traffic;
    uint32_t absent;
    enum restart restart;
    uint64_t skipped_ms;
    uint64_t id_memory;
    uint64_t max_memory; /* 0: no limit */
    uint32_t events, refused_events;
};

/* --- The cluster --- */

static void start_node(struct outage_run *r, uint32_t node)
{
    struct member_usage usage = { .version = "0.8.0" };
    memcpy(&usage.settings[SHARED_METER_MINUTES], paid_meter_retention.ms, sizeof paid_meter_retention.ms);
    sim_start(r->sim, node);
    struct node *n = sim_node(r->sim, node);
    keyspace_limit_ids(node_keyspace(n), ID_WINDOW_MS, r->id_memory);
    keyspace_limit_bytes(node_keyspace(n), r->max_memory);
    node_report_usage(n, &usage);
}

/* The ids of steps in one region must level off by themselves. Others may grow until they reach their limit. */
static struct outage_run start_cluster(uint64_t seed, bool has_events, struct tally *tally)
{
    struct random random;
    random_init(&random, seed * 15485863 + 11);
    struct outage_run r = { .restart = (enum restart)random_below(&random, RESTART_KINDS) };
    const uint32_t nodes = HOME_NODES + (uint32_t)random_below(&random, 2);
    r.id_memory = has_events || nodes > HOME_NODES ? ID_MEMORY_BYTES : ID_MEMORY_DEFAULT;
    r.absent = (uint32_t)random_below(&random, nodes);
    r.sim = r.traffic.sim = sim_new(&(struct sim_options){ .seed = seed,
                                                           .nodes = nodes,
                                                           .seeds = 3,
                                                           .unchecked = true,
                                                           .has_gc = true,
                                                           .grace_ms = GRACE_MS,
                                                           .retention_ms = 1000,
                                                           .backoff_ms_max = 1000 });
    r.sim->tally = tally;
    if (nodes > HOME_NODES) sim_put_in_west(r.sim, HOME_NODES);
    for (uint32_t node = 0; node < nodes; node++) start_node(&r, node);
    sim_run_ms(r.sim, FOUNDED_MS);
    return r;
}

static void add_customers(struct outage_run *r)
{
    paid_traffic_add_customer(&r->traffic, 0, HOME_NODES);
    paid_traffic_add_customer(&r->traffic, 0, HOME_NODES);
    if (r->sim->options.nodes > HOME_NODES) paid_traffic_add_customer(&r->traffic, HOME_NODES, 1);
}

static struct outage_run begin_run(uint64_t seed, bool has_events, struct tally *tally)
{
    struct outage_run r = start_cluster(seed, has_events, tally);
    add_customers(&r);
    return r;
}

/* Advances all clocks at once, since simulating the heartbeats of weeks would take too long. */
static void skip_time(struct outage_run *r, uint64_t ms)
{
    r->skipped_ms += ms;
    for (uint32_t node = 0; node < r->sim->options.nodes; node++) {
        sim_clock_jump(r->sim, node, ms);
        sim_wall_offset(r->sim, node, (int64_t)r->skipped_ms);
    }
    sim_run_ms(r->sim, RECONNECT_MS);
}

static void begin_outage(struct outage_run *r)
{
    paid_traffic_send(&r->traffic);
    (sim_random(r->sim, 1) == 0 ? sim_kill : sim_power_cut)(r->sim, r->absent);
    sim_run_ms(r->sim, RECONNECT_MS);
    paid_traffic_add_customer(&r->traffic, 0, HOME_NODES);
}

/* The running node with the lowest name. */
static uint32_t sweeper_of(const struct outage_run *r)
{
    return r->absent == 0;
}

static struct id128 replica_of(struct sim *s, uint32_t node)
{
    const struct node *n = sim_node(s, node);
    return *replicas_id(n->replicas, n->own);
}

/* A node that restarts and writes often enough takes a new replica ID. */
static void restart_sweeper(struct outage_run *r)
{
    if (r->restart == RESTART_NONE) return;
    const uint32_t node = sweeper_of(r);
    const struct id128 first = replica_of(r->sim, node);
    for (uint32_t restarts = 0;; restarts++) {
        scenario_expect(r->sim, restarts <= 2 * INCARNATIONS_MAX, "the node takes a new replica ID");
        sim_kill(r->sim, node);
        start_node(r, node);
        sim_run_ms(r->sim, RECONNECT_MS);
        paid_traffic_send(&r->traffic);
        const struct id128 current = replica_of(r->sim, node);
        if (r->restart == RESTART_SAME_ID || !id128_equal(&first, &current)) return;
    }
}

static void end_outage(struct outage_run *r)
{
    start_node(r, r->absent);
    sim_run_ms(r->sim, RETURN_MS);
    for (uint32_t hour = 0; hour < 3; hour++) {
        paid_traffic_send(&r->traffic);
        skip_time(r, HOUR_MS);
    }
    paid_traffic_check_totals(&r->traffic);
}

static void end_run(struct outage_run *r)
{
    end_outage(r);
    sim_free(r->sim);
}

/* --- Memory levels off --- */

static struct footprint run_period(struct outage_run *r, uint64_t skip_ms)
{
    struct footprint footprint = { 0 };
    for (uint32_t round = 0; round < PERIOD_ROUNDS; round++) {
        if (skip_ms > 0) skip_time(r, skip_ms);
        paid_traffic_send(&r->traffic);
        footprint_sample(&footprint, r->sim);
        sim_run_ms(r->sim, ROUND_MS);
    }
    return footprint;
}

/* Skips that much time before each round. Buckets may grow only if their retention is longer than that. */
static void expect_level(struct outage_run *r, uint64_t skip_ms)
{
    uint32_t may_grow = 0;
    for (enum resolution i = 0; i < RESOLUTIONS; i++) may_grow |= (uint32_t)(paid_meter_retention.ms[i] > skip_ms) << i;
    (void)run_period(r, skip_ms);
    const struct footprint earlier = run_period(r, skip_ms), later = run_period(r, skip_ms);
    footprint_expect_level(r->sim, &earlier, &later, may_grow);
}

void scenario_long_outage(uint64_t seed, struct tally *tally)
{
    struct outage_run r = begin_run(seed, false, tally);
    expect_level(&r, 0);
    begin_outage(&r);
    expect_level(&r, 0);
    restart_sweeper(&r);
    expect_level(&r, DAY_MS);
    end_run(&r);
}

/* --- The ledger --- */

/* A region that is down may have rows that no other node has. */
static void check_ledger(struct outage_run *r, struct consumer *consumer)
{
    sim_run_ms(r->sim, ROUND_MS); /* the other region's rows arrive */
    REQUIRE(consumer_conclude(consumer, UINT32_MAX));
    if (r->absent < HOME_NODES || sim_is_up(r->sim, r->absent))
        step_counts_check(r->traffic.counts, &consumer->store, 0, PAID_CUSTOMERS_MAX);
}

void scenario_ledger_in_long_outage(uint64_t seed, struct tally *tally)
{
    struct outage_run r = start_cluster(seed, false, tally);
    struct step_counts counts = { 0 };
    struct consumer *consumer = consumer_new(r.sim, (1u << HOME_NODES) - 1, 0);
    r.traffic.counts = &counts;
    consumer_start(consumer);
    sim_run_ms(r.sim, ROUND_MS); /* the other region gets the settings */
    add_customers(&r);
    (void)run_period(&r, 0);
    begin_outage(&r);
    (void)run_period(&r, 0);
    check_ledger(&r, consumer);
    /* The rows from the start of an outage stay until it ends, and so do a few from a later restart. */
    const uint32_t kept = consumer_count_kept(consumer), rows = consumer_count_rows(consumer);
    consumer_resume(consumer);
    restart_sweeper(&r);
    (void)run_period(&r, DAY_MS);
    check_ledger(&r, consumer);
    consumer_expect_freed(consumer, kept + (consumer_count_rows(consumer) - rows) / 2);
    consumer_resume(consumer);
    end_outage(&r);
    check_ledger(&r, consumer);
    consumer_expect_freed(consumer, 0);
    sim_free(r.sim);
    consumer_free(consumer);
    step_counts_release(&counts);
}

/* --- Events outside steps --- */

/* The node may refuse these, since it cannot drop their ids. Each meter gets only one in an hour, because
 * neighbouring buckets would be packed into too little memory to reach the limit. */
static void record_events(struct outage_run *r)
{
    const uint32_t node = sweeper_of(r);
    struct keyspace *k = node_keyspace(sim_node(r->sim, node));
    while (!sim_admits_others(r->sim, node)) sim_run_ms(r->sim, 1);
    sim_tick_clock(r->sim, node);
    for (uint32_t i = 0; i < EVENT_METERS; i++) {
        char name[16];
        snprintf(name, sizeof name, "events%u", i);
        const uint64_t at_ms = keyspace_clock_ms(k) - i % 60 * MINUTE_MS;
        const struct key_ref key = { .name = bytes_of_text(name), .hash = keyspace_hash_key(k, bytes_of_text(name)) };
        const struct meter_event event = { DECIMAL_ONE, at_ms, .has_id = true, .id.low = ++r->events };
        const enum err err = keyspace_meter_record(k, &key, &paid_meter_retention, &event, &(struct recorded){ 0 });
        scenario_expect(r->sim, err == ERR_OK || err == ERR_IDS_FULL, "only its id can make an event fail");
        r->refused_events += err != ERR_OK;
    }
    sim_event(r->sim, node, &(struct event){ .kind = EVENT_DIRTY });
}

static struct footprint run_with_events(struct outage_run *r, uint32_t rounds)
{
    struct footprint footprint = { 0 };
    for (uint32_t round = 0; round < rounds; round++) {
        record_events(r);
        paid_traffic_send(&r->traffic);
        sim_run_ms(r->sim, ROUND_MS);
        footprint_sample(&footprint, r->sim);
        skip_time(r, HOUR_MS);
    }
    return footprint;
}

void scenario_long_outage_with_events(uint64_t seed, struct tally *tally)
{
    struct outage_run r = begin_run(seed, true, tally);
    r.restart = RESTART_SAME_ID;
    r.max_memory = run_with_events(&r, 6).peaks[GAUGE_KEY_BYTES] + SPARE_BYTES;
    for (uint32_t node = 0; node < r.sim->options.nodes; node++)
        keyspace_limit_bytes(node_keyspace(sim_node(r.sim, node)), r.max_memory);
    begin_outage(&r);
    const struct footprint outage = run_with_events(&r, EVENT_ROUNDS);
    scenario_expect(r.sim, outage.peaks[GAUGE_KEY_BYTES] > r.max_memory, "void buckets exceed the memory limit");
    scenario_expect(r.sim, r.refused_events > 0, "the ids of events are bounded");
    restart_sweeper(&r);
    (void)run_with_events(&r, 2);
    end_run(&r);
}

/* The ids that wait for a forgotten member keep their void buckets too, but must give way to new events. */
void scenario_events_after_removal(uint64_t seed, struct tally *tally)
{
    struct outage_run r = begin_run(seed, true, tally);
    r.id_memory = ID_MEMORY_DEFAULT;
    for (uint32_t node = 0; node < r.sim->options.nodes; node++)
        keyspace_limit_ids(node_keyspace(sim_node(r.sim, node)), ID_WINDOW_MS, r.id_memory);
    r.max_memory = run_with_events(&r, 6).peaks[GAUGE_KEY_BYTES] + SPARE_BYTES;
    for (uint32_t node = 0; node < r.sim->options.nodes; node++)
        keyspace_limit_bytes(node_keyspace(sim_node(r.sim, node)), r.max_memory);
    begin_outage(&r);
    sim_override_vote(r.sim, sweeper_of(&r), sim_machine(r.sim, r.absent)->name);
    sim_run_ms(r.sim, RECONNECT_MS);
    const struct footprint after = run_with_events(&r, EVENT_ROUNDS);
    scenario_expect(r.sim, after.peaks[GAUGE_KEY_BYTES] < r.max_memory + SPARE_BYTES / 2,
                    "void buckets leave the reserve to new events");
    scenario_expect(r.sim, r.refused_events == 0, "a forgotten member stops no event");
    sim_free(r.sim);
}
