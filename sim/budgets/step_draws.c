/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/step_draws.h"

#define QUARTER (DECIMAL_ONE / 4)
#define GRANT_TTL_MS_MAX 4000u

struct budget_step_sent draw_budgets(struct sim *s, enum budget_action action)
{
    struct budget_step_sent step = { .action = action, .level = CONSISTENCY_STRICT };
    const uint32_t first = sim_random(s, MODEL_BUDGETS - 1), stride = 1 + sim_random(s, 1);
    step.count = budget_steps[action].names != NAMES_NONE;
    if (budget_steps[action].names == NAMES_SEVERAL) step.count += sim_random(s, 1) * sim_random(s, MODEL_BUDGETS - 1);
    for (uint32_t i = 0; i < step.count; i++) step.budgets[i] = (first + i * stride) % MODEL_BUDGETS;
    step.page_rows = action == BUDGET_LIST ? 1 + sim_random(s, MODEL_BUDGETS) : 4u << sim_random(s, 7);
    step.reads_usage = action != BUDGET_DELETE;
    return step;
}

static struct model_cap draw_cap(const struct budget_clients *c)
{
    struct sim *s = c->sim;
    if (!c->has_caps || sim_random(s, 3) == 0) return (struct model_cap){ 0 };
    return (struct model_cap){ true, DECIMAL_ONE * 10 * (sim_random(s, 3) == 0 ? sim_random(s, 6) : 3) };
}

/* Each attempt has other limits. The meter of each budget gets the step's amount. */
static void draw_usage(const struct budget_clients *c, struct budget_step_sent *step)
{
    struct sim *s = c->sim;
    const struct budget_step *kind = &budget_steps[step->action];
    step->limits_count = kind->has_limits && (!c->hoards || sim_random(s, 3) == 0) ? sim_random(s, STEP_LIMITS) : 0;
    for (uint32_t i = 0; i < step->limits_count; i++) {
        step->limit_costs[i] = sim_random(s, 2 + 2 * i);
        if (step->action == BUDGET_SETTLE && sim_random(s, 2) == 0) step->limit_costs[i] *= -1;
    }
    step->max_holds = kind->has_max_holds && sim_random(s, 5) == 0 ? 1 + sim_random(s, c->hoards ? 127 : 7) : 0;
    step->meters_count = kind->has_meters ? step->count : 0;
    step->metered = step->amount;
}

void draw_variation(struct sim *s, struct budget_step_sent *step)
{
    const struct budget_step *kind = &budget_steps[step->action];
    const enum step_flaw flaw = (enum step_flaw)(1 + sim_random(s, FLAW_KINDS - 2));
    const uint32_t variation = sim_random(s, 31);
    step->limit_flaw = kind->has_limits && variation == 0 ? flaw : FLAW_NONE;
    step->meter_flaw = kind->has_meters && variation == 1 ? flaw : FLAW_NONE;
    if (variation == 2) step->meters_count /= 2;
    if (variation == 3) step->metered += QUARTER;
    step->reverses_meters = sim_random(s, 1) == 0;
}

/* For a step from draw_budgets. */
static struct budget_step_sent draw_arguments(struct budget_clients *c, struct budget_step_sent step)
{
    struct sim *s = c->sim;
    const enum budget_action action = step.action;
    step.request = ++c->requests_count;
    step.amount =
        action == BUDGET_RESERVE && c->hoards ? QUARTER * (sim_random(s, 7) == 0) : QUARTER * sim_random(s, 16);
    step.cap = draw_cap(c);
    if (action == BUDGET_RESERVE) step.ttl_ms = 1 + sim_random(s, c->hold_ms_max);
    if (action == BUDGET_TOPUP && sim_random(s, 1) == 0) step.ttl_ms = 1 + sim_random(s, GRANT_TTL_MS_MAX);
    if (action == BUDGET_TOPUP) step.amount *= step.ttl_ms == 0 && sim_random(s, 4) == 0 ? -2 : 3;
    if (action == BUDGET_TOPUP && step.ttl_ms > 0 && sim_random(s, 2) == 0) /* some have passed */
        step.expires_ms = (int64_t)sim_true_ms(s) + step.ttl_ms - GRANT_TTL_MS_MAX / 8;
    step.is_to_topups = sim_random(s, 1) == 0;
    draw_usage(c, &step);
    c->requests = sim_grow(c->requests, &c->requests_cap, step.request, sizeof *c->requests);
    c->requests[step.request] =
        (struct client_request){ .first = step, .cost = QUARTER * sim_random(s, 24), .steps_before = c->steps_count };
    return step;
}

static struct budget_step_sent draw_request(struct budget_clients *c, enum budget_action action)
{
    return draw_arguments(c, draw_budgets(c->sim, action));
}

struct budget_step_sent draw_covered_charge(struct budget_clients *c)
{
    struct budget_step_sent step = draw_request(c, BUDGET_CHARGE);
    step.cap = (struct model_cap){ true, DECIMAL_ONE * 1000000 };
    step.limits_count = step.max_holds = 0;
    return step;
}

/* The current period mostly ends within seconds, or the plan starts then. Some steps repeat the current plan. */
static struct budget_step_sent draw_allowance(struct budget_clients *c)
{
    static const int64_t periods_ms[] = { HOUR_MS, DAY_MS, 7 * DAY_MS };
    struct sim *s = c->sim;
    struct budget_step_sent step = draw_budgets(s, BUDGET_SET);
    struct model_plan *current = &c->plans[step.budgets[0]];
    step.plan = *current;
    if (current->period_ms > 0 && sim_random(s, 7) == 0) return step;
    step.plan.amount = DECIMAL_ONE * 5 * sim_random(s, 6) << sim_random(s, 2);
    step.plan.period_ms = periods_ms[sim_random(s, 2)];
    step.plan.start_ms = (int64_t)(sim_true_ms(s) + sim_random(s, 3000));
    if (sim_random(s, 2) == 0) return step;
    step.plan.start_ms -= step.plan.period_ms * (1 + sim_random(s, 6));
    *current = step.plan;
    return step;
}

/* As a webhook may send it: with a restart, at the renewal, or with one of a few recent times of events. Only a budget
 * that is never deleted is known to have a plan. */
static struct budget_step_sent draw_plan_change(struct budget_clients *c)
{
    struct sim *s = c->sim;
    struct budget_step_sent step = draw_allowance(c);
    const struct model_plan *current = &c->plans[step.budgets[0]];
    const int64_t now_ms = (int64_t)sim_true_ms(s);
    if (sim_random(s, 2) == 0) return step;
    if (sim_random(s, 1) == 0) step.as_of_ms = (now_ms - (int64_t)HOUR_MS - sim_random(s, 3000)) / 2000 * 2000;
    step.start = sim_random(s, 3) > 0 ? MODEL_START_RESTART : MODEL_START_PLAIN;
    if (sim_random(s, 1) == 0) step.plan.start_ms = (now_ms + 1000 - sim_random(s, 4000)) / 500 * 500;
    if (current->period_ms > 0 && sim_random(s, 3) == 0)
        step.plan.start_ms =
            current->start_ms +
            current->period_ms * ((now_ms - current->start_ms) / current->period_ms + sim_random(s, 1));
    if (!c->has_plan[step.budgets[0]] || c->deletes || sim_random(s, 3) > 0) return step;
    step.start = MODEL_START_AT_RENEWAL;
    step.plan.start_ms = 0;
    return step;
}

static struct budget_step_sent draw_import(struct budget_clients *c)
{
    struct sim *s = c->sim;
    struct budget_step_sent step = draw_allowance(c);
    step.action = BUDGET_IMPORT;
    step.updates = sim_random(s, 1) == 0;
    step.is_dry_run = sim_random(s, 3) == 0;
    step.period_spent = DECIMAL_ONE * 10 * sim_random(s, 3);
    step.amount = DECIMAL_ONE * 5 * sim_random(s, 3) - 5 * DECIMAL_ONE;
    if (step.amount == 10 * DECIMAL_ONE && !step.updates)
        step.expires_ms = (int64_t)sim_true_ms(s) + GRANT_TTL_MS_MAX / 2;
    return step;
}

static struct budget_step_sent draw_listing(struct sim *s)
{
    struct budget_step_sent step = draw_budgets(s, sim_random(s, 1) == 0 ? BUDGET_LIST : BUDGET_HISTORY);
    step.has_bound = sim_random(s, 1) == 0;
    step.amount = DECIMAL_ONE * sim_random(s, 30);
    return step;
}

static struct budget_step_sent draw_read(const struct budget_clients *c)
{
    struct budget_step_sent step = draw_budgets(c->sim, BUDGET_GET);
    if (sim_random(c->sim, 1) == 0) step.cap = (struct model_cap){ true, draw_cap(c).amount };
    return step;
}

/* A number up to `count`, mostly one of the latest. */
static uint32_t draw_recent(struct sim *s, uint32_t count)
{
    return count - sim_random(s, (uint32_t)lesser(count - 1, 4u << sim_random(s, sim_random(s, 8))));
}

/* A further step of a reservation in any order, or the refund of a request. */
static struct budget_step_sent draw_sequel_of(struct budget_clients *c, const struct client_request *q)
{
    static const enum budget_action actions[] = { BUDGET_SETTLE, BUDGET_SETTLE, BUDGET_SETTLE,  BUDGET_RENEW,
                                                  BUDGET_RENEW,  BUDGET_REFUND, BUDGET_RELEASE, BUDGET_RESERVE };
    struct sim *s = c->sim;
    struct budget_step_sent step = q->first;
    if (step.action == BUDGET_CHARGE && sim_random(s, 3) == 0) step.action = BUDGET_REFUND;
    if (step.action == BUDGET_RESERVE) step.action = actions[sim_random(s, sizeof actions / sizeof *actions - 1)];
    if (step.action != q->first.action) step.amount = step.action == BUDGET_SETTLE ? q->cost : q->cost / 2;
    draw_usage(c, &step);
    if (step.action == q->first.action) return step;
    step.ttl_ms = step.action == BUDGET_RENEW ? 1 + sim_random(s, c->hold_ms_max) : 0;
    step.has_amount = step.action == BUDGET_RENEW && sim_random(s, 2) > 0;
    if (step.has_amount) step.amount = QUARTER * sim_random(s, 8u << sim_random(s, 3));
    if (step.action != BUDGET_REFUND && q->was_held && sim_random(s, 1) == 0) step.count = 1;
    return step;
}

static struct budget_step_sent draw_sequel(struct budget_clients *c)
{
    const struct client_request *q = &c->requests[draw_recent(c->sim, c->requests_count)];
    while (q > &c->requests[1] && !q->was_held && sim_random(c->sim, 7) > 0) q--;
    return draw_sequel_of(c, q);
}

/* Of a recent top-up, in some of its budgets. */
static struct budget_step_sent draw_revocation(struct budget_clients *c)
{
    const struct client_request *q = &c->requests[draw_recent(c->sim, c->requests_count)];
    while (q > &c->requests[1] && q->first.action != BUDGET_TOPUP) q--;
    struct budget_step_sent step = q->first.action == BUDGET_TOPUP ? q->first : draw_request(c, BUDGET_TOPUP);
    step.action = BUDGET_REVOKE;
    step.count = 1 + sim_random(c->sim, step.count - 1);
    step.revoke_id = sim_random(c->sim, REVOKE_IDS);
    step.has_amount = step.revoke_id > 0 && sim_random(c->sim, 7) > 0;
    step.amount = QUARTER * ((step.request * 7 + step.revoke_id * 11) % 24); /* so that most repetitions are resends */
    return step;
}

struct budget_step_sent draw_step(struct budget_clients *c)
{
    struct sim *s = c->sim;
    for (uint32_t i = c->steps_count; i > 0 && i + 64 > c->steps_count; i--) {
        if (!c->steps[i].needs_resend || sim_random(s, 1) == 0) continue;
        c->steps[i].needs_resend = sim_random(s, 3) == 0; /* this node may refuse it */
        return c->steps[i].sent;
    }
    const uint32_t percent = sim_random(s, 99);
    if (occurs(s, c->steps_count < 4 ? 4 : 100)) return draw_import(c);
    if (percent < 20 || c->requests_count == 0 || (c->hoards && sim_random(s, 3) > 0))
        return draw_request(c, BUDGET_RESERVE);
    if (percent < 55) return draw_sequel(c);
    if (percent < 58) return draw_revocation(c);
    if (percent < 68) return draw_request(c, BUDGET_CHARGE);
    if (percent < 76) return draw_request(c, BUDGET_TOPUP);
    if (percent < 78) return draw_request(c, BUDGET_REFUND);
    if (percent < 84) return draw_plan_change(c);
    if (percent < 90 || c->steps_count == 0) return draw_read(c);
    if (percent < 91) return draw_listing(s);
    if (percent < 92 && c->deletes && sim_random(s, 1) == 0) return draw_budgets(s, BUDGET_DELETE);
    struct budget_step_sent again = c->steps[draw_recent(s, c->steps_count)].sent;
    if (sim_random(s, 7) == 0) again.amount += QUARTER;
    return again;
}

/* --- Pipelines --- */

/* Some costs are too high for any budget. */
static struct budget_step_sent draw_step_on(struct budget_clients *c, enum budget_action action, uint32_t budget)
{
    struct sim *s = c->sim;
    struct budget_step_sent step = draw_budgets(s, action);
    const uint32_t shift = MODEL_BUDGETS + budget - step.budgets[sim_random(s, step.count - 1)];
    for (uint32_t i = 0; i < step.count; i++) step.budgets[i] = (step.budgets[i] + shift) % MODEL_BUDGETS;
    if (action == BUDGET_GET) return step;
    step = draw_arguments(c, step);
    if (action == BUDGET_CHARGE && occurs(s, 3)) step.amount = step.metered = DECIMAL_ONE * 1000000;
    return c->requests[step.request].first = step;
}

/* A recent reservation that may be open, and has the budget as one of its further ones. NULL if there is none. */
static const struct client_request *find_hold_on(const struct budget_clients *c, uint32_t budget)
{
    for (uint32_t i = c->requests_count; i > 0 && i + 64 > c->requests_count; i--) {
        const struct client_request *q = &c->requests[i];
        const bool is_further = step_named_budgets(&q->first) >> budget & 1 && q->first.budgets[0] != budget;
        if (q->was_held && !q->may_have_ended && is_further) return q;
    }
    return NULL;
}

struct budget_step_sent draw_follower(struct budget_clients *c, const struct budget_step_sent *earlier)
{
    static const enum budget_action actions[] = { BUDGET_CHARGE,  BUDGET_CHARGE,  BUDGET_GET,  BUDGET_GET,
                                                  BUDGET_RESERVE, BUDGET_RESERVE, BUDGET_TOPUP };
    struct sim *s = c->sim;
    if (earlier->count == 0 || occurs(s, 3)) return draw_step(c);
    if (earlier->limits_count > 0 && earlier->count == 1 && occurs(s, 3)) /* it may share only a limit */
        return draw_step_on(c, BUDGET_CHARGE, (earlier->budgets[0] + 1) % MODEL_BUDGETS);
    const uint32_t budget = earlier->budgets[sim_random(s, earlier->count - 1)];
    if (earlier->request > 0 && occurs(s, earlier->action == BUDGET_RESERVE ? 2 : 8))
        return draw_sequel_of(c, &c->requests[earlier->request]);
    const struct client_request *hold = occurs(s, 3) ? find_hold_on(c, budget) : NULL;
    if (hold) return draw_sequel_of(c, hold);
    return draw_step_on(c, actions[sim_random(s, sizeof actions / sizeof *actions - 1)], budget);
}
