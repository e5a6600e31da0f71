/* SPDX-License-Identifier: Apache-2.0 */
/* admin: operations on the whole node or its cluster. The protocol layer has already checked the right that its table
 * requires for the command (command_authorize). */
#ifndef QUIPU_COMMAND_ADMIN_H
#define QUIPU_COMMAND_ADMIN_H

#include "command/context.h"

/* Asks the node to contact a peer, and returns at once. ERR_INVALID: the address is not host:port. */
MUST_USE enum err command_join(struct command_context *c, struct bytes address);
/* Blocks until the request has ended, and sets blocked.result.admin_request. `member` is for ADMIN_FORGET. ERR_NOMEM.
 */
MUST_USE enum err command_admin_request(struct command_context *c, enum admin_request_kind kind, struct bytes member);
/* Blocks until the digest of all counters is in blocked.result.verify. ERR_NOMEM. */
MUST_USE enum err command_verify(struct command_context *c);
/* Blocks until the flag is false, or the timeout has passed. ERR_NOMEM. */
MUST_USE enum err command_await_clear(struct command_context *c, const atomic_bool *flag, uint32_t timeout_ms);
void command_shutdown(struct command_context *c);
/* Replaces --max-memory on this node until it restarts. 0: no limit. */
void command_set_max_memory(struct command_context *c, uint64_t bytes);

/* Deletes all counters: begin with a zeroed struct, step until flush->has_ended, and always end. */
MUST_USE enum err command_flush_begin(struct command_context *c, struct flush *flush);
MUST_USE enum err command_flush_step(struct command_context *c, struct flush *flush);
void command_flush_end(struct command_context *c, struct flush *flush);

#endif
