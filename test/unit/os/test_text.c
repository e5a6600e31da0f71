/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "os/text.h"

/* Escapes a copy of the text that ends at a guard page. */
static const char *shown(struct bytes text)
{
    static char result[256];
    struct fenced copy = fenced_copy(text);
    text_show(copy.bytes, result, sizeof result);
    fenced_release(&copy);
    return result;
}

static void expect_shown(const char *text, const char *expected)
{
    assert_string_equal(shown(bytes_of_text(text)), expected);
}

static void test_plain_text_is_shown_as_it_is(void **state)
{
    (void)state;
    expect_shown("", "");
    expect_shown("hits per day!", "hits per day!");
    expect_shown("gr\xc3\xbc\xc3\x9f \xe2\x82\xac \xf0\x9f\x90\x8c",
                 "gr\xc3\xbc\xc3\x9f \xe2\x82\xac \xf0\x9f\x90\x8c");
    expect_shown("a\\x41", "a\\\\x41");
}

static void test_control_characters_are_shown_as_bytes(void **state)
{
    (void)state;
    assert_string_equal(shown(bytes_of("a\0b\x1b[2J\r\n\x7f", 10)), "a\\x00b\\x1b[2J\\x0d\\x0a\\x7f");
    expect_shown("\xc2\x9b"
                 "31m",
                 "\\xc2\\x9b31m"); /* C1: a one-character CSI */
    expect_shown("abc\xe2\x80\xae"
                 "cba",
                 "abc\\xe2\\x80\\xaecba");                                      /* right-to-left override */
    expect_shown("\xe2\x80\x8b\xef\xbb\xbf", "\\xe2\\x80\\x8b\\xef\\xbb\\xbf"); /* zero width */
}

static void test_invalid_utf8_is_shown_as_bytes(void **state)
{
    (void)state;
    static const char *const broken[][2] = {
        { "\x80", "\\x80" }, /* stray continuation byte */
        { "\xc3", "\\xc3" }, /* truncated */
        { "\xe2\x82", "\\xe2\\x82" },
        { "\xf0\x9f\x90", "\\xf0\\x9f\\x90" },
        { "\xc3(", "\\xc3(" },        /* missing continuation byte */
        { "\xc0\xaf", "\\xc0\\xaf" }, /* overlong */
        { "\xe0\x80\xaf", "\\xe0\\x80\\xaf" },
        { "\xf0\x80\x80\xaf", "\\xf0\\x80\\x80\\xaf" },
        { "\xed\xa0\x80", "\\xed\\xa0\\x80" },                   /* a surrogate */
        { "\xf4\x90\x80\x80", "\\xf4\\x90\\x80\\x80" },          /* above U+10FFFF */
        { "\xf8\x88\x80\x80\x80", "\\xf8\\x88\\x80\\x80\\x80" }, /* five bytes */
        { "\xff", "\\xff" },
    };
    for (size_t i = 0; i < sizeof broken / sizeof *broken; i++) expect_shown(broken[i][0], broken[i][1]);
}

/* At every size the result fits, ends on a character boundary, and marks any truncation. */
static void test_long_text_is_truncated_between_characters(void **state)
{
    (void)state;
    static const char text[] = "ab\xc3\xbc\n\xe2\x82\xac"
                               "cdefghij";
    char result[64];
    for (size_t cap = 8; cap <= sizeof result; cap++) {
        memset(result, '#', sizeof result);
        text_show(bytes_of_text(text), result, cap);
        size_t len = strlen(result);
        assert_true(len < cap);
        bool whole = strcmp(result, "ab\xc3\xbc\\x0a\xe2\x82\xac"
                                    "cdefghij") == 0;
        assert_true(whole || strcmp(result + len - 3, "...") == 0);
        assert_int_equal(whole, cap > strlen("ab__\\x0a___cdefghij"));
        if (!whole) assert_memory_equal(result, shown(bytes_of_text(text)), len - 3);
    }
}

static bool is_read(const char *shown, struct bytes expected)
{
    uint8_t text[8];
    size_t len = 0;
    struct fenced copy = fenced_copy(bytes_of_text(shown));
    const bool is_read = text_read_shown(copy.bytes, text, sizeof text, &len);
    fenced_release(&copy);
    if (is_read) assert_true(bytes_equal(bytes_of(text, len), expected));
    return is_read;
}

/* Each byte, between neighbours that affect its escaping. */
static void test_escaping_round_trips(void **state)
{
    (void)state;
    static const uint8_t beside[] = { 'a', '\\', 'x', 0, 0xc3, 0xbc };
    for (unsigned i = 0; i < 256 * sizeof beside; i++) {
        const uint8_t text[] = { beside[i / 256], (uint8_t)i, beside[i / 256] };
        assert_true(is_read(shown(bytes_of(text, sizeof text)), bytes_of(text, sizeof text)));
    }
    assert_true(is_read("", bytes_of(NULL, 0)));
    assert_true(is_read("\\xFf345678", bytes_of("\xff"
                                                "345678",
                                                7)));
}

static void test_invalid_escapes_are_rejected(void **state)
{
    (void)state;
    static const char *const wrong[] = { "\\", "a\\", "\\x", "\\x4", "\\x4g", "\\xg4", "\\n", "\\\\\\", "123456789" };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) assert_false(is_read(wrong[i], bytes_of(NULL, 0)));
}

static void test_nearest_word_is_found_and_far_ones_are_not(void **state)
{
    (void)state;
    static const char *const names[] = { "serve", "get", "peers", "status", "verify" };
    const size_t count = sizeof names / sizeof *names;
    assert_string_equal(text_nearest("serv", names, count), "serve");
    assert_string_equal(text_nearest("stauts", names, count), "status");
    assert_string_equal(text_nearest("ge", names, count), "get");
    assert_string_equal(text_nearest("xverify", names, count), "verify");
    assert_null(text_nearest("frobnicate", names, count));
    assert_null(text_nearest("", names, count));
    assert_null(text_nearest("verifyverifyverifyverifyverifyverifyverifyverify", names, count));
    assert_null(text_nearest("serve", names, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_plain_text_is_shown_as_it_is),
        cmocka_unit_test(test_control_characters_are_shown_as_bytes),
        cmocka_unit_test(test_invalid_utf8_is_shown_as_bytes),
        cmocka_unit_test(test_long_text_is_truncated_between_characters),
        cmocka_unit_test(test_escaping_round_trips),
        cmocka_unit_test(test_invalid_escapes_are_rejected),
        cmocka_unit_test(test_nearest_word_is_found_and_far_ones_are_not),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
