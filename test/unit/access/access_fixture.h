/* SPDX-License-Identifier: Apache-2.0 */
/* Test users, and a stub for the server's password verification. The hashes use the cheapest parameters. */
#ifndef QUIPU_TEST_UNIT_ACCESS_ACCESS_FIXTURE_H
#define QUIPU_TEST_UNIT_ACCESS_ACCESS_FIXTURE_H

#include "access/access.h"

#define ANNS_HASH "$y$j75$XsAazHS7HZfhOFudFpCAR1$ejzaBES9/7ZisArR7o18n/7IzoCm7x7TUEU0m.yjDZB"
/* Each password is "<name>'s", except that default has "everybody's". */
#define USERS_TEXT                                                                                                     \
    "# who may count\n\n"                                                                                              \
    "ann writer user:,page: " ANNS_HASH "\n"                                                                           \
    "rob\treader user:\t $y$j75$9aUg99b0IunWQmO5zPkPI1$3y5zDKHR6t9ne28oUn1UdcSs10P4hAJmssVE72Rzfb2  \n"                \
    "  eve admin * $y$j75$fUq0ZpZUfm.V1FW24yrRw/$u2Mj1DcQjih8aAGjMwUPWLptjnG3TFgjXZnmDu3R.1/\n"                        \
    "default writer * $y$j75$eKIzhHuXS9Y7ezjzX/0RE1$v2oIz7AxG1aqWO2euLUx59D008teWbka4VZcuCS4.m4"

static struct stub_access {
    struct access access;
    struct users *users;
    bool waits;   /* defer the result until access_answer */
    bool is_busy; /* simulate a full queue */
    bool is_out_of_memory;
    const struct user *user; /* the last result */
    login_done *done;
    void *context;
    uint32_t asked, cancelled;
} access_stub;

static inline void access_answer(void)
{
    const enum err err = access_stub.is_busy ? ERR_FULL : access_stub.user ? ERR_OK : ERR_INVALID;
    access_stub.done(access_stub.context, err, access_stub.user);
}

static inline void *stub_log_in(void *worker, struct bytes name, struct bytes password, login_done *done, void *context)
{
    (void)worker;
    if (access_stub.is_out_of_memory) return NULL;
    access_stub.asked++;
    access_stub.user = access_stub.is_busy ? NULL : users_log_in(access_stub.users, name, password);
    access_stub.done = done;
    access_stub.context = context;
    if (!access_stub.waits) access_answer();
    return &access_stub;
}

static inline void stub_log_in_cancel(void *handle)
{
    ((struct stub_access *)handle)->cancelled++;
}

/* For a service that the test builds. */
static inline const struct access *access_stub_new(void)
{
    struct users_diagnostic diagnostic;
    access_stub = (struct stub_access){ 0 };
    REQUIRE(users_parse(bytes_of_text(USERS_TEXT), &access_stub.users, &diagnostic) == ERR_OK);
    access_stub.access =
        (struct access){ .users = access_stub.users, .log_in = stub_log_in, .log_in_cancel = stub_log_in_cancel };
    return &access_stub.access;
}

static inline void access_end(void)
{
    users_free(access_stub.users);
}

#endif
