/* SPDX-License-Identifier: Apache-2.0 */
/* The expected values follow "Allowances" in docs/reference/budgets.md. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "command/budget/credits.h"
#include "command/meter/calendar.h"
#include "node/meters.h"
#include "sim/budgets/credit_model.h"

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

enum credit_event { READ, COST, REFUND, PURCHASE, GRANT, PLAN };

/* A budget as its keys hold it. A cost and a read leave the credits as they were stored. */
struct budget {
    struct buffer stored;
    decimal spent, lasting;
    int64_t grants;
    struct jump_origin origin;
    struct past_period past; /* the latest that a stored change has returned */
};

struct credit_change {
    enum credit_event kind;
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
    const struct past_period past = credits_advance(&t, c.now_ms, &utc, b->lasting);
    b->spent += c.kind == COST ? c.amount : c.kind == REFUND ? -c.amount : 0;
    if (c.kind == PURCHASE) b->lasting += c.amount;
    if (c.kind == GRANT) assert_true(credits_make_room(&t));
    if (c.kind == GRANT) assert_ok(credits_add_grant(&t, (struct grant){ c.time_ms, c.amount, 0, ++b->grants }));
    if (c.kind == PLAN) assert_ok(credits_set_allowance(&t, &a, c.now_ms, &utc));
    credits_divide(&t, b->spent, b->lasting);
    if (c.kind == READ || (c.kind == COST && !has_ended)) return t;
    if (past.end_ms > 0) b->past = past;
    b->origin = t.origin;
    buffer_clear(&b->stored);
    credits_encode(&t, &b->stored);
    assert_ok(buffer_end(&b->stored));
    return t;
}

/* Times are in minutes. */
struct story_row {
    int minute;
    enum credit_event kind;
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
        const int left = credits_current_period(&t) ? (int)grant_left(credits_current_period(&t)) : 0;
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

/* A hold is no part of the credits, so one that crosses a boundary is a cost at the time of its settlement. */
STORY(test_a_cost_is_paid_by_the_credit_at_its_settlement,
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

static void test_a_zone_that_moves_gives_one_allowance_for_each_period(void **state)
{
    (void)state;
    static const int64_t hours[PERIOD_COUNT] = { 0, 1, 24, 168, 730 };
    for (enum budget_period period = PERIOD_HOUR; period < PERIOD_COUNT; period++) {
        for (int32_t shift_s = -3 * 3600; shift_s <= 3 * 3600; shift_s += 900) {
            const struct time_zone moved = { .standard_s = shift_s };
            const struct allowance a = { .amount = 10, .period = period };
            struct credits t = { 0 };
            assert_ok(credits_set_allowance(&t, &a, EPOCH_MS, &utc));
            const int64_t end_ms = credits_current_period(&t)->end_ms + hours[period] * HOUR * 5 / 2;
            for (int64_t now_ms = EPOCH_MS; now_ms <= end_ms; now_ms += HOUR / 12) {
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

/* Times are on a coarse grid, so that changes often meet the end of a credit. */
static struct credit_change draw_change(struct random *random, const struct credit_model *m)
{
    static const enum credit_event kinds[] = { READ, COST, COST, COST, COST, REFUND, REFUND, PURCHASE, GRANT, PLAN };
    const int64_t tick_ms = HOUR / 6;
    struct credit_change c = { kinds[random_below(random, sizeof kinds / sizeof *kinds)], m->now_ms,
                               .amount = random_below(random, 4u << random_below(random, 5)) };
    c.now_ms += tick_ms * (int64_t)random_below(random, random_below(random, 16) == 0 ? 40 : 2);
    if (c.kind == REFUND && c.amount > m->spent) c.amount = m->spent;
    if (c.kind == PURCHASE && random_below(random, 3) == 0) c.amount = -c.amount;
    c.time_ms = c.now_ms + tick_ms * (1 + (int64_t)random_below(random, 12));
    if (c.kind == PLAN) c.time_ms -= HOUR * (int64_t)random_below(random, 9);
    return c;
}

static void apply_to_model(struct credit_model *m, struct credit_change c)
{
    credit_model_advance(m, c.now_ms);
    if (c.kind == COST) credit_model_pay(m, c.amount);
    if (c.kind == REFUND) credit_model_refund(m, c.amount);
    if (c.kind == PURCHASE) credit_model_purchase(m, c.amount);
    if (c.kind == GRANT) credit_model_grant(m, c.amount, c.time_ms);
    if (c.kind == PLAN) credit_model_set_plan(m, (struct model_plan){ c.amount, c.time_ms, HOUR });
}

static void assert_as_model(const struct budget *b, const struct credits *t, const struct credit_model *m)
{
    assert_int_equal(credits_balance(t, b->lasting), credit_model_left(m));
    assert_int_equal(t->count, m->count);
    for (uint32_t i = 0; i < t->count; i++) {
        assert_int_equal(t->grants[i].end_ms, m->grants[i].end_ms);
        assert_int_equal(t->grants[i].amount, m->grants[i].amount);
        assert_int_equal(t->grants[i].used, m->grants[i].paid);
    }
    if (m->plan.period_ms == 0) return;
    assert_int_equal(t->period_start_ms, m->period.start_ms);
    assert_int_equal(t->spent - t->period_base, m->period.spent);
}

static void test_late_division_equals_paying_each_cost_at_once(void **state)
{
    (void)state;
    uint32_t periods = 0;
    for (uint64_t seed = 1; seed <= 1000; seed++) {
        struct random random;
        struct budget b = { 0 };
        struct credit_model m = { .now_ms = EPOCH_MS };
        random_init(&random, seed);
        for (uint32_t i = 0; i < 100; i++) {
            const struct credit_change c = draw_change(&random, &m);
            struct credits t = apply(&b, c);
            apply_to_model(&m, c);
            assert_as_model(&b, &t, &m);
            credits_release(&t);
            if (c.kind == READ || m.past_count == 0) continue;
            const struct model_period *past = &m.past[m.past_count - 1];
            assert_true(b.past.start_ms == past->start_ms && b.past.end_ms == past->end_ms &&
                        b.past.allowance == past->allowance && b.past.spent == past->spent);
        }
        periods += m.past_count;
        buffer_release(&b.stored);
    }
    assert_true(periods > 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_periods_without_a_start_follow_the_calendar),
        cmocka_unit_test(test_a_month_that_lacks_the_day_renews_on_its_last),
        cmocka_unit_test(test_periods_keep_their_local_time_when_the_clocks_change),
        cmocka_unit_test(test_there_is_no_allowance_before_the_start),
        cmocka_unit_test(test_the_credit_that_ends_soonest_pays_first),
        cmocka_unit_test(test_a_cost_is_paid_by_the_credit_at_its_settlement),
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
