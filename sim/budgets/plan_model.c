/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/plan_model.h"

#include "node/meters.h"

#include <stdlib.h>

#define LAG_MS_MAX (5 * (int64_t)MINUTE_MS)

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

/* --- A provider that starts its periods slightly later --- */

static struct model_start_record current_start(const struct plan_model *p, const struct credit_model *m)
{
    const int64_t ms = m->period.start_ms;
    return p->start.period_ms == ms ? p->start : (struct model_start_record){ ms, ms, BEGUN_BY_RENEWAL };
}

/* For a restart. */
static bool continues_period(const struct plan_model *p, const struct credit_model *m, const struct model_plan *plan,
                             int64_t start_ms)
{
    const struct model_start_record s = current_start(p, m);
    const bool is_other_plan = plan->amount != m->plan.amount || plan->period_ms != m->plan.period_ms;
    if (s.period_ms == 0 || s.cause == BEGUN_BY_CALL || (s.cause == BEGUN_AND_CONFIRMED && is_other_plan)) return false;
    return llabs(start_ms - s.renewal_ms) <= LAG_MS_MAX;
}

/* A restart that continues the period applies as of the provider's start, if that is still ahead. */
static int64_t restart_time_ms(const struct plan_model *p, const struct credit_model *m, const struct model_plan *plan)
{
    const int64_t start_ms = period_start_ms(plan, current_start(p, m).renewal_ms + LAG_MS_MAX);
    const bool passes_switch = m->next_plan.period_ms > 0 && m->next_plan.switch_ms <= start_ms;
    return !passes_switch && continues_period(p, m, plan, start_ms) ? later(start_ms, m->now_ms) : m->now_ms;
}

/* A restart that is scheduled for just after a renewal replaces it. */
static struct model_plan resolve_scheduled_restart(const struct credit_model *m, struct model_plan_call call)
{
    const int64_t renewal_ms = period_start_ms(&m->plan, call.plan.start_ms), lag_ms = call.plan.start_ms - renewal_ms;
    if (renewal_ms > m->now_ms && lag_ms > 0 && lag_ms <= LAG_MS_MAX) {
        call.plan.start_ms = renewal_ms;
        call.plan.has_dated_start = true;
    }
    return resolve(m, &call);
}

/* The record of the period after a call that applies at once. The caller corrects its period_ms. */
static struct model_start_record next_start(const struct plan_model *p, const struct credit_model *m,
                                            const struct model_plan *plan, bool begins, bool is_import)
{
    const int64_t start_ms = period_start_ms(plan, m->now_ms);
    const bool has_new_start = plan->start_ms != m->plan.start_ms || plan->has_dated_start != m->plan.has_dated_start;
    if (m->period.start_ms == 0 || begins)
        return (struct model_start_record){ 0, start_ms,
                                            start_ms == plan->switch_ms && !is_import ? BEGUN_BY_CALL
                                                                                      : BEGUN_BY_RENEWAL };
    if (is_import && has_new_start && start_ms >= m->period.start_ms)
        return (struct model_start_record){ 0, start_ms, BEGUN_BY_RENEWAL };
    return current_start(p, m);
}

static void record_start(struct plan_model *p, const struct credit_model *m, struct model_start_record start)
{
    p->start =
        (struct model_start_record){ m->period.start_ms, later(start.renewal_ms, m->period.start_ms), start.cause };
}

/* --- Changes --- */

static bool begins_period(const struct plan_model *p, const struct credit_model *m, const struct model_plan *plan,
                          enum model_start start)
{
    const int64_t start_ms = period_start_ms(plan, m->now_ms);
    if (m->period.start_ms == 0 || is_scheduled(m, plan) || start_ms <= m->period.start_ms) return false;
    if (start == MODEL_START_RESTART) return plan->switch_ms > p->restart_ms && !continues_period(p, m, plan, start_ms);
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
    if (p->restart_ms > m->now_ms) p->restart_ms = 0;
    if (p->next_restart_ms <= m->now_ms) p->restart_ms = later(p->restart_ms, p->next_restart_ms);
    if (p->next_restart_ms <= m->now_ms) p->next_restart_ms = 0;
    if (p->restart_ms > 0) p->restart_ms = later(p->restart_ms, m->switched_ms);
}

static enum plan_outcome change(struct plan_model *p, struct credit_model *m, const struct model_plan_call *call)
{
    struct model_plan plan = resolve(m, call);
    const bool is_restart = call->start == MODEL_START_RESTART;
    const bool is_unordered = is_restart && call->as_of_ms <= p->as_of_ms;
    const int64_t sent_ms = m->now_ms;
    count_begun_restarts(p, m);
    if (is_restart) m->now_ms = restart_time_ms(p, m, &plan);
    if (is_restart && is_scheduled(m, &plan)) plan = resolve_scheduled_restart(m, *call);
    const bool is_ahead = plan.switch_ms > m->now_ms;
    if (is_unordered && plan.switch_ms < (is_ahead ? p->next_restart_ms : p->restart_ms)) return PLAN_OUTDATED;
    const bool begins = begins_period(p, m, &plan, call->start);
    const bool keeps_scheduled =
        is_unordered && !is_ahead && ((m->period.start_ms > 0 && !begins) || plan.switch_ms < p->next_restart_ms);
    if (!keeps_scheduled) p->next_restart_ms = is_restart && is_ahead ? plan.switch_ms : 0;
    if (is_restart && !is_ahead) p->restart_ms = later(is_unordered ? p->restart_ms : 0, plan.switch_ms);
    const bool applies_now = !is_scheduled(m, &plan), changes = has_effect(m, &plan, begins, keeps_scheduled);
    struct model_start_record start = applies_now ? next_start(p, m, &plan, begins, false) : current_start(p, m);
    const bool has_seen_start = call->as_of_ms == 0 || call->as_of_ms >= plan.switch_ms;
    if (is_restart && applies_now && !begins && has_seen_start && continues_period(p, m, &plan, plan.switch_ms))
        start.cause = BEGUN_AND_CONFIRMED;
    if (changes && m->now_ms > sent_ms) m->period.start_ms = m->now_ms;
    if (changes) apply(m, plan, begins, keeps_scheduled);
    record_start(p, m, start);
    return changes ? PLAN_CHANGED : PLAN_UNCHANGED;
}

static bool repeats_latest(const struct credit_model *m, const struct model_plan_call *call)
{
    const struct model_plan *next = &m->next_plan;
    if (call->start != MODEL_START_PLAIN) return false;
    if (next->period_ms == 0) return is_same_plan(&call->plan, &m->plan);
    return next->switch_ms == next->start_ms && is_same_plan(&call->plan, next);
}

/* A period that starts slightly ahead counts as begun. Returns the time, which the caller restores. */
static int64_t enter_period(struct credit_model *m)
{
    const int64_t now_ms = m->now_ms;
    m->now_ms = later(now_ms, m->period.start_ms);
    return now_ms;
}

enum plan_outcome plan_model_set(struct plan_model *p, struct credit_model *m, struct model_plan_call call)
{
    if (call.as_of_ms > 0 && call.as_of_ms < p->as_of_ms) return PLAN_OUTDATED;
    for (uint32_t i = 0; call.as_of_ms == p->as_of_ms && i < p->calls_count; i++) {
        if (p->calls[i].start == call.start && is_same_plan(&p->calls[i].plan, &call.plan)) return PLAN_REPLAYED;
    }
    struct plan_model changed = *p;
    const int64_t now_ms = enter_period(m);
    const enum plan_outcome outcome = repeats_latest(m, &call) ? PLAN_UNCHANGED : change(&changed, m, &call);
    m->now_ms = now_ms;
    if (outcome != PLAN_OUTDATED) *p = changed;
    if (outcome == PLAN_OUTDATED || call.as_of_ms == 0) return outcome;
    if (call.as_of_ms > p->as_of_ms) p->calls_count = 0;
    if (p->calls_count == MODEL_CALLS_MAX) memmove(p->calls, p->calls + 1, --p->calls_count * sizeof *p->calls);
    p->calls[p->calls_count++] = call;
    p->as_of_ms = call.as_of_ms;
    return outcome;
}

static enum plan_outcome update(struct plan_model *p, struct credit_model *m, struct model_plan_call call,
                                bool is_dry_run)
{
    const struct model_plan plan = resolve(m, &call);
    const bool has_scheduled = m->next_plan.period_ms > 0, begins = begins_period(p, m, &plan, call.start);
    if (!has_effect(m, &plan, begins, has_scheduled)) return PLAN_UNCHANGED;
    if (has_scheduled && is_scheduled(m, &plan)) return PLAN_SKIPPED;
    if (is_dry_run) return PLAN_CHANGED;
    count_begun_restarts(p, m);
    if (!has_scheduled) p->next_restart_ms = 0;
    const struct model_start_record start =
        is_scheduled(m, &plan) ? current_start(p, m) : next_start(p, m, &plan, begins, true);
    apply(m, plan, begins, has_scheduled);
    record_start(p, m, start);
    return PLAN_CHANGED;
}

enum plan_outcome plan_model_update(struct plan_model *p, struct credit_model *m, struct model_plan_call call,
                                    bool is_dry_run)
{
    const int64_t now_ms = enter_period(m);
    const enum plan_outcome outcome = update(p, m, call, is_dry_run);
    m->now_ms = now_ms;
    return outcome;
}
