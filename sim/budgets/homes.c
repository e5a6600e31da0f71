/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/homes.h"

#include "sim/application/cluster.h"
#include "sim/budgets/budget_step.h"
#include "sim/budgets/retrying_client.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/lifecycle.h"
#include "sim/world/regions.h"

#include <stdio.h>

#define BUDGETS 3u /* the last gets its first steps during a partition */
#define CREDIT 1000
#define ROUNDS 6u
#define FAULT_MS_MAX 3000u /* a client's wait, after which the fault ends */
#define CALL_MS_MAX 60000u
#define SETTLE_MS 12000u

enum side { EAST, WEST, SIDES };

struct homes {
    struct sim *sim;
    struct retrying_client client;
    uint32_t first[SIDES + 1]; /* the nodes of a side are first[side] and those before the next side's */
    const char *names[SIDES];
    enum side home[BUDGETS];
    int64_t spent[BUDGETS];
    uint32_t requests;
};

static enum side side_of(const struct homes *h, uint32_t node)
{
    return node >= h->first[WEST] ? WEST : EAST;
}

static enum side other_side(enum side side)
{
    return side == EAST ? WEST : EAST;
}

static uint32_t draw_node(const struct homes *h, enum side side)
{
    return h->first[side] + sim_random(h->sim, h->first[side + 1] - h->first[side] - 1);
}

#define FOR_EACH_NODE(h, side, node) for (uint32_t node = (h)->first[side]; node < (h)->first[(side) + 1]; node++)

static void repair(struct homes *h)
{
    sim_heal_all(h->sim);
    for (uint32_t node = 0; node < h->first[SIDES]; node++) {
        if (!sim_is_up(h->sim, node)) sim_start(h->sim, node);
    }
}

static void restart(const struct homes *h, uint32_t node)
{
    for (sim_stop(h->sim, node); sim_is_up(h->sim, node);) sim_run_ms(h->sim, 10);
    sim_machine(h->sim, node)->region = h->names[side_of(h, node)];
    sim_start(h->sim, node);
}

static void separate_regions(const struct homes *h)
{
    FOR_EACH_NODE (h, EAST, east) {
        FOR_EACH_NODE (h, WEST, west) sim_partition(h->sim, east, west);
    }
}

/* --- Calls --- */

static struct text_call step_of(enum budget_action action, uint32_t budget, uint32_t request, int amount)
{
    struct text_call call = { action, .budget = budget };
    snprintf(call.arguments[ARGUMENT_ID], CALL_TEXT_BYTES, REQUEST_ID_FORMAT, request);
    snprintf(call.arguments[ARGUMENT_AMOUNT], CALL_TEXT_BYTES, "%d", amount);
    return call;
}

static struct text_call take_over_of(const char *from, const char *to, uint32_t budget, bool is_forced)
{
    struct text_call call = { BUDGET_TAKE_OVER, .budget = budget };
    snprintf(call.arguments[ARGUMENT_FROM], CALL_TEXT_BYTES, "%s", from);
    snprintf(call.arguments[ARGUMENT_TO], CALL_TEXT_BYTES, "%s", to);
    if (budget != ALL_BUDGETS) snprintf(call.arguments[ARGUMENT_MATCH], CALL_TEXT_BYTES, BUDGET_NAME_FORMAT, budget);
    if (is_forced) snprintf(call.arguments[ARGUMENT_FORCE], CALL_TEXT_BYTES, "true");
    return call;
}

/* Sends the call to nodes of that side until one accepts it. Only if may_repair does the fault end meanwhile. */
static void send_to(struct homes *h, enum side side, struct text_call *call, bool may_repair)
{
    const uint64_t sent_ms = h->sim->now_ms;
    while (retrying_client_try(&h->client, draw_node(h, side), call, NULL) != CALL_ACCEPTED) {
        scenario_expect(h->sim, h->sim->now_ms < sent_ms + CALL_MS_MAX, "the home accepts a call");
        if (may_repair && h->sim->now_ms > sent_ms + FAULT_MS_MAX) repair(h);
        sim_run_ms(h->sim, 1 + sim_random(h->sim, 50));
    }
}

void homes_take_by_force(struct sim *s, uint32_t first_node, uint32_t nodes_count, uint32_t budget)
{
    const bool is_west = sim_is_in_west(s, first_node);
    const uint64_t sent_ms = s->now_ms;
    struct retrying_client client = { .sim = s, .adds_no_faults = true };
    struct text_call call = take_over_of(is_west ? "east" : "west", is_west ? "west" : "east", budget, true);
    for (uint32_t i = 0; retrying_client_try(&client, first_node + i % nodes_count, &call, NULL) != CALL_ACCEPTED;
         i++) {
        scenario_expect(s, s->now_ms < sent_ms + CALL_MS_MAX, "a region takes a budget over by force");
        sim_run_ms(s, 50);
    }
}

/* Rules (1) and (2). */
static void charge(struct homes *h, uint32_t budget)
{
    const enum side home = h->home[budget];
    struct text_call call = step_of(BUDGET_CHARGE, budget, ++h->requests, 1);
    h->spent[budget]++;
    for (uint32_t copies = 0; copies <= sim_random(h->sim, 1); copies++) {
        const uint32_t stray = draw_node(h, other_side(home));
        if (sim_random(h->sim, 3) == 0 && retrying_client_try(&h->client, stray, &call, NULL) == CALL_ACCEPTED)
            oracle_fail(h->sim, stray, "BUDGET_HOME", "a region that is not the home of budget %u runs a step", budget);
        send_to(h, home, &call, true);
        if (call.available != CREDIT - h->spent[budget] || (copies > 0 && !call.is_replayed))
            oracle_fail(h->sim, h->first[home], "BUDGET_HOME", "budget %u has %lld available after %lld charges",
                        budget, (long long)call.available, (long long)h->spent[budget]);
    }
}

/* Rules (1) and (3), without faults. It learns the home, which a merge may have chosen. */
static void check_budget(struct homes *h, uint32_t budget)
{
    uint32_t accepted[SIDES] = { 0 };
    for (uint32_t node = 0; node < h->first[SIDES]; node++) {
        struct budget_reading reading;
        struct text_call probe = step_of(BUDGET_TOPUP, budget, 0, CREDIT), read = { BUDGET_GET, .budget = budget };
        const enum call_outcome outcome = retrying_client_try(&h->client, node, &probe, NULL);
        scenario_expect(h->sim, outcome != CALL_FAILED, "a node serves a step, or names the home");
        accepted[side_of(h, node)] += outcome == CALL_ACCEPTED;
        scenario_expect(h->sim, retrying_client_try(&h->client, node, &read, &reading) == CALL_ACCEPTED,
                        "each region serves reads");
        if (reading.spent != h->spent[budget] || reading.available != CREDIT - h->spent[budget])
            oracle_fail(h->sim, node, "BUDGET_HOME", "budget %u has spent %lld instead of %lld", budget,
                        (long long)reading.spent, (long long)h->spent[budget]);
    }
    const enum side home = h->home[budget] = accepted[EAST] > 0 ? EAST : WEST;
    if (accepted[home] != h->first[home + 1] - h->first[home] || accepted[other_side(home)] > 0)
        oracle_fail(h->sim, 0, "BUDGET_HOME", "%u eastern and %u western nodes serve budget %u", accepted[EAST],
                    accepted[WEST], budget);
}

static void settle(struct homes *h)
{
    repair(h);
    sim_run_ms(h->sim, SETTLE_MS);
}

static void expect_home(struct homes *h, uint32_t budget, enum side home, const char *what)
{
    check_budget(h, budget);
    scenario_expect(h->sim, h->home[budget] == home, what);
}

/* --- What the operator does --- */

/* Mostly, the last writes of one node of the old home reach the new one later than the handover. */
static void add_fault(struct homes *h, enum side old_home)
{
    const uint32_t late = draw_node(h, old_home), any = draw_node(h, sim_random(h->sim, 1) ? EAST : WEST);
    const bool has_spare = h->first[side_of(h, any) + 1] - h->first[side_of(h, any)] >= 3;
    if (sim_random(h->sim, 2) == 0 && has_spare) {
        (sim_random(h->sim, 1) ? sim_kill : sim_power_cut)(h->sim, any);
        return;
    }
    FOR_EACH_NODE (h, other_side(old_home), node) {
        if (sim_random(h->sim, 3) > 0) sim_partition_one_way(h->sim, late, node);
    }
}

static void hand_over(struct homes *h, uint32_t budget)
{
    const enum side from = h->home[budget], to = other_side(from);
    struct text_call call = take_over_of(h->names[from], h->names[to], budget, false);
    add_fault(h, from);
    for (uint32_t left = 1 + sim_random(h->sim, 3); left > 0; left--) charge(h, budget);
    send_to(h, from, &call, true);
    h->home[budget] = to;
    for (uint32_t left = 1 + sim_random(h->sim, 2); left > 0; left--) charge(h, budget);
    charge(h, 1 - budget);
    repair(h);
    sim_run_ms(h->sim, sim_random(h->sim, 2000));
}

static void charge_in_both_regions(struct homes *h, uint32_t budget)
{
    for (enum side side = EAST; side < SIDES; side++) {
        struct text_call call = step_of(BUDGET_CHARGE, budget, ++h->requests, 1);
        send_to(h, side, &call, false);
        h->spent[budget]++;
    }
}

/* The new home restarts meanwhile, so that it has never heard which region the others are in. */
static void fail_over(struct homes *h, uint32_t budget)
{
    const enum side from = h->home[budget], to = other_side(from);
    struct text_call step = step_of(BUDGET_CHARGE, budget, ++h->requests, 1);
    struct text_call force = take_over_of(h->names[from], h->names[to], budget, true);
    struct text_call first = step_of(BUDGET_TOPUP, BUDGETS - 1, 0, CREDIT);
    settle(h);
    separate_regions(h);
    FOR_EACH_NODE (h, to, node) restart(h, node);
    sim_run_ms(h->sim, SETTLE_MS);
    scenario_expect(h->sim, retrying_client_try(&h->client, draw_node(h, to), &step, NULL) == CALL_MISDIRECTED,
                    "a home that is unreachable keeps its budgets");
    send_to(h, to, &force, false);
    charge_in_both_regions(h, budget);
    for (enum side side = EAST; side < SIDES; side++) send_to(h, side, &first, false);
    charge_in_both_regions(h, BUDGETS - 1);
    settle(h);
    expect_home(h, budget, to, "a region that returns does not get its budgets back");
    check_budget(h, BUDGETS - 1);
}

static void rename_region(struct homes *h, enum side side)
{
    const enum side homes[] = { h->home[0], h->home[1] };
    settle(h);
    h->names[side] = "north";
    FOR_EACH_NODE (h, side, node) {
        restart(h, node);
        for (uint32_t budget = 0; budget < 2; budget++) charge(h, budget);
    }
    settle(h);
    for (uint32_t budget = 0; budget < 2; budget++) expect_home(h, budget, homes[budget], "a rename moves no budget");
}

static void remove_west(struct homes *h)
{
    settle(h);
    FOR_EACH_NODE (h, WEST, node) sim_kill(h->sim, node);
    sim_run_ms(h->sim, SETTLE_MS);
    FOR_EACH_NODE (h, WEST, node) {
        sim_override_vote(h->sim, 0, sim_machine(h->sim, node)->name);
        sim_run_ms(h->sim, 500);
    }
    for (uint32_t budget = 0; budget < BUDGETS; budget++) {
        struct text_call call = step_of(BUDGET_CHARGE, budget, ++h->requests, 1);
        send_to(h, EAST, &call, false);
        scenario_expect(h->sim, call.available == CREDIT - ++h->spent[budget], "the last region gets all budgets");
    }
}

static void start_cluster(struct homes *h, uint64_t seed, struct tally *tally)
{
    struct random random;
    random_init(&random, seed);
    const uint32_t west_nodes = 1 + (uint32_t)random_below(&random, 3);
    struct sim_options options = {
        .seed = seed, .nodes = 3 + west_nodes, .seeds = 3, .unchecked = true, .has_gc = true, .backoff_ms_max = 1000
    };
    options.latency_ms_max = 1 + (uint32_t)random_below(&random, 8);
    struct sim *s = sim_new(&options);
    s->tally = tally;
    *h =
        (struct homes){ s, { .sim = s, .adds_no_faults = true }, { 0, 3, options.nodes }, .names = { "east", "west" } };
    FOR_EACH_NODE (h, WEST, node) sim_put_in_west(s, node);
    sim_start_all(s);
    sim_run_ms(s, FOUNDED_MS);
}

void scenario_budget_homes(uint64_t seed, struct tally *tally)
{
    struct homes h;
    start_cluster(&h, seed, tally);
    for (uint32_t budget = 0; budget < 2; budget++) {
        struct text_call call = step_of(BUDGET_TOPUP, budget, 0, CREDIT);
        h.home[budget] = sim_random(h.sim, 1) ? EAST : WEST;
        send_to(&h, h.home[budget], &call, false);
    }
    sim_run_ms(h.sim, 1000);
    const uint32_t rename_round = sim_random(h.sim, ROUNDS - 1), failover_round = sim_random(h.sim, ROUNDS - 1);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        hand_over(&h, sim_random(h.sim, 1));
        if (round == rename_round) rename_region(&h, sim_random(h.sim, 1) ? EAST : WEST);
        if (round == failover_round) fail_over(&h, sim_random(h.sim, 1));
    }
    remove_west(&h);
    sim_free(h.sim);
}
