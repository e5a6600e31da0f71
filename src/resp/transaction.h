/* SPDX-License-Identifier: Apache-2.0 */
/* transaction: MULTI, EXEC and WATCH of one connection. Private to resp.
 *
 * What comes after MULTI is kept as it came. EXEC executes it in one go: no other client of this node uses its keys
 * meanwhile. What peers have counted may come in at any time, as it does between any two commands. While a command in
 * it waits (QUIPU.FORGET) or takes long (FLUSHALL), others are served.
 *
 * It is done whole or not at all. What is known by then to refuse a part of it refuses EXEC (EXECABORT). What comes up
 * later waits for its end: that the node stops or leaves, that its disk or its memory is full, that its clock is
 * doubted; and that the client has gone. Only a process that has to end in time leaves one undone that goes on for ten
 * seconds.
 *
 * A watched counter has changed if it shows something else: another value, another deadline, or that it is there no
 * more. So it does not matter who changed it, and a change that was taken back is none. */
#ifndef QUIPU_RESP_TRANSACTION_H
#define QUIPU_RESP_TRANSACTION_H

#include "resp/handler.h"

#include <stdbool.h>
#include <stdint.h>

#define TRANSACTION_BYTES_MAX (256u << 20)      /* of the queue: 2.5 million increments with 50-byte keys */
#define TRANSACTION_REPLY_BYTES_MAX (64u << 20) /* beyond it only writes are executed */
#define WATCHED_MAX 4096u

struct command;
struct request;
struct resp_session;
struct transaction; /* NULL in a session that never began one */

/* The following are for sessions that have one. */
/* A command that can be executed (c: itself, or its subcommand): true if it was kept for later, and answered. */
bool transaction_keeps(struct resp_session *s, const struct request *q, const struct command *c);
/* A command was refused: EXEC will execute nothing, if MULTI was before it. */
void transaction_spoil(struct resp_session *s);
/* Goes on with EXEC, if it is under way, until it has ended or a command waits. */
void transaction_go_on(struct resp_session *s);
uint64_t transaction_bytes(const struct transaction *t); /* of its queue and its watched keys */

/* These for all. */
void transaction_discard(struct resp_session *s);          /* what is watched is forgotten as well */
bool transaction_is_running(const struct resp_session *s); /* an EXEC is under way */
int64_t transaction_length(const struct resp_session *s);  /* commands kept; -1 outside of MULTI */
bool transaction_writes(const struct resp_session *s);     /* a queued command may write */

#endif
