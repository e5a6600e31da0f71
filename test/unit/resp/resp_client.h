/* SPDX-License-Identifier: Apache-2.0 */
/* A test client for a RESP session: whole conversations, split at every byte, and single requests. */
#ifndef QUIPU_TEST_UNIT_RESP_RESP_CLIENT_H
#define QUIPU_TEST_UNIT_RESP_RESP_CLIENT_H

#include "test/unit/resp/resp_fixture.h"
#include "test/unit/testing.h"

/* --- Conversations: a client's input and the exact expected output --- */

struct conversation {
    const char *name;
    struct bytes sent, expected;
    bool close;
};
#define WIRE(text)                                                                                                     \
    {                                                                                                                  \
        (const uint8_t *)(text), sizeof(text) - 1                                                                      \
    }
#define NO_REPLY WIRE("")
#define PROTOCOL_ERROR(text) WIRE("-ERR Protocol error: " text "\r\n"), true
#define NOT_A_NUMBER "-ERR value is not an integer or out of range\r\n"
#define OVERFLOW "-ERR increment or decrement would overflow\r\n"
#define BAD_NAME "-ERR key must be 1 to 1024 bytes long\r\n"

/* Sends `cut` bytes first, then `step` bytes at a time. Each piece ends at an unmapped page, to catch overreads. access
 * may be NULL. */
static inline void converse_with(const struct conversation *c, size_t cut, size_t step, const struct access *access)
{
    struct resp_fixture f;
    resp_fixture_init(&f);
    f.service.resp->access = access;
    struct resp_session *s = resp_session_new(&f.service, &f.peer);
    assert_non_null(s);
    struct outcome o = { 0 };
    for (size_t shown = cut; !o.close; shown = shown + step < c->sent.len ? shown + step : c->sent.len) {
        struct fenced input = fenced_copy(bytes_of(c->sent.ptr + o.consumed, shown - o.consumed));
        size_t before = o.consumed;
        o.consumed = 0;
        resp_feed_all(s, input.bytes, &o);
        o.consumed += before;
        fenced_release(&input);
        if (shown == c->sent.len) break;
    }
    if (o.close != c->close || !bytes_equal(buffer_view(&o.out), c->expected)) {
        fail_msg("%s, cut at %zu: %s, \"%.*s\"", c->name, cut, o.close ? "closed" : "open", (int)o.out.len,
                 (const char *)o.out.ptr);
    }
    resp_session_free(s);
    buffer_release(&o.out);
    resp_fixture_release(&f);
}

static inline void converse(const struct conversation *c, size_t cut, size_t step)
{
    converse_with(c, cut, step, NULL);
}

static inline void converse_all(const struct conversation *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        size_t len = list[i].sent.len;
        for (size_t cut = 0; cut <= len; cut++) converse(&list[i], cut, len);
        converse(&list[i], 1, 1);
    }
}
#define CONVERSE_ALL(list) converse_all((list), sizeof(list) / sizeof(list)[0])

/* --- A single session --- */

struct test_client {
    struct resp_fixture f;
    struct resp_session *s;
    struct outcome o;
};

static inline struct test_client *test_client_new(void)
{
    struct test_client *t = calloc(1, sizeof *t);
    assert_non_null(t);
    resp_fixture_init(&t->f);
    t->s = resp_session_new(&t->f.service, &t->f.peer);
    assert_non_null(t->s);
    return t;
}

static inline void test_client_free(struct test_client *t)
{
    resp_session_free(t->s);
    buffer_release(&t->o.out);
    resp_fixture_release(&t->f);
    free(t);
}

static inline struct bytes ask(struct test_client *t, struct bytes input)
{
    buffer_clear(&t->o.out);
    t->o.consumed = 0;
    t->o.wait_commit = 0;
    resp_feed_all(t->s, input, &t->o);
    assert_false(t->o.out.failed);
    return buffer_view(&t->o.out);
}

static inline void assert_answer(struct test_client *t, const char *input, const char *expected)
{
    struct bytes answer = ask(t, bytes_of_text(input));
    if (bytes_equal(answer, bytes_of_text(expected))) return;
    fail_msg("\"%s\" was answered \"%.*s\"", input, (int)answer.len, (const char *)answer.ptr);
}

/* Feeds the remaining input once, and appends to the output. */
static inline struct session_result feed_rest(struct test_client *t, struct bytes *input)
{
    static const uint8_t nothing[1];
    struct session_result result;
    resp_session_feed(t->s, input->len > 0 ? *input : bytes_of(nothing, 0), &t->o.out, &result);
    *input = bytes_of(input->ptr + result.consumed, input->len - result.consumed);
    return result;
}

static inline void expect_out(struct test_client *t, const char *expected)
{
    assert_true(bytes_equal(buffer_view(&t->o.out), bytes_of_text(expected)));
}

#endif
