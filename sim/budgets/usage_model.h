/* SPDX-License-Identifier: Apache-2.0 */
/* usage_model: the rate limits and meters that steps on budgets name. A limit is an exact log, since each allows at
 * most 10 and gets few requests (docs/reference/limits.md). */
#ifndef QUIPU_SIM_BUDGETS_USAGE_MODEL_H
#define QUIPU_SIM_BUDGETS_USAGE_MODEL_H

#include "sim/budgets/budget_step.h"

/* Starts as zeroes. */
struct usage_model {
    struct model_meter {
        decimal total, in_minute;
        int64_t minute; /* of the latest event */
    } meters[MODEL_BUDGETS];
    struct model_use *uses; /* of all limits, the oldest first */
    uint32_t uses_count, uses_cap;
};

/* How long the step must wait until all its limits allow it; 0 if they do now. */
int64_t usage_model_wait_ms(const struct usage_model *m, const struct budget_step_sent *step, int64_t now_ms);
/* Counts the step in its limits and meters. Only a request that was reserved can give a cost back. */
void usage_model_count(struct usage_model *m, const struct budget_step_sent *step, bool was_reserved, int64_t now_ms);
/* Adds what budget_step_run reads after a step. */
void usage_model_report(const struct usage_model *m, const struct budget_step_sent *step, int64_t now_ms,
                        struct buffer *reply);
void usage_model_release(struct usage_model *m);

#endif
