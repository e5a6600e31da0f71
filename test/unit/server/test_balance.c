/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "server/worker/balance.h"

/* Runs this many periods at a load in percent of one core, and returns the number of active workers. */
static uint32_t run(struct balance *b, uint32_t periods, uint64_t percent)
{
    for (; periods > 0; periods--)
        balance_report(b, BALANCE_PERIOD_US * percent / 100, atomic_load(&b->period_began_us) + BALANCE_PERIOD_US);
    return atomic_load(&b->active);
}

static void test_workers_double_at_once_up_to_the_limit(void **state)
{
    (void)state;
    struct balance b;
    balance_init(&b, 6, 1);
    assert_int_equal(run(&b, 100, BALANCE_GROW_PERCENT), 1);
    assert_int_equal(run(&b, 1, 100), 2);
    assert_int_equal(run(&b, 1, 200), 4);
    assert_int_equal(run(&b, 5, 600), 6);
    for (uint64_t id = 0; id < 12; id++) assert_int_equal(balance_home(&b, id), id % 6);
}

static void test_workers_halve_only_after_a_calm_second(void **state)
{
    (void)state;
    struct balance b;
    balance_init(&b, 4, 1);
    assert_int_equal(run(&b, 2, 200), 4);
    assert_int_equal(run(&b, BALANCE_CALM_PERIODS - 1, 10), 4);
    assert_int_equal(run(&b, 1, 200), 4);
    assert_int_equal(run(&b, BALANCE_CALM_PERIODS - 1, 10), 4);
    assert_int_equal(run(&b, 1, 10), 2);
    assert_int_equal(run(&b, BALANCE_CALM_PERIODS, 10), 1);
}

static void test_no_steady_load_moves_connections_back_and_forth(void **state)
{
    (void)state;
    for (uint32_t workers = 2; workers <= 16; workers++) {
        for (uint64_t percent = 0; percent <= 100 * workers; percent += 5) {
            struct balance b;
            balance_init(&b, workers, 1);
            const uint32_t stable = run(&b, 100, percent);
            for (uint32_t i = 0; i < 3 * BALANCE_CALM_PERIODS; i++) assert_int_equal(run(&b, 1, percent), stable);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_workers_double_at_once_up_to_the_limit),
        cmocka_unit_test(test_workers_halve_only_after_a_calm_second),
        cmocka_unit_test(test_no_steady_load_moves_connections_back_and_forth),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
