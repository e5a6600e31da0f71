#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of the level strict (docs/internals/STRICT.md): strict.py [histories] [mutation].

It has no lock, clock or failure detector, since safety must not depend on them: any node may start a turn or suggest
any voters at any time, any message may be late or lost, and member lists are arbitrary once the region has voters. A
set of writes stands for a version vector. The oracle uses only what clients are told, and which writes ever take
effect. A region has one to five voters. Its turns have one serial order, whatever it and its nodes are named.
"""
import sys

from voting.histories import World
from voting.identity import IdentityWorld
from voting.origin_scripts import ORIGIN_SCRIPTS, is_origin_script_right
from voting.origins import OriginIdentityWorld, OriginWorld
from voting.scripts import SCRIPTS, is_script_right

MUTATIONS = ("publishes_before_vote", "half_suffices", "accepts_below_promise", "promises_twice",
             "promise_not_synced", "value_not_synced", "empty_value_not_synced", "floor_not_synced", "ignores_value",
             "completes_any_value", "skips_empty_value", "ignores_floors", "restart_clears_floor", "keeps_right",
             "runs_before_learning", "empty_disk_votes", "lost_voters_add_up", "any_configuration",
             "members_are_voters", "old_voters_suffice", "new_voters_suffice", "ignores_stop", "runs_after_stop",
             "keeps_old_value", "configuration_not_synced", "majority_founds", "removal_overrides",
             # What release 0.7.0 did
             "drops_configuration", "drops_value", "moves_at_once", "sole_voter_ignores_peers", "ignores_members",
             # Names, directories and peers
             "drops_promise", "copy_keeps_token", "rename_keeps_seat", "founds_with_number_one", "ignores_peers",
             "founding_ignores_value", "one_intact_suffices", "stop_needs_a_seat", "meets_without_catching_up",
             "corrupt_keeps_value", "marked_member_is_gone", "sole_voter_drops_write", "awaits_only_connected",
             # Regions
             "moving_node_loses_token", "empty_node_moves_at_once", "never_renames", "one_node_renames",
             "renames_with_number_one", "leaves_no_forward", "ignores_forward", "forward_not_synced",
             "region_ends_seat")
# Of origins that learn the outcome themselves.
ORIGIN_MUTATIONS = ("proposal_is_a_vote", "message_precedes_sync", "message_of_any_number", "origin_needs_no_vote",
                    "origin_vote_not_synced", "origin_takes_later_value", "origin_in_any_electorate",
                    "any_two_voters_suffice", "pair_ignores_tokens", "pair_ignores_seats", "replies_without_merging")
# Each of these drops a check that the others make redundant, so no history fails.
ORIGIN_VARIANTS = ("only_origin_counts", "only_runner_counts", "message_after_the_turn", "message_of_any_electorate")


def are_scripts_right(mutation: str) -> bool:
    return all(is_script_right(history, mutation) for history in SCRIPTS)


def is_right(seed: int, mutation: str) -> bool:
    return (IdentityWorld if seed % 2 else World)(seed, mutation).is_right()


def are_origin_scripts_right(mutation: str) -> bool:
    return all(is_origin_script_right(history, mutation) for history in ORIGIN_SCRIPTS)


def origin_world(seed: int, mutation: str) -> OriginWorld:
    return (OriginIdentityWorld if seed % 2 else OriginWorld)(seed, mutation)


def count_wrong(histories: int, mutation: str = "") -> int:
    """Each seed runs without and with forwarded turns."""
    wrong = sum(not (is_right(seed, mutation) and origin_world(seed, mutation).is_right()) for seed in range(histories))
    return wrong + (not are_scripts_right(mutation)) + (not are_origin_scripts_right(mutation))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = count_wrong(count, *sys.argv[2:3])
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
