/* SPDX-License-Identifier: Apache-2.0 */
/* credit_model: one budget's credit and holds as docs/reference/budgets.md describes them, for the simulator and the
 * unit test of credits.h. Each cost is paid at once, each hold expires at its time, and each period begins and ends,
 * also one without a step. All periods of a plan are equally long. The model asserts these rules:
 *
 *  (1) Credit is conserved: granted = spent + left + lapsed.
 *  (2) Credit that was granted lasts until its end. Scheduling a plan, passing a lower cap, revoking another top-up and
 *      the end of a hold take none of it.
 *  (3) A cost within its hold never makes a debt: it does not lower the available amount, and no end of credit,
 *      revocation or change of plan turns that amount negative.
 *  (4) A step is admitted exactly if a read with its cap shows enough.
 *  (5) A refund that gives purchased credit back the money of a revoked top-up lapses.
 *  (6) A negative top-up takes back purchased credit, and only the rest is paid like a cost. So it leaves the allowance
 *      alone while any purchase is left, and never changes what the first plan has forgiven.
 *  (7) What is left of the single top-ups without a TTL adds up to the purchased credit.
 *  (8) The increase of a hold is like a new hold: it cannot use credit that has ended before it. */
#ifndef QUIPU_SIM_BUDGETS_CREDIT_MODEL_H
#define QUIPU_SIM_BUDGETS_CREDIT_MODEL_H

#include "crdt/decimal.h"

#define MODEL_GRANTS_MAX 64u
#define MODEL_PERIODS_MAX 100u
#define MODEL_CARRIES_MAX 256u
#define MODEL_HOLDS_MAX 4096u
#define MODEL_RAISES_MAX 1024u
#define MODEL_PURCHASES_MAX 1024u
#define MODEL_EVERYTHING DECIMAL_MAX /* as the amount of a revocation */
#define MODEL_IMPORT UINT32_MAX      /* as the id of a purchase or grant */
#define MODEL_ALLOWANCE 0u           /* as the id of a grant */

/* The current period's allowance, or a top-up with a TTL. */
struct model_grant {
    int64_t end_ms;
    decimal amount, paid;
    uint32_t id;
};

/* A positive top-up without a TTL. */
struct model_purchase {
    uint32_t id;
    decimal amount; /* less what was revoked */
};

/* Also the increase of a hold, which has that hold's id. */
struct model_hold {
    uint32_t id, serial; /* serial: counts the holds in the order in which they began */
    int64_t end_ms;
    decimal amount;
};

/* Credit that has ended, and that the holds up to a serial number keep. */
struct model_carry {
    decimal amount;
    uint32_t serial_max;
    bool is_in_allowance; /* the allowance was lowered in the current period */
};

struct model_plan {
    decimal amount;
    int64_t start_ms, period_ms; /* period_ms 0: there is no such plan */
    int64_t switch_ms;           /* when a scheduled plan takes effect; later than start_ms if it has kept the cycle */
    bool has_dated_start;        /* the start is stored in RFC 3339, not as a number */
};

struct model_period {
    int64_t start_ms, end_ms; /* start_ms 0: the plan has yet to start */
    decimal allowance, spent;
};

struct model_cap {
    bool is_given;
    decimal amount; /* 0 if it is not given */
};

/* What each kind of credit that ends has paid since the beginning, less what refunds have given back to it. */
struct model_payments {
    decimal allowance, expiring, carried;
};

/* Starts as zeroes. */
struct credit_model {
    int64_t now_ms;
    struct model_grant grants[MODEL_GRANTS_MAX];          /* in the order in which they pay */
    struct model_carry carries[MODEL_CARRIES_MAX];        /* the oldest first */
    struct model_hold holds[MODEL_HOLDS_MAX];             /* the open ones, the oldest first */
    struct model_hold raises[MODEL_RAISES_MAX];           /* of the open holds, whose amounts include them */
    struct model_purchase purchases[MODEL_PURCHASES_MAX]; /* in the order of their steps */
    uint32_t count, purchases_count, carries_count, holds_count, raises_count, serial;
    decimal purchased, cap;                   /* the lasting credit */
    decimal paid_recently, paid_earlier;      /* by lasting credit; what exceeds it is the debt */
    decimal cap_paid;                         /* at the latest top-up, refund or revocation */
    decimal cap_forgiven;                     /* what the cap had paid when the first plan was set */
    decimal revoked_paid, paid_at_revocation; /* by revoked purchases, and by all lasting credit */
    decimal spent_at_topup;
    bool has_had_grant, has_had_topup;
    int64_t switched_ms;                                 /* when the current plan took effect, if it was scheduled */
    bool is_cut;                                         /* the next plan ends the current period early */
    struct model_plan plan, next_plan, former_plan;      /* the last one, if switched_ms is set */
    struct model_period period, past[MODEL_PERIODS_MAX]; /* a ring of those that had spending */
    uint32_t past_count;
    decimal granted, spent, lapsed; /* since the beginning */
    struct model_payments payments;
    struct model_events {
        uint32_t carried_costs, crowded_carries, lowerings, plan_starts, cancellations, kept_caps;
        uint32_t restarts, kept_cycles, repaid_caps, lapsed_refunds, directed_refunds;
        uint32_t carried_raises, shortened_grants, deductions;
    } events; /* how often the rare cases have occurred */
};

/* Call it before each of the others. Time does not go back. */
void credit_model_advance(struct credit_model *m, int64_t now_ms);

/* What a reservation or a charge of this amount may use. */
decimal credit_model_offer(const struct credit_model *m, decimal amount, struct model_cap cap);
/* Call it before the hold or the cost of a step for which the offer is enough. */
void credit_model_admit(struct credit_model *m, decimal amount, struct model_cap cap);
/* For a resent reservation whose hold is open. */
void credit_model_resend_cap(struct credit_model *m, decimal cap);
/* Adds the hold, or extends it. */
void credit_model_hold(struct credit_model *m, uint32_t id, decimal amount, int64_t end_ms);
/* For an open hold, if the offer is enough for the increase. */
void credit_model_raise(struct credit_model *m, uint32_t id, decimal amount);
/* Ends the hold with this id, if it is open, and pays the cost. A release has a cost of 0. */
void credit_model_settle(struct credit_model *m, uint32_t id, decimal cost);
/* Returns what has lapsed by rule (5). */
decimal credit_model_refund(struct credit_model *m, decimal amount, bool is_to_topups);
/* For a new budget whose plan has begun. */
void credit_model_import_cost(struct credit_model *m, decimal cost);

/* A top-up without a TTL. It may be negative. */
void credit_model_purchase(struct credit_model *m, uint32_t id, decimal amount);
/* If the end has passed, it grants nothing. */
void credit_model_grant(struct credit_model *m, uint32_t id, decimal amount, int64_t end_ms);
/* Returns what it has taken of the top-up, including what the holds keep. */
decimal credit_model_revoke(struct credit_model *m, uint32_t id, decimal amount);
/* plan_model.h decides which of these a call needs. Both replace the scheduled plan. */
void credit_model_schedule_plan(struct credit_model *m, struct model_plan next);
void credit_model_replace_plan(struct credit_model *m, struct model_plan plan, struct model_plan next,
                               bool begins_period);

/* NULL unless it is open. */
const struct model_hold *credit_model_find_hold(const struct credit_model *m, uint32_t id);
decimal credit_model_held(const struct credit_model *m);
decimal credit_model_carried(const struct credit_model *m);
/* What is left of the top-ups without a TTL. */
decimal credit_model_purchased(const struct credit_model *m);
/* What the first plan has forgiven of the cap's use. */
decimal credit_model_forgiven(const struct credit_model *m);
/* What is left of one top-up, with or without a TTL. */
decimal credit_model_topup_left(const struct credit_model *m, uint32_t id);
/* The credit without holds and caps. What a cap has paid counts against it, unless that is forgiven. */
decimal credit_model_balance(const struct credit_model *m);
/* As a read shows it, without a cap and with one. */
decimal credit_model_available(const struct credit_model *m);
decimal credit_model_available_with(const struct credit_model *m, decimal cap);
/* What is left of the allowance, or of the top-ups with a TTL. ret_end_ms, unless NULL, gets the first end of those
 * that have any left, or 0. */
decimal credit_model_grants_left(const struct credit_model *m, bool of_allowance, int64_t *ret_end_ms);

#endif
