# SPDX-License-Identifier: Apache-2.0
"""Scripted histories of a region of three."""
from typing import Callable

from .identity import IdentityWorld
from .protocol import BALLOT, Configuration, Node, Round


class Script(IdentityWorld):
    """Histories that random ones rarely reach."""

    def __init__(self, mutation: str, voters: int):
        super().__init__(0, mutation, voters)
        self.is_available = True  # wherever the script expects a turn to succeed
        for node in self.nodes.values():
            self.install(node, self.configuration_of(1, self.nodes))
            node.journaled = (node.configuration, node.acceptor)

    def phase(self, name: int, *voters: int) -> None:
        if not self.nodes[name].round:
            self.begin(name, name)
        r = self.nodes[name].round
        for voter in voters if r else ():
            if r:
                self.deliver(r, voter)
        self.advance(name, name)

    def probe(self, name: int, *voters: int) -> None:
        self.nodes[name].highest = max(node.highest for node in self.nodes.values())
        self.nodes[name].chosen = 0
        self.begin(name, name)
        self.phase(name, *voters)
        self.phase(name, *voters)

    def turn(self, name: int, *voters: int) -> None:
        self.probe(name, *voters)
        self.phase(name, *voters)

    def read_bars_a_failed_write(self) -> None:
        self.probe(0, 0, 1, 2)
        self.phase(0, 0)
        self.write_odds = 0
        self.turn(1, 1, 2)
        self.restart(2, 2)
        self.probe(0, 0, 2)

    def promise_outlives_a_restart(self) -> None:
        self.turn(0, 0, 1)
        self.phase(1, 1, 2)
        self.restart(2, 2)
        self.phase(0, 0, 2)
        self.phase(1, 1, 2)
        self.phase(1, 1, 2)

    def two_nodes_draw_one_ballot(self) -> None:
        for _ in range(3):
            self.phase(0, 0, 1)
            self.phase(2, 1, 2)

    def write_outlives_a_disk(self) -> None:
        self.turn(0, 0, 1)
        self.lose_disk(1, 2)
        self.turn(2, 1, 2)

    def stop_is_repeated_with_a_higher_ballot(self) -> None:
        """Node 2 then has the highest number, but of the previous configuration."""
        self.suggestion = self.configuration_of(2, self.nodes)
        self.probe(0, 0, 1)
        self.suggestion = None
        self.deliver(Round(self.nodes[2].configuration, 9 * BALLOT, self.nodes[1].acceptor), 2)
        self.gossip_with_all(0, 0)
        self.nodes[2].highest = 0
        self.turn(0, 0, 1)
        self.turn(2, 1, 2)

    def change(self, name: int, names: tuple[int, ...], *voters: int) -> None:
        """The node must have the next number."""
        self.suggestion = self.configuration_of(self.nodes[name].configuration.number + 1, names)
        self.begin(name, name)
        self.suggestion = None
        self.phase(name, *voters)

    def next_voter_lacks_a_write(self) -> None:
        self.turn(0, 0, 1)
        self.change(0, (2,), 0, 1)
        self.gossip(2, 0)
        self.turn(2, 2)

    def old_voters_miss_the_stop(self) -> None:
        self.probe(0, 0, 1)
        self.change(0, (0,), 0)
        self.turn(0, 0)
        self.turn(2, 1, 2)

    def stale_node_asks_for_votes(self) -> None:
        self.probe(0, 0, 1)
        self.change(0, (0,), 0, 1)
        self.gossip(1, 0)
        self.turn(0, 0)
        self.turn(2, 1, 2)

    def third_founder_is_removed(self) -> None:
        for node in self.nodes.values():
            node.configuration = Configuration()
        self.nodes[2].members = frozenset({2})
        for _ in range(2):  # the first probe may choose a configuration
            self.turn(0, 0, 1)
            self.install(self.nodes[1], self.nodes[0].configuration)
            self.turn(2, 2)

    def timer_removes_the_majority(self) -> None:
        self.turn(0, 0, 1)
        self.nodes[2].members = frozenset({2})
        self.turn(2, 2)

    # --- Names and directories ---

    def serve(self, *names: int) -> bool:
        """The first node tries to run a turn with these, after any stops. Returns whether one was acknowledged."""
        before = len(self.acknowledged)
        for _ in range(4):
            self.turn(names[0], *names)
            if len(self.acknowledged) > before:
                return True
            for peer in names:
                self.hear(peer, names[0])
        return False

    def seat(self, *names: int) -> None:
        self.probe(0, *self.nodes)
        self.change(0, names, *self.nodes)
        self.meet()
        self.probe(0, *self.nodes)

    def all_are_copied(self) -> None:
        self.turn(0, 0, 1)
        self.copy_all()

    def copies_get_a_late_proposal(self) -> None:
        self.turn(0, 0, 1)
        self.phase(0, 0)
        self.turn(1, 1, 2)
        self.copy(1, 1)
        self.copy(2, 2)
        self.phase(0, 1, 2)

    def copy_is_outdated(self) -> None:
        self.save_copy(1, 1)
        self.turn(0, 0, 1)
        self.use_outdated_copy(1, 1)
        self.serve(2, 1)

    def copy_is_of_a_former_sole_voter(self) -> None:
        self.seat(0)
        self.save_copy(0, 0)
        self.copies[0].members = frozenset({0})
        self.seat(0, 1, 2)
        self.turn(1, 1, 2)
        self.nodes[0] = self.copies[0]
        self.copy(0, 0)
        self.serve(0)

    def corrupt_journal_has_lost_the_floor(self) -> None:
        self.turn(0, 0, 1)
        self.phase(0, 0)
        self.corrupt(0, 0)

    def directories_are_cloned_under_new_names(self) -> None:
        """The clones mark seats whose nodes still run, and these go on without the third."""
        self.turn(0, 0, 1)
        for node in self.nodes.values():
            node.forced_out = frozenset(self.nodes)
        self.is_available = self.serve(1, 2)

    def names_are_swapped(self) -> None:
        self.turn(0, 0, 1)
        self.nodes[0], self.nodes[2] = self.nodes[2], self.nodes[0]
        for name, former in ((0, 2), (2, 0)):
            self.copy(name, name)
            self.nodes[name].forced_out |= {former}
        self.heal()
        self.serve(0)

    def all_are_renamed(self) -> None:
        self.turn(0, 0, 1)
        self.rename_all()

    def majority_is_renamed(self) -> None:
        """Only the renamed nodes, which have no seats, have the write. The third is cut off, and must wait for them."""
        self.turn(0, 0, 1)
        self.rename(0, 0)
        self.rename(1, 1)
        self.heal()
        self.group = [2]
        self.serve(2)

    def only_a_copy_keeps_its_name(self) -> None:
        self.turn(0, 0, 1)
        self.rename(0, 0)
        self.rename(1, 1)
        self.copy(2, 2)
        self.heal()
        self.serve(2)

    def all_are_renamed_during_a_stop(self) -> None:
        self.turn(0, 0, 1)
        self.change(0, (0, 1), 0)
        self.rename_all()

    def departed_node_returns_after_renames(self) -> None:
        self.seat(0, 1)
        departed = self.nodes.pop(2)
        for node in self.nodes.values():
            node.members -= {2}
        self.rename_all()
        self.heal()
        self.is_available = self.serve(3, 4)
        self.restart(3, 3)
        self.nodes[2] = departed

    def sole_voter_gets_peers(self) -> None:
        """It has founded a region of its own, whose number prevails."""
        self.turn(0, 0, 1)
        self.nodes[3] = Node(next(self.tokens), frozenset({3}), unmet=frozenset({0, 1, 2}))
        self.install(self.nodes[3], self.configuration_of(2, (3,)))
        self.serve(3)
        self.heal()
        self.serve(3)

    def sole_voter_loses_power_and_joins_a_cluster(self) -> None:
        self.seat(0, 1, 2)
        self.nodes[3] = Node(next(self.tokens), frozenset({3}))
        self.install(self.nodes[3], self.configuration_of(1, (3,)))
        self.turn(3, 3)
        self.restart(3, 3)
        self.nodes[3].unmet = frozenset({0, 1, 2})
        self.heal()
        self.replicate(0, 3)

    # --- Regions ---

    def region_is_partly_renamed(self) -> None:
        self.turn(0, 0, 1)
        self.set_region("east", 2)
        self.is_available = self.serve(2, 1) and self.serve(0, 1) and self.nodes[2].configuration.region == ""
        self.set_region("", 2)

    def empty_node_has_the_new_region(self) -> None:
        self.turn(0, 0, 1)
        self.start_empty(2, "east")
        self.meet()
        self.serve(2)

    def rename_region(self) -> None:
        """Only node 0 learns that the stop is chosen."""
        self.turn(0, 0, 1)
        self.replicate(1, 0)
        self.set_region("east", 0, 1, 2)
        self.probe(0, 0, 1, 2)

    def region_is_renamed_and_back(self) -> None:
        self.rename_region()
        self.is_available = self.recovers()
        self.set_region("", 0, 1, 2)

    def all_revert_before_switching(self) -> None:
        self.rename_region()
        self.set_region("", 0, 1, 2)

    def first_node_to_switch_is_cut_off(self) -> None:
        self.rename_region()
        self.serve(0)
        self.group = [1, 2]
        self.hear(1, 0)
        self.is_available = self.serve(1, 2)

    def third_name_before_switching(self) -> None:
        self.rename_region()
        self.set_region("west", 2)
        self.meet()
        self.serve(0, 1)
        self.serve(2)

    def one_reverts_after_switching(self) -> None:
        self.rename_region()
        self.meet()
        self.journal(self.nodes[2])
        self.set_region("", 2)
        self.serve(0, 1)
        self.serve(2)

    def first_to_switch_loses_its_disk(self) -> None:
        self.rename_region()
        self.start_empty(0, "east")
        self.serve(0)

    def only_the_proposer_has_switched(self) -> None:
        """The seats of the others count, although these still report the former region."""
        self.rename_region()
        switched = self.nodes[0].configuration
        self.nodes[0].members = frozenset({0})
        self.serve(0)
        for name in 1, 2:
            self.learn_stop(self.nodes[name], "", switched)
        self.serve(1, 2)

    def node_misses_the_rename(self) -> None:
        self.turn(0, 0, 1)
        self.replicate(1, 0)
        self.set_region("east", 0, 1, 2)
        self.probe(0, 0, 1)
        self.serve(0, 1)
        self.restart_group(2, 2)
        self.is_available = self.serve(1, 2)


SCRIPTS = (
    Script.read_bars_a_failed_write, Script.promise_outlives_a_restart, Script.write_outlives_a_disk,
    Script.stop_is_repeated_with_a_higher_ballot, Script.next_voter_lacks_a_write, Script.old_voters_miss_the_stop,
    Script.stale_node_asks_for_votes, Script.third_founder_is_removed, Script.all_are_copied,
    Script.copies_get_a_late_proposal, Script.copy_is_outdated, Script.copy_is_of_a_former_sole_voter,
    Script.corrupt_journal_has_lost_the_floor, Script.directories_are_cloned_under_new_names, Script.names_are_swapped,
    Script.all_are_renamed, Script.majority_is_renamed, Script.all_are_renamed_during_a_stop,
    Script.departed_node_returns_after_renames, Script.sole_voter_gets_peers,
    Script.sole_voter_loses_power_and_joins_a_cluster, Script.region_is_partly_renamed,
    Script.empty_node_has_the_new_region, Script.region_is_renamed_and_back, Script.all_revert_before_switching,
    Script.first_node_to_switch_is_cut_off, Script.third_name_before_switching, Script.one_reverts_after_switching,
    Script.first_to_switch_loses_its_disk, Script.node_misses_the_rename, Script.timer_removes_the_majority,
    Script.only_a_copy_keeps_its_name, Script.only_the_proposer_has_switched, Script.two_nodes_draw_one_ballot,
)


def is_script_right(history: Callable[[Script], None], mutation: str) -> bool:
    script = Script(mutation, 3)
    history(script)
    return script.is_available and script.recovers() and script.is_serializable()
