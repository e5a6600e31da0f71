/* SPDX-License-Identifier: Apache-2.0 */
/* steps: the operations on budgets and their arguments. QUIPU.BUDGET, /v1/budgets and `quipu budget` parse their input
 * by this table. */
#ifndef QUIPU_COMMAND_BUDGET_STEPS_H
#define QUIPU_COMMAND_BUDGET_STEPS_H

#include "base/bytes.h"

#define BUDGETS_MAX 16u /* in one step */
#define STEP_METERS_MAX 16u

/* The names are fields and parameters in HTTP, and options in RESP. Positional arguments come in this order. */
#define BUDGET_ARGUMENT_LIST(X)                                                                                        \
    X(ID, "id")                                                                                                        \
    X(AMOUNT, "amount")                                                                                                \
    X(TTL, "ttl_ms")                                                                                                   \
    X(EXPIRES_AT, "expires_at")                                                                                        \
    X(REVOKE_ID, "revoke_id")                                                                                          \
    X(ALLOWANCE, "allowance")                                                                                          \
    X(PERIOD, "period")                                                                                                \
    X(ZONE, "tz")                                                                                                      \
    X(START, "start")                                                                                                  \
    X(RESTART, "restart")                                                                                              \
    X(AS_OF, "as_of")                                                                                                  \
    X(FROM, "from")                                                                                                    \
    X(TO, "to")                                                                                                        \
    X(PERIOD_SPENT, "period_spent")                                                                                    \
    X(BALANCE, "balance")                                                                                              \
    X(EXPIRING, "expiring")                                                                                            \
    X(UPDATE, "update")                                                                                                \
    X(DRY_RUN, "dry_run")                                                                                              \
    X(FORCE, "force")                                                                                                  \
    X(CHECKPOINT, "checkpoint")                                                                                        \
    X(BELOW, "below")                                                                                                  \
    X(MATCH, "match")                                                                                                  \
    X(PREFIX, "prefix")                                                                                                \
    X(LIMIT, "limit")                                                                                                  \
    X(CURSOR, "cursor")

#define X(name, text) ARGUMENT_##name,
enum budget_argument { BUDGET_ARGUMENT_LIST(X) ARGUMENT_COUNT };
#undef X
#define ARGUMENT_BIT(name) (1u << ARGUMENT_##name)
extern const char *const budget_argument_names[ARGUMENT_COUNT];

/* A flag is a boolean in HTTP, and has no value in RESP. It is true if the call has the argument, with any text. */
static inline bool budget_argument_is_flag(enum budget_argument argument)
{
    return argument == ARGUMENT_RESTART || argument == ARGUMENT_UPDATE || argument == ARGUMENT_DRY_RUN ||
           argument == ARGUMENT_FORCE;
}

enum budget_action {
    BUDGET_RESERVE,
    BUDGET_RENEW,
    BUDGET_RELEASE,
    BUDGET_SETTLE,
    BUDGET_CHARGE,
    BUDGET_TOPUP,
    BUDGET_REFUND,
    BUDGET_REVOKE,
    BUDGET_GET,
    BUDGET_SET,
    BUDGET_DELETE,
    BUDGET_LIST,
    BUDGET_HISTORY,
    BUDGET_IMPORT,
    BUDGET_TAKE_OVER,
    BUDGET_ACTIONS
};

struct budget_step {
    const char *name;
    enum { NAMES_NONE, NAMES_ONE, NAMES_SEVERAL } names; /* of budgets */
    enum { RESULT_STATE, RESULT_ROW, RESULT_PAGE } result;
    uint32_t required, optional; /* ARGUMENT_BITs */
    bool has_caps;               /* each budget may have a cap */
    bool has_max_holds;          /* likewise */
    bool has_limits, has_meters;
    bool writes;
};
extern const struct budget_step budget_steps[BUDGET_ACTIONS];

/* Case-insensitive. NULL for an unknown name. */
const struct budget_step *budget_step_find(struct bytes name);

static inline enum budget_action budget_action_of(const struct budget_step *step)
{
    return (enum budget_action)(step - budget_steps);
}

static inline bool budget_step_takes(const struct budget_step *step, enum budget_argument argument)
{
    return (step->required | step->optional) >> argument & 1;
}

/* Such a step takes effect once, however often it runs. */
static inline bool budget_step_has_id(const struct budget_step *step)
{
    return budget_step_takes(step, ARGUMENT_ID);
}

/* Whether a peer may run it (command/forward.h), which requires that it is safe to run again. */
static inline bool budget_step_may_forward(const struct budget_step *step)
{
    return budget_step_has_id(step) || budget_action_of(step) == BUDGET_GET;
}

/* Whether RIGHT_SPEND is enough for the step's writes. */
static inline bool budget_step_only_spends(const struct budget_step *step)
{
    const enum budget_action action = budget_action_of(step);
    return action == BUDGET_RESERVE || action == BUDGET_RENEW || action == BUDGET_RELEASE || action == BUDGET_SETTLE ||
           action == BUDGET_CHARGE;
}

/* Whether the step continues a reservation. It may then name only the first budget. */
static inline bool budget_step_follows_hold(const struct budget_step *step)
{
    const enum budget_action action = budget_action_of(step);
    return action == BUDGET_RENEW || action == BUDGET_RELEASE || action == BUDGET_SETTLE;
}

#endif
