# SPDX-License-Identifier: Apache-2.0
"""A final period never changes: random histories on real nodes, with the real exporter, statements and balances.

Each answer for a final period is kept, and compared at the end. Every cost has a meter with its id, so
`statement --by meter` tells how often the books count it. QUIPU_LEDGER_HISTORIES=A..B selects other seeds."""
import os
import random
import shutil
from decimal import Decimal

import pytest

from cluster import wait_digests, wait_mesh
from sharding import all_nodes, start_shards
from support.budgets import DAY, FLAGS, HOUR, MINUTE, Clock, HttpBudgets, Resending, meter, start, take_by_force
from support.cli import output_at, run_quipu
from support.ledger import SqliteDatabase, postgres  # noqa: F401 (fixture)
from support.ledger_books import FinalAnswers, meter_counts, print_rows, report
from support.ledger_consumer import enable
from support.levels import wait_strict
from support.voters import EAST, WEST, forget, list_each_other, start_together, wait_probes, wait_voters

FIRST_SEED, LAST_SEED = map(int, os.environ.get("QUIPU_LEDGER_HISTORIES", "0..7").split(".."))
NAMES = ("{a}", "{b}", "{c}")
ACTIONS = 30


class History:
    """One node, or one in each of two regions. `home` takes the steps until the cluster is resharded."""

    def __init__(self, seed, cluster, databases):
        self.random, self.cluster, self.databases = random.Random(seed), cluster, databases
        self.clock = Clock(cluster.folder, "2031-01-30T12:10")
        self.database, self.shards, self.backup, self.dump = next(databases), [], None, None
        self.nodes = self.start_regions() if seed % 3 == 2 else start(cluster, 1, environment=self.clock.environment)
        self.home, self.is_enabled, self.needs_take_over = self.nodes[0], False, False
        self.numbers, self.recent = iter(range(1_000_000)), []
        self.counts = {}  # by budget and id: how often the books must count the step; None if 0 and 1 are both right
        self.answers = FinalAnswers(NAMES)
        for name in NAMES[:self.random.randint(0, 2)]:  # these are older than the ledger
            self.api(name).set(name, 100, "month")
            self.api(name).topup(name, "old", 50)
        self.enable()

    def start_regions(self):
        nodes = list_each_other([self.cluster.new(*FLAGS, *region, environment=self.clock.environment)
                                 for region in (EAST, WEST)])
        wait_mesh(start_together(nodes))
        return [wait_voters([node])[0] for node in nodes]

    def api(self, name):
        owners = [shard.nodes[0] for shard in self.shards if shard.owns(name)]
        return Resending(HttpBudgets(owners[0] if owners else self.home))

    def replicate(self):
        if not self.shards:
            wait_digests(self.nodes, 30)

    def forget_deleted(self, kept):
        """A budget that the backup lacks, and whose deletion was exported, keeps its rows until the name is reused."""
        for name in NAMES:
            found = report(self.database, "statement", name)
            if found and found["rows"][-1]["type"] == "delete" and self.api(name).info(name) == "absent":
                self.counts |= {key: None for key in self.counts if key[0] == name and key not in kept}

    # The application

    def send(self, kind, name, id, amount):
        self.api(name).call(kind, name, id, amount, meters=[meter(f"{name}:{id}")])

    def step(self):
        name, id, amount = self.random.choice(NAMES), f"r{next(self.numbers)}", self.random.randint(1, 9)
        kind = self.random.choice(("settle", "settle", "settle", "topup", "pack", "plan", "local"))
        print(kind, name, id, amount)
        api = self.api(name)
        if kind == "settle":
            self.send(kind, name, id, amount)
            self.recent.append((kind, name, id, amount))
            self.counts[name, id] = 1 if self.is_enabled else 0
        elif kind == "plan":
            api.set(name, 10 * amount, self.random.choice(("day", "month")))
        elif kind == "local":
            api.settle(name, id, amount, consistency="local")
        else:
            api.topup(name, id, 10 * amount, **({"ttl_ms": amount * DAY} if kind == "pack" else {}))

    def resend(self, steps):
        for step in steps:
            if self.is_enabled and self.random.random() < 0.6:
                print("resend", *step)
                self.send(*step)
                self.counts[step[1:3]] = None if self.counts[step[1:3]] is None else 1

    def wait(self):
        span = self.random.choice((5 * MINUTE, 2 * HOUR, 3 * DAY, 20 * DAY))
        print(span // MINUTE, "minutes")
        self.replicate()
        self.clock.advance(span)
        self.recent = self.recent if span < HOUR else []

    def delete(self):
        name = self.random.choice(NAMES)
        print(name)
        self.api(name).delete(name)
        self.recent = [step for step in self.recent if step[1] != name]
        self.dump = None

    # The operator

    def enable(self):
        for node in [shard.nodes[0] for shard in self.shards] or [self.home]:
            enable(node)
        self.is_enabled = True
        self.replicate()

    def disable(self):
        output_at(self.home, "ledger", "disable")
        self.is_enabled = False
        for _ in range(self.random.randint(0, 3)):
            self.random.choice((self.step, self.step, self.wait))()
        self.recent = []
        self.enable()

    def discard(self):
        self.export()
        output_at(self.home, "ledger", "disable", "--discard")
        self.is_enabled, self.needs_take_over, self.backup, self.recent = False, True, None, []
        self.dump = None
        self.replicate()
        self.step()
        self.recent = []
        self.enable()

    def back_up(self):
        if len(self.nodes) == 1:
            self.export()
            self.backup = self.cluster.folder / f"backup-{next(self.numbers)}.tar", dict(self.counts)
            output_at(self.home, "backup", self.backup[0])

    def restore(self):
        if not self.backup:
            return
        file, counts = self.backup
        if self.random.random() < 0.7:
            self.export()
        self.home.stop()
        shutil.rmtree(self.home.data)
        run_quipu("restore", file, self.home.data).check_returncode()
        wait_strict([self.home.start()])
        lost = [step for step in self.recent if step[1:3] not in counts]
        self.counts = {key: counts.get(key, 0) for key in self.counts}
        self.recent, self.dump = [], None
        self.forget_deleted(counts)
        self.resend(lost)

    def dump_budgets(self):
        if len(self.nodes) == 1:
            self.dump = self.cluster.folder / "budgets.jsonl"
            self.dump.write_text(output_at(self.home, "export", "--types", "all"))
            self.recent = []

    def import_budgets(self):
        if self.dump and self.dump.stat().st_size > 0:
            output_at(self.home, "import", self.dump, "--types", "all", "--set")
            self.recent, self.dump = [], None

    def fail_over(self):
        """The old home has steps that the new one lacks. It may have exported them, and may be gone for good."""
        if len(self.nodes) != 2 or self.shards:
            return
        old, new = self.home, next(node for node in self.nodes if node is not self.home)
        self.replicate()
        new.stop()
        before, self.recent = dict(self.counts), []
        for _ in range(3):
            self.step()
        is_gone = self.random.random() < 0.3
        if self.random.random() < 0.6:
            output_at(old, "ledger", "export", self.database.location, "--timeout", "1s",
                      *["--take-over"] * self.needs_take_over, status=1)
            self.needs_take_over = False
        old.kill()
        self.clock.advance(MINUTE)
        self.home = take_by_force(wait_strict([new.start()])[0])
        if is_gone:
            print("the region is gone")
            forget(new, old, "--override-vote")
            self.nodes = [new]
            self.counts |= {key: 0 for key in self.counts if key not in before}
        self.resend(self.recent)
        self.recent = []
        if not is_gone:
            wait_mesh([old.start(), new], 20)
            self.replicate()
            output_at(new, "budget", "take-over", "--from", "east" if old is self.nodes[0] else "west")

    def reshard(self):
        if self.shards:
            return
        self.export()
        shards = start_shards(self.cluster, 2, 1, *FLAGS, environment=self.clock.environment)
        nodes = wait_probes(all_nodes(shards))
        output_at(nodes[0], "import", f"redis://{self.home.id}/0", "--types", "all")
        for node in self.nodes:
            node.kill()
        self.shards, self.nodes, self.home = shards, nodes, nodes[0]
        self.needs_take_over, self.backup, self.dump, self.recent = True, None, None, []
        self.enable()

    def move_database(self):
        self.export()
        target = next(self.databases)
        run_quipu("ledger", "copy", self.database.location, target.location).check_returncode()
        self.database, self.needs_take_over = target, True
        self.export()
        self.backup = None  # it names the old database as the consumer

    def export(self):
        self.replicate()
        output = output_at(self.home, "ledger", "export", self.database.location, "--json",
                           *["--take-over"] * self.needs_take_over)
        self.needs_take_over = False
        self.answers.keep(self.database, output)

    def run(self):
        rare = (self.delete, self.disable, self.discard, self.back_up, self.restore, self.dump_budgets,
                self.import_budgets, self.fail_over, self.reshard, self.move_database)
        weights = [self.random.choice((0, 1, 2)) * share for share in (0.5, 1, 0.3, 1, 1, 1, 1, 1, 0.2, 0.2)]
        self.export()
        self.clock.advance(5 * MINUTE)
        for action in self.random.choices((self.step, self.wait, self.export, *rare), (8, 4, 4, *weights), k=ACTIONS):
            print(action.__name__, end=": " if action in (self.step, self.wait, self.delete) else "\n")
            action()
        for _ in range(2):  # before and after everything has become final
            self.export()
            self.check()
            self.clock.advance(5 * MINUTE)

    def check(self):
        self.answers.check(self.database)
        latest = {row["budget"]: row for row in report(self.database, "balances")["budgets"]}
        for name in NAMES:
            info, whole = self.api(name).info(name), report(self.database, "statement", name)
            available = 0 if info == "absent" else Decimal(info["available"])
            assert Decimal(latest.get(name, {"balance": 0})["balance"]) == available, name
            if whole:
                assert Decimal(whole["closing"]) == available and not whole["breaks"], name
                self.check_counts(name)

    def check_counts(self, name):
        counted = meter_counts(self.database, name)
        for (budget, id), count in self.counts.items():
            if budget == name:
                assert counted.get(f"{name}:{id}", 0) in ((0, 1) if count is None else (count,)), (name, id)


@pytest.mark.parametrize("seed", range(FIRST_SEED, LAST_SEED + 1))
def test_final_answers_never_change(cluster, request, seed):
    def databases():
        for number in range(seed, seed + ACTIONS + 1):
            yield (request.getfixturevalue("postgres").create() if number % 4 == 3 else
                   SqliteDatabase(cluster.folder / f"ledger-{number}.db"))
    history = History(seed, cluster, databases())
    try:
        history.run()
    finally:
        print_rows(history.database)
    assert history.answers.kept
