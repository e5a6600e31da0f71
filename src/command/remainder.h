/* SPDX-License-Identifier: Apache-2.0 */
/* remainder: the increments of a counter that no drain will return. A member drains only its own, which leaves those of
 * replicas without an owner (view_replica_owner). A member that is down still owns its increments. */
#ifndef QUIPU_COMMAND_REMAINDER_H
#define QUIPU_COMMAND_REMAINDER_H

#include "command/counter.h"

/* NULL for the replica of a removed member, or a node's former replica from before it lost its disk. */
const char *explained_part_node(const struct explained_part *part, const struct view *view);
struct amount explanation_remainder(const struct explanation *e, const struct view *view);
/* Call before a drain, which does not change the remainder, so that an error here loses no drained amount. Errors are
 * those of command_explain. */
MUST_USE enum err command_find_remainder(struct command_context *c, struct key key, struct amount *ret_remainder);
/* Call after the drain. */
static inline void command_record_remainder(const struct command_context *c, struct amount remainder)
{
    stats_add(c->service->stats, STAT_drain_remainders, !amount_is_zero(remainder));
}

#endif
