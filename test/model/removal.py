#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of --forget-after-ms (src/cluster/quorum.h, src/node/peers/removal.h): removal.py [histories] [mutation].

In each tick, the running nodes on one side of the network exchange what they know. The oracles use only the true state.
"""
import random
import sys
from dataclasses import dataclass
from typing import Optional

FORGET_AFTER = 60
MUTATIONS = ("no_replacement", "no_gossip", "no_witnesses", "successor_reused", "old_successor", "timer_runs_on",
             "no_tie_break", "half_suffices")


@dataclass
class Member:
    added: int
    contact: int = 0
    down_since: int = 0
    successor: Optional[int] = None
    has_shut_down: bool = False
    has_left: bool = False


class Node:
    def __init__(self, name: int, side: int, mutation: str):
        self.name, self.side, self.mutation = name, side, mutation
        self.members: dict[int, Member] = {}

    def current(self) -> dict[int, Member]:
        return {name: member for name, member in self.members.items() if not member.has_left}

    def has_majority(self, heard_since: int) -> bool:
        voters = [member for member in self.current().values() if member.successor is None]
        votes = 1 + sum(member.contact >= heard_since for member in voters)
        breaks_tie = self.mutation != "no_tie_break" and any(member.has_shut_down for member in voters)
        return 2 * votes + (breaks_tie or self.mutation == "half_suffices") > 1 + len(voters)

    def is_free(self, successor: int) -> bool:
        return self.mutation == "successor_reused" or all(m.successor != successor for m in self.members.values())

    def hear(self, peer: "Node", now: int) -> None:
        for name, told in peer.members.items():
            if name != self.name:
                self.members.setdefault(name, Member(now)).has_left |= told.has_left
        member = self.members.setdefault(peer.name, Member(now))
        member.contact, member.successor, member.has_shut_down = now, None, False

    def adopt(self, peer: "Node", now: int) -> None:
        for name, told in peer.current().items():
            member = self.members.get(name)
            if member and member.contact < now and member.successor is None and self.is_free(told.successor):
                member.successor = told.successor

    def find_successor(self, lost: Member) -> Optional[int]:
        since = -1 if self.mutation == "old_successor" else max(lost.added, lost.contact)
        for name, member in self.current().items():
            if member is lost or member.added <= since or not self.is_free(name):
                continue
            if self.mutation == "no_witnesses" or self.has_majority(member.added):
                return name
        return None

    def step(self, now: int) -> list[int]:
        """Returns the members that it forgets."""
        for member in self.current().values():
            if member.contact < now and member.successor is None and self.mutation != "no_replacement":
                member.successor = self.find_successor(member)
        has_majority, forgotten = self.has_majority(now), []
        for name, member in self.current().items():
            if member.contact == now or not (has_majority or self.mutation == "timer_runs_on"):
                member.down_since = now
            elif has_majority and now - max(member.down_since, member.added) >= FORGET_AFTER:
                member.has_left = True
                forgotten.append(name)
        return forgotten


class World:
    def __init__(self, seed: int, mutation: str):
        self.random, self.mutation, self.now = random.Random(seed), mutation, 0
        self.running: list[Node] = []
        self.founders, self.total = self.random.randint(2, 7), 0
        for _ in range(self.founders):
            self.join()
        self.run(2)

    def join(self, side: int = 0) -> None:
        self.running.append(Node(self.total, side, self.mutation))
        self.total += 1

    def side_of(self, node: Node) -> list[Node]:
        return [other for other in self.running if other.side == node.side]

    def stop(self, node: Node, says_goodbye: bool) -> None:
        self.running.remove(node)
        for peer in self.side_of(node):
            peer.members[node.name].has_shut_down = says_goodbye

    def run(self, ticks: int) -> list[Node]:
        """Returns the nodes that forgot a member."""
        forgetters = []
        for _ in range(ticks):
            self.now += 1
            pairs = [(node, peer) for node in self.running for peer in self.side_of(node) if peer is not node]
            for node, peer in pairs:
                node.hear(peer, self.now)
            for node, peer in pairs if self.mutation != "no_gossip" else ():
                node.adopt(peer, self.now)
            forgetters += [node for node in self.running if node.step(self.now)]
        return forgetters

    def rolling_replacement_recovers(self) -> bool:
        """Up to two rounds, within less than FORGET_AFTER. Only a graceful one may double the cluster or halve it."""
        is_graceful = self.founders == 2 or self.random.random() < 0.5
        rounds = self.random.randint(1, 2)
        surge = self.random.choice([0, 1, self.founders] if is_graceful and rounds == 1 else [0, 1])
        for _ in range(surge):
            self.join()
            self.run(1)
        for replaced in range(rounds * self.founders):
            self.stop(self.running[0], is_graceful)
            self.run(self.random.randint(0, 1))
            if replaced < rounds * self.founders - surge:
                self.join()
            self.run(2)
        self.run(FORGET_AFTER + 3)
        return all(len(node.current()) == self.founders - 1 for node in self.running)

    def minority_forgets_nobody(self) -> bool:
        """Nodes are cut off one by one. Each node that joins meanwhile lowers the number of voters by at most one."""
        for _ in range(self.random.randint(1, 8)):
            if self.random.random() < 0.15:
                self.join()
            else:
                self.random.choice(self.running).side = 1
            self.run(self.random.randint(1, 3))
        for _ in range(FORGET_AFTER + 3):
            if forgetters := self.run(1):
                return all(2 * len(self.side_of(node)) > self.founders for node in forgetters)
        return True

    def newcomers_do_not_help_a_minority(self) -> bool:
        minority = self.running[:self.random.randint(1, self.founders // 2)]
        for node in minority:
            node.side = 1
        for _ in range(self.founders - 2 * len(minority)):
            self.run(1)
            self.join(side=1)
        return all(node.side == 0 for node in self.run(FORGET_AFTER + 3))

    def healing_forgets_nobody(self) -> bool:
        for node in self.running:
            node.side = node.name
        self.run(FORGET_AFTER + 3)
        for node in self.running:
            node.side = 0
            if self.run(2):
                return False
        return True


ORACLES = (World.rolling_replacement_recovers, World.minority_forgets_nobody, World.newcomers_do_not_help_a_minority,
           World.healing_forgets_nobody)


def is_right(seed: int, mutation: str) -> bool:
    return ORACLES[seed % len(ORACLES)](World(seed, mutation))


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = count_wrong(count, *sys.argv[2:3])
    print(f"{count} histories, {wrong} wrong")
    sys.exit(1 if wrong else 0)
