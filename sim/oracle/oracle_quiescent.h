/* SPDX-License-Identifier: Apache-2.0 */
/* The checks that apply to every run, even after corruption: the quiescent cluster, and lower bounds for reads. */
#ifndef QUIPU_SIM_ORACLE_ORACLE_QUIESCENT_H
#define QUIPU_SIM_ORACLE_ORACLE_QUIESCENT_H

#include "sim/oracle/oracle.h"
#include "sim/oracle/oracle_members.h"

/* oracle_quiescent.c */
bool oracle_is_quiescent(struct sim *s, char problem[PROBLEM_BYTES]);
/* The part of that which clients can see. */
bool oracle_values_agree(struct sim *s, char problem[PROBLEM_BYTES]);
/* An order-independent hash of names, values and entries. */
struct replicas;
struct entries_sum {
    const struct replicas *replicas;
    bool values_only;
    uint64_t sum;
};
void entries_sum_visit(void *context, const struct visit *visit);
/* That hash for the first participating node, which equals all the others. */
uint64_t oracle_entries_hash(struct sim *s);
uint64_t oracle_seqs_of(struct sim *s, uint32_t node); /* the sum of its version vector */
void oracle_check_quiescent(struct sim *s);            /* runs all checks of a quiescent cluster */

/* A node's earlier version of one incarnation. */
struct past_version {
    uint64_t incarnation_id, to;
};

/* oracle_lower_bound.c: the least that a read of a grow-only counter must return. A node that lost data may return less
 * than before until it has regained its earlier versions. After that, all its earlier replies bind again. */
void oracle_exiting(struct sim *s, uint32_t node);   /* call while the node still exists */
void oracle_lost_data(struct sim *s, uint32_t node); /* its next incarnation may know less */
void oracle_note_incomplete(struct sim *s, uint32_t node, const struct action *append);
int64_t oracle_lower_bound(struct sim *s, uint32_t node, uint32_t counter);

/* Whether the node may still show data that others have collected. */
bool oracle_catches_up(const struct sim *s, uint32_t node);

/* How many replica ids the run can have used so far. */
uint32_t oracle_ids_max(const struct sim *s);
void oracle_check_ids(struct sim *s, uint32_t node);

#endif
