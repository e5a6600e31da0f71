/* SPDX-License-Identifier: Apache-2.0 */
/* blocked: the asynchronous operation that a client is waiting for. A client has at most one, and its session executes
 * nothing else until that is ready. Everything here runs on the client's worker.
 *
 * To add a kind of wait, call blocked_prepare, start the operation, and pass its handle to blocked_on. The operation's
 * callback stores its result and calls blocked_complete, which may happen before blocked_on. */
#ifndef QUIPU_COMMAND_BLOCKED_H
#define QUIPU_COMMAND_BLOCKED_H

#include "access/users.h"
#include "command/service.h"

struct blocked {
    void *handle; /* NULL: no operation is in flight */
    void (*cancel)(void *handle);
    bool is_ready;
    union {
        struct acked acked;
        enum admin_result admin_request;
        struct verify_result verify;
        struct {
            enum err err;
            const struct user *user;
        } login;
    } result;
    void (*wake)(void *context); /* makes the connection feed the session again; may be NULL */
    void *wake_context;
    bool is_awake; /* the session is being fed, and checks is_ready before it returns */
};

void blocked_prepare(struct blocked *b);
/* ERR_NOMEM if handle is NULL, which is how service_ops report that an operation did not start. */
MUST_USE enum err blocked_on(struct blocked *b, void *handle, void (*cancel)(void *handle));
/* Blocks until the worker has served its other clients once. ERR_NOMEM. */
MUST_USE enum err blocked_yield(struct blocked *b, const struct service *service);
/* Does nothing if no operation is in flight. */
void blocked_cancel(struct blocked *b);

/* These three wake the session, which may close the connection and free b. */
void blocked_complete(struct blocked *b);
void blocked_progress(struct blocked *b); /* a partial result is ready; the operation stays in flight */
void blocked_wake(struct blocked *b);     /* without a result, for notifications and incremental commands */

#endif
