/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "crdt/value.h"

static void assert_reads_as(const char *input, const char *expected)
{
    decimal d;
    struct decimal_text room;
    char text[DECIMAL_TEXT_BYTES_MAX + 1] = { 0 };
    assert_ok(decimal_parse(bytes_of_text(input), &d));
    const struct bytes canonical = decimal_format(d, &room);
    memcpy(text, canonical.ptr, canonical.len);
    assert_string_equal(text, expected);
}

static void test_every_notation_has_one_canonical_form(void **state)
{
    (void)state;
    const char *const cases[][2] = { { "1.50", "1.5" },
                                     { "+.5", "0.5" },
                                     { "5.", "5" },
                                     { "-0", "0" },
                                     { "007", "7" },
                                     { "5.0e3", "5000" },
                                     { "25E-4", "0.0025" },
                                     { "0e99999999999", "0" },
                                     { "1e-99999999999", "0" },
                                     { "-9223372036854775808.999999999999", "-9223372036854775808.999999999999" } };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) assert_reads_as(cases[i][0], cases[i][1]);
}

static void test_further_places_round_half_to_even(void **state)
{
    (void)state;
    assert_reads_as("-0.005100000000000102", "-0.0051");
    assert_reads_as("0.0000000000005", "0");
    assert_reads_as("0.00000000000050001", "0.000000000001");
    assert_reads_as("-0.0000000000015", "-0.000000000002");
    assert_reads_as("0.9999999999999", "1");
}

static void test_errors_distinguish_text_from_large_numbers(void **state)
{
    (void)state;
    const char *const texts[] = { "", ".", "-", " 1", "1 ", "1e", "1e+", "+-1", "1.2.3", "nan", "inf", "1,5" };
    const char *const large[] = { "9223372036854775808", "-9223372036854775809", "1e19", "1e99999999999",
                                  "9223372036854775807.9999999999999" };
    decimal d;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        assert_int_equal(decimal_parse(bytes_of_text(texts[i]), &d), ERR_NOT_NUMBER);
    for (size_t i = 0; i < sizeof large / sizeof *large; i++)
        assert_int_equal(decimal_parse(bytes_of_text(large[i]), &d), ERR_RANGE);
}

static void test_only_canonical_numbers_are_not_text(void **state)
{
    (void)state;
    assert_int_equal(value_of_bytes(bytes_of_text("-12")).form, VALUE_INTEGER);
    assert_int_equal(value_of_bytes(bytes_of_text("1798512833689.5713")).form, VALUE_DECIMAL);
    const char *const texts[] = { "", "-0", "007", "1.50", "1e3", "+1", "0.1234567890123", "9223372036854775808" };
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        assert_int_equal(value_of_bytes(bytes_of_text(texts[i])).form, VALUE_TEXT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_notation_has_one_canonical_form),
        cmocka_unit_test(test_further_places_round_half_to_even),
        cmocka_unit_test(test_errors_distinguish_text_from_large_numbers),
        cmocka_unit_test(test_only_canonical_numbers_are_not_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
