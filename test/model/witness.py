#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of replays beside deletions (docs/internals/METERS.md): witness.py [histories] [mutation].

Clients send events to any node and delete the meter. Nodes exchange their state in any order, and a deletion can arrive
in parts. Once all is delivered, an event counts if it was sent after the reply to every deletion. It does not count if
the only deletion had seen all its attempts. handover.py covers where ids are stored, and meters.py their duplicates."""
import random
import sys
from dataclasses import dataclass, field
from typing import Iterator, NamedTuple

NODES = 3
EVENTS = 3
LEASE = 8  # steps
MUTATIONS = ("no_witness", "long_lease", "delete_does_not_wait", "settles_unreplicated", "one_poll",
             "restores_cleared")


class Write(NamedTuple):
    stamp: int
    event: int
    is_witness: bool = False


@dataclass
class Node:
    writes: set[Write] = field(default_factory=set)
    cleared: set[Write] = field(default_factory=set)
    lease_end: int = 0

    def receive(self, sender: "Node") -> None:
        self.writes |= sender.writes
        self.cleared |= sender.cleared

    def counts(self, event: int) -> bool:
        return any(write.event == event and not write.is_witness for write in self.writes - self.cleared)


class Deletion(NamedTuple):
    time: int
    seen: frozenset[Write]


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation, self.time = random.Random(seed), mutation, 0
        self.deletes_from, self.deletions_max = self.random.randrange(20, 60), self.random.choice((1, 1, 2))
        self.renews_below = self.random.choice((15, 22))  # with few leases, there are many witnesses
        self.nodes = [Node() for _ in range(NODES)]
        self.renewals = [self.renew_lease(node) for node in self.nodes]
        self.corrector = self.correct(self.nodes[0])
        self.deletions: list[Deletion] = []
        self.attempts: set[Write] = set()  # what clients have written
        self.owed: set[int] = set()  # events that were sent after the reply to every deletion

    def poll(self, node: Node) -> Iterator[None]:
        for other in self.nodes:
            node.receive(other)
            yield

    def renew_lease(self, node: Node) -> Iterator[None]:
        while True:
            started = self.time
            yield from self.poll(node)
            node.lease_end = started + LEASE * (3 if self.mutation == "long_lease" else 1)

    def correct(self, node: Node) -> Iterator[None]:
        settled: set[Write] = set()
        replicated: set[Write] = set()
        missing: set[Write] = set()
        while True:
            yield from self.poll(node)
            witnesses = {write for write in node.writes - settled if write.is_witness}
            if self.mutation != "restores_cleared":
                witnesses -= node.cleared
            was_missing, missing = missing, {witness for witness in witnesses if not node.counts(witness.event)}
            settled |= (witnesses if self.mutation == "settles_unreplicated" else replicated) - missing
            for witness in missing if self.mutation == "one_poll" else missing & was_missing:
                node.writes.add(Write(self.time, witness.event))
            replicated = witnesses.intersection(*(other.writes for other in self.nodes)) - missing

    def is_acknowledged(self, deletion: Deletion) -> bool:
        return (self.mutation == "delete_does_not_wait" or self.time >= deletion.time + LEASE
                or all(deletion.seen <= node.cleared for node in self.nodes))

    def send(self, node: Node, event: int) -> None:
        is_replay = node.counts(event)
        if not is_replay or (self.time >= node.lease_end and self.mutation != "no_witness"):
            node.writes.add(Write(self.time, event, is_replay))
            self.attempts.add(Write(self.time, event, is_replay))
        if all(self.is_acknowledged(deletion) for deletion in self.deletions):
            self.owed.add(event)

    def delete(self, node: Node) -> None:
        self.deletions.append(Deletion(self.time, frozenset(node.writes)))
        node.cleared |= node.writes
        self.owed.clear()

    def step(self, cut_off: int) -> None:
        self.time += 1
        index, peer = self.random.sample(range(NODES), 2)
        node, dice = self.nodes[index], self.random.randrange(24)
        if dice < 6:
            self.send(node, self.random.randrange(EVENTS))
        elif dice < 8 and self.time > self.deletes_from and len(self.deletions) < self.deletions_max:
            self.delete(node)
        elif dice < 11 and cut_off not in (index, peer):
            self.nodes[peer].receive(node)
        elif dice < 15 and cut_off not in (index, peer):
            self.nodes[peer].cleared |= {write for write in sorted(node.cleared) if self.random.randrange(2)}
        elif cut_off == NODES:
            for _ in range(self.random.randrange(1, 2 * NODES)):
                next(self.renewals[index] if dice < self.renews_below else self.corrector)

    def heal(self) -> None:
        for _ in range(4 * NODES):
            self.time += 1
            next(self.corrector)

    def is_right(self, event: int) -> bool:
        if not self.nodes[0].counts(event):
            return event not in self.owed
        attempts = {write for write in self.attempts if write.event == event}
        return len(self.deletions) != 1 or not attempts <= self.deletions[0].seen


def is_right(seed: int, mutation: str) -> bool:
    world = World(seed, mutation)
    for _ in range(100):
        cut_off = min(world.random.randrange(2 * NODES), NODES)  # NODES: none
        for _ in range(world.random.randrange(20)):
            world.step(cut_off)
        if world.deletions and world.random.randrange(2):
            break
    world.heal()
    return all(world.is_right(event) for event in range(EVENTS))


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = count_wrong(count, *sys.argv[2:3])
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
