/* SPDX-License-Identifier: Apache-2.0 */
/* budget_step: a step as a simulated client sends it, and its reply as text. It runs through command/budget/call.h. */
#ifndef QUIPU_SIM_BUDGETS_BUDGET_STEP_H
#define QUIPU_SIM_BUDGETS_BUDGET_STEP_H

#include "command/budget/call.h"
#include "sim/budgets/credit_model.h"
#include "sim/oracle/registry.h"

#define MODEL_BUDGETS 3u /* they are numbered from 0; minority.h has the others */
#define BUDGET_NAME_FORMAT STRICT_KEY_PREFIX "b%u"
#define REQUEST_ID_FORMAT "r%u"

struct budget_step_sent {
    enum budget_action action;
    enum consistency level;
    uint32_t request;                       /* the number in its id; 0: the step has none */
    uint32_t budgets[MODEL_BUDGETS], count; /* that it names */
    decimal amount;
    decimal cap;            /* of each budget; 0: it passes none */
    int64_t ttl_ms;         /* 0: none */
    struct model_plan plan; /* of `set`: an hour, a day or a week */
    uint32_t page_rows;     /* of `list` and `history` */
};

/* Runs an admitted step, with all its pages. Returns the reply, for free(), or NULL if the node refuses writes.
 *
 * A reply is an error's code; a state and the available amounts; or sorted lines of "field=value". */
char *budget_step_run(struct command_context *c, const struct budget_step_sent *step);

/* These build a reply. The last one releases the buffer. */
void reply_add_amount(struct buffer *reply, const char *field, decimal amount);
void reply_add_time(struct buffer *reply, const char *field, int64_t ms); /* nothing for 0 */
char *reply_finish(struct buffer *reply);

const char *plan_period_name(const struct model_plan *plan);

#endif
