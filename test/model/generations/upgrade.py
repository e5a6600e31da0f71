# SPDX-License-Identifier: Apache-2.0
"""A cluster of release 0.3.0, whose nodes can be upgraded one by one."""
from collections.abc import Iterator
from itertools import permutations
from random import Random
from typing import Any

import expiry as released

from .cluster import Cluster
from .node import TTL, Node
from .state import NEVER, UNRECORDED, Entry, LegacyTtl, Part

Reading = tuple[set[int], int | None]  # the writes that count, and the expiry


def last_write(net: int) -> int:
    return max(net.bit_length() - 1, 0) // 3


def decode(e: dict[str, Any]) -> Entry:
    """The same content in this model's types."""
    ttl = None
    if e["due"]:
        (stamp, setter), at = e["due"]
        observed = {r: (seq, last_write(net)) for r, (seq, net) in e["later"].items()}
        ttl = LegacyTtl(max(stamp, 1), setter, max(min(at, NEVER), 1), e["fresh"], observed)
    (assigned_at, _), value = e["assigned"] or ((0, 0), None)
    bases = {r: last_write(net) for r, (_, net) in {**e["bases"], e["owner"]: e["self_base"]}.items() if net}
    writes = tuple(w for w in sorted(e["ids"]) if w > bases.get(e["owner"], 0))
    return Entry(seq=e["seq"], parts=(Part(UNRECORDED, writes),) if writes else (), bases=bases, stamp=assigned_at,
                 value=Part(UNRECORDED, (value,)) if value else None, legacy=ttl, cleared_seq=e["self_base"][0])


def released_reading(old: released.Replica) -> Reading:
    view = old.view
    value = {w for r in view.entries for w in view.visible(r)} | ({view.assigned} if view.assigned else set())
    return value, (view.expires() or NEVER) if value else None


class Upgrade(Cluster):
    """All nodes start on the released version. An upgraded one receives the others' entries and sends them none."""

    def __init__(self, rng: Random) -> None:
        super().__init__(rng, 0)
        self.old = {i: released.Replica(i, 0, self) for i in range(3)}
        self.log: list[str] = []

    def load(self, node: Node, old: released.Replica) -> Node:
        for r, e in {old.index: old.mine, **old.known}.items():
            if e["seq"] > node.fields["x"].get(r, Entry()).seq:
                node.store("x", r, decode(e))
        node.hlc = max(node.hlc, old.latest)
        return node

    def upgrade(self, i: int) -> None:
        self.log.append(f"upgrade {i}")
        self.load(self.nodes[i], self.old.pop(i))
        for _ in range(self.nodes[i].own("x").seq):  # its seqs go on from there
            next(self.numbers)

    def reading(self, i: int) -> Reading:
        return released_reading(self.old[i]) if i in self.old else (self.nodes[i].read.value, self.nodes[i].read.expiry)

    def as_generations(self, i: int) -> Reading:
        read = self.load(Node(self, i, 0), self.old[i]).read
        return read.value, read.expiry

    def deliver(self, source: int, target: int) -> None:
        if source in self.old and target in self.old:
            self.old[target].hear(self.old[source].mine)
            self.old[target].commit()
        elif source in self.old:
            self.load(self.nodes[target], self.old[source])
        elif target not in self.old:
            self.nodes[target].receive(self.nodes[source])

    def exchange(self) -> None:
        self.log.append("sync")
        for source, target in 3 * self.rng.sample(list(permutations(range(3), 2)), 6):
            self.deliver(source, target)

    def hit(self, i: int, workload: str) -> int:
        """INCR, and the EXPIRE that the workload sends with it."""
        is_first = not self.reading(i)[0]
        expires = is_first or workload == "sliding" or workload == "gauge" and self.rng.random() < 0.5
        self.log.append(f"{self.time}: {i} INCR" + " EXPIRE" * expires)
        if i not in self.old:
            write = self.nodes[i].add()
            if expires:
                self.nodes[i].expire()
            return write
        self.old[i].increment(write := next(self.numbers))
        if expires:
            self.old[i].deadline(self.old[i].clock + TTL)
        self.old[i].commit()
        return write

    def any_command(self, i: int) -> None:
        old, at = self.old[i], self.time + self.rng.choice((3, TTL, 40))
        command = self.rng.choice(3 * ["INCR", "EXPIRE"] + ["PERSIST", "DEL", "SET", "SETEX", "KEEPTTL", "DRAIN"])
        self.log.append(f"{self.time}: {i} {command} {at}")
        if command == "INCR":
            old.increment(next(self.numbers))
        elif command in ("EXPIRE", "PERSIST"):
            old.deadline(at if command == "EXPIRE" else released.NEVER)
        elif command == "DRAIN":
            old.drain()
        else:
            value = None if command == "DEL" else next(self.numbers)
            old.reset(value, {"SETEX": at, "KEEPTTL": "keep"}.get(command, released.NEVER))
        old.commit()

    def history(self, workload: str, steps: int) -> Iterator[int]:
        """Yields after each command, with the write of a limiter's request."""
        for _ in range(steps):
            i = self.wait(1, 1, 2, 5, 14).index
            if workload == "any":
                self.any_command(i)
            yield 0 if workload == "any" else self.hit(i, workload)
            for source, target in permutations(range(3), 2):
                if self.rng.random() < self.rate:
                    self.log.append(f"{source}>{target}")
                    self.deliver(source, target)
