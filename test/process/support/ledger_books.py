# SPDX-License-Identifier: Apache-2.0
"""Reads statements and balances, and keeps the answers for final periods so that a test can compare them later."""
import json
from datetime import datetime

from support.cli import run_quipu

MARGIN_MS = 120_000  # the first export is complete until a minute before the enabling


def report(database, action, *words, status=0):
    """None for a budget that the database does not know."""
    run = run_quipu("ledger", action, database.location, "--json", *words)
    if "has no rows of the budget" in run.stderr:
        return None
    assert run.returncode == status, run.stderr
    return json.loads(run.stdout)


def meter_counts(database, budget):
    """The sums of the whole history, which fail only if its statement has unlisted changes."""
    run = run_quipu("ledger", "statement", database.location, budget, "--by", "meter", "--json")
    if run.returncode != 0:
        assert run.returncode == 1 and "the sums may be incomplete" in run.stderr, run.stderr
        assert any(row["type"] == "unlisted" for row in report(database, "statement", budget)["rows"])
    return {row["meter"]: int(row["amount"]) for row in json.loads(run.stdout)["meters"]}


def brief(statement):
    return [" ".join(row[name] for name in ("type", "id", "change", "mark") if row[name]) for row in statement["rows"]]


def print_rows(database):
    for row in database.rows():
        print(*(value for name, value in row.items() if name not in ("db", "meters", "user_name", "amount")))


def lasting_part(row):
    """A provisional row may lose its mark, and get the chain of the step that writes it."""
    return row | {"mark": set((row["mark"] or "").split()) - {"provisional"}, "chain": None}


def stored_before(database, end):
    rows = (row | dict.fromkeys(("chain", "parent_chain", "parent_seq", "provisional")) for row in database.rows()
            if round(datetime.fromisoformat(row["at"]).timestamp() * 1000) < end)
    return sorted(json.dumps(row, sort_keys=True, default=float) for row in rows)


class FinalAnswers:
    def __init__(self, names):
        self.names, self.kept, self.until = names, {}, None

    def read(self, database, first, end):
        period, answers = ("--from", first, "--to", end, "--check"), {}
        for name in self.names:
            found = report(database, "statement", name, *period) or {"opening": "0", "rows": [], "closing": "0"}
            answers[name] = found["opening"], [lasting_part(row) for row in found["rows"]], found["closing"]
        balances = report(database, "balances", "--at", end)["budgets"]
        listed = {row["budget"]: row["balance"] for row in balances}
        assert [listed.get(name, "0") for name in self.names] == [answers[name][2] for name in self.names]
        topups = report(database, "balances", "--at", end, "--by", "topup", "--check")["topups"]
        return answers | {"balances": balances, "top-ups": topups, "table": stored_before(database, end)}

    def keep(self, database, summary):
        """Takes the JSON summary of an export."""
        until = round(datetime.fromisoformat(json.loads(summary)["complete_until"]).timestamp() * 1000)
        print("complete until", json.loads(summary)["complete_until"])
        if self.until is None:
            self.until = until + MARGIN_MS
        elif until > self.until:
            self.kept[self.until, until] = self.read(database, self.until, until)
            self.until = until

    def check(self, database):
        for (first, end), kept in self.kept.items():
            assert self.read(database, first, end) == kept, (first, end)
