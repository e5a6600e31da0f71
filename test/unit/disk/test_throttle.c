/* SPDX-License-Identifier: Apache-2.0 */
/* A whole snapshot in virtual time, while the journal grows at a constant rate. */
#include "test/unit/testing.h"

#include "server/disk/throttle.h"

#define PIECES UINT64_C(1000)
#define PIECE_NS UINT64_C(250000)
#define PIECE_BYTES UINT64_C(50000) /* 200 bytes per microsecond */
#define WORK_NS (PIECES * PIECE_NS)
#define JOURNAL_BYTES_BEFORE (UINT64_C(1) << 40)

static uint64_t snapshot_ns(uint64_t journal_bytes_per_us, bool is_awaited)
{
    struct throttle p = { .journal_bytes = JOURNAL_BYTES_BEFORE };
    for (uint64_t i = 0; i < PIECES; i++) {
        const uint64_t now_ns = p.began_ns + PIECE_NS;
        const uint64_t journal_bytes = JOURNAL_BYTES_BEFORE + now_ns / 1000 * journal_bytes_per_us;
        p.done_bytes += PIECE_BYTES;
        p.began_ns = now_ns + throttle_sleep_ns(&p, now_ns, journal_bytes, is_awaited);
    }
    return p.began_ns;
}

static void test_works_a_sixteenth_of_the_time_beside_a_slow_journal(void **state)
{
    (void)state;
    assert_int_equal(snapshot_ns(0, false), 16 * WORK_NS);
    assert_int_equal(snapshot_ns(12, false), 16 * WORK_NS);
}

static void test_a_faster_journal_grows_by_as_much_as_the_snapshot(void **state)
{
    (void)state;
    const uint64_t bytes = PIECES * PIECE_BYTES;
    for (uint64_t bytes_per_us = 13; bytes_per_us <= 100; bytes_per_us++) {
        const uint64_t grown_bytes = snapshot_ns(bytes_per_us, false) / 1000 * bytes_per_us;
        assert_in_range(grown_bytes, bytes * 99 / 100, bytes * 101 / 100);
    }
}

static void test_works_at_most_half_the_time_when_urgent(void **state)
{
    (void)state;
    assert_int_equal(snapshot_ns(0, true), 2 * WORK_NS);
    assert_int_equal(snapshot_ns(1000, false), 2 * WORK_NS);
}

static void test_sleep_is_capped_after_a_stall(void **state)
{
    (void)state;
    assert_int_equal(throttle_sleep_ns(&(struct throttle){ 0 }, UINT64_C(3600000000000), 0, false),
                     THROTTLE_SLEEP_NS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_works_a_sixteenth_of_the_time_beside_a_slow_journal),
        cmocka_unit_test(test_a_faster_journal_grows_by_as_much_as_the_snapshot),
        cmocka_unit_test(test_works_at_most_half_the_time_when_urgent),
        cmocka_unit_test(test_sleep_is_capped_after_a_stall),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
