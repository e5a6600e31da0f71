/* SPDX-License-Identifier: Apache-2.0 */
/* The simulator's event queue. Runs are reproducible only if events have a total order. */
#include "test/unit/testing.h"

#include "base/random.h"
#include "sim/world/schedule.h"

#define ALL 20000u
#define DELAY_MS_MAX (3 * SCHEDULE_SPAN_MS)

static void test_events_are_ordered_by_time_then_by_insertion(void **state)
{
    (void)state;
    static uint64_t due_ms[ALL];
    struct schedule q = { 0 };
    struct random random;
    struct sim_task taken;
    uint64_t now_ms = 0, last = 0;
    uint32_t added = 0, delivered = 0;
    random_init(&random, 1);
    while (delivered < ALL) {
        for (uint64_t i = random_below(&random, 4); i > 0 && added < ALL; i--) {
            const uint64_t delay_limit_ms =
                random_below(&random, 2) == 0 ? 3 : DELAY_MS_MAX; /* many at the same time */
            due_ms[added] = now_ms + random_below(&random, delay_limit_ms);
            *schedule_add(&q, due_ms[added]) = (struct sim_task){ .wire = added };
            added++;
        }
        const uint64_t until_ms = now_ms + random_below(&random, 3);
        while (schedule_take(&q, until_ms, &taken)) {
            assert_int_equal(q.now_ms, due_ms[taken.wire]);
            assert_in_range(q.now_ms, now_ms, until_ms);
            if (delivered > 0 && due_ms[last] == q.now_ms) assert_true(taken.wire > last);
            now_ms = q.now_ms;
            last = taken.wire;
            delivered++;
        }
        now_ms = until_ms;
    }
    schedule_release(&q);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_events_are_ordered_by_time_then_by_insertion),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
