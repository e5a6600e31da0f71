/* SPDX-License-Identifier: Apache-2.0 */
/* write group: writes that one commit takes together, so that a crash or a peer keeps all of them or none.
 *
 * An operation on one key needs no group, since it holds its stripe's lock (keyspace.h, invariant 6). One that writes
 * several keys does, and so does an atomic section. No commit begins while a group is inside the commit gate, so it
 * takes its key locks first, and is suspended before it waits for anything. Groups may nest. */
#ifndef QUIPU_COMMAND_WRITE_GROUP_H
#define QUIPU_COMMAND_WRITE_GROUP_H

#include "command/context.h"

/* Waits if a commit is about to take the dirty lists. */
void write_group_begin(struct command_context *c);
void write_group_end(struct command_context *c);
/* Lets commits take the writes so far without the rest. Both do nothing outside a group, or if repeated. */
void write_group_suspend(struct command_context *c);
void write_group_resume(struct command_context *c);

#endif
