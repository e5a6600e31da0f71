/* SPDX-License-Identifier: Apache-2.0 */
/* history: keeps each replica's incarnation history (crdt/incarnations.h) up to date: which incarnation wrote which
 * entries, and the votes that finalize them (finalize.h). A vote takes effect once on disk. Private to src/node. */
#ifndef QUIPU_NODE_REPLICATION_HISTORY_H
#define QUIPU_NODE_REPLICATION_HISTORY_H

#include "crdt/incarnations.h"
#include "node/staging.h"

/* Per replica: a vote that is not on disk yet. */
struct pending_vote {
    uint64_t voted, finalized;
    uint64_t append; /* that holds it; 0: none does yet */
};

/* Records which incarnation wrote the block's entries above `noted`. ERR_NOMEM. */
MUST_USE enum err history_note_block(struct node *n, const struct incoming *item, uint64_t noted);
/* Adds the running incarnation to this node's history. */
void history_start(struct node *n);
/* The running incarnation continues under a new replica ID. */
void history_restart(struct node *n);
/* Finalizes the incarnations that begin below `finalized`, and frees their before-images. */
void history_finalize(struct node *n, uint32_t replica, uint64_t finalized);
/* After a change, evaluates the baselines of all counters again, in slices; at most once a second. */
void history_step(struct node *n);
/* Changes with each such evaluation. */
uint64_t history_version(const struct node *n);
/* Whether an evaluation is due, or will be after this node's pending vote. */
bool history_is_changing(const struct node *n);

void history_vote(struct node *n, uint32_t replica, uint64_t voted, uint64_t finalized);
/* Encodes the votes that are in no append yet, as part of this one. */
void history_write_votes(struct node *n, uint64_t append, struct buffer *out);
void history_synced(struct node *n, uint64_t append);
/* A shallow copy of this node's history that includes its pending vote. */
struct incarnation_history history_own_with_vote(const struct node *n);
/* Whether the running incarnation wrote entries before its vote was on disk. */
bool history_wrote_before_vote(const struct node *n);

#endif
