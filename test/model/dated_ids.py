#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of what identifies an event (docs/internals/METERS.md#dated-ids): dated_ids.py [histories] [mutation].

Clients send events live and in files, with exact and with rounded times, to nodes that exchange receipts in any order.
Half of the histories start on release 0.5.0, and upgrade node by node. The oracle expects each event to count once."""
import random
import sys
from collections import Counter
from dataclasses import dataclass, field
from typing import NamedTuple

NODES = 3
MINUTE = 60
MUTATIONS = ("hashes_exact_time", "ignores_old_hashes", "ignores_old_members", "one_receipt_id", "looks_up_no_twin",
             "corrects_no_twin", "twin_of_any_minute")


class Event(NamedTuple):
    id: int
    time: int


class Receipt(NamedTuple):
    stamp: int
    event: Event  # only for the oracle
    id: int
    minute: int
    is_dated: bool  # its id is masked with the minute
    hash: tuple[int, int]


@dataclass
class Node:
    is_upgraded: bool
    receipts: set[Receipt] = field(default_factory=set)


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation, self.time = random.Random(seed), mutation, 0
        self.nodes = [Node(seed % 2 == 0) for _ in range(NODES)]
        self.blocks: set[tuple[int, int]] = set()
        self.counted: Counter[Event] = Counter()
        self.sent: dict[Event, bool] = {}  # whether a client may round its time
        self.has_missed_replay = False

    def is_upgraded(self) -> bool:
        return all(node.is_upgraded for node in self.nodes)

    def is_copy(self, node: Node, receipt: Receipt, of: Receipt, without_twins: str) -> bool:
        if receipt.id != of.id:
            return False
        if receipt.is_dated == of.is_dated:
            return not of.is_dated or receipt.minute == of.minute
        is_twin = receipt.minute == of.minute or self.mutation == "twin_of_any_minute"
        return is_twin and node.is_upgraded and self.mutation != without_twins

    def record(self, node: Node, event: Event, time: int, is_dated: bool) -> None:
        self.time += 1
        start = time - time % MINUTE
        is_dated &= node.is_upgraded and self.mutation != "one_receipt_id"
        new = Receipt(self.time, event, event.id, time // MINUTE, is_dated, (event.id, time))
        times = {start} if self.mutation == "ignores_old_hashes" else {start, time}
        if any((event.id, at) in self.blocks for at in (times if node.is_upgraded else {time})):
            return
        if any(self.is_copy(node, receipt, new, "looks_up_no_twin") for receipt in node.receipts):
            return
        if not (node.is_upgraded if self.mutation == "ignores_old_members" else self.is_upgraded()):
            new = new._replace(is_dated=False)
        elif self.mutation != "hashes_exact_time":
            new = new._replace(hash=(event.id, start))
        self.has_missed_replay |= any(receipt.event == event for receipt in node.receipts)
        node.receipts.add(new)

    def pass_window(self) -> None:
        receipts = set.union(*(node.receipts for node in self.nodes))
        for receipt in receipts:
            earlier = (other for other in receipts if other.stamp < receipt.stamp)
            if not any(self.is_copy(self.nodes[0], other, receipt, "corrects_no_twin") for other in earlier):
                self.counted[receipt.event] += 1
            self.blocks.add(receipt.hash)
        for node in self.nodes:
            node.receipts.clear()

    def send(self, node: Node) -> None:
        """Files reuse an id in later minutes, which needs the upgrade. Only the id's first event is also sent live."""
        id_ = self.random.randrange(4)
        minute = self.random.randrange(3 if self.is_upgraded() else 1)
        event = Event(id_, minute * MINUTE + 7)
        may_round = self.sent.setdefault(event, self.is_upgraded())
        time = event.time - self.random.choice((0, 3, 7)) * may_round
        self.record(node, event, time, is_dated=minute > 0 or self.random.random() < 0.5)

    def retry_with_new_time(self) -> None:
        event = Event(100 + self.time, 7)
        self.sent[event] = False
        for minute in range(3):
            self.record(self.random.choice(self.nodes), event, minute * MINUTE + 7, is_dated=False)

    def step(self) -> None:
        node, peer = self.random.sample(self.nodes, 2)
        dice = self.random.randrange(20)
        if dice < 10:
            self.send(node)
        elif dice < 11:
            self.retry_with_new_time()
        elif dice < 15:
            peer.receipts |= node.receipts
        elif dice < 17:
            self.pass_window()
        else:
            node.is_upgraded = True


def is_right(seed: int, mutation: str) -> bool:
    world = World(seed, mutation)
    for _ in range(80):
        world.step()
    world.pass_window()
    return not world.has_missed_replay and all(world.counted[event] == 1 for event in world.sent)


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = count_wrong(count, *sys.argv[2:3])
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
