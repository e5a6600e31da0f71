/* SPDX-License-Identifier: Apache-2.0 */
/* provider: one subscription at a payment provider, and its events. It bills in UTC, and its times are whole seconds.
 *
 * It draws only histories that a budget can follow from webhooks in any order:
 *
 *  (1) An event that shows a change at the period's end is the last of its second.
 *  (2) Without as_of, events are some time apart, a plan changes only with a new period, and a change at the period's
 *      end is final.
 *
 * It may start each period a little after the previous one has ended. The customer's new allowance counts from that
 * end, and nothing changes in between. */
#ifndef QUIPU_SIM_BUDGETS_PROVIDER_H
#define QUIPU_SIM_BUDGETS_PROVIDER_H

#include "sim/sim.h"

#define PROVIDER_LEAD_S_MAX 20u /* how far its clock may be ahead of the nodes' */
#define PROVIDER_LAG_MS_MAX INT64_C(300000)

enum billing_interval { BILLED_WEEKLY, BILLED_MONTHLY, BILLED_YEARLY, BILLING_INTERVALS };
extern const char *const billing_interval_names[BILLING_INTERVALS];

struct price_plan {
    int64_t allowance; /* 0: cancelled */
    enum billing_interval interval;
};

/* The whole subscription, as it is after the event. */
struct subscription_event {
    uint32_t number; /* from 1 */
    int64_t at_ms;
    struct price_plan plan, next_plan;
    bool has_next_plan;       /* from end_ms on */
    int64_t start_ms, end_ms; /* of the current period */
    int64_t next_start_ms;    /* as announced with the next plan */
    bool is_ambiguous;        /* only the order of arrival shows that it follows the previous event */
};

/* Starts as zeroes, except for the first four fields. */
struct provider {
    struct sim *sim;
    bool has_as_of;     /* the handler passes on the times of events */
    int64_t lag_ms;     /* from a period's end to the start of the next */
    bool announces_lag; /* with a change at the end of a regular period */
    struct subscription_event latest;
    uint32_t renewal_event; /* the latest, or 0 */
    int64_t renewed_ms;     /* the end of the period before that event */
    uint32_t latest_news;   /* the last event that does not follow from the one before it */
    int64_t anchor_ms;      /* the start of the billing cycle */
    int periods;            /* that have begun since then */
    bool is_trial;
    bool is_end_implied; /* the plan and its start show when the period ends */
};

/* A random number of whole seconds, in ms. */
int64_t provider_draw_ms(struct sim *s, uint64_t max_ms);
/* When the customer next tries to change the subscription. */
int64_t provider_draw_change_ms(const struct provider *p, int64_t now_ms);
/* These two return whether there is a new event. Call the first until it fails, before the second. */
bool provider_renew(struct provider *p, int64_t now_ms);
bool provider_change(struct provider *p, int64_t now_ms);
/* Whether a budget may take a period with this start for the latest renewal, if the events after `handled` are new to
 * it. */
bool provider_may_pass_for_renewal(const struct provider *p, int64_t start_ms, uint32_t handled);
/* How much of the lags so far a budget may not know of. */
int64_t provider_unknown_lag_ms(const struct provider *p, bool knows_period);
/* Whether the period starts early, because its month lacks the day of the billing cycle. */
bool provider_is_in_short_month(const struct provider *p);

#endif
