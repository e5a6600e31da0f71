#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of the level strict (docs/internals/STRICT.md): strict.py [histories] [mutation].

It has no lock, ballots or clock, since safety must not depend on them: any node may start a turn at any time, and any
message may be late or lost. A set of writes stands for a version vector. The oracle uses only what clients are told.
"""
import random
import sys
from dataclasses import dataclass, field
from typing import Optional

STEPS = 150
MUTATIONS = ("half_suffices", "floor_unchecked", "only_own_writes", "votes_before_sync", "restart_clears_floor",
             "empty_disk_votes", "one_source_fewer", "any_member_list", "fresh_node_is_alone",
             "empty_sources_count", "new_node_has_learners")

Writes = frozenset[int]
Members = frozenset[int]


@dataclass
class Turn:
    before: Writes                     # what the node held when the turn began
    acknowledged: Writes               # what clients had been shown by then
    shown: Writes                      # what the commands read or wrote
    write: Optional[int]
    after: Optional[Writes] = None     # what the voters must store; None until it is on this node's disk
    votes: set[int] = field(default_factory=set)


@dataclass
class Node:
    joined: Members
    removed: Members = frozenset()
    learners: Members = frozenset()    # they have joined, but do not count yet
    promoted: Members = frozenset()    # the former learners
    held: Writes = frozenset()
    disk: Writes = frozenset()
    floor: Writes = frozenset()        # a turn must have seen these to get this node's vote
    enrolled_for: Members = frozenset()
    sources: dict[int, bool] = field(default_factory=dict)  # whether each had ever enrolled
    turn: Optional[Turn] = None

    def members(self) -> Members:
        return self.joined - self.removed - self.learners


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation = random.Random(seed), mutation
        founders = frozenset(range(self.random.choice((2, 3, 3, 3, 4))))
        self.nodes = {name: Node(founders, enrolled_for=founders) for name in founders}
        self.next_name, self.writes = len(founders), 0
        self.acknowledged: list[Turn] = []
        self.group = sorted(founders)

    def is_enrolled(self, node: Node) -> bool:
        if len(node.joined) == 1:  # it has configured peers, and has met none
            return self.mutation == "fresh_node_is_alone"
        return node.enrolled_for == node.members() or len(node.members()) == 1

    def agree(self, a: Node, b: Node) -> bool:
        return a.members() == b.members() or self.mutation == "any_member_list"

    def learn(self, node: Node, joined: Members, removed: Members) -> None:
        before = node.members()
        if self.is_enrolled(node) or self.mutation == "new_node_has_learners":
            node.learners |= joined - node.joined
        node.joined, node.removed = node.joined | joined, node.removed | removed
        self.note_change(node, before)

    def note_change(self, node: Node, before: Members) -> None:
        if node.members() != before:
            node.sources = {}
            if node.turn:
                node.turn.votes = set()

    # --- The protocol ---

    def gossip(self, name: int, peer: int) -> None:
        self.learn(self.nodes[name], self.nodes[peer].joined, self.nodes[peer].removed)

    def promote(self, name: int, _: int) -> None:
        """At any time: waiting until the learners have caught up serves only availability."""
        node = self.nodes[name]
        before = node.members()
        node.promoted, node.learners = node.promoted | node.learners, frozenset()
        self.note_change(node, before)

    def replicate(self, name: int, peer: int) -> None:
        self.nodes[name].held |= self.nodes[peer].disk

    def enrol(self, name: int, peer: int) -> None:
        node, source = self.nodes[name], self.nodes[peer]
        if name == peer or not self.agree(node, source):
            return
        node.disk = node.held = node.held | source.floor
        node.floor |= source.floor
        node.sources[peer] = bool(source.enrolled_for) or self.mutation == "empty_sources_count"
        needed = (len(node.members()) + 1) // 2 - (self.mutation == "one_source_fewer")
        if sum(node.sources.values()) >= needed or len(node.sources) == len(node.members()) - 1:
            node.enrolled_for = node.members()

    def run(self, name: int, _: int) -> None:
        node = self.nodes[name]
        if node.turn and self.random.random() < 0.8 or not self.is_enrolled(node):
            return
        before, write = node.held, None
        if self.random.random() < 0.7:
            write = self.writes = self.writes + 1
            node.held |= {write}
        node.turn = Turn(before, frozenset().union(*(turn.shown for turn in self.acknowledged)), node.held, write)

    def vote(self, name: int, peer: int) -> None:
        node, voter, turn = self.nodes[name], self.nodes[peer], self.nodes[name].turn
        if not turn or not self.is_enrolled(node) or not self.is_enrolled(voter) or not self.agree(node, voter):
            return
        own = frozenset() if turn.write is None else frozenset({turn.write})
        if turn.after is None:
            node.disk = node.held
            turn.after = own if self.mutation == "only_own_writes" else node.held
        if name not in turn.votes and peer != name:  # a node votes for its own turn first
            return
        if not voter.floor <= turn.before | own and self.mutation != "floor_unchecked":
            return
        voter.held |= turn.after
        voter.floor |= turn.after
        if self.mutation != "votes_before_sync":
            voter.disk = voter.held
        turn.votes.add(peer)
        if 2 * len(turn.votes) + (self.mutation == "half_suffices") > len(node.members()):
            self.acknowledged.append(turn)
            node.turn = None

    def whole_turn(self, name: int, _: int) -> None:
        self.run(name, name)
        for peer in [name, *self.random.sample(self.group, len(self.group))]:
            self.vote(name, peer)

    # --- Faults ---

    def restart(self, name: int, _: int) -> None:
        node = self.nodes[name]
        node.held, node.turn, node.sources = node.disk, None, {}
        node.floor = frozenset() if self.mutation == "restart_clears_floor" else node.disk
        if self.mutation == "promotion_not_journaled":
            node.learners |= node.promoted

    def partition(self, name: int, _: int) -> None:
        self.group = [other for other in self.nodes if other == name or self.random.random() < 0.6]

    def is_settled(self) -> bool:
        """The condition of the promise: disks are lost, and members removed, one at a time."""
        return all(self.is_enrolled(node) and node.members() == set(self.nodes) for node in self.nodes.values())

    def lose_disk(self, name: int, _: int) -> None:
        if not self.is_settled() or len(self.nodes) < 3:
            return
        members = self.nodes[name].members()
        self.nodes[name] = Node(frozenset({name}), enrolled_for=members if self.mutation == "empty_disk_votes"
                                else frozenset())

    def join(self, name: int, _: int) -> None:
        if len(self.nodes) >= 6 or not self.is_enrolled(self.nodes[name]):
            return
        for _ in range(self.random.choice((1, 1, 2))):
            new, self.next_name = self.next_name, self.next_name + 1
            self.nodes[new] = Node(frozenset({new}))
            self.group.append(new)
            self.gossip(name, new)
            self.gossip(new, name)

    def remove(self, name: int, peer: int) -> None:
        if name != peer and self.is_settled() and len(self.nodes) > 2:
            del self.nodes[peer]
            self.group.remove(peer)
            self.learn(self.nodes[name], frozenset(), frozenset({peer}))

    def is_right(self) -> bool:
        steps = (self.gossip, self.promote, self.replicate, self.enrol, self.run, self.vote, self.whole_turn,
                 self.restart, self.partition, self.lose_disk, self.join, self.remove)
        weights = [8, 6, 8, 16, 3, 6, 8, 1, 4] + [self.random.choice((0, 1, 2)) for _ in range(3)]
        for step in self.random.choices(steps, weights, k=STEPS):
            step(self.random.choice(self.group), self.random.choice(self.group))
        return self.satisfies_oracle()

    def satisfies_oracle(self) -> bool:
        writers = [turn for turn in self.acknowledged if turn.write is not None]
        return (all(turn.acknowledged <= turn.shown for turn in self.acknowledged)
                and all(a.write in b.shown or b.write in a.shown for a in writers for b in writers))


def is_right(seed: int, mutation: str) -> bool:
    return World(seed, mutation).is_right()


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = count_wrong(count, *sys.argv[2:3])
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
