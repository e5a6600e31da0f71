/* SPDX-License-Identifier: Apache-2.0 */
/* HTTP on a node that requires a login. */
#include "test/unit/http/test_http_expect.h"

#include "test/unit/access/access_fixture.h"

#define ANN "Authorization: Basic YW5uOmFubidz\r\n"
#define ROB "Authorization: basic  cm9iOnJvYidz\r\n"
#define EVE "Authorization: BASIC ZXZlOmV2ZSdz\r\n"
#define ANN_WITH_ROBS "Authorization: Basic YW5uOnJvYidz\r\n"
#define UNAUTHENTICATED(detail) PROBLEM("unauthenticated", "A user name and password are required", "401", detail)
#define NO_LOGIN UNAUTHENTICATED("A user name and password are required")
#define WRONG UNAUTHENTICATED("The user name or password is wrong")
#define NOT_BASIC UNAUTHENTICATED("Authorization must be Basic, with a user name and password, or Bearer")
#define FORBIDDEN(role, path, needed)                                                                                  \
    PROBLEM("forbidden", "Permission denied", "403",                                                                   \
            "this " role " may not use this method on " path ", which needs " needed)
#define OUTSIDE_PREFIXES                                                                                               \
    PROBLEM("forbidden", "Permission denied", "403", "the key is outside the user's allowed prefixes")

#define TOO_MANY                                                                                                       \
    PROBLEM("too-many-logins", "Too many concurrent logins; try again", "429", "Too many concurrent logins; try again")

static struct site site = { .origins = "https://app.example.org" };

static void begin(struct world *w)
{
    world_init(w);
    site.access = access_stub_new();
    w->service.site = &site;
}

static void end(struct world *w)
{
    world_release(w);
    access_end();
}

static void test_only_health_and_the_page_are_open(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    static const char *const closed[] = { "GET /metrics",  "GET /openapi.json", "GET /peers",      "GET /count",
                                          "GET /v1/watch", "GET /v1/counters",  "GET /v1/cluster", "GET /v1/verify" };
    for (size_t i = 0; i < sizeof closed / sizeof *closed; i++) ask_with(&w, closed[i], "", NULL, NO_LOGIN);
    assert_non_null(
        find_text(buffer_view(&w.out), "\r\nWWW-Authenticate: Basic realm=\"quipu\", charset=\"UTF-8\"\r\n"));
    ask_with(&w, "POST /increment", "", "{}", NO_LOGIN);
    assert_true(http_session_needs_login(w.session));
    assert_int_equal(keyspace_count(w.service.keyspace), 0);
    end(&w);
}

static void test_password_is_verified_once_per_connection(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    for (int i = 0; i < 3; i++) ask_with(&w, "GET /v1/counters", ANN, NULL, "200 {\"counters\":[]}\n");
    assert_int_equal(access_stub.asked, 1);
    assert_false(http_session_needs_login(w.session));
    ask_with(&w, "GET /v1/counters", ANN_WITH_ROBS, NULL, WRONG); /* an earlier valid login does not help */
    ask_with(&w, "GET /v1/counters", "", NULL, NO_LOGIN);
    ask_with(&w, "GET /v1/counters", ANN, NULL, "200 {\"counters\":[]}\n");
    assert_int_equal(access_stub.asked, 2);
    ask_with(&w, "POST /v1/cluster/leave", ANN, NULL, FORBIDDEN("writer", "/v1/cluster/leave", "an admin"));
    ask_with(&w, "GET /v1/counters", EVE, NULL, "200 {\"counters\":[]}\n");
    assert_int_equal(access_stub.asked, 3);
    end(&w);
}

static void test_malformed_credentials_are_not_verified(void **state)
{
    (void)state;
    static const char *const fields[] = {
        "Authorization: Digest YW5uOmFubidz\r\n", "Authorization: Basic\r\n",
        "Authorization: Basic YW5uOmFubid\r\n",   "Authorization: Basic YW5u\r\n",
        "Authorization: Basic ====\r\n",          "Authorization: YW5uOmFubidz\r\n",
    };
    struct world w;
    begin(&w);
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++) ask_with(&w, "GET /peers", fields[i], NULL, NOT_BASIC);
    struct buffer longest = { 0 };
    buffer_text(&longest, "Authorization: Basic ");
    for (int i = 0; i < 1000; i++) buffer_text(&longest, "YTph");
    buffer_printf(&longest, "\r\n%c", 0);
    ask_with(&w, "GET /peers", (const char *)longest.ptr, NULL, NOT_BASIC);
    buffer_release(&longest);
    assert_int_equal(access_stub.asked, 0);
    access_stub.is_busy = true;
    ask_with(&w, "GET /peers", ANN, NULL, TOO_MANY);
    assert_non_null(find_text(buffer_view(&w.out), "\r\nRetry-After: 1\r\n"));
    access_stub.is_out_of_memory = true;
    ask_with(&w, "GET /peers", ANN, NULL, TOO_MANY);
    end(&w);
}

/* The target and the body must survive the wait, however the request is split. */
static void test_a_request_waits_for_the_password(void **state)
{
    (void)state;
    const char input[] =
        "POST /v1/counters/user%3A1/increment HTTP/1.1\r\n" HOST ANN
        "Content-Length: 11\r\n\r\n{\"delta\":5}GET /count?counter=user:1 HTTP/1.1\r\n" HOST ANN "\r\n";
    for (size_t split = 1; split < sizeof input - 1; split += 3) {
        struct world w;
        begin(&w);
        access_stub.waits = true;
        world_send(&w, bytes_of(input, split));
        if (w.waits) access_answer();
        world_send(&w, bytes_of(input + split, sizeof input - 1 - split));
        if (w.waits) access_answer();
        world_send(&w, bytes_of(NULL, 0));
        assert_int_equal(access_stub.asked, 1);
        world_expect(&w, "200 {\"name\":\"user:1\",\"value\":5,\"value_string\":\"5\",\"applied\":5}\n"
                         "200 {\"count\":5}\n");
        end(&w);
    }
}

static void test_disconnect_cancels_the_login(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    access_stub.waits = true;
    world_send_text(&w, "GET /peers HTTP/1.1\r\n" HOST ANN "\r\n");
    assert_true(w.waits);
    end(&w);
    assert_int_equal(access_stub.cancelled, 1);
}

/* A large body is refused before it arrives. */
static void test_unauthorized_body_is_not_read(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    world_send_text(&w, "POST /v1/increments HTTP/1.1\r\n" HOST "Content-Length: 1000000\r\n\r\n[");
    world_expect(&w, NO_LOGIN "closed\n");
    end(&w);
    begin(&w);
    world_send_text(&w, "POST /v1/increments HTTP/1.1\r\n" HOST ROB "Transfer-Encoding: chunked\r\n\r\n");
    world_expect(&w, FORBIDDEN("reader", "/v1/increments", "a writer") "closed\n");
    end(&w);
}

static void test_names_outside_the_prefixes_are_refused(void **state)
{
    (void)state;
    static const struct {
        const char *line, *body;
    } rows[] = {
        { "GET /v1/counters/x", NULL },
        { "GET /v1/counters/user", NULL },
        { "GET /v1/counters/x/explain", NULL },
        { "PUT /v1/counters/x", "{\"value\":1}" },
        { "DELETE /v1/counters/x", NULL },
        { "POST /v1/counters/x/increment", NULL },
        { "POST /v1/counters/x/drain", NULL },
        { "POST /v1/increments", "[{\"name\":\"user:1\"},{\"name\":\"x\"}]" },
        { "POST /increment", "{}" },
        { "POST /increment", "{\"counter\":\"x\"}" },
        { "GET /count", NULL },
        { "GET /count?counter=x", NULL },
        { "POST /increment?counter=x", "{}" },
        { "POST /v1/limits/x?limit=1&window=1s", NULL },
        { "GET /v1/limits/x?limit=1&window=1s&cost=0", NULL },
        { "GET /v1/watch?name=user:1&name=x", NULL },
    };
    struct world w;
    begin(&w);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        ask_with(&w, rows[i].line, ANN, rows[i].body, OUTSIDE_PREFIXES);
    assert_int_equal(keyspace_count(w.service.keyspace), 0);
    ask_with(&w, "PUT /v1/counters/x", EVE, "{\"value\":1}",
             "200 {\"name\":\"x\",\"value\":1,\"value_string\":\"1\"}\n");
    ask_with(&w, "POST /increment", ANN, "{\"counter\":\"user:1\"}", "200 {\"success\":true,\"count\":1}\n");
    ask_with(&w, "GET /v1/counters", ANN, NULL,
             "200 {\"counters\":[{\"name\":\"user:1\",\"value\":1,\"value_string\":\"1\"}]}\n");
    ask_with(&w, "GET /v1/counters?prefix=x", ANN, NULL, "200 {\"counters\":[]}\n");
    ask_with(&w, "GET /v1/verify", ANN, NULL, FORBIDDEN("writer", "/v1/verify", "access to all keys"));
    ask_with(&w, "PUT /v1/counters/user:1", ROB, "{\"value\":1}", FORBIDDEN("reader", "/v1/counters/{}", "a writer"));
    end(&w);
}

/* A browser also sends stored credentials with requests from foreign pages. */
static void test_a_login_does_not_help_a_foreign_page(void **state)
{
    (void)state;
    struct world w;
    begin(&w);
    ask_with(&w, "POST /increment", ANN "Origin: https://evil.example\r\n", "{\"counter\":\"user:1\"}",
             "403 {\"success\":false,\"error\":\"this origin is not allowed; add it to "
             "--allow-origin\"}\n");
    assert_int_equal(access_stub.asked, 0);
    assert_null(find_text(buffer_view(&w.out), "Access-Control"));
    ask_with(&w, "OPTIONS /increment", "Origin: https://app.example.org\r\n", NULL, "204\n");
    assert_non_null(find_text(buffer_view(&w.out), "Access-Control-Allow-Headers: Authorization, Content-Type"));
    assert_null(find_text(buffer_view(&w.out), "Allow-Credentials"));
    end(&w);
}

static void test_open_routes_close_a_connection_without_a_login(void **state)
{
    (void)state;
    static const struct {
        const char *line, *fields, *expected;
    } cases[] = {
        { "GET /ping", "", "200\nclosed\n" },
        { "GET /livez", ANN_WITH_ROBS, "200 ok\n\nclosed\n" },
        { "GET /readyz", "", "200 ok\n\nclosed\n" },
        { "OPTIONS /readyz", "", "200 ok\n\nclosed\n" },
        { "GET /", "If-None-Match: *\r\n", "304\nclosed\n" },
    };
    struct world w;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        begin(&w);
        ask_with(&w, cases[i].line, cases[i].fields, NULL, cases[i].expected);
        assert_non_null(find_text(buffer_view(&w.out), "Connection: close\r\n"));
        assert_int_equal(access_stub.asked, 0);
        end(&w);
    }
    begin(&w);
    ask_with(&w, "GET /count", EVE, NULL, "200 {\"count\":0}\n");
    ask_with(&w, "GET /ping", "", NULL, "200\n");
    end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_health_and_the_page_are_open),
        cmocka_unit_test(test_password_is_verified_once_per_connection),
        cmocka_unit_test(test_malformed_credentials_are_not_verified),
        cmocka_unit_test(test_a_request_waits_for_the_password),
        cmocka_unit_test(test_disconnect_cancels_the_login),
        cmocka_unit_test(test_unauthorized_body_is_not_read),
        cmocka_unit_test(test_names_outside_the_prefixes_are_refused),
        cmocka_unit_test(test_a_login_does_not_help_a_foreign_page),
        cmocka_unit_test(test_open_routes_close_a_connection_without_a_login),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
