/* SPDX-License-Identifier: Apache-2.0 */
/* access: the login interface for sessions. It is absent if no users are configured. */
#ifndef QUIPU_ACCESS_ACCESS_H
#define QUIPU_ACCESS_ACCESS_H

#include "access/rules.h"

/* ERR_INVALID: wrong name or password. ERR_FULL: too many logins are queued to verify this one in time. */
typedef void login_done(void *context, enum err err, const struct user *user);

struct access {
    const struct users *users;
    /* Calls done on the caller's loop: before it returns if the login is cached, and otherwise after verifying it off
     * the loops, unless the returned handle was cancelled first. Name and password are copied, and wiped as early as
     * possible. NULL: out of memory. */
    void *(*log_in)(void *worker, struct bytes name, struct bytes password, login_done *done, void *context);
    void (*log_in_cancel)(void *handle);
};

#endif
