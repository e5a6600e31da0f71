#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of early lock release (docs/internals/EXACT.md): early_release.py [histories] [mutation].

Nodes take turns under an ideal lock, and send each turn's write before it is synced. Links are ordered, but
independent of each other. A process may crash, and one machine or all of them may lose power. The last node runs a
release that knows nothing of this in some histories. The oracle remembers what clients were told."""
import random
import sys
from dataclasses import dataclass, field
from typing import NamedTuple

NODES = 3
MUTATIONS = ("keeps_id", "marker_not_synced", "read_does_not_wait", "relay_not_announced", "no_dependencies",
             "confirms_written", "sends_to_old_release", "closed_succession", "crash_costs_id")


class Write(NamedTuple):
    """The stamp is unique, and `seen` has the stamps of all writes that its command could read."""
    replica: int
    seq: int
    stamp: int
    seen: frozenset[int]


class Message(NamedTuple):
    write: Write
    is_unsynced: bool
    needs: frozenset[int]  # the sender's other unsynced writes
    position: int  # of the sender's journal; once that is synced, the needs no longer matter


@dataclass
class Node:
    replica: int
    is_old: bool = False
    journal: list[Write] = field(default_factory=list)
    synced: int = 0
    unsynced: set[int] = field(default_factory=set)  # stamps that may be on no disk
    has_marker: bool = False
    is_marker_synced: bool = False
    former: dict[int, float] = field(default_factory=dict)  # replica: the last seq that a drain takes
    replies: list[tuple[int, frozenset[int]]] = field(default_factory=list)  # journal position, what it shows

    def stamps(self) -> frozenset[int]:
        return frozenset(write.stamp for write in self.journal)

    def on_disk(self) -> set[int]:
        return {write.stamp for write in self.journal[:self.synced]}

    def version(self, replica: int) -> int:
        return sum(write.replica == replica for write in self.journal)


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation, self.stamp = random.Random(seed), mutation, 0
        self.nodes = [Node(replica) for replica in range(NODES)]
        self.nodes[-1].is_old = seed % 3 == 0
        self.links: dict[tuple[int, int], list[Message]] = {(a, b): [] for a in range(NODES) for b in range(NODES)}
        self.writers = list(range(NODES))  # by replica
        self.promised: set[int] = set()
        self.power_losses = 0
        self.is_wrong = False

    def reply(self, node: Node, has_written: bool) -> None:
        waits = has_written or (node.unsynced and self.mutation != "read_does_not_wait")
        own = [at + 1 for at, write in enumerate(node.journal) if write.replica == node.replica]
        node.replies.append((len(node.journal) if waits else max(own, default=0), node.stamps()))

    def write(self, node: Node) -> None:
        self.stamp += 1
        node.journal.append(Write(node.replica, node.version(node.replica) + 1, self.stamp, node.stamps()))
        node.unsynced.add(self.stamp)
        node.has_marker = not node.is_old
        self.reply(node, True)

    def sync(self, node: Node) -> None:
        node.synced, node.is_marker_synced = len(node.journal), node.has_marker
        node.unsynced.clear()

    def send(self, source: int, target: int, replica: int) -> None:
        """The first of the replica's writes that the target lacks."""
        node, peer, link = self.nodes[source], self.nodes[target], self.links[source, target]
        have = peer.stamps() | {message.write.stamp for message in link}
        write = next((w for w in node.journal if w.replica == replica and w.stamp not in have), None)
        if write is None:
            return
        is_own, is_unsynced = write.replica == node.replica, write.stamp in node.unsynced
        may_release = node.is_marker_synced or (node.has_marker and self.mutation == "marker_not_synced")
        if is_unsynced and ((is_own and not may_release) or (peer.is_old and self.mutation != "sends_to_old_release")):
            return
        is_announced = is_unsynced and not peer.is_old and (is_own or self.mutation != "relay_not_announced")
        others = {w.stamp for w in node.journal if w.stamp in node.unsynced and w.replica != write.replica}
        needs = frozenset(others if is_announced and self.mutation != "no_dependencies" else ())
        link.append(Message(write, is_announced, needs, len(node.journal)))

    def receive(self, source: int, target: int) -> None:
        node, link = self.nodes[target], self.links[source, target]
        if not link or not (link[0].needs <= node.stamps() or self.nodes[source].synced >= link[0].position):
            return
        write, is_unsynced, _, _ = link.pop(0)
        self.is_wrong |= any(w[:2] == write[:2] and w != write for w in node.journal)  # a reused sequence number
        if write.replica != node.replica and write.seq == node.version(write.replica) + 1:
            node.journal.append(write)
            if is_unsynced:
                node.unsynced.add(write.stamp)

    def confirm(self, node: Node) -> None:
        """What WAIT, GC and complete answers count."""
        self.promised |= node.stamps() if self.mutation == "confirms_written" else node.on_disk()

    def restart(self, index: int, loses_power: bool) -> None:
        node = self.nodes[index]
        if loses_power:
            self.power_losses += 1
            del node.journal[self.random.randint(node.synced, len(node.journal)):]
            node.has_marker = node.is_marker_synced
        if node.has_marker and (loses_power or self.mutation == "crash_costs_id") and self.mutation != "keeps_id":
            node.former[node.replica] = node.version(node.replica) if self.mutation == "closed_succession" else 1e9
            node.replica = len(self.writers)
            self.writers.append(index)
        node.has_marker = False
        node.replies.clear()
        self.sync(node)
        for pair in self.links:
            if index in pair:
                self.links[pair].clear()

    def take_turn(self, index: int) -> None:
        """The permissions follow the peers' writes, and the node runs once it has them all."""
        node = self.nodes[index]
        for peer in set(range(NODES)) - {index}:
            for replica in {write.replica for write in self.nodes[peer].journal if write not in node.journal}:
                self.send(peer, index, replica)
                self.receive(peer, index)
        is_local = self.random.randrange(4) == 0  # a write of the level `local` needs no lock
        if is_local or all(other.stamps() <= node.stamps() for other in self.nodes):
            self.write(node)

    def step(self) -> None:
        index, peer = self.random.sample(range(NODES), 2)
        node, dice = self.nodes[index], self.random.randrange(100)
        if dice < 30:
            self.take_turn(index)
        elif dice < 40:
            self.reply(node, False)
        elif dice < 80:
            self.send(index, peer, node.replica if dice < 70 else self.random.randrange(len(self.writers)))
            self.receive(index, peer)
        elif dice < 92:
            self.sync(node)
        elif dice < 96:
            self.confirm(node)
        else:
            self.restart(index, dice < 99)
        for each in self.nodes:
            self.promised.update(*(shown for position, shown in each.replies if position <= each.synced))
            each.replies = [reply for reply in each.replies if reply[0] > each.synced]

    def survives_power_loss(self) -> bool:
        """Whether the promises hold if all machines lose power now, and one of them has just written its cache back."""
        lucky = self.random.choice(self.nodes)
        left = {write for node in self.nodes for write in node.journal[:None if node is lucky else node.synced]}
        stamps = {write.stamp for write in left}
        on_disk = set().union(*(node.on_disk() for node in self.nodes))
        return self.promised <= on_disk and all(write.seen <= stamps for write in left)

    def is_drained_by_its_writer(self, write: Write) -> bool:
        node = self.nodes[self.writers[write.replica]]
        return write.replica == node.replica or write.seq <= node.former[write.replica]

    def is_right(self) -> bool:
        held = {write for node in self.nodes for write in node.journal}
        return (not self.is_wrong and len({write[:2] for write in held}) == len(held) and self.survives_power_loss()
                and all(map(self.is_drained_by_its_writer, held)) and len(self.writers) <= NODES + self.power_losses)


def is_right(seed: int, mutation: str) -> bool:
    world = World(seed, mutation)
    for _ in range(80):
        world.step()
        if not world.is_right():
            return False
    return True


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 300
    wrong = count_wrong(count, *sys.argv[2:3])
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
