#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A model of a budget's ledger rows and statement (src/cli/ledger/lineage.h): ledger.py [histories] [mutation].

Two regions replicate with any lag, and a budget's keys can arrive after its latest row. The application fails over,
resends steps and reuses old ids. The operator restores the cluster or the budget, deletes the budget, imports it again,
and discards the ledger. A script changes the balance without a row. Every row reaches the database at once, and a
history ends with connected regions and a survey.

It leaves out what the rows cannot show: a second copy of a step more than a day after the first, an import that leaves
the balance unchanged, a script that runs between a deletion and the reuse of an id, a backup that is older than a
deleted budget's head can be, a restore while the clock is behind, and a restore to before the budget's creation that
no step follows."""
import copy
import random
import sys
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import NamedTuple

MINUTE, HOUR, DAY = 60_000, 3_600_000, 86_400_000
START = 1_798_761_600_000  # 2027-01-01
RENEWAL_EVERY, ALLOWANCE = 30 * DAY, 50
DELETED_HEAD_LIFE = 90 * DAY
PROVISIONAL = "provisional"
# Each with a seed that it fails. The first two are rules of the server, and the third is one of the exporter.
MUTATIONS = {"backdated_chain": 2106, "no_chain_after_restore": 4, "backdated_survey": 29590,
             "provisional_by_time": 934,
             "tip_without_children": 32, "any_delete_ends_a_life": 8, "no_life_before_since": 2,
             "no_life_before_delete": 0, "ignores_merged": 1, "counts_merged_copies": 0, "counts_restored_copies": 2,
             "copies_at_any_distance": 20, "copies_across_delete": 3, "no_import_after_delete": 5}

Place = tuple[str, int]  # chain and seq


@dataclass(frozen=True, eq=False)
class Step:
    type: str
    id: str | None
    change: int
    at: int  # when it was first sent, or took effect


@dataclass(eq=False)
class Row:
    at: int
    type: str
    change: int
    step: Step | None = None
    chain: str = ""
    seq: int = 0
    balance: int = 0
    parent: Place | None = None
    merged: tuple[Place, ...] = ()
    since: int | None = None

    @property
    def id(self) -> str | None:
        return self.step.id if self.step else None

    @property
    def amount(self) -> int | None:
        return abs(self.change) if self.type in ("charge", "topup", "renewal") else None

    @property
    def order(self) -> tuple[int, str, int]:
        return self.at, self.chain, self.seq


class Head(NamedTuple):
    row: Row
    voters: int
    version: int
    seen: Row | None  # the other region's head


@dataclass
class Region:
    since: int = START
    effects: dict[int, Step] = field(default_factory=dict)  # by execution
    removed: set[int] = field(default_factory=set)
    heads: dict[int, Head] = field(default_factory=dict)
    renewed_at: int = START

    def snapshot(self) -> "Region":
        return Region(**{name: copy.copy(value) for name, value in vars(self).items()})

    def live(self) -> list[Step]:
        """Each step once. Of two regions' expiries, that of the first execution."""
        steps = (self.effects[number] for number in sorted(self.effects, reverse=True) if number not in self.removed)
        return list({(step.type, step.at) if step.type in ("renewal", "expiry") else step: step
                     for step in steps}.values())

    def balance(self) -> int:
        return sum(step.change for step in self.live())

    def receive_keys(self, other: "Region") -> None:
        self.effects |= other.effects
        self.removed |= other.removed
        self.renewed_at = max(self.renewed_at, other.renewed_at)

    def receive_heads(self, other: "Region") -> None:
        for index, head in other.heads.items():
            if index not in self.heads or head.version > self.heads[index].version:
                self.heads[index] = head


class World:
    def __init__(self, seed: int, mutation: str = ""):
        self.random, self.mutation = random.Random(seed), mutation
        self.now, self.counter, self.voters, self.home = START + HOUR, 0, 0, 0
        self.has_allowance = self.random.random() < 0.5
        self.regions = [Region(), Region()]
        self.stored: list[Row] = []
        self.provisional: list[Row] = []
        self.sent: list[Step] = []  # since the budget was last deleted
        self.backups = [(Region(), self.now)]
        self.export: Region | None = None  # of the budget's keys
        self.balances: dict[int, int] = {}  # the true ones, at times when the regions agreed

    def number(self) -> int:
        self.counter += 1
        return self.counter

    # The server

    def due_rows(self, region: Region) -> list[Row]:
        rows = []
        while self.has_allowance and region.live() and region.renewed_at + RENEWAL_EVERY <= self.now:
            region.renewed_at += RENEWAL_EVERY
            unused = min(max(region.balance(), 0), ALLOWANCE)
            for kind, change in (("expiry", -unused), ("renewal", ALLOWANCE)):
                region.effects[self.number()] = Step(kind, None, change, region.renewed_at)
                rows += [Row(region.renewed_at, kind, change)] if change else []
        return rows

    def choose_head(self, index: int, region: Region) -> tuple[Row | None, list[Row], bool]:
        """The row to follow, the rows to merge, and whether its chain continues."""
        heads = sorted((head.row for head in region.heads.values()), key=lambda row: (row.at, row.seq))
        if any(row.type == "delete" and row is heads[-1] and row.at + DELETED_HEAD_LIFE <= self.now for row in heads):
            region.heads, heads = {}, []
        own, foreign = region.heads.get(index), region.heads.get(1 - index)
        if own and own.seen is (foreign.row if foreign else None):
            has_same_voters = own.voters == self.voters or self.mutation == "no_chain_after_restore"
            return own.row, [], has_same_voters and own.row.type != "delete" and own.row.at <= self.now + 5 * MINUTE
        return heads[-1] if heads else None, heads[:-1], False

    def write(self, index: int, region: Region, step: Step | None, chain: str = "") -> list[Row]:
        """Runs a step, or with None one that has no row of its own, such as a reservation."""
        last, merged, continues = self.choose_head(index, region)
        if not region.live():
            if step is None:
                return []
            region.renewed_at = self.now - (self.now - START) % RENEWAL_EVERY
        difference = region.balance() - (last.balance if last else 0)
        rows = self.due_rows(region)
        if difference and not last:  # the opening balance claims to have been there since the enabling
            self.balances = {at: balance for at, balance in self.balances.items() if at <= region.since}
        if difference:
            rows.insert(0, Row(region.since if not last else rows[0].at if rows else self.now, "unlisted", difference))
        if step and step.type == "delete":
            rows.append(Row(self.now, "delete", -region.balance(), step))
            region.removed |= region.effects.keys()
        elif step and step not in region.live():
            region.effects[self.number()] = step
            rows.append(Row(self.now, step.type, step.change, step))
        is_backdated = self.mutation == ("backdated_survey" if chain and not last else "backdated_chain")
        needs_present = not rows or (rows[-1].at < self.now and not is_backdated and not (chain and last))
        if not continues and needs_present:
            rows.append(Row(self.now, "unlisted", 0))
        if not rows:
            return []
        if chain or not continues:
            chain = chain or f"{self.random.getrandbits(64):016x}"
            rows[0].parent, rows[0].since = ((last.chain, last.seq), None) if last else (None, region.since)
            rows[0].merged = tuple((row.chain, row.seq) for row in merged)
        floor = region.since if not last else last.at if last.at <= self.now + 5 * MINUTE else 0
        for row in rows:
            row.chain = chain or (last.chain if last else "")
            row.seq, row.balance = (last.seq + 1, last.balance + row.change) if last else (1, row.change)
            row.at = floor = max(row.at, floor)
            last = row
        foreign = region.heads.get(1 - index)
        region.heads[index] = Head(rows[-1], self.voters, self.number(), foreign.row if foreign else None)
        return rows

    def run_step(self, step: Step | None, index: int | None = None) -> None:
        self.now += self.random.randint(1, 2000)
        index = self.home if index is None else index
        rows = self.write(index, self.regions[index], step)
        self.stored += rows
        if rows:
            self.provisional = []

    def survey(self) -> None:
        self.now += 1
        self.provisional = self.write(self.home, self.regions[self.home].snapshot(), None, PROVISIONAL)

    # Events

    def send(self, index: int | None = None) -> None:
        kind, sign = self.random.choice((("charge", -1), ("charge", -1), ("topup", 3)))
        step = Step(kind, f"r{self.number()}", sign * self.random.randint(1, 9), self.now)
        self.sent.append(step)
        self.run_step(step, index)

    def send_elsewhere(self) -> None:
        self.send(1 - self.home)

    def reserve(self) -> None:
        self.run_step(None)

    def resend(self) -> None:
        for step in self.sent[-self.random.randint(1, 5):]:
            if step.at > self.now - 20 * HOUR:
                self.run_step(step)

    def reuse_id(self) -> None:
        old = self.random.choice(self.sent or [None])
        if old and all(row.at < self.now - 2 * DAY for row in self.stored if row.id == old.id):
            self.run_step(Step(old.type, old.id, old.change, self.now))

    def script(self) -> None:
        if self.regions[self.home].live():
            self.regions[self.home].effects[self.number()] = Step("script", None, self.random.randint(-9, 9), self.now)

    def wait(self) -> None:
        self.now += self.random.choice((MINUTE, HOUR, HOUR, 3 * DAY, 20 * DAY))

    def fail_over(self) -> None:
        self.home = 1 - self.home
        self.resend()

    def replicate(self) -> None:
        index = self.random.randrange(2)
        target, source = self.regions[index], self.regions[1 - index]
        target.receive_heads(source)
        if self.random.random() < 0.2 and target.live():
            self.send(index)
        target.receive_keys(source)
        if self.random.random() < 0.7:
            self.run_step(None, index)

    def connect(self) -> None:
        for target, source in (self.regions, self.regions[::-1]):
            target.receive_heads(source)
            target.receive_keys(source)

    def settle(self) -> None:
        self.connect()
        self.send()
        self.connect()
        self.balances[self.now + 1] = self.regions[0].balance()

    def step_clock_back(self) -> None:
        self.now += HOUR
        self.settle()
        del self.balances[self.now + 1]
        self.now -= 10 * MINUTE
        self.send()
        self.connect()
        self.now += HOUR

    def replace_node(self) -> None:
        self.voters = self.number()

    def back_up(self) -> None:
        self.backups.append((self.regions[self.home].snapshot(), self.now))

    def restore(self) -> None:
        self.backups = [backup for backup in self.backups if backup[1] > self.now - 80 * DAY]
        if not self.backups:
            return
        index = self.random.randrange(len(self.backups))
        backup, taken_at = self.backups[index]
        del self.backups[index + 1:]
        self.regions, self.voters, self.export = [backup.snapshot(), backup.snapshot()], self.number(), None
        included = max((at for at in self.balances if at <= taken_at), default=0)
        self.balances = {at: balance for at, balance in self.balances.items() if at <= included}
        lost = [step for step in self.sent if step.at >= taken_at and self.random.random() < 0.6]
        self.sent = []
        if not backup.live():
            self.send()
        for step in lost if self.random.random() < 0.7 else []:
            self.run_step(step)

    def export_budget(self) -> None:
        self.settle()
        self.export = self.regions[0].snapshot()

    def import_budget(self) -> None:
        """The application resends at once, and only what it sent in the last hours."""
        if self.export is None:
            return
        self.settle()
        lost = [step for step in self.regions[0].live() if step.id and step not in self.export.live()]
        if sum(step.change for step in lost) == 0:
            return
        for region in self.regions:
            region.removed |= {number for number, step in region.effects.items() if step in lost}
        for step in lost:
            if step.at > self.now - 20 * HOUR and self.random.random() < 0.8:
                self.run_step(step)
        self.sent, self.export = [], None
        self.settle()

    def delete(self) -> None:
        self.settle()
        last = self.sent[-1]
        if self.random.random() < 0.5:
            self.script()
        self.run_step(Step("delete", None, 0, self.now))
        self.connect()
        self.sent, self.export = [], None
        self.now += self.random.choice((0, 0, DAY, 100 * DAY))
        if self.random.random() < 0.5:
            self.run_step(Step(last.type, last.id, last.change, self.now))
            self.connect()

    def delete_and_import(self) -> None:
        """The application may use the name again before the import, which replaces the whole budget."""
        self.settle()
        backup, kept = self.regions[0].snapshot(), len(self.sent)
        for _ in range(self.random.randint(1, 3)):
            self.send()
        self.run_step(Step("delete", None, 0, self.now))
        if self.random.random() < 0.3:
            self.send()
        self.connect()
        lost, self.sent, self.export = self.sent[kept:], [], None
        if backup.balance() == self.regions[0].balance():
            return
        imported = {self.number(): step for step in backup.live()}
        for region in self.regions:
            region.removed |= region.effects.keys()
            region.effects |= imported
            region.renewed_at = backup.renewed_at
        for step in lost:
            if self.random.random() < 0.8:
                self.run_step(step)
        self.settle()

    def discard_ledger(self) -> None:
        self.settle()
        self.now += 2 * DAY
        self.script()
        self.connect()
        for region in self.regions:
            region.heads, region.since = {}, self.now
        self.now += 1

    def run(self, events: int = 40, after_event: Callable[[], None] = lambda: None) -> "World":
        rare = (self.send_elsewhere, self.reserve, self.resend, self.reuse_id, self.script, self.fail_over,
                self.replicate, self.settle, self.survey, self.step_clock_back, self.replace_node, self.back_up,
                self.restore, self.export_budget, self.import_budget, self.delete, self.delete_and_import,
                self.discard_ledger)
        weights = [self.random.choice((0, 0.3, 1, 2)) for _ in rare]
        self.send()
        for action in self.random.choices((self.send, self.wait, *rare), (5, 3, *weights), k=events):
            action()
            after_event()
        self.connect()
        self.survey()
        return self

    @property
    def rows(self) -> list[Row]:
        return sorted(self.stored + self.provisional, key=lambda row: row.order)

    def steps_in_effect(self) -> set[Step]:
        """Also those of a budget that was deleted or imported since: an `unlisted` or `delete` row reverses them."""
        return {step for step in self.regions[0].effects.values() if step.id}

    def true_balance(self) -> int:
        region = self.regions[self.home].snapshot()
        self.due_rows(region)
        return region.balance()


@dataclass
class Entry:
    row: Row
    change: int  # as counted
    mark: str = ""
    is_added: bool = False  # an `unlisted` entry before a row that has none to adjust


class Statement:
    """The rules, applied to the whole history at once. The command applies them to the rows that are not closed."""

    def __init__(self, rows: list[Row], mutation: str = ""):
        self.rows, self.mutation = rows, mutation
        self.by_place = {(row.chain, row.seq): row for row in rows}
        self.line = self.find_line()
        self.entries = {row: Entry(row, 0, "rolled_back") for row in rows}
        self.entries |= {row: Entry(row, row.change) for row in self.line}
        self.added: dict[Row, Entry] = {}
        self.carriers: dict[Row, Entry] = {}  # of the merged rows
        for before, row in zip([None, *self.line], self.line):
            if before and row.seq == 1:
                self.carrier(row).change -= before.balance
            for place in row.merged if mutation != "ignores_merged" else ():
                self.merge(self.by_place[place], row)
        self.drop_copies()
        for row, carrier in self.carriers.items():
            carrier.change -= self.entries[row].change
        self.find_resent()

    def parents(self, row: Row) -> list[Row]:
        first = [row.parent or (row.chain, row.seq - 1)] if row.seq > 1 else []
        return [self.by_place[place] for place in (*first, *row.merged)]

    def last_descendant(self, row: Row) -> Row:
        children = [other for other in self.rows if row in self.parents(other)]
        return self.last_descendant(children[-1]) if children and self.mutation != "tip_without_children" else row

    def earlier_life(self, root: Row, following: Row | None) -> Row | None:
        """An opening balance is dated at the enabling, so it does not tell when its chain began."""
        began = root.at if root.type != "unlisted" else following.at if following else root.at
        age = 0 if self.mutation == "any_delete_ends_a_life" else DELETED_HEAD_LIFE - DAY
        ends = [row for row in self.rows
                if (row.at < (root.since or 0) and self.mutation != "no_life_before_since")
                or (row.type == "delete" and row.at < began - age and self.mutation != "no_life_before_delete")]
        return ends[-1] if ends else None

    def find_line(self) -> list[Row]:
        provisional = [row for row in self.rows if row.chain == PROVISIONAL and self.mutation != "provisional_by_time"]
        row: Row | None = self.last_descendant((provisional or self.rows)[-1])
        line: list[Row] = []
        while row:
            following = line[-1] if line else None
            line.append(row)
            row = self.parents(row)[0] if row.seq > 1 else self.earlier_life(row, following)
        return line[::-1]

    def carrier(self, first: Row) -> Entry:
        """The `unlisted` entry that has the effect of a merge, or of the time between two lives."""
        rows = [row for row in self.line if row.chain == first.chain and row.type not in ("renewal", "expiry")]
        if rows and rows[0].type == "unlisted":
            return self.entries[rows[0]]
        return self.added.setdefault(first, Entry(first, 0, is_added=True))

    def merge(self, tip: Row, into: Row) -> None:
        waiting = [tip]
        while waiting:
            row = waiting.pop()
            if self.entries[row].mark == "rolled_back":
                self.entries[row] = Entry(row, 0 if row.type == "unlisted" else row.change, "merged")
                self.carriers[row] = self.carrier(into)
                waiting += self.parents(row)

    @staticmethod
    def identity(row: Row) -> tuple | None:
        if row.type in ("renewal", "expiry"):
            return row.type, row.at
        return (row.type, row.id, row.amount) if row.id else None

    def drop_copies(self) -> None:
        window = sys.maxsize if self.mutation == "copies_at_any_distance" else DAY
        effective = [row for row in self.rows if self.entries[row].mark != "rolled_back"]
        for index, row in enumerate(effective):
            copies = [other for other in effective if other is not row and self.identity(row)
                      and self.identity(other) == self.identity(row) and abs(other.at - row.at) < window]
            earlier = [other for other in copies if other.order < row.order and other not in self.carriers]
            mark = "duplicate" if row.type in ("renewal", "expiry") else "resent"
            if row in self.carriers:
                if self.mutation != "counts_merged_copies" and any(
                        other not in self.carriers or other.order < row.order for other in copies):
                    self.entries[row] = Entry(row, 0, mark)
            elif earlier and self.mutation != "counts_restored_copies":
                between = [other for other in effective[effective.index(earlier[-1]):index] if other in self.line]
                events = [other for other in between if (other.type == "unlisted" and other.change)
                          or (other.type == "delete" and self.mutation != "copies_across_delete")]
                if self.mutation == "no_import_after_delete" and any(other.type == "delete" for other in events):
                    continue
                if events and events[-1].type == "unlisted":
                    self.entries[events[-1]].change += row.change
                    self.entries[row] = Entry(row, 0, mark)

    def find_resent(self) -> None:
        effective = [row for row in self.rows if self.entries[row].mark != "rolled_back"]
        for row in self.rows:
            if row.id and row not in effective:
                times = (other.at for other in effective if self.identity(other) == self.identity(row))
                self.entries[row].mark = "resent" if any(at > row.at - DAY for at in times) else "rolled_back"

    def uncertainty(self, at: int) -> tuple[int, int, int] | None:
        """The change that the balance at that time may lack, and the times between which it has happened."""
        later = [pair for pair in zip([None, *self.line], self.line) if pair[1].at >= at]
        before, row = min(later, key=lambda pair: pair[1].order, default=(None, None))
        if before and row and row.type == "unlisted" and row.seq > 1 and row.change and self.entries[row].change:
            return self.entries[row].change, before.at, row.at
        return None

    def all_entries(self) -> list[Entry]:
        entries = (entry for row in self.rows for entry in (self.added.get(row), self.entries[row]))
        return [entry for entry in entries if entry and (entry.change or not entry.is_added)]


def check(world: World, entries: list[Entry]) -> str | None:
    """What an application expects."""
    effective = [entry for entry in entries if entry.change and not entry.is_added]
    counted = Counter(entry.row.step for entry in effective if entry.row.id)
    if any(count > 1 for count in counted.values()):
        return "a step counts twice"
    if counted.keys() != world.steps_in_effect():
        return "a step that was rolled back counts" if counted.keys() - world.steps_in_effect() else "a step is missing"
    renewals = [entry.row.at for entry in effective if entry.row.type == "renewal"]
    if len(renewals) != len(set(renewals)):
        return "a renewal counts twice"
    for at, balance in {**world.balances, sys.maxsize: world.true_balance()}.items():
        if sum(entry.change for entry in entries if entry.row.at < at) != balance:
            return "a closing balance is wrong"
    return None


def failure(seed: int, mutation: str = "") -> str | None:
    try:
        world = World(seed, mutation).run()
        return check(world, Statement(world.rows, mutation).all_entries())
    except KeyError:
        return "a row is missing"


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 1000
    wrong = {seed: reason for seed in range(count) if (reason := failure(seed, *sys.argv[2:3]))}
    print(f"{count} histories, {len(wrong)} wrong", *list(wrong.items())[:5])
    sys.exit(1 if wrong else 0)
