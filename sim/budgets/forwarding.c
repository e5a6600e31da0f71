/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/forwarding.h"

#include "node/context.h"
#include "node/replication/divergence.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/strict/availability.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#define SYNC_MS 12u /* long enough to tell one from two, beside the network */
#define SLOW_SYNC_MS_MIN 80u
#define SLOW_WRITE_MS 10u
#define SLOW_LINK_MS 20u
#define SPARSE_THINK_MS 120u /* so that a turn mostly has no successor */
#define SETTLING_MS 1000u
#define MEASURED_MS 1500u
#define RECOVERY_MS 90000u /* a node that has used up its replica IDs waits for a minute */
#define FAULTS_MIN 6u
#define FAULTS_MAX 200u
#define LOST_RESULTS_MAX 20u
#define STREAM_MS 4u /* a third of a turn */
#define RECALLING_MS 2500u

struct forwarding {
    struct availability cluster; /* first, for `measure` */
    struct budget_habits *habits;
    struct latency {
        uint64_t replies, total_ms;
    } latencies[STRICT_NODES_MAX];
};

static void start(struct forwarding *f, struct sim_options options, struct tally *tally)
{
    if (options.nodes == 0) options.nodes = options.seed % 3 == 0 ? 5 : 3;
    options.unchecked = options.has_gc = true;
    options.seeds = 2;
    options.backoff_ms_max = 1000;
    struct sim *s = sim_new(&options);
    s->tally = tally;
    availability_begin(&f->cluster, s, &s->random);
    f->cluster.clients.source = REQUESTS_SCRIPTED;
    f->cluster.clients.script_ms_max = f->cluster.local_one_in = 0;
    f->habits = availability_add_budgets(&f->cluster);
}

/* `nodes` has a bit for each. */
static uint64_t count(const struct sim *s, uint32_t nodes, enum stats_item item)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (nodes >> i & 1) sum += stats_get(&sim_machine(s, i)->stats, item);
    }
    return sum;
}

static uint64_t count_turns(const struct sim *s, uint32_t nodes)
{
    return count(s, nodes, STAT_strict_turns);
}

/* Serves until several more forwarded steps have been acknowledged, and returns the node with the most turns. */
static uint32_t await_runner(struct availability *a)
{
    struct sim *s = a->sim;
    const uint64_t wanted = s->tally->checks[CHECK_FORWARDED] + 40, deadline_ms = s->now_ms + RECOVERY_MS;
    uint64_t turns[STRICT_NODES_MAX] = { 0 };
    uint32_t runner = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) turns[i] = count_turns(s, 1u << i);
    while (s->tally->checks[CHECK_FORWARDED] < wanted) {
        scenario_expect(s, s->now_ms < deadline_ms, "the nodes forward steps");
        availability_serve(a, 1);
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        turns[i] = count_turns(s, 1u << i) - turns[i];
        if (turns[i] > turns[runner]) runner = i;
    }
    return runner;
}

static uint32_t draw_other(struct sim *s, uint32_t node)
{
    return (node + 1 + sim_random(s, s->options.nodes - 2)) % s->options.nodes;
}

static void delay(struct sim *s, uint32_t from, uint32_t to, uint32_t by_ms, uint32_t for_ms)
{
    struct path *path = network_path(s, from, to);
    path->slow_ms = by_ms;
    path->slow_until_ms = s->now_ms + for_ms;
}

/* --- Costs --- */

static void measure(struct strict_clients *c, uint32_t node, uint64_t sent_ms, const enum strict_reply *reply)
{
    struct latency *latency = &((struct forwarding *)c)->latencies[node];
    if (!reply) return;
    scenario_expect(c->sim, *reply == REPLY_ACKNOWLEDGED, "no step fails");
    latency->replies++;
    latency->total_ms += c->sim->now_ms - sent_ms;
}

/* The journal stays in one segment, since a runner declines steps while it starts the next. With `nodes` 0, the seed
 * decides their number. */
static void start_measured(struct forwarding *f, uint64_t seed, uint32_t nodes, struct tally *tally)
{
    const struct sim_options options = { .seed = seed,
                                         .nodes = nodes,
                                         .latency_ms_max = 1,
                                         .sync_ms_max = 1,
                                         .segment_bytes = 4u << 20,
                                         .sends_soon = true };
    start(f, options, tally);
    *f->habits = (struct budget_habits){ .think_ms_max = SYNC_MS, .only_charges = true };
    f->cluster.clients.observe = measure;
}

static void expect_latency(struct forwarding *f, uint32_t nodes, uint32_t mean_ms_max, const char *what)
{
    struct sim *s = f->cluster.sim;
    memset(f->latencies, 0, sizeof f->latencies);
    availability_serve(&f->cluster, MEASURED_MS);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        const struct latency *l = &f->latencies[i];
        sim_trace(s, i, "latency: replies, mean", l->replies, l->total_ms / greater(l->replies, 1));
        if (nodes >> i & 1) scenario_expect(s, l->total_ms < l->replies * mean_ms_max, what);
    }
}

/* Returns the runner. It is never idle, so the number of its turns tells how many syncs each has waited for. */
static uint32_t expect_one_runner(struct forwarding *f)
{
    struct sim *s = f->cluster.sim;
    availability_serve(&f->cluster, SETTLING_MS);
    const uint32_t runner = await_runner(&f->cluster);
    const uint64_t own = count_turns(s, 1u << runner), others = count_turns(s, ~(1u << runner));
    expect_latency(f, ~f->cluster.clients.idle_nodes, SYNC_MS * 5 / 2, "a step waits for the current turn and its own");
    scenario_expect(s, count_turns(s, ~(1u << runner)) == others, "busy nodes settle on one runner");
    scenario_expect(s, count_turns(s, 1u << runner) - own > MEASURED_MS / (SYNC_MS * 3 / 2), "a turn takes one sync");
    return runner;
}

static void run_busy_nodes(uint64_t seed, struct tally *tally)
{
    struct forwarding f = { 0 };
    start_measured(&f, seed, 0, tally);
    struct sim *s = f.cluster.sim;
    const uint32_t nodes = s->options.nodes;
    for (uint32_t i = 0; i < nodes; i++) sim_slow_disk(s, i, SYNC_MS);
    const uint32_t runner = expect_one_runner(&f);
    for (uint32_t i = 1; i <= nodes / 2; i++) sim_slow_disk(s, (runner + i) % nodes, SLOW_SYNC_MS_MIN);
    scenario_expect(s, expect_one_runner(&f) == runner, "the runner goes on when each turn needs its own disk");
    for (uint32_t i = 0; i < nodes; i++) sim_slow_disk(s, i, SYNC_MS);
    f.cluster.clients.idle_nodes = 1u << runner;
    scenario_expect(s, expect_one_runner(&f) != runner, "a node without clients stops running steps");
    availability_finish(&f.cluster);
}

static void run_slow_disk(uint64_t seed, struct tally *tally, bool is_runner)
{
    struct forwarding f = { 0 };
    start_measured(&f, seed, 0, tally);
    struct sim *s = f.cluster.sim;
    /* With jitter, an origin's permit may miss three turns in a row, and the runner declines it (runner.h). */
    s->options.latency_ms_min = s->options.latency_ms_max;
    f.habits->mark_one_in = 2 * sim_random(s, 1);
    const uint32_t runner = await_runner(&f.cluster), node = is_runner ? runner : draw_other(s, runner);
    if (!is_runner && sim_random(s, 1) == 0) f.habits->think_ms_max = SPARSE_THINK_MS;
    sim_slow_disk(s, node, SLOW_SYNC_MS_MIN << sim_random(s, 2));
    expect_latency(&f, is_runner ? ~(1u << node) : UINT32_MAX, SLOW_SYNC_MS_MIN / 8,
                   "a slow disk delays no forwarded step");
    availability_finish(&f.cluster);
}

static void run_slow_writes(uint64_t seed, struct tally *tally)
{
    struct forwarding f = { 0 };
    start_measured(&f, seed, 0, tally);
    struct sim *s = f.cluster.sim;
    const uint32_t runner = await_runner(&f.cluster);
    sim_machine(s, runner)->extra_write_ms = SLOW_WRITE_MS;
    availability_serve(&f.cluster, SETTLING_MS);
    const uint64_t served = count(s, 1u << runner, STAT_steps_served);
    availability_serve(&f.cluster, MEASURED_MS);
    scenario_expect(s, count(s, 1u << runner, STAT_steps_served) == served,
                    "a node that writes slowly runs no peer's steps");
    availability_finish(&f.cluster);
}

static void run_slow_link(uint64_t seed, struct tally *tally)
{
    struct forwarding f = { 0 };
    start_measured(&f, seed, 0, tally);
    struct sim *s = f.cluster.sim;
    f.cluster.clients.idle_nodes = ~3u;
    (void)await_runner(&f.cluster);
    delay(s, 0, 1, SLOW_LINK_MS, UINT32_MAX);
    availability_serve(&f.cluster, 2 * SETTLING_MS);
    const uint64_t recalled = count(s, UINT32_MAX, STAT_steps_recalled),
                   served = count(s, UINT32_MAX, STAT_steps_served);
    availability_serve(&f.cluster, MEASURED_MS);
    scenario_expect(
        s, count(s, UINT32_MAX, STAT_steps_recalled) == recalled && count(s, UINT32_MAX, STAT_steps_served) == served,
        "no step is forwarded over a slow link");
    availability_finish(&f.cluster);
}

/* A probe then precedes each turn, and ends before the distant origin can renew its permit. */
static void run_with_member_down(uint64_t seed, struct tally *tally)
{
    struct forwarding f = { 0 };
    start_measured(&f, seed, 5, tally);
    struct sim *s = f.cluster.sim;
    const uint32_t origin = 3;
    for (uint32_t i = 0; i < origin; i++) delay(s, origin, i, SLOW_LINK_MS / 2, UINT32_MAX);
    sim_kill(s, origin + 1);
    sim_run_ms(s, 2 * SETTLING_MS);
    f.cluster.clients.idle_nodes = ~(1u | 1u << origin);
    f.habits->think_ms_max = SPARSE_THINK_MS;
    availability_serve(&f.cluster, 4 * MEASURED_MS);
    scenario_expect(s, count(s, 1u << origin, STAT_steps_forwarded) > 4 * count(s, 1u << origin, STAT_steps_recalled),
                    "a distant node forwards steps while a member is down");
    availability_finish(&f.cluster);
}

void scenario_forwarding_costs(uint64_t seed, struct tally *tally)
{
    run_busy_nodes(seed, tally);
    run_slow_disk(seed, tally, true);
    run_slow_disk(seed, tally, false);
    run_slow_writes(seed, tally);
    run_slow_link(seed, tally);
    run_with_member_down(seed, tally);
}

/* The runner's own clients are left out: only a session of the Redis protocol books their next turn early. */
static void expect_shared_turns(struct forwarding *f, uint32_t runner, const char *what)
{
    struct sim *s = f->cluster.sim;
    const uint32_t origins = ~(1u << runner);
    availability_serve(&f->cluster, SETTLING_MS / 4);
    const uint64_t turns = count_turns(s, origins), recalled = count(s, origins, STAT_steps_recalled);
    expect_latency(f, origins, SYNC_MS * 5 / 2, what);
    scenario_expect(s, count_turns(s, origins) == turns && count(s, origins, STAT_steps_recalled) == recalled, what);
    for (uint32_t i = 0; i < s->options.nodes; i++)
        scenario_expect(s, i == runner || f->latencies[i].replies > 2 * MEASURED_MS / STREAM_MS * 9 / 10, what);
}

void scenario_pipeline_costs(uint64_t seed, struct tally *tally)
{
    struct forwarding f = { 0 };
    start_measured(&f, seed, 3, tally);
    struct sim *s = f.cluster.sim;
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_slow_disk(s, i, SYNC_MS);
    availability_serve(&f.cluster, SETTLING_MS);
    const uint32_t runner = await_runner(&f.cluster);
    f.habits->pipeline_one_in = 1;
    f.habits->stream_ms = STREAM_MS;
    expect_shared_turns(&f, runner, "streamed steps share the runner's turns");
    f.habits->reading_nodes = 1u << draw_other(s, runner);
    expect_shared_turns(&f, runner, "streamed reads share the runner's turns");
    availability_finish(&f.cluster);
}

/* --- Faults --- */

static void delay_link(struct availability *a, uint32_t node, uint32_t ms)
{
    delay(a->sim, node, draw_other(a->sim, node), ms, ms);
    availability_serve(a, ms);
}

/* The origin has answered by the time that its copies arrive. */
static void delay_origin(struct availability *a, uint32_t origin, uint32_t ms)
{
    for (uint32_t peer = 0; peer < a->sim->options.nodes; peer++) {
        if (peer != origin) delay(a->sim, origin, peer, ms, ms);
    }
    availability_serve(a, ms);
}

static void deafen(struct availability *a, uint32_t node, uint32_t ms)
{
    for (uint32_t peer = 0; peer < a->sim->options.nodes; peer++) {
        if (peer != node) sim_partition_one_way(a->sim, peer, node);
    }
    availability_serve(a, ms);
    sim_heal_all(a->sim);
}

static void break_links(struct availability *a, uint32_t node, uint32_t ms)
{
    for (uint32_t peer = 0; peer < a->sim->options.nodes; peer++) {
        if (peer != node) sim_break_links(a->sim, node, peer);
    }
    availability_serve(a, ms / 8);
}

static void freeze(struct availability *a, uint32_t node, uint32_t ms)
{
    sim_pause(a->sim, node);
    availability_serve(a, ms);
    sim_resume(a->sim, node);
}

static void rotate_replica(struct availability *a, uint32_t node, uint32_t ms)
{
    divergence_rotate(sim_node(a->sim, node));
    availability_serve(a, ms / 8);
}

/* The others go on without that node at first. */
static void cut_all_power(struct availability *a, uint32_t node, uint32_t ms)
{
    struct sim *s = a->sim;
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_power_cut(s, i);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i != node) sim_start(s, i);
    }
    availability_serve(a, ms);
    sim_start(s, node);
}

static void await_copy(struct availability *a)
{
    const uint64_t served = count(a->sim, UINT32_MAX, STAT_steps_served);
    for (uint32_t i = 0; i < WAIT_MS_MAX && count(a->sim, UINT32_MAX, STAT_steps_served) == served; i++)
        availability_serve(a, 1);
}

/* It comes just after a forwarded step has run, or has been acknowledged. */
static void inject_fault(struct availability *a)
{
    static void (*const faults[])(struct availability *, uint32_t node, uint32_t ms) = {
        delay_link, delay_origin, deafen, break_links, freeze, rotate_replica, cut_all_power,
    };
    struct sim *s = a->sim;
    const uint32_t kind = sim_random(s, sizeof faults / sizeof *faults - 1), ms = 50 + sim_random(s, 1500);
    const uint32_t runner = await_runner(a), node = sim_random(s, 1) == 0 ? runner : draw_other(s, runner);
    if (faults[kind] != cut_all_power && sim_random(s, 3) > 0) await_copy(a);
    sim_trace(s, node, "fault: kind, length", kind, ms);
    faults[kind](a, node, ms);
}

/* The origins wait for so long that they hear of the failure. */
static void fail_turn(struct forwarding *f)
{
    f->habits->recall_delay_ms = WAIT_MS_MAX;
    const uint32_t runner = await_runner(&f->cluster);
    await_copy(&f->cluster);
    deafen(&f->cluster, runner, WAIT_MS_MAX);
}

static void await_open_step(struct availability *a, uint32_t origin)
{
    const struct forward_gate *gate = &node_strict_gate(sim_node(a->sim, origin))->forwarding;
    for (uint32_t i = 0; i < WAIT_MS_MAX && atomic_load(&gate->submitted) == atomic_load(&gate->ended); i++)
        availability_serve(a, 1);
}

/* Copies that an origin has recalled and answered arrive together with the permit for its next step. */
static void hold_copies(struct forwarding *f)
{
    struct availability *a = &f->cluster;
    f->habits->recall_delay_ms = 0;
    const uint32_t runner = await_runner(a), origin = draw_other(a->sim, runner);
    for (uint32_t peer = 0; peer < a->sim->options.nodes; peer++) {
        if (peer != origin) sim_partition_one_way(a->sim, origin, peer);
    }
    availability_serve(a, WAIT_MS_MAX);
    await_open_step(a, origin);
    sim_heal_all(a->sim);
}

/* An origin loses its majority while it waits for the result of a forwarded step. */
static void lose_result(struct forwarding *f, const struct tally *before)
{
    struct availability *a = &f->cluster;
    f->habits->recall_delay_ms = 0;
    for (uint32_t i = 0; a->sim->tally->checks[CHECK_FORWARD_REFUSED] == before->checks[CHECK_FORWARD_REFUSED]; i++) {
        scenario_expect(a->sim, i < LOST_RESULTS_MAX, "a step that may have run gets UNCONFIRMED");
        const uint32_t origin = draw_other(a->sim, await_runner(a));
        await_open_step(a, origin);
        deafen(a, origin, WAIT_MS_MAX);
    }
}

static bool has_all_outcomes(const struct tally *now, const struct tally *before)
{
    return now->checks[CHECK_FORWARD_RETURNED] > before->checks[CHECK_FORWARD_RETURNED] &&
           now->checks[CHECK_FORWARD_RECALLED] > before->checks[CHECK_FORWARD_RECALLED];
}

static void run_faults(uint64_t seed, struct tally *tally, bool has_ledger)
{
    const struct tally before = *tally;
    struct forwarding f = { 0 };
    start(&f, (struct sim_options){ .seed = seed, .async = seed % 4 == 0, .relays = seed % 5 == 0, .sync_ms_max = 8 },
          tally);
    struct availability *a = &f.cluster;
    if (has_ledger) budget_clients_add_consumer(a->budgets, UINT32_MAX);
    a->clients.observe = NULL;
    f.habits->mark_one_in = 2u << sim_random(a->sim, 3);
    f.habits->return_one_in = 32;
    f.habits->full_one_in = 4;
    f.habits->pipeline_one_in = 2u << sim_random(a->sim, 2);
    hold_copies(&f);
    delay_origin(a, draw_other(a->sim, await_runner(a)), WAIT_MS_MAX);
    fail_turn(&f);
    lose_result(&f, &before);
    for (uint32_t i = 0; i < FAULTS_MIN || !has_all_outcomes(tally, &before); i++) {
        scenario_expect(a->sim, i < FAULTS_MAX, "steps are returned and recalled");
        f.habits->recall_delay_ms = sim_random(a->sim, 1) == 0 ? WAIT_MS_MAX : 0;
        if (i < FAULTS_MIN)
            inject_fault(a);
        else
            hold_copies(&f);
    }
    (void)await_runner(a);
    availability_finish(a);
}

void scenario_forwarding_faults(uint64_t seed, struct tally *tally)
{
    run_faults(seed, tally, false);
}

void scenario_ledger_with_forwarding(uint64_t seed, struct tally *tally)
{
    run_faults(seed, tally, true);
}

/* An origin would avoid its runner after each recall, so that few of its steps would meet one. Here it mostly forgets
 * that, and sometimes avoids one without a cause, so that it changes runners within a pipeline. */
static void serve_with_short_memory(struct availability *a, uint32_t ms)
{
    struct sim *s = a->sim;
    for (uint32_t i = 0; i < ms; i++) {
        struct node *n = sim_node(s, sim_random(s, s->options.nodes - 1));
        FOR_EACH_PEER (n, l) {
            const uint32_t dice = sim_random(s, 63);
            if (dice < 16) l->origin.avoid_until_ms = dice == 0 ? UINT64_MAX : 0;
        }
        availability_serve(a, 1);
    }
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        FOR_EACH_PEER (sim_node(s, i), l) l->origin.avoid_until_ms = 0;
    }
}

void scenario_recalled_pipelines(uint64_t seed, struct tally *tally)
{
    struct forwarding f = { 0 };
    start(&f, (struct sim_options){ .seed = seed, .latency_ms_max = 1 + seed % 4, .sync_ms_max = 8 }, tally);
    struct availability *a = &f.cluster;
    a->clients.observe = NULL;
    f.habits->think_ms_max = 8;
    f.habits->pipeline_one_in = 1;
    f.habits->return_one_in = 64;
    f.habits->recall_one_in = 1u << sim_random(a->sim, 2);
    serve_with_short_memory(a, RECALLING_MS);
    f.habits->recall_one_in = 0;
    fail_turn(&f);
    (void)await_runner(a);
    availability_finish(a);
}

/* --- Results that come with the proposal --- */

#define HELD_VOTES_MS 90u /* an origin recalls its steps a little later */
#define EARLY_ROUNDS 9u

/* A turn whose runner hears no vote, and for which only the origin has a fast disk. */
struct held_turn {
    uint32_t runner, origin, other;
    struct id128 replica; /* the runner's */
    uint64_t seq;         /* of the turn's last write */
};

static void count_reply(struct strict_clients *c, uint32_t node, uint64_t sent_ms, const enum strict_reply *reply)
{
    (void)sent_ms;
    ((struct forwarding *)c)->latencies[node].replies += reply && *reply == REPLY_ACKNOWLEDGED;
}

static bool holds_turn(struct sim *s, uint32_t node, const struct held_turn *turn)
{
    const struct replicas *replicas = sim_node(s, node)->replicas;
    const uint32_t replica = replicas_find(replicas, &turn->replica);
    return replica != REPLICA_NONE && replicas_version(replicas, replica)->known >= turn->seq;
}

/* Returns whether the origin has replied by itself. One of the two disks is slower, so that the other's vote comes
 * first. */
static bool hold_turn(struct forwarding *f, struct held_turn *turn)
{
    struct availability *a = &f->cluster;
    struct sim *s = a->sim;
    a->clients.idle_nodes = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_slow_disk(s, i, 0);
    turn->runner = await_runner(a);
    turn->origin = draw_other(s, turn->runner);
    a->clients.idle_nodes = ~(1u << turn->runner | 1u << turn->origin);
    availability_serve(a, HELD_VOTES_MS);
    await_copy(a);
    for (uint32_t i = 0; i < s->options.nodes; i++) {
        if (i == turn->runner || i == turn->origin) continue;
        sim_slow_disk(s, i, 2 * HELD_VOTES_MS);
        turn->other = i;
    }
    sim_slow_disk(s, sim_random(s, 1) == 0 ? turn->runner : turn->origin, SYNC_MS);
    delay(s, turn->origin, turn->runner, HELD_VOTES_MS, HELD_VOTES_MS);
    const struct node *runner = sim_node(s, turn->runner);
    turn->replica = *replicas_id(runner->replicas, runner->own);
    for (uint32_t ms = 0; ms < HELD_VOTES_MS / 2; ms++) {
        const uint64_t replies = f->latencies[turn->origin].replies;
        availability_serve(a, 1);
        turn->seq = runner->own_seq + runner->commits.proposed;
        const bool has_replied = f->latencies[turn->origin].replies > replies;
        if (has_replied && runner->commits.proposed > 0 && holds_turn(s, turn->origin, turn)) return true;
    }
    return false;
}

/* `frozen_ms`: the runner stays paused for that long after the read is sent. */
static void expect_visible(struct availability *a, const struct held_turn *turn, uint32_t node, enum consistency level,
                           uint32_t frozen_ms)
{
    struct sim *s = a->sim;
    struct sim_session session = { 0 };
    sim_session_open(&session, s, node);
    (void)sim_session_send(&session, (struct request_profile){ .level = level, .use = USES_ALL_VALUES });
    for (uint32_t ms = 0; sim_session_poll(&session) == ADMIT_WAIT; ms++) {
        scenario_expect(s, ms < RECOVERY_MS, "a read of a lower level is admitted");
        if (frozen_ms > 0 && ms == frozen_ms) sim_resume(s, turn->runner);
        availability_serve(a, 1);
    }
    scenario_expect(s, holds_turn(s, node, turn), "a read under fresh or exact sees an acknowledged step");
    sim_session_end_feed(&session);
    sim_session_close(&session);
    if (sim_machine(s, turn->runner)->paused) sim_resume(s, turn->runner);
}

static void read_at_once(struct forwarding *f, const struct held_turn *turn)
{
    struct sim *s = f->cluster.sim;
    const uint32_t node = sim_random(s, 3) == 0 ? turn->runner : turn->other;
    expect_visible(&f->cluster, turn, node, sim_random(s, 3) == 0 ? CONSISTENCY_EXACT : CONSISTENCY_FRESH, 0);
}

/* The runner wakes just after its vote has timed out, and undoes the writes. The read has just asked for the lock. */
static void read_after_abort(struct forwarding *f, const struct held_turn *turn)
{
    struct sim *s = f->cluster.sim;
    const uint32_t timeout = (uint32_t)timeout_ms(sim_node(s, turn->runner), TIMEOUT_VOTE), early_ms = 60;
    sim_pause(s, turn->runner);
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_slow_disk(s, i, i == turn->runner ? SYNC_MS : 0);
    availability_serve(&f->cluster, timeout - early_ms);
    expect_visible(&f->cluster, turn, turn->other, CONSISTENCY_EXACT, early_ms + sim_random(s, early_ms));
}

/* All lose what they have not synced. A majority without the runner or without the origin then goes on. */
static void lose_power(struct forwarding *f, const struct held_turn *turn)
{
    struct sim *s = f->cluster.sim;
    const uint32_t absent = sim_machine(s, turn->runner)->extra_sync_ms > 0 ? turn->origin : turn->runner;
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_slow_disk(s, i, 0);
    f->cluster.clients.idle_nodes = 0;
    cut_all_power(&f->cluster, absent, 4 * SETTLING_MS);
}

void scenario_early_results(uint64_t seed, struct tally *tally)
{
    static void (*const sequels[])(struct forwarding *, const struct held_turn *) = {
        read_at_once,
        read_after_abort,
        lose_power,
    };
    struct forwarding f = { 0 };
    start_measured(&f, seed, 0, tally);
    f.cluster.clients.observe = count_reply;
    struct sim *s = f.cluster.sim;
    const bool is_pair_a_quorum = s->options.nodes == 3;
    for (uint32_t tries = 0, rounds = 0; rounds < EARLY_ROUNDS; tries++) {
        struct held_turn turn = { 0 };
        scenario_expect(s, tries < FAULTS_MAX, "an origin replies although its runner hears no vote");
        const bool has_replied = hold_turn(&f, &turn);
        scenario_expect(s, is_pair_a_quorum || !has_replied, "two of five nodes decide nothing");
        f.cluster.clients.idle_nodes = UINT32_MAX;
        if (has_replied) sequels[rounds % 3](&f, &turn);
        rounds += has_replied || !is_pair_a_quorum;
    }
    f.cluster.clients.idle_nodes = 0;
    for (uint32_t i = 0; i < s->options.nodes; i++) sim_slow_disk(s, i, 0);
    (void)await_runner(&f.cluster);
    availability_finish(&f.cluster);
}
