/* SPDX-License-Identifier: Apache-2.0 */
/* Fairness when many clients log in at once. */
#include "test/unit/testing.h"

#include "access/password.h"
#include "server/worker/logins.h"
#include "test/unit/access/access_fixture.h"

#include <stdio.h>

#define AT_ONCE 500u /* enough to keep the threads busy even if the loop lags */
#define CACHED_MAX 5000u
#define POOL_THREADS 4u /* libuv's default */

struct login_load {
    uv_loop_t loop;
    struct logins *logins;
    uint32_t cached, guesses; /* completed */
};

static void begin(struct login_load *c, const char *password, login_done *done)
{
    struct login *login;
    assert_int_equal(logins_begin(c->logins, &c->loop, bytes_of_text("ann"), bytes_of_text(password), done, c, &login),
                     ERR_OK);
}

static void on_guess(void *context, enum err err, const struct user *user)
{
    struct login_load *c = context;
    assert_true(err == ERR_INVALID && !user);
    c->guesses++;
}

/* Logs in again at once, until the uncached login has completed. */
static void on_cached(void *context, enum err err, const struct user *user)
{
    struct login_load *c = context;
    assert_true(err == ERR_OK && user);
    if (++c->cached < CACHED_MAX && c->guesses == 0) begin(c, "ann's", on_cached);
}

static void test_cached_logins_do_not_starve_uncached_ones(void **state)
{
    (void)state;
    struct login_load c = { 0 };
    const struct access *access = access_stub_new();
    assert_int_equal(uv_loop_init(&c.loop), 0);
    assert_int_equal(logins_new(access->users, &c.logins), ERR_OK);
    assert_non_null(users_log_in(access->users, bytes_of_text("ann"), bytes_of_text("ann's")));
    for (uint32_t i = 0; i < AT_ONCE; i++) begin(&c, "ann's", on_cached);
    begin(&c, "a guess", on_guess);
    assert_int_equal(uv_run(&c.loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(c.guesses, 1);
    assert_in_range(c.cached, 1, CACHED_MAX - 1);
    assert_int_equal(uv_loop_close(&c.loop), 0);
    logins_free(c.logins);
    access_end();
}

/* Where a check is slow, the queue refuses some logins. They are sent again, as a client would do. */
static void on_valid(void *context, enum err err, const struct user *user)
{
    struct login_load *c = context;
    if (err == ERR_FULL) {
        begin(c, "ann.secret", on_valid);
        return;
    }
    assert_true(err == ERR_OK && user);
    c->cached++;
}

static void on_invalid(void *context, enum err err, const struct user *user)
{
    if (err == ERR_FULL)
        begin(context, "ann.guess", on_invalid);
    else
        on_guess(context, err, user);
}

/* The hash has the usual cost, so that logins queue up behind the first check. */
static void test_identical_logins_share_a_success_but_not_a_failure(void **state)
{
    (void)state;
    struct login_load c = { 0 };
    struct users *users;
    char hash[PASSWORD_HASH_BYTES], line[PASSWORD_HASH_BYTES + 16];
    assert_int_equal(password_hash(bytes_of_text("secret"), (uint8_t[PASSWORD_SALT_BYTES]){ 0 }, hash), ERR_OK);
    snprintf(line, sizeof line, "ann writer * %s", hash);
    assert_int_equal(users_parse(bytes_of_text(line), &users, &(struct users_diagnostic){ 0 }), ERR_OK);
    assert_int_equal(uv_loop_init(&c.loop), 0);
    assert_int_equal(logins_new(users, &c.logins), ERR_OK);
    for (uint32_t i = 0; i < 50; i++) {
        begin(&c, "ann.secret", on_valid);
        if (i % 10 == 0) begin(&c, "ann.guess", on_invalid);
    }
    assert_int_equal(uv_run(&c.loop, UV_RUN_DEFAULT), 0);
    assert_true(c.cached == 50 && c.guesses == 5);
    assert_in_range(logins_verified(c.logins), c.guesses + 1, c.guesses + LOGINS_AT_ONCE);
    assert_int_equal(uv_loop_close(&c.loop), 0);
    logins_free(c.logins);
    users_free(users);
}

static const struct user *recognize(struct login_load *c, const char *name, const char *password)
{
    return logins_recognize(c->logins, bytes_of_text(name), bytes_of_text(password));
}

static void on_any(void *context, enum err err, const struct user *user)
{
    (void)context;
    assert_true((err == ERR_OK) == (user != NULL));
}

static void occupy(uv_work_t *work)
{
    uv_sem_wait(work->data);
}

/* Otherwise a client could test guesses as fast as it can send them. */
static void test_the_loop_checks_the_cache_only_while_the_pool_has_no_logins(void **state)
{
    (void)state;
    struct login_load c = { 0 };
    const struct access *access = access_stub_new();
    const struct user *ann = users_find(access->users, bytes_of_text("ann"));
    assert_int_equal(uv_loop_init(&c.loop), 0);
    assert_int_equal(logins_new(access->users, &c.logins), ERR_OK);
    assert_null(recognize(&c, "ann", "ann's"));
    begin(&c, "ann's", on_any);
    assert_int_equal(uv_run(&c.loop, UV_RUN_DEFAULT), 0);
    assert_ptr_equal(recognize(&c, "ann", "ann's"), ann);
    assert_ptr_equal(recognize(&c, "default", "ann.ann's"), ann);
    assert_null(recognize(&c, "eve", "ann's"));
    assert_null(recognize(&c, "ann", "a guess"));

    uv_sem_t resume;
    uv_work_t blockers[POOL_THREADS];
    assert_int_equal(uv_sem_init(&resume, 0), 0);
    for (uint32_t i = 0; i < POOL_THREADS; i++) {
        blockers[i].data = &resume;
        assert_int_equal(uv_queue_work(&c.loop, &blockers[i], occupy, NULL), 0);
    }
    begin(&c, "a guess", on_guess);
    const struct user *during_guess = recognize(&c, "ann", "ann's");
    for (uint32_t i = 0; i < POOL_THREADS; i++) uv_sem_post(&resume);
    assert_int_equal(uv_run(&c.loop, UV_RUN_DEFAULT), 0);
    assert_null(during_guess);
    assert_int_equal(c.guesses, 1);
    assert_ptr_equal(recognize(&c, "ann", "ann's"), ann);
    uv_sem_destroy(&resume);
    assert_int_equal(uv_loop_close(&c.loop), 0);
    logins_free(c.logins);
    access_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cached_logins_do_not_starve_uncached_ones),
        cmocka_unit_test(test_identical_logins_share_a_success_but_not_a_failure),
        cmocka_unit_test(test_the_loop_checks_the_cache_only_while_the_pool_has_no_logins),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
