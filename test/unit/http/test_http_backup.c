/* SPDX-License-Identifier: Apache-2.0 */
/* GET /v1/backup streams its body, and requests each part after the previous one. */
#include "test/unit/http/test_http_world.h"

#define GET "GET /v1/backup HTTP/1.1\r\nHost: localhost\r\n\r\n"

static void begin(struct world *w, const char *request)
{
    world_init(w);
    w->has_backups = true;
    world_send_text(w, request);
    assert_true(w->waits);
}

static void report_progress(struct world *w, enum err err, uint64_t bytes, const char *part)
{
    const struct backup_progress progress = { err, bytes, bytes_of_text(part) };
    const uint32_t woken = w->woken;
    w->backup_callback(w->backup_context, &progress);
    assert_int_equal(w->woken, woken + 1);
    (void)world_feed(w);
}

static void expect_body(const struct world *w, const char *body)
{
    const uint8_t *end = find_text(buffer_view(&w->out), "\r\n\r\n");
    assert_non_null(end);
    const struct bytes rest = bytes_of(end + 4, (size_t)(w->out.ptr + w->out.len - end - 4));
    assert_true(bytes_equal(rest, bytes_of_text(body)));
}

static void test_parts_are_streamed_on_demand(void **state)
{
    (void)state;
    struct world w;
    begin(&w, GET GET);
    report_progress(&w, ERR_OK, 10, "");
    assert_non_null(find_text(buffer_view(&w.out), "HTTP/1.1 200 OK\r\n"));
    assert_non_null(find_text(buffer_view(&w.out), "\r\nContent-Length: 10\r\n"));
    assert_true(w.waits && w.backup_parts == 1);
    report_progress(&w, ERR_OK, 10, "first");
    expect_body(&w, "first");
    assert_true(!w.waits && !w.closed && w.backup_parts == 2);
    (void)world_feed(&w); /* the part was sent, and the next is not ready */
    assert_true(w.waits);
    report_progress(&w, ERR_OK, 10, "after");
    expect_body(&w, "firstafter");
    assert_true(w.closed && w.backup_parts == 2);
    world_release(&w);
    assert_int_equal(w.backups_ended, 1);
}

static void test_read_error_truncates_the_body(void **state)
{
    (void)state;
    struct world w;
    begin(&w, GET);
    report_progress(&w, ERR_OK, 10, "");
    report_progress(&w, ERR_OK, 10, "first");
    report_progress(&w, ERR_IO, 10, "");
    expect_body(&w, "first");
    assert_true(w.closed);
    world_release(&w);
    assert_int_equal(w.backups_ended, 1);
}

static void test_disconnect_ends_the_backup(void **state)
{
    (void)state;
    struct world w;
    for (int reports = 0; reports < 3; reports++) {
        begin(&w, GET);
        for (int i = 0; i < reports; i++) report_progress(&w, ERR_OK, 10, i > 0 ? "first" : "");
        world_release(&w);
        assert_int_equal(w.backups_ended, 1);
    }
}

static void test_head_and_refusals(void **state)
{
    (void)state;
    static const struct {
        enum err err;
        const char *status;
    } rows[] = { { ERR_NOT_FOUND, "HTTP/1.1 409 " },
                 { ERR_LOCKED, "HTTP/1.1 503 " },
                 { ERR_IO, "HTTP/1.1 503 " },
                 { ERR_FULL, "HTTP/1.1 503 " },
                 { ERR_NOMEM, "HTTP/1.1 507 " } };
    struct world w;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin(&w, GET);
        report_progress(&w, rows[i].err, 0, "");
        assert_non_null(find_text(buffer_view(&w.out), rows[i].status));
        assert_true(!w.closed && !w.waits && w.backups_ended == 1);
        world_release(&w);
    }
    begin(&w, "HEAD /v1/backup HTTP/1.1\r\nHost: localhost\r\n\r\n");
    report_progress(&w, ERR_OK, 10, "");
    assert_non_null(find_text(buffer_view(&w.out), "\r\nContent-Length: 10\r\n"));
    expect_body(&w, "");
    assert_true(w.closed && w.backups_ended == 1 && w.backup_parts == 0);
    world_release(&w);
    begin(&w, GET);
    keyspace_refuse_writes(w.service.keyspace, ERR_CLOSED);
    report_progress(&w, ERR_OK, 10, "");
    assert_non_null(find_text(buffer_view(&w.out), "HTTP/1.1 503 "));
    world_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_parts_are_streamed_on_demand),
        cmocka_unit_test(test_read_error_truncates_the_body),
        cmocka_unit_test(test_disconnect_ends_the_backup),
        cmocka_unit_test(test_head_and_refusals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
