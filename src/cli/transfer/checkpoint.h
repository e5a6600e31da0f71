/* SPDX-License-Identifier: Apache-2.0 */
/* checkpoint: lets an import that adds be resumed, so that each row counts once.
 *
 * Each shard has a counter in database 0, whose name has the run's id. It holds the position of the last row that the
 * shard has applied. Positions grow in the order in which the rows are sent.
 *
 *  (1) A batch and its position are one transaction, so every node has both or neither.
 *  (2) The transaction watches the counter. So a batch that arrives late does not repeat one of a resumed run.
 *  (3) A member that is down may hold a batch that no other has. So a run is resumed only once every member has
 *      confirmed a write, and the counter is then read under `exact`.
 *  (4) A run that has finished deletes its counters, and cannot be resumed. Others expire after a week.
 *  (5) The counter's low bits are a checksum of the rows up to the position. A resumed run writes nothing to the shard
 *      unless it has skipped the same rows. */
#ifndef QUIPU_CLI_TRANSFER_CHECKPOINT_H
#define QUIPU_CLI_TRANSFER_CHECKPOINT_H

#include "cli/transfer/pipeline.h"

#define CHECKPOINT_RUN_DIGITS 16
#define CHECKPOINT_TTL_MS INT64_C(604800000)

/* The caller sets the first group. */
struct checkpoint {
    struct pipeline *node;
    char run[CHECKPOINT_RUN_DIGITS + 1];
    bool is_resumed;

    struct checkpoint_shard *shards;
    size_t shards_count;
    bool is_found;  /* the resumed run has a counter */
    bool is_unsure; /* a batch may have been applied, or was applied only in some shards */
};

struct checkpoint_row {
    struct bytes key;
    int64_t position; /* below 2^43 */
    uint64_t hash;    /* 0 for a row that a later run may omit */
};

/* Appends the name of a counter. It starts with `stem`, so that a user who may write that key may write it. */
void checkpoint_name(const struct checkpoint *c, struct bytes stem, uint32_t suffix, struct buffer *name);

/* For these, `db` is the selected database, and no reply may be outstanding. False if the pipeline has failed. */

/* Call it for each row in order, before its transaction begins. It creates or reads the counter of the key's shard,
 * unless that has been done, and tells whether an earlier run has applied the row. */
MUST_USE bool checkpoint_take(struct checkpoint *c, uint32_t db, struct checkpoint_row row, bool *ret_is_applied);
/* Rule (5), after the last row. */
MUST_USE bool checkpoint_check_end(struct checkpoint *c);
/* Starts a transaction in each open shard. The caller then queues its commands, and calls checkpoint_commit. */
MUST_USE bool checkpoint_begin(struct checkpoint *c, uint32_t db);
void checkpoint_commit(struct checkpoint *c, uint32_t db, int64_t position);
/* Call it after reading the replies that say whether the caller's commands were queued. False also if the node has
 * discarded a transaction because of one of those; the pipeline has then not failed. */
MUST_USE bool checkpoint_read_commit(struct checkpoint *c, uint32_t db);
/* The result of the next command for this key, until the next transaction. */
const redisReply *checkpoint_next_result(struct checkpoint *c, struct bytes key);

/* Rule (4). False if the pipeline has failed. */
MUST_USE bool checkpoint_delete(struct checkpoint *c, uint32_t db);
void checkpoint_release(struct checkpoint *c);

#endif
