/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/period_ends.h"

#include "sim/budgets/budget_model.h"
#include "sim/scenarios/scenario_common.h"
#include "sim/world/lifecycle.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define NODES 3u
#define ABSENT 2u /* the member that goes down */
#define CREDIT_MS 30000
#define RECONNECT_MS 5000u
#define REPLY_MS_MAX 10000u
#define CORRECTION_MS_MAX 60000u
#define FIRST_HOLD 1u /* the request that is settled below `strict` */

/* Where the cost is settled. */
enum copies { ONE_COPY, COPY_ON_ABSENT, COPIES_ON_OTHERS, COPIES_KINDS };
/* When: before the credit ends, after that, or after a strict step has stored that end. */
enum timing { BEFORE_END, AFTER_END, AFTER_STORED_END, TIMINGS };

struct round {
    struct sim *sim;
    struct budget_model model;
    uint32_t holds, requests; /* the first requests are the holds */
    int64_t ran_ms;           /* the time of the latest step */
    int64_t end_ms;           /* of the credit */
};

/* --- Steps --- */

static struct budget_step_sent step_of(enum budget_action action, uint32_t request, uint32_t amount)
{
    return (struct budget_step_sent){ action,
                                      CONSISTENCY_STRICT,
                                      request,
                                      .count = 1,
                                      .amount = DECIMAL_ONE * amount,
                                      .page_rows = 100,
                                      .meters_count = budget_steps[action].has_meters,
                                      .metered = DECIMAL_ONE * amount };
}

static void wait_a_moment(struct sim *s, uint64_t began_ms)
{
    scenario_expect(s, s->now_ms < began_ms + REPLY_MS_MAX, "the node answers a step");
    sim_run_ms(s, 1);
}

/* Returns the acknowledged reply. */
static char *run_on(struct round *r, uint32_t node, const struct budget_step_sent *step)
{
    struct sim *s = r->sim;
    struct sim_session session = { 0 };
    const uint64_t began_ms = s->now_ms;
    enum reply_verdict verdict;
    budget_step_send(&session, s, node, step);
    while (sim_session_poll(&session) != ADMIT_RUN || gate_is_closed(keyspace_merge_gate(session.service.keyspace)))
        wait_a_moment(s, began_ms);
    r->ran_ms = (int64_t)sim_expiry_clock_ms(s, node);
    char *reply = budget_step_run(&session.context, step);
    sim_session_end_feed(&session);
    while ((verdict = sim_session_reply(&session)) == REPLIES_WAIT) wait_a_moment(s, began_ms);
    scenario_expect(s, reply && verdict == REPLIES_LEAVE, "the node acknowledges a step");
    while (flush_acknowledged(&sim_machine(s, node)->flush.state) < session.context.wait_commit)
        wait_a_moment(s, began_ms);
    sim_session_close(&session);
    return reply;
}

static void check(struct round *r, struct budget_step_sent step)
{
    const uint32_t node = sim_random(r->sim, ABSENT - 1);
    char *reply = run_on(r, node, &step);
    budget_model_check(&r->model, r->sim, node, &step, r->ran_ms, reply);
    free(reply);
}

static void check_reads(struct round *r)
{
    check(r, step_of(BUDGET_GET, 0, 0));
    check(r, step_of(BUDGET_HISTORY, 0, 0));
}

/* New requests, settlements of the other holds, and low allowances. */
static void spend(struct round *r)
{
    static const enum budget_action actions[] = { BUDGET_SETTLE, BUDGET_CHARGE, BUDGET_RESERVE, BUDGET_REFUND,
                                                  BUDGET_SET };
    struct sim *s = r->sim;
    for (uint32_t left = sim_random(s, 4); left > 0; left--) {
        const enum budget_action action = actions[sim_random(s, 3 + sim_random(s, 1))];
        const uint32_t request = action == BUDGET_SETTLE ? FIRST_HOLD + 1 + sim_random(s, r->holds - 2) : ++r->requests;
        struct budget_step_sent step = step_of(action, action == BUDGET_SET ? 0 : request, sim_random(s, 30));
        step.plan = (struct model_plan){ step.amount, r->end_ms - (int64_t)DAY_MS, .period_ms = DAY_MS };
        step.ttl_ms = action == BUDGET_RESERVE ? (int64_t)HOUR_MS : 0;
        check(r, step);
    }
    check_reads(r);
}

/* --- A round --- */

/* An allowance, or else a top-up with a TTL. */
static void grant(struct round *r, bool is_allowance)
{
    struct budget_step_sent step = step_of(is_allowance ? BUDGET_SET : BUDGET_TOPUP, is_allowance ? 0 : ++r->requests,
                                           100 + sim_random(r->sim, 100));
    r->end_ms = (int64_t)sim_true_ms(r->sim) + CREDIT_MS;
    step.plan = (struct model_plan){ step.amount, r->end_ms - (int64_t)DAY_MS, .period_ms = DAY_MS };
    step.ttl_ms = CREDIT_MS;
    check(r, step);
}

static void pass_end(struct round *r)
{
    scenario_expect(r->sim, r->ran_ms < r->end_ms, "the credit has lasted for the steps so far");
    sim_run_ms(r->sim, CREDIT_MS);
}

static void reserve(struct round *r)
{
    struct sim *s = r->sim;
    r->requests = r->holds = sim_random(s, 3) == 0 ? 80 : 3;
    check(r, step_of(BUDGET_TOPUP, ++r->requests, 100 * sim_random(s, 1)));
    grant(r, sim_random(s, 2) > 0);
    for (uint32_t request = FIRST_HOLD; request <= r->holds; request++) {
        struct budget_step_sent step =
            step_of(BUDGET_RESERVE, request, request == FIRST_HOLD ? 60 : sim_random(s, 100 / r->holds));
        step.ttl_ms = HOUR_MS;
        check(r, step);
    }
}

/* Credit that has ended since the last strict step still pays, as if the cost had come just before that end. */
static void settle_below_strict(struct round *r, enum copies copies, enum timing timing)
{
    struct sim *s = r->sim;
    struct budget_step_sent step = step_of(BUDGET_SETTLE, FIRST_HOLD, 1 + sim_random(s, 79));
    step.level = sim_random(s, 1) == 0 ? CONSISTENCY_EXACT : CONSISTENCY_LOCAL;
    sim_run_ms(s, 1000); /* every node gets the hold */
    if (copies != ONE_COPY) sim_isolate(s, ABSENT);
    if (copies == COPIES_ON_OTHERS) sim_partition(s, 0, 1);
    free(run_on(r, 0, &step));
    free(budget_model_apply(&r->model, &step, timing == AFTER_END ? r->end_ms - 1 : r->ran_ms));
    if (copies != ONE_COPY) {
        free(run_on(r, copies == COPY_ON_ABSENT ? ABSENT : 1, &step));
        sim_kill(s, ABSENT);
    }
    sim_heal_all(s);
    sim_run_ms(s, RECONNECT_MS);
    s->tally->checks[CHECK_BUDGET_LATE] += timing != BEFORE_END;
}

static bool are_meters_corrected(const struct round *r)
{
    for (uint32_t node = 0; node < NODES; node++) {
        if (budget_meter_total(r->sim, node, 0) != r->model.budgets[0].credit.spent) return false;
    }
    return true;
}

/* The client goes on while the nodes correct the duplicate. */
static void restart_absent(struct round *r)
{
    struct sim *s = r->sim;
    if (sim_random(s, 7) == 0) sim_run_ms(s, ID_WINDOW_MS_DEFAULT);
    spend(r);
    sim_start(s, ABSENT);
    const uint64_t began_ms = s->now_ms;
    while (s->now_ms < began_ms + RECONNECT_MS || !are_meters_corrected(r)) {
        scenario_expect(s, s->now_ms < began_ms + CORRECTION_MS_MAX, "the meter comes to equal the budget's spending");
        sim_run_ms(s, sim_random(s, 1000));
        spend(r);
    }
    s->tally->checks[CHECK_BUDGET_DUPLICATE]++;
}

static void play(struct round *r, enum copies copies, enum timing timing)
{
    reserve(r);
    spend(r);
    if (timing != BEFORE_END) pass_end(r);
    if (timing == AFTER_STORED_END) {
        check(r, step_of(BUDGET_TOPUP, ++r->requests, 1));
        spend(r);
    }
    settle_below_strict(r, copies, timing);
    spend(r);
    if (timing != BEFORE_END) grant(r, true);
    pass_end(r);
    if (copies != ONE_COPY) restart_absent(r);
    spend(r);
    scenario_expect(r->sim, sim_run_until(r->sim, sim_is_converged, CORRECTION_MS_MAX) && are_meters_corrected(r),
                    "the meter equals the budget's spending");
    check_reads(r);
}

static struct round *round_new(uint64_t seed, uint64_t round_seed, struct tally *tally)
{
    struct round *r = calloc(1, sizeof *r);
    REQUIRE(r);
    r->sim = sim_new(&(struct sim_options){
        .seed = seed, .nodes = NODES, .unchecked = true, .has_gc = true, .seeds = 2, .backoff_ms_max = 1000 });
    r->sim->tally = r->model.tally = tally;
    random_init(&r->sim->random, round_seed);
    sim_start_all(r->sim);
    sim_run_ms(r->sim, RECONNECT_MS);
    return r;
}

static void round_free(struct round *r)
{
    budget_model_release(&r->model);
    sim_free(r->sim);
    free(r);
}

void scenario_period_ends(uint64_t seed, struct tally *tally)
{
    for (uint32_t i = 0; i < COPIES_KINDS * TIMINGS; i++) {
        struct round *r = round_new(seed, seed * COPIES_KINDS * TIMINGS + i, tally);
        play(r, (enum copies)(i / TIMINGS), (enum timing)(i % TIMINGS));
        round_free(r);
    }
}

/* --- Steps that take back earlier ones --- */

/* Returns the number of the new request. */
static uint32_t check_request(struct round *r, enum budget_action action, uint32_t amount)
{
    check(r, step_of(action, ++r->requests, amount));
    return r->requests;
}

static void revoke_spent_topup(struct round *r)
{
    const uint32_t first = check_request(r, BUDGET_TOPUP, 50);
    check_request(r, BUDGET_TOPUP, 1 + sim_random(r->sim, 50));
    check_request(r, BUDGET_CHARGE, 1 + sim_random(r->sim, 70));
    check(r, step_of(BUDGET_REVOKE, first, 0));
}

static void refund_more_than_cost(struct round *r)
{
    grant(r, sim_random(r->sim, 1) == 0);
    check_request(r, BUDGET_CHARGE, 50);
    const uint32_t charge = check_request(r, BUDGET_CHARGE, 1 + sim_random(r->sim, 19));
    check(r, step_of(BUDGET_REFUND, charge, 30));
}

static void refund_after_end(struct round *r)
{
    grant(r, sim_random(r->sim, 1) == 0);
    const uint32_t charge = check_request(r, BUDGET_CHARGE, 50);
    pass_end(r);
    check(r, step_of(BUDGET_REFUND, charge, 1 + sim_random(r->sim, 49)));
}

/* The plan was to start within the current period. */
static void postpone_plan(struct round *r)
{
    struct budget_step_sent step = step_of(BUDGET_SET, 0, 10);
    grant(r, true);
    step.plan = (struct model_plan){ step.amount, r->end_ms - CREDIT_MS / 2, .period_ms = DAY_MS };
    check(r, step);
    step.plan.start_ms += 1 + sim_random(r->sim, CREDIT_MS);
    check(r, step);
}

static void reuse_id_after_deletion(struct round *r)
{
    struct budget_step_sent hold = step_of(BUDGET_RESERVE, ++r->requests, 10);
    hold.ttl_ms = HOUR_MS;
    for (uint32_t i = 0; i < 2; i++) {
        if (i > 0) check(r, step_of(BUDGET_DELETE, 0, 0));
        check_request(r, BUDGET_TOPUP, 50);
        check(r, hold);
        check(r, step_of(BUDGET_SETTLE, hold.request, 5));
    }
}

/* The credit that the hold has kept must not pay for the next request, which is not a strict step either. */
static void release_below_strict(struct round *r)
{
    struct budget_step_sent hold = step_of(BUDGET_RESERVE, ++r->requests, 60);
    hold.ttl_ms = HOUR_MS;
    grant(r, true);
    check(r, hold);
    pass_end(r);
    check_request(r, BUDGET_TOPUP, 1);
    struct budget_step_sent steps[] = { step_of(BUDGET_RELEASE, hold.request, 0),
                                        step_of(BUDGET_SETTLE, ++r->requests, 1 + sim_random(r->sim, 49)) };
    for (uint32_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        sim_run_ms(r->sim, 1000); /* every node gets the earlier steps */
        steps[i].level = CONSISTENCY_LOCAL;
        free(run_on(r, 0, &steps[i]));
        free(budget_model_apply(&r->model, &steps[i], r->ran_ms));
    }
    sim_run_ms(r->sim, 1000);
}

void scenario_budget_reversals(uint64_t seed, struct tally *tally)
{
    static void (*const cases[])(
        struct round *) = { revoke_spent_topup, refund_more_than_cost,   refund_after_end,
                            postpone_plan,      reuse_id_after_deletion, release_below_strict };
    for (uint32_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct round *r = round_new(seed, seed, tally);
        cases[i](r);
        check_reads(r);
        round_free(r);
    }
}
