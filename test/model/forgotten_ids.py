# SPDX-License-Identifier: Apache-2.0
"""The receipts that a cluster keeps for a forgotten member (docs/internals/IDS.md).

Usage: forgotten_ids.py [histories] [mutation]

Two nodes stay connected, and forget a third that is cut off. All three accept ids, restart and run out of memory. The
oracle: after the third has returned, each use of an id counts at least once. It counts exactly once unless memory was
short. A client may use an id again when the cluster no longer recognizes it, which it must not do after two windows.
"""
import random
import sys
from dataclasses import dataclass, field
from typing import Optional

MUTATIONS = ("no_hold", "not_stored", "drop_corrections", "dormant_replays", "reuse_is_copy", "late_copy_is_reuse")
WINDOW = 4
ABSENT = 2


@dataclass(frozen=True, order=True)
class Receipt:
    time: int
    writer: int
    id: int
    use: int  # known only to the oracle


@dataclass
class Node:
    receipts: set = field(default_factory=set)
    corrected: set = field(default_factory=set)  # the duplicates whose correction's receipt it has
    horizon: int = 0
    dormant: int = 0
    floor: Optional[int] = None


class Cluster:
    def __init__(self, mutation: Optional[str]) -> None:
        self.nodes = [Node(), Node(), Node()]
        self.mutation = mutation
        self.now = 1
        self.counts: dict[tuple[int, int], int] = {}
        self.delivered: list[set] = [set(), set(), set()]

    def has_lapsed(self, node: Node, receipt: Receipt, writer: int, time: int) -> bool:
        was_missed = writer == ABSENT and node.floor is not None and receipt.time > node.floor
        if was_missed and self.mutation != "late_copy_is_reuse":
            return False
        return receipt.time <= node.dormant and receipt.time + WINDOW <= time

    def attempt(self, writer: int, id: int, use: int) -> None:
        node = self.nodes[writer]
        self.counts.setdefault((id, use), 0)
        for known in node.receipts:
            is_ignored = self.has_lapsed(node, known, writer, self.now) and self.mutation != "dormant_replays"
            if known.id == id and not is_ignored:
                return
        receipt = Receipt(self.now, writer, id, use)
        node.receipts.add(receipt)
        self.delivered[writer].add(receipt)
        self.counts[id, use] += 1

    def sync(self, members: list[int]) -> None:
        for sender in members * 2:
            for receiver in members:
                source, node = self.nodes[sender], self.nodes[receiver]
                node.horizon, node.dormant = max(node.horizon, source.horizon), max(node.dormant, source.dormant)
                node.floor = source.floor if node.floor is None else node.floor
                node.receipts = {r for r in node.receipts | source.receipts - self.delivered[receiver]
                                 if r.time > node.horizon}
                node.corrected |= {r for r in source.corrected if ("correction", r) not in self.delivered[receiver]}
                self.delivered[receiver] |= node.receipts | {("correction", r) for r in node.corrected}

    def is_duplicate(self, node: Node, receipt: Receipt) -> bool:
        return any(other.id == receipt.id and other < receipt and
                   (self.mutation == "reuse_is_copy" or not self.has_lapsed(node, other, receipt.writer, receipt.time))
                   for other in node.receipts)

    def correct(self, members: list[int], corrector: int) -> None:
        self.sync(members)
        node = self.nodes[corrector]
        for receipt in node.receipts - node.corrected:
            if self.is_duplicate(node, receipt):
                node.corrected.add(receipt)
                self.counts[receipt.id, receipt.use] -= 1
        proposed = max(self.now - WINDOW, 0)
        if node.floor is None or self.mutation == "no_hold":
            node.horizon = max(node.horizon, proposed)
        else:
            node.dormant = max(node.dormant, proposed)
        self.sync(members)

    def forget(self) -> None:
        self.nodes[0].floor = self.nodes[0].horizon
        self.sync([0, 1])

    def restart(self, members: list[int]) -> None:
        for member in members if self.mutation == "not_stored" else ():
            self.nodes[member].floor = None

    def drop_dormant(self, node: Node, rng: random.Random) -> None:
        node.receipts = {r for r in node.receipts if r.time > node.dormant or rng.random() < 0.5}
        if self.mutation == "drop_corrections":
            node.corrected = {r for r in node.corrected if r.time > node.dormant}
        elif rng.random() < 0.2:
            node.horizon = max(node.horizon, node.dormant)
            node.receipts = {r for r in node.receipts if r.time > node.horizon}
            node.corrected = {r for r in node.corrected if r.time > node.horizon}


def run_outage(cluster: Cluster, rng: random.Random, lacks_memory: bool) -> None:
    forget_at, stalled = rng.randrange(1, 3 * WINDOW), []
    for tick in range(6 * WINDOW):
        cluster.now += 1
        id = cluster.now
        for writer in rng.sample(range(3), rng.randrange(1, 4)):
            cluster.attempt(writer, id, 0)
        if rng.random() < 0.1:
            stalled.append(id)  # an attempt that waits in a socket of the absent node
        old = id - 2 * WINDOW
        is_known_to_absent = old in stalled or any(r.id == old for r in cluster.nodes[ABSENT].receipts)
        if tick > forget_at + WINDOW and not is_known_to_absent and rng.random() < 0.3:
            cluster.attempt(rng.randrange(2), old, 1)
        if tick == forget_at:
            cluster.forget()
        if rng.random() < 0.1:
            cluster.restart([0, 1])
        if lacks_memory and rng.random() < 0.2:
            cluster.drop_dormant(cluster.nodes[rng.randrange(2)], rng)
        if tick >= forget_at:
            cluster.correct([0, 1], rng.randrange(2))
        else:
            cluster.sync([0, 1])
    for id in stalled:
        cluster.attempt(ABSENT, id, 0)


def is_right(seed: int, mutation: Optional[str] = None) -> bool:
    rng = random.Random(seed)
    cluster, lacks_memory = Cluster(mutation), rng.random() < 0.5
    run_outage(cluster, rng, lacks_memory)
    for _ in range(2):
        cluster.correct([0, 1, ABSENT], rng.randrange(3))
    return all(count == 1 or (lacks_memory and count > 1) for count in cluster.counts.values())


def count_wrong(histories: int, mutation: Optional[str] = None) -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    wrong = count_wrong(int(sys.argv[1]) if len(sys.argv) > 1 else 500, sys.argv[2] if len(sys.argv) > 2 else None)
    print(f"{wrong} histories are wrong")
    sys.exit(wrong > 0)
