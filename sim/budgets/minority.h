/* SPDX-License-Identifier: Apache-2.0 */
/* minority: requests that are reserved under `strict`, and settled at any level on any nodes, such as one without a
 * majority. Their steps are in no order, so only the final sums are checked.
 *
 * Each request names two budgets and a meter, and its cost is an octal digit of its own in all three. */
#ifndef QUIPU_SIM_BUDGETS_MINORITY_H
#define QUIPU_SIM_BUDGETS_MINORITY_H

#include "sim/budgets/budget_step.h"
#include "sim/ledger/consumer.h"

#define MINORITY_REQUESTS_MAX 480u

/* Starts as zeroes. */
struct minority {
    struct minority_request {
        uint64_t began_ms;    /* simulated time */
        uint32_t settlements; /* that were sent */
        bool is_acknowledged;
        bool has_lower_level; /* one of those was below `strict` */
    } requests[MINORITY_REQUESTS_MAX];
    uint32_t count;
};

static inline bool minority_has_step(const struct budget_step_sent *step)
{
    return step->budgets[0] >= MODEL_BUDGETS;
}

/* False if there is no such step to send. `is_cut_off`: the client's node has just failed a strict step. */
bool minority_draw(struct minority *m, struct sim *s, bool is_cut_off, struct budget_step_sent *ret_step);
/* For how long the step's request has existed. */
uint64_t minority_age_ms(const struct minority *m, const struct sim *s, const struct budget_step_sent *step);
void minority_acknowledge(struct minority *m, const struct budget_step_sent *step);
/* Requires that each cost soon counts at most once on every node, and an acknowledged one exactly once. All nodes are
 * connected, and none has lost a write. */
void minority_check(const struct minority *m, struct sim *s);
/* After that, and once the consumer has concluded: a cost has at most one row, and exactly one if it counts and all its
 * settlements were strict. The rows add up to what each budget has spent. */
void minority_check_rows(const struct minority *m, const struct consumer *consumer);

#endif
