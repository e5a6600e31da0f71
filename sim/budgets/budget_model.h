/* SPDX-License-Identifier: Apache-2.0 */
/* budget_model: the replies that docs/reference/budgets.md promises for steps that run one after another.
 *
 * It never forgets a request by time, so clients must send no step after the retention. After a deletion, they must not
 * go on with a request that names several budgets.
 *
 * At the end of a run, every node's list of budgets and their histories must be those of the model too. */
#ifndef QUIPU_SIM_BUDGETS_BUDGET_MODEL_H
#define QUIPU_SIM_BUDGETS_BUDGET_MODEL_H

#include "sim/budgets/usage_model.h"
#include "sim/report.h"

/* Starts as zeroes, except for the tally. */
struct budget_model {
    struct tally *tally; /* counts the cases that the steps have reached */
    struct model_budget {
        bool exists;
        decimal unmetered; /* `spent` less the meter: from deletions, and steps that gave the meter another amount */
        struct credit_model credit;
        struct plan_model plans;
        decimal imported; /* its balance */
        int64_t imported_ms, imported_end_ms;
    } budgets[MODEL_BUDGETS];
    struct usage_model usage;
    struct model_request *requests; /* by number */
    uint32_t requests_cap;
    uint32_t
        changed_budgets; /* a bit for each whose credit or plan the latest step has changed, other than by a hold */
};

/* Returns the reply, as budget_step_run does, or NULL if the reference allows several. */
char *budget_model_apply(struct budget_model *m, const struct budget_step_sent *step, int64_t now_ms);
/* Applies a step that has run on this node, and ends the run unless it had the expected reply. */
void budget_model_check(struct budget_model *m, struct sim *s, uint32_t node, const struct budget_step_sent *step,
                        int64_t now_ms, const char *reply);
/* A bit for each budget that the step would use now: those that it names, and the others of its open reservation. */
uint32_t budget_model_budgets_of(const struct budget_model *m, const struct budget_step_sent *step);
void budget_model_release(struct budget_model *m);

#endif
