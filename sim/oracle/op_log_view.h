/* SPDX-License-Identifier: Apache-2.0 */
/* op_log_view: a node's entries, broken down by the incarnations that wrote them. Private to op_log.c and
 * op_log_reset.c. */
#ifndef QUIPU_SIM_ORACLE_OP_LOG_VIEW_H
#define QUIPU_SIM_ORACLE_OP_LOG_VIEW_H

#include "keyspace/keyspace.h"
#include "sim/oracle/op_log.h"

/* One incarnation in a replica's history. It wrote the seqs in (from, to]. */
struct incarnation_range {
    uint32_t incarnation;
    uint64_t from, to;
};

struct node_ops {
    struct sim *s;
    uint32_t node, own;
    struct incarnation_range *ranges;
    uint32_t *first; /* by replica: index of its first range */
    uint32_t ranges_cap, first_cap;
    struct held_ops *holding; /* to be filled; NULL when checking */
    bool is_whole;            /* every incarnation is known */
    bool is_cautious;         /* with `holding`; see collect_more in op_log.c */
};

bool op_log_is_enabled(const struct sim *s);
void node_ops_begin(struct node_ops *l, struct sim *s, uint32_t node);
void node_ops_end(struct node_ops *l);
void held_ops_raise(struct held_ops *h, uint32_t incarnation, uint32_t counter, struct held_seqs held);
/* The incarnation's latest operation on the counter up to that seq, or NULL. */
const struct logged_op *logged_op_at(const struct incarnation_ops *b, uint32_t counter, uint64_t seq);

/* The node's next entries also record what other nodes have cleared of its writes. */
void op_log_inherit_resets(struct sim *s, uint32_t node);
/* Attaches the pending resets to the operation that `entry` commits. */
const struct cleared *cleared_commit(struct pending_op *pending, uint32_t incarnation, const struct entry *entry);
void cleared_release(struct op_log *d);
/* Prints the incarnations that wrote the counter and what was cleared of each, to explain a failure. */
void cleared_explain(const struct op_log *d, uint32_t counter);
/* Counts cleared writes as held, since GC may have collected them. */
void cleared_hold(const struct op_log *d, struct held_ops *held);
/* Ends the run unless the counter equals the result of its operations and resets. */
void cleared_check(const struct node_ops *l, uint32_t counter, const struct visit *visit);

#endif
