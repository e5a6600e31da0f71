/* SPDX-License-Identifier: Apache-2.0 */
/* Peer authentication with the cluster's secret. */
#include "test/unit/testing.h"

#include "access/peer_auth.h"

#define FIRST "a secret of sixteen bytes and more"
#define SECOND "another secret for the next year"

static struct secrets *secrets_of(const char *text)
{
    struct secrets *s = NULL;
    const char *reason = NULL;
    if (secrets_parse(bytes_of_text(text), &s, &reason) != ERR_OK) fail_msg("%s", reason);
    return s;
}

static void expect_refused(const char *text, const char *expected)
{
    struct secrets *s = NULL;
    const char *reason = NULL;
    assert_err(secrets_parse(bytes_of_text(text), &s, &reason), ERR_INVALID);
    assert_string_equal(reason, expected);
}

static void test_secrets_are_lines(void **state)
{
    (void)state;
    secrets_free(secrets_of(FIRST));
    secrets_free(secrets_of("\n" FIRST "\r\n\n" SECOND "\n"));
    expect_refused("", "the file contains no secret");
    expect_refused("\n\n", "the file contains no secret");
    expect_refused(FIRST "\nfifteen bytes..\n", "a secret must be at least 16 bytes long");
#define FOUR FIRST "\n" FIRST "\n" FIRST "\n" FIRST "\n"
    secrets_free(secrets_of(FOUR FOUR));
    expect_refused(FOUR FOUR FIRST, "the file has more than 8 secrets; remove unused ones");
}

struct side {
    struct secrets *secrets;
    struct peer_auth auth;
    struct buffer out;
    enum err err;
};

static void side_init(struct side *s, const char *secrets, bool dials, uint8_t random)
{
    uint8_t bytes[PEER_AUTH_RANDOM_BYTES];
    memset(bytes, random, sizeof bytes);
    *s = (struct side){ .secrets = secrets_of(secrets), .err = ERR_PARTIAL };
    peer_auth_begin(&s->auth, s->secrets, dials, bytes, &s->out);
}

static void side_release(struct side *s)
{
    secrets_free(s->secrets);
    buffer_release(&s->out);
}

/* Delivers one side's output in pieces. Bytes after the exchange's end are not part of it. */
static void deliver(struct side *to, struct side *from, size_t piece)
{
    struct buffer message = from->out;
    from->out = (struct buffer){ 0 };
    for (size_t at = 0; at < message.len && to->err == ERR_PARTIAL; at += piece) {
        struct fenced part =
            fenced_copy(bytes_of(message.ptr + at, message.len - at < piece ? message.len - at : piece));
        struct bytes input = part.bytes;
        to->err = peer_auth_receive(&to->auth, &input, &to->out);
        assert_true(input.len == 0 || to->err != ERR_PARTIAL);
        fenced_release(&part);
    }
    buffer_release(&message);
}

static void authenticate(const char *dials, const char *answers, size_t piece, enum err expected)
{
    struct side one, other;
    side_init(&one, dials, true, 1);
    side_init(&other, answers, false, 2);
    for (int i = 0; i < 3; i++) {
        deliver(&other, &one, piece);
        deliver(&one, &other, piece);
    }
    assert_err(other.err, expected);
    assert_err(one.err, expected == ERR_OK ? ERR_OK : ERR_PARTIAL); /* a rejected dialer gets no signature */
    side_release(&one);
    side_release(&other);
}

static void test_shared_secret_authenticates(void **state)
{
    (void)state;
    for (size_t piece = 1; piece <= 100; piece++) authenticate(FIRST, FIRST, piece, ERR_OK);
    authenticate(FIRST "\n" SECOND, SECOND "\n" FIRST, 100, ERR_OK);
    authenticate(SECOND, FIRST "\n" SECOND, 100, ERR_OK);
}

static void test_wrong_secret_gets_no_signature(void **state)
{
    (void)state;
    authenticate(FIRST, SECOND, 100, ERR_INVALID);
    authenticate(SECOND "\n" FIRST, FIRST, 100, ERR_INVALID); /* a dialer signs with its first secret */
    authenticate(FIRST ".", FIRST, 7, ERR_INVALID);
}

#define BOM "\xef\xbb\xbf"
#define COMMENT "# the secret of the cluster\n"
#define HASHED "#0123456789abcdef"

static void test_comments_are_not_secrets(void **state)
{
    (void)state;
    authenticate(COMMENT FIRST, COMMENT SECOND, 100, ERR_INVALID);
    authenticate(BOM " " COMMENT FIRST, BOM " " COMMENT SECOND, 100, ERR_INVALID);
    authenticate(HASHED, HASHED "\n" SECOND, 100, ERR_INVALID);
    authenticate(COMMENT FIRST "\n# end", FIRST, 100, ERR_OK);
    expect_refused(COMMENT, "the file contains no secret, only comments; if a secret starts with #, write \\#");
}

static void test_secret_may_start_with_a_hash_sign(void **state)
{
    (void)state;
    authenticate(HASHED, "\n" HASHED " \r\n\n", 100, ERR_OK);
    authenticate(HASHED, COMMENT SECOND "\n\\" HASHED, 100, ERR_OK);
}

static void test_bom_and_blanks_are_ignored(void **state)
{
    (void)state;
    authenticate(BOM FIRST "\r\n", FIRST, 100, ERR_OK);
    authenticate(FIRST " \t\n  \n", BOM " " FIRST, 100, ERR_OK);
    authenticate("fifteen bytes.. ", "fifteen bytes.. ", 100, ERR_OK);
}

static void test_auth_lasts_until_its_secret_is_removed(void **state)
{
    (void)state;
    struct side sides[2];
    side_init(&sides[0], FIRST, true, 1);
    side_init(&sides[1], FIRST, false, 2);
    for (int i = 0; i < 4; i++) deliver(&sides[1 - i % 2], &sides[i % 2], 100);
    for (struct side *s = sides; s < sides + 2; s++) {
        secrets_replace(s->secrets, secrets_of(SECOND "\n" FIRST));
        assert_true(peer_auth_is_current(&s->auth));
        secrets_replace(s->secrets, secrets_of(SECOND));
        assert_false(peer_auth_is_current(&s->auth));
        side_release(s);
    }
}

/* Neither reflecting a message nor replaying it on another link authenticates. */
static void test_reflection_and_replay_are_rejected(void **state)
{
    (void)state;
    struct side one, echo, late;
    side_init(&one, FIRST, true, 1);
    struct bytes random = bytes_of(one.out.ptr + PEER_AUTH_MAGIC_BYTES, PEER_AUTH_RANDOM_BYTES);
    assert_err(peer_auth_receive(&one.auth, &random, &one.out), ERR_PARTIAL);
    struct bytes own = bytes_of(one.out.ptr + PEER_AUTH_MESSAGE_BYTES_MAX, PEER_AUTH_RANDOM_BYTES);
    assert_err(peer_auth_receive(&one.auth, &own, &one.out), ERR_INVALID);

    side_init(&echo, FIRST, true, 3);
    side_init(&late, FIRST, false, 4);
    struct bytes message = buffer_view(&one.out); /* signed for another link's challenges */
    assert_err(peer_auth_receive(&late.auth, &message, &late.out), ERR_INVALID);
    side_release(&one);
    side_release(&echo);
    side_release(&late);
}

/* A man in the middle has a different TLS session with each side. */
static void test_auth_is_bound_to_its_tls_session(void **state)
{
    (void)state;
    for (uint8_t session = 7; session <= 8; session++) {
        struct side one, other;
        side_init(&one, FIRST, true, 1);
        side_init(&other, FIRST, false, 2);
        uint8_t ones[PEER_AUTH_RANDOM_BYTES] = { 7 }, others[PEER_AUTH_RANDOM_BYTES] = { session };
        peer_auth_bind(&one.auth, ones);
        peer_auth_bind(&other.auth, others);
        for (int i = 0; i < 3; i++) {
            deliver(&other, &one, 100);
            deliver(&one, &other, 100);
        }
        assert_err(other.err, session == 7 ? ERR_OK : ERR_INVALID);
        side_release(&one);
        side_release(&other);
    }
}

static void test_missing_magic_is_rejected(void **state)
{
    (void)state;
    struct side s;
    side_init(&s, FIRST, false, 1);
    struct bytes input = bytes_of_text("Q\1\0\0");
    assert_err(peer_auth_receive(&s.auth, &input, &s.out), ERR_INVALID);
    assert_int_equal(s.out.len, 0);
    side_release(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_secrets_are_lines),
        cmocka_unit_test(test_shared_secret_authenticates),
        cmocka_unit_test(test_wrong_secret_gets_no_signature),
        cmocka_unit_test(test_comments_are_not_secrets),
        cmocka_unit_test(test_secret_may_start_with_a_hash_sign),
        cmocka_unit_test(test_bom_and_blanks_are_ignored),
        cmocka_unit_test(test_auth_lasts_until_its_secret_is_removed),
        cmocka_unit_test(test_reflection_and_replay_are_rejected),
        cmocka_unit_test(test_auth_is_bound_to_its_tls_session),
        cmocka_unit_test(test_missing_magic_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
