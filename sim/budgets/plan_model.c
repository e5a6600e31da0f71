/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/plan_model.h"

#include "node/meters.h"

static int64_t later(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

static bool is_same_plan(const struct model_plan *a, const struct model_plan *b)
{
    return a->amount == b->amount && a->start_ms == b->start_ms && a->period_ms == b->period_ms &&
           a->has_dated_start == b->has_dated_start;
}

/* When its period that contains this time begins; 0 before the first. */
static int64_t period_start_ms(const struct model_plan *plan, int64_t ms)
{
    return ms < plan->start_ms ? 0 : ms - (ms - plan->start_ms) % plan->period_ms;
}

static bool keep_cycle(struct model_plan *plan, const struct model_plan *stored)
{
    const struct model_plan kept = { plan->amount, stored->start_ms, plan->period_ms, plan->switch_ms,
                                     stored->has_dated_start };
    if (period_start_ms(&kept, plan->switch_ms) != plan->switch_ms) return false;
    *plan = kept;
    return true;
}

/* Returns the plan that the budget would store, with the time at which it takes effect. */
static struct model_plan resolve(const struct credit_model *m, const struct model_plan_call *call)
{
    const struct model_plan *stored = &m->plan;
    struct model_plan plan = call->plan;
    if (call->start == MODEL_START_AT_RENEWAL) {
        REQUIRE(stored->period_ms > 0);
        plan.start_ms =
            m->period.start_ms > 0 ? period_start_ms(stored, m->now_ms) + stored->period_ms : stored->start_ms;
        plan.has_dated_start = true;
    }
    plan.switch_ms = plan.start_ms;
    if ((call->start == MODEL_START_PLAIN && call->as_of_ms == 0) || stored->period_ms == 0) return plan;
    const bool returns = call->start == MODEL_START_RESTART && m->switched_ms > 0 &&
                         plan.period_ms == m->former_plan.period_ms && plan.period_ms != stored->period_ms;
    if (!returns || !keep_cycle(&plan, &m->former_plan)) (void)keep_cycle(&plan, stored);
    return plan;
}

static bool is_scheduled(const struct credit_model *m, const struct model_plan *plan)
{
    return m->period.start_ms > 0 && plan->switch_ms > m->now_ms;
}

static bool begins_period(const struct plan_model *p, const struct credit_model *m, const struct model_plan *plan,
                          enum model_start start)
{
    const int64_t start_ms = period_start_ms(plan, m->now_ms);
    if (m->period.start_ms == 0 || is_scheduled(m, plan) || start_ms <= m->period.start_ms) return false;
    if (start == MODEL_START_RESTART) return plan->switch_ms > p->restart_ms;
    const uint64_t shorter_ms = lesser((uint64_t)plan->period_ms, (uint64_t)m->plan.period_ms);
    const uint64_t small_ms = shorter_ms == HOUR_MS ? 5 * MINUTE_MS : shorter_ms == DAY_MS ? 2 * HOUR_MS : 26 * HOUR_MS;
    return period_start_ms(&m->plan, m->now_ms) + m->plan.period_ms - start_ms <= (int64_t)small_ms;
}

static bool has_effect(const struct credit_model *m, const struct model_plan *plan, bool begins, bool keeps_scheduled)
{
    if (is_same_plan(plan, &m->plan)) return begins || (m->next_plan.period_ms > 0 && !keeps_scheduled);
    return !is_scheduled(m, plan) || !is_same_plan(plan, &m->next_plan) || plan->switch_ms != m->next_plan.switch_ms;
}

static void apply(struct credit_model *m, struct model_plan plan, bool begins, bool keeps_scheduled)
{
    const bool is_pending = m->plan.period_ms > 0 && m->period.start_ms == 0;
    struct model_plan next = !keeps_scheduled ? (struct model_plan){ 0 } : is_pending ? m->plan : m->next_plan;
    if (keeps_scheduled && is_pending) next.switch_ms = next.start_ms;
    if (is_scheduled(m, &plan) && !is_same_plan(&plan, &m->plan))
        credit_model_schedule_plan(m, plan);
    else
        credit_model_replace_plan(m, plan, next, begins);
    m->events.restarts += begins;
    m->events.kept_cycles += plan.switch_ms != plan.start_ms;
}

static void count_begun_restarts(struct plan_model *p, const struct credit_model *m)
{
    if (p->next_restart_ms <= m->now_ms) p->restart_ms = later(p->restart_ms, p->next_restart_ms);
    if (p->next_restart_ms <= m->now_ms) p->next_restart_ms = 0;
    if (p->restart_ms > 0) p->restart_ms = later(p->restart_ms, m->switched_ms);
}

static enum plan_outcome change(struct plan_model *p, struct credit_model *m, const struct model_plan_call *call)
{
    const struct model_plan plan = resolve(m, call);
    const bool is_restart = call->start == MODEL_START_RESTART, is_ahead = plan.switch_ms > m->now_ms;
    const bool is_unordered = is_restart && call->as_of_ms <= p->as_of_ms;
    count_begun_restarts(p, m);
    if (is_unordered && plan.switch_ms < (is_ahead ? p->next_restart_ms : p->restart_ms)) return PLAN_OUTDATED;
    const bool begins = begins_period(p, m, &plan, call->start);
    const bool keeps_scheduled =
        is_unordered && !is_ahead && ((m->period.start_ms > 0 && !begins) || plan.switch_ms < p->next_restart_ms);
    if (!keeps_scheduled) p->next_restart_ms = is_restart && is_ahead ? plan.switch_ms : 0;
    if (is_restart && !is_ahead) p->restart_ms = later(is_unordered ? p->restart_ms : 0, plan.switch_ms);
    if (!has_effect(m, &plan, begins, keeps_scheduled)) return PLAN_UNCHANGED;
    apply(m, plan, begins, keeps_scheduled);
    return PLAN_CHANGED;
}

static bool repeats_latest(const struct credit_model *m, const struct model_plan_call *call)
{
    const struct model_plan *next = &m->next_plan;
    if (call->start != MODEL_START_PLAIN) return false;
    if (next->period_ms == 0) return is_same_plan(&call->plan, &m->plan);
    return next->switch_ms == next->start_ms && is_same_plan(&call->plan, next);
}

enum plan_outcome plan_model_set(struct plan_model *p, struct credit_model *m, struct model_plan_call call)
{
    if (call.as_of_ms > 0 && call.as_of_ms < p->as_of_ms) return PLAN_OUTDATED;
    for (uint32_t i = 0; call.as_of_ms == p->as_of_ms && i < p->calls_count; i++) {
        if (p->calls[i].start == call.start && is_same_plan(&p->calls[i].plan, &call.plan)) return PLAN_REPLAYED;
    }
    struct plan_model changed = *p;
    const enum plan_outcome outcome = repeats_latest(m, &call) ? PLAN_UNCHANGED : change(&changed, m, &call);
    if (outcome != PLAN_OUTDATED) *p = changed;
    if (outcome == PLAN_OUTDATED || call.as_of_ms == 0) return outcome;
    if (call.as_of_ms > p->as_of_ms) p->calls_count = 0;
    if (p->calls_count == MODEL_CALLS_MAX) memmove(p->calls, p->calls + 1, --p->calls_count * sizeof *p->calls);
    p->calls[p->calls_count++] = call;
    p->as_of_ms = call.as_of_ms;
    return outcome;
}

enum plan_outcome plan_model_update(struct plan_model *p, struct credit_model *m, struct model_plan_call call,
                                    bool is_dry_run)
{
    const struct model_plan plan = resolve(m, &call);
    const bool has_scheduled = m->next_plan.period_ms > 0, begins = begins_period(p, m, &plan, call.start);
    if (!has_effect(m, &plan, begins, has_scheduled)) return PLAN_UNCHANGED;
    if (has_scheduled && is_scheduled(m, &plan)) return PLAN_SKIPPED;
    if (is_dry_run) return PLAN_CHANGED;
    count_begun_restarts(p, m);
    if (!has_scheduled) p->next_restart_ms = 0;
    apply(m, plan, begins, has_scheduled);
    return PLAN_CHANGED;
}
