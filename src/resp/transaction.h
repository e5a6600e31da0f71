/* SPDX-License-Identifier: Apache-2.0 */
/* transaction: MULTI, EXEC and WATCH of one connection. Private to resp.
 *
 * Commands after MULTI are queued verbatim. EXEC runs them in an atomic section (command/atomic.h), so no other client
 * of this node uses their keys meanwhile. The section is suspended, and other clients are served, while a command
 * blocks (QUIPU.FORGET) or runs in slices (FLUSHALL).
 *
 * A transaction is all or nothing. A condition that would refuse part of it at the start aborts EXEC (EXECABORT). One
 * that arises later takes effect after its end: shutdown, leaving the cluster, a full disk, the memory limit, clock
 * skew or a disconnect. Only a shutdown abandons a transaction, if it is still running after ten seconds.
 *
 * WATCH compares state: a key has changed if its value, expiry time or existence differs. So the source of a change
 * does not matter, and a change that was reverted does not count. */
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

/* These require s->transaction. */
/* c is the request's validated command or subcommand. True if it was queued or refused, and a reply was written. */
bool transaction_try_queue(struct resp_session *s, const struct request *q, const struct command *c);
/* Call when a command is refused. Inside MULTI, that makes EXEC abort. */
void transaction_mark_failed(struct resp_session *s);
/* Continues a suspended EXEC, if there is one, until it ends or a command blocks. */
void transaction_resume(struct resp_session *s);
uint64_t transaction_bytes(const struct transaction *t); /* memory of the queue and the watched keys */

/* These work on any session. */
void transaction_discard(struct resp_session *s);          /* also unwatches all keys */
bool transaction_is_running(const struct resp_session *s); /* an EXEC is in progress */
int64_t transaction_length(const struct resp_session *s);  /* queued commands; -1 outside MULTI */
bool transaction_writes(const struct resp_session *s);     /* a queued command may write */
bool transaction_is_watching(const struct resp_session *s);
typedef bool request_test(struct resp_session *s, const struct request *q, const struct command *c);
bool transaction_has_command(struct resp_session *s, request_test *test); /* a queued one that passes the test */
/* The level at which EXEC runs. Without a transaction, that of the connection. */
enum consistency transaction_level(const struct resp_session *s);

#endif
