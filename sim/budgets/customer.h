/* SPDX-License-Identifier: Apache-2.0 */
/* customer: what a subscriber expects of a budget. It knows the provider's side, and sees only replies and reads.
 *
 * The budget is *informed* while the webhooks that have been handled imply the subscription's current state. Renewals
 * and scheduled changes therefore need no webhook of their own.
 *
 *  (1) An informed budget has the provider's plan, scheduled change and end of the period.
 *  (2) It has at least the period's allowance, less what any allowance has paid since the period's start. A
 *      period that starts within minutes of a renewal, whose webhook is still to come, may count as that renewal.
 *      So it may after a start whose webhook came early and without as_of, which looks like a scheduled change.
 *  (3) From the time it is first informed in a period, it pays at most that period's allowance.
 *  (4) Purchased credit pays only what the allowance cannot, and the oldest purchase pays first. A chargeback takes
 *      what is left of its purchase, and no refund restores what that has paid. A partial one takes at most its
 *      amount.
 *  (5) A negative top-up takes back purchased credit, the lasting one first, before the allowance pays anything.
 *  (6) Nothing else changes purchased credit. In particular, it never pays for a cap that was used before the plan. */
#ifndef QUIPU_SIM_BUDGETS_CUSTOMER_H
#define QUIPU_SIM_BUDGETS_CUSTOMER_H

#include "sim/budgets/provider.h"
#include "sim/budgets/retrying_client.h"

#define PURCHASES_MAX 64u

/* Starts as zeroes, except for the first two fields. */
struct customer {
    uint32_t budget;
    struct provider provider;
    uint32_t newest_begun, newest_handled; /* the events whose first call, and whose last, has been acknowledged */
    uint32_t newest_confirmed; /* the same, if the call showed the budget that the event's period has begun */
    int64_t spent;

    struct paid_period {
        int64_t start_ms;
        uint32_t first_event;
        bool was_informed;
        int64_t paid, paid_since_informed; /* by allowances, less refunds */
    } period;

    struct purchase {
        uint32_t id;
        int64_t amount; /* less its chargebacks */
    } purchases[PURCHASES_MAX];
    uint32_t purchases_count;
    int64_t purchased;                              /* what is left of them */
    int64_t expiring;                               /* what is left of the purchases that end after the run */
    int64_t paid_by_revoked, paid_since_chargeback; /* the first ignores refunds */
};

/* Call after each event at the provider. */
void customer_note_event(struct customer *c);
/* Call for each acknowledged `set` of an event's handler. */
void customer_note_set(struct customer *c, const struct subscription_event *event, bool is_last, int64_t sent_ms);
/* These two ignore a repetition. */
void customer_note_purchase(struct customer *c, uint32_t id, int64_t amount);
void customer_note_chargeback(struct customer *c, uint32_t id, bool is_absent);
/* Call it once for each. */
void customer_note_partial_chargeback(struct customer *c, uint32_t id, int64_t amount);

/* Rules (4) to (6), which need no provider. */
void customer_check_purchases(const struct customer *c, const struct budget_reading *reading);
/* The provider must have caught up with the time of the last reading. That before the step must have been checked. */
void customer_check(struct customer *c, const struct budget_reading *reading);
void customer_note_charge(struct customer *c, int64_t amount, bool is_refused, const struct budget_reading *before,
                          const struct budget_reading *after);
void customer_note_correction(struct customer *c, int64_t amount, const struct budget_reading *before,
                              const struct budget_reading *after);
void customer_note_refund(struct customer *c, int64_t amount, bool is_to_topups, const struct budget_reading *before,
                          const struct budget_reading *after);

#endif
