/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of increments with an id, and their helpers. */
#ifndef QUIPU_SIM_SCENARIOS_SCENARIO_IDS_H
#define QUIPU_SIM_SCENARIOS_SCENARIO_IDS_H

#include "sim/scenarios/scenario_common.h"

#define IDS_WINDOW_MS 10000u

void scenario_ids_at_random(uint64_t seed, struct tally *tally);
void scenario_ids_in_an_outage(uint64_t seed, struct tally *tally);
void scenario_ids_in_divergent_histories(uint64_t seed, struct tally *tally);
void scenario_ids_with_resets(uint64_t seed, struct tally *tally);
void scenario_ids_of_lost_nodes(uint64_t seed, struct tally *tally);
void scenario_ids_through_a_relay(uint64_t seed, struct tally *tally);
void scenario_ids_of_forgotten_members(uint64_t seed, struct tally *tally);
void scenario_ids_after_replacements(uint64_t seed, struct tally *tally);
void scenario_ids_after_late_returns(uint64_t seed, struct tally *tally);
void scenario_events_beside_full_memory(uint64_t seed, struct tally *tally);

/* A running cluster with GC on. The general oracle is off, since it knows nothing of corrections. */
struct sim *ids_begin(struct sim_options options, struct tally *tally);
void ids_start(struct sim *s, uint32_t node);
/* Shortens the week for which the node keeps receipts for a forgotten member, until it restarts. */
void ids_keep_for_removed(struct sim *s, uint32_t node, uint64_t kept_ms);
struct keyspace *ids_keyspace(struct sim *s, uint32_t node);
/* Applies the change, with an id unless that is 0. The next ids_commit or timer commits it. */
MUST_USE enum err ids_apply(struct sim *s, uint32_t node, const char *name, struct change change, uint64_t id,
                            struct changed *ret_changed);
void ids_commit(struct sim *s, uint32_t node);
/* Ends all partitions, and runs until no node holds a receipt. */
void ids_heal(struct sim *s);

#endif
