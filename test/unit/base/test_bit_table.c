/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "base/bit_table.h"
#include "base/random.h"

#define ROWS_MAX 70u

/* Returns the length of the encoding, which is read from before a guard page. */
static uint32_t assert_round_trip(const struct bit_row *rows, uint32_t count)
{
    uint8_t *bytes;
    uint32_t len;
    assert_ok(bit_table_encode(rows, count, &bytes, &len));
    struct fenced copy = fenced_copy(bytes_of(bytes, len));
    struct bit_table t;
    bit_table_open(copy.bytes.ptr, &t);
    assert_int_equal(t.rows, count);
    for (uint32_t row = 0; row < count; row++) {
        struct bit_row found;
        bit_table_read(&t, row, &found);
        assert_memory_equal(&found, &rows[row], sizeof found);
    }
    fenced_release(&copy);
    mem_free(bytes);
    return len;
}

static void test_columns_of_any_width_and_step_are_lossless(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 1);
    for (uint32_t round = 0; round < 3000; round++) {
        struct bit_row rows[ROWS_MAX] = { 0 };
        const uint32_t count = 1 + (uint32_t)random_below(&random, ROWS_MAX);
        for (uint32_t column = 0; column < BIT_TABLE_COLUMNS; column += 1 + (uint32_t)random_below(&random, 2)) {
            const uint64_t base = random_u64(&random) >> random_below(&random, 64), shift = random_below(&random, 64);
            const uint64_t step = random_below(&random, 2) ? 1 : random_below(&random, 1000000);
            for (uint32_t row = 0; row < count; row++)
                rows[row].values[column] = (int64_t)(base + (random_u64(&random) >> shift) * step);
        }
        (void)assert_round_trip(rows, count);
    }
}

static void test_extreme_values_share_a_column(void **state)
{
    (void)state;
    const struct bit_row rows[] = { { { 1, INT64_MIN, INT64_MIN } }, { { 0, INT64_MAX, INT64_MAX } }, { { 0, -1 } } };
    for (uint32_t count = 1; count <= 3; count++) (void)assert_round_trip(rows, count);
}

static void test_constants_and_common_factors_take_no_bits(void **state)
{
    (void)state;
    struct bit_row rows[64];
    for (int64_t i = 0; i < 64; i++) rows[i] = (struct bit_row){ { INT64_MAX, -5 + i % 4 * 250000000000 } };
    assert_int_equal(assert_round_trip(rows, 64) - assert_round_trip(rows, 4), 60 * 2 / 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_columns_of_any_width_and_step_are_lossless),
        cmocka_unit_test(test_extreme_values_share_a_column),
        cmocka_unit_test(test_constants_and_common_factors_take_no_bits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
