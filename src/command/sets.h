/* SPDX-License-Identifier: Apache-2.0 */
/* sets: reading and changing a set for a client, under the rules of context.h. Errors are those of command_check_key
 * and keyspace/set/set.h. listing.h lists the members. */
#ifndef QUIPU_COMMAND_SETS_H
#define QUIPU_COMMAND_SETS_H

#include "command/counter.h"

MUST_USE enum err command_set_contains(struct command_context *c, struct key key, struct member_value *members,
                                       uint32_t count, struct read_result *ret_set);
MUST_USE enum err command_set_write(struct command_context *c, struct key key, const struct set_write *write,
                                    struct member_value *members, uint32_t count, struct read_result *ret_set);
MUST_USE enum err command_set_move(struct command_context *c, struct key from, struct key to,
                                   struct member_value *member);
/* It may leave jobs in the context (jobs.h), which keep writing to *popped. */
MUST_USE enum err command_set_pop(struct command_context *c, struct key key, uint64_t count,
                                  struct member_page *popped);

/* For a preflight (atomic.h). */
bool command_would_create_set_member(const struct command_context *c, struct key key, struct bytes member);

#endif
