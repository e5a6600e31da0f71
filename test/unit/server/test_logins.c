/* SPDX-License-Identifier: Apache-2.0 */
/* Who is verified when many log in at once. */
#include "test/unit/testing.h"

#include "server/worker/logins.h"
#include "test/unit/access/access_fixture.h"

#define AT_ONCE 500u /* the loop cannot be so late that the threads run out of them */
#define KNOWN_MAX 5000u

struct crowd {
    uv_loop_t loop;
    struct logins *logins;
    uint32_t known, guesses; /* answered */
};

static void begin(struct crowd *c, const char *password, login_done *done)
{
    struct login *login;
    assert_int_equal(logins_begin(c->logins, &c->loop, bytes_of_text("ann"), bytes_of_text(password), done, c, &login),
                     ERR_OK);
}

static void on_guess(void *context, enum err err, const struct user *user)
{
    struct crowd *c = context;
    assert_true(err == ERR_INVALID && !user);
    c->guesses++;
}

/* Comes again at once, until somebody else had his turn. */
static void on_known(void *context, enum err err, const struct user *user)
{
    struct crowd *c = context;
    assert_true(err == ERR_OK && user);
    if (++c->known < KNOWN_MAX && c->guesses == 0) begin(c, "ann's", on_known);
}

static void test_the_unknown_have_their_turn_however_many_come_back(void **state)
{
    (void)state;
    struct crowd c = { 0 };
    const struct access *access = access_play();
    assert_int_equal(uv_loop_init(&c.loop), 0);
    assert_int_equal(logins_new(access->users, &c.logins), ERR_OK);
    assert_non_null(users_log_in(access->users, bytes_of_text("ann"), bytes_of_text("ann's")));
    for (uint32_t i = 0; i < AT_ONCE; i++) begin(&c, "ann's", on_known);
    begin(&c, "a guess", on_guess);
    assert_int_equal(uv_run(&c.loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(c.guesses, 1);
    assert_in_range(c.known, 1, KNOWN_MAX - 1);
    assert_int_equal(uv_loop_close(&c.loop), 0);
    logins_free(c.logins);
    access_end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_unknown_have_their_turn_however_many_come_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
