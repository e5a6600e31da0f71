/* SPDX-License-Identifier: Apache-2.0 */
/* budget_step: a step as a simulated client sends it, and its reply as text. It runs through command/budget/call.h. */
#ifndef QUIPU_SIM_BUDGETS_BUDGET_STEP_H
#define QUIPU_SIM_BUDGETS_BUDGET_STEP_H

#include "command/budget/call.h"
#include "command/limit.h"
#include "node/meters.h"
#include "sim/budgets/plan_model.h"
#include "sim/oracle/registry.h"
#include "sim/world/session.h"

#define MODEL_BUDGETS 3u /* they are numbered from 0; minority.h has the others */
#define BUDGET_NAME_FORMAT STRICT_KEY_PREFIX "b%u"
#define METER_NAME_FORMAT STRICT_KEY_PREFIX "meter%u"
#define REQUEST_ID_FORMAT "r%u"
#define REVOKE_ID_FORMAT "v%u"
#define REVOKE_IDS 3u /* for each top-up, numbered from 1 */
#define REPLAYED_WORD "replayed "
#define LEDGER_FULL_WORD "ledger_full "
#define WRONG_REGION_WORD "WRONGREGION "
#define STEP_LIMITS 2u
#define REQUESTS_PER_LIMIT 16u /* with consecutive numbers */

/* The first has a window that passes during a run. */
extern const struct limit_request step_limits[STEP_LIMITS];

/* An invalid limit or meter, which follows the valid ones. */
enum step_flaw { FLAW_NONE, FLAW_TYPE, FLAW_ARGUMENT, FLAW_OWN_KEY, FLAW_KINDS };

struct budget_step_sent {
    enum budget_action action;
    enum consistency level;
    uint32_t request;                       /* the number in its id; 0: the step has none */
    uint32_t budgets[MODEL_BUDGETS], count; /* that it names */
    decimal amount;
    bool has_amount;          /* of `renew` and `revoke` */
    uint32_t revoke_id;       /* 0: none */
    int64_t expires_ms;       /* of a top-up, in place of its ttl_ms, or of the balance of `import`; 0: none */
    struct model_cap cap;     /* of each budget */
    uint32_t max_holds;       /* of each budget; 0: none */
    int64_t ttl_ms;           /* 0: none */
    struct model_plan plan;   /* of `set`: an hour, a day or a week */
    enum model_start start;   /* likewise */
    int64_t as_of_ms;         /* 0: none */
    bool is_to_topups;        /* of `refund` */
    bool has_bound;           /* of `list`: `amount` is its `below` */
    bool updates, is_dry_run; /* of `import`, which also has a plan. `amount` is its balance */
    decimal period_spent;     /* likewise */
    bool is_recalled;         /* its own copy has written its record, so it is no replay */
    bool meets_full_ledger;   /* its node refuses new charges and holds */
    uint32_t page_rows;       /* of `list` and `history` */

    uint32_t limits_count; /* of step_limits */
    int64_t limit_costs[STEP_LIMITS];
    uint32_t meters_count; /* each of that many `budgets` has a meter; it may exceed `count` */
    decimal metered;       /* the amount for each */
    bool reverses_meters, may_forward;
    enum step_flaw limit_flaw, meter_flaw; /* at most one of them */
    bool is_followed, precedes_only_steps; /* as in struct request_profile */
    bool omits_replay; /* its reply need not say that it is a replay, as in a pipeline of the Redis protocol */
    bool reads_usage;  /* the reply goes on with the request's limits and all meters, as they are after the step */
};

static inline uint32_t step_limit_key(const struct budget_step_sent *step, uint32_t limit)
{
    return step->request / REQUESTS_PER_LIMIT * STEP_LIMITS + limit;
}

/* The budget whose meter has this position in the step. */
static inline uint32_t step_meter(const struct budget_step_sent *step, uint32_t position)
{
    return step->budgets[step->reverses_meters ? step->meters_count - 1 - position : position];
}

static inline bool step_may_forward(const struct budget_step_sent *step)
{
    return step->may_forward && budget_step_may_forward(&budget_steps[step->action]);
}

/* A bit for each budget that the step names. */
static inline uint32_t step_named_budgets(const struct budget_step_sent *step)
{
    uint32_t budgets = 0;
    for (uint32_t i = 0; i < step->count; i++) budgets |= 1u << step->budgets[i];
    return budgets;
}

/* Opens the session if necessary, with the settings that steps need. */
void budget_session_open(struct sim_session *session, struct sim *s, uint32_t node);
/* Does that too, and asks for the step's admission. */
void budget_step_send(struct sim_session *session, struct sim *s, uint32_t node, const struct budget_step_sent *step);

enum step_outcome { STEP_REPLIED, STEP_REFUSED, STEP_UNCONFIRMED, STEP_BLOCKED };

/* Runs an admitted step with all its pages, forwards it, or takes its runner's result (command/forward.h).
 *
 * The reply is for free(). It is an error's code; a state and the available amounts; or sorted lines of "field=value".
 * It has the usage only if the step has run here. */
enum step_outcome budget_step_dispatch(struct command_context *c, const struct budget_step_sent *step,
                                       char **ret_reply);
/* The same for a step that is not forwarded. Returns the reply, or NULL if the node refuses writes. */
char *budget_step_run(struct command_context *c, const struct budget_step_sent *step);
/* Forwards the step as a follower, if command_may_forward_ahead. False: it is invalid. */
bool budget_step_forward_ahead(struct command_context *c, const struct budget_step_sent *step);
/* Runs the step's forwarded copy, as a step_runner does. Returns the reply, or NULL if it has had no effect. */
char *budget_step_run_copy(struct command_context *c, const struct budget_step_sent *step, struct bytes copy,
                           struct step_marks *marks, struct buffer *result);

/* All that the budget's meter has recorded on this node. */
decimal budget_meter_total(struct sim *s, uint32_t node, uint32_t budget);
/* The same, with the checks of a complete answer. */
struct usage budget_meter_verify(struct sim *s, uint32_t node, uint32_t budget);

/* These build a reply. The last one releases the buffer. */
void reply_add_amount(struct buffer *reply, const char *field, decimal amount);
void reply_add_time(struct buffer *reply, const char *field, int64_t ms); /* nothing for 0 */
char *reply_finish(struct buffer *reply);

const char *plan_period_name(const struct model_plan *plan);

#endif
