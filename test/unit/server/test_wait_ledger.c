/* SPDX-License-Identifier: Apache-2.0 */
/* The accounts of waiting time, with a simulated clock. */
#include "test/unit/testing.h"

#include "base/alloc.h"
#include "command/wait_times.h"
#include "server/wait_ledger.h"

struct fixture {
    struct wait_ledger *ledger;
    struct wait_times times;
    struct view view;
    struct view_member members[2], *ring[2];
    uint64_t now_us, turn;
    struct io_timer disk;
};

static int set_up(void **state)
{
    struct fixture *f = *state = mem_alloc_zero(1, sizeof *f);
    assert_non_null(f);
    *f = (struct fixture){ .view = { .node = "self:1", .ring = f->ring, .ring_count = 2 },
                           .members = { { .node = "a:1" }, { .node = "b:1" } },
                           .ring = { &f->members[0], &f->members[1] },
                           .now_us = (1ull << (64 - WAITING_BITS)) - 2000000 /* the sums wrap around */ };
    assert_ok(wait_ledger_new("self:1", f->now_us, &f->ledger));
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    wait_ledger_free(f->ledger);
    mem_free(f->view.waits);
    mem_free(f);
    return 0;
}

static void report(struct fixture *f)
{
    struct wait_readings readings = { 0 };
    io_timer_read(&f->disk, f->now_us, &readings.disk);
    for (enum wait_target t = 0; t < WAIT_TARGETS; t++) readings.clients[t] = wait_times_read(&f->times, t, f->now_us);
    mem_free(f->view.waits);
    f->view.waits_count = 0;
    assert_ok(wait_ledger_report(f->ledger, &readings, f->now_us, &f->view));
}

static void observe_holder(struct fixture *f, const char *holder)
{
    const struct bottleneck bottlenecks[WAIT_TARGETS] = { [TARGET_LOCK] = { CAUSE_LOCK, holder, f->turn } };
    wait_ledger_observe(f->ledger, holder ? 1u << TARGET_LOCK : 0, bottlenecks, f->now_us);
}

/* In each round, the clients wait for a's turn and then for b's. */
static void take_turns(struct fixture *f, uint32_t rounds, uint32_t clients, uint64_t a_ms, uint64_t b_ms)
{
    for (uint32_t round = 0; round < rounds; round++, f->turn++) {
        for (uint32_t i = 0; i < clients; i++) wait_changes_add(&f->times.begun, TARGET_LOCK);
        wait_times_stamp_begun(&f->times, f->now_us);
        observe_holder(f, f->members[0].node);
        f->now_us += 1000 * a_ms;
        observe_holder(f, f->members[1].node);
        f->now_us += 1000 * b_ms;
        observe_holder(f, NULL);
        for (uint32_t i = 0; i < clients; i++) wait_changes_add(&f->times.ended, TARGET_LOCK);
        wait_times_stamp_ended(&f->times, f->now_us);
        report(f);
    }
}

static const struct view_wait *find(const struct fixture *f, enum wait_cause cause, const char *member)
{
    for (const struct view_wait *w = f->view.waits; w < f->view.waits + f->view.waits_count; w++) {
        if (w->cause == cause && strcmp(w->member, member) == 0) return w;
    }
    return NULL;
}

static void test_short_turns_are_counted_without_a_warning(void **state)
{
    struct fixture *f = *state;
    take_turns(f, 1000, 10, 15, 5);
    assert_int_equal(find(f, CAUSE_LOCK, "a:1")->waited_us, 150000000);
    assert_int_equal(find(f, CAUSE_LOCK, "b:1")->waited_us, 50000000);
    assert_in_range(find(f, CAUSE_LOCK, "b:1")->recent_us, 22000000, 25000000);
    for (uint32_t i = 0; i < f->view.waits_count; i++) assert_string_equal(f->view.waits[i].warning, "");
}

static void test_long_turns_cause_a_warning_until_they_end(void **state)
{
    struct fixture *f = *state;
    take_turns(f, 29, 1, 100, 1);
    assert_string_equal(find(f, CAUSE_LOCK, "a:1")->warning, "");
    take_turns(f, 1, 1, 100, 1);
    assert_string_equal(find(f, CAUSE_LOCK, "a:1")->warning,
                        "requests on self:1 wait for the region lock, held by a:1 (30 % of the last 10 s, up to 100 ms "
                        "at a time); check SLOWLOG, the CPU and the network on that member");
    assert_string_equal(find(f, CAUSE_LOCK, "b:1")->warning, "");
    take_turns(f, 1000, 1, 5, 5);
    assert_string_equal(find(f, CAUSE_LOCK, "a:1")->warning, "");
}

static bool is_disk_named(struct fixture *f)
{
    report(f);
    return find(f, CAUSE_DISK, "self:1")->warning[0] != '\0';
}

static bool is_disk_named_after(struct fixture *f, uint32_t syncs, uint64_t each_ms)
{
    for (uint32_t i = 0; i < syncs; i++) {
        io_timer_begin(&f->disk, f->now_us);
        f->now_us += 1000 * each_ms;
        if (i % 2) report(f);
        io_timer_end(&f->disk, 1000 * each_ms);
    }
    return is_disk_named(f);
}

static void test_the_disk_is_named_only_if_its_calls_are_slow_or_hang(void **state)
{
    struct fixture *f = *state;
    assert_false(is_disk_named_after(f, 1000, 10));
    assert_true(is_disk_named_after(f, 200, 30));
    assert_false(is_disk_named_after(f, 1000, 10));
    assert_false(is_disk_named_after(f, 1, 8000)); /* without a report meanwhile, the process has stalled */
    io_timer_begin(&f->disk, f->now_us);
    for (int i = 1; i <= 24; i++) {
        f->now_us += 250000;
        assert_int_equal(is_disk_named(f), i >= 20);
    }
}

static void test_a_stall_is_not_charged_to_a_peer(void **state)
{
    struct fixture *f = *state;
    take_turns(f, 1, 2, 5000, 0);
    assert_int_equal(find(f, CAUSE_LOCK, "a:1")->waited_us, 0);
    assert_int_equal(find(f, CAUSE_CATCH_UP, "self:1")->waited_us, 10000000);
}

static void test_a_member_that_has_left_loses_its_accounts(void **state)
{
    struct fixture *f = *state;
    take_turns(f, 1, 1, 5, 5);
    f->view.ring_count = 1;
    report(f);
    assert_non_null(find(f, CAUSE_LOCK, "a:1"));
    assert_null(find(f, CAUSE_LOCK, "b:1"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_short_turns_are_counted_without_a_warning, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_long_turns_cause_a_warning_until_they_end, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_the_disk_is_named_only_if_its_calls_are_slow_or_hang, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_stall_is_not_charged_to_a_peer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_member_that_has_left_loses_its_accounts, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
