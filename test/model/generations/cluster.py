# SPDX-License-Identifier: Apache-2.0
"""Three nodes with skewed clocks and an unreliable network."""
from itertools import combinations, count
from operator import methodcaller
from random import Random

from .node import TTL, Node, World


class Cluster(World):
    def __init__(self, rng: Random, skew: int = TTL // 3) -> None:
        super().__init__(rng, count(1))
        self.skew, self.rate = rng.choice((0, skew)), rng.choice((0, 0.03, 0.15, 0.6))
        self.nodes = [Node(self, i, rng.choice((0, self.skew, rng.randint(0, self.skew)))) for i in range(3)]

    def wait(self, *choices: int) -> Node:
        """Lets one of those times pass, and picks a node."""
        self.time += self.rng.choice(choices)
        return self.rng.choice(self.nodes)

    def sync(self, *group: Node) -> None:
        first, *others = group or self.nodes
        for node in (first, *others):
            node.behind.clear()
        for a, b in [(first, o) for o in others] + [(o, first) for o in others] + [(first, o) for o in others]:
            a.receive(b)

    def settle(self, *group: Node) -> None:
        """Exchanges everything and collects garbage. The members outside the group are excused."""
        nodes = group or self.nodes
        for step in (methodcaller("collect"), methodcaller("collect_stable")):
            self.sync(*nodes)
            for node in nodes:
                node.excused = set(range(3)) - {n.index for n in nodes}
                step(node)
        self.sync(*nodes)

    def gossip(self) -> None:
        for a, b in combinations(self.nodes, 2):
            if self.rng.random() < self.rate:
                a.receive(b, self.rng.random() < 0.7)
                b.receive(a, self.rng.random() < 0.7)
        self.rng.choice(self.nodes).collect()

    def finish(self, ttl: int = TTL) -> None:
        self.time += ttl + self.skew + 1
        self.sync()
        assert not self.nodes[0].read.value, "the key never expires"
        self.settle()
        self.settle()
        assert not any(n.size() for n in self.nodes), "garbage remains"
