/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/plan.h"

#include "command/meter/usage_range.h"

#define KEPT_CYCLE_WORD "renewal"

static const char *const stage_names[] = { [PLAN_SCHEDULED] = "next", [PLAN_SWITCHED] = "previous" };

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

/* The allowance differs from that of the credits by rule (2) of terms.h. */
void plan_load(struct terms *t, struct bytes field)
{
    struct allowance a;
    if (!allowance_decode(&field, &a) || a.period == PERIOD_NONE) return;
    const struct grant *period = credits_current_period(&t->credits);
    if (period && period->end_ms <= t->run->now_ms) t->credits.allowance = a; /* for the renewal */
    if (!allowance_equal(&a, &t->credits.allowance)) (void)apply_allowance(t, &a);
    const bool is_scheduled = bytes_equal(word_take(&field), bytes_of_text(stage_names[PLAN_SCHEDULED]));
    if (word_take_time(&field, &t->plan.switch_ms) && allowance_decode(&field, &t->plan.other) &&
        t->plan.other.period != PERIOD_NONE && credits_current_period(&t->credits))
        set_stage(t, is_scheduled ? PLAN_SCHEDULED : PLAN_SWITCHED);
    t->plan.keeps_cycle = bytes_equal(word_take(&field), bytes_of_text(KEPT_CYCLE_WORD));
    t->plan.stored_stage = t->plan.stage;
}

void plan_store(struct terms *t)
{
    struct buffer *text = run_text(t->run);
    allowance_encode(&t->credits.allowance, text);
    if (t->plan.stage != PLAN_STEADY) {
        word_add(text, bytes_of_text(stage_names[t->plan.stage]));
        word_add_integer(text, t->plan.switch_ms);
        allowance_encode(&t->plan.other, text);
        if (t->plan.keeps_cycle) word_add(text, bytes_of_text(KEPT_CYCLE_WORD));
    }
    run_write_field(t->run, run_key(t->run, t->name, PART_SUMS), bytes_of_text("allowance"), 0);
    t->plan.stored_stage = t->plan.stage;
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

static void store_change(struct terms *t)
{
    t->exist = t->have_changed = true;
    plan_store(t);
}

void plan_schedule(struct terms *t, const struct allowance *a, int64_t switch_ms, bool keeps_cycle)
{
    REQUIRE(switch_ms > t->run->now_ms && credits_current_period(&t->credits));
    t->plan = (struct plan){ .switch_ms = switch_ms, .keeps_cycle = keeps_cycle, .other = *a };
    set_stage(t, PLAN_SCHEDULED);
    store_change(t);
}

void plan_replace(struct terms *t, const struct allowance *a, const struct time_zone *zone, int64_t now_ms,
                  bool begins_period)
{
    set_stage(t, PLAN_STEADY);
    if (begins_period) {
        const struct past_period past = credits_restart(&t->credits, a, now_ms, zone);
        if (past.end_ms > 0) t->past = past;
    } else if (!run_note(t->run, credits_set_allowance(&t->credits, a, now_ms, zone))) {
        return;
    }
    store_change(t);
}
