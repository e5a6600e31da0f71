/* SPDX-License-Identifier: Apache-2.0 */
/* credentials: who asks, by the Authorization of each request (Basic or Bearer). To verify a password takes long, so
 * a connection remembers the last field that was right, and whose it is, until it ends. */
#ifndef QUIPU_HTTP_CREDENTIALS_H
#define QUIPU_HTTP_CREDENTIALS_H

#include "access/access.h"
#include "base/bytes.h"
#include "command/context.h"

#include <stdbool.h>

/* Zero-initialised is ready for use. */
struct credentials {
    const struct user *user;  /* of the request; NULL: nobody, or not yet */
    bool is_unchecked;        /* nobody had the time, or the memory, to verify them */
    const char *error;        /* why the request's credentials were rejected, or NULL */
    struct buffer asked;      /* the field that is being verified */
    struct buffer right;      /* the last that was right, and ... */
    const struct user *known; /* ... whose it is; NULL: there was none */
};

void credentials_release(struct credentials *c);

/* Takes up a request's field, empty for none. True: the caller is blocked on command_log_in, whose result goes to
 * credentials_note. False: `user` is final. */
bool credentials_take(struct credentials *c, const struct access *access, struct command_context *caller,
                      struct bytes field);
void credentials_note(struct credentials *c, enum err err, const struct user *user);

#endif
