/* SPDX-License-Identifier: Apache-2.0 */
/* Application runs with one kind of workload each. */
#include "sim/scenarios/stories.h"

#include "sim/application/application.h"
#include "sim/types/types.h"

void story_sliding_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SLIDING, tally);
}

void story_fixed_windows(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_FIXED, tally);
}

void story_gauges(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_GAUGE, tally);
}

void story_collector(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_COLLECTOR, tally);
}

void story_ids_with_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_IDS, tally);
}

void story_seeding(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SEEDING, tally);
}

void story_bans(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_BAN, tally);
}

void story_sequential_commands(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_SEQUENTIAL, tally);
}

void story_typed_ttls(uint64_t seed, struct tally *tally)
{
    application_run(seed, WORKLOADS_ALL | WORKLOADS_TYPED, tally);
}

void story_decimals_with_ids(uint64_t seed, struct tally *tally)
{
    application_run(seed, 1u << WORKLOAD_IDS | WORKLOADS_TYPED, tally);
}

void story_types_in_outages(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_OUTAGES, tally);
}

void story_types_in_divergence(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_DIVERGENCE, tally);
}

void story_types_with_stores(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_WITH_STORES, tally);
}

void story_types_in_any_faults(uint64_t seed, struct tally *tally)
{
    types_run(seed, ROUNDS_OF_ANY_KIND, tally);
}
