/* SPDX-License-Identifier: Apache-2.0 */
/* stories: the bodies of the scenarios, and what they are told with. */
#ifndef QUIPU_SIM_STORIES_H
#define QUIPU_SIM_STORIES_H

#include "sim/report.h"
#include "sim/sim.h"

#include <stdint.h>

/* A world whose counts go to the tally, all nodes started; ended by story_end. */
struct sim *story_begin(const struct sim_options *options, struct tally *tally);
void story_end(struct sim *s);
void story_expect(struct sim *s, bool holds, const char *what); /* else the run ends */
void story_settle(struct sim *s, uint64_t limit_ms);
void story_add(struct sim *s, uint32_t node, const char *name, int64_t delta);
void story_add_many(struct sim *s, uint32_t node, const char *prefix, uint32_t count);
void story_add_long_names(struct sim *s, uint32_t node, uint32_t count, size_t name_bytes); /* that do not compress */
bool story_all_met(struct sim *s);                    /* every running node hears every other */
uint32_t story_writers(struct sim *s, uint32_t node); /* the replicas of which it knows an entry */
void story_delete(struct sim *s, uint32_t node, const char *name);
bool story_is_dropped(struct sim *s); /* nothing is left of `k` on the first two nodes */

/* stories_store.c: disks, journals, what is sent */
void story_hot_counter(uint64_t seed, struct tally *tally);
void story_hidden_entry(uint64_t seed, struct tally *tally);
void story_tiny_frames(uint64_t seed, struct tally *tally);
void story_old_frames(uint64_t seed, struct tally *tally);
void story_everything_twice(uint64_t seed, struct tally *tally);
void story_failed_sync(uint64_t seed, struct tally *tally);
void story_crash_after_word(uint64_t seed, struct tally *tally);
void story_disk_goes_back(uint64_t seed, struct tally *tally);
void story_others_meet_first(uint64_t seed, struct tally *tally);
void story_disk_is_copied(uint64_t seed, struct tally *tally);
void story_settled_copies_meet(uint64_t seed, struct tally *tally);
void story_settled_copies_are_met_by_others(uint64_t seed, struct tally *tally);
void story_own_history_lost(uint64_t seed, struct tally *tally);

/* stories_application.c */
void story_sliding_ttls(uint64_t seed, struct tally *tally);
void story_fixed_windows(uint64_t seed, struct tally *tally);
void story_gauges(uint64_t seed, struct tally *tally);
void story_collector(uint64_t seed, struct tally *tally);
void story_ids_with_ttls(uint64_t seed, struct tally *tally);
void story_seeding(uint64_t seed, struct tally *tally);
void story_bans(uint64_t seed, struct tally *tally);
void story_sequential_commands(uint64_t seed, struct tally *tally);
void story_typed_ttls(uint64_t seed, struct tally *tally);
void story_decimals_with_ids(uint64_t seed, struct tally *tally);
void story_types_in_outages(uint64_t seed, struct tally *tally);
void story_types_in_divergence(uint64_t seed, struct tally *tally);
void story_types_with_stores(uint64_t seed, struct tally *tally);
void story_types_in_any_faults(uint64_t seed, struct tally *tally);

/* stories_barrier.c */
void story_read_barrier(uint64_t seed, struct tally *tally);
void story_barrier_after_lost_entries(uint64_t seed, struct tally *tally);
void story_poll(uint64_t seed, struct tally *tally);

/* stories_damage.c */
void story_damaged_journal(uint64_t seed, struct tally *tally);
void story_damaged_copies(uint64_t seed, struct tally *tally);
void story_lost_split_record(uint64_t seed, struct tally *tally);

/* stories_reset.c */
void story_resets_in_partitions(uint64_t seed, struct tally *tally);
void story_tidy(uint64_t seed, struct tally *tally);
void story_reset_by_who_was_struck_off(uint64_t seed, struct tally *tally);
void story_struck_off_again_and_again(uint64_t seed, struct tally *tally);
void story_old_disk_beside_an_empty_one(uint64_t seed, struct tally *tally);
void story_killed_before_it_looked(uint64_t seed, struct tally *tally);
void story_lone_disk_is_copied(uint64_t seed, struct tally *tally);
void story_lone_disks(uint64_t seed, struct tally *tally);
void story_lone_backups(uint64_t seed, struct tally *tally);
void story_absence_under_resets(uint64_t seed, struct tally *tally);
void story_crash_after_word_on_resets(uint64_t seed, struct tally *tally);
void story_name_used_again(uint64_t seed, struct tally *tally);
void story_name_used_after_it_was_dropped(uint64_t seed, struct tally *tally);
void story_resets_beside_the_struck_off(uint64_t seed, struct tally *tally);

/* stories_outage.c */
void story_collection_in_a_partition(uint64_t seed, struct tally *tally);
void story_extension_by_an_excused_member(uint64_t seed, struct tally *tally);
void story_persist_during_an_outage(uint64_t seed, struct tally *tally);
void story_restarts_during_an_outage(uint64_t seed, struct tally *tally);
void story_start_into_an_outage(uint64_t seed, struct tally *tally);
void story_commands_during_an_outage(uint64_t seed, struct tally *tally);
void story_delays_during_an_outage(uint64_t seed, struct tally *tally);
void story_clock_jump_before_an_outage(uint64_t seed, struct tally *tally);
void story_backup_from_an_outage(uint64_t seed, struct tally *tally);
void story_reset_before_an_outage(uint64_t seed, struct tally *tally);
void story_reset_between_two_outages(uint64_t seed, struct tally *tally);
void story_wait_for_a_collected_delete(uint64_t seed, struct tally *tally);
void story_leave_after_a_collected_delete(uint64_t seed, struct tally *tally);
void story_reset_again_in_an_outage(uint64_t seed, struct tally *tally);
void story_collected_on_the_other_side(uint64_t seed, struct tally *tally);
void story_expired_before_an_outage(uint64_t seed, struct tally *tally);
void story_overwritten_before_an_outage(uint64_t seed, struct tally *tally);
void story_expired_and_collected_on_the_other_side(uint64_t seed, struct tally *tally);
void story_random_outages(uint64_t seed, struct tally *tally);

/* stories_crash_loop.c */
void story_memory_in_a_crash_loop(uint64_t seed, struct tally *tally);
void story_memory_with_a_lasting_backlog(uint64_t seed, struct tally *tally);
void story_catching_up_in_several_runs(uint64_t seed, struct tally *tally);
void story_clients_on_probation(uint64_t seed, struct tally *tally);
void story_applications_in_a_crash_loop(uint64_t seed, struct tally *tally);

/* stories_hash.c */
void story_hash_extended_by_an_excused_member(uint64_t seed, struct tally *tally);
void story_scoped_names(uint64_t seed, struct tally *tally);
void story_hash_with_sliding_ttl(uint64_t seed, struct tally *tally);
void story_field_created_during_expire(uint64_t seed, struct tally *tally);
void story_concurrent_creation(uint64_t seed, struct tally *tally);
void story_late_expiry(uint64_t seed, struct tally *tally);
void story_hashes_in_partitions(uint64_t seed, struct tally *tally);

/* stories_late.c: what was written anew while it was sent */
void story_counted_while_a_node_returns(uint64_t seed, struct tally *tally);
void story_deleted_under_load(uint64_t seed, struct tally *tally);
void story_leaves_with_more_of_the_dead(uint64_t seed, struct tally *tally);
void story_leaves_beside_a_diskless_one(uint64_t seed, struct tally *tally);
void story_owner_away(uint64_t seed, struct tally *tally);
void story_two_return(uint64_t seed, struct tally *tally);

/* stories_retire.c */
void story_retirement(uint64_t seed, struct tally *tally);
void story_retirement_awaits_extensions(uint64_t seed, struct tally *tally);
void story_retirement_awaits_owners(uint64_t seed, struct tally *tally);
void story_random_retirement(uint64_t seed, struct tally *tally);
void story_retired_owner_returns(uint64_t seed, struct tally *tally);

/* stories_resync.c */
void story_horizons_rise_during_a_query(uint64_t seed, struct tally *tally);
void story_corruption_destroys_a_delete(uint64_t seed, struct tally *tally);
void story_last_copy_returns(uint64_t seed, struct tally *tally);
void story_incomplete_nodes_keep_tombstones(uint64_t seed, struct tally *tally);
void story_writes_during_a_resync(uint64_t seed, struct tally *tally);
void story_resync_with_a_newcomer(uint64_t seed, struct tally *tally);

/* stories_cluster.c: members, links, time */
void story_idle_constant(uint64_t seed, struct tally *tally);
void story_forgotten_stays(uint64_t seed, struct tally *tally);
void story_dead_returns(uint64_t seed, struct tally *tally);
void story_bulk_and_heartbeats(uint64_t seed, struct tally *tally);
void story_restarts_on_a_slow_link(uint64_t seed, struct tally *tally);
void story_paused_blames_nobody(uint64_t seed, struct tally *tally);
void story_mass_restart(uint64_t seed, struct tally *tally);
void story_long_partition(uint64_t seed, struct tally *tally);
void story_wild_clocks(uint64_t seed, struct tally *tally);
void story_long_absence(uint64_t seed, struct tally *tally);
void story_many_restarts(uint64_t seed, struct tally *tally);
void story_many_restarts_beside_a_dead_one(uint64_t seed, struct tally *tally);
void story_many_new_disks(uint64_t seed, struct tally *tally);
void story_many_new_disks_beside_a_dead_one(uint64_t seed, struct tally *tally);
void story_heal_is_cheap(uint64_t seed, struct tally *tally);
void story_all_peers_refuse(uint64_t seed, struct tally *tally);
void story_limits_meet(uint64_t seed, struct tally *tally);

/* stories_removal.c */
void story_rolling_replacement(uint64_t seed, struct tally *tally);
void story_minority_forgets_nobody(uint64_t seed, struct tally *tally);
void story_reachable_member_is_kept(uint64_t seed, struct tally *tally);
void story_rejoin_after_finalization(uint64_t seed, struct tally *tally);
void story_random_removals(uint64_t seed, struct tally *tally);

#endif
