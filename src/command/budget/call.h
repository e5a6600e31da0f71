/* SPDX-License-Identifier: Apache-2.0 */
/* budget call: one step on budgets, for any protocol (docs/internals/BUDGETS.md).
 *
 * The caller routes the request by its first name, fills it in, has it checked, admits it at its level, and runs it.
 *
 *  (1) A step that fails or is refused changes no balance, limit or meter, unless an allocation has failed.
 *  (2) One commit takes all writes of a step, except for a deletion with over a slice of holds or credits.
 *  (3) Under `strict`, a hold or a charge never exceeds what its budgets have available. */
#ifndef QUIPU_COMMAND_BUDGET_CALL_H
#define QUIPU_COMMAND_BUDGET_CALL_H

#include "command/budget/steps.h"
#include "command/limit.h"

#define BUDGET_RETENTION_MS_DEFAULT 86400000u
#define BUDGET_DETAIL_BYTES 512u

/* Forwarded results carry the position in this list. */
#define BUDGET_STATE_LIST(X)                                                                                           \
    X(HELD, "held")                                                                                                    \
    X(REFUSED, "refused")                                                                                              \
    X(LIMITED, "limited")                                                                                              \
    X(BUSY, "busy")                                                                                                    \
    X(EXPIRED, "expired")                                                                                              \
    X(RELEASED, "released")                                                                                            \
    X(SETTLED, "settled")                                                                                              \
    X(CHARGED, "charged")                                                                                              \
    X(CREDITED, "credited")                                                                                            \
    X(REFUNDED, "refunded")                                                                                            \
    X(REVOKED, "revoked")                                                                                              \
    X(DELETED, "deleted")                                                                                              \
    X(ABSENT, "absent")                                                                                                \
    X(CREATED, "created")                                                                                              \
    X(UPDATED, "updated")                                                                                              \
    X(UNCHANGED, "unchanged")                                                                                          \
    X(UNCREDITED, "uncredited")                                                                                        \
    X(SKIPPED, "skipped")

#define X(name, text) BUDGET_IS_##name,
enum budget_state { BUDGET_STATE_LIST(X) };
#undef X
const char *budget_state_name(enum budget_state state);

enum budget_refusal {
    REFUSAL_INVALID,
    REFUSAL_ID_REUSED,
    REFUSAL_CROSS_SLOT,
    REFUSAL_NO_ZONE,
    REFUSAL_DENIED,
    REFUSAL_WRONG_TYPE,
    REFUSAL_RANGE,
    REFUSAL_PRECONDITION,
    REFUSAL_LEDGER_FULL,
    REFUSAL_WRONG_REGION,
    REFUSAL_INCOMPLETE,  /* the budget is being imported, or is moving to this region */
    REFUSAL_UNCONFIRMED, /* it has failed here, but may have run on a peer */
};

struct named_budget {
    struct bytes name, cap;  /* cap.ptr is NULL if there is none */
    decimal cap_amount;      /* set by budget_call_check */
    decimal available;       /* a result of the steps with an id */
    struct bytes max_holds;  /* ptr is NULL if there is none */
    int64_t max_holds_count; /* set by budget_call_check */
    uint32_t open_holds;     /* a result, with BUDGET_IS_BUSY */
};

struct named_limit {
    struct bytes name;
    struct limit_arguments arguments;
};

struct named_meter {
    struct bytes name, text;
    decimal amount; /* set by budget_call_check */
};

/* Starts as zeroes. It may be moved, and its views are not used after the first budget_call_run. */
struct budget_call {
    /* The request. */
    const struct budget_step *step;
    enum consistency level;
    struct bytes arguments[ARGUMENT_COUNT]; /* ptr is NULL for one that is missing */
    struct named_budget budgets[BUDGETS_MAX];
    struct named_limit limits[LIMITS_MAX];
    struct named_meter meters[STEP_METERS_MAX];
    uint32_t count, limits_count, meters_count;
    bool fails_if_present, fails_if_absent; /* the preconditions of `set` and `delete` */
    bool reports_replay;                    /* the client is told is_replayed */
    struct forward_origin origin;           /* of a forwarded step that needs forward_log.h; otherwise zeroes */
    struct step_marks *marks;               /* NULL unless a peer has forwarded the step (marks.h) */

    /* Set by budget_call_check. */
    decimal amount; /* or the allowance, or `below` */
    int64_t ttl_ms, limit;
    int64_t end_ms;           /* `expires_at`; 0 without one */
    struct limit_batch batch; /* it gets results, unless a budget refuses the step */

    /* The result. */
    enum budget_state state;
    bool is_replayed;    /* the step, or the plan with this `as_of`, had already taken effect */
    bool is_outdated;    /* the plan was ignored, because the budget has had a later one */
    uint32_t refused_by; /* the index of the budget, with BUDGET_IS_REFUSED or BUDGET_IS_BUSY */
    /* The names of a reservation's budgets that the call has left out, as strings. They follow the first `count`
     * budgets, and one of them may refuse a raise. */
    struct buffer others;
    struct buffer rows; /* for budget_row_next */
    uint32_t rows_count;
    struct buffer cursor;        /* of the next page; empty after the last */
    enum budget_refusal refusal; /* these two explain ERR_INVALID */
    char detail[BUDGET_DETAIL_BYTES];
    char home[REGION_BYTES]; /* with REFUSAL_WRONG_REGION */
    uint32_t moved;          /* by a take-over */
    int64_t checkpoint;      /* its argument, or else its result; 0: there is none */

    struct survey *survey; /* private to survey.c */
};

/* Whether the user's prefixes cover the keys of this budget. */
bool budget_is_permitted(const struct command_context *c, struct bytes name);
/* ERR_INVALID, ERR_DENIED. */
MUST_USE enum err budget_call_check(const struct command_context *c, struct budget_call *call);
/* ERR_LOCKED: the client waits for a peer or another command's keys; dispatch the request again when it wakes.
 * ERR_PARTIAL: call it again after command_admit_slice. It may have left jobs, which it runs itself.
 * ERR_INVALID, and the errors of the keyspace. */
MUST_USE enum err budget_call_run(struct command_context *c, struct budget_call *call);
/* For a checked call at `strict` that budget_step_may_forward, if command_may_forward_ahead. ERR_NOMEM. */
MUST_USE enum err budget_call_forward_ahead(struct command_context *c, struct budget_call *call);
void budget_call_release(struct budget_call *call);
void budget_call_free(void *call); /* for one that was moved to the heap between slices */
/* The work of a step_runner (node/forward_gate.h). The service has no wait queue and no key locks. */
bool budget_transfer_run(const struct service *service, struct bytes step, struct step_marks *marks,
                         struct buffer *result);

#define BUDGET_ROW_FIELDS_MIN 5u /* of a budget */
#define BUDGET_ROW_FIELDS_MAX 24u

/* A budget, or an item of its history. That of a budget starts with its name, spent, held, available and cap. */
struct budget_row {
    uint32_t count;
    struct {
        const char *name;
        struct bytes value;
    } fields[BUDGET_ROW_FIELDS_MAX];
};
/* Reads call->rows. False after the last. */
bool budget_row_next(struct reader *rows, struct budget_row *ret_row);
/* Whether bytes from a peer are one row of a budget. */
bool budget_row_is_valid(struct bytes row);

#endif
