# SPDX-License-Identifier: Apache-2.0
"""Requests on budgets continue on any node while a region upgrades from release 0.6.0, whose steps are the script's."""
import itertools

import pytest

from cluster import QUIPU
from releases import release
from support.budgets import DAY, HOUR, Failure, HttpBudgets, RespBudgets, fails
from support.levels import TOLERANT, wait_strict
from support.voters import wait_voters
from test_versions import start_earlier, upgrade
from waiting import eventually

FURTHER = 'team "\\/\n'
BOTH = {"budgets": [{"name": FURTHER}]}


class Resending(RespBudgets):
    """Resends a step while the region is between two majorities."""

    def call(self, *words, **options):
        def attempt():
            try:
                return RespBudgets.call(self, *words, **options)
            except Failure as error:
                if not str(error).startswith(("NOREPLICAS", "UNCONFIRMED")):
                    raise
        return eventually(attempt, 20)


class Books:
    """What the clients have been told. Every request names both budgets, holds 3 and costs 2."""

    def __init__(self):
        self.ids, self.open, self.settled, self.released, self.topups = map(str, itertools.count()), [], [], [], []

    def begin(self, api, count):
        self.topups.append(next(self.ids))
        assert api.topup("a", self.topups[-1], 1000, **BOTH) == "credited"
        for id in itertools.islice(self.ids, count):
            assert api.reserve("a", id, 3, HOUR, **BOTH) == "held"
            self.open.append(id)

    def end(self, api, id):
        """Most name only the first budget."""
        self.open.remove(id)
        if int(id) % 3 == 0:
            assert api.release("a", id) == "released"
            self.released.append(id)
        else:
            assert api.settle("a", id, 2, **BOTH if int(id) % 2 else {}) == "settled"
            assert api.refund("a", id, 1, **BOTH) == "refunded"
            self.settled.append(id)

    def resend_all(self, api):
        for ids, state in (self.open, "held"), (self.settled, "settled"), (self.released, "released"):
            for id in ids:
                assert api.reserve("a", id, 3, HOUR, **BOTH) == api.renew("a", id, HOUR) == state
        for id in self.settled:
            assert (api.settle("a", id, 2), api.refund("a", id, 1, **BOTH)) == ("settled", "refunded")
        for id in self.topups:
            assert api.topup("a", id, 1000, **BOTH) == "credited"
        for id in self.settled[-1:]:
            with fails("^IDREUSED"):
                api.settle("a", id, 5)
        spent, held = len(self.settled), 3 * len(self.open)
        for name in "a", FURTHER:
            assert list(map(int, api.send("QUIPU.BUDGET", "GET", name))) == [
                spent, held, 1000 * len(self.topups) - spent - held, 0]


def check_new_features_are_refused(node):
    for api in Resending(node), HttpBudgets(node):
        with fails("once all members of the region are upgraded"):
            api.set("a", 10, "day")
        with fails("once all members of the region are upgraded"):
            api.topup("a", "trial", 10, ttl_ms=DAY)


@pytest.mark.parametrize("standing", [0, 70], ids=["few holds", "cached sum"])
def test_requests_continue_on_any_node_during_and_after_an_upgrade(cluster, standing):
    nodes = start_earlier(cluster, release("0.6.0"), 3, *TOLERANT, "--peer-timeout-ms", 3000)
    books = Books()
    books.begin(Resending(wait_strict(nodes)[0]), standing + 4)
    for upgraded in None, *nodes:
        if upgraded:
            upgrade(upgraded)
        apis = [Resending(node) for node in (wait_voters if upgraded is nodes[-1] else wait_strict)(nodes)]
        books.end(apis[0], books.open[0])
        for first, second in itertools.permutations([apis[0], apis[2]]):
            books.begin(first, 4)
            for api, id in zip([first, second, second], books.open[-3:]):
                books.end(api, id)
        for api in apis[0], apis[2]:
            books.resend_all(api)
        if upgraded in nodes[:-1]:
            assert nodes[2].program != QUIPU and apis[0].charge("c", f"fee {upgraded.port}", 1, cap=9) == "charged"
            assert apis[2].settle("c", f"fee {upgraded.port}", 1) == "settled"
            check_new_features_are_refused(upgraded)
    api = apis[1]
    assert [api.charge("c", f"fee {node.port}", 1) for node in nodes[:-1]] == ["charged"] * 2
    assert [row["name"] for row in api.list()] == ["a", "c", FURTHER] and api.balance("c") == (2, 0, 7)
    assert sorted(row["id"] for row in api.history("a") if row["type"] == "topup") == sorted(books.topups)
    spent, held, available = api.balance("a")
    api.set("a", 10, "month", start="2020-01-01T00:00:00Z")
    assert api.topup("a", "trial", 10, ttl_ms=DAY) == "credited"
    assert api.settle("a", books.open[0], 2) == "settled"
    assert api.balance("a") == (spent + 2, held - 3, available + 21)
