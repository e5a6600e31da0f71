/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/provider.h"

#include "command/meter/calendar.h"
#include "keyspace/meter/bucket.h"
#include "sim/world/world.h"

#include <stdlib.h>

#define DAY ((int64_t)DAY_MS)
#define FREE_ALLOWANCE 20

const char *const billing_interval_names[BILLING_INTERVALS] = { "week", "month", "year" };

/* --- Times --- */

static int day_of(int64_t ms)
{
    return calendar_date(ms / DAY).day;
}

/* That day of a later month, or else its last day, at the same time of day. */
static int64_t add_months(int64_t ms, int months, int day)
{
    const struct date_parts date = calendar_date(ms / DAY);
    const int64_t wanted = calendar_days((struct date_parts){ date.year, date.month + months, day });
    const int64_t last = calendar_days((struct date_parts){ date.year, date.month + months + 1, 1 }) - 1;
    return (wanted < last ? wanted : last) * DAY + ms % DAY;
}

int64_t provider_draw_ms(struct sim *s, uint64_t max_ms)
{
    return INT64_C(1000) * sim_random(s, (uint32_t)(max_ms / 1000));
}

int64_t provider_draw_change_ms(const struct provider *p, int64_t now_ms)
{
    struct sim *s = p->sim;
    const int64_t end_ms = p->latest.end_ms;
    const uint32_t kind = sim_random(s, 8);
    if (p->latest.number == 0 || kind == 0)
        return add_months(now_ms, 1, 29 + (int)sim_random(s, 2)) + provider_draw_ms(s, HOUR_MS);
    if (kind == 1) return now_ms;
    if (kind == 2) return now_ms + provider_draw_ms(s, 10 * MINUTE_MS);
    if (kind == 3 && end_ms < now_ms + 40 * DAY) return end_ms - provider_draw_ms(s, sim_random(s, 2) * HOUR_MS);
    if (kind == 4 && end_ms < now_ms + 40 * DAY) return end_ms + provider_draw_ms(s, 6 * MINUTE_MS);
    return now_ms + provider_draw_ms(s, 60 * DAY_MS);
}

bool provider_may_pass_for_renewal(const struct provider *p, int64_t start_ms, uint32_t handled)
{
    return handled < p->renewal_event && start_ms <= p->renewed_ms + PROVIDER_LAG_MS_MAX;
}

/* Without as_of, a webhook that arrives before the budget's renewal looks like a scheduled change. That can only happen
 * while the lags add up to less than the lead of the provider's clock. */
int64_t provider_unknown_lag_ms(const struct provider *p, bool knows_period)
{
    const int64_t lead_ms = INT64_C(1000) * PROVIDER_LEAD_S_MAX;
    return (knows_period ? 0 : p->lag_ms) + (!p->has_as_of && p->lag_ms > 0 && p->lag_ms <= lead_ms ? lead_ms : 0);
}

bool provider_is_in_short_month(const struct provider *p)
{
    return p->latest.plan.interval != BILLED_WEEKLY && day_of(p->latest.start_ms) < day_of(p->anchor_ms);
}

/* --- Periods --- */

static void begin_period(struct provider *p, int64_t start_ms)
{
    struct subscription_event *e = &p->latest;
    const int months = ++p->periods * (e->plan.interval == BILLED_YEARLY ? 12 : 1);
    e->start_ms = start_ms;
    e->end_ms = e->plan.allowance == 0              ? INT64_MAX
                : e->plan.interval == BILLED_WEEKLY ? start_ms + 7 * DAY
                                                    : add_months(p->anchor_ms, months, day_of(p->anchor_ms));
    e->has_next_plan = p->is_trial = false;
    p->is_end_implied = e->plan.allowance > 0;
}

static void begin_cycle(struct provider *p, int64_t start_ms)
{
    /* A budget takes February 28 for a renewal of its cycle of the 31st, until the next period corrects that. */
    const bool is_near_renewal = start_ms - p->latest.start_ms <= PROVIDER_LAG_MS_MAX ||
                                 llabs(start_ms - p->latest.end_ms) <= PROVIDER_LAG_MS_MAX;
    const bool is_like_renewal = is_near_renewal && day_of(start_ms + DAY) == 1;
    p->anchor_ms = start_ms;
    p->periods = 0;
    begin_period(p, start_ms);
    p->is_end_implied &= !is_like_renewal;
}

/* The cycle stays on its day. */
static int64_t lag_after(const struct provider *p, int64_t end_ms)
{
    return day_of(end_ms + p->lag_ms) == day_of(end_ms) ? p->lag_ms : 0;
}

static void add_event(struct provider *p, const struct subscription_event *previous, int64_t at_ms, bool is_news)
{
    p->latest.number++;
    p->latest.at_ms = at_ms;
    p->latest.next_start_ms = p->latest.end_ms;
    if (p->announces_lag && p->is_end_implied) p->latest.next_start_ms += lag_after(p, p->latest.end_ms);
    p->latest.is_ambiguous = at_ms == previous->at_ms && p->latest.start_ms == previous->start_ms;
    if (is_news) p->latest_news = p->latest.number;
}

bool provider_renew(struct provider *p, int64_t now_ms)
{
    const struct subscription_event old = p->latest;
    if (old.number == 0 || now_ms < old.end_ms) return false;
    const bool is_news = !old.has_next_plan && !p->is_end_implied;
    if (old.has_next_plan) p->latest.plan = old.next_plan;
    const int64_t lag_ms = lag_after(p, old.end_ms);
    const int64_t start_ms = old.end_ms + lag_ms;
    p->anchor_ms += lag_ms;
    (p->is_trial || p->latest.plan.interval != old.plan.interval ? begin_cycle : begin_period)(p, start_ms);
    add_event(p, &old, start_ms, is_news);
    p->renewal_event = p->latest.number;
    p->renewed_ms = old.end_ms;
    return true;
}

/* --- The customer's changes --- */

static enum billing_interval draw_interval(struct sim *s)
{
    return sim_random(s, 2) > 0 ? BILLED_MONTHLY : sim_random(s, 1) == 0 ? BILLED_WEEKLY : BILLED_YEARLY;
}

/* A free plan, or a trial that converts after one or two weeks, or a month. */
static void sign_up(struct provider *p, int64_t at_ms)
{
    const uint32_t kind = sim_random(p->sim, 3);
    p->latest.plan = (struct price_plan){ kind == 3 ? FREE_ALLOWANCE : 500, BILLED_MONTHLY };
    begin_cycle(p, at_ms);
    p->is_trial = kind < 3;
    if (kind >= 2) return;
    p->latest.end_ms = at_ms + 7 * DAY * (kind + 1);
    p->is_end_implied = false;
}

static bool change_plan(struct provider *p, int64_t at_ms)
{
    enum { NEW_CYCLE, DOWNGRADE, CANCEL, UPGRADE, TAKE_BACK };
    struct subscription_event *e = &p->latest;
    const bool takes_back = e->has_next_plan && sim_random(p->sim, 1) == 0;
    const uint32_t kind = e->plan.allowance == 0 ? NEW_CYCLE : takes_back ? TAKE_BACK : sim_random(p->sim, UPGRADE);
    if (!p->has_as_of && (kind == UPGRADE || e->has_next_plan)) return false;
    e->has_next_plan = kind == DOWNGRADE || kind == CANCEL;
    e->next_plan = kind == CANCEL ? (struct price_plan){ 0, e->plan.interval }
                                  : (struct price_plan){ e->plan.allowance / 2, draw_interval(p->sim) };
    if (kind == NEW_CYCLE || kind == UPGRADE) e->plan.allowance += 100 + sim_random(p->sim, 200);
    if (kind != NEW_CYCLE) return true;
    e->plan.interval = draw_interval(p->sim);
    begin_cycle(p, at_ms);
    return true;
}

bool provider_change(struct provider *p, int64_t now_ms)
{
    const struct subscription_event old = p->latest;
    const int64_t at_ms = now_ms - now_ms % 1000;
    if (at_ms < old.at_ms || (old.has_next_plan && at_ms == old.at_ms)) return false;
    if (!p->has_as_of && at_ms <= old.at_ms + INT64_C(1000) * PROVIDER_LEAD_S_MAX) return false;
    if (old.number == 0)
        sign_up(p, at_ms);
    else if (!change_plan(p, at_ms))
        return false;
    add_event(p, &old, at_ms, true);
    return true;
}
