# SPDX-License-Identifier: Apache-2.0
"""Requests on budgets continue through a rolling upgrade from release 0.9.0, and on the data of earlier releases, whose
nodes are upgraded all at once."""
import itertools
import time

import pytest

from cluster import QUIPU
from releases import release
from support.budgets import DAY, HOUR, Resending, RespBudgets, fails
from support.levels import TOLERANT, wait_strict
from support.voters import start_together
from test_versions import start_earlier

FURTHER = 'team "\\/\n'
BOTH = {"budgets": [{"name": FURTHER}]}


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
            assert list(map(int, api.api.send("QUIPU.BUDGET", "GET", name))) == [
                spent, held, 1000 * len(self.topups) - spent - held, 0]


@pytest.mark.parametrize("standing", [0, 70], ids=["few holds", "cached sum"])
@pytest.mark.parametrize("earlier, count", [("0.6.0", 1), ("0.7.0", 3), ("0.8.0", 3), ("0.9.0", 3)])
def test_requests_continue_on_any_node_during_and_after_an_upgrade(cluster, standing, earlier, count):
    nodes = start_earlier(cluster, release(earlier), count, *TOLERANT, "--peer-timeout-ms", 3000)
    books, today = Books(), time.strftime("%Y-%m-%d", time.gmtime())
    books.begin(Resending(RespBudgets(wait_strict(nodes)[0])), standing + 4)
    stages = [[node] for node in nodes] if earlier == "0.9.0" else [nodes]
    for upgraded in [], *stages:
        for node in upgraded:
            node.stop()
            node.program = QUIPU
        start_together(upgraded)
        apis = [Resending(RespBudgets(node)) for node in wait_strict(nodes)]
        books.end(apis[0], books.open[0])
        for first, second in itertools.permutations([apis[0], apis[-1]]):
            books.begin(first, 4)
            for api, id in zip([first, second, second], books.open[-3:]):
                books.end(api, id)
        for api in apis[0], apis[-1]:
            books.resend_all(api)
        if upgraded:
            apis[0].set("c", 9, "month", start=today)
            assert [api.charge("c", f"fee {upgraded[0].port}", 1) for api in apis] == ["charged"] * count
    api = apis[-1]
    assert [row["name"] for row in api.list()] == ["a", "c", FURTHER]
    assert api.balance("c") == (len(stages), 0, 9 - len(stages))
    assert sorted(row["id"] for row in api.history("a") if row["type"] == "topup") == sorted(books.topups)
    spent, held, available = api.balance("a")
    api.set("a", 10, "month", start="2020-01-01T00:00:00Z")
    assert api.topup("a", "trial", 10, ttl_ms=DAY) == "credited"
    assert api.settle("a", books.open[0], 2) == "settled"
    assert api.balance("a") == (spent + 2, held - 3, available + 21)
