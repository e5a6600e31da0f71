/* SPDX-License-Identifier: Apache-2.0 */
/* The parser's fast path for similar commands in a pipeline gives the same results as sending them one by one. */
#include "test/unit/resp/resp_client.h"

#include "resp/parser.h"

#include <stdio.h>

/* Many arguments have equal lengths, so that different commands have the same framing. */
static const char *const commands[][4] = {
    { "INCR", "a" },
    { "INCR", "b" },
    { "DECR", "a" },
    { "incr", "a" },
    { "GET", "a" },
    { "GET", "long-name" },
    { "PING" },
    { "ECHO", "a" },
    { "NONE", "a" },
    { "INCRBY", "a", "7" },
    { "INCRBY", "a", "x" },
    { "INCRBY", "b", "7" },
    { "SET", "a", "5" },
    { "DEL", "a" },
    { "DEL", "a", "b" },
    { "MGET", "a", "b" },
    { "MGET", "a", "c" },
    { "EXISTS", "a", "a" },
    { "MULTI" },
    { "RESET" },
    { "TIME" },
    { "EXEC" },
    { "CLIENT", "ID" },
    { "CONFIG", "x" },
    { "INCR", "long-name" },
    { "INCR", "" },
    { "INCR" },
    { "CLIENT", "REPLY", "ON" },
};
#define COMMANDS (sizeof commands / sizeof commands[0])

static void put(struct buffer *out, const char *const words[4])
{
    uint32_t count = 0;
    while (count < 4 && words[count]) count++;
    buffer_printf(out, "*%u\r\n", count);
    for (uint32_t i = 0; i < count; i++) buffer_printf(out, "$%zu\r\n%s\r\n", strlen(words[i]), words[i]);
}

static void test_commands_mean_the_same_in_a_pipeline(void **state)
{
    (void)state;
    struct random random;
    random_init(&random, 3);
    for (int run = 0; run < 500; run++) {
        struct test_client *batch = test_client_new(), *single = test_client_new();
        struct buffer all = { 0 };
        size_t pick = 0;
        for (int i = 0; i < 100; i++) {
            struct buffer one = { 0 };
            if (i == 0 || random_below(&random, 3) == 0) pick = random_below(&random, COMMANDS);
            put(&one, commands[pick]);
            put(&all, commands[pick]);
            assert_true(one.len > 0 && !one.failed && !all.failed);
            single->o.consumed = 0;
            resp_feed_all(single->s, buffer_view(&one), &single->o);
            buffer_release(&one);
        }
        resp_feed_all(batch->s, buffer_view(&all), &batch->o);
        assert_int_equal(batch->o.consumed, all.len);
        assert_true(bytes_equal(buffer_view(&batch->o.out), buffer_view(&single->o.out)));
        assert_int_equal(keyspace_count(batch->f.service.keyspace), keyspace_count(single->f.service.keyspace));
        buffer_release(&all);
        test_client_free(batch);
        test_client_free(single);
    }
}

static void test_similar_commands_differ_only_in_the_last_argument(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        bool is_similar;
    } next[] = {
        { "*2\r\n$4\r\nINCR\r\n$3\r\nabd\r\n", true },
        { "*2\r\n$4\r\nINCR\r\n$3\r\n\r\n\r\r\n*", true },
        { "*2\r\n$4\r\nDECR\r\n$3\r\nabc\r\n", false },
        { "*2\r\n$4\r\nINCR\r\n$4\r\nabcd\r\n", false },
        { "*2\r\n$4\r\nINCR\r\n$3\r\nabcd\r\n", false },
        { "*2\r\n$4\r\nINCR\r\n$3\r\nabc\r", false },
        { "*2\r\n$4\r\nINCR\r\n$3\r\nabc\r\r", false },
        { "*3\r\n$4\r\nINCR\r\n$3\r\nabc\r\n", false },
        { "", false },
    };
    struct parser parser = { 0 };
    struct parsed_command found;
    const struct bytes first = bytes_of_text("*2\r\n$4\r\nINCR\r\n$3\r\nabc\r\n");
    assert_int_equal(parser_next(&parser, first, &found), PARSED_COMMAND);
    for (size_t i = 0; i < sizeof next / sizeof next[0]; i++) {
        struct fenced input = fenced_copy(bytes_of_text(next[i].text));
        assert_true(parser_is_similar(&parser, input.bytes, &found) == next[i].is_similar);
        fenced_release(&input);
    }
    parser_release(&parser);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commands_mean_the_same_in_a_pipeline),
        cmocka_unit_test(test_similar_commands_differ_only_in_the_last_argument),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
