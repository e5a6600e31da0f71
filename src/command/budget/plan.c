/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/plan.h"

#include "command/budget/plan_versions.h"
#include "command/meter/usage_range.h"

/* A stored zone that is missing is this node's fault. A granted request then goes on in the stored period. */
bool plan_load_zone(struct budget_run *r, const char *name, bool is_stored, struct buffer *file,
                    struct time_zone *ret_zone)
{
    char detail[METER_DETAIL_BYTES];
    const struct service *service = r->context->service;
    const enum err err = time_zone_load(bytes_of_text(name), service->ops->read_zone, file, ret_zone, detail);
    if (err != ERR_INVALID) return run_note(r, err);
    if (!is_stored) return run_refuse(r, REFUSAL_INVALID, "%s", detail);
    if (service->ops->report_missing_zone) service->ops->report_missing_zone(service->server, name);
    if (budget_step_follows_hold(r->call->step)) return false;
    return run_refuse(r, REFUSAL_NO_ZONE, "this node's tzdata lacks the budget's time zone %s; use another node", name);
}

/* False if the node lacks the zone. */
static bool apply_allowance(struct terms *t, const struct allowance *a)
{
    struct buffer file = { 0 };
    struct time_zone zone;
    const bool has_zone = plan_load_zone(t->run, a->zone, true, &file, &zone);
    if (has_zone) (void)run_note(t->run, credits_set_allowance(&t->credits, a, t->run->now_ms, &zone));
    buffer_release(&file);
    t->have_changed = true;
    return has_zone;
}

static void set_stage(struct terms *t, enum plan_stage stage)
{
    t->plan.stage = stage;
    credits_cut_period(&t->credits, stage == PLAN_SCHEDULED ? t->plan.switch_ms : 0);
}

/* --- Storage --- */

/* A period that begins inside the credits' own has been begun by another region, unless a wrong clock has left it. */
static bool follows_plan(const struct credits *credits, const struct plan_state *s)
{
    if (!allowance_equal(&s->allowance, &credits->allowance)) return false;
    const int64_t start_ms = s->stamp.start.ms;
    return start_ms <= credits->period_start_ms || start_ms >= credits_renewal_ms(credits) ||
           start_ms == credits->origin.start_ms;
}

static void adopt(struct terms *t, const struct plan_state *s, enum plan_sync sync)
{
    t->plan = s->plan;
    t->stamp = s->stamp;
    t->plan_sync = sync;
    t->have_changed |= sync == PLAN_MERGED;
    set_stage(t, s->plan.stage);
}

void plan_load(struct terms *t, struct bytes field)
{
    struct plan_merge merge;
    const struct plan_state *s = &merge.result.state;
    if (!plan_state_decode(&field, &merge.result.state)) return;
    const bool is_merged = plan_versions_merge(t, &s->stamp, &merge);
    if (follows_plan(&t->credits, s) && (!is_merged || merge.allowance_max <= s->allowance.amount))
        adopt(t, s, is_merged ? PLAN_MERGED : PLAN_AS_STORED);
    else
        t->plan_sync = PLAN_UNRESTORED;
}

void plan_store(struct terms *t)
{
    if (t->plan_sync == PLAN_MERGED) {
        const struct plan_merge merge = plan_versions_read(t);
        plan_versions_store(t, &merge.result.order);
    } else if (t->plan.stage != t->plan.stored_stage) {
        plan_versions_store_stage(t);
    }
}

/* --- Restoring, by rule (4) --- */

/* Makes the current allowance the one that applies in the period with this start. */
static void choose_stage(struct plan_state *s, int64_t period_ms)
{
    const enum plan_stage stage = period_ms < s->plan.switch_ms ? PLAN_SCHEDULED : PLAN_SWITCHED;
    if (s->plan.stage == PLAN_STEADY || s->plan.stage == stage) return;
    const struct allowance former = s->allowance;
    s->allowance = s->plan.other;
    s->plan.other = former;
    s->plan.stage = stage;
}

/* When the plan was set. Any later time would let a read move the period's end, and so skip a renewal. */
static int64_t change_time_ms(const struct terms *t, const struct plan_stamp *stamp)
{
    const struct grant *period = credits_current_period(&t->credits);
    const int64_t ms = stamp->changed_ms > 0 ? stamp->changed_ms : period ? period->end_ms - 1 : INT64_MAX;
    return later_ms(ms < t->run->now_ms ? ms : t->run->now_ms, later_ms(t->credits.period_start_ms, stamp->start.ms));
}

static bool restore_credits(struct terms *t, const struct plan_merge *merge, const struct time_zone *zone,
                            decimal spent, decimal lasting)
{
    struct credits *credits = &t->credits;
    const struct allowance *a = &merge->result.state.allowance;
    const struct plan_stamp *stamp = &merge->result.state.stamp;
    const int64_t at_ms = change_time_ms(t, stamp), own_ms = credits->period_start_ms;
    if (!credits_current_period(credits)) {
        if (!run_note(t->run, credits_set_allowance(credits, a, at_ms, zone))) return false;
    } else if (stamp->start.ms > own_ms && allowance_period_start_ms(a, zone, at_ms) > own_ms) {
        const decimal earlier_costs = amount_within(stamp->period_base - credits->spent, spent - credits->spent);
        credits_divide(credits, credits->spent + earlier_costs, lasting);
        t->past = credits_restart(credits, a, at_ms, zone);
        credits->period_start_ms = stamp->start.ms;
    }
    struct grant *period = credits_current_period(credits);
    const decimal highest = merge->allowance_max > a->amount ? merge->allowance_max : a->amount;
    if (credits->period_start_ms > 0 && period->amount < highest) period->amount = highest;
    credits_divide(credits, spent, lasting);
    return run_note(t->run, credits_set_allowance(credits, a, at_ms, zone));
}

void plan_restore(struct terms *t, decimal spent, decimal lasting)
{
    if (t->plan_sync != PLAN_UNRESTORED) return;
    struct plan_merge merge = plan_versions_read(t);
    struct plan_state *s = &merge.result.state;
    struct buffer file = { 0 };
    struct time_zone zone;
    choose_stage(s, later_ms(t->credits.period_start_ms, s->stamp.start.ms));
    if (t->run->err == ERR_OK && plan_load_zone(t->run, s->allowance.zone, true, &file, &zone) &&
        restore_credits(t, &merge, &zone, spent, lasting))
        adopt(t, s, PLAN_MERGED);
    buffer_release(&file);
}

/* --- Advancing --- */

/* False if the node lacks the zone. */
static bool advance_to(struct terms *t, int64_t ms, decimal lasting)
{
    struct credits *credits = &t->credits;
    const bool is_in_period = credits_are_in_period(credits, ms);
    if (is_in_period && (credits->count == 0 || credits->grants[0].end_ms > ms)) return true;
    const struct jump_origin origin = credits->origin;
    struct buffer file = { 0 };
    struct time_zone zone = { 0 };
    const bool has_zone = is_in_period || plan_load_zone(t->run, credits->allowance.zone, true, &file, &zone);
    const struct past_period past = has_zone ? credits_advance(credits, ms, &zone, lasting) : t->past;
    if (past.end_ms > 0) t->past = past;
    t->have_changed = true;
    t->has_jumped |= memcmp(&origin, &credits->origin, sizeof origin) != 0;
    buffer_release(&file);
    return has_zone;
}

/* In either direction. A period that was cut keeps that end. */
static void switch_allowance(struct terms *t)
{
    const struct allowance former = t->credits.allowance;
    t->credits.allowance = t->plan.other;
    t->credits.uncut_end_ms = 0;
    t->plan.other = former;
    t->have_changed = true;
    set_stage(t, t->plan.stage == PLAN_SCHEDULED ? PLAN_SWITCHED : PLAN_SCHEDULED);
}

/* The time may pass periods of both allowances, which counts as one jump. */
static void advance_over_switch(struct terms *t, decimal lasting)
{
    struct credits *credits = &t->credits;
    const int64_t now_ms = t->run->now_ms;
    const struct jump_origin left = credits_jump_origin(credits);
    const bool returns = credits->origin.start_ms >= t->plan.switch_ms && now_ms >= credits->origin.start_ms &&
                         now_ms < credits->origin.end_ms;
    if (!returns && !advance_to(t, t->plan.switch_ms - 1, lasting)) return;
    switch_allowance(t);
    if (!advance_to(t, now_ms, lasting) || credits->period_start_ms <= left.end_ms) return;
    credits->origin = left;
    t->has_jumped = true;
}

/* Release 0.7.0 or another region has renewed the former allowance, so the period keeps its spending. */
static void switch_late(struct terms *t, decimal lasting)
{
    const struct allowance former = t->credits.allowance;
    credits_cut_period(&t->credits, 0);
    if (!advance_to(t, t->run->now_ms, lasting) || !apply_allowance(t, &t->plan.other)) return;
    t->plan.other = former;
    t->plan.stage = PLAN_SWITCHED;
}

void plan_advance(struct terms *t, decimal lasting)
{
    const int64_t now_ms = t->run->now_ms, switch_ms = t->plan.switch_ms;
    if (t->plan.stage == PLAN_SCHEDULED && now_ms >= switch_ms) {
        (t->credits.period_start_ms < switch_ms ? advance_over_switch : switch_late)(t, lasting);
        return;
    }
    const bool is_back = t->plan.stage == PLAN_SWITCHED && now_ms < switch_ms;
    if (is_back) switch_allowance(t);
    (void)advance_to(t, now_ms, lasting);
    if (is_back && t->credits.period_start_ms >= switch_ms) switch_allowance(t); /* rule (5) of credits.h */
}

/* --- Setting --- */

void plan_schedule(struct terms *t, const struct allowance *a, int64_t switch_ms, bool keeps_cycle)
{
    REQUIRE(switch_ms > t->run->now_ms && credits_current_period(&t->credits));
    t->plan = (struct plan){ .switch_ms = switch_ms, .keeps_cycle = keeps_cycle, .other = *a };
    set_stage(t, PLAN_SCHEDULED);
    t->have_changed = true;
}

void plan_replace(struct terms *t, const struct allowance *a, const struct time_zone *zone, int64_t now_ms,
                  bool begins_period)
{
    set_stage(t, PLAN_STEADY);
    if (begins_period) {
        const struct past_period past = credits_restart(&t->credits, a, now_ms, zone);
        if (past.end_ms > 0) t->past = past;
    } else {
        /* An allowance whose start is ahead of the period's would count as not having started. */
        if (now_ms > t->run->now_ms) t->credits.period_start_ms = later_ms(t->credits.period_start_ms, now_ms);
        (void)run_note(t->run, credits_set_allowance(&t->credits, a, now_ms, zone));
    }
    t->exist = t->have_changed = true;
}
