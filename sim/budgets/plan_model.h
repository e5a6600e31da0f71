/* SPDX-License-Identifier: Apache-2.0 */
/* plan_model: what `set` and `import` do to a credit_model, as docs/reference/budgets.md describes it. Clients must not
 * send an `as_of` that is ahead of the node's clock. */
#ifndef QUIPU_SIM_BUDGETS_PLAN_MODEL_H
#define QUIPU_SIM_BUDGETS_PLAN_MODEL_H

#include "sim/budgets/credit_model.h"

#define MODEL_CALLS_MAX 32u

enum model_start { MODEL_START_PLAIN, MODEL_START_RESTART, MODEL_START_AT_RENEWAL };

struct model_plan_call {
    struct model_plan plan; /* its start_ms is 0 with MODEL_START_AT_RENEWAL */
    enum model_start start;
    int64_t as_of_ms; /* 0: none */
};

/* What a budget remembers of earlier calls. Starts as zeroes. */
struct plan_model {
    int64_t restart_ms, next_restart_ms, as_of_ms;
    struct model_plan_call calls[MODEL_CALLS_MAX]; /* those with that as_of */
    uint32_t calls_count;
    struct model_start_record {
        int64_t period_ms;  /* the start of the period that this describes */
        int64_t renewal_ms; /* later than that, if an import has moved the start */
        enum { BEGUN_BY_RENEWAL, BEGUN_AND_CONFIRMED, BEGUN_BY_CALL } cause;
    } start;
};

enum plan_outcome { PLAN_UNCHANGED, PLAN_CHANGED, PLAN_REPLAYED, PLAN_OUTDATED, PLAN_SKIPPED };

enum plan_outcome plan_model_set(struct plan_model *p, struct credit_model *m, struct model_plan_call call);
/* For an import. It leaves a scheduled change alone. */
enum plan_outcome plan_model_update(struct plan_model *p, struct credit_model *m, struct model_plan_call call,
                                    bool is_dry_run);

#endif
