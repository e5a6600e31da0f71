/* SPDX-License-Identifier: Apache-2.0 */
/* plan_state: the stored parts of a plan, and their text (docs/internals/BUDGETS.md). It uses no keys. Private to this
 * folder. A time is 0 if there is none. */
#ifndef QUIPU_COMMAND_BUDGET_PLAN_STATE_H
#define QUIPU_COMMAND_BUDGET_PLAN_STATE_H

#include "command/budget/credits.h"

#define PLAN_ORDER_CALLS_MAX 32u

enum plan_stage { PLAN_STEADY, PLAN_SCHEDULED, PLAN_SWITCHED };

/* See plan.h. */
struct plan {
    enum plan_stage stage, stored_stage;
    int64_t switch_ms;
    bool keeps_cycle;       /* the next allowance's start is not the time of the switch, but an earlier renewal */
    struct allowance other; /* the next or the previous one */
};

/* What has begun a period. See plan_change.h. */
enum period_cause {
    CAUSE_RENEWAL,   /* also a scheduled change or an import; the provider may start the period slightly later */
    CAUSE_CONFIRMED, /* the same, and a restart has reported the provider's start since */
    CAUSE_CALL,      /* a call that has named its start */
    CAUSES
};

struct period_start {
    int64_t ms;
    int64_t renewal_ms; /* the same, unless an import has given a later start */
    enum period_cause cause;
};

/* What orders a change among others. See plan_order.h. */
enum plan_ordering { ORDERED_BY_ARRIVAL, ORDERED_BY_START, ORDERED_BY_AS_OF, ORDERINGS };

/* Describes the latest change, and the period that was current after it. */
struct plan_stamp {
    bool exists; /* releases up to 0.9.0 store none */
    int64_t changed_ms;
    enum plan_ordering ordering;
    struct period_start start;
    decimal period_base;
    int64_t version; /* see plan_versions.h; 0: none */
};

/* How the plan of an open budget relates to its fields. */
enum plan_sync {
    PLAN_AS_STORED,
    PLAN_UNRESTORED, /* the credits do not follow the plan yet */
    PLAN_MERGED,     /* they do, and the next strict step has to store the plan */
};

/* The field `allowance`. */
struct plan_state {
    struct allowance allowance;
    struct plan plan;
    struct plan_stamp stamp;
};

/* The field `plan_order`. */
struct plan_order {
    bool exists;
    int64_t restart_ms;      /* the latest that has begun */
    int64_t next_restart_ms; /* one that is still ahead */
    int64_t as_of_ms;
    int64_t calls[PLAN_ORDER_CALLS_MAX]; /* the digests of the latest calls with that `as_of` */
    uint32_t calls_count;
};

/* As words.h. The text always gets a stamp. Decoding fails without an allowance, and leaves out other malformed
 * parts. */
void plan_state_encode(const struct plan_state *s, struct buffer *out);
bool plan_state_decode(struct bytes *text, struct plan_state *ret_state);

void plan_order_encode(const struct plan_order *o, struct buffer *out);
/* Zeroes if the text is malformed. */
struct plan_order plan_order_decode(struct bytes text);
bool plan_order_has_call(const struct plan_order *o, int64_t digest);
/* Counts the scheduled restart as begun if its time has come. */
void plan_order_advance(struct plan_order *o, int64_t now_ms);

static inline int64_t later_ms(int64_t a_ms, int64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

#endif
