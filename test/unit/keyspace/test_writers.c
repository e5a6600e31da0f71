/* SPDX-License-Identifier: Apache-2.0 */
/* The merge of the writers' records, their encoding, and what a full table keeps. */
#include "test/unit/testing.h"

#include "keyspace/receipts/writers.h"

static struct writer_record record_of(uint64_t writer, uint32_t run, enum writer_state state, uint64_t since_ms)
{
    return (struct writer_record){ .writer = writer, .since_ms = since_ms, .run = run, .state = state };
}

static void test_a_late_loss_does_not_undo_a_stop_but_a_new_run_does(void **state)
{
    (void)state;
    struct writers writers = { 0 };
    writers_merge(&writers, record_of(1, 0, WRITER_SETTLED, 10));
    writers_merge(&writers, record_of(1, 0, WRITER_LOST, 20));
    assert_int_equal(writers_get(&writers, 1, 0).state, WRITER_SETTLED);
    writers_merge(&writers, record_of(1, 1, WRITER_RUNNING, 30));
    writers_merge(&writers, record_of(1, 0, WRITER_SETTLED, 40));
    assert_int_equal(writers_get(&writers, 1, 0).state, WRITER_RUNNING);
}

static void test_a_loss_has_the_latest_contact_and_the_first_removal(void **state)
{
    (void)state;
    struct writers writers = { 0 };
    writers_merge(&writers, (struct writer_record){ .writer = 1, .contact_ms = 7 });
    assert_false(writers.items[0].is_unsent);
    writers_merge(&writers,
                  (struct writer_record){ .writer = 1, .contact_ms = 5, .since_ms = 20, .state = WRITER_LOST });
    writers_merge(&writers, record_of(1, 0, WRITER_LOST, 90));
    assert_true(writers.items[0].is_unsent);
    assert_int_equal(writers.items[0].contact_ms, 7);
    assert_int_equal(writers.items[0].since_ms, 20);
}

static void test_a_full_table_keeps_losses_and_the_latest_records(void **state)
{
    (void)state;
    struct writers writers = { 0 };
    writers_merge(&writers, record_of(1, 0, WRITER_LOST, 1));
    for (uint64_t writer = 2; writer <= 2 * WRITERS_MAX; writer++)
        writers_merge(&writers, record_of(writer, 0, WRITER_SETTLED, writer));
    writers.is_unjournaled = false;
    writers_merge(&writers, record_of(2, 0, WRITER_SETTLED, 2));
    assert_false(writers.is_unjournaled);
    assert_non_null(writers_find(&writers, 1));
    assert_null(writers_find(&writers, WRITERS_MAX + 1));
    assert_non_null(writers_find(&writers, WRITERS_MAX + 2));
}

static void test_decoding_restores_a_record_and_refuses_invalid_numbers(void **state)
{
    (void)state;
    const struct writer_record record = { 1, 2, 3, 4, UINT32_MAX, WRITER_LOST, .concerns_meters = true };
    struct writer_record decoded;
    uint64_t numbers[WRITER_NUMBERS], again[WRITER_NUMBERS];
    writer_record_encode(&record, numbers);
    assert_true(writer_record_decode(numbers, &decoded));
    writer_record_encode(&decoded, again);
    assert_memory_equal(numbers, again, sizeof numbers);
    assert_true(decoded.concerns_meters && decoded.state == WRITER_LOST && decoded.run == UINT32_MAX);
    for (uint32_t at = 2; at < WRITER_NUMBERS; at++) {
        writer_record_encode(&record, numbers);
        numbers[at] = UINT64_MAX;
        assert_false(writer_record_decode(numbers, &decoded));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_late_loss_does_not_undo_a_stop_but_a_new_run_does),
        cmocka_unit_test(test_a_loss_has_the_latest_contact_and_the_first_removal),
        cmocka_unit_test(test_a_full_table_keeps_losses_and_the_latest_records),
        cmocka_unit_test(test_decoding_restores_a_record_and_refuses_invalid_numbers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
