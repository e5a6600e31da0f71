/* SPDX-License-Identifier: Apache-2.0 */
/* credentials: authenticates each request by its Authorization header (Basic or Bearer). Verifying a password is slow,
 * so a connection caches the last valid header and its user. */
#ifndef QUIPU_HTTP_CREDENTIALS_H
#define QUIPU_HTTP_CREDENTIALS_H

#include "access/access.h"
#include "base/bytes.h"
#include "command/context.h"

#include <stdbool.h>

/* Zero-initialised is ready for use. */
struct credentials {
    const struct user *user;        /* of the request; NULL: unauthenticated, or still pending */
    bool is_unchecked;              /* verification was skipped for lack of capacity or memory */
    const char *error;              /* why the request's credentials were rejected, or NULL */
    struct buffer pending;          /* the header being verified */
    struct buffer cached;           /* the last valid header */
    const struct user *cached_user; /* its user; NULL if there was none */
};

void credentials_release(struct credentials *c);

/* Starts authenticating with a request's header, which is empty if absent. True: the caller is blocked on
 * command_log_in, whose result goes to credentials_note. False: `user` is final. */
bool credentials_take(struct credentials *c, const struct access *access, struct command_context *caller,
                      struct bytes field);
void credentials_note(struct credentials *c, enum err err, const struct user *user);

#endif
