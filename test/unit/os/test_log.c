/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "os/log.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <pty.h>
#include <regex.h>
#include <stdio.h>
#include <unistd.h>

#define OUTPUT_BYTES_MAX (1u << 20)
#define TIME_TEXT "2026-11-23T00:30:12.123Z"

/* Captures standard error in a file. */
struct catch
{
    FILE *file;
    int stderr_before;
    char text[OUTPUT_BYTES_MAX];
};
static struct catch caught;

static void catch_begin(void)
{
    caught.file = tmpfile();
    assert_non_null(caught.file);
    caught.stderr_before = dup(STDERR_FILENO);
    assert_true(dup2(fileno(caught.file), STDERR_FILENO) >= 0);
}

static const char *catch_end(void)
{
    assert_true(dup2(caught.stderr_before, STDERR_FILENO) >= 0);
    assert_int_equal(close(caught.stderr_before), 0);
    rewind(caught.file);
    size_t len = fread(caught.text, 1, sizeof caught.text - 1, caught.file);
    caught.text[len] = '\0';
    assert_int_equal(fclose(caught.file), 0);
    return caught.text;
}

static size_t lines_in(const char *text)
{
    size_t lines = 0;
    for (; *text; text++) lines += *text == '\n';
    return lines;
}

static void assert_matches(const char *text, const char *pattern)
{
    regex_t regex;
    assert_int_equal(regcomp(&regex, pattern, REG_EXTENDED | REG_NOSUB), 0);
    if (regexec(&regex, text, 0, NULL, 0) != 0) fail_msg("\"%s\" does not match \"%s\"", text, pattern);
    regfree(&regex);
}

static void test_text_line_has_time_level_message_and_fields(void **state)
{
    (void)state;
    log_setup(LOG_TEXT, LOG_INFO);
    catch_begin();
    log_event(LOG_INFO, "listening", log_text("address", "localhost:8000"), log_number("workers", -2));
    const char *line = catch_end();
    assert_matches(line, "^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\\.[0-9]{3}Z ");
    assert_string_equal(line + strlen(TIME_TEXT), " info  listening address=localhost:8000 workers=-2\n");
}

static void test_messages_are_aligned_at_every_level(void **state)
{
    (void)state;
    log_setup(LOG_TEXT, LOG_DEBUG);
    static const char *const expected[] = { " error hi\n", " warn  hi\n", " info  hi\n", " debug hi\n" };
    for (enum log_level level = LOG_ERROR; level <= LOG_DEBUG; level++) {
        catch_begin();
        log_line(level, "hi");
        assert_string_equal(catch_end() + strlen(TIME_TEXT), expected[level]);
    }
}

static void test_json_line_is_one_object(void **state)
{
    (void)state;
    log_setup(LOG_JSON, LOG_INFO);
    catch_begin();
    log_event(LOG_WARN, "say \"hi\"\n", log_text("back", "a\\b"), log_number("n", INT64_MIN),
              log_bytes("raw", bytes_of("\x00\xff\xc3\xa9", 4)));
    const char *line = catch_end();
    assert_matches(line, "^\\{\"time\":\"[0-9T:.-]+Z\",\"level\":\"warn\",\"message\":");
    assert_string_equal(strstr(line, "\"message\""),
                        "\"message\":\"say \\\"hi\\\"\\u000a\",\"back\":\"a\\\\b\",\"n\":-9223372036854775808,"
                        "\"raw\":\"\\u0000\\ufffd\xc3\xa9\"}\n");
}

static void test_placeholders_are_filled_from_fields(void **state)
{
    (void)state;
    static const char *const expected[] = {
        [LOG_TEXT] = "from {n}\\x0a: 7 {unknown} {event} { extra=1\n",
        [LOG_JSON] = "from {n}\\u000a: 7 {unknown} {event} "
                     "{\",\"event\":\"closed\",\"peer\":\"{n}\\u000a\",\"n\":7,\"extra\":1}\n",
    };
    for (enum log_format format = LOG_TEXT; format <= LOG_JSON; format++) {
        log_setup(format, LOG_INFO);
        catch_begin();
        log_event(LOG_INFO, "from {peer}: {n} {unknown} {event} {", log_kind("closed"), log_text("peer", "{n}\n"),
                  log_number("n", 7), log_number("extra", 1));
        assert_string_equal(strstr(catch_end(), "from"), expected[format]);
    }
}

static void test_less_important_lines_are_left_out(void **state)
{
    (void)state;
    log_setup(LOG_TEXT, LOG_WARN);
    catch_begin();
    log_line(LOG_DEBUG, "debug");
    log_line(LOG_INFO, "info");
    log_line(LOG_WARN, "warn");
    log_line(LOG_ERROR, "error");
    const char *lines = catch_end();
    assert_int_equal(lines_in(lines), 2);
    assert_null(strstr(lines, "info"));
    assert_true(log_wants(LOG_WARN));
    assert_false(log_wants(LOG_INFO));
}

/* A line feed in a name must not start a new line, and an escape sequence must not colour the terminal. */
static void test_untrusted_bytes_cannot_forge_lines_or_fields(void **state)
{
    (void)state;
    log_setup(LOG_TEXT, LOG_INFO);
    catch_begin();
    log_event(LOG_INFO, "bad\r\nname", log_text("a", "x\ny"), log_text("b", "1 c=2"), log_text("d", "q\"\\"),
              log_text("e", ""), log_text("f", "\x1b[31m\xe2\x80\xae\x80gr\xc3\xbc\xc3\x9f"));
    assert_string_equal(catch_end() + strlen(TIME_TEXT),
                        " info  bad\\x0d\\x0aname a=\"x\\x0ay\" b=\"1 c=2\" d=\"q\\\"\\\\\" e=\"\" "
                        "f=\"\\x1b[31m\\xe2\\x80\\xae\\x80gr\xc3\xbc\xc3\x9f\"\n");
}

static void test_long_line_is_truncated_and_stays_well_formed(void **state)
{
    (void)state;
    char *text = mem_alloc_zero(100001, 1);
    assert_non_null(text);
    memset(text, '"', 100000);
    for (enum log_format format = LOG_TEXT; format <= LOG_JSON; format++) {
        log_setup(format, LOG_INFO);
        catch_begin();
        log_line(LOG_INFO, "%s", text);
        log_event(LOG_INFO, "short", log_number("kept", 1), log_text("long", text), log_number("behind", 2));
        const char *lines = catch_end();
        assert_int_equal(lines_in(lines), 2);
        assert_true(strlen(lines) < (size_t)2 * LOG_LINE_BYTES_MAX);
        assert_non_null(strstr(lines, format == LOG_JSON ? "...\"}\n" : "...\n"));
        assert_non_null(strstr(lines, format == LOG_JSON ? "\"kept\":1}\n" : " kept=1\n"));
        assert_null(strstr(lines, "behind"));
    }
    mem_free(text);
}

static void flood(int count)
{
    for (int i = 0; i < count; i++) log_line(LOG_INFO, "flood");
}

static void test_flood_from_one_site_is_suppressed_and_counted(void **state)
{
    (void)state;
    log_setup(LOG_TEXT, LOG_INFO);
    catch_begin();
    flood(100000);
    log_line(LOG_INFO, "from another place");
    log_report_suppressed();
    log_report_suppressed();
    const char *lines = catch_end();
    size_t count = lines_in(lines);
    assert_in_range(count, LOG_BURST + 2, LOG_BURST + 2 + 10 * LOG_LINES_PER_S); /* the machine may be slow */
    assert_non_null(strstr(lines, "from another place"));
    assert_matches(lines, " warn  [0-9]{5} more lines from test_log\\.c:[0-9]+ were suppressed\n$");
}

static struct log_site shared_site = LOG_SITE_INIT;

/* The line after a flood reports how many were suppressed. */
static void test_next_line_reports_the_suppressed_count(void **state)
{
    (void)state;
    log_setup(LOG_JSON, LOG_INFO);
    catch_begin();
    for (int i = 0; i < 1000; i++) log_line_at(&shared_site, LOG_INFO, "flood");
    shared_site.filled_at_ms -= 250; /* a quarter of a second later */
    log_line_at(&shared_site, LOG_INFO, "after");
    log_report_suppressed();
    const char *lines = catch_end();
    assert_matches(lines, "\"message\":\"(after|flood)\",\"suppressed\":[0-9]+}\n");
}

#define THREADS 4
#define LINES_PER_THREAD 500

static void *write_lines(void *text)
{
    for (int i = 0; i < LINES_PER_THREAD; i++) {
        struct log_site site = { .listed = false }; /* a new rate limiter for each line */
        log_line_at(&site, LOG_INFO, "%s", (const char *)text);
        log_line(LOG_INFO, "%s", (const char *)text);
    }
    return NULL;
}

static void test_lines_of_threads_do_not_mix(void **state)
{
    (void)state;
    static char texts[THREADS][200];
    pthread_t threads[THREADS];
    log_setup(LOG_TEXT, LOG_INFO);
    catch_begin();
    for (size_t i = 0; i < THREADS; i++) {
        memset(texts[i], 'a' + (int)i, sizeof texts[i] - 1);
        assert_int_equal(pthread_create(&threads[i], NULL, write_lines, texts[i]), 0);
    }
    for (size_t i = 0; i < THREADS; i++) assert_int_equal(pthread_join(threads[i], NULL), 0);
    log_report_suppressed();
    char *rest = (char *)(uintptr_t)catch_end(), *line;
    size_t count = 0;
    while ((line = strsep(&rest, "\n")) && *line) {
        if (strstr(line, "were suppressed")) continue;
        const char *message = line + strlen(TIME_TEXT " info  ");
        assert_int_equal(strspn(message, (const char[]){ message[0], '\0' }), sizeof texts[0] - 1);
        count++;
    }
    assert_true(count >= THREADS * LINES_PER_THREAD);
}

static void test_closed_standard_error_is_no_trouble(void **state)
{
    (void)state;
    int before = dup(STDERR_FILENO);
    assert_int_equal(close(STDERR_FILENO), 0);
    log_line(LOG_INFO, "nobody hears this");
    assert_true(dup2(before, STDERR_FILENO) >= 0);
    assert_int_equal(close(before), 0);
}

/* A node that waited for an open pager or a stopped terminal would stop serving clients. */
static void test_unread_pipe_does_not_block(void **state)
{
    (void)state;
    enum { LINES = 200 };
    static struct log_site site = LOG_SITE_INIT;
    static char output[2][LINES * 1100];
    char kept[80];
    int ends[2], before = dup(STDERR_FILENO);
    assert_int_equal(pipe(ends), 0);
    assert_true(dup2(ends[1], STDERR_FILENO) >= 0);
    (void)alarm(10); /* a failure would hang */
    for (int i = 0; i < LINES; i++) {
        site.tokens = LOG_BURST;
        log_line_at(&site, LOG_INFO, "%01000d", i);
    }
    for (int i = 0; i < 2; i++) {
        log_report_suppressed();
        assert_true(read(ends[0], output[i], sizeof output[i] - 1) > 0);
    }
    (void)alarm(0);
    assert_true(dup2(before, STDERR_FILENO) >= 0);
    for (int i = 0; i < 2; i++) assert_int_equal(close(ends[i]), 0);
    assert_int_equal(close(before), 0);
    snprintf(kept, sizeof kept, " warn  %zu more lines from test_log.c:", LINES - lines_in(output[0]));
    assert_non_null(strstr(output[1], kept));
}

static void test_lines_lost_to_a_full_disk_are_counted(void **state)
{
    (void)state;
    static struct log_site site = LOG_SITE_INIT;
    const int full = open("/dev/full", O_WRONLY), before = dup(STDERR_FILENO);
    log_setup(LOG_TEXT, LOG_INFO);
    assert_true(dup2(full, STDERR_FILENO) >= 0);
    for (int i = 0; i < 3; i++) log_line_at(&site, LOG_INFO, "no space is left");
    log_report_suppressed();
    assert_true(dup2(before, STDERR_FILENO) >= 0);
    assert_int_equal(close(full) + close(before), 0);
    catch_begin();
    log_report_suppressed();
    assert_matches(catch_end(), " warn  3 more lines from test_log\\.c:[0-9]+ were suppressed\n$");
}

/* A terminal with room for only part of a line polls as writable, and the rest would block. */
static void test_stopped_terminal_does_not_block(void **state)
{
    (void)state;
    static struct log_site site = LOG_SITE_INIT;
    static char shown[1u << 20];
    int master, terminal, before = dup(STDERR_FILENO);
    size_t len = 0;
    assert_int_equal(openpty(&master, &terminal, NULL, NULL, NULL), 0);
    assert_true(dup2(terminal, STDERR_FILENO) >= 0);
    (void)alarm(10); /* a failure would hang */
    for (int i = 0; i < 500; i++) {
        site.tokens = LOG_BURST;
        log_line_at(&site, LOG_INFO, "%0100d", i);
    }
    assert_int_equal(fcntl(master, F_SETFL, O_NONBLOCK), 0);
    for (int i = 0; i < 2; i++) {
        struct pollfd more = { .fd = master, .events = POLLIN };
        while (poll(&more, 1, 100) > 0) {
            const ssize_t got = read(master, shown + len, sizeof shown - 1 - len);
            assert_true(got > 0);
            len += (size_t)got;
        }
        log_report_suppressed();
    }
    (void)alarm(0);
    assert_true(dup2(before, STDERR_FILENO) >= 0);
    for (size_t i = 0; i < 3; i++) assert_int_equal(close((int[]){ master, terminal, before }[i]), 0);
    const char *kept = strstr(shown, " more lines from test_log.c:");
    assert_non_null(kept);
    while (*kept != '\n') kept--; /* the line after a partial one starts on a new line */
    assert_int_equal(strncmp(kept + 1, "20", 2), 0);
}

static void *log_fatal_error(void *context)
{
    log_begin_fatal();
    log_line(LOG_ERROR, "this node ends");
    return context;
}

static void test_nothing_follows_a_fatal_error(void **state)
{
    (void)state;
    pthread_t dying;
    log_setup(LOG_TEXT, LOG_INFO);
    catch_begin();
    assert_int_equal(pthread_create(&dying, NULL, log_fatal_error, NULL), 0);
    assert_int_equal(pthread_join(dying, NULL), 0);
    log_line(LOG_INFO, "listening");
    log_report_suppressed();
    assert_string_equal(catch_end() + strlen(TIME_TEXT), " error this node ends\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_text_line_has_time_level_message_and_fields),
        cmocka_unit_test(test_messages_are_aligned_at_every_level),
        cmocka_unit_test(test_json_line_is_one_object),
        cmocka_unit_test(test_placeholders_are_filled_from_fields),
        cmocka_unit_test(test_less_important_lines_are_left_out),
        cmocka_unit_test(test_untrusted_bytes_cannot_forge_lines_or_fields),
        cmocka_unit_test(test_long_line_is_truncated_and_stays_well_formed),
        cmocka_unit_test(test_flood_from_one_site_is_suppressed_and_counted),
        cmocka_unit_test(test_next_line_reports_the_suppressed_count),
        cmocka_unit_test(test_lines_of_threads_do_not_mix),
        cmocka_unit_test(test_lines_lost_to_a_full_disk_are_counted),
        cmocka_unit_test(test_closed_standard_error_is_no_trouble),
        cmocka_unit_test(test_unread_pipe_does_not_block),
        cmocka_unit_test(test_stopped_terminal_does_not_block),
        cmocka_unit_test(test_nothing_follows_a_fatal_error), /* must be last: it silences the log */
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
