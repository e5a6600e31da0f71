/* SPDX-License-Identifier: Apache-2.0 */
/* timeline: the operations on one value, and what a client can know about their order. A run has rounds, and all nodes
 * agree at the end of each. */
#ifndef QUIPU_SIM_TYPES_TIMELINE_H
#define QUIPU_SIM_TYPES_TIMELINE_H

#include "sim/application/typed.h"

#define ROUNDS_MAX 4u
#define TIMELINE_STEPS_MAX 48u

/* One bit for each step. */
typedef uint64_t step_set;

/* What the operator of the cluster knows. */
struct conditions {
    struct client *client;
    uint32_t round;
    bool is_diverged;           /* a disk or the membership has changed, and nodes have not agreed since */
    bool has_diverged;          /* the same at any time of the run */
    bool may_lose_writes;       /* any, from now on */
    uint64_t isolated_since_ms; /* 0: no node is known to be isolated */
    uint32_t isolated_node;
    bool had_absence[ROUNDS_MAX]; /* GC may have run without some node */
};

enum step_kind {
    STEP_INCREMENT,
    STEP_ASSIGN,
    STEP_INSERT, /* SADD, PFADD */
    STEP_DELETE, /* the last writer wins */
    STEP_REMOVE, /* a concurrent write wins */
};

struct step {
    enum step_kind kind;
    struct request request;
    uint32_t round;
    bool is_doubtful;          /* it may have had no effect, or may have been lost with a disk */
    bool is_diverged;          /* the conditions when it was sent */
    step_set seen, maybe_seen; /* by its node */
    int64_t quanta;            /* 0: it wrote no number */
    uint64_t checksum;         /* of the assigned bytes; 0 for a score */
    struct element_range elements;
};

struct timeline {
    struct step steps[TIMELINE_STEPS_MAX];
    uint32_t count;
};

static inline step_set step_bit(uint32_t step)
{
    return (step_set)1 << step;
}

static inline bool step_is_certain(const struct step *step)
{
    return step->request.outcome == OUTCOME_ACKNOWLEDGED && !step->is_doubtful;
}

/* Appends a step that was sent just now, and works out what its node had seen. */
struct step *timeline_append(struct timeline *t, const struct conditions *c, enum step_kind kind,
                             const struct request *request);
step_set timeline_select(const struct timeline *t, enum step_kind kind);
/* Returns whether some are still pending. */
bool timeline_update_outcomes(struct timeline *t, const struct client *c);
/* The node's disk may no longer have what it accepted in this round. */
void timeline_doubt(struct timeline *t, const struct conditions *c, uint32_t node);
void timeline_print(const struct timeline *t, const struct conditions *c); /* on standard error */

#endif
