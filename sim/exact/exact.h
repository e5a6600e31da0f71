/* SPDX-License-Identifier: Apache-2.0 */
/* exact: a random run in which clients on all nodes use the region lock, checked by linearizability.h. It injects one
 * fault at a time: a reset connection, a bad link, a partition, a stall, a crash, a shutdown, a stuck or slow disk, a
 * power loss of one node or all, or a change of replica ID. */
#ifndef QUIPU_SIM_EXACT_EXACT_H
#define QUIPU_SIM_EXACT_EXACT_H

#include "sim/report.h"

/* Ends the process with an explanation when a check fails. */
void scenario_exact(uint64_t seed, struct tally *tally);
/* The same, but work takes time, and clients import, flush and expire many keys (sim/bulk/bursts.h). */
void scenario_exact_with_bursts(uint64_t seed, struct tally *tally);
/* A node restarts with a backlog that takes several timeouts to transfer. */
void scenario_exact_with_backlog(uint64_t seed, struct tally *tally);
void scenario_exact_with_stale_withdrawal(uint64_t seed, struct tally *tally);
void scenario_exact_with_relayed_writes(uint64_t seed, struct tally *tally);
void scenario_exact_during_long_merge(uint64_t seed, struct tally *tally);
void scenario_exact_with_bad_link(uint64_t seed, struct tally *tally);
void scenario_exact_with_busy_slow_link(uint64_t seed, struct tally *tally);
/* A link is reset once a node has waited a whole timeout for a permission that is queued on it. */
void scenario_exact_with_reset_of_busy_link(uint64_t seed, struct tally *tally);
void scenario_exact_in_a_crash_loop(uint64_t seed, struct tally *tally);
void scenario_exact_with_rotations(uint64_t seed, struct tally *tally);
void scenario_exact_with_slow_disk(uint64_t seed, struct tally *tally);
void scenario_exact_with_reset_at_slow_disk(uint64_t seed, struct tally *tally);
void scenario_exact_beside_strict(uint64_t seed, struct tally *tally);
void scenario_exact_with_short_disk_stalls(uint64_t seed, struct tally *tally);
void scenario_exact_with_slow_snapshots(uint64_t seed, struct tally *tally);
void scenario_exact_with_blackouts(uint64_t seed, struct tally *tally);
/* A node is killed or stopped, with and without a power loss. */
void scenario_exact_replica_ids(uint64_t seed, struct tally *tally);
void scenario_exact_before_the_marker(uint64_t seed, struct tally *tally);
void scenario_exact_with_forwarded_entries(uint64_t seed, struct tally *tally);
void scenario_exact_with_leaving_peer(uint64_t seed, struct tally *tally);
/* Counts the turns, syncs and reservations of busy nodes, and then of nodes with few clients or none. */
void scenario_exact_costs(uint64_t seed, struct tally *tally);
/* Clients wait for a peer that is far away, or for one that is near. */
void scenario_exact_at_a_distance(uint64_t seed, struct tally *tally);

/* Whether scenario_exact precedes the seed's ordinary run. */
static inline bool exact_has_seed(uint64_t seed)
{
    return seed % 8 == 2;
}

#endif
