/* SPDX-License-Identifier: Apache-2.0 */
/* flush: FLUSHDB and FLUSHALL, which delete each budget as a whole.
 *
 * The keyspace deletes counters in the order of their cells. A budget whose costs went before its credit would grant
 * that credit again. So a flush has two passes:
 *
 *  (1) The first deletes the keys of each budget in one commit. If they are too large for that, it gives them all the
 *      same TTL of a millisecond, which takes one write each.
 *  (2) The second deletes the other counters, including the open requests of those budgets. It spares the keys of a
 *      budget that a step has created since the first pass.
 *
 * A script's flush is atomic as it is, and needs only the second pass. */
#ifndef QUIPU_COMMAND_FLUSH_H
#define QUIPU_COMMAND_FLUSH_H

#include "command/context.h"

struct database_flush {
    struct flush cells; /* the second pass; the caller sets spared_dbs, and reads has_ended */
    uint32_t db;        /* of the first pass, which has ended at DATABASES */
    struct walk walk;
    uint64_t expired_ms; /* when the last of the large budgets expires */
};

/* Begin with a zeroed struct, step until cells.has_ended, and always call command_flush_end for `cells`. */
MUST_USE enum err database_flush_begin(struct command_context *c, struct database_flush *flush);
MUST_USE enum err database_flush_step(struct command_context *c, struct database_flush *flush);

#endif
