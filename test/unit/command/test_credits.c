/* SPDX-License-Identifier: Apache-2.0 */
/* The expected values follow "Allowances" in docs/reference/budgets.md. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "command/budget/call.h"
#include "command/budget/credits.h"
#include "command/budget/words.h"
#include "command/meter/calendar.h"
#include "crdt/replicas.h"
#include "keyspace/replica.h"
#include "node/meters.h"
#include "sim/budgets/plan_model.h"

#include <stdio.h>

#define HOUR ((int64_t)HOUR_MS)
#define YEAR (365 * 24 * 60)            /* in minutes */
#define EPOCH_MS INT64_C(1798761600000) /* 2027-01-01 */

static const struct time_zone utc = { 0 }, india = { .standard_s = 19800 };
static const struct time_zone berlin = { .standard_s = 3600,
                                         .summer_s = 7200,
                                         .has_summer = true,
                                         .summer_start = { ON_WEEKDAY, 3, 5, 0, 7200 },
                                         .summer_end = { ON_WEEKDAY, 10, 5, 0, 10800 } };
/* Its clocks change by half an hour. */
static const struct time_zone lord_howe = { .standard_s = 37800,
                                            .summer_s = 39600,
                                            .has_summer = true,
                                            .summer_start = { ON_WEEKDAY, 10, 1, 0, 7200 },
                                            .summer_end = { ON_WEEKDAY, 4, 1, 0, 7200 } };
/* Its clocks skip midnight in March, and repeat it in November. */
static const struct time_zone havana = { .standard_s = -18000,
                                         .summer_s = -14400,
                                         .has_summer = true,
                                         .summer_start = { ON_WEEKDAY, 3, 2, 0, 0 },
                                         .summer_end = { ON_WEEKDAY, 11, 1, 0, 3600 } };

/* --- Periods --- */

/* The times are in UTC. A period without `first` is the wait for the start. */
struct period_case {
    enum budget_period period;
    const struct time_zone *zone;
    const char *start, *first, *end;
};

static int64_t time_of(const char *text)
{
    struct parsed_time time = { 0 };
    assert_true(!text || calendar_parse(bytes_of_text(text), &time));
    return time.ms;
}

static void assert_period(const struct credits *t, const struct period_case *c)
{
    assert_string_equal(calendar_format(t->period_start_ms, 0).text, calendar_format(time_of(c->first), 0).text);
    assert_string_equal(calendar_format(credits_current_period(t)->end_ms, 0).text,
                        calendar_format(time_of(c->end), 0).text);
    assert_int_equal(credits_balance(t, 0), c->first ? 10 : 0);
}

/* At both ends of each period, for an allowance that is set then and one that was set long before. */
static void assert_periods(const struct period_case *cases, size_t count)
{
    for (const struct period_case *c = cases; c < cases + count; c++) {
        struct allowance a = { .amount = 10, .period = c->period };
        snprintf(a.start, sizeof a.start, "%s", c->start);
        for (uint32_t i = 0; i < 4; i++) {
            const int64_t now_ms = i % 2 == 0 && c->first ? time_of(c->first) : time_of(c->end) - 1;
            struct credits t = { 0 };
            assert_ok(credits_set_allowance(&t, &a, i < 2 ? now_ms : now_ms - 1000 * HOUR, c->zone));
            assert_int_equal(credits_advance(&t, now_ms, c->zone, 0).end_ms, 0);
            assert_period(&t, c);
            credits_release(&t);
        }
    }
}

static void test_periods_without_a_start_follow_the_calendar(void **state)
{
    (void)state;
    static const struct period_case cases[] = {
        { PERIOD_HOUR, &utc, "", "2027-12-31T23:00", "2028-01-01" },
        { PERIOD_DAY, &utc, "", "2028-02-29", "2028-03-01" },
        { PERIOD_WEEK, &utc, "", "2026-12-28", "2027-01-04" },
        { PERIOD_MONTH, &utc, "", "2027-12-01", "2028-01-01" },
        { PERIOD_MONTH, &utc, "", "2028-02-01", "2028-03-01" },
        { PERIOD_HOUR, &india, "", "2027-05-05T10:30", "2027-05-05T11:30" },
        { PERIOD_DAY, &india, "", "2027-05-05T18:30", "2027-05-06T18:30" },
        { PERIOD_WEEK, &india, "", "2027-01-03T18:30", "2027-01-10T18:30" },
        { PERIOD_MONTH, &india, "", "2027-01-31T18:30", "2027-02-28T18:30" },
    };
    assert_periods(cases, sizeof cases / sizeof *cases);
}

static void test_a_month_that_lacks_the_day_renews_on_its_last(void **state)
{
    (void)state;
    static const struct period_case cases[] = {
        { PERIOD_MONTH, &utc, "2027-01-31", "2027-01-31", "2027-02-28" },
        { PERIOD_MONTH, &utc, "2027-01-31", "2027-02-28", "2027-03-31" },
        { PERIOD_MONTH, &utc, "2027-01-31", "2027-03-31", "2027-04-30" },
        { PERIOD_MONTH, &utc, "2027-01-31", "2028-01-31", "2028-02-29" },
        { PERIOD_MONTH, &utc, "2027-01-30T12:15", "2028-02-29T12:15", "2028-03-30T12:15" },
        { PERIOD_MONTH, &utc, "2024-02-29", "2027-02-28", "2027-03-29" },
        { PERIOD_MONTH, &utc, "2024-02-29", "2100-01-29", "2100-02-28" },
        /* It is the 31st in that zone. */
        { PERIOD_MONTH, &india, "2027-01-30T20:00:00Z", "2027-02-27T20:00", "2027-03-30T20:00" },
    };
    assert_periods(cases, sizeof cases / sizeof *cases);
}

static void test_quarters_and_years(void **state)
{
    (void)state;
    static const struct period_case cases[] = {
        { PERIOD_QUARTER, &utc, "", "2027-01-01", "2027-04-01" },
        { PERIOD_QUARTER, &utc, "", "2027-10-01", "2028-01-01" },
        { PERIOD_QUARTER, &berlin, "", "2026-12-31T23:00", "2027-03-31T22:00" },
        { PERIOD_QUARTER, &utc, "2027-08-31", NULL, "2027-08-31" },
        { PERIOD_QUARTER, &utc, "2027-08-31", "2027-08-31", "2027-11-30" },
        { PERIOD_QUARTER, &utc, "2027-08-31", "2027-11-30", "2028-02-29" },
        { PERIOD_QUARTER, &utc, "2027-08-31", "2028-02-29", "2028-05-31" },
        { PERIOD_YEAR, &utc, "", "2028-01-01", "2029-01-01" },
        { PERIOD_YEAR, &india, "", "2026-12-31T18:30", "2027-12-31T18:30" },
        { PERIOD_YEAR, &utc, "2024-02-29", "2024-02-29", "2025-02-28" },
        { PERIOD_YEAR, &utc, "2024-02-29", "2027-02-28", "2028-02-29" },
        { PERIOD_YEAR, &utc, "2024-02-29", "2099-02-28", "2100-02-28" },
        /* Summer time has begun by that day in 2027, but not in 2030. */
        { PERIOD_YEAR, &berlin, "2027-03-30", "2029-03-29T22:00", "2030-03-29T23:00" },
    };
    assert_periods(cases, sizeof cases / sizeof *cases);
}

static void test_periods_keep_their_local_time_when_the_clocks_change(void **state)
{
    (void)state;
    static const struct period_case cases[] = {
        { PERIOD_DAY, &berlin, "", "2027-03-27T23:00", "2027-03-28T22:00" },
        { PERIOD_DAY, &berlin, "", "2027-10-30T22:00", "2027-10-31T23:00" },
        { PERIOD_WEEK, &berlin, "", "2027-03-21T23:00", "2027-03-28T22:00" },
        { PERIOD_MONTH, &berlin, "2027-01-15", "2027-10-14T22:00", "2027-11-14T23:00" },
        { PERIOD_HOUR, &berlin, "", "2027-03-28T00:00", "2027-03-28T01:00" },
        { PERIOD_HOUR, &berlin, "", "2027-10-31T00:00", "2027-10-31T01:00" },
        { PERIOD_HOUR, &berlin, "", "2027-10-31T01:00", "2027-10-31T02:00" },
        /* The clocks skip 02:30, and then show it twice. */
        { PERIOD_DAY, &berlin, "2027-01-01T02:30", "2027-03-28T01:00", "2027-03-29T00:30" },
        { PERIOD_DAY, &berlin, "2027-01-01T02:30", "2027-10-31T00:30", "2027-11-01T01:30" },
        { PERIOD_DAY, &havana, "", "2027-03-14T05:00", "2027-03-15T04:00" },
        { PERIOD_DAY, &havana, "", "2027-11-07T04:00", "2027-11-08T05:00" },
        { PERIOD_DAY, &lord_howe, "", "2027-04-03T13:00", "2027-04-04T13:30" },
        { PERIOD_DAY, &lord_howe, "", "2027-10-02T13:30", "2027-10-03T13:00" },
    };
    assert_periods(cases, sizeof cases / sizeof *cases);
}

static void test_there_is_no_allowance_before_the_start(void **state)
{
    (void)state;
    static const struct period_case cases[] = {
        { PERIOD_MONTH, &berlin, "2027-06-15", NULL, "2027-06-14T22:00" },
        { PERIOD_MONTH, &berlin, "2027-06-15", "2027-06-14T22:00", "2027-07-14T22:00" },
        { PERIOD_WEEK, &utc, "2027-06-16T08:00:00+02:00", NULL, "2027-06-16T06:00" },
        { PERIOD_WEEK, &utc, "2027-06-16T08:00:00+02:00", "2027-06-23T06:00", "2027-06-30T06:00" },
        /* The clocks show its time an hour earlier too. */
        { PERIOD_DAY, &berlin, "2027-10-31T02:30:00+01:00", NULL, "2027-10-31T01:30" },
        { PERIOD_DAY, &berlin, "2027-10-31T02:30:00+01:00", "2027-10-31T01:30", "2027-11-01T01:30" },
        { PERIOD_HOUR, &india, "1798761600123", NULL, "2027-01-01T00:00:00.123" },
        { PERIOD_HOUR, &india, "1798761600123", "2027-01-01T00:00:00.123", "2027-01-01T01:00:00.123" },
    };
    assert_periods(cases, sizeof cases / sizeof *cases);
}

/* --- Which credit pays --- */

enum change_cause { READ, COST, REFUND, PURCHASE, GRANT, PLAN };

/* A budget as its keys hold it. A cost and a read leave the credits as they were stored. */
struct budget {
    struct buffer stored;
    decimal spent, lasting;
    int64_t grants;
    struct jump_origin origin;
};

struct credit_change {
    enum change_cause kind;
    int64_t now_ms;
    decimal amount;
    int64_t time_ms; /* the end of a grant, or the start of an hourly allowance */
};

/* Returns the credits after the change, to be released. */
static struct credits apply(struct budget *b, struct credit_change c)
{
    struct credits t = { 0 };
    struct allowance a = { .amount = c.amount, .period = PERIOD_HOUR };
    snprintf(a.start, sizeof a.start, "%lld", (long long)c.time_ms);
    if (b->stored.len > 0) assert_ok(credits_decode(buffer_view(&b->stored), &t));
    credits_divide(&t, b->spent, b->lasting);
    t.origin = b->origin;
    const bool has_ended = !credits_are_in_period(&t, c.now_ms) || (t.count > 0 && t.grants[0].end_ms <= c.now_ms);
    (void)credits_advance(&t, c.now_ms, &utc, b->lasting);
    b->spent += c.kind == COST ? c.amount : c.kind == REFUND ? -c.amount : 0;
    if (c.kind == PURCHASE) b->lasting += c.amount;
    if (c.kind == GRANT) assert_true(credits_make_room(&t));
    if (c.kind == GRANT) assert_ok(credits_add_grant(&t, (struct grant){ c.time_ms, c.amount, .id = ++b->grants }));
    if (c.kind == PLAN) assert_ok(credits_set_allowance(&t, &a, c.now_ms, &utc));
    credits_divide(&t, b->spent, b->lasting);
    if (c.kind == READ || (c.kind == COST && !has_ended)) return t;
    b->origin = t.origin;
    buffer_clear(&b->stored);
    credits_encode(&t, &b->stored);
    assert_ok(buffer_end(&b->stored));
    return t;
}

/* Times are in minutes. */
struct story_row {
    int minute;
    enum change_cause kind;
    int amount, balance, allowance_left;
    int time; /* as time_ms */
};

static void assert_story(const struct story_row *rows, size_t count)
{
    struct budget b = { 0 };
    for (const struct story_row *r = rows; r < rows + count; r++) {
        struct credits t = apply(&b, (struct credit_change){ r->kind, EPOCH_MS + r->minute * HOUR / 60, r->amount,
                                                             EPOCH_MS + r->time * HOUR / 60 });
        const int balance = (int)credits_balance(&t, b.lasting);
        const int left = credits_current_period(&t) ? (int)grant_left(&t, credits_current_period(&t)) : 0;
        if (balance != r->balance || left != r->allowance_left)
            fail_msg("row %d leaves %d, with %d of the allowance", (int)(r - rows), balance, left);
        credits_release(&t);
    }
    buffer_release(&b.stored);
}

/* Each row has the minute, the change, its amount, the balance, what is left of the allowance, and a time. */
#define STORY(name, ...)                                                                                               \
    static void name(void **state)                                                                                     \
    {                                                                                                                  \
        (void)state;                                                                                                   \
        static const struct story_row rows[] = { __VA_ARGS__ };                                                        \
        assert_story(rows, sizeof rows / sizeof *rows);                                                                \
    }

/* clang-format off */
STORY(test_the_credit_that_ends_soonest_pays_first,
      { 0, PURCHASE, 100, 100, 0, 0 }, { 0, GRANT, 7, 107, 0, 90 }, { 0, PLAN, 10, 117, 10, 0 },
      { 0, GRANT, 5, 122, 10, 30 }, { 1, COST, 6, 116, 9, 0 }, { 30, READ, 0, 116, 9, 0 }, { 31, COST, 11, 105, 0, 0 },
      { 60, COST, 1, 114, 10, 0 }, { 90, READ, 0, 110, 10, 0 })

STORY(test_a_cost_without_a_hold_is_paid_by_the_credit_at_its_settlement,
      { 0, PLAN, 10, 10, 10, 0 }, { 0, GRANT, 5, 15, 10, 60 }, { 59, COST, 2, 13, 8, 0 }, { 60, COST, 8, 2, 2, 0 },
      { 120, READ, 0, 10, 10, 0 })

STORY(test_the_next_periods_pay_a_debt_once,
      { 0, PLAN, 10, 10, 10, 0 }, { 1, COST, 35, -25, 0, 0 }, { 60, READ, 0, -15, 0, 0 }, { 180, READ, 0, 5, 5, 0 },
      { 181, COST, 1, 4, 4, 0 }, { 240, READ, 0, 10, 10, 0 })

STORY(test_a_topup_or_a_higher_allowance_pays_a_debt_once,
      { 0, PLAN, 10, 10, 10, 0 }, { 1, COST, 20, -10, 0, 0 }, { 2, GRANT, 3, -7, 0, 5 }, { 5, PURCHASE, 2, -5, 0, 0 },
      { 6, PLAN, 18, 3, 3, 0 }, { 60, READ, 0, 18, 18, 0 })

STORY(test_a_lower_allowance_charges_no_other_credit,
      { 0, PURCHASE, 5, 5, 0, 0 }, { 0, PLAN, 10, 15, 10, 0 }, { 1, COST, 8, 7, 2, 0 }, { 2, PLAN, 3, 5, 0, 0 },
      { 3, PLAN, 9, 6, 1, 0 }, { 60, READ, 0, 14, 9, 0 })

STORY(test_a_refund_goes_back_in_the_reverse_order,
      { 0, PURCHASE, 20, 20, 0, 0 }, { 0, PLAN, 10, 30, 10, 0 }, { 1, COST, 14, 16, 0, 0 }, { 60, COST, 13, 13, 0, 0 },
      { 61, REFUND, 3, 16, 0, 0 }, { 62, REFUND, 10, 26, 10, 0 }, { 63, REFUND, 4, 30, 10, 0 },
      { 64, REFUND, 10, 30, 10, 0 }, { 120, READ, 0, 30, 10, 0 })

STORY(test_a_refund_of_credit_that_has_ended_lapses,
      { 0, GRANT, 5, 5, 0, 10 }, { 1, COST, 4, 1, 0, 0 }, { 2, REFUND, 1, 2, 0, 0 }, { 10, REFUND, 3, 0, 0, 0 })

STORY(test_a_refund_returns_to_the_period_that_paid_the_debt,
      { 0, PLAN, 10, 10, 10, 0 }, { 1, COST, 14, -4, 0, 0 }, { 60, READ, 0, 6, 6, 0 }, { 61, REFUND, 14, 10, 10, 0 })

STORY(test_a_clock_that_is_behind_renews_nothing,
      { 0, PLAN, 10, 10, 10, 0 }, { 60, COST, 4, 6, 6, 0 }, { 59, COST, 1, 5, 5, 0 }, { 61, READ, 0, 5, 5, 0 })

STORY(test_setting_the_allowance_on_a_clock_that_is_behind_renews_nothing,
      { 0, PLAN, 10, 10, 10, 0 }, { 60, COST, 4, 6, 6, 0 }, { 59, PLAN, 10, 6, 6, 0 }, { 61, READ, 0, 6, 6, 0 })

STORY(test_changing_the_allowance_in_the_previous_period_renews_nothing,
      { 60, PLAN, 10, 10, 10, 0 }, { 61, COST, 10, 0, 0, 0 }, { 5, PLAN, 12, 2, 2, 0 }, { 6, PLAN, 12, 2, 2, -60 },
      { 62, READ, 0, 2, 2, 0 }, { 120, READ, 0, 12, 12, 0 })

STORY(test_a_period_continues_after_a_clock_was_ahead,
      { 0, PLAN, 10, 10, 10, 0 }, { 1, COST, 4, 6, 6, 0 }, { YEAR + 59, COST, 1, 9, 9, 0 },
      { YEAR + 60, COST, 2, 8, 8, 0 }, { 5, READ, 0, 3, 3, 0 }, { 6, COST, 3, 0, 0, 0 }, { 60, COST, 10, 0, 0, 0 },
      { 120, COST, 1, 9, 9, 0 }, { YEAR, COST, 1, 9, 9, 0 }, { YEAR + 60, READ, 0, 10, 10, 0 })

STORY(test_a_period_continues_after_a_clock_was_behind,
      { YEAR, PLAN, 10, 10, 10, 0 }, { YEAR, COST, 4, 6, 6, 0 }, { 1, COST, 3, 7, 7, 0 },
      { YEAR + 2, COST, 1, 2, 2, 0 }, { 3, COST, 1, 5, 5, 0 }, { YEAR + 4, READ, 0, 1, 1, 0 },
      { YEAR + 60, READ, 0, 10, 10, 0 })

STORY(test_an_allowance_that_was_set_and_spent_a_year_ahead_renews,
      { YEAR, PLAN, 10, 10, 10, 0 }, { YEAR, COST, 10, 0, 0, 0 }, { 60, COST, 10, 0, 0, 0 }, { 119, READ, 0, 0, 0, 0 },
      { 120, READ, 0, 10, 10, 0 })
/* clang-format on */

/* Short near both ends of the period. */
static int64_t pause_ms(const struct credits *t, int64_t now_ms)
{
    const bool is_far =
        now_ms > t->period_start_ms + 8 * HOUR && now_ms < credits_current_period(t)->end_ms - 32 * HOUR;
    return is_far ? 24 * HOUR : HOUR / 12;
}

static void test_a_zone_that_moves_gives_one_allowance_for_each_period(void **state)
{
    (void)state;
    static const int64_t hours[PERIOD_COUNT] = { 0, 1, 24, 168, 730, 2190, 8760 };
    for (enum budget_period period = PERIOD_HOUR; period < PERIOD_COUNT; period++) {
        for (int32_t shift_s = -3 * 3600; shift_s <= 3 * 3600; shift_s += 900) {
            const struct time_zone moved = { .standard_s = shift_s };
            const struct allowance a = { .amount = 10, .period = period };
            struct credits t = { 0 };
            assert_ok(credits_set_allowance(&t, &a, EPOCH_MS, &utc));
            const int64_t end_ms = credits_current_period(&t)->end_ms + hours[period] * HOUR * 5 / 2;
            for (int64_t now_ms = EPOCH_MS; now_ms <= end_ms; now_ms += pause_ms(&t, now_ms)) {
                (void)credits_advance(&t, now_ms, &moved, 0);
                assert_ok(credits_set_allowance(&t, &a, now_ms, &moved));
                credits_divide(&t, t.spent + credits_balance(&t, 0), 0);
            }
            assert_int_equal(t.spent, 40);
            credits_release(&t);
        }
    }
}

/* --- Against the model --- */

#define TRIAL_STEPS 120u
#define TICK_MS (HOUR / 6) /* times are on a coarse grid, so that steps and holds often meet the end of a credit */

struct trial_step {
    enum budget_action action;
    uint32_t id;
    decimal amount;
    int64_t ttl_ms;
    uint32_t revoke_id; /* 0: a revocation has neither that nor an amount */
    struct model_cap cap;
    struct model_plan_call set;
    bool is_to_topups;
};

/* Steps run on a keyspace, since a budget finds its holds there. Unlike in the simulator, whole periods pass. */
struct trial {
    uint64_t seed;
    struct random random;
    struct command_context context;
    struct credit_model model;
    struct plan_model plans;
    struct trial_step open[TRIAL_STEPS]; /* reservations that are not settled, and top-ups that are not revoked */
    uint32_t steps, open_count;
};

static uint32_t draw(struct trial *t, uint32_t bound)
{
    return (uint32_t)random_below(&t->random, bound);
}

static struct model_cap draw_cap(struct trial *t)
{
    const bool is_given = t->seed % 3 == 0 && draw(t, 2) == 0;
    return (struct model_cap){ is_given, is_given ? draw(t, 60) : 0 };
}

/* With an even seed, nothing may overdraw the budget. */
static bool may_overdraw(const struct trial *t)
{
    return t->seed % 2 == 1;
}

/* Repeats, raises, settles or revokes one of the latest open steps. */
static struct trial_step draw_sequel(struct trial *t, decimal cost)
{
    struct trial_step *open = &t->open[t->open_count - 1 - draw(t, (uint32_t)lesser(t->open_count, 5))], s = *open;
    if (s.action == BUDGET_RESERVE && draw(t, 4) == 0) return s;
    if (draw(t, 2) == 0) {
        const bool is_hold = s.action == BUDGET_RESERVE;
        s.action = is_hold ? BUDGET_RENEW : BUDGET_REVOKE;
        s.amount = is_hold ? s.amount / 2 + cost : cost;
        s.revoke_id = t->steps;
        return s;
    }
    *open = t->open[--t->open_count];
    const struct model_hold *hold = credit_model_find_hold(&t->model, s.id);
    const decimal held = hold ? hold->amount : 0;
    if (s.action == BUDGET_RESERVE) s.amount = may_overdraw(t) || cost < held ? cost : held;
    s.action = s.action == BUDGET_RESERVE ? BUDGET_SETTLE : BUDGET_REVOKE;
    return s;
}

/* Some starts are a minute off the grid, which is a small move. */
static struct model_plan_call draw_plan(struct trial *t, decimal amount)
{
    const int64_t now_ms = t->model.now_ms;
    struct model_plan_call call = { .plan = { amount, .period_ms = draw(t, 8) == 0 ? 24 * HOUR : HOUR } };
    call.plan.start_ms = now_ms + TICK_MS * (20 - (int64_t)draw(t, 50)) + (draw(t, 4) == 0 ? HOUR / 60 : 0);
    if (t->seed % 4 == 0) return call;
    if (draw(t, 2) == 0) call.as_of_ms = (now_ms - HOUR * draw(t, 3)) / HOUR * HOUR;
    if (draw(t, 2) == 0) call.start = MODEL_START_RESTART;
    if (t->model.plan.period_ms == 0 || draw(t, 6) > 0) return call;
    call.start = MODEL_START_AT_RENEWAL;
    call.plan.start_ms = 0;
    return call;
}

static struct trial_step draw_step(struct trial *t)
{
    static const enum budget_action actions[] = { BUDGET_GET,    BUDGET_RESERVE, BUDGET_RESERVE, BUDGET_RESERVE,
                                                  BUDGET_CHARGE, BUDGET_REFUND,  BUDGET_TOPUP,   BUDGET_TOPUP,
                                                  BUDGET_SET,    BUDGET_SET };
    struct trial_step s = { actions[draw(t, sizeof actions / sizeof *actions)], .id = ++t->steps };
    s.amount = draw(t, 4u << draw(t, 5));
    if (t->open_count > 0 && draw(t, 3) == 0) return draw_sequel(t, s.amount);
    s.cap = draw_cap(t);
    if (s.action == BUDGET_RESERVE || draw(t, 3) > 0) s.ttl_ms = TICK_MS * (1 + draw(t, 8u << draw(t, 4)));
    if (s.action == BUDGET_REFUND && s.amount > t->model.spent) s.amount = t->model.spent;
    if (s.action == BUDGET_TOPUP && s.ttl_ms == 0 && may_overdraw(t) && draw(t, 3) == 0) s.amount = -s.amount;
    s.set = draw_plan(t, s.amount);
    s.is_to_topups = draw(t, 2) == 0;
    if (s.action == BUDGET_RESERVE || s.action == BUDGET_TOPUP) t->open[t->open_count++] = s;
    return s;
}

/* False if the raise is refused. */
static bool renew_in_model(struct credit_model *m, const struct trial_step *s)
{
    const struct model_hold *hold = credit_model_find_hold(m, s->id);
    if (!hold) return true;
    const decimal increase = s->amount - hold->amount;
    if (increase > 0 && credit_model_available_with(m, s->cap.is_given ? m->cap : 0) < increase) return false;
    if (increase > 0) credit_model_raise(m, s->id, s->amount);
    credit_model_hold(m, s->id, s->amount, m->now_ms + s->ttl_ms);
    return true;
}

/* False if the step is refused. */
static bool apply_to_model(struct trial *t, const struct trial_step *s)
{
    struct credit_model *m = &t->model;
    if (s->action == BUDGET_RENEW) return renew_in_model(m, s);
    if (s->action == BUDGET_RESERVE && credit_model_find_hold(m, s->id)) {
        if (s->cap.is_given) credit_model_resend_cap(m, s->cap.amount);
    } else if (s->action == BUDGET_RESERVE || s->action == BUDGET_CHARGE) {
        if (credit_model_offer(m, s->amount, s->cap) < s->amount) return false;
        credit_model_admit(m, s->amount, s->cap);
    }
    if (s->action == BUDGET_RESERVE) credit_model_hold(m, s->id, s->amount, m->now_ms + s->ttl_ms);
    if (s->action == BUDGET_CHARGE || s->action == BUDGET_SETTLE) credit_model_settle(m, s->id, s->amount);
    if (s->action == BUDGET_REFUND) (void)credit_model_refund(m, s->amount, s->is_to_topups);
    if (s->action == BUDGET_TOPUP && s->ttl_ms == 0) credit_model_purchase(m, s->id, s->amount);
    if (s->action == BUDGET_TOPUP && s->ttl_ms > 0) credit_model_grant(m, s->id, s->amount, m->now_ms + s->ttl_ms);
    if (s->action == BUDGET_REVOKE) (void)credit_model_revoke(m, s->id, s->revoke_id ? s->amount : MODEL_EVERYTHING);
    if (s->action == BUDGET_SET) (void)plan_model_set(&t->plans, m, s->set);
    return true;
}

/* Release the call afterwards. */
static void run_call(struct trial *t, const struct trial_step *s, struct budget_call *call)
{
    const struct sum_text cap = word_of_amount(s->cap.amount);
    struct sum_text words[ARGUMENT_COUNT] = {
        [ARGUMENT_ID] = word_of_amount(decimal_make(s->id, 0)),
        [ARGUMENT_AMOUNT] = word_of_amount(s->amount),
        [ARGUMENT_ALLOWANCE] = word_of_amount(s->amount),
        [ARGUMENT_PERIOD] = { "day" },
        [ARGUMENT_START] = word_of_amount(decimal_make(s->set.plan.start_ms, 0)),
    };
    if (s->set.start == MODEL_START_AT_RENEWAL) words[ARGUMENT_START] = (struct sum_text){ "renewal" };
    if (s->set.start == MODEL_START_RESTART) words[ARGUMENT_RESTART] = (struct sum_text){ "true" };
    if (s->set.as_of_ms > 0) words[ARGUMENT_AS_OF] = word_of_amount(decimal_make(s->set.as_of_ms, 0));
    if (s->action == BUDGET_REVOKE && s->revoke_id == 0) words[ARGUMENT_AMOUNT] = (struct sum_text){ 0 };
    if (s->revoke_id > 0) words[ARGUMENT_REVOKE_ID] = word_of_amount(decimal_make(s->revoke_id, 0));
    if (s->is_to_topups) words[ARGUMENT_TO] = (struct sum_text){ "topups" };
    if (s->set.plan.period_ms == HOUR) words[ARGUMENT_PERIOD] = (struct sum_text){ "hour" };
    if (s->ttl_ms > 0) words[ARGUMENT_TTL] = word_of_amount(decimal_make(s->ttl_ms, 0));
    *call = (struct budget_call){ .step = &budget_steps[s->action], .level = CONSISTENCY_STRICT, .count = 1 };
    for (enum budget_argument i = 0; i < ARGUMENT_COUNT; i++) {
        if (budget_step_takes(call->step, i) && words[i].text[0]) call->arguments[i] = bytes_of_text(words[i].text);
    }
    call->budgets[0].name = bytes_of_text("a");
    if (call->step->has_caps && s->cap.is_given) call->budgets[0].cap = bytes_of_text(cap.text);
    assert_ok(budget_call_check(&t->context, call));
    assert_ok(budget_call_run(&t->context, call));
}

/* A missing field counts as 0. */
static void assert_field(const struct trial *t, const struct budget_row *row, const char *name, const char *expected)
{
    struct bytes value = bytes_of_text("0");
    for (uint32_t i = 0; i < row->count; i++) {
        if (strcmp(row->fields[i].name, name) == 0) value = row->fields[i].value;
    }
    if (!bytes_equal(value, bytes_of_text(expected)))
        fail_msg("seed %u, step %u: %s is %.*s, not %s", (unsigned)t->seed, t->steps, name, (int)value.len,
                 (const char *)value.ptr, expected);
}

static void assert_read(struct trial *t, struct model_cap cap)
{
    const struct credit_model *m = &t->model;
    const decimal available = cap.is_given ? credit_model_available_with(m, cap.amount) : credit_model_available(m);
    struct budget_call call;
    struct budget_row row;
    run_call(t, &(struct trial_step){ BUDGET_GET, .cap = cap }, &call);
    struct reader rows = reader_of(buffer_view(&call.rows));
    assert_true(budget_row_next(&rows, &row));
    assert_field(t, &row, "held", word_of_amount(credit_model_held(m)).text);
    assert_field(t, &row, "carried", word_of_amount(credit_model_carried(m)).text);
    assert_field(t, &row, "allowance_left", word_of_amount(credit_model_grants_left(m, true, NULL)).text);
    assert_field(t, &row, "expiring", word_of_amount(credit_model_grants_left(m, false, NULL)).text);
    assert_field(t, &row, "available", word_of_amount(available).text);
    assert_field(t, &row, "purchased", word_of_amount(credit_model_purchased(m)).text);
    assert_field(t, &row, "next_allowance", word_of_amount(m->next_plan.amount).text);
    if (m->period.start_ms > 0) assert_field(t, &row, "period_start", calendar_format(m->period.start_ms, 0).text);
    if (m->period.end_ms > 0) assert_field(t, &row, "period_end", calendar_format(m->period.end_ms, 0).text);
    if (m->period.end_ms > 0) assert_field(t, &row, "period_spent", word_of_amount(m->period.spent).text);
    budget_call_release(&call);
}

static void assert_history(struct trial *t)
{
    uint32_t left = t->model.past_count;
    struct budget_call call;
    run_call(t, &(struct trial_step){ .action = BUDGET_HISTORY }, &call);
    struct reader rows = reader_of(buffer_view(&call.rows));
    for (struct budget_row row; budget_row_next(&rows, &row);) {
        int64_t id;
        if (bytes_equal(row.fields[0].value, bytes_of_text("topup"))) {
            assert_ok(bytes_to_int64(row.fields[1].value, &id));
            assert_field(t, &row, "left", word_of_amount(credit_model_topup_left(&t->model, (uint32_t)id)).text);
        }
        if (!bytes_equal(row.fields[0].value, bytes_of_text("period"))) continue;
        assert_true(left > 0);
        const struct model_period *past = &t->model.past[--left];
        assert_field(t, &row, "start", calendar_format(past->start_ms, 0).text);
        assert_field(t, &row, "end", calendar_format(past->end_ms, 0).text);
        assert_field(t, &row, "allowance", word_of_amount(past->allowance).text);
        assert_field(t, &row, "spent", word_of_amount(past->spent).text);
    }
    assert_int_equal(left, 0);
    budget_call_release(&call);
}

static void take_step(struct trial *t)
{
    struct credit_model *m = &t->model;
    struct budget_call call;
    credit_model_advance(m, m->now_ms + TICK_MS * draw(t, draw(t, 12) == 0 ? 40 : 2));
    keyspace_set_clock(t->context.service->keyspace, (uint64_t)m->now_ms * 1000);
    const struct trial_step s = draw_step(t);
    const bool stays_covered = !may_overdraw(t) && m->has_had_grant && credit_model_available(m) >= 0;
    assert_read(t, (struct model_cap){ true, s.cap.amount });
    run_call(t, &s, &call);
    assert_int_equal(call.state != BUDGET_IS_REFUSED, apply_to_model(t, &s));
    budget_call_release(&call);
    assert_read(t, (struct model_cap){ 0 });
    assert_true(!stays_covered || credit_model_available(m) >= 0);
}

static void run_trial(struct trial *t)
{
    static const struct service_ops ops = { 0 };
    static const struct peer_info peer = { .id = 1 };
    static struct stats stats;
    struct service service = { .ops = &ops, .stats = &stats, .budget_id_retention_ms = 10 * DAY_MS };
    struct keyspace_options options = { .stripes = 16 };
    struct replicas *replicas;
    uint32_t own;
    assert_ok(replicas_new(&replicas));
    assert_ok(replicas_intern(replicas, &(struct id128){ { 1 } }, &own));
    options.replicas = replicas;
    assert_ok(keyspace_new(&options, &service.keyspace));
    keyspace_set_own(service.keyspace, own);
    t->context = (struct command_context){ .service = &service, .peer = &peer };
    command_set_user(&t->context, &user_default);
    random_init(&t->random, t->seed);
    while (t->steps < TRIAL_STEPS) {
        take_step(t);
        if (t->steps % (TRIAL_STEPS / 4) == 0) assert_history(t);
    }
    t->context = (struct command_context){ 0 };
    keyspace_free(service.keyspace);
    replicas_free(replicas);
}

static void test_late_division_equals_paying_each_cost_at_once(void **state)
{
    (void)state;
    static struct trial t;
    uint32_t periods = 0;
    for (uint64_t seed = 1; seed <= 400; seed++) {
        t = (struct trial){ .seed = seed, .model = { .now_ms = EPOCH_MS, .events = t.model.events } };
        run_trial(&t);
        periods += t.model.past_count;
    }
    const struct model_events e = t.model.events;
    assert_true(periods > 1000 && e.carried_costs > 200 && e.lowerings > 40);
    assert_true(e.plan_starts > 200 && e.cancellations > 200 && e.kept_caps > 40);
    assert_true(e.restarts > 50 && e.kept_cycles > 50 && e.repaid_caps > 5 && e.lapsed_refunds > 5 &&
                e.directed_refunds > 20);
    assert_true(e.carried_raises > 20 && e.shortened_grants > 20 && e.deductions > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_periods_without_a_start_follow_the_calendar),
        cmocka_unit_test(test_a_month_that_lacks_the_day_renews_on_its_last),
        cmocka_unit_test(test_quarters_and_years),
        cmocka_unit_test(test_periods_keep_their_local_time_when_the_clocks_change),
        cmocka_unit_test(test_there_is_no_allowance_before_the_start),
        cmocka_unit_test(test_the_credit_that_ends_soonest_pays_first),
        cmocka_unit_test(test_a_cost_without_a_hold_is_paid_by_the_credit_at_its_settlement),
        cmocka_unit_test(test_the_next_periods_pay_a_debt_once),
        cmocka_unit_test(test_a_topup_or_a_higher_allowance_pays_a_debt_once),
        cmocka_unit_test(test_a_lower_allowance_charges_no_other_credit),
        cmocka_unit_test(test_a_refund_goes_back_in_the_reverse_order),
        cmocka_unit_test(test_a_refund_of_credit_that_has_ended_lapses),
        cmocka_unit_test(test_a_refund_returns_to_the_period_that_paid_the_debt),
        cmocka_unit_test(test_a_clock_that_is_behind_renews_nothing),
        cmocka_unit_test(test_setting_the_allowance_on_a_clock_that_is_behind_renews_nothing),
        cmocka_unit_test(test_changing_the_allowance_in_the_previous_period_renews_nothing),
        cmocka_unit_test(test_a_period_continues_after_a_clock_was_ahead),
        cmocka_unit_test(test_a_period_continues_after_a_clock_was_behind),
        cmocka_unit_test(test_an_allowance_that_was_set_and_spent_a_year_ahead_renews),
        cmocka_unit_test(test_a_zone_that_moves_gives_one_allowance_for_each_period),
        cmocka_unit_test(test_late_division_equals_paying_each_cost_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
