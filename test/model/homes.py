# SPDX-License-Identifier: Apache-2.0
"""A model of a budget's home region (src/command/budget/home.h), and of moving it (take_over.h).

Usage: homes.py [histories] [mutation]

Three regions of two nodes share two budgets. Each node's commits reach each other node in order, but at any time. A
strict turn sees all commits of its own region, and only those of other regions that happen to have arrived.

Each step on a budget must have seen all earlier ones, unless the budget was taken by force or had concurrent first
steps. That is, a region ran a step before it had received the very first one.
Once everything has replicated, exactly one region must serve each budget that has had a step."""
import random
import sys
from dataclasses import dataclass, field
from typing import NamedTuple, Optional

MUTATIONS = ("steps_ignore_the_home", "first_step_sets_no_home", "new_home_does_not_wait", "any_checkpoint_suffices",
             "checkpoint_forgets_the_previous", "new_home_writes_the_move", "move_does_not_wait")
REGIONS, NODES_PER_REGION, BUDGETS = 3, 2, 2
NODES = REGIONS * NODES_PER_REGION
Vector = tuple[int, ...]


class Home(NamedTuple):
    region: int
    source: Optional[int] = None  # the region that has handed the budget over
    number: int = 0  # of its checkpoint


class Checkpoint(NamedTuple):
    number: int
    vector: Vector


class Write(NamedTuple):
    """Its key is ("home", budget), ("cost", budget) or ("checkpoint", region)."""
    key: tuple[str, int]
    value: object
    seen: Vector
    clock: float  # decides among concurrent writes


@dataclass
class Cluster:
    rng: random.Random
    mutation: Optional[str]
    logs: list[list[Write]] = field(default_factory=lambda: [[] for _ in range(NODES)])
    known: list[list[int]] = field(default_factory=lambda: [[0] * NODES for _ in range(NODES)])
    steps: list[int] = field(default_factory=lambda: [0] * BUDGETS)
    unordered: set[int] = field(default_factory=set)  # the budgets to which only the merge rules apply

    def writes(self, node: int, key: tuple[str, int]) -> list[tuple[int, int, Write]]:
        return [(origin, seq, write) for origin, log in enumerate(self.logs)
                for seq, write in enumerate(log[:self.known[node][origin]], 1) if write.key == key]

    def read(self, node: int, key: tuple[str, int]) -> object:
        """A write removes those that it has seen. Of the others, the one with the latest clock counts."""
        writes = self.writes(node, key)
        left = [write for origin, seq, write in writes if all(other.seen[origin] < seq for _, _, other in writes)]
        return max(left, key=lambda write: write.clock).value if left else None

    def write(self, node: int, key: tuple[str, int], value: object) -> None:
        self.logs[node].append(Write(key, value, tuple(self.known[node]), self.rng.random()))
        self.known[node][node] += 1

    def home(self, node: int, budget: int) -> Optional[Home]:
        home = self.read(node, ("home", budget))
        return home if isinstance(home, Home) else None

    def checkpoint(self, node: int, region: int) -> Checkpoint:
        checkpoint = self.read(node, ("checkpoint", region))
        return checkpoint if isinstance(checkpoint, Checkpoint) else Checkpoint(0, (0,) * NODES)

    def begin_turn(self, node: int) -> int:
        region = node // NODES_PER_REGION
        for peer in range(region * NODES_PER_REGION, (region + 1) * NODES_PER_REGION):
            self.known[node][peer] = len(self.logs[peer])
        return region

    def has_arrived(self, node: int, home: Home) -> bool:
        if home.source is None or self.mutation == "new_home_does_not_wait":
            return True
        checkpoint = self.checkpoint(node, home.source)
        is_recent = checkpoint.number >= home.number or self.mutation == "any_checkpoint_suffices"
        return is_recent and all(held >= needed for held, needed in zip(self.known[node], checkpoint.vector))

    def serves(self, node: int, budget: int) -> bool:
        region, home = self.begin_turn(node), self.home(node, budget)
        if home is None or self.mutation == "steps_ignore_the_home":
            return True
        return home.region == region and self.has_arrived(node, home)

    def step(self, node: int, budget: int) -> bool:
        """Returns False if it has missed an earlier step without an excuse."""
        if not self.serves(node, budget):
            return True
        seen = len(self.writes(node, ("cost", budget)))
        if self.home(node, budget) is None:
            if self.steps[budget] > 0 and self.mutation != "first_step_sets_no_home":
                self.unordered.add(budget)
            if self.mutation != "first_step_sets_no_home":
                self.write(node, ("home", budget), Home(node // NODES_PER_REGION))
        self.write(node, ("cost", budget), 1)
        self.steps[budget] += 1
        return seen == self.steps[budget] - 1 or budget in self.unordered

    def hand_over(self, node: int, budget: int, target: int) -> None:
        region, home = self.begin_turn(node), self.home(node, budget)
        if home and home.region != region and self.mutation == "new_home_writes_the_move":
            self.write(node, ("home", budget), Home(region))
        if not home or home.region != region or target == region:
            return
        if not self.has_arrived(node, home) and self.mutation != "move_does_not_wait":
            return
        previous, vector = self.checkpoint(node, region), tuple(self.known[node])
        if self.mutation != "checkpoint_forgets_the_previous":
            vector = tuple(map(max, vector, previous.vector))
        self.write(node, ("home", budget), Home(target, region, previous.number + 1))
        self.write(node, ("checkpoint", region), Checkpoint(previous.number + 1, vector))

    def take_by_force(self, node: int, budget: int) -> None:
        region, home = self.begin_turn(node), self.home(node, budget)
        if home and not self.serves(node, budget):
            self.write(node, ("home", budget), Home(region))
            self.unordered.add(budget)

    def replicate(self, node: int, origin: int) -> None:
        self.known[node][origin] = self.rng.randint(self.known[node][origin], len(self.logs[origin]))

    def converge(self) -> None:
        self.known = [[len(log) for log in self.logs] for _ in range(NODES)]


def is_right(seed: int, mutation: Optional[str] = None) -> bool:
    rng = random.Random(seed)
    cluster = Cluster(rng, mutation)
    has_slow_link = [[rng.random() < 0.2 for _ in range(NODES)] for _ in range(NODES)]
    for budget in range(BUDGETS):
        cluster.step(rng.randrange(NODES), budget)
    if rng.random() < 0.8:
        cluster.converge()
    for _ in range(80):
        node, budget, draw = rng.randrange(NODES), rng.randrange(BUDGETS), rng.random()
        if draw < 0.002:
            cluster.take_by_force(node, budget)
        elif draw < 0.35:
            cluster.hand_over(node, budget, rng.randrange(REGIONS))
        elif not cluster.step(node, budget):
            return False
        for target in range(NODES):
            origin = rng.randrange(NODES)
            if not has_slow_link[target][origin]:
                cluster.replicate(target, origin)
    cluster.converge()
    return all(sum(cluster.serves(node, budget) for node in range(NODES)) == NODES_PER_REGION
               for budget in range(BUDGETS))


def count_wrong(histories: int, mutation: Optional[str] = None) -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    wrong = count_wrong(int(sys.argv[1]) if len(sys.argv) > 1 else 2000, sys.argv[2] if len(sys.argv) > 2 else None)
    print(f"{wrong} histories are wrong")
    sys.exit(wrong > 0)
