#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of the ids of events without a time (docs/internals/METERS.md): untimed_ids.py [histories] [mutation].

Clients resend events for up to a day, to nodes whose clocks differ. One node may be cut off, and then forgotten until
it returns. The oracle expects each event to count once unless its id was evicted, and no block to outlast its day.
handover.py models the steps of a handover and concurrent deletions, so a handover is one step here."""
import random
import sys
from collections import Counter
from dataclasses import dataclass, field
from typing import Iterator, NamedTuple

NODES = 3
WINDOW, PERIOD, DAY = 2, 8, 48
SKEW = 1
PART_BITS = (0, 1, 3)
CAPACITY = 2  # of a block above the last level
MUTATIONS = ("no_handover", "forgets_first_period", "skips_last_period", "reads_root_only", "skips_root",
             "lapses_in_window", "expires_from_start", "never_expires")


class Receipt(NamedTuple):
    date: int
    writer: int
    event: int


class BlockName(NamedTuple):
    period: int
    level: int
    part: int


@dataclass
class Node:
    skew: int
    receipts: set[Receipt] = field(default_factory=set)
    blocks: dict[BlockName, frozenset[int]] = field(default_factory=dict)


def path_of(period: int, event: int) -> Iterator[BlockName]:
    return (BlockName(period, level, event % (1 << bits)) for level, bits in enumerate(PART_BITS))


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation, self.time = random.Random(seed), mutation, DAY
        self.nodes = [Node(self.random.choice((0, SKEW))) for _ in range(NODES)]
        self.is_cut_off = self.is_forgotten = False  # the last node
        self.dormant = 0  # the date up to which receipts stay only for a forgotten member
        self.first_sent: list[int] = []
        self.counted: Counter[int] = Counter()
        self.evicted: set[int] = set()

    def connected(self) -> list[Node]:
        return self.nodes[:-1] if self.is_cut_off else self.nodes

    def has_lapsed(self, receipt: Receipt, time: int) -> bool:
        lasts = WINDOW if self.mutation == "lapses_in_window" else DAY + SKEW
        return receipt.date <= self.dormant and receipt.date + lasts < time

    def is_stored(self, node: Node, event: int) -> bool:
        now = self.time + node.skew
        first = (now - DAY - SKEW) // PERIOD + (self.mutation == "forgets_first_period")
        last = (now + SKEW) // PERIOD - (self.mutation == "skips_last_period")
        for period in range(first, last + 1):
            for name in path_of(period, event):
                if name not in node.blocks or (name.level > 0 and self.mutation == "reads_root_only"):
                    break
                if event in node.blocks[name]:
                    return True
        return False

    def record(self, index: int, event: int) -> None:
        node = self.nodes[index]
        now = self.time + node.skew
        if any(r.event == event and not self.has_lapsed(r, now) for r in node.receipts) or self.is_stored(node, event):
            return
        node.receipts.add(Receipt(now, index, event))
        self.counted[event] += 1

    def store(self, node: Node, receipt: Receipt) -> None:
        path = list(path_of(receipt.date // PERIOD, receipt.event))[self.mutation == "skips_root":]
        if any(receipt.event in node.blocks.get(name, ()) for name in path):
            return
        name = next((name for name in path if len(node.blocks.get(name, ())) < CAPACITY), path[-1])
        node.blocks[name] = node.blocks.get(name, frozenset()) | {receipt.event}

    def hand_over(self) -> None:
        if self.is_cut_off and not self.is_forgotten:
            return
        members, corrector = self.connected(), self.nodes[0]
        receipts = set.union(*(node.receipts for node in members))
        for receipt in sorted(receipts):
            if any(other.event == receipt.event and other < receipt and not self.has_lapsed(other, receipt.date)
                   for other in receipts):
                self.counted[receipt.event] -= 1
                receipts.remove(receipt)
            elif self.mutation != "no_handover" and receipt.date + DAY + SKEW >= self.time:
                self.store(corrector, receipt)
        if self.is_forgotten:
            self.dormant = self.time - WINDOW
        else:
            receipts = {receipt for receipt in receipts if receipt.date > self.time - WINDOW}
        for node in members:
            node.receipts, node.blocks = set(receipts), dict(corrector.blocks)

    def delete_periods(self, end: int) -> None:
        for node in self.connected():
            node.blocks = {name: events for name, events in node.blocks.items() if name.period >= end}

    def sweep(self) -> None:
        if self.mutation != "never_expires":
            self.delete_periods((self.time - DAY - SKEW) // PERIOD + (self.mutation == "expires_from_start"))

    def evict_oldest(self) -> None:
        blocks = self.random.choice(self.connected()).blocks
        end = min((name.period for name in blocks), default=0) + 1
        self.evicted.update(*(events for name, events in blocks.items() if name.period < end))
        self.delete_periods(end)

    def reconnect(self) -> None:
        self.is_cut_off = self.is_forgotten = False
        self.hand_over()

    def step(self) -> None:
        dice, index = self.random.randrange(100), self.random.randrange(NODES)
        recent = [event for event, time in enumerate(self.first_sent) if time + DAY >= self.time]
        if dice < 20:
            self.first_sent.append(self.time)
            self.record(index, len(self.first_sent) - 1)
        elif dice < 50 and recent:
            self.record(index, self.random.choice(recent))
        elif dice < 70:
            self.time += self.random.randrange(6)
        elif dice < 85:
            self.hand_over()
        elif dice < 92:
            self.sweep()
        elif dice < 93:
            self.evict_oldest()
        elif dice < 97:
            self.is_forgotten, self.is_cut_off = self.is_cut_off, True
        else:
            self.reconnect()


def is_right(seed: int, mutation: str) -> bool:
    world = World(seed, mutation)
    for _ in range(200):
        world.step()
    world.reconnect()
    world.time += DAY + PERIOD + 2 * SKEW
    world.sweep()
    counts_once = all(world.counted[event] == 1 for event in range(len(world.first_sent)) if event not in world.evicted)
    return counts_once and not any(node.blocks for node in world.nodes)


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = count_wrong(count, *sys.argv[2:3])
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
