/* SPDX-License-Identifier: Apache-2.0 */
/* The log says exactly which forwarded copies have written a record, or that it no longer knows. */
#include "test/unit/resp/resp_fixture.h"
#include "test/unit/testing.h"

#include "command/budget/forward_log.h"

static struct resp_fixture fixture;
static struct command_context context;
static const struct forward_origin origin = { 1, 7 };

static int set_up(void **state)
{
    (void)state;
    resp_fixture_init(&fixture);
    context = (struct command_context){ .service = &fixture.service, .peer = &fixture.peer };
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    resp_fixture_release(&fixture);
    return 0;
}

static void add_charge(struct forward_origin from, uint64_t number)
{
    const struct budget_call call = { .step = &budget_steps[BUDGET_CHARGE],
                                      .state = BUDGET_IS_CHARGED,
                                      .origin = from,
                                      .marks = &(struct step_marks){ .number = number } };
    assert_int_equal(forward_log_add(&context, &call), ERR_OK);
}

static bool has_recorded(struct forward_origin from, uint64_t number)
{
    bool found = false;
    assert_int_equal(forward_log_find(&context, from, number, &found), ERR_OK);
    return found;
}

/* The gaps grow beyond the length of the ring. */
static void test_the_ring_covers_the_latest_numbers(void **state)
{
    (void)state;
    static bool is_added[16 * FORWARD_LOG_STEPS];
    for (uint64_t latest = 1; latest < sizeof is_added - 1; latest += 1 + latest / 3) {
        add_charge(origin, latest);
        is_added[latest] = true;
        const uint64_t oldest = latest < FORWARD_LOG_STEPS ? 1 : latest - FORWARD_LOG_STEPS + 1;
        for (uint64_t number = oldest; number <= latest + 1; number++)
            assert_int_equal(has_recorded(origin, number), is_added[number]);
        if (oldest > 1) assert_int_equal(forward_log_find(&context, origin, oldest - 1, &(bool){ 0 }), ERR_STALE);
    }
}

/* An origin that changes its runner has steps open on both. */
static void test_numbers_may_arrive_out_of_order(void **state)
{
    (void)state;
    add_charge(origin, FORWARD_LOG_STEPS + 9);
    add_charge(origin, FORWARD_LOG_STEPS + 5);
    add_charge(origin, 3);
    assert_true(has_recorded(origin, FORWARD_LOG_STEPS + 9) && has_recorded(origin, FORWARD_LOG_STEPS + 5));
    assert_false(has_recorded(origin, FORWARD_LOG_STEPS + 3));
}

static void test_nodes_and_processes_are_separate(void **state)
{
    (void)state;
    const struct forward_origin other = { 3, 7 }, restarted = { 1, 8 };
    add_charge(origin, 2 * FORWARD_LOG_STEPS + 1);
    assert_false(has_recorded(other, 1) || has_recorded(restarted, 1));
    add_charge(other, 1);
    add_charge(restarted, 2);
    assert_true(has_recorded(other, 1) && has_recorded(restarted, 2));
    assert_false(has_recorded(other, 2) || has_recorded(restarted, 1));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_ring_covers_the_latest_numbers),
        TEST(test_numbers_may_arrive_out_of_order),
        TEST(test_nodes_and_processes_are_separate),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
