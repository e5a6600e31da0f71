/* SPDX-License-Identifier: Apache-2.0 */
/* The oracle's parts that hold in every run, also after damage: the cluster at rest, and what reads show at least. */
#ifndef QUIPU_SIM_ORACLE_REST_H
#define QUIPU_SIM_ORACLE_REST_H

#include "sim/oracle/oracle.h"
#include "sim/oracle/oracle_members.h"

/* oracle_rest.c: the cluster at rest */
bool oracle_is_at_rest(struct sim *s, char problem[PROBLEM_BYTES]);
/* A sum over names, values and entries, in any order. */
struct replicas;
struct entries_sum {
    const struct replicas *replicas;
    bool values_only;
    uint64_t sum;
};
void entries_sum_visit(void *context, const struct visit *visit);
/* Of the first node's, which are all others' too; a number. */
uint64_t oracle_entries_of_all(struct sim *s);
uint64_t oracle_seqs_of(struct sim *s, uint32_t node); /* that the node knows, of all replicas */
void oracle_check_rest(struct sim *s);                 /* everything there is to check, once it is */

/* What the boot with that nonce wrote, up to a seq. */
struct had {
    uint64_t nonce, to;
};

/* oracle_floor.c: what a grow-only counter has to show at least. A node that lost something may show less than
 * before until it has heard again of all that it knew; from then on nothing of what it ever showed may be missing. */
void oracle_ends(struct sim *s, uint32_t node); /* the node is still there */
void oracle_lost(struct sim *s, uint32_t node); /* its next life may know less */
void oracle_note_hollow(struct sim *s, uint32_t node, const struct action *append);
int64_t oracle_floor(struct sim *s, uint32_t node, uint32_t counter);

/* It may show what others have let go of. */
bool oracle_catches_up(const struct sim *s, uint32_t node);

/* How many replica ids the run can have used so far. */
uint32_t oracle_ids_max(const struct sim *s);

#endif
