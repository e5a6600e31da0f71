/* SPDX-License-Identifier: Apache-2.0 */
/* plan_change: when a new allowance takes effect, and whether it begins a period. Private to this folder.
 *
 *  (1) It is scheduled if its start is ahead and the current allowance has started. Otherwise it applies at once.
 *  (2) A restart, a start with `as_of`, or a change at the renewal keeps the stored start if that cycle has a period
 *      that begins then. A restart that undoes a scheduled change of the period may return to the former cycle.
 *  (3) A new restart begins a period, unless the current one began no earlier. All its spending then belongs to the
 *      new allowance.
 *  (4) Any other change begins a period only if it moves the coming renewal a little, and into the past.
 *  (5) A provider may start its period up to 5 minutes after a renewal, a scheduled change or an imported start. Such a
 *      restart continues the period, and the cycle moves to its start, so that the differences do not add up. Once a
 *      restart has confirmed the period, one with another allowance or period is a new purchase.
 *  (6) A restart that is scheduled for up to 5 minutes after a renewal takes the place of that renewal. */
#ifndef QUIPU_COMMAND_BUDGET_PLAN_CHANGE_H
#define QUIPU_COMMAND_BUDGET_PLAN_CHANGE_H

#include "command/budget/balance.h"

enum start_kind {
    START_PLAIN,
    START_RESTART,
    START_AT_RENEWAL, /* the allowance has no start yet */
};

struct plan_change {
    /* The request. plan_change_resolve may replace the allowance's start and zone. */
    struct allowance allowance;
    enum start_kind start_kind;
    bool has_zone;    /* the client has named one */
    int64_t as_of_ms; /* 0: there is none */
    bool is_import;

    /* The caller sets these before resolving a restart. */
    struct period_start period; /* the current one's; plan_change_apply updates it */
    int64_t latest_restart_ms;  /* that has begun; 0: there is none */

    /* Set by plan_change_resolve. */
    int64_t start_ms; /* when it takes effect */
    int64_t now_ms;   /* the run's time, or the start if the provider has seen that pass */
    bool is_scheduled, keeps_cycle;
    struct time_zone zone;
    struct buffer zone_file;

    /* The caller decides these. */
    bool is_new_restart;
    bool keeps_scheduled; /* a change that is scheduled stays, unless this one is scheduled itself */
};

/* Whether it is a plain repetition of the latest change. That needs no zone, unlike resolving it. */
bool plan_change_is_latest(const struct terms *t, const struct plan_change *c);
/* Writes nothing. False if the run has failed. Call plan_change_release in any case. */
bool plan_change_resolve(struct terms *t, struct plan_change *c);
void plan_change_release(struct plan_change *c);

bool plan_change_begins_period(const struct terms *t, const struct plan_change *c);
bool plan_change_has_effect(const struct terms *t, const struct plan_change *c);
/* Makes and logs the change, if it has an effect. The caller stores the plan. */
void plan_change_apply(struct balance *b, struct plan_change *c);

#endif
