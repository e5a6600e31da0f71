/* SPDX-License-Identifier: Apache-2.0 */
/* Users, and the part of a process that verifies their passwords, played. Hashes are of the cheapest kind. */
#ifndef QUIPU_TEST_UNIT_ACCESS_FIXTURE_H
#define QUIPU_TEST_UNIT_ACCESS_FIXTURE_H

#include "access/access.h"

#define ANNS_HASH "$y$j75$XsAazHS7HZfhOFudFpCAR1$ejzaBES9/7ZisArR7o18n/7IzoCm7x7TUEU0m.yjDZB"
/* Each has the password "<name>'s"; of default it is "everybody's". */
#define USERS_TEXT                                                                                                     \
    "# who may count\n\n"                                                                                              \
    "ann writer user:,page: " ANNS_HASH "\n"                                                                           \
    "rob\treader user:\t $y$j75$9aUg99b0IunWQmO5zPkPI1$3y5zDKHR6t9ne28oUn1UdcSs10P4hAJmssVE72Rzfb2  \n"                \
    "  eve admin * $y$j75$fUq0ZpZUfm.V1FW24yrRw/$u2Mj1DcQjih8aAGjMwUPWLptjnG3TFgjXZnmDu3R.1/\n"                        \
    "default writer * $y$j75$eKIzhHuXS9Y7ezjzX/0RE1$v2oIz7AxG1aqWO2euLUx59D008teWbka4VZcuCS4.m4"

static struct played_access {
    struct access access;
    struct users *users;
    bool waits;   /* the answer comes when the test calls access_answer */
    bool is_busy; /* too many wait */
    bool is_out_of_memory;
    const struct user *user; /* the last answer */
    login_done *done;
    void *context;
    uint32_t asked, cancelled;
} played;

static inline void access_answer(void)
{
    const enum err err = played.is_busy ? ERR_FULL : played.user ? ERR_OK : ERR_INVALID;
    played.done(played.context, err, played.user);
}

static inline void *played_log_in(void *worker, struct bytes name, struct bytes password, login_done *done,
                                  void *context)
{
    (void)worker;
    if (played.is_out_of_memory) return NULL;
    played.asked++;
    played.user = played.is_busy ? NULL : users_log_in(played.users, name, password);
    played.done = done;
    played.context = context;
    if (!played.waits) access_answer();
    return &played;
}

static inline void played_cancel(void *handle)
{
    ((struct played_access *)handle)->cancelled++;
}

/* For a service that the test makes. */
static inline const struct access *access_play(void)
{
    struct users_complaint wrong;
    played = (struct played_access){ 0 };
    REQUIRE(users_parse(bytes_of_text(USERS_TEXT), &played.users, &wrong) == ERR_OK);
    played.access = (struct access){ .users = played.users, .log_in = played_log_in, .log_in_cancel = played_cancel };
    return &played.access;
}

static inline void access_end(void)
{
    users_free(played.users);
}

#endif
