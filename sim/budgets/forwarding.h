/* SPDX-License-Identifier: Apache-2.0 */
/* forwarding: scenarios for budget steps that a peer runs, with the clients and oracles of budget_clients.h. */
#ifndef QUIPU_SIM_BUDGETS_FORWARDING_H
#define QUIPU_SIM_BUDGETS_FORWARDING_H

#include "sim/report.h"

/* Busy nodes settle on one runner, a turn takes one sync, and a slow disk delays no other node's clients.
 * A runner with slow writes or behind a slow link is avoided. */
void scenario_forwarding_costs(uint64_t seed, struct tally *tally);
/* Late and lost messages, crashes and power losses in quick succession, while steps are being forwarded. Each run
 * must have steps that are returned, recalled and left unconfirmed. */
void scenario_forwarding_faults(uint64_t seed, struct tally *tally);
/* On three nodes, an origin replies before its runner knows the outcome. Reads of the other levels see that step, and
 * it survives the runner's abort and a power loss. */
void scenario_early_results(uint64_t seed, struct tally *tally);
/* scenario_forwarding_faults with a consumer of the ledger. */
void scenario_ledger_with_forwarding(uint64_t seed, struct tally *tally);
/* Streamed steps and reads share the runner's turns, and wait no longer than single steps. */
void scenario_pipeline_costs(uint64_t seed, struct tally *tally);
/* Origins keep recalling pipelines that have partly run, runners change and return steps, and a turn fails. */
void scenario_recalled_pipelines(uint64_t seed, struct tally *tally);

#endif
