# SPDX-License-Identifier: Apache-2.0
"""The real exporter and statements on the model's histories, with exports at random moments.

A stand-in serves the model's rows. That reaches what real nodes seldom do: two regions that write one budget while
periods become final, rows that arrive after that, and clocks that step back. QUIPU_LEDGER_HISTORIES=A..B selects other
seeds."""
import json
import os
import random
import runpy
from collections import Counter

import pytest

from cluster import ROOT
from support.balancer import balancer
from support.cli import output_at
from support.ledger import SqliteDatabase, postgres  # noqa: F401 (fixture)
from support.ledger_books import FinalAnswers, meter_counts, print_rows, report

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "ledger.py"))
FIRST_SEED, LAST_SEED = map(int, os.environ.get("QUIPU_LEDGER_HISTORIES", "0..11").split(".."))


def served_row(row):
    detail = {"since": row.since and str(row.since), "merged": " ".join(f"{name}:{seq}" for name, seq in row.merged)}
    fields = {"budget": "acme", "db": 0, "chain": row.chain, "seq": row.seq, "at_ms": row.at, "type": row.type,
              "id": row.id, "amount": row.amount and str(row.amount), "change": str(row.change),
              "balance": str(row.balance), "purchased": "0", "user_name": row.step and "api",
              "detail": {name: value for name, value in detail.items() if value} or None,
              "meters": row.id and [{"name": row.id, "amount": "1"}],
              "parent_chain": row.parent and row.parent[0], "parent_seq": row.parent and row.parent[1]}
    return {name: value for name, value in fields.items() if value is not None}


class StandIn:
    """The world's home region, as a node. It may hold back the rows that it has not received from the other one."""

    def __init__(self, seed):
        self.world, self.random = MODEL["World"](seed), random.Random(seed)
        self.written, self.acknowledged, self.held = [], set(), set()
        self.consumer, self.since, self.address = None, self.world.regions[0].since, None

    def note_rows(self):
        for row in self.world.stored[len(self.written):]:
            self.written.append(max(row.at, self.written[-1] if self.written else 0))
        for index in range(len(self.written) - 2, -1, -1):  # a step writes its renewals together with its own row
            row, following = self.world.stored[index:index + 2]
            if row.step is None and following.chain == row.chain:
                self.written[index] = self.written[index + 1]

    def hold_foreign_rows(self):
        world = self.world
        own, seen = (world.regions[index].heads.get(1 - world.home) for index in (1 - world.home, world.home))
        self.held = {index for index, row in enumerate(world.stored) if own and row.chain == own.row.chain and
                     not (seen and seen.row.chain == row.chain and seen.row.seq >= row.seq)}

    def page(self, limit):
        waiting = [index for index in range(len(self.written)) if index not in self.acknowledged | self.held]
        rows = [served_row(self.world.stored[index]) | {"key": str(index), "written_ms": self.written[index]}
                for index in waiting]
        return {"enabled": True, "waiting": len(rows), "time_ms": self.world.now, "since_ms": self.since,
                "checkpoint": 0, "consumer": self.consumer, "rows": rows[:limit]} | ({"oldest_ms": 1} if rows else {})

    def due(self, lists_absent):
        world, region = self.world, self.world.regions[self.world.home].snapshot()
        is_absent = not region.live()
        if is_absent and not lists_absent:
            return []
        last, merged, continues = world.choose_head(world.home, region)
        is_reset = bool(last and not continues and not merged and world.home in region.heads and
                        region.heads[world.home].row is last)
        rows = world.write(world.home, region, None, "provisional")
        rows = [row for row in rows if row.change or is_reset or row.merged]
        latest = {"chain": last.chain, "seq": last.seq, "at_ms": last.at, "balance": str(last.balance)} if last else {}
        return [{"budget": "acme", "reset": is_reset, "absent": is_absent,
                 "rows": [served_row(row) for row in rows], **latest}]

    def respond(self, method, path, body):
        if path.startswith("/v1/ledger/ack"):
            self.consumer, keys = json.loads(body)["consumer"], json.loads(body)["keys"]
            self.acknowledged.update(map(int, keys))
            answer = {"acknowledged": len(keys)}
        elif path.startswith("/v1/ledger/due"):
            answer = {"time_ms": self.world.now, "budgets": self.due("budget=" in path) if "db=0&" in path else []}
        elif path.startswith("/v1/ledger"):
            answer = self.page(0 if "limit=0" in path else 4000)
        else:
            answer = {"node": self.address, "shards": [{"slots": "0-16383", "nodes": [self.address]}],
                      "members": [{"node": self.address, "state": "alive", "consistency": "exact"}]}
        return 200, json.dumps(answer).encode()


def check_books(world, database):
    statement = report(database, "statement", "acme")
    balances = {row["budget"]: int(row["balance"]) for row in report(database, "balances")["budgets"]}
    assert int(statement["closing"]) == balances.get("acme", 0) == world.true_balance()
    counted = meter_counts(database, "acme")
    assert {id: count for id, count in counted.items() if count} == Counter(step.id for step in world.steps_in_effect())


@pytest.mark.parametrize("seed", range(FIRST_SEED, LAST_SEED + 1))
def test_final_answers_stay_and_each_step_counts_once(tmp_path, request, seed):
    database = request.getfixturevalue("postgres").create() if seed % 4 == 3 else SqliteDatabase(tmp_path / "ledger.db")
    node, answers = StandIn(seed), FinalAnswers(["acme"])
    world = node.world

    def export():
        node.note_rows()
        since = world.regions[world.home].since
        options = ["--take-over"] * (since != node.since or node.consumer is None)
        node.since, node.consumer = since, None if options else node.consumer
        world.now += 1
        answers.keep(database, output_at(proxy, "ledger", "export", database.location, "--json", *options))

    def export_at_times():
        node.held = set()
        if node.random.random() < 0.2:
            if node.random.random() < 0.5:
                node.hold_foreign_rows()
            export()
    with balancer(node.respond) as proxy:
        node.address = proxy.id
        try:
            world.run(after_event=export_at_times)
            node.held = set()
            for _ in range(2):  # before and after everything has become final
                export()
                answers.check(database)
                check_books(world, database)
                world.now += MODEL["HOUR"]
        finally:
            print_rows(database)
