/* SPDX-License-Identifier: Apache-2.0 */
#include "command/budget/plan_change.h"

#include "command/budget/plan.h"
#include "command/meter/calendar.h"

#include <stdio.h>

#define PROVIDER_AHEAD_MS_MAX (5 * (int64_t)MINUTE_MS) /* of the provider's clock */
#define PROVIDER_LAG_MS_MAX (5 * (int64_t)MINUTE_MS)   /* of its periods */

bool plan_change_is_latest(const struct terms *t, const struct plan_change *c)
{
    if (c->start_kind != START_PLAIN || c->keeps_scheduled) return false;
    if (t->plan.stage != PLAN_SCHEDULED) return allowance_equal(&c->allowance, &t->credits.allowance);
    return !t->plan.keeps_cycle && allowance_equal(&c->allowance, &t->plan.other);
}

/* --- Resolving --- */

static bool load_zone(struct terms *t, struct plan_change *c, const char *name)
{
    buffer_clear(&c->zone_file);
    return plan_load_zone(t->run, name, strcmp(name, t->credits.allowance.zone) == 0, &c->zone_file, &c->zone);
}

static bool is_near(int64_t a_ms, int64_t b_ms)
{
    return a_ms >= b_ms - PROVIDER_LAG_MS_MAX && a_ms <= b_ms + PROVIDER_LAG_MS_MAX;
}

/* False if the time cannot be stored. */
static bool set_start(struct allowance *a, int64_t ms)
{
    snprintf(a->start, sizeof a->start, "%s", calendar_format(ms, 0).text);
    return calendar_parse(bytes_of_text(a->start), &(struct parsed_time){ 0 });
}

static bool start_at_renewal(struct terms *t, struct plan_change *c)
{
    struct allowance *a = &c->allowance;
    if (!c->has_zone) memcpy(a->zone, t->credits.allowance.zone, sizeof a->zone);
    return set_start(a, credits_renewal_ms(&t->credits)) ||
           run_refuse(t->run, REFUSAL_INVALID, "the budget does not renew before the year 9999");
}

static int day_of_month(const struct time_zone *zone, int64_t ms)
{
    return calendar_date(time_zone_to_local_ms(zone, ms) / (int64_t)DAY_MS).day;
}

/* Rule (5) in a month that lacks the cycle's day. The cycle keeps that day, and moves by the provider's lag. False if
 * the start cannot be stored. */
static bool shift_cycle(struct allowance *kept, const struct allowance *stored, const struct plan_change *c)
{
    if (c->start_kind != START_RESTART || kept->period < PERIOD_MONTH || !kept->start[0]) return true;
    const int64_t first_ms = allowance_start_ms(kept, &c->zone);
    const int64_t renewal_ms = allowance_period_start_ms(kept, &c->zone, c->start_ms + PROVIDER_LAG_MS_MAX);
    /* A cancelled subscription has no cycle at the provider, but the latest cancellation may have been withdrawn. */
    if (stored->amount == 0 && !is_near(c->latest_restart_ms, renewal_ms)) return true;
    if (renewal_ms == c->start_ms || !is_near(c->start_ms, renewal_ms) ||
        allowance_period_start_ms(stored, &c->zone, renewal_ms) != renewal_ms ||
        day_of_month(&c->zone, renewal_ms) == day_of_month(&c->zone, first_ms))
        return true;
    return first_ms > PROVIDER_LAG_MS_MAX && set_start(kept, first_ms + c->start_ms - renewal_ms);
}

static bool keep_cycle_of(struct terms *t, struct plan_change *c, const struct allowance *stored)
{
    struct allowance kept = c->allowance;
    memcpy(kept.start, stored->start, sizeof kept.start);
    if (!c->has_zone) memcpy(kept.zone, stored->zone, sizeof kept.zone);
    if (!load_zone(t, c, kept.zone)) return false;
    c->start_ms = allowance_start_ms(&c->allowance, &c->zone);
    if (!shift_cycle(&kept, stored, c) || allowance_period_start_ms(&kept, &c->zone, c->start_ms) != c->start_ms)
        return false;
    c->allowance = kept;
    return true;
}

/* Rule (2). The provider may have withdrawn a change of the period that has taken effect here. */
static bool keep_cycle(struct terms *t, struct plan_change *c)
{
    const struct allowance *former = &t->plan.other, *current = &t->credits.allowance;
    const bool returns = c->start_kind == START_RESTART && t->plan.stage == PLAN_SWITCHED &&
                         c->allowance.period == former->period && former->period != current->period;
    return (returns && keep_cycle_of(t, c, former)) || (t->run->err == ERR_OK && keep_cycle_of(t, c, current));
}

static bool resolve_start(struct terms *t, struct plan_change *c)
{
    const bool may_keep_cycle = c->start_kind != START_PLAIN || (c->as_of_ms > 0 && c->allowance.start[0]);
    c->keeps_cycle = credits_current_period(&t->credits) && may_keep_cycle && keep_cycle(t, c);
    if (t->run->err != ERR_OK || (!c->keeps_cycle && !load_zone(t, c, c->allowance.zone))) return false;
    if (!c->keeps_cycle) c->start_ms = allowance_start_ms(&c->allowance, &c->zone);
    return true;
}

/* Rule (5), for a period of the new allowance that has this start. */
static bool continues_period(const struct terms *t, const struct plan_change *c, int64_t start_ms)
{
    const struct allowance *current = &t->credits.allowance;
    const bool is_same_plan = c->allowance.amount == current->amount && c->allowance.period == current->period;
    return c->start_kind == START_RESTART && c->period.ms > 0 && is_near(start_ms, c->period.renewal_ms) &&
           (c->period.cause == CAUSE_RENEWAL || (c->period.cause == CAUSE_CONFIRMED && is_same_plan));
}

/* The time as of which the change applies. It may be a few minutes ahead. */
static int64_t effective_ms(const struct terms *t, const struct plan_change *c)
{
    const int64_t now_ms = t->run->now_ms;
    /* Scheduling it would let the event's second change, such as a cancellation, replace it. */
    const bool provider_has_begun = c->start_kind == START_RESTART && c->start_ms > now_ms &&
                                    c->start_ms <= c->as_of_ms && c->start_ms - now_ms <= PROVIDER_AHEAD_MS_MAX;
    if (provider_has_begun) return c->start_ms;
    /* Otherwise the renewed period would end when the provider's begins. */
    const int64_t start_ms =
        allowance_period_start_ms(&c->allowance, &c->zone, c->period.renewal_ms + PROVIDER_LAG_MS_MAX);
    const bool passes_switch = t->plan.stage == PLAN_SCHEDULED && t->plan.switch_ms <= start_ms;
    return start_ms > later_ms(now_ms, c->period.ms) && !passes_switch && continues_period(t, c, start_ms) ? start_ms
                                                                                                           : now_ms;
}

/* Rule (6). `request` is the allowance before it was resolved. */
static bool replace_renewal(struct terms *t, struct plan_change *c, struct allowance request)
{
    const struct allowance *current = &t->credits.allowance;
    if (!load_zone(t, c, current->zone)) return false;
    const int64_t renewal_ms = allowance_period_start_ms(current, &c->zone, c->start_ms);
    const bool is_ahead = renewal_ms > later_ms(t->run->now_ms, t->credits.period_start_ms);
    c->allowance = request;
    if (is_ahead && renewal_ms < c->start_ms && is_near(c->start_ms, renewal_ms))
        REQUIRE(set_start(&c->allowance, renewal_ms));
    return resolve_start(t, c);
}

bool plan_change_resolve(struct terms *t, struct plan_change *c)
{
    const bool has_cycle = credits_current_period(&t->credits) != NULL;
    if (t->run->err != ERR_OK || (has_cycle && c->start_kind == START_AT_RENEWAL && !start_at_renewal(t, c)))
        return false;
    const struct allowance request = c->allowance;
    if (!resolve_start(t, c)) return false;
    c->now_ms = effective_ms(t, c);
    const int64_t current_ms = t->credits.period_start_ms;
    c->is_scheduled = current_ms > 0 && c->start_ms > c->now_ms && c->start_ms > current_ms;
    return !has_cycle || !c->is_scheduled || c->start_kind != START_RESTART || replace_renewal(t, c, request);
}

void plan_change_release(struct plan_change *c)
{
    buffer_release(&c->zone_file);
}

/* --- Applying --- */

/* Rules (3) to (5). */
bool plan_change_begins_period(const struct terms *t, const struct plan_change *c)
{
    /* A move between two time zones is small, except for the shortest periods. */
    static const int64_t small_moves_ms[PERIOD_COUNT] = {
        0, 5 * MINUTE_MS, 2 * HOUR_MS, 26 * HOUR_MS, 26 * HOUR_MS, 26 * HOUR_MS, 26 * HOUR_MS
    };
    const struct credits *credits = &t->credits;
    const int64_t start_ms = allowance_period_start_ms(&c->allowance, &c->zone, c->now_ms);
    const bool has_period = credits->period_start_ms > 0 && credits_current_period(credits);
    if (c->is_scheduled || !has_period || start_ms <= credits->period_start_ms) return false;
    if (c->start_kind == START_RESTART) return c->is_new_restart && !continues_period(t, c, start_ms);
    return credits_renewal_ms(credits) - start_ms <=
           small_moves_ms[lesser(c->allowance.period, credits->allowance.period)];
}

bool plan_change_has_effect(const struct terms *t, const struct plan_change *c)
{
    const bool has_scheduled = t->plan.stage == PLAN_SCHEDULED;
    if (allowance_equal(&c->allowance, &t->credits.allowance))
        return (has_scheduled && !c->keeps_scheduled) || plan_change_begins_period(t, c);
    return !(c->is_scheduled && has_scheduled && c->start_ms == t->plan.switch_ms &&
             allowance_equal(&c->allowance, &t->plan.other));
}

/* An allowance that has not started is the current one, but stays as if it were scheduled. */
static struct plan scheduled_plan(const struct terms *t)
{
    const struct credits *credits = &t->credits;
    if (credits->period_start_ms > 0 || !credits_current_period(credits)) return t->plan;
    return (struct plan){ PLAN_SCHEDULED, .switch_ms = credits_renewal_ms(credits), .other = credits->allowance };
}

static void apply_now(struct terms *t, const struct plan_change *c)
{
    const struct plan next = scheduled_plan(t);
    plan_replace(t, &c->allowance, &c->zone, c->now_ms, plan_change_begins_period(t, c));
    const bool has_started = t->run->err == ERR_OK && t->credits.period_start_ms > 0;
    if (c->keeps_scheduled && next.stage == PLAN_SCHEDULED && next.switch_ms > c->now_ms && has_started)
        plan_schedule(t, &next.other, next.switch_ms, next.keeps_cycle);
}

static void log_change(struct balance *b, const struct plan_change *c)
{
    const struct allowance *a = &c->allowance;
    struct budget_run *r = b->run;
    struct buffer *text = run_text(r);
    buffer_printf(text, "%s per %s in %s", word_of_amount(a->amount).text, budget_period_names[a->period], a->zone);
    if (c->keeps_cycle || a->start[0])
        buffer_printf(text, " from %s", c->keeps_cycle ? calendar_format(c->start_ms, 0).text : a->start);
    if (c->start_kind == START_RESTART) buffer_text(text, ", with restart");
    if (run_note(r, buffer_end(text)))
        command_audit_key(r->context, AUDIT_BUDGET_ALLOWANCE, r->context->db, b->name, buffer_view(text));
}

static void change_allowance(struct balance *b, const struct plan_change *c)
{
    struct terms *t = &b->terms;
    balance_prepare_allowance(b);
    if (c->is_scheduled && !allowance_equal(&c->allowance, &t->credits.allowance))
        plan_schedule(t, &c->allowance, c->start_ms, c->keeps_cycle);
    else
        apply_now(t, c);
    balance_divide(b);
    b->has_new_plan = true;
    log_change(b, c);
}

/* Rule (5): the current period's start, as it will be after a change that applies at once. */
static struct period_start next_start(const struct terms *t, const struct plan_change *c)
{
    struct period_start s = c->period; /* it counts as begun even if its start is slightly ahead */
    const int64_t start_ms = allowance_period_start_ms(&c->allowance, &c->zone, later_ms(c->now_ms, s.ms));
    if (s.ms == 0 || plan_change_begins_period(t, c)) {
        const bool is_named = start_ms == c->start_ms && !c->is_import;
        return (struct period_start){ start_ms, start_ms, is_named ? CAUSE_CALL : CAUSE_RENEWAL };
    }
    if (c->is_import && start_ms >= s.ms && strcmp(c->allowance.start, t->credits.allowance.start) != 0)
        return (struct period_start){ s.ms, start_ms, CAUSE_RENEWAL };
    const bool is_announcement = c->as_of_ms > 0 && c->as_of_ms < c->start_ms;
    if (!is_announcement && continues_period(t, c, c->start_ms)) s.cause = CAUSE_CONFIRMED;
    return s;
}

void plan_change_apply(struct balance *b, struct plan_change *c)
{
    struct terms *t = &b->terms;
    if (b->run->err != ERR_OK) return;
    struct period_start start = c->is_scheduled ? c->period : next_start(t, c);
    if (plan_change_has_effect(t, c)) change_allowance(b, c);
    start.ms = t->credits.period_start_ms;
    start.renewal_ms = later_ms(start.renewal_ms, start.ms);
    c->period = start;
}
