#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Model of the writers' states (src/keyspace/receipts/writers.h, src/node/meters/lost_members.h).

One member records events, is cut off, stops, restarts, loses its disk and is forgotten. Three observers see different
parts of that, and gossip in any order. Once they agree:

* If an acknowledged event is on no member, and no operator has accepted that, the usage is unverified.
* If the member is connected with its data, or has stopped in plain view, or the operator has accepted, it is not.

A member that stops in plain view restarts only where an observer reaches it."""
import random
import sys
from typing import Optional

MUTATIONS = ("no_mark", "replacement_is_trusted", "late_stop_counts", "backlog_is_ignored", "no_new_run",
             "start_keeps_run", "loss_beats_stop")
RUNNING, LOST, SETTLED = range(3)
OBSERVERS = range(3)

Version = tuple[int, int]  # run, state


class Cluster:
    def __init__(self, mutation: Optional[str]) -> None:
        self.mutation = mutation
        self.tables: list[dict[int, Version]] = [{} for _ in OBSERVERS]
        self.own_table: dict[int, Version] = {}
        self.writer = 0  # the member's disk
        self.known = [0 for _ in OBSERVERS]  # the writer by which each observer knows the member
        self.is_member = [True for _ in OBSERVERS]
        self.links = set(OBSERVERS)
        self.is_up = True
        self.has_stopped_in_view = False
        self.unsent = 0
        self.doubtful: set[int] = set()  # lost disks whose stop nobody saw
        self.missing: set[int] = set()  # those of them that had unsent events

    def rank(self, version: Version) -> Version:
        run, state = version
        return (run, SETTLED + 1) if self.mutation == "loss_beats_stop" and state == LOST else version

    def merge(self, table: dict[int, Version], writer: int, version: Version) -> None:
        table[writer] = max(table.get(writer, (0, RUNNING)), version, key=self.rank)

    def declare(self, observer: int, writer: int, state: int) -> None:
        table = self.tables[observer]
        self.merge(table, writer, (table.get(writer, (0, RUNNING))[0], state))

    def review(self, observer: int) -> None:
        """A newer run of a removed member may arrive after the removal."""
        if not self.is_member[observer] and self.mutation != "no_mark":
            self.declare(observer, self.known[observer], LOST)

    def gossip(self, source: int, target: int) -> None:
        for writer, version in self.tables[source].items():
            self.merge(self.tables[target], writer, version)
        self.review(target)

    def exchange(self, observer: int) -> None:
        for writer, version in self.tables[observer].items():
            self.merge(self.own_table, writer, version)
        run, state = self.own_table.get(self.writer, (0, RUNNING))
        if state != RUNNING and self.mutation != "no_new_run":
            self.own_table[self.writer] = (run + 1, RUNNING)
        for writer, version in self.own_table.items():
            self.merge(self.tables[observer], writer, version)

    def connect(self, observer: int) -> None:
        if self.known[observer] != self.writer and self.mutation != "replacement_is_trusted":
            self.declare(observer, self.known[observer], LOST)
        self.known[observer] = self.writer
        self.is_member = [True for _ in OBSERVERS]
        if not self.is_up and self.mutation != "start_keeps_run":
            self.own_table[self.writer] = (self.own_table.get(self.writer, (0, RUNNING))[0] + 1, RUNNING)
        self.is_up, self.has_stopped_in_view = True, False
        self.links.add(observer)
        for linked in (observer, *self.links):
            self.exchange(linked)

    def stop(self, witness: int) -> None:
        """The witness finds the port closed, or gets a goodbye."""
        is_seen = witness in self.links or self.mutation == "late_stop_counts"
        if is_seen and (self.unsent == 0 or self.mutation == "backlog_is_ignored"):
            self.declare(witness, self.known[witness], SETTLED)
        self.has_stopped_in_view = witness in self.links and self.unsent == 0
        self.is_up = False
        self.links.clear()

    def lose_disk(self) -> None:
        if not self.has_stopped_in_view:
            self.doubtful.add(self.writer)
        if self.unsent > 0:
            self.missing.add(self.writer)
        self.writer, self.unsent, self.own_table = self.writer + 1, 0, {}

    def forget(self) -> None:
        self.is_member = [False for _ in OBSERVERS]
        for observer in OBSERVERS:
            self.review(observer)

    def agree(self) -> None:
        for _ in range(3):
            for source in OBSERVERS:
                for target in OBSERVERS:
                    self.gossip(source, target)
            for observer in self.links:
                self.exchange(observer)

    def lost_at(self, observer: int) -> set[int]:
        return {writer for writer, (_, state) in self.tables[observer].items() if state == LOST}


def step(cluster: Cluster, rng: random.Random) -> None:
    action, observer = rng.randrange(9), rng.choice(OBSERVERS)
    if action == 0:
        cluster.connect(observer)
    elif action == 1:
        cluster.links -= set(rng.sample(OBSERVERS, rng.randint(1, 3)))
    elif action == 2 and cluster.is_up:
        cluster.unsent += 1
    elif action == 3 and cluster.links:
        cluster.unsent = 0
    elif action == 4 and cluster.is_up:
        cluster.stop(observer)
    elif action == 5 and not cluster.is_up:
        cluster.lose_disk()
        cluster.connect(observer)
    elif action == 6 and not cluster.links:
        cluster.forget()
    elif action >= 7:
        cluster.gossip(observer, rng.choice(OBSERVERS))


def is_right(seed: int, mutation: Optional[str] = None) -> bool:
    rng, cluster = random.Random(seed), Cluster(mutation)
    for _ in range(rng.randrange(40)):
        step(cluster, rng)
    if cluster.links:  # a complete answer needs a link to each member
        for observer in OBSERVERS:
            cluster.connect(observer)
    else:
        cluster.forget()
        cluster.lose_disk()
    cluster.agree()
    if not all(cluster.missing <= cluster.lost_at(observer) <= cluster.doubtful for observer in OBSERVERS):
        return False
    operator = rng.choice(OBSERVERS)
    for writer in cluster.lost_at(operator):
        cluster.declare(operator, writer, SETTLED)
    cluster.agree()
    return not any(cluster.lost_at(observer) for observer in OBSERVERS)


def count_wrong(histories: int, mutation: Optional[str] = None) -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    wrong = count_wrong(int(sys.argv[1]) if len(sys.argv) > 1 else 2000, sys.argv[2] if len(sys.argv) > 2 else None)
    print(f"{wrong} histories are wrong")
    sys.exit(wrong > 0)
