/* SPDX-License-Identifier: Apache-2.0 */
/* budget_model: the replies that docs/reference/budgets.md promises for steps that run one after another.
 *
 * It never forgets a request by time, so clients must send no step after the retention. After a deletion, they must not
 * go on with a request that names several budgets. */
#ifndef QUIPU_SIM_BUDGETS_BUDGET_MODEL_H
#define QUIPU_SIM_BUDGETS_BUDGET_MODEL_H

#include "sim/budgets/budget_step.h"

/* Starts as zeroes. */
struct budget_model {
    struct model_budget {
        bool exists;
        decimal cap;
        struct credit_model credit;
    } budgets[MODEL_BUDGETS];
    struct model_request *requests; /* by number */
    uint32_t requests_cap;
};

/* Returns the reply, as budget_step_run does, or NULL if the reference allows several. */
char *budget_model_apply(struct budget_model *m, const struct budget_step_sent *step, int64_t now_ms);
void budget_model_release(struct budget_model *m);

#endif
