/* SPDX-License-Identifier: Apache-2.0 */
/* Two nodes show each other that they know the cluster's secret. */
#include "test/unit/testing.h"

#include "access/proof.h"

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
    struct proof proof;
    struct buffer out;
    enum err err;
};

static void side_init(struct side *s, const char *secrets, bool dials, uint8_t random)
{
    uint8_t bytes[PROOF_RANDOM_BYTES];
    memset(bytes, random, sizeof bytes);
    *s = (struct side){ .secrets = secrets_of(secrets), .err = ERR_PARTIAL };
    proof_begin(&s->proof, s->secrets, dials, bytes, &s->out);
}

static void side_release(struct side *s)
{
    secrets_free(s->secrets);
    buffer_release(&s->out);
}

/* Hands over what one has said, in pieces. Behind the end comes what is no part of it. */
static void hear(struct side *to, struct side *from, size_t piece)
{
    struct buffer said = from->out;
    from->out = (struct buffer){ 0 };
    for (size_t at = 0; at < said.len && to->err == ERR_PARTIAL; at += piece) {
        struct fenced part = fenced_copy(bytes_of(said.ptr + at, said.len - at < piece ? said.len - at : piece));
        struct bytes input = part.bytes;
        to->err = proof_take(&to->proof, &input, &to->out);
        assert_true(input.len == 0 || to->err != ERR_PARTIAL);
        fenced_release(&part);
    }
    buffer_release(&said);
}

static void meet(const char *dials, const char *answers, size_t piece, enum err expected)
{
    struct side one, other;
    side_init(&one, dials, true, 1);
    side_init(&other, answers, false, 2);
    for (int i = 0; i < 3; i++) {
        hear(&other, &one, piece);
        hear(&one, &other, piece);
    }
    assert_err(other.err, expected);
    assert_err(one.err, expected == ERR_OK ? ERR_OK : ERR_PARTIAL); /* who knows nothing is told nothing */
    side_release(&one);
    side_release(&other);
}

static void test_who_knows_it_is_let_in(void **state)
{
    (void)state;
    for (size_t piece = 1; piece <= 100; piece++) meet(FIRST, FIRST, piece, ERR_OK);
    meet(FIRST "\n" SECOND, SECOND "\n" FIRST, 100, ERR_OK);
    meet(SECOND, FIRST "\n" SECOND, 100, ERR_OK);
}

static void test_who_has_another_is_told_nothing(void **state)
{
    (void)state;
    meet(FIRST, SECOND, 100, ERR_INVALID);
    meet(SECOND "\n" FIRST, FIRST, 100, ERR_INVALID); /* the first is what it shows */
    meet(FIRST ".", FIRST, 7, ERR_INVALID);
}

#define BOM "\xef\xbb\xbf"
#define COMMENT "# the secret of the cluster\n"
#define HASHED "#0123456789abcdef"

static void test_comments_are_not_secrets(void **state)
{
    (void)state;
    meet(COMMENT FIRST, COMMENT SECOND, 100, ERR_INVALID);
    meet(BOM " " COMMENT FIRST, BOM " " COMMENT SECOND, 100, ERR_INVALID);
    meet(HASHED, HASHED "\n" SECOND, 100, ERR_INVALID);
    meet(COMMENT FIRST "\n# end", FIRST, 100, ERR_OK);
    expect_refused(COMMENT, "the file contains no secret, only comments; if a secret starts with #, write \\#");
}

static void test_secret_may_start_with_a_hash_sign(void **state)
{
    (void)state;
    meet(HASHED, "\n" HASHED " \r\n\n", 100, ERR_OK);
    meet(HASHED, COMMENT SECOND "\n\\" HASHED, 100, ERR_OK);
}

static void test_bom_and_blanks_are_ignored(void **state)
{
    (void)state;
    meet(BOM FIRST "\r\n", FIRST, 100, ERR_OK);
    meet(FIRST " \t\n  \n", BOM " " FIRST, 100, ERR_OK);
    meet("fifteen bytes.. ", "fifteen bytes.. ", 100, ERR_OK);
}

static void test_proof_lasts_until_its_secret_is_removed(void **state)
{
    (void)state;
    struct side sides[2];
    side_init(&sides[0], FIRST, true, 1);
    side_init(&sides[1], FIRST, false, 2);
    for (int i = 0; i < 4; i++) hear(&sides[1 - i % 2], &sides[i % 2], 100);
    for (struct side *s = sides; s < sides + 2; s++) {
        secrets_replace(s->secrets, secrets_of(SECOND "\n" FIRST));
        assert_true(proof_is_current(&s->proof));
        secrets_replace(s->secrets, secrets_of(SECOND));
        assert_false(proof_is_current(&s->proof));
        side_release(s);
    }
}

/* Who sends back what was said, or says it again on another link, shows nothing. */
static void test_echo_and_replay_show_nothing(void **state)
{
    (void)state;
    struct side one, echo, late;
    side_init(&one, FIRST, true, 1);
    struct bytes random = bytes_of(one.out.ptr + PROOF_MARK_BYTES, PROOF_RANDOM_BYTES);
    assert_err(proof_take(&one.proof, &random, &one.out), ERR_PARTIAL);
    struct bytes own = bytes_of(one.out.ptr + PROOF_SAID_BYTES_MAX, PROOF_RANDOM_BYTES);
    assert_err(proof_take(&one.proof, &own, &one.out), ERR_INVALID);

    side_init(&echo, FIRST, true, 3);
    side_init(&late, FIRST, false, 4);
    struct bytes said = buffer_view(&one.out); /* by another link's random bytes */
    assert_err(proof_take(&late.proof, &said, &late.out), ERR_INVALID);
    side_release(&one);
    side_release(&echo);
    side_release(&late);
}

/* Somebody between them has another session with each. */
static void test_proof_holds_in_its_own_session(void **state)
{
    (void)state;
    for (uint8_t session = 7; session <= 8; session++) {
        struct side one, other;
        side_init(&one, FIRST, true, 1);
        side_init(&other, FIRST, false, 2);
        uint8_t ones[PROOF_RANDOM_BYTES] = { 7 }, others[PROOF_RANDOM_BYTES] = { session };
        proof_bind(&one.proof, ones);
        proof_bind(&other.proof, others);
        for (int i = 0; i < 3; i++) {
            hear(&other, &one, 100);
            hear(&one, &other, 100);
        }
        assert_err(other.err, session == 7 ? ERR_OK : ERR_INVALID);
        side_release(&one);
        side_release(&other);
    }
}

static void test_who_begins_otherwise_has_no_secret(void **state)
{
    (void)state;
    struct side s;
    side_init(&s, FIRST, false, 1);
    struct bytes input = bytes_of_text("Q\1\0\0");
    assert_err(proof_take(&s.proof, &input, &s.out), ERR_INVALID);
    assert_int_equal(s.out.len, 0);
    side_release(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_secrets_are_lines),
        cmocka_unit_test(test_who_knows_it_is_let_in),
        cmocka_unit_test(test_who_has_another_is_told_nothing),
        cmocka_unit_test(test_comments_are_not_secrets),
        cmocka_unit_test(test_secret_may_start_with_a_hash_sign),
        cmocka_unit_test(test_bom_and_blanks_are_ignored),
        cmocka_unit_test(test_proof_lasts_until_its_secret_is_removed),
        cmocka_unit_test(test_echo_and_replay_show_nothing),
        cmocka_unit_test(test_proof_holds_in_its_own_session),
        cmocka_unit_test(test_who_begins_otherwise_has_no_secret),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
