/* SPDX-License-Identifier: Apache-2.0 */
/* GET /v1/backup: a body that comes in parts, each when the one before has left. */
#include "test/unit/http/test_http_world.h"

#define GET "GET /v1/backup HTTP/1.1\r\nHost: localhost\r\n\r\n"

static void begin(struct world *w, const char *request)
{
    world_init(w);
    w->has_backups = true;
    world_send_text(w, request);
    assert_true(w->waits);
}

static void tell(struct world *w, enum err err, uint64_t bytes, const char *part)
{
    const struct backup_progress news = { err, bytes, bytes_of_text(part) };
    const uint32_t woken = w->woken;
    w->backup_callback(w->backup_context, &news);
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

static void test_parts_come_as_they_are_asked_for(void **state)
{
    (void)state;
    struct world w;
    begin(&w, GET GET);
    tell(&w, ERR_OK, 10, "");
    assert_non_null(find_text(buffer_view(&w.out), "HTTP/1.1 200 OK\r\n"));
    assert_non_null(find_text(buffer_view(&w.out), "\r\nContent-Length: 10\r\n"));
    assert_true(w.waits && w.backup_parts == 1);
    tell(&w, ERR_OK, 10, "first");
    expect_body(&w, "first");
    assert_true(!w.waits && !w.closed && w.backup_parts == 2);
    (void)world_feed(&w); /* the part has left, and the next is not there yet */
    assert_true(w.waits);
    tell(&w, ERR_OK, 10, "after");
    expect_body(&w, "firstafter");
    assert_true(w.closed && w.backup_parts == 2);
    world_release(&w);
    assert_int_equal(w.backups_ended, 1);
}

static void test_what_cannot_be_read_ends_short(void **state)
{
    (void)state;
    struct world w;
    begin(&w, GET);
    tell(&w, ERR_OK, 10, "");
    tell(&w, ERR_OK, 10, "first");
    tell(&w, ERR_IO, 10, "");
    expect_body(&w, "first");
    assert_true(w.closed);
    world_release(&w);
    assert_int_equal(w.backups_ended, 1);
}

static void test_a_client_that_leaves_ends_it(void **state)
{
    (void)state;
    struct world w;
    for (int told = 0; told < 3; told++) {
        begin(&w, GET);
        for (int i = 0; i < told; i++) tell(&w, ERR_OK, 10, i > 0 ? "first" : "");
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
        tell(&w, rows[i].err, 0, "");
        assert_non_null(find_text(buffer_view(&w.out), rows[i].status));
        assert_true(!w.closed && !w.waits && w.backups_ended == 1);
        world_release(&w);
    }
    begin(&w, "HEAD /v1/backup HTTP/1.1\r\nHost: localhost\r\n\r\n");
    tell(&w, ERR_OK, 10, "");
    assert_non_null(find_text(buffer_view(&w.out), "\r\nContent-Length: 10\r\n"));
    expect_body(&w, "");
    assert_true(w.closed && w.backups_ended == 1 && w.backup_parts == 0);
    world_release(&w);
    begin(&w, GET);
    keyspace_refuse_writes(w.service.keyspace, ERR_CLOSED);
    tell(&w, ERR_OK, 10, "");
    assert_non_null(find_text(buffer_view(&w.out), "HTTP/1.1 503 "));
    world_release(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_parts_come_as_they_are_asked_for),
        cmocka_unit_test(test_what_cannot_be_read_ends_short),
        cmocka_unit_test(test_a_client_that_leaves_ends_it),
        cmocka_unit_test(test_head_and_refusals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
