/* SPDX-License-Identifier: Apache-2.0 */
/* Parsing of the users file, passwords, and authorization. */
#include "test/unit/testing.h"

#include "access/password.h"
#include "test/unit/access/access_fixture.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <stdio.h>
#include <time.h>

static struct users *parse(struct bytes text)
{
    struct users *users = NULL;
    struct users_diagnostic diagnostic = { 0 };
    struct fenced input = fenced_copy(text);
    if (users_parse(input.bytes, &users, &diagnostic) != ERR_OK)
        fail_msg("line %u: %s", diagnostic.line, diagnostic.reason);
    fenced_release(&input);
    return users;
}

static const struct user *find(const struct users *users, const char *name)
{
    return users_find(users, bytes_of_text(name));
}

/* Nodes compare it with that of release 0.9.0, which numbered reader, writer and admin from 0. */
static void test_fingerprint_of_a_role_is_stable(void **state)
{
    (void)state;
    static const char *const lines[] = { "ann reader * " ANNS_HASH, "ann writer * " ANNS_HASH, "ann admin * " ANNS_HASH,
                                         "ann spender * " ANNS_HASH };
    for (uint64_t number = 0; number < sizeof lines / sizeof *lines; number++) {
        struct users *users = parse(bytes_of_text(lines[number]));
        assert_int_equal(users_fingerprint(users), XXH3_64bits_withSeed("ann", 3, 2 * number + 1));
        users_free(users);
    }
}

static void test_a_spender_may_spend_but_not_write(void **state)
{
    (void)state;
    struct users *users = parse(bytes_of_text("sam spender user: " ANNS_HASH));
    const struct user *sam = find(users, "sam");
    for (enum right right = RIGHT_UNDECIDED; right <= RIGHT_ADMIN; right++)
        assert_int_equal(user_may(sam, right), right == RIGHT_OPEN || right == RIGHT_READ || right == RIGHT_SPEND);
    users_free(users);
}

static void test_each_line_defines_a_user(void **state)
{
    (void)state;
    struct users *users = parse(bytes_of_text(USERS_TEXT));
    const struct user *ann = find(users, "ann"), *rob = find(users, "rob"), *eve = find(users, "eve");
    assert_true(ann->role == ROLE_WRITER && rob->role == ROLE_READER && eve->role == ROLE_ADMIN);
    assert_true(!ann->has_all_names && !rob->has_all_names && eve->has_all_names);
    assert_int_equal(ann->prefixes_count, 2);
    assert_true(bytes_equal(ann->prefixes[1], bytes_of_text("page:")));
    assert_string_equal(ann->hash, ANNS_HASH);
    assert_null(find(users, "Ann"));
    assert_null(find(users, "an"));
    assert_null(find(users, ""));
    assert_null(find(users, "#"));
    users_free(users);
}

static const struct {
    const char *text;
    uint32_t line;
    const char *reason; /* a substring */
} invalid_files[] = {
    { "", 0, "no user" },
    { "\n# ann writer * " ANNS_HASH "\n", 0, "no user" },
    { "# users\rann writer * " ANNS_HASH "\r", 0, "CR-only" },
    { "ann writer * " ANNS_HASH "\rrob reader * " ANNS_HASH "\r", 0, "CR-only" },
    { "ann\r", 1, "fewer than four" },
    { "ann", 1, "fewer than four" },
    { "\n\nann writer " ANNS_HASH, 3, "fewer than four" },
    { "ann writer * " ANNS_HASH " count", 1, "more than four" },
    { "; the users of the shop", 1, "comments start with #" },
    { "ann writer * " ANNS_HASH " // shop", 1, "comments start with #" },
    { "ann writer \"\" " ANNS_HASH, 1, "empty" },
    { "a:b writer * " ANNS_HASH, 1, "without a colon" },
    { "ann Writer * " ANNS_HASH, 1, "reader, spender, writer, admin" },
    { "ann root * " ANNS_HASH, 1, "reader, spender, writer, admin" },
    { "ann writer user:* " ANNS_HASH, 1, "contains *" },
    { "ann writer a,* " ANNS_HASH, 1, "contains *" },
    { "ann writer a,,b " ANNS_HASH, 1, "empty" },
    { "ann writer a, " ANNS_HASH, 1, "empty" },
    { "ann writer a\x01 " ANNS_HASH, 1, "control" },
    { "ann admin user: " ANNS_HASH, 1, "limited to prefixes" },
    { "ann writer * secret", 1, "hash" },
    { "ann writer * $6$salt$hash", 1, "$y$" },
    { "ann writer * " ANNS_HASH "B", 1, "hash" },
    { "ann writer * $y$j75$$ejzaBES9/7ZisArR7o18n/7IzoCm7x7TUEU0m.yjDZB", 1, "hash" },
    { "ann writer * $y$j75$XsAazHS7HZfhOFudFpCAR1$", 1, "hash" },
    { "ann writer * " ANNS_HASH "\nrob reader * " ANNS_HASH "\nann reader * " ANNS_HASH, 3, "earlier line" },
};

static void expect_invalid(struct bytes text, uint32_t line, const char *reason)
{
    struct users *users = NULL;
    struct users_diagnostic diagnostic = { 0 };
    struct fenced input = fenced_copy(text);
    assert_err(users_parse(input.bytes, &users, &diagnostic), ERR_INVALID);
    fenced_release(&input);
    if (diagnostic.line != line || !strstr(diagnostic.reason, reason))
        fail_msg("\"%.*s\": line %u: %s", (int)text.len, (const char *)text.ptr, diagnostic.line, diagnostic.reason);
}

static void test_errors_name_their_line(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof invalid_files / sizeof invalid_files[0]; i++)
        expect_invalid(bytes_of_text(invalid_files[i].text), invalid_files[i].line, invalid_files[i].reason);
    expect_invalid(bytes_of("ann\0 writer", 11), 1, "NUL");
    expect_invalid(bytes_of("\xff\xfe#\0", 4), 0, "UTF-16");
}

static void test_quotes_around_prefixes_are_removed(void **state)
{
    (void)state;
    static const char *const lists[] = { "\"user:,page:\"", "'user:, page:'", "\"user:\",\"page:\"", "'user:', page:" };
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        char line[256];
        snprintf(line, sizeof line, "ann writer %s " ANNS_HASH, lists[i]);
        struct users *users = parse(bytes_of_text(line));
        const struct user *ann = find(users, "ann");
        assert_int_equal(ann->prefixes_count, 2);
        assert_true(bytes_equal(ann->prefixes[0], bytes_of_text("user:")));
        assert_true(bytes_equal(ann->prefixes[1], bytes_of_text("page:")));
        users_free(users);
    }
}

static void test_likely_mistakes_get_a_warning(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        { "ann writer user:;page:", "only commas" },
        { "ann writer user:|page:", "only commas" },
        { "ann writer \"user:,page:", "quotes" },
        { "ann writer [\"user:\"]", "quotes" },
        { "ann writer \u201cuser:\u201d", "quotes" },
        { "ann writer user:,\u00a0page:", "no-break" },
        { "\"ann\" writer *", "quotes" },
        { ";ann writer *", "defines a user" },
        { "ann writer auth0|,{a}:,[b]", NULL },
        { "ann admin \"*\"", NULL },
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char text[512];
        struct users *users = NULL;
        struct users_diagnostic warning;
        snprintf(text, sizeof text, "# users\n%s " ANNS_HASH "\nrob reader * " ANNS_HASH, cases[i][0]);
        assert_ok(users_parse(bytes_of_text(text), &users, &warning));
        if (cases[i][1])
            assert_true(warning.line == 2 && warning.reason && strstr(warning.reason, cases[i][1]));
        else
            assert_null(warning.reason);
        users_free(users);
    }
}

#define ANN "ann writer user:,page: " ANNS_HASH

static void test_reload_revokes_only_changed_users(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        bool revokes;
    } cases[] = {
        { "\xef\xbb\xbf" ANN "\r\n", false },
        { "\xef\xbb\xbf# users\r\n \r\n" ANN " # a comment, too", false },
        { "rob reader * " ANNS_HASH "\nann  writer  user:, \tpage: " ANNS_HASH, false },
        { "rob writer user:,page: " ANNS_HASH, true },
        { "ann reader user:,page: " ANNS_HASH, true },
        { "ann writer user:,site: " ANNS_HASH, true },
        { "ann writer * " ANNS_HASH, true },
        { "ann writer user:,page: $y$j75$9aUg99b0IunWQmO5zPkPI1$3y5zDKHR6t9ne28oUn1UdcSs10P4hAJmssVE72Rzfb2", true },
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct users *users = parse(bytes_of_text(ANN));
        const struct bytes name = bytes_of_text("ann"), password = bytes_of_text("ann's");
        const struct user *ann = users_log_in(users, name, password);
        assert_int_equal(users_replace(users, parse(bytes_of_text(cases[i].text))), cases[i].revokes);
        assert_int_equal(user_is_revoked(ann), cases[i].revokes);
        assert_string_equal(ann->name, "ann");
        assert_ptr_equal(users_log_in_cached(users, name, password), cases[i].revokes ? NULL : ann);
        users_free(users);
    }
}

/* A line with a long name, and one with many and long prefixes. */
static void test_limits_of_a_line(void **state)
{
    (void)state;
    struct buffer text = { 0 };
    for (size_t names = USER_NAME_BYTES_MAX; names <= USER_NAME_BYTES_MAX + 1; names++) {
        buffer_clear(&text);
        for (size_t i = 0; i < names; i++) buffer_u8(&text, 'n');
        buffer_text(&text, " reader ");
        for (size_t i = 0; i < 1024; i++) buffer_u8(&text, 'p');
        for (size_t i = 1; i < USER_PREFIXES_MAX; i++) buffer_text(&text, ",p");
        const size_t end = text.len;
        buffer_text(&text, " " ANNS_HASH);
        if (names == USER_NAME_BYTES_MAX) {
            users_free(parse(buffer_view(&text)));
            text.len = end;
            buffer_text(&text, ",p " ANNS_HASH);
            expect_invalid(buffer_view(&text), 1, "64 prefixes");
        } else {
            expect_invalid(buffer_view(&text), 1, "longer than 64");
        }
    }
    buffer_clear(&text);
    buffer_text(&text, "ann reader ");
    for (size_t i = 0; i < 1025; i++) buffer_u8(&text, 'p');
    buffer_text(&text, " " ANNS_HASH);
    expect_invalid(buffer_view(&text), 1, "longer than 1,024 bytes");
    buffer_release(&text);
}

static enum err parse_users(void *context)
{
    (void)context;
    struct users *users = NULL;
    struct users_diagnostic diagnostic;
    enum err err = users_parse(bytes_of_text(USERS_TEXT), &users, &diagnostic);
    users_free(users);
    return err;
}

static void test_parsing_reports_allocation_failures(void **state)
{
    (void)state;
    assert_int_equal(each_allocation_fails(parse_users, NULL), 6);
}

/* Passwords */

static const struct user *log_in(const struct users *users, const char *name, const char *password)
{
    return users_log_in(users, bytes_of_text(name), bytes_of_text(password));
}

static void test_login_needs_the_right_password(void **state)
{
    (void)state;
    struct users *users = parse(bytes_of_text(USERS_TEXT));
    assert_ptr_equal(log_in(users, "ann", "ann's"), find(users, "ann"));
    assert_ptr_equal(log_in(users, "eve", "eve's"), find(users, "eve"));
    assert_null(log_in(users, "eve", "ann's"));
    assert_null(log_in(users, "nobody", "ann's")); /* checked against ann's hash, to equalize timing */
    assert_null(log_in(users, "ann", ""));
    assert_null(log_in(users, "ann", "ann's "));
    assert_null(log_in(users, "ann", ANNS_HASH));
    assert_null(users_log_in(users, bytes_of_text("ann"), bytes_of("ann's\0x", 7)));
    mem_fail_at(1);
    assert_null(log_in(users, "ann", "ann's"));
    mem_fail_at(0);
    users_free(users);
}

/* Lowers *best to the CPU time of one try. */
static void time_refusal(const struct users *users, const char *name, double *best)
{
    struct timespec from, to;
    assert_int_equal(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &from), 0);
    assert_null(log_in(users, name, "wrong"));
    assert_null(users_log_in_cached(users, bytes_of_text(name), bytes_of_text("wrong")));
    assert_int_equal(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &to), 0);
    const double took = (double)(to.tv_sec - from.tv_sec) + (double)(to.tv_nsec - from.tv_nsec) / 1e9;
    if (took < *best) *best = took;
}

/* The tries alternate, so that a change in the machine's speed affects both names. */
static void test_timing_does_not_reveal_user_names(void **state)
{
    (void)state;
    struct users *users = parse(bytes_of_text(USERS_TEXT));
    double known = 1000, unknown = 1000;
    for (int i = 0; i < 25; i++) {
        time_refusal(users, "eve", &known);
        time_refusal(users, "nobody", &unknown);
    }
    if (known > 2 * unknown || unknown > 2 * known) fail_msg("%f s for eve, %f s for nobody", known, unknown);
    users_free(users);
}

static const struct user *log_in_cached(const struct users *users, const char *name, const char *password)
{
    return users_log_in_cached(users, bytes_of_text(name), bytes_of_text(password));
}

static void test_successful_login_is_cached(void **state)
{
    (void)state;
    struct users *users = parse(bytes_of_text(USERS_TEXT));
    assert_null(log_in_cached(users, "ann", "ann's"));
    assert_null(log_in(users, "ann", "eve's"));
    assert_null(log_in_cached(users, "ann", "eve's"));
    assert_non_null(log_in(users, "ann", "ann's"));
    assert_ptr_equal(log_in_cached(users, "ann", "ann's"), find(users, "ann"));
    assert_null(log_in_cached(users, "ann", "eve's"));
    assert_null(log_in_cached(users, "ann", ""));
    assert_null(log_in_cached(users, "eve", "ann's"));
    assert_null(log_in_cached(users, "nobody", "ann's"));
    users_free(users);
}

static struct password_digest digest_of(const struct password_key *key, struct bytes password, const char *salt)
{
    struct password_digest digest;
    assert_ok(password_digest(key, password, salt, &digest));
    return digest;
}

static void test_digest_depends_on_key_password_and_salt(void **state)
{
    (void)state;
    struct password_key *key, *other_key;
    char longest[PASSWORD_BYTES_MAX + 1];
    memset(longest, 'x', sizeof longest);
    const struct bytes password = bytes_of(longest, PASSWORD_BYTES_MAX), shorter = bytes_after(password, 1);
    assert_ok(password_key_new(&key));
    assert_ok(password_key_new(&other_key));
    struct password_digest digest = digest_of(key, password, "salt");
    const struct password_digest again = digest_of(key, password, "salt");
    const struct password_digest others[] = { digest_of(other_key, password, "salt"), digest_of(key, shorter, "salt"),
                                              digest_of(key, password, "pepper"), digest_of(key, shorter, "saltx") };
    assert_memory_equal(&digest, &again, sizeof digest);
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_memory_not_equal(&digest, &others[i], sizeof digest);
    assert_err(password_digest(key, bytes_of(longest, sizeof longest), "salt", &digest), ERR_INVALID);
    assert_err(password_digest(key, bytes_of(NULL, 0), "salt", &digest), ERR_INVALID);
    assert_err(password_digest(key, bytes_of("a\0b", 3), "salt", &digest), ERR_INVALID);
    password_key_free(key);
    password_key_free(other_key);
}

static void test_hash_depends_on_password_and_salt(void **state)
{
    (void)state;
    static const uint8_t salts[2][PASSWORD_SALT_BYTES] = { { 1 }, { 2 } };
    char hash[PASSWORD_HASH_BYTES], other[PASSWORD_HASH_BYTES], longest[PASSWORD_BYTES_MAX + 1];
    memset(longest, 'x', sizeof longest);
    const struct bytes password = bytes_of(longest, PASSWORD_BYTES_MAX);
    assert_ok(password_hash(password, salts[0], hash));
    assert_ok(password_hash(password, salts[1], other));
    assert_string_not_equal(hash, other);
    assert_true(password_is_hash(bytes_of_text(hash)));
    assert_true(password_verify(password, hash));
    assert_false(password_verify(bytes_of(longest, PASSWORD_BYTES_MAX - 1), hash));
    assert_false(password_verify(bytes_of(longest, PASSWORD_BYTES_MAX + 1), hash));
    assert_err(password_hash(bytes_of(longest, PASSWORD_BYTES_MAX + 1), salts[0], hash), ERR_INVALID);
    assert_err(password_hash(bytes_of(NULL, 0), salts[0], hash), ERR_INVALID);
    assert_err(password_hash(bytes_of("a\0b", 3), salts[0], hash), ERR_INVALID);
}

static void test_secrets_are_wiped(void **state)
{
    (void)state;
    char secret[] = "secret";
    assert_true(secret_is_equal(bytes_of_text(secret), bytes_of_text("secret")));
    assert_false(secret_is_equal(bytes_of_text(secret), bytes_of_text("Secret")));
    assert_false(secret_is_equal(bytes_of_text(secret), bytes_of_text("secre")));
    secret_wipe(secret, sizeof secret);
    assert_memory_equal(secret, "\0\0\0\0\0\0", sizeof secret);
    secret_wipe(NULL, 0);
}

/* Rules */

static void test_each_role_has_its_rights(void **state)
{
    (void)state;
    static const enum right rights[] = { RIGHT_UNDECIDED, RIGHT_OPEN,  RIGHT_READ,
                                         RIGHT_READ_ALL,  RIGHT_WRITE, RIGHT_ADMIN };
    struct users *users = parse(bytes_of_text(USERS_TEXT));
    const struct {
        const struct user *user;
        const char *expected; /* a letter for each right that the user has */
    } rows[] = {
        { NULL, "-o----" },
        { find(users, "rob"), "-or---" },
        { find(users, "ann"), "-or-w-" },
        { find(users, "default"), "-oraw-" },
        { find(users, "eve"), "-orawA" },
        { &user_default, "-orawA" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char actual[7] = "------";
        for (size_t k = 0; k < 6; k++)
            if (user_may(rows[i].user, rights[k])) actual[k] = "-orawA"[k];
        assert_string_equal(actual, rows[i].expected);
    }
    users_free(users);
}

static void test_prefixes_restrict_keys(void **state)
{
    (void)state;
    struct users *users = parse(bytes_of_text(USERS_TEXT));
    const struct user *ann = find(users, "ann");
    assert_true(user_has_name(ann, bytes_of_text("user:")));
    assert_true(user_has_name(ann, bytes_of_text("page:home")));
    assert_false(user_has_name(ann, bytes_of_text("user")));
    assert_false(user_has_name(ann, bytes_of_text("User:1")));
    assert_false(user_has_name(ann, bytes_of(NULL, 0)));
    assert_false(user_has_name(find(users, "rob"), bytes_of_text("page:home")));
    assert_true(user_has_name(find(users, "default"), bytes_of_text("whatever")));
    users_free(users);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_line_defines_a_user),
        cmocka_unit_test(test_errors_name_their_line),
        cmocka_unit_test(test_quotes_around_prefixes_are_removed),
        cmocka_unit_test(test_likely_mistakes_get_a_warning),
        cmocka_unit_test(test_reload_revokes_only_changed_users),
        cmocka_unit_test(test_limits_of_a_line),
        cmocka_unit_test(test_parsing_reports_allocation_failures),
        cmocka_unit_test(test_login_needs_the_right_password),
        cmocka_unit_test(test_timing_does_not_reveal_user_names),
        cmocka_unit_test(test_successful_login_is_cached),
        cmocka_unit_test(test_digest_depends_on_key_password_and_salt),
        cmocka_unit_test(test_hash_depends_on_password_and_salt),
        cmocka_unit_test(test_secrets_are_wiped),
        cmocka_unit_test(test_each_role_has_its_rights),
        cmocka_unit_test(test_a_spender_may_spend_but_not_write),
        cmocka_unit_test(test_fingerprint_of_a_role_is_stable),
        cmocka_unit_test(test_prefixes_restrict_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
