/* SPDX-License-Identifier: Apache-2.0 */
/* ledger: one budget's balance, as its keys store it. It shares them with packaging/scripts/holds.lua, and follows the
 * rules in that script's header. Private to this folder.
 *
 *  (1) `held` is the sum of the holds that have not expired. Opening a ledger reads only as many holds as have
 *      expired since the last write, or as are still open if those are fewer. It reads all if a stored sum is
 *      outdated.
 *  (2) terms.credits has divided all of `cost - refunds`, and has no grant that has ended, unless the node lacks
 *      the zone. After a change of the holds or the cost, that takes ledger_divide.
 *  (3) The holds that terms.credits has counted add up to `held`, and the credit carried for them is not more.
 *  (4) `cost` has each request once, also while a duplicate waits for its correction.
 *  (5) A top-up pays for what the cap has paid, except for what it had paid when the first allowance was set. */
#ifndef QUIPU_COMMAND_BUDGET_LEDGER_H
#define QUIPU_COMMAND_BUDGET_LEDGER_H

#include "command/budget/terms.h"

struct ledger {
    struct budget_run *run;
    struct bytes name;
    decimal cost, topups, refunds, cap, held;
    struct terms terms;
    bool exists; /* NAME:sums is that of a budget */

    /* Private to ledger.c. */
    uint32_t credits_count, holds_count, ended_count; /* of the entries; those that have ended are among the holds */
    decimal holds_sum;                                /* of all holds, if has_holds_sum */
    decimal cap_paid;                                 /* what the cap had paid at the latest top-up or refund */
    decimal cap_forgiven;                             /* rule (5) */
    bool has_stored_forgiven, has_new_cap_paid;
    int64_t summed_ms;
    bool has_holds_sum, is_cache_current;
    bool has_new_entries, has_new_credit_sums, has_new_cap;
};

/* Changes no balance. Call ledger_close also after an error. */
void ledger_open(struct ledger *l, struct budget_run *r, struct bytes name);
/* If the step has had an effect, this stores the cap, the sums and the credits, and removes holds that have ended. */
void ledger_close(struct ledger *l);

/* Call it once after a step has ended its hold and added its cost, so that the credit of that hold pays. */
void ledger_divide(struct ledger *l);

/* On a budget with terms, a lower cap does not take back what the stored one has paid. */
decimal ledger_available(const struct ledger *l, decimal cap);
void ledger_set_cap(struct ledger *l, decimal cap);
/* What is left of the top-ups without a TTL. */
decimal ledger_purchased(const struct ledger *l);
/* False if no built-in call has added a positive top-up. */
bool ledger_spent_since_topup(const struct ledger *l, decimal *ret_spent);
/* By the top-ups without a TTL and the cap together. What exceeds them is a debt. */
decimal ledger_paid_by_lasting_credit(const struct ledger *l);
/* As a revocation and the first allowance count it: top-ups pay before the cap, but only for the costs that follow
 * them. */
decimal ledger_paid_by_cap(const struct ledger *l);

/* `request` is the name of the request's key. */
struct hold {
    struct bytes request;
    decimal amount;
};
uint32_t ledger_open_holds(const struct ledger *l);
bool ledger_is_held(struct ledger *l, struct hold hold);
/* Adds the hold, or extends it. */
void ledger_hold(struct ledger *l, struct hold hold, int64_t end_ms);
void ledger_end_hold(struct ledger *l, struct hold hold);

/* Fails if the node has no room for the id of another cost. */
void ledger_require_id(struct ledger *l, struct bytes request);
/* For a request that has no record of a cost. It exceeds the limits on memory. Returns false if it has used a derived
 * id. */
bool ledger_add_cost(struct ledger *l, const struct step_ids *ids, decimal cost);

/* Whether the budget has this credit already. Fails if its id was used for another. */
bool ledger_has_credit(struct ledger *l, const struct credit *credit);
void ledger_add_credit(struct ledger *l, const struct credit *credit);
/* Without opening the ledger. */
bool ledger_knows_credit(struct budget_run *r, struct bytes name, const char *kind, struct bytes request);
/* False if there is no such credit. Its end_ms only tells whether it has one. */
bool ledger_find_credit(struct ledger *l, const char *kind, struct bytes request, struct credit *ret_credit);
/* Call it before an allowance is set. */
void ledger_prepare_allowance(struct ledger *l);
/* Makes the budget exist, even if it has nothing. */
void ledger_create(struct ledger *l);
/* See credits_add_imported_cost. */
void ledger_add_imported_cost(struct ledger *l, decimal cost);

/* Parses a member of NAME:entries. If it is a hold, the kind means nothing. */
bool entry_parse(struct bytes member, struct credit *ret_credit);

#endif
