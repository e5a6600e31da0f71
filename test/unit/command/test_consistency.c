/* SPDX-License-Identifier: Apache-2.0 */
/* Waking a worker whose clients wait for the region lock. */
#include "test/unit/testing.h"

#include "command/consistency.h"

/* A thread sees that turn 1 has begun, and is preempted. The worker uses that turn and requests the next. The thread
 * then claims the wakeup, which by now is that of turn 2. */
static void test_a_wakeup_that_comes_too_early_is_requested_again(void **state)
{
    (void)state;
    struct region_lock lock = { .turn = 1 };
    struct barrier_queue q;
    barrier_queue_init(&q, &(struct barrier_queue_options){ .admission.lock = &lock });
    q.turn = region_lock_request(&lock);
    atomic_store(&q.lists[WAIT_LOCK].awaited, 0);

    barrier_queue_resume(&q);
    assert_false(barrier_queue_claim_wakeup(&q));
    atomic_store(&lock.turn, 2);
    assert_true(barrier_queue_claim_wakeup(&q));
}

int main(void)
{
    const struct CMUnitTest tests[] = { cmocka_unit_test(test_a_wakeup_that_comes_too_early_is_requested_again) };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
