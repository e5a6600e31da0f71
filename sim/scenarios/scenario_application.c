/* SPDX-License-Identifier: Apache-2.0 */
/* Application runs with one kind of workload each. */
#include "sim/scenarios/scenario_common.h"

#include "sim/application/application.h"
#include "sim/types/types.h"

void scenario_sliding_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SLIDING, tally);
}

void scenario_fixed_windows(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_FIXED, tally);
}

void scenario_gauges(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_GAUGE, tally);
}

void scenario_collector(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_COLLECTOR, tally);
}

void scenario_ids_with_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_IDS, tally);
}

void scenario_seeding(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SEEDING, tally);
}

void scenario_bans(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_BAN, tally);
}

void scenario_sequential_commands(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SEQUENTIAL, tally);
}

void scenario_typed_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, WORKLOADS_ALL | WORKLOADS_TYPED, tally);
}

void scenario_decimals_with_ids(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_IDS | WORKLOADS_TYPED, tally);
}

void scenario_types_in_outages(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_OUTAGES, tally);
}

void scenario_types_in_divergence(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_DIVERGENCE, tally);
}

void scenario_types_with_stores(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_WITH_STORES, tally);
}

void scenario_types_in_any_faults(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_ANY_KIND, tally);
}
