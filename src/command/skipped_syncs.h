/* SPDX-License-Identifier: Apache-2.0 */
/* skipped syncs: replies that do not wait for the disk, for rate limits with NOSYNC. */
#ifndef QUIPU_COMMAND_SKIPPED_SYNCS_H
#define QUIPU_COMMAND_SKIPPED_SYNCS_H

#include "command/context.h"

/* Lets the reply of a command below `strict` leave before its commit is durable. `before` is the wait_commit from
 * before the command. The reply still waits for what this worker skipped over a second ago, which bounds the loss in a
 * crash. It waits as usual if the command ran without a peer, since a node whose disk is stuck does that. */
void command_skip_sync(struct command_context *c, uint64_t before);
/* Takes the first of those waits before the request is admitted. True: the client is blocked. */
bool command_await_skipped(struct command_context *c);

#endif
