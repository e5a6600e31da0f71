/* SPDX-License-Identifier: Apache-2.0 */
/* The order in which atomic sections and merges pass the gate. */
#include "test/unit/keyspace/keyspace_cluster.h"

#include "keyspace/gate.h"

#include <pthread.h>
#include <sched.h>

static void test_a_merge_waits_for_two_sections_in_a_row_at_most(void **state)
{
    (void)state;
    struct gate g = { 0 };
    assert_false(gate_leave(&g, gate_enter(&g)));
    const uint32_t earlier = gate_enter(&g);
    assert_false(gate_close(&g));
    assert_false(gate_leave(&g, gate_enter(&g)));
    const uint32_t later = gate_enter(&g);
    assert_false(gate_is_closed(&g));
    assert_false(gate_leave(&g, earlier));
    assert_true(gate_is_closed(&g));
    assert_false(gate_close(&g));
    assert_true(gate_leave(&g, later));
    assert_true(gate_close(&g));
    gate_open(&g);
    assert_false(gate_is_closed(&g));
}

struct section {
    struct gate gate;
    uint32_t ticket;
};

static void *enter(void *context)
{
    struct section *s = context;
    s->ticket = gate_enter(&s->gate);
    return NULL;
}

static uint32_t waiting(struct gate *g)
{
    spinlock_take(&g->lock);
    const uint32_t count = g->waiting;
    spinlock_give(&g->lock);
    return count;
}

static void test_a_waiting_section_precedes_the_next_merge(void **state)
{
    (void)state;
    struct section s = { 0 };
    pthread_t worker;
    assert_true(gate_close(&s.gate));
    assert_int_equal(pthread_create(&worker, NULL, enter, &s), 0);
    while (waiting(&s.gate) == 0) sched_yield();
    gate_open(&s.gate);
    assert_false(gate_close(&s.gate));
    assert_int_equal(pthread_join(worker, NULL), 0);
    assert_true(gate_leave(&s.gate, s.ticket));
}

static void test_a_withdrawn_request_lets_sections_in_and_can_be_repeated(void **state)
{
    (void)state;
    struct gate g = { 0 };
    const uint32_t earlier = gate_enter(&g);
    assert_false(gate_close(&g));
    const uint32_t later = gate_enter(&g);
    assert_false(gate_leave(&g, earlier));
    assert_true(gate_is_closed(&g));
    gate_open(&g);
    const uint32_t last = gate_enter(&g);
    assert_false(gate_close(&g));
    assert_false(gate_leave(&g, later));
    assert_false(gate_is_closed(&g));
    assert_true(gate_leave(&g, last));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_merge_waits_for_two_sections_in_a_row_at_most),
        cmocka_unit_test(test_a_waiting_section_precedes_the_next_merge),
        cmocka_unit_test(test_a_withdrawn_request_lets_sections_in_and_can_be_repeated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
