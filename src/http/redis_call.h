/* SPDX-License-Identifier: Apache-2.0 */
/* redis_call: the Redis commands that one HTTP request runs, and their replies.
 *
 * A handler of a route with `runs_commands` adds commands and calls exchange_call. The session then feeds them to the
 * executor (command/executor.h) at the request's level, and calls the finish handler, which turns the replies into a
 * response. The request itself is not admitted, because each command is.
 *
 *  (1) The finish handler finds exactly one RESP2 reply for each command, in order.
 *  (2) Those replies may leave once the context's wait_commit is durable and its wait_round has ended; all other
 *      waits are over.
 *  (3) The executor's session lasts as long as the connection, but keeps nothing that a later request could observe.
 *  (4) A client resends a request whose connection closes. So once commands have run, lack of memory costs the long
 *      replies first, then all replies, but never the response. */
#ifndef QUIPU_HTTP_REDIS_CALL_H
#define QUIPU_HTTP_REDIS_CALL_H

#include "command/executor.h"

#define CALL_REPLY_BYTES_MAX (64u << 20) /* beyond it, no further command starts */

/* Zero-initialized is ready for use. */
struct redis_call {
    struct buffer replies;
    struct buffer refusals; /* for the route: a byte for each item of a pipeline, 0 if it became a command */
    size_t room_bytes;      /* for the replies and their conversion; the session sets it */
    uint32_t count;         /* of the commands */
    bool is_used;           /* by the current request */
    bool fell_back;         /* a command ran at a weaker level than requested */

    /* Private to redis_call.c */
    const struct executor *executor;
    struct resp_session *session; /* NULL before the connection's first call */
    struct buffer arguments;      /* of the command that is being added */
    uint32_t arguments_count;
    struct buffer commands;
    size_t consumed, session_bytes;
    bool is_abandoned;
};

/* Adds a command: first its name and each argument, then the end. */
void redis_call_add(struct redis_call *c, struct bytes argument);
void redis_call_add_text(struct redis_call *c, const char *argument);
void redis_call_end_command(struct redis_call *c);
void redis_call_cancel_command(struct redis_call *c);

/* One value of a reply. The elements of an array are the values that follow it. */
struct redis_value {
    enum { REDIS_STATUS, REDIS_ERROR, REDIS_INTEGER, REDIS_STRING, REDIS_ARRAY, REDIS_NULL } kind;
    struct bytes text; /* a view; for an integer, its digits */
    int64_t number;    /* the integer, or the length of the array */
};
/* Both consume from the front of `rest`, which must start with a value. */
struct redis_value redis_value_take(struct bytes *rest);
void redis_value_skip(struct bytes *rest); /* with its elements */
/* Rule (4). Keeps only `replies`, which are the last of c->replies, with an error in place of each long one. */
void redis_call_drop_long(struct redis_call *c, struct bytes replies);

/* --- For the session --- */

/* ERR_NOMEM: nothing will run. */
MUST_USE enum err redis_call_begin(struct redis_call *c, const struct executor *executor,
                                   const struct command_context *owner, enum consistency level);

enum call_progress {
    CALL_DONE,
    CALL_WAITS, /* for the node or another client; the connection is woken */
    CALL_WORKS, /* likewise, but only until the worker has served its other clients */
    CALL_FAILED /* out of memory, so the outcome is unknown: close the connection after the response */
};
MUST_USE enum call_progress redis_call_step(struct redis_call *c, struct command_context *owner);

/* As the functions in resp/session.h. After redis_call_abandon, no further command starts. */
bool redis_call_must_finish(const struct redis_call *c);
void redis_call_abandon(struct redis_call *c);
void redis_call_move(struct redis_call *c, const struct service *service);

size_t redis_call_memory_bytes(const struct redis_call *c);
/* Prepares for the next request, and frees oversized buffers. */
void redis_call_clear(struct redis_call *c);
void redis_call_release(struct redis_call *c);

#endif
