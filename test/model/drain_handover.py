# SPDX-License-Identifier: Apache-2.0
"""A model of how a leaving node hands its undrained increments to a member (src/node/drain_handover.h).

Usage: drain_handover.py [histories] [mutation]

Nodes increment and drain one counter, take new replica IDs, and leave or give up leaving. Entries replicate one at a
time, in any order. No history may drain more than was added, and after a final round of drains nothing may remain."""
import random
import sys
from dataclasses import dataclass, field
from typing import NamedTuple, Optional

MUTATIONS = ("leaver_keeps_its_id", "leaver_keeps_former_ids", "heir_does_not_wait", "heir_of_heir_gets_nothing",
             "former_ids_are_not_listed")
NODES = 4


class Entry(NamedTuple):
    seq: int
    net: int
    baselines: dict[int, int]  # by replica: the net that a drain has cleared


class Handover(NamedTuple):
    heir: int
    seqs: dict[int, int]  # by replica: the last seq of the counter


@dataclass
class Node:
    ids: list[int]  # the current one is last
    entries: dict[int, Entry] = field(default_factory=dict)
    handovers: dict[int, Handover] = field(default_factory=dict)  # by the replica that wrote it
    has_handed_over: bool = False

    def entry(self, replica: int) -> Entry:
        return self.entries.get(replica, Entry(0, 0, {}))


class Cluster:
    def __init__(self, mutation: Optional[str]) -> None:
        self.mutation = mutation
        self.nodes = [Node([number]) for number in range(NODES)]
        self.next_id = NODES
        self.added = self.drained = 0

    def inherits(self, node: Node, replica: int) -> bool:
        for _ in range(1 if self.mutation == "heir_of_heir_gets_nothing" else len(node.handovers)):
            handover = next((one for one in node.handovers.values() if replica in one.seqs), None)
            if not handover:
                return False
            is_complete = all(node.entry(id).seq >= seq for id, seq in handover.seqs.items())
            if not is_complete and self.mutation != "heir_does_not_wait":
                return False
            replica = handover.heir
            if replica in node.ids:
                return True
        return False

    def add(self, node: Node) -> None:
        own = node.entry(node.ids[-1])
        node.entries[node.ids[-1]] = Entry(own.seq + 1, own.net + 1, own.baselines)
        self.added += 1

    def drain(self, node: Node) -> None:
        own = node.entry(node.ids[-1])
        baselines = dict(own.baselines)
        for replica, entry in node.entries.items():
            if replica in node.ids or self.inherits(node, replica):
                cleared = max(other.baselines.get(replica, 0) for other in node.entries.values())
                self.drained += max(0, entry.net - cleared)
                baselines[replica] = max(entry.net, cleared)
        node.entries[node.ids[-1]] = Entry(own.seq + 1, own.net, baselines)

    def rotate(self, node: Node) -> None:
        """A node that has handed over does this before its next write."""
        if node.has_handed_over and self.mutation == "leaver_keeps_its_id":
            node.ids = node.ids[-1:]
        else:
            keeps_chain = not node.has_handed_over or self.mutation == "leaver_keeps_former_ids"
            node.ids = [*(node.ids if keeps_chain else []), self.next_id]
            self.next_id += 1
        node.has_handed_over = False

    def hand_over(self, node: Node, heir: Node) -> None:
        listed = node.ids[-1:] if self.mutation == "former_ids_are_not_listed" else node.ids
        node.handovers[node.ids[-1]] = Handover(heir.ids[-1], {id: node.entry(id).seq for id in listed})
        node.has_handed_over = True

    def replicate(self, source: Node, target: Node, rng: random.Random, share: float) -> None:
        for replica, entry in source.entries.items():
            if rng.random() < share and entry.seq > target.entry(replica).seq:
                target.entries[replica] = entry
        target.handovers.update({id: one for id, one in source.handovers.items() if rng.random() < share})


def is_right(seed: int, mutation: Optional[str] = None) -> bool:
    rng, cluster = random.Random(seed), Cluster(mutation)
    for _ in range(60):
        node, other = rng.sample(cluster.nodes, 2)
        action = rng.choice(["add", "add", "drain", "drain", "replicate", "replicate", "rotate", "leave"])
        if action == "replicate":
            cluster.replicate(node, other, rng, 0.6)
        elif action == "rotate":
            cluster.rotate(node)
        elif node.has_handed_over:
            continue
        elif action != "leave":
            (cluster.add if action == "add" else cluster.drain)(node)
        elif not other.has_handed_over:  # the heir has confirmed that it stays
            cluster.hand_over(node, other)
        if cluster.drained > cluster.added:
            return False
    staying = [node for node in cluster.nodes if not node.has_handed_over]
    for source in cluster.nodes:
        for target in staying:
            cluster.replicate(source, target, rng, 1)
    for node in staying:
        cluster.drain(node)
    return cluster.drained == cluster.added


def count_wrong(histories: int, mutation: Optional[str] = None) -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    wrong = count_wrong(int(sys.argv[1]) if len(sys.argv) > 1 else 2000, sys.argv[2] if len(sys.argv) > 2 else None)
    print(f"{wrong} histories are wrong")
    sys.exit(wrong > 0)
