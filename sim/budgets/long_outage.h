/* SPDX-License-Identifier: Apache-2.0 */
/* long_outage: a paid API keeps running while a member is down for weeks. No step is refused, memory levels off, and
 * the totals are exact after the member returns. The seed chooses the member, the regions and a survivor's restart. */
#ifndef QUIPU_SIM_BUDGETS_LONG_OUTAGE_H
#define QUIPU_SIM_BUDGETS_LONG_OUTAGE_H

#include "sim/report.h"

static inline bool long_outage_has_seed(uint64_t seed)
{
    return seed % 64 == 21;
}

void scenario_long_outage(uint64_t seed, struct tally *tally);
/* The same with a consumer of the ledger. Its rows are the costs, and are freed while the member is down. */
void scenario_ledger_in_long_outage(uint64_t seed, struct tally *tally);
/* Other clients record events with ids, until the buckets that those keep would fill the memory. */
void scenario_long_outage_with_events(uint64_t seed, struct tally *tally);
void scenario_events_after_removal(uint64_t seed, struct tally *tally);

#endif
