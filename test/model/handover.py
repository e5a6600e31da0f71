#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of the ids that a meter remembers (docs/internals/METERS.md): handover.py [histories] [mutation].

Nodes record and replay events, delete the meter and exchange their state in any order. Any node may start a handover,
and may abandon it after any step. The TTL of a deleted generation passes at any time. The oracle compares each reply
with the events that the node counts."""
import random
import sys
from dataclasses import dataclass, field
from typing import Iterator, NamedTuple

NODES = 3
EVENTS = 3
MUTATIONS = ("no_anchor", "unsettled_anchor", "unsettled_event", "no_poll", "drops_before_replicated", "one_copy",
             "cleared_receipt_is_replay", "stores_cleared", "anchor_of_deleted_meter")


class Write(NamedTuple):
    """An increment with its receipt, or a value of the anchor. The stamp is unique."""
    stamp: int
    event: int  # of an anchor: its writer
    generation: int


class Block(NamedTuple):
    stamp: int
    epoch: int
    events: frozenset[int]


@dataclass
class Node:
    increments: set[Write] = field(default_factory=set)
    anchors: set[Write] = field(default_factory=set)
    cleared: set[Write] = field(default_factory=set)  # what deletions have observed
    dropped: set[Write] = field(default_factory=set)  # receipts below the horizon
    copies: dict[int, Block] = field(default_factory=dict)  # of the only block, by writer
    block_deleted: int = 0

    def receive(self, sender: "Node") -> None:
        self.increments |= sender.increments
        self.anchors |= sender.anchors
        self.cleared |= sender.cleared
        self.dropped |= sender.dropped
        self.block_deleted = max(self.block_deleted, sender.block_deleted)
        for writer, copy in sender.copies.items():
            self.copies[writer] = max(copy, self.copies.get(writer, copy))

    def counts(self, event: int) -> bool:
        return any(write.event == event for write in self.increments - self.cleared)

    def generations(self) -> set[int]:
        """Only events make the meter exist, so a write joins one of theirs."""
        return {write.generation for write in self.increments - self.cleared}


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation, self.time = random.Random(seed), mutation, 0
        self.nodes = [Node() for _ in range(NODES)]
        self.handovers: dict[int, Iterator[None]] = {}

    def tick(self) -> int:
        self.time += 1
        return self.time

    def stored(self, node: Node, copy: Block | None) -> frozenset[int]:
        if not copy or copy.stamp < node.block_deleted:
            return frozenset()
        is_anchored = any(anchor.stamp == copy.epoch for anchor in node.anchors - node.cleared)
        return copy.events if is_anchored or self.mutation == "no_anchor" else frozenset()

    def is_replay(self, node: Node, event: int) -> bool:
        receipts = node.increments - node.dropped
        if self.mutation != "cleared_receipt_is_replay":
            receipts -= node.cleared
        copies = sorted(node.copies.values())[-1 if self.mutation == "one_copy" else 0:]
        return any(r.event == event for r in receipts) or any(event in self.stored(node, copy) for copy in copies)

    def delete(self, node: Node) -> None:
        node.cleared |= node.increments | node.anchors
        if node.copies:  # it writes only the members that the node has
            node.block_deleted = self.tick()

    def expire_deleted_generations(self) -> None:
        in_use = set().union(*(node.generations() for node in self.nodes))
        ended = {anchor for node in self.nodes for anchor in node.anchors if anchor.generation not in in_use}
        for node in self.nodes:
            node.cleared |= ended

    def lasting_anchors(self, node: Node) -> set[Write]:
        return {anchor for anchor in node.anchors - node.cleared
                if anchor.generation in node.generations() or self.mutation == "anchor_of_deleted_meter"}

    def hand_over(self, index: int) -> Iterator[None]:
        node = self.nodes[index]
        events = set.intersection(*(other.increments for other in self.nodes))
        anchors = set.intersection(*(other.anchors for other in self.nodes))
        for other in self.nodes if self.mutation != "no_poll" else []:
            yield
            node.receive(other)
        yield
        if self.mutation == "unsettled_event":
            events = set(node.increments)
        waiting = events - node.dropped - (set() if self.mutation == "stores_cleared" else node.cleared)
        if waiting and not self.lasting_anchors(node):
            node.cleared |= {anchor for anchor in node.anchors if anchor.event == index}  # a replica has one value
            node.anchors.add(Write(self.tick(), index, max(node.generations(), default=0)))
        usable = (node.anchors if self.mutation == "unsettled_anchor" else anchors) & self.lasting_anchors(node)
        if waiting and not usable:
            return
        if waiting:
            known = self.stored(node, node.copies.get(index))
            node.copies[index] = Block(self.tick(), min(usable).stamp, known | {write.event for write in waiting})
        for other in self.nodes if self.mutation != "drops_before_replicated" else []:
            yield
            other.receive(node)
        for other in self.nodes:  # the horizon travels apart from the entries
            other.dropped |= events

    def step(self) -> None:
        index, peer = self.random.sample(range(NODES), 2)
        node, dice = self.nodes[index], self.random.randrange(40)
        if dice < 5:
            event = self.random.randrange(EVENTS)
            if not self.is_replay(node, event):
                node.increments.add(Write(self.tick(), event, max(node.generations(), default=self.time)))
        elif dice < 15:
            self.nodes[peer].receive(node)
        elif dice < 16:
            self.delete(node)
        elif dice < 17:
            self.handovers.pop(index, None)  # a crash
        elif dice < 18:
            self.expire_deleted_generations()
        elif next(self.handovers.setdefault(index, self.hand_over(index)), self) is self:
            del self.handovers[index]

    def answers_rightly(self) -> bool:
        return all(self.is_replay(node, event) == node.counts(event) for node in self.nodes for event in range(EVENTS))


def is_right(seed: int, mutation: str) -> bool:
    world = World(seed, mutation)
    for _ in range(150):
        world.step()
        if not world.answers_rightly():
            return False
    return True


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = count_wrong(count, *sys.argv[2:3])
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
