/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/paid_traffic.h"

#include "command/budget/call.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/shorthands.h"
#include "sim/world/session.h"
#include "sim/world/world.h"

#include <inttypes.h>
#include <stdio.h>

#define REPLY_MS_MAX 10000u
#define HOLD_MS 2000u
#define RUN_DAYS_MAX 40u
#define COST 3u
#define BUDGET_FORMAT STRICT_KEY_PREFIX "budget%u"
#define METER_FORMAT STRICT_KEY_PREFIX "meter%u"

const struct meter_times paid_meter_retention = { { HOUR_MS, DAY_MS, 2 * DAY_MS *RUN_DAYS_MAX } };

struct step {
    enum budget_action action;
    uint32_t customer, request;
    uint64_t ttl_ms;
};

struct step_text {
    char budget[32], meter[32], short_limit[32], long_limit[32], id[16], amount[16], ttl[24];
};

static void add_limit(struct budget_call *call, const char *name, const char *limit, const char *window)
{
    call->limits[call->limits_count++] =
        (struct named_limit){ bytes_of_text(name), { .limit = bytes_of_text(limit), .window = bytes_of_text(window) } };
}

/* One limit's key expires between requests. The other's long window keeps it alive, so its old buckets are deleted. */
static struct budget_call call_of(struct step step, struct step_text *text)
{
    snprintf(text->budget, sizeof text->budget, BUDGET_FORMAT, step.customer);
    snprintf(text->meter, sizeof text->meter, METER_FORMAT, step.customer);
    snprintf(text->short_limit, sizeof text->short_limit, STRICT_KEY_PREFIX "limit%u-short", step.customer);
    snprintf(text->long_limit, sizeof text->long_limit, STRICT_KEY_PREFIX "limit%u-long", step.customer);
    snprintf(text->id, sizeof text->id, "r%u", step.request);
    snprintf(text->amount, sizeof text->amount, "%u", COST);
    snprintf(text->ttl, sizeof text->ttl, "%" PRIu64, step.ttl_ms);
    struct budget_call call = { .step = &budget_steps[step.action], .level = CONSISTENCY_STRICT, .count = 1 };
    call.budgets[0].name = bytes_of_text(text->budget);
    call.arguments[ARGUMENT_ID] = bytes_of_text(text->id);
    if (budget_step_takes(call.step, ARGUMENT_AMOUNT)) call.arguments[ARGUMENT_AMOUNT] = bytes_of_text(text->amount);
    if (step.ttl_ms > 0) call.arguments[ARGUMENT_TTL] = bytes_of_text(text->ttl);
    if (call.step->has_caps) call.budgets[0].cap = bytes_of_text("1000000");
    if (call.step->has_limits) {
        add_limit(&call, text->short_limit, "20", "100ms");
        add_limit(&call, text->long_limit, "20", "100ms");
        add_limit(&call, text->long_limit, "1000000", "100d");
    }
    if (call.step->has_meters)
        call.meters[call.meters_count++] =
            (struct named_meter){ .name = bytes_of_text(text->meter), .text = bytes_of_text(text->amount) };
    return call;
}

static bool has_running_node(const struct paid_traffic *t, const struct paid_customer *c)
{
    return c->nodes_count > 1 || sim_is_up(t->sim, c->first_node);
}

static uint32_t draw_node(const struct paid_traffic *t, const struct paid_customer *c)
{
    uint32_t node;
    do node = c->first_node + sim_random(t->sim, c->nodes_count - 1);
    while (!sim_is_up(t->sim, node));
    return node;
}

static void wait_for_node(struct sim *s, uint32_t node, uint64_t sent_ms)
{
    if (s->now_ms >= sent_ms + REPLY_MS_MAX) oracle_fail(s, node, "BUDGET_KEEPS_RUNNING", "a step is not served");
    sim_run_ms(s, 1);
}

static void run_step(struct paid_traffic *t, struct step step, enum budget_state expected)
{
    static const struct request_profile profile = { .level = CONSISTENCY_STRICT,
                                                    .use = USES_ALL_VALUES,
                                                    .writes = true };
    struct sim *s = t->sim;
    const uint32_t node = draw_node(t, &t->customers[step.customer]);
    const uint64_t sent_ms = s->now_ms;
    struct sim_session session = { 0 };
    sim_session_open(&session, s, node);
    session.service.budget_id_retention_ms = PAID_REQUEST_RETENTION_MS;
    memcpy(session.service.meter_retention_ms, paid_meter_retention.ms, sizeof paid_meter_retention.ms);
    (void)sim_session_send(&session, profile);
    while (sim_session_poll(&session) != ADMIT_RUN || gate_is_closed(keyspace_merge_gate(session.service.keyspace)))
        wait_for_node(s, node, sent_ms);

    struct step_text text;
    struct budget_call call = call_of(step, &text);
    enum err err = budget_call_check(&session.context, &call);
    if (err == ERR_OK) err = budget_call_run(&session.context, &call);
    if (err != ERR_OK || call.state != expected)
        oracle_fail(s, node, "BUDGET_KEEPS_RUNNING", "%s of request %u: %s %s", call.step->name, step.request,
                    err == ERR_OK ? budget_state_name(call.state) : err_text(err), call.detail);
    if (call.meters_count > 0) t->customers[step.customer].spent += COST;
    if (t->counts) step_counts_add_once(t->counts, step.customer, call.step->name, step.request, COST * DECIMAL_ONE);
    budget_call_release(&call);

    sim_session_end_feed(&session);
    enum reply_verdict verdict;
    while ((verdict = sim_session_reply(&session)) == REPLIES_WAIT) wait_for_node(s, node, sent_ms);
    scenario_expect(s, verdict == REPLIES_LEAVE, "the node acknowledges a step");
    while (flush_acknowledged(&sim_machine(s, node)->flush.state) < session.context.wait_commit)
        wait_for_node(s, node, sent_ms);
    sim_session_close(&session);
}

/* Returns the number of the new request. */
static uint32_t reserve(struct paid_traffic *t, uint32_t customer, uint64_t ttl_ms)
{
    run_step(t, (struct step){ BUDGET_RESERVE, customer, ++t->requests, ttl_ms }, BUDGET_IS_HELD);
    return t->requests;
}

/* Every second customer has a hold that outlasts a top-up. Its credit is carried over, so later holds get a mark. */
void paid_traffic_add_customer(struct paid_traffic *t, uint32_t first_node, uint32_t nodes_count)
{
    REQUIRE(t->customers_count < PAID_CUSTOMERS_MAX);
    const uint32_t customer = t->customers_count++;
    t->customers[customer] = (struct paid_customer){ first_node, nodes_count, 0 };
    if (customer % 2 == 1) return;
    run_step(t, (struct step){ BUDGET_TOPUP, customer, ++t->requests, HOLD_MS }, BUDGET_IS_CREDITED);
    (void)reserve(t, customer, RUN_DAYS_MAX * DAY_MS);
    sim_run_ms(t->sim, HOLD_MS);
}

void paid_traffic_send(struct paid_traffic *t)
{
    for (uint32_t customer = 0; customer < t->customers_count; customer++) {
        if (!has_running_node(t, &t->customers[customer])) continue;
        const uint32_t settled = reserve(t, customer, HOLD_MS), released = reserve(t, customer, HOLD_MS);
        (void)reserve(t, customer, HOLD_MS); /* abandoned */
        run_step(t, (struct step){ BUDGET_CHARGE, customer, ++t->requests, 0 }, BUDGET_IS_CHARGED);
        run_step(t, (struct step){ BUDGET_SETTLE, customer, settled, 0 }, BUDGET_IS_SETTLED);
        run_step(t, (struct step){ BUDGET_RELEASE, customer, released, 0 }, BUDGET_IS_RELEASED);
    }
}

static int64_t meter_total(struct sim *s, uint32_t node, uint32_t customer)
{
    struct keyspace *k = node_keyspace(sim_node(s, node));
    const uint64_t today_ms = floor_round_down(RESOLUTION_DAY, sim_expiry_clock_ms(s, node));
    const uint64_t bounds_ms[] = { today_ms - RUN_DAYS_MAX * DAY_MS, today_ms + DAY_MS };
    char name[32];
    snprintf(name, sizeof name, METER_FORMAT, customer);
    const struct key_ref key = { .name = bytes_of_text(name), .hash = keyspace_hash_key(k, bytes_of_text(name)) };
    const struct usage_query query = { bounds_ms, &(decimal){ 0 }, 1, false };
    struct usage usage;
    REQUIRE(keyspace_meter_usage(k, &key, &paid_meter_retention, &query, &usage) == ERR_OK);
    return decimal_whole(usage.total);
}

void paid_traffic_check_totals(const struct paid_traffic *t)
{
    for (uint32_t customer = 0; customer < t->customers_count; customer++) {
        const int64_t expected = t->customers[customer].spent;
        char name[40];
        snprintf(name, sizeof name, BUDGET_FORMAT ":spent", customer);
        for (uint32_t node = 0; node < t->sim->options.nodes; node++) {
            const int64_t spent = sim_value(t->sim, node, name), metered = meter_total(t->sim, node, customer);
            if (spent != expected || metered != expected)
                oracle_fail(t->sim, node, "BUDGET_KEEPS_RUNNING",
                            "customer %u has spent %" PRId64 ", but the budget has %" PRId64 " and the meter %" PRId64,
                            customer, expected, spent, metered);
        }
    }
}
