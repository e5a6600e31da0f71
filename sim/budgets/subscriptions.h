/* SPDX-License-Identifier: Apache-2.0 */
/* subscriptions: budgets follow a payment provider (provider.h) for over a year, with two Februaries. Its webhooks come
 * late, repeatedly and out of order, and their handler makes the calls of the budgets guide. The customers spend in
 * between, and check their budgets after every call (customer.h). With --trace, the lines with CALL show the calls. */
#ifndef QUIPU_SIM_BUDGETS_SUBSCRIPTIONS_H
#define QUIPU_SIM_BUDGETS_SUBSCRIPTIONS_H

#include "sim/report.h"

static inline bool subscriptions_have_seed(uint64_t seed)
{
    return seed % 16 == 12;
}

void scenario_subscriptions(uint64_t seed, struct tally *tally);
/* The same with failovers, during which both regions handle webhooks. */
void scenario_subscriptions_in_two_regions(uint64_t seed, struct tally *tally);
/* The same with a consumer of the ledger, whose rows must explain the customers' reads (sim/ledger/statement.h). */
void scenario_ledger_with_subscriptions(uint64_t seed, struct tally *tally);

#endif
