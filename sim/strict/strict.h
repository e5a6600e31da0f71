/* SPDX-License-Identifier: Apache-2.0 */
/* strict: random runs with clients of the level `strict` (strict_clients.h). Each ends the process with an explanation
 * when a check fails. */
#ifndef QUIPU_SIM_STRICT_STRICT_H
#define QUIPU_SIM_STRICT_STRICT_H

#include "sim/report.h"

/* An ordinary random run (run.h) with all its faults, except where the promise ends: disks are lost, restored or
 * corrupted only one at a time, and no operator overrides a vote. Some runs have a second region and
 * --forget-after-ms. Further faults strike between a turn's commands and its votes. Whenever the healed nodes include a
 * majority of the voters, they all have to serve. Clients of lower levels read the same keys (readers.h). */
void scenario_strict_safety(uint64_t seed, struct tally *tally);
/* The same with only partitions, crashes, lost disks and changes of members, in quick succession. */
void scenario_strict_in_churn(uint64_t seed, struct tally *tally);
/* The first of these with the clients of sim/budgets. */
void scenario_budgets(uint64_t seed, struct tally *tally);
/* The same with fixed members and intact disks. The clients also settle below `strict`, and memory must be freed. */
void scenario_budgets_with_minority(uint64_t seed, struct tally *tally);
/* Those two with a consumer of the ledger. */
void scenario_ledger(uint64_t seed, struct tally *tally);
void scenario_ledger_with_minority(uint64_t seed, struct tally *tally);
/* One fault at a time. Clients of the other nodes get no error and wait under a second; without a majority, they are
 * refused within a second. */
void scenario_strict_availability(uint64_t seed, struct tally *tally);
/* The same with the clients of sim/budgets, whose steps are forwarded. */
void scenario_budget_availability(uint64_t seed, struct tally *tally);
/* The same checks for a node that fails in the middle of its turn, and returns at a bad moment. */
void scenario_strict_races(uint64_t seed, struct tally *tally);
/* The same checks while a node joins. */
void scenario_strict_during_join(uint64_t seed, struct tally *tally);
/* The same checks while machines join, leave and are replaced, with one node down, regions and --forget-after-ms. */
void scenario_strict_with_changing_machines(uint64_t seed, struct tally *tally);
/* Each of those changes in the smallest cluster in which it matters. */
void scenario_strict_membership_cases(uint64_t seed, struct tally *tally);
/* One of the two nodes that have the latest writes is down, and the other loses power or its disk. */
void scenario_strict_with_lost_copy(uint64_t seed, struct tally *tally);
/* Removals give a minority no majority, and a disagreement on the members stops no majority. */
void scenario_strict_with_changed_members(uint64_t seed, struct tally *tally);
/* One of three members is down, and the others serve without an error while new nodes catch up. */
void scenario_strict_with_new_voters(uint64_t seed, struct tally *tally);
/* The rules by which the voters are founded, changed, overridden and merged. */
void scenario_strict_voters(uint64_t seed, struct tally *tally);
void scenario_strict_identity(uint64_t seed, struct tally *tally);
/* A node dies in the middle of a delta, so the survivors' versions cover entries that they lack. */
void scenario_strict_with_partial_delta(uint64_t seed, struct tally *tally);

/* The random requests without any fault. */
void scenario_strict_without_faults(uint64_t seed, struct tally *tally);
/* A node fails between running a command and the votes, and returns after another has run a competing command. */
void scenario_strict_budget(uint64_t seed, struct tally *tally);
void scenario_strict_lock(uint64_t seed, struct tally *tally);
void scenario_strict_transfers(uint64_t seed, struct tally *tally);
/* Only one peer gets a proposal. It is completed if it was chosen, and undone until then if its proposer gives up. */
void scenario_strict_proposals(uint64_t seed, struct tally *tally);
/* A node keeps losing its majority in its turns, or its disk is slow. */
void scenario_strict_with_sick_member(uint64_t seed, struct tally *tally);
/* Nodes take turns without the protection of the region lock. */
void scenario_strict_takeovers(uint64_t seed, struct tally *tally);
/* A worker admits requests and releases replies while its node loses its majority or wakes from a stall. */
void scenario_strict_admission(uint64_t seed, struct tally *tally);
/* Reads wait for a turn or a sync only if it has written their keys, and they do not starve the turns. */
void scenario_strict_read_gate(uint64_t seed, struct tally *tally);
/* A failed turn leaves no id, TTL or notification behind, and loses no repair that a merge has asked for. */
void scenario_strict_undo(uint64_t seed, struct tally *tally);
/* A complete query of meters covers a turn that has run, but is still being voted on or has lost its proposer. */
void scenario_strict_complete_queries(uint64_t seed, struct tally *tally);
/* All nodes lose power just after a reply. Once a majority is back, reads of every level see the write. */
void scenario_strict_deferred_sync(uint64_t seed, struct tally *tally);
void scenario_strict_abort_on_slow_disk(uint64_t seed, struct tally *tally);
/* Until then, a node refuses to read the keys of its vote. After any other restart, it refuses none. */
void scenario_strict_power_loss(uint64_t seed, struct tally *tally);

/* Whether the random ones follow the seed's ordinary run. */
static inline bool strict_has_seed(uint64_t seed)
{
    return seed % 16 == 5;
}

static inline bool budgets_have_seed(uint64_t seed)
{
    return seed % 16 == 13;
}

static inline bool ledger_has_seed(uint64_t seed)
{
    return seed % 16 == 7;
}

#endif
