/* SPDX-License-Identifier: Apache-2.0 */
/* Which workloads make a worker pause. */
#include "test/unit/testing.h"

#include "server/worker/batching.h"

#define CLIENTS_MAX 1000u
#define ITERATIONS 1000u

/* Clients send in rotation, a fixed number per loop iteration. */
struct workload {
    uint32_t clients, per_iteration;
    uint64_t iteration_us;
};

/* Returns the worker's total pause in microseconds. */
static uint32_t paused_by(struct batching *m, uint64_t *now_us, struct workload workload)
{
    uint64_t last_window[CLIENTS_MAX] = { 0 };
    uint32_t paused_us = 0;
    for (uint32_t iteration = 0; iteration < ITERATIONS; iteration++) {
        for (uint32_t i = 0; i < workload.per_iteration; i++) {
            const uint32_t client = (iteration * workload.per_iteration + i) % workload.clients;
            batching_note_read(m, &last_window[client]);
        }
        paused_us += batching_pause_us(m, *now_us += workload.iteration_us);
    }
    return paused_us;
}

static uint32_t paused_at_first(struct workload workload)
{
    struct batching m = { 0 };
    uint64_t now_us = 1000000;
    return paused_by(&m, &now_us, workload);
}

static uint32_t pauses_at_first(uint32_t clients, uint32_t per_iteration, uint64_t iteration_us)
{
    return paused_at_first((struct workload){ clients, per_iteration, iteration_us }) / BATCHING_PAUSE_US;
}

static void test_many_clients_arriving_one_by_one_are_batched(void **state)
{
    (void)state;
    assert_in_range(pauses_at_first(50, 1, 20), ITERATIONS * 9 / 10, ITERATIONS);
}

static void test_few_clients_never_wait_however_fast_they_are(void **state)
{
    (void)state;
    assert_int_equal(pauses_at_first(1, 1, 5), 0);
    assert_int_equal(pauses_at_first(BATCHING_CLIENTS_MIN - 1, 1, 5), 0);
}

static void test_many_mostly_idle_clients_never_wait(void **state)
{
    (void)state;
    assert_int_equal(pauses_at_first(CLIENTS_MAX, 1, 100), 0);
}

static void test_a_worker_that_is_behind_does_not_pause(void **state)
{
    (void)state;
    assert_int_equal(pauses_at_first(CLIENTS_MAX, BATCHING_ITERATION_READS, 200), 0);
}

static void test_single_client_after_a_burst_does_not_wait(void **state)
{
    (void)state;
    struct batching m = { 0 };
    uint64_t now_us = 1000000;
    assert_true(paused_by(&m, &now_us, (struct workload){ 50, 1, 20 }) > 0);
    now_us += 10 * BATCHING_WINDOW_US;
    assert_int_equal(paused_by(&m, &now_us, (struct workload){ 1, 1, 20 }), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_many_clients_arriving_one_by_one_are_batched),
        cmocka_unit_test(test_few_clients_never_wait_however_fast_they_are),
        cmocka_unit_test(test_many_mostly_idle_clients_never_wait),
        cmocka_unit_test(test_a_worker_that_is_behind_does_not_pause),
        cmocka_unit_test(test_single_client_after_a_burst_does_not_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
