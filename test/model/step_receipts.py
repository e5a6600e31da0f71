# SPDX-License-Identifier: Apache-2.0
"""The receipts of budget steps: dropping them early, abandoning them, and the audit (docs/internals/IDS.md).

Usage: step_receipts.py [histories] [mutation]

A client sends one step to any nodes, at any level. Nodes 0 and 1 are one region, and node 2 may be another. The oracle:
in the end the step counts once for each time that its budget was created, or else the cluster says that it cannot tell.
It must be able to tell unless receipts were abandoned, and in one region also while the step's record lasts.
"""
import random
import sys
from dataclasses import dataclass, field
from typing import Optional

MUTATIONS = ("no_step_receipts", "one_round", "unannounced", "drop_contested", "no_audit", "never_unverified")


@dataclass(frozen=True, order=True)
class Copy:
    is_weak: bool  # it ran below strict, and so loses to every strict copy
    number: int
    region: int


@dataclass
class Node:
    region: int
    writes: set = field(default_factory=set)
    receipts: set = field(default_factory=set)
    contested: set = field(default_factory=set)
    obsolete: set = field(default_factory=set)
    abandoned: set = field(default_factory=set)


class Cluster:
    def __init__(self, regions: int, mutation: Optional[str]) -> None:
        self.nodes = [Node(0), Node(0), Node(regions - 1)]
        self.mutation = mutation
        self.copies: list[Copy] = []
        self.forgotten: set = set()  # copies whose record has expired or was deleted
        self.mark: set = set()
        self.polled: Optional[set] = None
        self.rounds = 0
        self.is_unverified = False

    def add_receipt(self, node: Node, copy: Copy) -> None:
        node.receipts.add(copy)
        live = node.receipts - (node.obsolete - node.contested)
        if len(live) > 1:
            node.contested |= live

    def attempt(self, node: Node, is_weak: bool) -> None:
        for peer in self.nodes:
            if not is_weak and peer.region == node.region and any(not copy.is_weak for copy in peer.writes):
                self.deliver(peer, node)
        if node.writes - self.forgotten:
            return
        copy = Copy(is_weak, len(self.copies), node.region)
        self.copies.append(copy)
        node.writes.add(copy)
        if is_weak or self.mutation != "no_step_receipts":
            self.add_receipt(node, copy)

    def report(self, sender: Node, node: Node) -> None:
        for missed in sender.abandoned - node.writes - node.abandoned:
            for unseen in node.writes - sender.writes:
                is_open = missed in self.forgotten if unseen.is_weak else unseen.region != missed.region
                self.is_unverified |= is_open and self.mutation != "never_unverified"
        node.abandoned |= sender.abandoned
        if self.mutation != "unannounced":
            node.obsolete |= sender.obsolete

    def deliver(self, sender: Node, node: Node) -> None:
        self.report(sender, node)
        self.report(node, sender)
        node.contested |= sender.contested - node.writes
        for copy in sorted(sender.receipts - node.writes):
            self.add_receipt(node, copy)
        node.writes |= sender.writes

    def poll_round(self) -> None:
        leader = self.nodes[0]
        if self.polled is None:
            if self.rounds == 0:
                self.mark = {copy for copy in leader.writes if not copy.is_weak}
            for peer in self.nodes:
                self.deliver(peer, leader)
            self.polled = set(leader.writes)
        elif all(self.polled <= node.writes for node in self.nodes):
            self.polled = None
            self.rounds = (self.rounds + 1) % (1 if self.mutation == "one_round" else 2)
            if self.rounds == 0:
                leader.obsolete |= self.mark

    def drop(self, node: Node) -> None:
        node.receipts -= node.obsolete - (set() if self.mutation == "drop_contested" else node.contested)

    def abandon(self, node: Node) -> None:
        dropped = {copy for copy in node.receipts - node.contested - node.obsolete if not copy.is_weak}
        node.receipts -= dropped
        node.abandoned |= dropped

    def heal(self) -> None:
        for sender in self.nodes * 2:
            for node in self.nodes:
                self.deliver(sender, node)

    def count_after_correction_by(self, node: Node) -> int:
        duplicates = set(sorted(node.receipts - (node.obsolete - node.contested))[1:])
        has_strict_record = any(not copy.is_weak for copy in node.writes - self.forgotten)
        if node.abandoned and has_strict_record and self.mutation != "no_audit":
            duplicates |= {copy for copy in node.receipts if copy.is_weak}
        return len(self.copies) - len(duplicates)


def run_randomly(cluster: Cluster, rng: random.Random, sides: list[list[Node]]) -> None:
    for _ in range(rng.randrange(40)):
        side = rng.choice(sides)
        node, action = rng.choice(side), rng.randrange(6)
        has_majority = len(side) > 1 or node.region > 0
        if action == 0:
            cluster.attempt(node, not has_majority or rng.random() < 0.5)
        elif action == 1:
            cluster.drop(node)
        elif action < 4:
            cluster.deliver(rng.choice(side), node)
        elif len(sides) == 1:
            cluster.poll_round()


def is_right(seed: int, mutation: Optional[str] = None) -> bool:
    rng = random.Random(seed)
    regions, has_outage = rng.choice((1, 2)), rng.random() < 0.3
    abandons, expires = has_outage and rng.random() < 0.5, has_outage and rng.random() < 0.5
    cluster = Cluster(regions, mutation)
    nodes = cluster.nodes
    run_randomly(cluster, rng, [nodes[:2], nodes[2:]] if has_outage else [nodes])
    if abandons:  # only receipts that the connected peers have had for seconds
        cluster.deliver(nodes[0], nodes[1])
        cluster.deliver(nodes[1], nodes[0])
        for node in rng.choice((nodes, nodes[:2], nodes[2:])):
            cluster.abandon(node)
    if expires:
        cluster.forgotten = set(cluster.copies)
    cluster.heal()
    expected = min(len(cluster.copies), 1)
    if len(cluster.copies) == 1 and nodes[0].obsolete:  # the budget is deleted, so a resend counts again
        cluster.forgotten = set(cluster.copies)
        cluster.attempt(nodes[0], False)
        cluster.heal()
        expected = 2
    if cluster.is_unverified:
        return abandons and (regions > 1 or expires)
    return all(cluster.count_after_correction_by(node) == expected for node in nodes)


def count_wrong(histories: int, mutation: Optional[str] = None) -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    wrong = count_wrong(int(sys.argv[1]) if len(sys.argv) > 1 else 10000, sys.argv[2] if len(sys.argv) > 2 else None)
    print(f"{wrong} histories are wrong")
    sys.exit(wrong > 0)
