/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the hand-written fast paths with the general code, at every length and boundary. */
#include "test/unit/testing.h"

#include "base/short.h"
#include "base/varint.h"
#include "resp/reply.h"

#include <inttypes.h>
#include <stdio.h>

#define LENGTH_MAX 40u

static void test_short_copy_and_compare_cover_every_byte(void **state)
{
    (void)state;
    static const char text[LENGTH_MAX + 1] = "0123456789abcdefghijklmnopqrstuvwxyzABCD";
    for (size_t len = 1; len <= LENGTH_MAX; len++) {
        struct fenced from = fenced_copy(bytes_of(text, len));
        uint8_t *to = calloc(len, 1);
        assert_ptr_equal(short_copy(to, from.bytes.ptr, len), to + len);
        assert_memory_equal(to, text, len);
        assert_true(short_equal(to, from.bytes.ptr, len));
        for (size_t at = 0; at < len; at++) {
            to[at] ^= 0x80;
            assert_false(short_equal(to, from.bytes.ptr, len));
            to[at] ^= 0x80;
        }
        free(to);
        fenced_release(&from);
    }
}

static void expect_varint(int64_t value)
{
    uint8_t bytes[VARINT_BYTES_MAX];
    struct buffer general = { 0 };
    buffer_signed(&general, value);
    const size_t len = (size_t)(varint_put(bytes, zigzag(value)) - bytes);
    assert_true(bytes_equal(bytes_of(bytes, len), buffer_view(&general)));
    for (size_t cut = 0; cut <= len; cut++) {
        struct fenced input = fenced_copy(bytes_of(bytes, cut));
        const uint8_t *at = input.bytes.ptr;
        uint64_t got = 0;
        const bool is_read = varint_get(&at, at + cut, &got);
        assert_int_equal(is_read, cut == len && len < VARINT_BYTES_MAX);
        assert_ptr_equal(at, input.bytes.ptr + (is_read ? len : 0));
        assert_true(!is_read || unzigzag(got) == value);
        fenced_release(&input);
    }
    buffer_release(&general);
}

static void test_varints_match_the_buffer_encoding(void **state)
{
    (void)state;
    for (unsigned bits = 0; bits < 63; bits++) {
        const int64_t power = INT64_C(1) << bits, values[] = { power - 1, power, -power, -power - 1 };
        for (size_t i = 0; i < sizeof values / sizeof *values; i++) expect_varint(values[i]);
    }
    expect_varint(INT64_MAX);
    expect_varint(INT64_MIN);
    const uint8_t too_long[] = { 0x81, 0x00 }, *at = too_long;
    uint64_t got;
    assert_false(varint_get(&at, too_long + sizeof too_long, &got));
}

static void expect_reply(int64_t value)
{
    char text[REPLY_NUMBER_BYTES_MAX];
    struct buffer out = { 0 };
    reply_integer(&(struct reply){ .out = &out }, value);
    assert_int_equal(out.len, snprintf(text, sizeof text, ":%" PRId64 "\r\n", value));
    assert_memory_equal(out.ptr, text, out.len);
    buffer_release(&out);
}

static void test_integer_replies_match_printf(void **state)
{
    (void)state;
    for (int64_t base = 2; base <= 10; base += 8) {
        for (int64_t power = 1;; power *= base) {
            const int64_t values[] = { power - 1, power, power + 1, 1 - power, -power };
            for (size_t i = 0; i < sizeof values / sizeof *values; i++) expect_reply(values[i]);
            if (power > INT64_MAX / base) break;
        }
    }
    expect_reply(INT64_MAX);
    expect_reply(INT64_MIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_short_copy_and_compare_cover_every_byte),
        cmocka_unit_test(test_varints_match_the_buffer_encoding),
        cmocka_unit_test(test_integer_replies_match_printf),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
