/* SPDX-License-Identifier: Apache-2.0 */
/* A whole snapshot in made-up time, beside a journal that grows at one rate. */
#include "test/unit/testing.h"

#include "server/disk/pace.h"

#define PIECES UINT64_C(1000)
#define PIECE_NS UINT64_C(250000)
#define PIECE_BYTES UINT64_C(50000) /* 200 in a microsecond */
#define WORK_NS (PIECES * PIECE_NS)
#define JOURNAL_BYTES_BEFORE (UINT64_C(1) << 40)

static uint64_t snapshot_ns(uint64_t journal_bytes_a_us, bool is_awaited)
{
    struct pace p = { .journal_bytes = JOURNAL_BYTES_BEFORE };
    for (uint64_t i = 0; i < PIECES; i++) {
        const uint64_t now_ns = p.began_ns + PIECE_NS;
        const uint64_t journal_bytes = JOURNAL_BYTES_BEFORE + now_ns / 1000 * journal_bytes_a_us;
        p.done_bytes += PIECE_BYTES;
        p.began_ns = now_ns + pace_rest_ns(&p, now_ns, journal_bytes, is_awaited);
    }
    return p.began_ns;
}

static void test_beside_a_slow_journal_it_takes_a_sixteenth(void **state)
{
    (void)state;
    assert_int_equal(snapshot_ns(0, false), 16 * WORK_NS);
    assert_int_equal(snapshot_ns(12, false), 16 * WORK_NS);
}

static void test_a_faster_journal_grows_by_as_much_as_the_snapshot(void **state)
{
    (void)state;
    const uint64_t bytes = PIECES * PIECE_BYTES;
    for (uint64_t bytes_a_us = 13; bytes_a_us <= 100; bytes_a_us++) {
        const uint64_t grown_bytes = snapshot_ns(bytes_a_us, false) / 1000 * bytes_a_us;
        assert_in_range(grown_bytes, bytes * 99 / 100, bytes * 101 / 100);
    }
}

static void test_in_a_hurry_it_takes_half_and_no_more(void **state)
{
    (void)state;
    assert_int_equal(snapshot_ns(0, true), 2 * WORK_NS);
    assert_int_equal(snapshot_ns(1000, false), 2 * WORK_NS);
}

static void test_a_machine_that_stood_still_is_not_made_up_for(void **state)
{
    (void)state;
    assert_int_equal(pace_rest_ns(&(struct pace){ 0 }, UINT64_C(3600000000000), 0, false), PACE_REST_NS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_beside_a_slow_journal_it_takes_a_sixteenth),
        cmocka_unit_test(test_a_faster_journal_grows_by_as_much_as_the_snapshot),
        cmocka_unit_test(test_in_a_hurry_it_takes_half_and_no_more),
        cmocka_unit_test(test_a_machine_that_stood_still_is_not_made_up_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
