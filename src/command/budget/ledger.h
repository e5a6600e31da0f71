/* SPDX-License-Identifier: Apache-2.0 */
/* ledger: one budget's balance, as its keys store it. It shares them with packaging/scripts/holds.lua, and follows the
 * rules in that script's header. Private to this folder.
 *
 *  (1) `held` is the sum of the holds that have not expired. Opening a ledger reads only as many holds as have
 *      expired since the last write, or as are still open if those are fewer.
 *  (2) `credits` has divided all of `cost - refunds`, and has no grant that has ended.
 *  (3) Only a strict step stores `credits`, because a merge would keep only one of two concurrent versions. */
#ifndef QUIPU_COMMAND_BUDGET_LEDGER_H
#define QUIPU_COMMAND_BUDGET_LEDGER_H

#include "command/budget/credits.h"
#include "command/budget/run.h"

/* Past periods are in the history at their end minus this, so that they come below all credits. */
#define PERIOD_SCORE_OFFSET 1e15

struct ledger {
    struct budget_run *run;
    struct bytes name;
    decimal cost, topups, refunds, cap, held;
    struct credits credits;
    bool exists;    /* NAME:sums is that of a budget */
    bool has_terms; /* it has had an allowance or an expiring top-up */

    /* Private to ledger.c. */
    struct key_room room;
    uint32_t credits_count, holds_count, ended_count; /* of the entries; those that have ended are among the holds */
    decimal holds_sum;                                /* of all holds, if has_holds_sum */
    int64_t summed_ms;
    bool has_holds_sum, is_cache_current;
    bool has_new_entries, has_new_credit_sums, has_new_terms;
    struct past_period past;
};

/* Changes no balance. Call ledger_close also after an error. */
void ledger_open(struct ledger *l, struct budget_run *r, struct bytes name);
/* In a run that writes, this stores the changes and removes holds that have ended. */
void ledger_close(struct ledger *l);

decimal ledger_available(const struct ledger *l, decimal cap);
void ledger_set_cap(struct ledger *l, decimal cap);

/* `request` is the name of the request's key. */
struct hold {
    struct bytes request;
    decimal amount;
};
bool ledger_is_held(struct ledger *l, struct hold hold);
/* Adds the hold, or extends it. */
void ledger_hold(struct ledger *l, struct hold hold, int64_t end_ms);
void ledger_end_hold(struct ledger *l, struct hold hold);

/* Fails if the node has no room for the id of another cost. */
void ledger_require_id(struct ledger *l, struct bytes request);
/* For a request that has no record of a cost. It exceeds the limits on memory. */
void ledger_add_cost(struct ledger *l, struct bytes request, decimal cost);

struct credit {
    const char *kind; /* "topup" or "refund" */
    struct bytes request;
    decimal amount;
    int64_t end_ms; /* 0: it does not expire */
};
/* Whether the budget has this credit already. Fails if its id was used for another. */
bool ledger_has_credit(struct ledger *l, const struct credit *credit);
void ledger_add_credit(struct ledger *l, const struct credit *credit);
void ledger_set_allowance(struct ledger *l, const struct allowance *a);

/* The client's id in the name of a request's key. */
struct bytes request_key_id(struct bytes request);
/* The member of the history for a credit. */
void history_name_credit(struct buffer *out, const struct credit *credit);
/* Parses a member of NAME:entries. If it is a hold, the kind means nothing. */
bool entry_parse(struct bytes member, struct credit *ret_credit);

#endif
