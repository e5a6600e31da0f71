/* SPDX-License-Identifier: Apache-2.0 */
/* Who makes a worker pause, and who does not. */
#include "test/unit/testing.h"

#include "server/worker/moderation.h"

#define CLIENTS_MAX 1000u
#define TURNS 1000u

/* So many clients speak one after the other, some in each turn. */
struct crowd {
    uint32_t clients, a_turn;
    uint64_t turn_us;
};

/* Returns for how many microseconds the worker paused in all. */
static uint32_t paused_by(struct moderation *m, uint64_t *now_us, struct crowd crowd)
{
    uint64_t heard[CLIENTS_MAX] = { 0 };
    uint32_t paused_us = 0;
    for (uint32_t turn = 0; turn < TURNS; turn++) {
        for (uint32_t i = 0; i < crowd.a_turn; i++) {
            const uint32_t client = (turn * crowd.a_turn + i) % crowd.clients;
            moderation_note(m, &heard[client]);
        }
        paused_us += moderation_pause_us(m, *now_us += crowd.turn_us);
    }
    return paused_us;
}

static uint32_t paused_at_first(struct crowd crowd)
{
    struct moderation m = { 0 };
    uint64_t now_us = 1000000;
    return paused_by(&m, &now_us, crowd);
}

static uint32_t pauses_at_first(uint32_t clients, uint32_t a_turn, uint64_t turn_us)
{
    return paused_at_first((struct crowd){ clients, a_turn, turn_us }) / MODERATION_PAUSE_US;
}

static void test_many_clients_that_come_one_by_one_are_gathered(void **state)
{
    (void)state;
    assert_in_range(pauses_at_first(50, 1, 20), TURNS * 9 / 10, TURNS);
}

static void test_few_clients_never_wait_however_fast_they_are(void **state)
{
    (void)state;
    assert_int_equal(pauses_at_first(1, 1, 5), 0);
    assert_int_equal(pauses_at_first(MODERATION_CLIENTS_MIN - 1, 1, 5), 0);
}

static void test_many_clients_that_speak_seldom_never_wait(void **state)
{
    (void)state;
    assert_int_equal(pauses_at_first(CLIENTS_MAX, 1, 100), 0);
}

static void test_a_worker_that_is_behind_does_not_pause(void **state)
{
    (void)state;
    assert_int_equal(pauses_at_first(CLIENTS_MAX, MODERATION_TURN_READS, 200), 0);
}

static void test_who_comes_after_a_crowd_has_gone_does_not_wait(void **state)
{
    (void)state;
    struct moderation m = { 0 };
    uint64_t now_us = 1000000;
    assert_true(paused_by(&m, &now_us, (struct crowd){ 50, 1, 20 }) > 0);
    now_us += 10 * MODERATION_WINDOW_US;
    assert_int_equal(paused_by(&m, &now_us, (struct crowd){ 1, 1, 20 }), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_many_clients_that_come_one_by_one_are_gathered),
        cmocka_unit_test(test_few_clients_never_wait_however_fast_they_are),
        cmocka_unit_test(test_many_clients_that_speak_seldom_never_wait),
        cmocka_unit_test(test_a_worker_that_is_behind_does_not_pause),
        cmocka_unit_test(test_who_comes_after_a_crowd_has_gone_does_not_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
