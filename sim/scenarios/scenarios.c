/* SPDX-License-Identifier: Apache-2.0 */
#include "sim/scenarios/scenarios.h"

#include "sim/application/bad_link_run.h"
#include "sim/application/crash_loop.h"
#include "sim/exact/exact.h"
#include "sim/meters/metering.h"
#include "sim/meters/rebuilding.h"
#include "sim/meters/renaming.h"
#include "sim/scenarios/stories.h"
#include "sim/scenarios/stories_ids.h"
#include "sim/scenarios/stories_relay.h"

#include <stddef.h>
#include <string.h>

static const struct scenario scenarios[] = {
    { "SIM-1a", "a counter written to during every sync is seen elsewhere", story_hot_counter },
    { "SIM-1b", "a version under way does not hide the durable one", story_hidden_entry },
    { "SIM-2", "a disk goes back in time, and its node writes on before it is told", story_disk_goes_back },
    { "SIM-2b", "... and others meet before its owner does", story_others_meet_first },
    { "SIM-2c", "a disk is copied, and both nodes count", story_disk_is_copied },
    { "SIM-2d", "... and both are settled when they meet: the past stays apart until one side is emptied",
      story_settled_copies_meet },
    { "SIM-2g", "... what is counted after an alarm reaches everybody, also if their owners cannot meet yet",
      story_settled_copies_are_met_by_others },
    { "SIM-2e", "a disk is copied whose node has met nobody, and both count and delete", story_lone_disk_is_copied },
    { "SIM-2f", "copies of it, of those, and backups: who meets whom when is random", story_lone_disks },
    { "SIM-2h", "... with `quipu restore`, restarts while nodes meet, and nodes that die for good",
      story_lone_backups },
    { "SIM-3", "tiny frames, lost, repeated and swapped", story_tiny_frames },
    { "SIM-4", "late frames, and those of earlier connections", story_old_frames },
    { "SIM-5", "bytes at rest are constant beside dead and retired replicas", story_idle_constant },
    { "SIM-6", "a member forgotten at different times stays forgotten", story_forgotten_stays },
    { "SIM-7", "a dead node returns with increments nobody saw", story_dead_returns },
    { "SIM-7b", "... or soon, and counts all the time: what is deleted goes nevertheless", story_deleted_under_load },
    { "SIM-7c", "... or never: who has more of it does not leave with that", story_leaves_with_more_of_the_dead },
    { "SIM-7d", "... nor does anybody leave what is on a disk to a node without one",
      story_leaves_beside_a_diskless_one },
    { "SIM-7e", "waits for folding the shares of dead replicas: two sides fold the same, or one resets it", NULL },
    { "SIM-8", "resets clear what they saw, and no more, whatever is cut off meanwhile", story_resets_in_partitions },
    { "SIM-8b", "all agree when nodes let go what resets leave behind", story_tidy },
    { "SIM-8c", "a reset by a node that was struck off takes nothing off what was counted since",
      story_reset_by_who_was_struck_off },
    { "SIM-8d", "nodes are struck off and come back, while counters go: what nobody resets is exact",
      story_struck_off_again_and_again },
    { "SIM-8e", "what was deleted does not come back from an old disk by way of an empty one",
      story_old_disk_beside_an_empty_one },
    { "SIM-8f", "nor by a crash before what came from there was looked through", story_killed_before_it_looked },
    { "SIM-8g", "a counter is counted all the time while a node returns that was struck off",
      story_counted_while_a_node_returns },
    { "SIM-8h", "... two of them, and the owner is gone for good: nothing is cleared by who has a part",
      story_two_return },
    { "SIM-8i", "... while the owner is away, and a new node has a part: what was deleted is gone in the end",
      story_owner_away },
    { "SIM-8j", "... or anything happens, while members are struck off and resets go on",
      story_resets_beside_the_struck_off },
    { "SIM-9", "records taken twice and in any order give the same", story_everything_twice },
    { "SIM-10", "bulk on a slow link does not starve heartbeats", story_bulk_and_heartbeats },
    { "SIM-10b", "... and who was away during many restarts is filled in bounded time", story_restarts_on_a_slow_link },
    { "SIM-11", "a node that stood still blames nobody", story_paused_blames_nobody },
    { "SIM-12", "fifty nodes are killed at once and come back", story_mass_restart },
    { "SIM-13", "a partition of ten minutes heals by itself", story_long_partition },
    { "SIM-14", "clocks are years off and jump", story_wild_clocks },
    { "SIM-15", "a sync fails, the cache still shows the data, then the power goes", story_failed_sync },
    { "SIM-16", "a bit or a sector of the journal is lost: all is there, or a new replica id", story_damaged_journal },
    { "SIM-16b", "... of a disk that is also copied and put back: no increment counts twice", story_damaged_copies },
    { "SIM-16c", "... in the record that moved writes to a new replica ID: they count once", story_lost_split_record },
    { "SIM-17", "one of five is off for a hundred hours under load", story_long_absence },
    { "SIM-17b", "... while names are used once and deleted, until it is struck off", story_absence_under_resets },
    { "SIM-18", "a receiver crashes right after saying what is on its disk", story_crash_after_word },
    { "SIM-18b", "... that a counter is gone", story_crash_after_word_on_resets },
    { "SIM-19", "a thousand restarts in order", story_many_restarts },
    { "SIM-19b", "... beside a dead member", story_many_restarts_beside_a_dead_one },
    { "SIM-19c", "... with a new disk each: the total is exact", story_many_new_disks },
    { "SIM-19d", "waits for folding the shares of dead replicas: new disks make a counter no larger", NULL },
    { "SIM-19e", "a new disk each, beside a dead member", story_many_new_disks_beside_a_dead_one },
    { "SIM-20", "a heal sends what is missing about once", story_heal_is_cheap },
    { "SIM-21", "all peers refuse for an hour", story_all_peers_refuse },
    { "SIM-22", "both sides of a partition count to the limit", story_limits_meet },
    { "SIM-23", "a node without its own history counts anew", story_own_history_lost },
    { "SIM-24", "a deleted name is used again, and an old copy comes back", story_name_used_again },
    { "SIM-24b", "... after the others have let go of it", story_name_used_after_it_was_dropped },
    { "SIM-25", "retried increments with ids count once under random faults", story_ids_at_random },
    { "SIM-25b", "... through a long outage, with GC and at the memory limit", story_ids_in_an_outage },
    { "SIM-25c", "... when a disk is rolled back", story_ids_in_divergent_histories },
    { "SIM-25d", "... beside TTLs and deletions", story_ids_with_resets },
    { "SIM-25e", "... when an increment, a link or the corrector is lost", story_ids_of_lost_nodes },
    { "SIM-25f", "meters with ids: complete answers are exact, and old buckets are freed", story_metering },
    { "SIM-25g", "... and an event counts once after its meter was renamed or copied", story_renaming },
    { "SIM-25h", "... and after its meter was deleted or rebuilt, and it was sent again", story_rebuilding },
    { "SIM-26", "waits for bounded counters: the bound holds", NULL },
    { "SIM-27", "waits for bounded counters: rights are conserved", NULL },
    { "SIM-28", "a hash with a sliding TTL loses nothing while a node is away, and then expires whole",
      story_hash_with_sliding_ttl },
    { "SIM-28b", "a field created concurrently with EXPIRE expires with its hash", story_field_created_during_expire },
    { "SIM-28c", "all hash commands, renames and type conflicts in partitions: nodes agree",
      story_hashes_in_partitions },
    { "SIM-28d", "a random run under the full oracle, on fields and in several databases", story_scoped_names },
    { "SIM-35", "a counter and a hash expire although a writer learns of their TTL too late", story_late_expiry },
    { "SIM-35b", "a concurrently created counter takes the TTL of the other", story_concurrent_creation },
    { "SIM-40", "read barriers make sequential commands exact, and skip a stalled or dead peer", story_read_barrier },
    { "SIM-40b", "a poll waits for every member, and for uncommitted writes", story_poll },
    { "SIM-40c", "a barrier reply that arrives before its entries does not count", story_barrier_after_lost_entries },
    { "SIM-41", "a random run under the region lock is linearizable", story_exact },
    { "SIM-41b", "a node with a long backlog does not block its region", story_exact_with_backlog },
    { "SIM-41c", "a node warns when its clients wait for a distant peer", story_exact_at_a_distance },
    { "SIM-41d", "the region lock stays exact when a node takes new replica IDs", story_exact_with_rotations },
    { "SIM-41e", "... and when one link is cut, rejected, flapping or slow", story_exact_with_bad_link },
    { "SIM-41f", "... also if the slow link is busy", story_exact_with_busy_slow_link },
    { "SIM-41g", "... and while a node keeps restarting", story_exact_in_a_crash_loop },
    { "SIM-42", "a bad link is relayed, unnoticed by routing, and used again once healthy", story_bad_link_is_masked },
    { "SIM-42b", "a link that keeps failing stays relayed", story_flapping_link_stays_relayed },
    { "SIM-42c", "a relay holds at most a window of a backlog", story_relay_memory_is_bounded },
    { "SIM-42d", "another member takes over from a failed relay", story_relay_fails },
    { "SIM-42e", "a good link is kept through a stall and a long transfer", story_good_link_is_kept },
    { "SIM-42f", "memory levels off while one link stays bad", bad_link_run },
    { "SIM-42g", "applications read what they expect meanwhile", bad_link_run_applications },
    { "SIM-50", "both sides of a partition free memory, also after a restart and a join",
      story_collection_in_a_partition },
    { "SIM-50b", "a TTL that the excused member extended is not collected", story_extension_by_an_excused_member },
    { "SIM-50c", "a PERSIST or DEL of an older TTL outlasts the outage", story_persist_during_an_outage },
    { "SIM-50d", "fifty restarts, alone or with a member down, keep the replica id", story_restarts_during_an_outage },
    { "SIM-50e", "a node starts into an outage, perhaps from an old disk", story_start_into_an_outage },
    { "SIM-50f", "a random run with every command and a short grace period", story_random_outages },
    { "SIM-50g", "a hash whose TTL the excused member extended keeps its fields",
      story_hash_extended_by_an_excused_member },
    { "SIM-50h", "SETs, a shortened TTL and a sliding TTL in an outage", story_commands_during_an_outage },
    { "SIM-50i", "an extension is delayed by a disk or a link during an outage", story_delays_during_an_outage },
    { "SIM-50j", "clocks that were an hour ahead do not stop collection", story_clock_jump_before_an_outage },
    { "SIM-50k", "a backup or file copy from an outage starts in isolation", story_backup_from_an_outage },
    { "SIM-50l", "a reset from before an outage holds while the member catches up", story_reset_before_an_outage },
    { "SIM-50m", "a reset holds until every member has removed what it cleared", story_collected_on_the_other_side },
    { "SIM-50n", "a reset from before an outage holds although the key is deleted again",
      story_reset_again_in_an_outage },
    { "SIM-50o", "a reset holds for the second of two excused members", story_reset_between_two_outages },
    { "SIM-50p", "WAIT counts a peer only once it has removed what was collected", story_wait_for_a_collected_delete },
    { "SIM-50q", "a node leaves only once a peer has removed what it collected", story_leave_after_a_collected_delete },
    { "SIM-50r", "a member that keeps restarting holds no memory back", story_memory_in_a_crash_loop },
    { "SIM-50s", "... for random up and down times", crash_loop_run },
    { "SIM-50t", "... and applications read what they expect, also on that member",
      story_applications_in_a_crash_loop },
    { "SIM-50u", "the clients of a member on probation read what they would otherwise", story_clients_on_probation },
    { "SIM-60", "corruption destroys a collected DEL while the only healthy member is away",
      story_corruption_destroys_a_delete },
    { "SIM-60b", "a node returns with the last copy of an entry that its peers lost", story_last_copy_returns },
    { "SIM-60c", "a node reconciles with a restarted peer that never saw the tombstone", story_resync_with_a_newcomer },
    { "SIM-60d", "nodes keep a tombstone whose absence they could not vouch for",
      story_incomplete_nodes_keep_tombstones },
    { "SIM-60e", "deleted counters are written again while a node reconciles", story_writes_during_a_resync },
    { "SIM-65", "machines are replaced faster than --forget-after-ms", story_rolling_replacement },
    { "SIM-65b", "the minority side of a partition forgets nobody", story_minority_forgets_nobody },
    { "SIM-65c", "a member that a peer reaches is not forgotten", story_reachable_member_is_kept },
    { "SIM-65d", "a random run in which members are forgotten automatically", story_random_removals },
    { "SIM-65e", "a node rejoins while the only member that finalized its writes is down",
      story_rejoin_after_finalization },
    { "SIM-70", "expired and deleted entries of a replaced disk are freed", story_retirement },
    { "SIM-70b", "... not while their TTL can be extended", story_retirement_awaits_extensions },
    { "SIM-70c", "a forgotten node returns after its entries were retired", story_retired_owner_returns },
    { "SIM-70d", "a random run with every command and lost disks leaves nothing behind", story_random_retirement },
    { "SIM-70e", "a TTL stays until the owners have discarded what it ends", story_retirement_awaits_owners },
    { "SIM-80", "a sliding TTL loses no increment", story_sliding_ttls },
    { "SIM-80b", "a fixed window lasts until its reported expiry", story_fixed_windows },
    { "SIM-80c", "a gauge keeps its increments and decrements", story_gauges },
    { "SIM-80d", "a collector reads each increment once", story_collector },
    { "SIM-80e", "a retried increment counts once, and expires", story_ids_with_ttls },
    { "SIM-80f", "the first SET NX stands", story_seeding },
    { "SIM-80g", "a ban outlasts a concurrent SET NX", story_bans },
    { "SIM-80h", "sequential commands behave as on Redis", story_sequential_commands },
    { "SIM-81", "keys of every type keep their writes until they expire", story_typed_ttls },
    { "SIM-81b", "a retried decimal increment counts once", story_decimals_with_ids },
    { "SIM-82", "conflicting writes of every type converge as expected under random faults",
      story_types_in_any_faults },
    { "SIM-82b", "... and after outages", story_types_in_outages },
    { "SIM-82c", "... and after disks were copied or rolled back", story_types_in_divergence },
    { "SIM-82d", "... and with the storing commands of sets and sorted sets", story_types_with_stores },
};
_Static_assert(sizeof scenarios / sizeof *scenarios <= SCENARIOS_MAX, "the tally has a place for each");

uint32_t scenarios_count(void)
{
    return sizeof scenarios / sizeof *scenarios;
}

const struct scenario *scenario_at(uint32_t index)
{
    return &scenarios[index];
}

const struct scenario *scenario_find(const char *name, uint32_t *ret_index)
{
    for (uint32_t i = 0; i < scenarios_count(); i++) {
        if (strcmp(scenarios[i].name, name) != 0) continue;
        *ret_index = i;
        return &scenarios[i];
    }
    return NULL;
}
