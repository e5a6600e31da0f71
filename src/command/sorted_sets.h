/* SPDX-License-Identifier: Apache-2.0 */
/* sorted_sets: reading and changing sorted sets for a client, under the rules of context.h. A user's prefixes apply to
 * the key, not to the members. Errors are those of command_check_key and keyspace/sorted_set/sorted_set.h, and
 * ERR_TOO_LONG for writing a member of more than NAME_BYTES_MAX bytes. */
#ifndef QUIPU_COMMAND_SORTED_SETS_H
#define QUIPU_COMMAND_SORTED_SETS_H

#include "command/counter.h"

MUST_USE enum err command_scores_get(struct command_context *c, struct key key, struct scored_member *members,
                                     uint32_t count, struct read_result *ret_set);
MUST_USE enum err command_scores_write(struct command_context *c, struct key key, const struct score_write *write,
                                       struct scored_member *members, uint32_t count, struct read_result *ret_set);
/* For a preflight (atomic.h). */
bool command_would_create_scored(const struct command_context *c, struct key key, struct bytes member);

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
