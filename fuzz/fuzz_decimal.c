/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the decimal parser with strtold. Any input must also round-trip as a value. */
#include "crdt/value.h"

#include "fuzz/harness.h"

#include <stdlib.h>

static long double size_of(long double x)
{
    return x < 0 ? -x : x;
}

static void compare_with_strtold(struct bytes input, enum err err, decimal d)
{
    char text[DECIMAL_INPUT_BYTES_MAX + 1] = { 0 }, *end;
    memcpy(text, input.ptr, input.len);
    const long double expected = strtold(text, &end);
    const bool is_number = strspn(text, "0123456789+-.eE") == input.len && end == text + input.len;
    REQUIRE(is_number == (err != ERR_NOT_NUMBER));
    if (err == ERR_RANGE) REQUIRE(size_of(expected) > 9.2e18L);
    if (err == ERR_OK)
        REQUIRE(size_of((long double)d / DECIMAL_ONE - expected) <= 0.51e-12L + size_of(expected) * 1e-18L);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = fence_copy(0, bytes_of(data, size));
    struct decimal_text room;
    const struct value value = value_of_bytes(input);
    REQUIRE(bytes_equal(value_bytes(&value, &room), input));
    decimal d = 0, again;
    const enum err err = decimal_parse(input, &d);
    if (size > 0 && size <= DECIMAL_INPUT_BYTES_MAX) compare_with_strtold(input, err, d);
    REQUIRE(decimal_parse(decimal_format(d, &room), &again) == ERR_OK && again == d);
    return 0;
}
