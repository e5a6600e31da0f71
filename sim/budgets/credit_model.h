/* SPDX-License-Identifier: Apache-2.0 */
/* credit_model: "Which credit pays" of docs/reference/budgets.md, for the simulator and the unit test of credits.h.
 * Each cost is paid at once, and each period begins and ends, also one without a step. All periods of a plan are
 * equally long. */
#ifndef QUIPU_SIM_BUDGETS_CREDIT_MODEL_H
#define QUIPU_SIM_BUDGETS_CREDIT_MODEL_H

#include "crdt/decimal.h"

#define MODEL_GRANTS_MAX 64u
#define MODEL_PERIODS_MAX 100u

/* The current period's allowance, or a top-up with a TTL. */
struct model_grant {
    int64_t end_ms;
    decimal amount, paid;
    bool is_allowance;
};

struct model_plan {
    decimal amount;
    int64_t start_ms, period_ms; /* period_ms 0: there is no allowance */
};

struct model_period {
    int64_t start_ms, end_ms; /* start_ms 0: the plan has yet to start */
    decimal allowance, spent;
};

/* Starts as zeroes. */
struct credit_model {
    int64_t now_ms;
    struct model_grant grants[MODEL_GRANTS_MAX]; /* in the order in which they pay */
    uint32_t count;
    decimal purchased, paid_recently, paid_earlier; /* what it has paid beyond its amount is the debt */
    struct model_plan plan;
    struct model_period period, past[MODEL_PERIODS_MAX]; /* a ring of those that had spending */
    uint32_t past_count;
    decimal granted, spent, lapsed; /* since the beginning */
};

/* Call it before each of the others. Time does not go back. */
void credit_model_advance(struct credit_model *m, int64_t now_ms);
void credit_model_pay(struct credit_model *m, decimal cost);
void credit_model_refund(struct credit_model *m, decimal amount);
/* A top-up without a TTL, or a change of the cap. It may be negative. */
void credit_model_purchase(struct credit_model *m, decimal amount);
void credit_model_grant(struct credit_model *m, decimal amount, int64_t end_ms);
void credit_model_set_plan(struct credit_model *m, struct model_plan plan);

/* The credit that is left. Requires that credit is conserved: granted = spent + left + lapsed. */
decimal credit_model_left(const struct credit_model *m);
/* What is left of the allowance, or of the top-ups with a TTL. ret_end_ms, unless NULL, gets the first end of those
 * that have any left, or 0. */
decimal credit_model_grants_left(const struct credit_model *m, bool of_allowance, int64_t *ret_end_ms);

#endif
