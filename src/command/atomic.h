/* SPDX-License-Identifier: Apache-2.0 */
/* atomic: a section of several operations that neither another client of this node nor a peer's write
 * (keyspace/gate.h) can interleave with. Inside a section:
 *
 *  (1) The clock is frozen, so no counter expires between two operations.
 *  (2) No write is refused for shutdown, a full disk, the memory limit or clock skew. Those are checked once, at the
 *      start, so that the section is not applied in part.
 *  (3) One commit takes all writes (write_group.h), unless the section is suspended between them or has a job that
 *      waits for a commit (jobs.h).
 *
 * A section names all its keys at the start; clients that use other keys continue (key_locks.h).
 * Sections do not nest. A session must suspend or end its section before it returns to the event loop. */
#ifndef QUIPU_COMMAND_ATOMIC_H
#define QUIPU_COMMAND_ATOMIC_H

#include "command/context.h"

/* The kinds of writes that the node refuses at the start of a section. */
struct write_limits {
    bool refuses_ttls, refuses_new_keys;
};

/* Returns ERR_SKEWED or ERR_NOMEM if a write would hit a limit. Called only while one applies. */
typedef enum err write_preflight(void *context, struct write_limits limits);
/* For a preflight: whether a write to this name would create a counter, or may need a bucket beyond the meters'
 * reserve. */
bool command_would_create(const struct command_context *c, struct bytes name);
/* As command_would_create, but also true if text of this length is longer than the key's current text. */
bool command_would_grow(const struct command_context *c, struct bytes name, size_t text_len);

/* preflight is NULL for a read-only section. Fails with the reason why writes are refused; no section is open then. */
MUST_USE enum err command_atomic_begin(struct command_context *c, lock_set keys, write_preflight *preflight,
                                       void *context);
/* Turns a read-only section into one that writes; does nothing if it is one already. A failure leaves it open. */
MUST_USE enum err command_atomic_begin_writes(struct command_context *c, write_preflight *preflight, void *context);
/* Lets other clients, commits and the clock run while the section is blocked. Shutdown still waits for its end. */
void command_atomic_suspend(struct command_context *c);
void command_atomic_resume(struct command_context *c);
/* Also ends a suspended section; does nothing if none is open. */
void command_atomic_end(struct command_context *c);

#endif
