/* SPDX-License-Identifier: Apache-2.0 */
/* executor: runs Redis commands for a client of another protocol, in a RESP session that has no connection of its own.
 * resp implements it, http calls it, and server connects the two. The commands take the same path as those of any RESP
 * client, so they are authorized, routed and admitted there. */
#ifndef QUIPU_COMMAND_EXECUTOR_H
#define QUIPU_COMMAND_EXECUTOR_H

#include "command/context.h"

struct resp_session;

struct executor {
    /* Whether a command with this name uses or changes the state of a connection, and so must not be fed. */
    bool (*needs_connection)(struct bytes name);
    /* The session wakes the owner's connection. NULL if out of memory. */
    struct resp_session *(*open)(const struct command_context *owner);
    /* Starts a request with the owner's user and database, and forgets the previous one. */
    void (*begin)(struct resp_session *s, const struct command_context *owner, enum consistency level);
    /* Whether the latest read barrier or region lock was incomplete. */
    bool (*fell_back)(const struct resp_session *s);
    /* Whether it has sent commands of the unconsumed input to a peer. They may have run. */
    bool (*has_forwarded)(const struct resp_session *s);

    /* The rest is as in resp/session.h. */
    void (*feed)(struct resp_session *s, struct bytes input, struct buffer *out, struct session_result *ret_result);
    bool (*must_finish)(const struct resp_session *s);
    void (*abandon)(struct resp_session *s);
    void (*move)(struct resp_session *s, const struct service *service);
    void (*free)(struct resp_session *s);
};

#endif
