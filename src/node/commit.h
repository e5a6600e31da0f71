/* SPDX-License-Identifier: Apache-2.0 */
/* commit: the appends in flight, from the dirty counters to the disk. Private to src/node. */
#ifndef QUIPU_NODE_COMMIT_H
#define QUIPU_NODE_COMMIT_H

#include "keyspace/replica.h"
#include "node/records.h"
#include "node/staging.h"

/* A commit starts another block at this size, because journal records have a size limit and commits do not. An append
 * never ends with a block of this size: the next block or the own history follows. */
#define COMMIT_BLOCK_BYTES_MAX (32u << 20)

/* An append in flight. */
struct commit {
    uint64_t number;
    struct batch batch;
    uint64_t seq_from, seq_to;     /* own entries (from, to] */
    uint64_t seq_shown;            /* the last own seq that its replies may show: seq_to, or that of a proposal */
    struct shared *frame;          /* their FRAME_BLOCK; NULL if there are none, or several blocks */
    struct record_list blocks;     /* if there are several */
    struct incoming_list incoming; /* until it is written */
    bool is_chosen;                /* its own entries are a proposal that a majority has on disk */
    bool may_defer_sync;           /* it holds only those and what peers have sent, and nothing waits for it */
};

enum commit_demand {
    COMMIT_IF_NEEDED,
    COMMIT_NOW,    /* even with nothing to write */
    COMMIT_PAUSED, /* even with something to write */
};

/* Starts the next commit, which the caller passes to commit_emit. NULL if nothing is pending or it has to wait. */
struct commit *commit_prepare(struct node *n, enum commit_demand demand);
void commit_emit(struct node *n, struct commit *c);
/* Marks the next commit up to `append` as written and returns its peer blocks. NULL if there is no such commit. */
struct incoming_list *commit_next_written(struct node *n, uint64_t append);
/* Publishes the commits that are written, without waiting for their sync. */
void commit_publish_written(struct node *n);
/* Whether the next append begins without waiting for the previous sync. It applies to one append. */
void commit_hurry(struct node *n, bool is_hurried);
bool commit_is_hurried(const struct node *n);
/* Publishes and removes the next commit up to `append`, if there is one. */
bool commit_next_synced(struct node *n, uint64_t append);

/* A proposal is a commit that takes effect only if the region accepts it (strict/turns.h, keyspace/proposal.h). No
 * append begins between these two calls. The second starts an append, which the caller passes to commit_emit, but takes
 * the dirty counters out of it, and adds their blocks to `writes` (strict/writes.h). NULL: it has to wait. */
void commit_begin_proposal(struct node *n);
struct commit *commit_prepare_proposal(struct node *n, struct buffer *writes);
/* The next append holds the proposal, as an ordinary commit. */
void commit_confirm_proposal(struct node *n);
/* Undoes its writes. The node has to change its replica ID next. */
MUST_USE enum err commit_abort_proposal(struct node *n);
/* Once it is published, or the ID has changed, or nothing was written. */
MUST_USE enum err commit_end_proposal(struct node *n);

void commit_update_write_refusal(struct node *n);
void commit_hold_reassignment(struct node *n, uint32_t replica, uint64_t divergence, uint64_t incarnation_id);
bool commit_holds_reassignment(const struct node *n); /* whose record is not in an append yet */
void commit_set_journal_full(struct node *n, bool full);
/* The size of the peer blocks that are not written yet. */
uint64_t commit_unwritten_bytes(const struct node *n);

#endif
