/* SPDX-License-Identifier: Apache-2.0 */
/* balance: one budget's credit, as its keys store it. Private to this folder.
 *
 * available = cap + top-ups + refunds - cost - held. An allowance and top-ups with a TTL add to that (terms.h).
 *
 * - NAME:spent is a counter with the sum of the costs.
 * - NAME:entries is a sorted set with a member "AMOUNT REQUEST" for each hold, refund and top-up without a TTL. The
 *   score of a hold is its end. The others are the *credits*, whose score is infinite. A refund starts with "+".
 * - NAME:sums is a hash with the cached sums of those entries, the cap, the id of each credit, and the *terms*.
 *
 * The terms are the credit that ends, in *grants*, and which credit has paid for which part of the cost. credits.h has
 * the rules of that division. If a grant ends under an open hold, its credit is *carried* for that hold (carried.h).
 *
 * An open balance has these invariants:
 *
 *  (1) `held` is the sum of the holds that have not expired. Opening a balance reads only as many holds as have
 *      expired since the last write, or as are still open if those are fewer. It reads all if a stored sum is
 *      outdated.
 *  (2) terms.credits has assigned all of `cost - refunds` to some credit. It has no grant that has ended, unless the
 *      node lacks the allowance's time zone. A step that changes the holds or the cost must call balance_divide.
 *  (3) The holds that terms.credits has counted add up to `held`, and the credit carried for them is at most that.
 *  (4) `cost` has each request once, also while a duplicate waits for its correction.
 *  (5) Spending under the cap is a loan, which the next top-up repays first. Only what was owed when the first
 *      allowance was set is forgiven.
 *
 * Below `strict`, or in two regions, nodes can run steps at once and then merge their keys. The following rules keep
 * the balance right.
 *
 *  (6) A hold or credit is one member of NAME:entries, so adding or ending it twice changes nothing.
 *  (7) A cost is an increment of NAME:spent with the request's id, so a second copy is a replay or is corrected.
 *  (8) The cached sum of the holds stores the number of entries and the field `version`, and is used only while
 *      both match. A step that may outdate the cache increments that field. Increments add up in a merge, but only one
 *      cache survives it, so concurrent steps invalidate the cache.
 *  (9) Credits are never removed, and their cached sum stores how many it covers. So it is rebuilt only if their
 *      number differs: after concurrent credits. Concurrent revocations of a top-up count for at most its amount.
 * (10) A node that is out of memory refuses new holds, and exceeds its limits to end those that were granted. */
#ifndef QUIPU_COMMAND_BUDGET_BALANCE_H
#define QUIPU_COMMAND_BUDGET_BALANCE_H

#include "command/budget/terms.h"

struct balance {
    struct budget_run *run;
    struct bytes name;
    decimal cost, topups, refunds, cap, held;
    struct terms terms;
    bool exists;       /* NAME:sums is that of a budget */
    bool has_new_plan; /* the step has set or scheduled an allowance */

    /* Private to balance.c. */
    uint32_t credits_count, holds_count, ended_count; /* of the entries; those that have ended are among the holds */
    decimal holds_sum;                                /* of all holds, if has_holds_sum */
    decimal cap_paid;                                 /* what the cap had paid at the latest top-up or refund */
    decimal cap_forgiven;                             /* rule (5) */
    bool has_stored_forgiven, has_new_cap_paid, has_new_deduction;
    int64_t summed_ms;
    bool has_holds_sum, is_cache_current;
    bool has_new_entries, has_new_credit_sums, has_new_cap;
};

/* Changes no amount. Call balance_close also after an error. */
void balance_open(struct balance *b, struct budget_run *r, struct bytes name);
/* If the step has had an effect, this stores the cap, the sums and the credits, and removes holds that have ended. */
void balance_close(struct balance *b);

/* Call it once after a step has ended its hold and added its cost, so that the credit of that hold pays. */
void balance_divide(struct balance *b);

/* On a budget with terms, a lower cap does not take back what the stored one has paid. */
decimal balance_available(const struct balance *b, decimal cap);
/* What the ledger calls the balance: the credit that is left, without the holds and the cap. */
decimal balance_credit(const struct balance *b);
/* Also true for a budget on which release 0.6.0 has stored only costs or top-ups. */
bool balance_has_contents(const struct balance *b);
void balance_set_cap(struct balance *b, decimal cap);
/* The top-ups without a TTL, and the cap. */
decimal balance_lasting_credit(const struct balance *b);
/* What is left of the top-ups without a TTL. */
decimal balance_purchased(const struct balance *b);
/* The part of the cap's use that is forgiven, by rule (5). */
decimal balance_forgiven_use(const struct balance *b);
/* False if no built-in call has added a positive top-up. */
bool balance_spent_since_topup(const struct balance *b, decimal *ret_spent);
/* What a revocation or a negative top-up can take of those: also what they have repaid of the cap's use. */
decimal balance_revocable(const struct balance *b);
/* What the top-ups without a TTL have paid, and what they and the cap have paid together. */
decimal balance_paid_by_topups(const struct balance *b);
decimal balance_paid_without_debt(const struct balance *b);

/* `request` is the name of the request's key. */
struct hold {
    struct bytes request;
    decimal amount;
};
uint32_t balance_open_holds(const struct balance *b);
bool balance_is_held(struct balance *b, struct hold hold);
/* Adds the hold, or extends it. */
void balance_hold(struct balance *b, struct hold hold, int64_t end_ms);
/* Replaces the hold by one with this amount, which may exist already. If it is open, the amount must be higher. */
void balance_replace_hold(struct balance *b, struct hold hold, decimal amount);
void balance_end_hold(struct balance *b, struct hold hold);

/* Fails if the node has no room for the id of another cost. */
void balance_require_id(struct balance *b, struct bytes request);
/* For a request that has no record of a cost. It exceeds the limits on memory. Returns false if it has used a derived
 * id. */
bool balance_add_cost(struct balance *b, const struct step_ids *ids, decimal cost);

/* Whether the budget has this credit already. Fails if its id was used for another. */
bool balance_has_credit(struct balance *b, const struct credit *credit);
void balance_add_credit(struct balance *b, const struct credit *credit);
/* Without opening the balance. */
bool balance_knows_credit(struct budget_run *r, struct bytes name, const char *kind, struct bytes request);
/* False if there is no such credit. Its end_ms only tells whether it has one. */
bool balance_find_credit(struct balance *b, const char *kind, struct bytes request, struct credit *ret_credit);
/* Lowers what counts as paid by the cap, and as forgiven, to at most this. */
void balance_limit_cap_use(struct balance *b, decimal limit);
/* Call it before an allowance is set. */
void balance_prepare_allowance(struct balance *b);
/* Makes the budget exist, even if it has nothing. */
void balance_create(struct balance *b);
/* See credits_add_imported_cost. */
void balance_add_imported_cost(struct balance *b, decimal cost);

/* Parses a member of NAME:entries. If it is a hold, the kind means nothing. */
bool entry_parse(struct bytes member, struct credit *ret_credit);
/* The same for a credit that the history lacks, such as one of release 0.6.0 or holds.lua. False for any other. */
bool balance_parse_undated(struct balance *b, struct bytes member, struct credit *ret_credit);

#endif
