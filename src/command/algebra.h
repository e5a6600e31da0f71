/* SPDX-License-Identifier: Apache-2.0 */
/* algebra: combining sets and sorted sets for a client, under the rules of context.h. Keys are from command_key_ref.
 * Errors are those of command_check_key and keyspace/algebra/algebra.h. */
#ifndef QUIPU_COMMAND_ALGEBRA_H
#define QUIPU_COMMAND_ALGEBRA_H

#include "command/counter.h"

MUST_USE enum err command_combine(struct command_context *c, const struct combination *combination, bool is_ordered,
                                  struct combiner **ret_combiner);
MUST_USE enum err command_combine_step(struct command_context *c, struct combiner *combiner);
/* It may leave jobs in the context (jobs.h), which need *page. */
MUST_USE enum err command_combine_store(struct command_context *c, const struct combination *combination,
                                        struct key target, struct scored_page *page);

#endif
