/* SPDX-License-Identifier: Apache-2.0 */
/* The scenario functions, and the helpers that they share. */
#ifndef QUIPU_SIM_SCENARIOS_SCENARIO_COMMON_H
#define QUIPU_SIM_SCENARIOS_SCENARIO_COMMON_H

#include "sim/report.h"
#include "sim/sim.h"

#include <stdint.h>

/* Creates a simulation that counts into the tally, and starts all nodes. scenario_end frees it. */
struct sim *scenario_begin(const struct sim_options *options, struct tally *tally);
void scenario_end(struct sim *s);
void scenario_expect(struct sim *s, bool holds, const char *what); /* ends the run unless it holds */
void scenario_converge(struct sim *s, uint64_t limit_ms);
void scenario_add(struct sim *s, uint32_t node, const char *name, int64_t delta);
void scenario_add_many(struct sim *s, uint32_t node, const char *prefix, uint32_t count);
/* incompressible names */
void scenario_add_long_names(struct sim *s, uint32_t node, uint32_t count, size_t name_bytes);
bool scenario_all_met(struct sim *s);                    /* all running nodes are connected */
uint32_t scenario_writers(struct sim *s, uint32_t node); /* how many replicas it has entries of */
void scenario_delete(struct sim *s, uint32_t node, const char *name);
bool scenario_is_collected(struct sim *s); /* the first two nodes store nothing of `k` */

/* scenario_store.c: disks, journals and replication */
void scenario_hot_counter(uint64_t seed, struct tally *tally);
void scenario_hidden_entry(uint64_t seed, struct tally *tally);
void scenario_tiny_frames(uint64_t seed, struct tally *tally);
void scenario_old_frames(uint64_t seed, struct tally *tally);
void scenario_everything_twice(uint64_t seed, struct tally *tally);
void scenario_failed_sync(uint64_t seed, struct tally *tally);
void scenario_failed_sync_of_full_segment(uint64_t seed, struct tally *tally);
void scenario_crash_after_ack(uint64_t seed, struct tally *tally);
void scenario_disk_rollback(uint64_t seed, struct tally *tally);
void scenario_others_meet_first(uint64_t seed, struct tally *tally);
void scenario_disk_is_copied(uint64_t seed, struct tally *tally);
void scenario_rollback_beside_stalled_disk(uint64_t seed, struct tally *tally);
void scenario_finalized_copies_meet(uint64_t seed, struct tally *tally);
void scenario_finalized_copies_meet_indirectly(uint64_t seed, struct tally *tally);
void scenario_own_history_lost(uint64_t seed, struct tally *tally);

/* scenario_missed_ttl.c */
void scenario_expire_misses_its_key(uint64_t seed, struct tally *tally);
void scenario_expire_finds_another_version(uint64_t seed, struct tally *tally);
void scenario_getdel_misses_an_extension(uint64_t seed, struct tally *tally);
void scenario_removed_member_keeps_ttl(uint64_t seed, struct tally *tally);

/* scenario_acks.c */
void scenario_wait_for_a_renamed_peer(uint64_t seed, struct tally *tally);

/* scenario_application.c */
void scenario_sliding_ttls(uint64_t seed, struct tally *tally);
void scenario_fixed_windows(uint64_t seed, struct tally *tally);
void scenario_gauges(uint64_t seed, struct tally *tally);
void scenario_collector(uint64_t seed, struct tally *tally);
void scenario_ids_with_ttls(uint64_t seed, struct tally *tally);
void scenario_seeding(uint64_t seed, struct tally *tally);
void scenario_bans(uint64_t seed, struct tally *tally);
void scenario_sequential_commands(uint64_t seed, struct tally *tally);
void scenario_typed_ttls(uint64_t seed, struct tally *tally);
void scenario_decimals_with_ids(uint64_t seed, struct tally *tally);
void scenario_types_in_outages(uint64_t seed, struct tally *tally);
void scenario_types_in_divergence(uint64_t seed, struct tally *tally);
void scenario_types_with_stores(uint64_t seed, struct tally *tally);
void scenario_types_in_any_faults(uint64_t seed, struct tally *tally);
void scenario_move_beats_removal(uint64_t seed, struct tally *tally);

/* scenario_barrier.c */
void scenario_read_barrier(uint64_t seed, struct tally *tally);
void scenario_barrier_after_lost_entries(uint64_t seed, struct tally *tally);
void scenario_poll(uint64_t seed, struct tally *tally);
void scenario_deferred_sync(uint64_t seed, struct tally *tally);

/* scenario_corruption.c */
void scenario_corrupt_journal(uint64_t seed, struct tally *tally);
void scenario_corrupt_copies(uint64_t seed, struct tally *tally);
void scenario_lost_reassignment_record(uint64_t seed, struct tally *tally);
void scenario_corruption_after_rollback(uint64_t seed, struct tally *tally);

/* scenario_reset.c */
void scenario_resets_in_partitions(uint64_t seed, struct tally *tally);
void scenario_commit_in_merge(uint64_t seed, struct tally *tally);
void scenario_gc(uint64_t seed, struct tally *tally);
void scenario_reset_by_removed_member(uint64_t seed, struct tally *tally);
void scenario_repeated_removals(uint64_t seed, struct tally *tally);
void scenario_old_disk_beside_an_empty_one(uint64_t seed, struct tally *tally);
void scenario_killed_before_resync(uint64_t seed, struct tally *tally);
void scenario_standalone_disk_is_copied(uint64_t seed, struct tally *tally);
void scenario_standalone_disks(uint64_t seed, struct tally *tally);
void scenario_standalone_backups(uint64_t seed, struct tally *tally);
void scenario_absence_under_resets(uint64_t seed, struct tally *tally);
void scenario_crash_after_ack_with_resets(uint64_t seed, struct tally *tally);
void scenario_name_reused(uint64_t seed, struct tally *tally);
void scenario_name_reused_after_gc(uint64_t seed, struct tally *tally);
void scenario_resets_with_removed_members(uint64_t seed, struct tally *tally);

/* scenario_outage.c */
void scenario_collection_in_a_partition(uint64_t seed, struct tally *tally);
void scenario_extension_by_an_excused_member(uint64_t seed, struct tally *tally);
void scenario_persist_during_an_outage(uint64_t seed, struct tally *tally);
void scenario_restarts_during_an_outage(uint64_t seed, struct tally *tally);
void scenario_start_into_an_outage(uint64_t seed, struct tally *tally);
void scenario_commands_during_an_outage(uint64_t seed, struct tally *tally);
void scenario_conflicts_in_a_partition(uint64_t seed, struct tally *tally);
void scenario_delays_during_an_outage(uint64_t seed, struct tally *tally);
void scenario_first_contact_during_a_collection(uint64_t seed, struct tally *tally);
void scenario_clock_jump_before_an_outage(uint64_t seed, struct tally *tally);
void scenario_backup_from_an_outage(uint64_t seed, struct tally *tally);
void scenario_reset_before_an_outage(uint64_t seed, struct tally *tally);
void scenario_reset_between_two_outages(uint64_t seed, struct tally *tally);
void scenario_wait_for_a_collected_delete(uint64_t seed, struct tally *tally);
void scenario_leave_after_a_collected_delete(uint64_t seed, struct tally *tally);
void scenario_reset_again_in_an_outage(uint64_t seed, struct tally *tally);
void scenario_collected_on_the_other_side(uint64_t seed, struct tally *tally);
void scenario_expired_before_an_outage(uint64_t seed, struct tally *tally);
void scenario_overwritten_before_an_outage(uint64_t seed, struct tally *tally);
void scenario_expired_and_collected_on_the_other_side(uint64_t seed, struct tally *tally);
void scenario_reads_after_a_collection(uint64_t seed, struct tally *tally);
void scenario_random_outages(uint64_t seed, struct tally *tally);

/* scenario_stalled_member.c */
void scenario_stalled_member(uint64_t seed, struct tally *tally);
void scenario_only_writer(uint64_t seed, struct tally *tally);
void scenario_backlog_of_ids(uint64_t seed, struct tally *tally);
void scenario_applications_with_a_stalled_disk(uint64_t seed, struct tally *tally);

/* scenario_crash_loop.c */
void scenario_memory_in_a_crash_loop(uint64_t seed, struct tally *tally);
void scenario_memory_with_a_lasting_backlog(uint64_t seed, struct tally *tally);
void scenario_catching_up_in_several_runs(uint64_t seed, struct tally *tally);
void scenario_clients_on_probation(uint64_t seed, struct tally *tally);
void scenario_applications_in_a_crash_loop(uint64_t seed, struct tally *tally);

/* scenario_forgotten.c */
void scenario_forgotten_member_returns(uint64_t seed, struct tally *tally);
void scenario_memory_for_forgotten_members(uint64_t seed, struct tally *tally);

/* scenario_hash.c */
void scenario_hash_extended_by_an_excused_member(uint64_t seed, struct tally *tally);
void scenario_scoped_names(uint64_t seed, struct tally *tally);
void scenario_hash_with_sliding_ttl(uint64_t seed, struct tally *tally);
void scenario_field_created_during_expire(uint64_t seed, struct tally *tally);
void scenario_concurrent_creation(uint64_t seed, struct tally *tally);
void scenario_late_expiry(uint64_t seed, struct tally *tally);
void scenario_hashes_in_partitions(uint64_t seed, struct tally *tally);

/* scenario_partial_transfer.c: entries that are rewritten during a transfer */
void scenario_counted_while_a_node_returns(uint64_t seed, struct tally *tally);
void scenario_deleted_under_load(uint64_t seed, struct tally *tally);
void scenario_leave_with_a_dead_nodes_entries(uint64_t seed, struct tally *tally);
void scenario_leave_with_diskless_peer(uint64_t seed, struct tally *tally);
void scenario_owner_away(uint64_t seed, struct tally *tally);
void scenario_two_return(uint64_t seed, struct tally *tally);
void scenario_relay_by_scan(uint64_t seed, struct tally *tally);
void scenario_superseded_entry(uint64_t seed, struct tally *tally);

/* scenario_retire.c */
void scenario_retirement(uint64_t seed, struct tally *tally);
void scenario_retirement_of_removed_members(uint64_t seed, struct tally *tally);
void scenario_retention_begins_again(uint64_t seed, struct tally *tally);
void scenario_retirement_awaits_extensions(uint64_t seed, struct tally *tally);
void scenario_retirement_awaits_stalled_member(uint64_t seed, struct tally *tally);
void scenario_retirement_awaits_owners(uint64_t seed, struct tally *tally);
void scenario_random_retirement(uint64_t seed, struct tally *tally);
void scenario_retired_owner_returns(uint64_t seed, struct tally *tally);

/* scenario_resync.c */
void scenario_horizons_rise_during_a_query(uint64_t seed, struct tally *tally);
void scenario_expired_collections_in_a_resync(uint64_t seed, struct tally *tally);
void scenario_restart_with_an_inherited_horizon(uint64_t seed, struct tally *tally);
void scenario_discards_spare_live_entries(uint64_t seed, struct tally *tally);
void scenario_corruption_destroys_a_delete(uint64_t seed, struct tally *tally);
void scenario_last_copy_returns(uint64_t seed, struct tally *tally);
void scenario_incomplete_nodes_keep_tombstones(uint64_t seed, struct tally *tally);
void scenario_writes_during_a_resync(uint64_t seed, struct tally *tally);
void scenario_exact_reads_during_a_resync(uint64_t seed, struct tally *tally);
void scenario_both_nodes_revoke_a_withdrawal(uint64_t seed, struct tally *tally);
void scenario_resync_with_a_newcomer(uint64_t seed, struct tally *tally);

/* scenario_cluster.c: members, links, time */
void scenario_idle_constant(uint64_t seed, struct tally *tally);
void scenario_forgotten_stays(uint64_t seed, struct tally *tally);
void scenario_dead_returns(uint64_t seed, struct tally *tally);
void scenario_bulk_and_heartbeats(uint64_t seed, struct tally *tally);
void scenario_restarts_on_a_slow_link(uint64_t seed, struct tally *tally);
void scenario_pause_causes_no_false_failures(uint64_t seed, struct tally *tally);
void scenario_unreachable_member(uint64_t seed, struct tally *tally);
void scenario_mass_restart(uint64_t seed, struct tally *tally);
void scenario_long_partition(uint64_t seed, struct tally *tally);
void scenario_return_without_seeds(uint64_t seed, struct tally *tally);
void scenario_wild_clocks(uint64_t seed, struct tally *tally);
void scenario_true_time(uint64_t seed, struct tally *tally);
void scenario_corrected_clocks(uint64_t seed, struct tally *tally);
void scenario_unnoticed_pause(uint64_t seed, struct tally *tally);
void scenario_small_skews(uint64_t seed, struct tally *tally);
void scenario_slow_clock_reports(uint64_t seed, struct tally *tally);
/* Puts the node's time ahead. Its peers stop reporting their clocks on the current links, so they cannot correct it. */
void scenario_run_ahead(struct sim *s, uint32_t node, uint32_t ms);
void scenario_long_absence(uint64_t seed, struct tally *tally);
void scenario_many_restarts(uint64_t seed, struct tally *tally);
void scenario_many_restarts_with_dead_member(uint64_t seed, struct tally *tally);
void scenario_many_new_disks(uint64_t seed, struct tally *tally);
void scenario_many_new_disks_with_dead_member(uint64_t seed, struct tally *tally);
void scenario_heal_is_cheap(uint64_t seed, struct tally *tally);
void scenario_all_peers_refuse(uint64_t seed, struct tally *tally);
void scenario_limits_meet(uint64_t seed, struct tally *tally);

/* scenario_removal.c */
void scenario_rolling_replacement(uint64_t seed, struct tally *tally);
void scenario_minority_forgets_no_member(uint64_t seed, struct tally *tally);
void scenario_reachable_member_is_kept(uint64_t seed, struct tally *tally);
void scenario_leave_awaits_a_disk(uint64_t seed, struct tally *tally);
void scenario_rejoin_after_finalization(uint64_t seed, struct tally *tally);
void scenario_shutdown_of_a_voter(uint64_t seed, struct tally *tally);
void scenario_random_removals(uint64_t seed, struct tally *tally);

#endif
