/* SPDX-License-Identifier: Apache-2.0 */
/* sorted_sets: reading and removing ranges of sorted sets for a client, under the rules of context.h. Errors are those
 * of command_check_key and keyspace/sorted_set/sorted_set.h. */
#ifndef QUIPU_COMMAND_SORTED_SETS_H
#define QUIPU_COMMAND_SORTED_SETS_H

#include "command/counter.h"

MUST_USE enum err command_range_locate(struct command_context *c, struct key key, const struct sorted_range *range,
                                       struct rank_span *ret_span, struct read_result *ret_set);
/* Further pages come from scored_page_advance. */
MUST_USE enum err command_range_read(struct command_context *c, struct key key, const struct sorted_range *range,
                                     struct scored_page *page, struct read_result *ret_set);
/* Sorts one slice, after a range with `defers` has failed with ERR_PARTIAL. True once the range can be retried. */
bool command_sort_step(const struct command_context *c, struct key key);

/* It may leave jobs in the context (jobs.h), which keep writing to *page. */
MUST_USE enum err command_range_remove(struct command_context *c, struct key key, const struct sorted_range *range,
                                       bool pops, struct scored_page *page);

#endif
