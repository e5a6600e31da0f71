/* SPDX-License-Identifier: Apache-2.0 */
#include "test/unit/testing.h"

#include "net/links.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

/* One incoming link, and the peer's end of it. */
struct fixture {
    uv_loop_t loop;
    struct links *links;
    int peer;
    size_t received;
};

static void on_event(void *context, struct event *event)
{
    struct fixture *f = context;
    if (event->kind == EVENT_LINK_BYTES) f->received += event->as.link.bytes.len;
}

static void on_stopped(void *context)
{
    (void)context;
}

static void fixture_open(struct fixture *f)
{
    struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t len = sizeof address;
    const int listener = socket(AF_INET, SOCK_STREAM, 0);
    *f = (struct fixture){ .peer = socket(AF_INET, SOCK_STREAM, 0) };
    assert_int_equal(bind(listener, (struct sockaddr *)&address, len), 0);
    assert_int_equal(listen(listener, 1), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &len), 0);
    assert_int_equal(connect(f->peer, (struct sockaddr *)&address, len), 0);
    assert_int_equal(uv_loop_init(&f->loop), 0);
    const struct links_options options = {
        .loop = &f->loop, .greeting = LINK_GREETING, .event = on_event, .context = f
    };
    assert_ok(links_new(&options, &f->links));
    links_accept(f->links, accept(listener, NULL, NULL), NULL, bytes_of_text(""), "peer");
    assert_int_equal(close(listener), 0);
}

static void fixture_close(struct fixture *f)
{
    assert_int_equal(close(f->peer), 0);
    links_stop(f->links, on_stopped);
    assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
    links_free(f->links);
    assert_int_equal(uv_loop_close(&f->loop), 0);
}

/* Returns the bytes that are read in one iteration of the loop. It does not block while no link is being read. */
static size_t send_byte(struct fixture *f)
{
    f->received = 0;
    assert_int_equal(write(f->peer, "x", 1), 1);
    uv_run(&f->loop, UV_RUN_ONCE);
    return f->received;
}

static void pass_renewal(struct fixture *f)
{
    uv_sleep(LINKS_ONE_READ_RENEWAL_MS + 1);
    uv_update_time(&f->loop);
}

static void test_a_lasting_backlog_leaves_no_heartbeat_unread(void **state)
{
    (void)state;
    struct fixture f;
    fixture_open(&f);
    links_set_intake(f.links, INTAKE_ONE_READ);
    assert_int_equal(send_byte(&f), 1);
    for (int round = 0; round < 2; round++) {
        assert_int_equal(send_byte(&f), 0);
        pass_renewal(&f);
        links_set_intake(f.links, INTAKE_ONE_READ);
        assert_true(send_byte(&f) > 0);
    }
    fixture_close(&f);
}

static void test_a_node_that_takes_no_bytes_reads_none(void **state)
{
    (void)state;
    struct fixture f;
    fixture_open(&f);
    links_set_intake(f.links, INTAKE_NONE);
    pass_renewal(&f);
    links_set_intake(f.links, INTAKE_NONE);
    assert_int_equal(send_byte(&f), 0);
    links_set_intake(f.links, INTAKE_ALL);
    assert_true(send_byte(&f) > 0);
    fixture_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_lasting_backlog_leaves_no_heartbeat_unread),
        cmocka_unit_test(test_a_node_that_takes_no_bytes_reads_none),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
