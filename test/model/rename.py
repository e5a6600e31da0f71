#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A RENAME of a hash in steps, which a crash interrupts (src/keyspace/keys/copy_intent.h and copy_cutoff.h).

Node A crashes during the RENAME, and node B has any prefix of A's commits. Clients of B then write to both keys, delete
them or repeat the RENAME. A restarts, merges B's writes and resumes, and may crash again. Each amount is a distinct
power of four, so a value shows which writes it contains, and how often.

Run: rename.py [histories] [mutation]"""
import random
import sys
from dataclasses import dataclass, field
from enum import IntEnum

MUTATIONS = ("no-resume", "torn-step", "no-cutoff", "overwrite", "drop-increments", "clear-all", "retry-restarts",
             "ignore-replacement", "no-withdrawal")
FIELDS = "abcdefgh"
SOURCE, TARGET = "source", "target"
TICK = 1000


class Attempt(IntEnum):
    """The value is added to the cutoff time to give the timestamp of a copy."""
    FIRST = 0
    RECOVERY = 1
    RETRY = 2


@dataclass(frozen=True)
class Write:
    key: str
    name: str
    writer: str
    seq: int
    amount: int | None                           # None: a deletion
    time: int = 0                                # 0: an increment
    observed: frozenset["Write"] = frozenset()   # the increments that an assignment clears


@dataclass(frozen=True)
class Intent:
    time: int
    seq: int   # B's increments up to this one precede the RENAME


@dataclass(frozen=True)
class Cleared:
    """The deletion of one of the intent's flags."""
    flag: str


@dataclass
class Age:
    time: int           # of the latest assignment
    has_value: bool
    has_earlier: bool
    later: list[int]    # increments


Commit = list[Write | Intent | Cleared]


@dataclass
class Node:
    name: str
    clock: list[int]
    mutation: str
    log: Commit = field(default_factory=list)

    def tick(self) -> int:
        self.clock[0] += TICK
        return self.clock[0]

    def held(self, key: str, name: str) -> tuple[Write | None, list[Write]]:
        writes = {w for w in self.log if isinstance(w, Write) and (w.key, w.name) == (key, name)}
        cleared = {seen for w in writes for seen in w.observed}
        latest = max((w for w in writes if w.time), key=lambda w: (w.time, w.amount is None, w.seq), default=None)
        return latest, [w for w in writes - cleared if not w.time]

    def read(self, key: str) -> dict[str, int]:
        amounts = {}
        for name in FIELDS:
            latest, increments = self.held(key, name)
            amounts[name] = (latest and latest.amount or 0) + sum(w.amount or 0 for w in increments)
        return {name: amount for name, amount in amounts.items() if amount}

    def add(self, key: str, name: str, amount: int) -> None:
        self.log.append(Write(key, name, self.name, self.tick(), amount))

    def assign(self, key: str, name: str, amount: int | None, time: int = 0) -> None:
        latest, increments = self.held(key, name)
        now = self.tick()
        time = time if time > (latest.time if latest else 0) else now
        self.log.append(Write(key, name, self.name, now, amount, time, frozenset(increments)))

    def has(self, flag: str) -> bool:
        return any(isinstance(w, Intent) for w in self.log) and Cleared(flag) not in self.log

    def delete(self, key: str) -> None:
        for name in self.read(key):
            self.assign(key, name, None)
        if self.has(key) and self.mutation != "ignore-replacement":
            self.log.append(Cleared(key))

    def age(self, key: str, name: str, intent: Intent) -> Age:
        """An entry holds one total, so a later increment makes all those of its replica look later."""
        latest, increments = self.held(key, name)
        of_peer = [w for w in increments if w.writer == "B"]
        later = of_peer if any(w.seq > intent.seq for w in of_peer) and self.mutation != "no-cutoff" else []
        time, has_value = (latest.time, latest.amount is not None) if latest else (0, False)
        return Age(time, has_value, len(later) < len(increments) or (has_value and time < intent.time),
                   [w.amount or 0 for w in later])


@dataclass
class Job:
    node: Node
    intent: Intent
    attempt: Attempt

    def is_copy(self, age: Age) -> bool:
        return age.has_value and age.time - self.intent.time in list(Attempt)

    def is_overwritten(self, age: Age) -> bool:
        return age.time >= self.intent.time and not self.is_copy(age)

    def clear(self, name: str) -> None:
        age = self.node.age(TARGET, name, self.intent)
        is_kept = (age.has_value and age.time >= self.intent.time) or (age.later and self.attempt != Attempt.FIRST)
        if not is_kept or self.node.mutation == "clear-all":
            self.node.assign(TARGET, name, None, self.intent.time - 1)

    def move(self, name: str) -> None:
        node = self.node
        source, target = node.age(SOURCE, name, self.intent), node.age(TARGET, name, self.intent)
        is_assigned = source.has_value and self.is_overwritten(source)
        is_later = is_assigned or not source.has_earlier
        value: int | None = node.read(SOURCE)[name]
        if (is_later and self.attempt == Attempt.RECOVERY) or (self.is_copy(target) and not is_later):
            return
        is_superseded = self.is_overwritten(target) and not (is_assigned and source.time > target.time)
        if (is_later and not is_assigned) or (is_superseded and node.mutation != "overwrite"):
            value = sum(source.later) + node.read(TARGET).get(name, 0) if source.later else None
        elif node.mutation != "drop-increments":
            value += sum(target.later)
        if value is not None:
            node.assign(TARGET, name, value, self.intent.time + self.attempt)
        node.assign(SOURCE, name, None)

    def withdraw(self, name: str) -> None:
        node = self.node
        source, target = node.age(SOURCE, name, self.intent), node.age(TARGET, name, self.intent)
        if not self.is_copy(target) or node.mutation == "no-withdrawal":
            return
        if node.has(SOURCE) and not (source.has_value and self.is_overwritten(source)):
            node.assign(SOURCE, name, node.read(TARGET)[name] - sum(target.later) + node.read(SOURCE).get(name, 0))
        node.assign(TARGET, name, sum(target.later) or None)

    def run(self) -> list[int]:
        """Returns the lengths of the log at which a commit can end."""
        node, ends = self.node, [len(self.node.log)]
        steps = [(self.withdraw, TARGET)] if not node.has(TARGET) else [
            *[(self.clear, TARGET)] * node.has("clearing"), *[(self.move, SOURCE)] * node.has(SOURCE)]
        for step, key in steps:
            for name in node.read(key):
                step(name)
                ends.append(len(node.log))
            node.log.append(Cleared("clearing"))
        if node.mutation == "torn-step":
            ends = list(range(ends[0], len(node.log) + 1))
        node.log.append(Cleared("record"))
        return ends


def digits(amount: int) -> dict[int, int]:
    return {4 ** i: amount // 4 ** i % 4 for i in range(amount.bit_length()) if amount // 4 ** i % 4}


@dataclass
class History:
    rnd: random.Random
    a: Node
    b: Node
    unit: int = 1
    kept: set[int] = field(default_factory=set)      # amounts that must be in exactly one key
    fields: dict[int, str] = field(default_factory=dict)
    written: set[tuple[str, str]] = field(default_factory=set)
    assigned: dict[tuple[str, str], int] = field(default_factory=dict)
    deleted: set[str] = field(default_factory=set)
    is_retried: bool = False

    def write(self, node: Node, key: str, name: str) -> int:
        self.unit *= 4
        if self.rnd.random() < 0.6:
            node.add(key, name, self.unit)
        else:
            node.assign(key, name, self.unit)
            self.kept -= {unit for unit in self.kept if self.fields[unit] == name}
            self.assigned = {place: unit for place, unit in self.assigned.items() if place[1] != name}
            self.assigned[key, name] = self.unit
        self.fields[self.unit] = name
        return self.unit

    def fill(self, key: str) -> set[int]:
        units = set()
        for name in self.rnd.sample(FIELDS, self.rnd.randint(key == SOURCE, 6)):
            node = self.rnd.choice((self.a, self.b))
            units.add(self.write(node, key, name))
            self.a.log, self.b.log = list(node.log), list(node.log)
        return units

    def use_peer(self, intent: Intent) -> None:
        dice, key, b = self.rnd.random(), self.rnd.choice((SOURCE, TARGET)), self.b
        if dice < 0.7:
            name = self.rnd.choice(FIELDS)
            unit = self.write(b, key, name)
            self.kept.add(unit)
            self.written.add((key, name))
        elif dice < 0.85 and b.read(key):
            self.kept -= {unit for amount in b.read(key).values() for unit in digits(amount)}
            if key == TARGET:  # as after any RENAME, a deletion hides the unreplicated copies of the same fields
                self.kept -= {unit for name in b.read(key) for unit in digits(self.a.read(key).get(name, 0))}
            self.assigned = {place: unit for place, unit in self.assigned.items() if place[0] != key}
            b.delete(key)
            self.deleted.add(key)
        elif b.read(SOURCE) and b.has("record") and not self.deleted:
            if b.mutation == "retry-restarts":
                for name in b.read(TARGET):
                    b.assign(TARGET, name, None)
            Job(b, intent, Attempt.RETRY).run()
            self.is_retried = True
            self.assigned = {}

    def faults(self, stale: set[int]) -> list[str]:
        keys = {key: self.a.read(key) for key in (SOURCE, TARGET)}
        found = [unit for amounts in keys.values() for amount in amounts.values()
                 for unit, count in digits(amount).items() for _ in range(count)]
        faults = [f"{unit} counts {found.count(unit)} times" for unit in self.kept if found.count(unit) != 1]
        faults += [f"{place} is overwritten" for place, unit in self.assigned.items()
                   if unit not in digits(keys[place[0]].get(place[1], 0))]
        if TARGET in self.deleted:
            return faults + ["the deleted target has changed"] * (keys[TARGET] != self.b.read(TARGET))
        faults += [f"{name} stays in the source" for name in keys[SOURCE] if (SOURCE, name) not in self.written]
        return faults + [f"{unit} of the old target stays" for unit in stale
                         if unit in found and (TARGET, self.fields[unit]) not in self.written]


def history(seed: int, mutation: str) -> list[str]:
    rnd, clock = random.Random(seed), [0]
    a, b = Node("A", clock, mutation), Node("B", clock, mutation)
    h = History(rnd, a, b)
    stale = h.fill(TARGET)
    h.kept = h.fill(SOURCE)
    h.assigned = {}
    intent = Intent(seq=clock[0], time=a.tick())
    a.log.append(intent)
    replicated, journaled = sorted(rnd.choices(Job(a, intent, Attempt.FIRST).run(), k=2))
    a.log, b.log = a.log[:journaled], a.log[:replicated]
    for _ in range(rnd.randint(0, 5)):
        h.use_peer(intent)
    a.log += b.log[replicated:]
    while a.has("record") and mutation != "no-resume":
        ends = Job(a, intent, Attempt.RECOVERY).run()
        if rnd.random() < 0.3:
            del a.log[rnd.choice(ends):]
    return h.faults(stale)


def main() -> None:
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 5000
    mutation = sys.argv[2] if len(sys.argv) > 2 else ""
    if mutation and mutation not in MUTATIONS:
        sys.exit(f"the mutations are {', '.join(MUTATIONS)}")
    wrong = [(seed, faults) for seed in range(count) if (faults := history(seed, mutation))]
    print(f"{count} histories, {len(wrong)} wrong" + (f", first: {wrong[0]}" if wrong else ""))
    sys.exit(bool(wrong))


if __name__ == "__main__":
    main()
