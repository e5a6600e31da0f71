/* SPDX-License-Identifier: Apache-2.0 */
/* events: scenarios in which work takes simulated time (sim_options.has_costs), and a cluster does bulk work beside its
 * clients. Those use the level `exact` if the seed is even, and otherwise `strict`. */
#ifndef QUIPU_SIM_BULK_EVENTS_H
#define QUIPU_SIM_BULK_EVENTS_H

#include "sim/report.h"

void scenario_mass_expiry(uint64_t seed, struct tally *tally);
void scenario_large_flush(uint64_t seed, struct tally *tally);
void scenario_large_import(uint64_t seed, struct tally *tally);
void scenario_return_with_backlog(uint64_t seed, struct tally *tally);
void scenario_join_with_many_keys(uint64_t seed, struct tally *tally);
void scenario_flush_in_another_region(uint64_t seed, struct tally *tally);
void scenario_stall_during_catch_up(uint64_t seed, struct tally *tally);
void scenario_isolation_during_catch_up(uint64_t seed, struct tally *tally);
void scenario_cut_from_the_only_source(uint64_t seed, struct tally *tally);
void scenario_backlog_on_slow_disk(uint64_t seed, struct tally *tally);
void scenario_backlog_of_dead_node(uint64_t seed, struct tally *tally);
void scenario_crash_with_many_keys(uint64_t seed, struct tally *tally);
void scenario_new_id_with_many_keys(uint64_t seed, struct tally *tally);
void scenario_import_with_sick_peer(uint64_t seed, struct tally *tally);
void scenario_burst_with_slow_disk(uint64_t seed, struct tally *tally);
void scenario_peer_outrun_by_small_clients(uint64_t seed, struct tally *tally);
void scenario_sustained_expiry(uint64_t seed, struct tally *tally);

#endif
