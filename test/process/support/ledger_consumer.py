# SPDX-License-Identifier: Apache-2.0
"""A consumer of /v1/ledger, which checks the rules of every chain as it stores the rows."""
import time
from decimal import Decimal

from waiting import eventually


def enable(node, **settings):
    """A node that has just started may not know the releases of its peers yet."""
    eventually(lambda: node.http("PUT", "/v1/ledger", {"enabled": True, **settings}).status == 200, 20, "it is enabled")


def read(node, query=""):
    answer = node.http.get(f"/v1/ledger?{query}")
    assert answer.status == 200, answer
    return answer.json


def acknowledge(node, rows, consumer="test", **options):
    return node.http("POST", "/v1/ledger/ack", {"consumer": consumer, "keys": [row["key"] for row in rows], **options})


def due(node, db=0):
    """By name."""
    budgets, cursor = [], ""
    while cursor is not None:
        answer = node.http.get(f"/v1/ledger/due?consistency=strict&db={db}&cursor={cursor}")
        assert answer.status == 200, answer
        budgets += answer.json["budgets"]
        cursor = answer.json.get("cursor")
    by_name = {budget["budget"]: budget for budget in budgets}
    assert len(by_name) == len(budgets)
    return by_name


def brief(rows):
    return [f"{row['type']} {row['change']} = {row['balance']}" for row in rows]


def day(row):
    return time.strftime("%m-%d %H:%M", time.gmtime(row["at_ms"] // 1000))


class Consumer:
    def __init__(self):
        self.rows = {}

    def check(self, row, stored):
        """`stored` has the earlier rows."""
        if "parent_chain" in row:
            assert row["parent_seq"] == row["seq"] - 1 and row["parent_chain"] != row["chain"], row
        chain = row.get("parent_chain", row["chain"])
        previous = stored[chain, row["seq"] - 1] if row["seq"] > 1 else {"balance": 0, "at_ms": 0}
        assert Decimal(row["balance"]) == Decimal(previous["balance"]) + Decimal(row["change"]), row
        assert row["at_ms"] >= previous["at_ms"] or chain != row["chain"], row

    def drain(self, node, budget=None):
        """Returns the rows that are new."""
        new = []
        while rows := read(node, "consistency=strict&limit=4000")["rows"]:
            for row in sorted(rows, key=lambda row: row["seq"]):
                if (row["chain"], row["seq"]) not in self.rows:
                    self.check(row, self.rows)
                    new.append(row)
                assert self.rows.setdefault((row["chain"], row["seq"]), row) == row
            assert acknowledge(node, rows).status == 200
        return [row for row in new if budget in (None, row.get("budget"))]

    def balance(self, item):
        """Of a budget from `due`, after its provisional rows."""
        stored = dict(self.rows)
        for row in item["rows"]:
            self.check(row, stored)
            stored[row["chain"], row["seq"]] = row
        if item["rows"]:
            return Decimal(item["rows"][-1]["balance"])
        return Decimal(self.rows[item["chain"], item["seq"]]["balance"] if "chain" in item else 0)
