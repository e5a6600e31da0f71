/* SPDX-License-Identifier: Apache-2.0 */
/* RESP sessions on a node with configured users. */
#include "test/unit/resp/resp_client.h"

#include "resp/commands/login.h"
#include "test/unit/access/access_fixture.h"

#include <stdio.h>

#define NOAUTH "-NOAUTH Authentication required.\r\n"
#define WRONGPASS "-WRONGPASS invalid username-password pair or user is disabled.\r\n"
#define NOPERM_KEY "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n"
#define NOPERM(command) "-NOPERM this user has no permissions to run the '" command "' command\r\n"

static struct test_client *client_with_users(const char *name)
{
    struct test_client *t = test_client_new();
    char login[100];
    resp_session_free(t->s);
    t->f.service.resp->access = access_stub_new();
    t->s = resp_session_new(&t->f.service, &t->f.peer);
    assert_non_null(t->s);
    (void)snprintf(login, sizeof login, "AUTH %s \"%s's\"\r\n", name, strcmp(name, "default") ? name : "everybody");
    if (name[0]) assert_answer(t, login, "+OK\r\n");
    return t;
}

static void client_with_users_free(struct test_client *t)
{
    test_client_free(t);
    access_end();
}

/* Logging in */

static void test_unauthenticated_commands_are_refused(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("");
    assert_true(resp_session_needs_login(t->s));
    assert_answer(t, "INCR a\r\nPING\r\nSUBSCRIBE a\r\nMULTI\r\nACL WHOAMI\r\n", NOAUTH NOAUTH NOAUTH NOAUTH NOAUTH);
    assert_answer(t, "EXEC\r\n", "-EXECABORT Transaction discarded because of: NOAUTH Authentication required.\r\n");
    assert_answer(t, "RESET\r\n", "+RESET\r\n");
    assert_answer(t, "AUTH ann eve's\r\n", "-ERR Protocol error: unbalanced quotes in request\r\n");
    client_with_users_free(t);
    t = client_with_users("");
    assert_answer(t, "AUTH ann \"eve's\"\r\nAUTH \"ann's\"\r\nINCR a\r\n", WRONGPASS WRONGPASS NOAUTH);
    assert_answer(t, "AUTH \"everybody's\"\r\nGET a\r\nACL WHOAMI\r\n", "+OK\r\n$-1\r\n$7\r\ndefault\r\n");
    assert_false(resp_session_needs_login(t->s));
    client_with_users_free(t);
}

static void test_pipeline_waits_for_password_verification(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("");
    const char text[] =
        "*3\r\n$4\r\nAUTH\r\n$3\r\nann\r\n$5\r\nann's\r\nINCR user:1\r\n"
        "*12\r\n$4\r\nMGET\r\n" /* above the pre-auth limit, which no longer applies */
        "$6\r\nuser:1\r\n$6\r\nuser:1\r\n$6\r\nuser:1\r\n$6\r\nuser:1\r\n$6\r\nuser:1\r\n$6\r\nuser:1\r\n"
        "$6\r\nuser:1\r\n$6\r\nuser:1\r\n$6\r\nuser:1\r\n$6\r\nuser:1\r\n$6\r\nuser:1\r\n";
    struct bytes input = bytes_of_text(text);
    access_stub.waits = true;
    struct session_result result = feed_rest(t, &input);
    assert_true(result.wait && result.consumed == 34);
    result = feed_rest(t, &input);
    assert_true(result.wait && result.consumed == 0);
    expect_out(t, "");
    access_answer();
    while (input.len > 0) feed_rest(t, &input);
    assert_memory_equal(t->o.out.ptr, "+OK\r\n:1\r\n*11\r\n$1\r\n1\r\n", 21);
    assert_int_equal(keyspace_count(t->f.service.keyspace), 1);
    client_with_users_free(t);
}

static void test_disconnect_cancels_a_pending_login(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("");
    struct bytes input = bytes_of_text("AUTH ann secret\r\n");
    access_stub.waits = true;
    assert_true(feed_rest(t, &input).wait);
    client_with_users_free(t);
    assert_int_equal(access_stub.cancelled, 1);
}

static void test_hello_logs_in(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("");
    const char refusal[] =
        "-NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH "
        "<user> <pass> option can be used to authenticate the client and select the RESP protocol "
        "version at the same time\r\n";
    assert_answer(t, "HELLO 3\r\n", refusal);
    assert_answer(t, "HELLO 3 AUTH ann no\r\n", WRONGPASS);
    struct bytes answer = ask(t, bytes_of_text("HELLO 3 AUTH ann \"ann's\" SETNAME x\r\n"));
    assert_memory_equal(answer.ptr, "%7\r\n$6\r\nserver\r\n", 16);
    assert_answer(t, "CLIENT GETNAME\r\nACL WHOAMI\r\nGET user:1\r\n", "$1\r\nx\r\n$3\r\nann\r\n_\r\n");
    assert_answer(t, "AUTH rob no\r\nACL WHOAMI\r\n", WRONGPASS "$3\r\nann\r\n"); /* as in Redis */
    assert_answer(t, "RESET\r\nGET user:1\r\n", "+RESET\r\n" NOAUTH);
    client_with_users_free(t);
}

static void test_failed_hello_keeps_the_client_name(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("ann");
    assert_answer(t, "HELLO 2 AUTH ann no SETNAME new\r\nCLIENT GETNAME\r\n", WRONGPASS "$-1\r\n");
    assert_answer(t, "CLIENT SETNAME old\r\nHELLO 2 SETNAME new AUTH ann no\r\n", "+OK\r\n" WRONGPASS);
    (void)ask(t, bytes_of_text("HELLO 2 AUTH ann \"ann's\"\r\n"));
    assert_answer(t, "CLIENT GETNAME\r\n", "$3\r\nold\r\n");
    (void)ask(t, bytes_of_text("HELLO 2 AUTH ann \"ann's\" SETNAME \"\"\r\n"));
    assert_answer(t, "CLIENT GETNAME\r\n", "$-1\r\n");
    client_with_users_free(t);
}

static void test_login_reports_overload(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("");
    access_stub.is_busy = true;
    assert_answer(t, "AUTH ann \"ann's\"\r\nPING\r\n", "-ERR too many concurrent logins, try again\r\n" NOAUTH);
    access_stub.is_out_of_memory = true;
    assert_answer(t, "AUTH ann \"ann's\"\r\nPING\r\n", "-ERR out of memory\r\n" NOAUTH);
    client_with_users_free(t);
}

static void test_a_transaction_keeps_its_user(void **state)
{
    (void)state;
    const char refusal[] = "+OK\r\n-ERR Command not allowed inside a transaction\r\n"
                           "-EXECABORT Transaction discarded because of previous errors.\r\n";
    struct test_client *t = client_with_users("ann");
    assert_answer(t, "MULTI\r\nAUTH eve \"eve's\"\r\nEXEC\r\n", refusal);
    assert_answer(t, "MULTI\r\nHELLO 3 AUTH eve auth SETNAME x\r\nEXEC\r\n", refusal);
    assert_answer(t, "MULTI\r\nINCR x\r\nEXEC\r\n",
                  "+OK\r\n" NOPERM_KEY "-EXECABORT Transaction discarded because of previous errors.\r\n");
    assert_answer(t, "MULTI\r\nINCR user:x\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
    client_with_users_free(t);
}

static void test_passwords_are_in_no_log(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("eve");
    assert_answer(t, "CONFIG SET slowlog-log-slower-than 0\r\nAUTH eve \"eve's\"\r\nAUTH hush\r\n",
                  "+OK\r\n+OK\r\n" WRONGPASS);
    (void)ask(t, bytes_of_text("HELLO 2 SETNAME me AUTH eve \"eve's\"\r\n"));
    struct bytes log = ask(t, bytes_of_text("SLOWLOG GET -1\r\n"));
    buffer_u8(&t->o.out, '\0');
    assert_non_null(strstr((const char *)log.ptr, "*7\r\n$5\r\nHELLO\r\n$1\r\n2\r\n$7\r\nSETNAME\r\n$2\r\nme\r\n"
                                                  "$4\r\nAUTH\r\n$10\r\n(redacted)\r\n$10\r\n(redacted)\r\n"));
    assert_non_null(strstr((const char *)log.ptr, "*2\r\n$4\r\nAUTH\r\n$10\r\n(redacted)\r\n"));
    assert_null(strstr((const char *)log.ptr, "eve"));
    assert_null(strstr((const char *)log.ptr, "hush"));
    client_with_users_free(t);
}

/* Limits before authentication */

static void test_limits_before_the_login(void **state)
{
    (void)state;
    static const struct {
        const char *input, *expected;
    } rows[] = {
        { "*11\r\n", "-ERR Protocol error: unauthenticated multibulk length\r\n" },
        { "*2\r\n$4\r\nECHO\r\n$16385\r\n", "-ERR Protocol error: unauthenticated bulk length\r\n" },
        { "*10\r\n$16384\r\n", "" },
        { "*1048577\r\n",
          "-ERR Protocol error: invalid multibulk length: a command has a fixed limit of 1,048,576 arguments\r\n" },
        { "*1\r\n$1048577\r\n",
          "-ERR Protocol error: invalid bulk length: an argument has a fixed limit of 1 MiB (proto-max-bulk-len)\r\n" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct test_client *t = client_with_users("");
        assert_answer(t, rows[i].input, rows[i].expected);
        assert_int_equal(t->o.close, rows[i].expected[0] != '\0');
        client_with_users_free(t);
    }
    struct test_client *t = client_with_users("rob");
    assert_answer(t, "*11\r\n$1048576\r\n", "");
    client_with_users_free(t);
}

/* The error is the same however the input is split, even if malformed data follows the oversized part. */
static void test_limits_are_independent_of_read_boundaries(void **state)
{
    (void)state;
    struct buffer input = { 0 };
    buffer_text(&input, "*1\r\n$4\r\nPING\r\n*3\r\n$4\r\nECHO\r\n$16385\r\n");
    const size_t header_len = input.len;
    for (int i = 0; i < 16385; i++) buffer_u8(&input, 'x');
    buffer_text(&input, "\r\nnonsense");
    const size_t steps[] = { input.len, 4096, header_len, 1 };
    for (size_t i = 0; i < 4; i++) {
        struct conversation c = { "long", buffer_view(&input),
                                  WIRE(NOAUTH "-ERR Protocol error: unauthenticated bulk length\r\n"), true };
        converse_with(&c, 0, steps[i], access_stub_new());
        access_end();
        c = (struct conversation){ "many", WIRE("*11\r\n$1\r\nx\r\n$-5\r\n"),
                                   WIRE("-ERR Protocol error: unauthenticated multibulk length\r\n"), true };
        converse_with(&c, 0, i + 1, access_stub_new());
        access_end();
    }
    buffer_release(&input);
}

/* Every command */

/* Commands that reveal keys not named in their arguments, yet do not need RIGHT_READ_ALL. */
static const char *const keyless[] = { "scan",   "keys",           "subscribe",        "psubscribe",
                                       "dbsize", "quipu.receipts", "quipu.budget|list" };

/* The only writes that a spender may send. */
static const char *const spending[] = { "quipu.budget|charge",  "quipu.budget|release", "quipu.budget|renew",
                                        "quipu.budget|reserve", "quipu.budget|settle",  "quipu.limit",
                                        "quipu.record" };

static bool is_among(const char *name, const char *const *list, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(name, list[i]) == 0) return true;
    return false;
}

static void check_right(const struct command *c)
{
    const struct command_name full = command_full_name(c);
    const char *name = full.text;
    const uint32_t categories = command_categories(c);
    const bool has_names = command_has_keys(c) || c->traits & TRAIT_RUNS_SCRIPT;
    const bool reads = c->flags & COMMAND_READONLY, writes = c->flags & COMMAND_WRITE;
    bool is_right = c->right != RIGHT_UNDECIDED && (c->right == RIGHT_OPEN) == !!(c->flags & COMMAND_NO_AUTH);
    if (categories & CATEGORY_ADMIN) is_right = c->right == RIGHT_ADMIN;
    if (writes) is_right = c->right == (has_names ? RIGHT_WRITE : RIGHT_ADMIN);
    if (has_names && !writes) is_right = c->right == RIGHT_READ;
    if (reads && !has_names)
        is_right = c->right == RIGHT_READ_ALL || is_among(name, keyless, sizeof keyless / sizeof *keyless);
    if (c->right == RIGHT_SPEND) is_right = false;
    if (is_among(name, spending, sizeof spending / sizeof *spending)) is_right = c->right == RIGHT_SPEND;
    if (!is_right) fail_msg("%s has the wrong right, or none", name);
}

static void test_every_command_has_its_right(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < command_table_count(); i++) {
        const struct command *c = command_table_at(i);
        if (c->handler) check_right(c);
        for (uint32_t k = 0; k < c->children_count; k++) check_right(&c->children[k]);
    }
}

/* Whether the session may call the command with its minimum arity, and `name` as its first key. */
static bool is_permitted(struct test_client *t, const struct command *parent, const struct command *c, const char *name)
{
    struct buffer text = { 0 };
    struct span spans[8];
    struct request q = { .spans = spans, .command = parent ? parent : c };
    const uint32_t argc = (uint32_t)(c->arity < 0 ? -c->arity : c->arity);
    for (; q.argc < argc; q.argc++) {
        const char *word = q.argc == (uint32_t)c->key_first && q.argc > 0 ? name : "user:1";
        spans[q.argc] = (struct span){ (uint32_t)text.len, (uint32_t)strlen(word) };
        buffer_text(&text, word);
    }
    q.base = text.ptr;
    t->s->reply.out = &t->o.out;
    const bool is = login_permits(t->s, &q, c);
    buffer_release(&text);
    return is;
}

static void check_as(struct test_client *t, const char *user, const bool *may, const struct command *parent,
                     const struct command *c)
{
    if (is_permitted(t, parent, c, "user:1") != may[c->right])
        fail_msg("%.*s, asked by \"%s\"", c->name_len, c->name, user);
    const bool has_all = strcmp(user, "default") == 0 || strcmp(user, "eve") == 0;
    if (c->key_first > 0 && is_permitted(t, parent, c, "other") != (has_all && may[c->right]))
        fail_msg("%.*s of another name, asked by \"%s\"", c->name_len, c->name, user);
}

static void test_each_role_against_every_command(void **state)
{
    (void)state;
    static const struct {
        const char *name;
        bool may[RIGHT_ADMIN + 1];
    } users[] = {
        { "", { [RIGHT_OPEN] = true } },
        { "rob", { [RIGHT_OPEN] = true, [RIGHT_READ] = true } },
        { "ann", { [RIGHT_OPEN] = true, [RIGHT_READ] = true, [RIGHT_SPEND] = true, [RIGHT_WRITE] = true } },
        { "default",
          { [RIGHT_OPEN] = true,
            [RIGHT_READ] = true,
            [RIGHT_READ_ALL] = true,
            [RIGHT_SPEND] = true,
            [RIGHT_WRITE] = true } },
        { "eve", { false, true, true, true, true, true, true } },
    };
    for (size_t u = 0; u < sizeof users / sizeof users[0]; u++) {
        struct test_client *t = client_with_users(users[u].name);
        for (uint32_t i = 0; i < command_table_count(); i++) {
            const struct command *c = command_table_at(i);
            if (c->handler) check_as(t, users[u].name, users[u].may, NULL, c);
            for (uint32_t k = 0; k < c->children_count; k++)
                check_as(t, users[u].name, users[u].may, c, &c->children[k]);
        }
        client_with_users_free(t);
    }
}

static void test_any_of_several_names_can_be_refused(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("ann");
    assert_answer(t, "MGET user:1 page:1 x\r\n", NOPERM_KEY);
    assert_answer(t, "MSET user:1 1 x 2\r\nMSET user:1 1 page:1 2\r\nDEL user:1 x\r\n",
                  NOPERM_KEY "+OK\r\n" NOPERM_KEY);
    assert_answer(t, "OBJECT ENCODING x\r\nMEMORY USAGE x\r\nWATCH user:1 x\r\n", NOPERM_KEY NOPERM_KEY NOPERM_KEY);
    assert_answer(t, "CONFIG GET save\r\nRANDOMKEY\r\n", NOPERM("config|get") NOPERM("randomkey"));
    assert_answer(t, "CONFIG GET Databases\r\nCONFIG GET databases save\r\nCONFIG GET databases*\r\n",
                  "*2\r\n$9\r\ndatabases\r\n$2\r\n16\r\n" NOPERM("config|get") NOPERM("config|get"));
    client_with_users_free(t);
}

/* Lists and channels */

static void test_scans_show_only_the_users_keys(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("eve");
    assert_answer(t, "MSET user:1 1 page:1 1 x 1 user 1\r\nDBSIZE\r\n", "+OK\r\n:4\r\n");
    assert_answer(t, "AUTH rob \"rob's\"\r\nKEYS *\r\nSCAN 0 COUNT 100\r\nKEYS x\r\n",
                  "+OK\r\n*1\r\n$6\r\nuser:1\r\n*2\r\n$1\r\n0\r\n*1\r\n$6\r\nuser:1\r\n*0\r\n");
    client_with_users_free(t);
}

static void test_the_list_of_clients_names_users(void **state)
{
    (void)state;
    struct test_client *t = client_with_users("eve");
    struct bytes list = ask(t, bytes_of_text("CLIENT LIST\r\n"));
    buffer_u8(&t->o.out, '\0');
    assert_non_null(strstr((const char *)list.ptr, " user=eve "));
    assert_answer(t, "CLIENT KILL USER nobody\r\nCLIENT KILL USER ann SKIPME no\r\nCLIENT KILL USER eve SKIPME no\r\n",
                  "-ERR No such user 'nobody'\r\n:0\r\n:1\r\n");
    assert_true(t->o.close);
    client_with_users_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_unauthenticated_commands_are_refused),
        cmocka_unit_test(test_pipeline_waits_for_password_verification),
        cmocka_unit_test(test_disconnect_cancels_a_pending_login),
        cmocka_unit_test(test_hello_logs_in),
        cmocka_unit_test(test_failed_hello_keeps_the_client_name),
        cmocka_unit_test(test_login_reports_overload),
        cmocka_unit_test(test_a_transaction_keeps_its_user),
        cmocka_unit_test(test_passwords_are_in_no_log),
        cmocka_unit_test(test_limits_before_the_login),
        cmocka_unit_test(test_limits_are_independent_of_read_boundaries),
        cmocka_unit_test(test_every_command_has_its_right),
        cmocka_unit_test(test_each_role_against_every_command),
        cmocka_unit_test(test_any_of_several_names_can_be_refused),
        cmocka_unit_test(test_scans_show_only_the_users_keys),
        cmocka_unit_test(test_the_list_of_clients_names_users),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
