/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/budgets/customer.h"

#include "sim/world/world.h"

static int64_t clamp(int64_t value, int64_t max)
{
    return value < 0 ? 0 : value < max ? value : max;
}

static void expect_range(const struct customer *c, const char *check, const char *what, int64_t value, int64_t min,
                         int64_t max)
{
    if (value >= min && value <= max) return;
    oracle_fail(c->provider.sim, 0, check, "customer %u: %s is %lld, but should be %s %lld", c->budget, what,
                (long long)value, value < min ? "at least" : "at most", (long long)(value < min ? min : max));
}

static void expect_equal(const struct customer *c, const char *check, const char *what, int64_t value, int64_t expected)
{
    expect_range(c, check, what, value, expected, expected);
}

static void count(const struct customer *c, enum check check, bool has_occurred)
{
    c->provider.sim->tally->checks[check] += has_occurred;
}

/* --- The subscription --- */

/* Whether the budget knows the current period only as a scheduled change, and the next one starts just after it. */
static bool follows_announcement(const struct customer *c, int64_t start_ms)
{
    const struct paid_period *period = &c->period;
    return c->newest_begun >= period->first_event && c->newest_confirmed < period->first_event &&
           start_ms <= period->start_ms + PROVIDER_LAG_MS_MAX;
}

void customer_note_event(struct customer *c)
{
    const struct subscription_event *e = &c->provider.latest;
    const bool keeps_spending = e->number != c->provider.renewal_event &&
                                (provider_may_pass_for_renewal(&c->provider, e->start_ms, c->newest_confirmed) ||
                                 follows_announcement(c, e->start_ms));
    if (e->start_ms != c->period.start_ms)
        c->period = (struct paid_period){ e->start_ms, e->number, .paid = keeps_spending ? c->period.paid : 0 };
}

void customer_note_set(struct customer *c, const struct subscription_event *event, bool is_last, int64_t sent_ms)
{
    /* Without as_of, a call before the period's start looks like the announcement of a renewal. */
    if ((c->provider.has_as_of || sent_ms >= event->start_ms) && event->number > c->newest_confirmed)
        c->newest_confirmed = event->number;
    count(c, CHECK_PLAN_OUTDATED, event->number < c->newest_handled && c->period.was_informed);
    if (event->number > c->newest_begun) c->newest_begun = event->number;
    if (event->number > c->newest_handled && is_last) c->newest_handled = event->number;
}

/* If the provider's clock is ahead, only an event with as_of can begin a period before the nodes' clocks do. */
static bool is_informed(const struct customer *c, int64_t now_ms)
{
    const struct provider *p = &c->provider;
    return c->newest_handled > 0 && c->newest_handled >= p->latest_news && c->newest_handled == c->newest_begun &&
           (now_ms >= c->period.start_ms || (p->has_as_of && c->newest_handled >= c->period.first_event));
}

static int64_t interval_named(const char *name)
{
    for (int64_t i = 0; i < BILLING_INTERVALS; i++) {
        if (strcmp(name, billing_interval_names[i]) == 0) return i;
    }
    return -1;
}

/* Rule (1). */
static void check_plan(const struct customer *c, const struct budget_reading *r)
{
    const struct subscription_event *e = &c->provider.latest;
    const int64_t unknown_lag_ms = provider_unknown_lag_ms(&c->provider, c->newest_begun >= c->period.first_event);
    count(c, CHECK_PLAN_LAG, unknown_lag_ms > 0 && c->period.paid_since_informed > 0);
    expect_equal(c, "PLAN", "the allowance", r->allowance, e->plan.allowance);
    expect_equal(c, "PLAN", "the interval", interval_named(r->period), e->plan.interval);
    expect_equal(c, "PLAN", "the next allowance", r->next_allowance, e->has_next_plan ? e->next_plan.allowance : -1);
    if (e->has_next_plan)
        expect_equal(c, "PLAN", "the next interval", interval_named(r->next_period), e->next_plan.interval);
    if (e->has_next_plan || c->provider.is_end_implied)
        expect_range(c, "PERIOD_END", "the period's end", r->period_end_ms, e->end_ms - unknown_lag_ms, e->end_ms);
}

static int64_t expiring_left(const struct budget_reading *r)
{
    return clamp(r->expiring, INT64_MAX);
}

static int64_t allowance_left(const struct budget_reading *r)
{
    return r->available - r->purchased - expiring_left(r);
}

void customer_check_purchases(const struct customer *c, const struct budget_reading *r)
{
    expect_equal(c, "SPENT", "the sum of the costs", r->spent, c->spent);
    expect_equal(c, "PURCHASED", "the purchased credit", r->purchased, c->purchased);
    expect_equal(c, "PURCHASED", "the expiring credit", expiring_left(r), c->expiring);
}

void customer_check(struct customer *c, const struct budget_reading *r)
{
    struct paid_period *period = &c->period;
    const int64_t allowance = c->provider.latest.plan.allowance;
    const bool informed = is_informed(c, r->sent_ms);
    customer_check_purchases(c, r);
    period->was_informed |= informed;
    if (period->was_informed)
        expect_range(c, "ALLOWANCE_TWICE", "the allowance that is paid or left",
                     period->paid_since_informed + allowance_left(r), 0, allowance);
    if (!informed) return;
    expect_range(c, "ALLOWANCE_LOST", "the allowance that is left", allowance_left(r),
                 clamp(allowance - period->paid, allowance), allowance);
    check_plan(c, r);
    count(c, CHECK_PLAN, true);
    count(c, CHECK_PLAN_LATE, period->paid > period->paid_since_informed);
    count(c, CHECK_PLAN_SHORT_MONTH, provider_is_in_short_month(&c->provider));
}

/* --- Purchases --- */

static uint32_t find_purchase(const struct customer *c, uint32_t id)
{
    uint32_t i = 0;
    while (i < c->purchases_count && c->purchases[i].id != id) i++;
    return i;
}

static int64_t sum_purchases(const struct customer *c, uint32_t first)
{
    int64_t sum = 0;
    for (uint32_t i = first; i < c->purchases_count; i++) sum += c->purchases[i].amount;
    return sum;
}

void customer_note_purchase(struct customer *c, uint32_t id, int64_t amount)
{
    if (find_purchase(c, id) < c->purchases_count) return;
    REQUIRE(c->purchases_count < PURCHASES_MAX);
    c->purchases[c->purchases_count++] = (struct purchase){ id, amount };
    c->purchased += amount;
}

void customer_note_partial_chargeback(struct customer *c, uint32_t id, int64_t amount)
{
    const uint32_t i = find_purchase(c, id);
    const int64_t revoked = clamp(amount, c->purchases[i].amount);
    const int64_t taken = clamp(c->purchased - sum_purchases(c, i + 1), revoked);
    if (revoked == 0) return;
    c->purchased -= taken;
    c->paid_by_revoked += revoked - taken;
    c->purchases[i].amount -= revoked;
    c->paid_since_chargeback = 0;
    count(c, CHECK_PURCHASED, true);
}

void customer_note_chargeback(struct customer *c, uint32_t id, bool is_absent)
{
    expect_equal(c, "PURCHASED", "the absence of a top-up", is_absent, find_purchase(c, id) == c->purchases_count);
    if (!is_absent) customer_note_partial_chargeback(c, id, INT64_MAX);
}

/* --- Costs. If the budget has renewed between the two readings, they do not show what the step found. --- */

static bool has_renewed(const struct budget_reading *before, const struct budget_reading *after)
{
    return before->period_end_ms != after->period_end_ms;
}

void customer_note_charge(struct customer *c, int64_t amount, bool is_refused, const struct budget_reading *before,
                          const struct budget_reading *after)
{
    const int64_t cost = is_refused ? 0 : amount, from_purchases = before->purchased - after->purchased;
    const int64_t from_expiring = clamp(cost - allowance_left(before), c->expiring);
    if (!has_renewed(before, after)) {
        expect_equal(c, "SPENT", "the refusal of a charge", is_refused, amount > before->available);
        expect_equal(c, "PURCHASED", "the cost to purchased credit", from_purchases,
                     clamp(cost - from_expiring - allowance_left(before), cost));
    }
    expect_range(c, "PURCHASED", "the cost to purchased credit", from_purchases, 0, cost);
    c->spent += cost;
    c->purchased -= from_purchases;
    c->paid_since_chargeback += from_purchases;
    c->expiring -= from_expiring;
    c->period.paid += cost - from_expiring - from_purchases;
    if (c->period.was_informed) c->period.paid_since_informed += cost - from_expiring - from_purchases;
}

/* Rule (5). */
void customer_note_correction(struct customer *c, int64_t amount, const struct budget_reading *before,
                              const struct budget_reading *after)
{
    const int64_t from_purchases = clamp(amount, c->purchased);
    c->purchased -= from_purchases;
    c->expiring -= clamp(amount - from_purchases, c->expiring);
    if (!has_renewed(before, after))
        expect_equal(c, "PURCHASED", "the credit that was taken back", before->available - after->available, amount);
}

/* A budget does not know which credit has paid for a cost. So a refund may lapse as far as revoked money has paid, but
 * not while purchased credit has paid since the last chargeback. */
void customer_note_refund(struct customer *c, int64_t amount, bool is_to_topups, const struct budget_reading *before,
                          const struct budget_reading *after)
{
    const int64_t paid_by_purchases = sum_purchases(c, 0) - c->purchased;
    const int64_t due = clamp(c->paid_since_chargeback + clamp(amount - c->paid_since_chargeback - c->paid_by_revoked,
                                                               paid_by_purchases - c->paid_since_chargeback),
                              amount);
    const int64_t to_purchases = after->purchased - before->purchased;
    expect_range(c, "REVOKED_MONEY", "the refund to purchased credit", to_purchases, 0, paid_by_purchases);
    expect_range(c, "REFUND", "the refund to purchased credit", to_purchases, is_to_topups ? due : 0, amount);
    count(c, CHECK_PURCHASED_REFUND, is_to_topups && c->paid_by_revoked > 0 && amount > paid_by_purchases);
    c->spent -= amount;
    c->purchased += to_purchases;
    c->paid_since_chargeback = clamp(c->paid_since_chargeback - to_purchases, INT64_MAX);
    if (has_renewed(before, after)) return;
    const int64_t to_allowance = allowance_left(after) - allowance_left(before);
    /* The refund of what a larger plan has paid in this period lapses too. */
    const bool may_lapse = !is_informed(c, before->sent_ms) || c->period.paid > c->provider.latest.plan.allowance;
    expect_range(c, "REFUND", "the refund to all credit", to_purchases + to_allowance, may_lapse ? 0 : due, amount);
    c->period.paid = clamp(c->period.paid - to_allowance, INT64_MAX);
    c->period.paid_since_informed = clamp(c->period.paid_since_informed - to_allowance, INT64_MAX);
}
