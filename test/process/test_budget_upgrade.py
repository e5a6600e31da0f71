# SPDX-License-Identifier: Apache-2.0
"""Requests on budgets continue through a rolling upgrade from release 0.7.0, and on the data of release 0.6.0."""
import contextlib
import itertools
import re
import time

import pytest

from releases import release
from support.budgets import DAY, HOUR, Failure, Resending, RespBudgets, fails, limit, meter, metered, used, wait_equal
from support.budgets import clock  # noqa: F401 (fixture)
from support.levels import TOLERANT, wait_strict
from test_versions import start_earlier, upgrade
from waiting import eventually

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
@pytest.mark.parametrize("earlier, count", [("0.6.0", 1), ("0.7.0", 3)])
def test_requests_continue_on_any_node_during_and_after_an_upgrade(cluster, standing, earlier, count):
    nodes = start_earlier(cluster, release(earlier), count, *TOLERANT, "--peer-timeout-ms", 3000)
    books, today = Books(), time.strftime("%Y-%m-%d", time.gmtime())
    books.begin(Resending(RespBudgets(wait_strict(nodes)[0])), standing + 4)
    for upgraded in None, *nodes:
        if upgraded:
            upgrade(upgraded)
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
            assert [api.charge("c", f"fee {upgraded.port}", 1) for api in apis] == ["charged"] * count
    api = apis[-1]
    assert [row["name"] for row in api.list()] == ["a", "c", FURTHER] and api.balance("c") == (count, 0, 9 - count)
    assert sorted(row["id"] for row in api.history("a") if row["type"] == "topup") == sorted(books.topups)
    spent, held, available = api.balance("a")
    api.set("a", 10, "month", start="2020-01-01T00:00:00Z")
    assert api.topup("a", "trial", 10, ttl_ms=DAY) == "credited"
    assert api.settle("a", books.open[0], 2) == "settled"
    assert api.balance("a") == (spent + 2, held - 3, available + 21)


# --- What release 0.7.0 does not know

@pytest.fixture
def mixed(cluster, clock):  # noqa: F811
    """An upgraded node, and one that still runs release 0.7.0."""
    nodes = start_earlier(cluster, release("0.7.0"), 2, *TOLERANT, "--peer-timeout-ms", 3000,
                          environment=clock.environment)
    upgrade(wait_strict(nodes)[0])
    return wait_strict(nodes)


def clients(nodes):
    return [Resending(RespBudgets(node)) for node in nodes]


def test_the_earlier_release_does_not_repeat_steps_that_had_limits_and_meters(mixed):
    new, old = clients(mixed)
    limits, meters = {"limits": [limit("rate")]}, {"meters": [meter("usage", 2)]}
    old.topup("a", "pay", 100)
    assert [old.reserve("a", "first", 3, HOUR), new.reserve("a", "second", 3, HOUR, max_holds=2, **limits),
            new.reserve("a", "third", 3, HOUR, max_holds=2, **limits)] == ["held", "held", "busy"]
    for step, id, state, parts in [("charge", "fee", "charged", limits | meters), ("refund", "fee", "refunded", meters),
                                   ("settle", "first", "settled", limits | meters)]:
        assert new.call(step, "a", id, 2, **parts) == state
        try:
            assert old.call(step, "a", id, 2) == state
        except Failure as error:
            assert re.search("^IDREUSED|is malformed", str(error))  # it cannot read every record with meters
        assert new.call(step, "a", id, 2, **parts) == state
    assert old.settle("a", "second", 0) == "settled" and old.balance("a") == new.balance("a") == (2, 0, 98)
    wait_equal(lambda: [used(mixed[0], "rate"), *(metered(node, "usage") for node in mixed)], [3, 2, 2])


@pytest.mark.parametrize("first", [0, 1], ids=["upgraded node first", "earlier release first"])
def test_a_scheduled_plan_survives_steps_on_the_earlier_release(mixed, clock, first):  # noqa: F811
    new, old = apis = clients(mixed)
    old.set("a", 10, "hour")
    new.set("a", 50, "day", start="2031-01-15T14:00:00Z")
    for hour in range(2):
        assert old.charge("a", f"fee {hour}", 3) == "charged" and old.available("a") == 7
        assert new.fields("a", "available", "next_allowance") == (7, 50)
        clock.advance(HOUR)
    assert [apis[at].charge("a", f"later {at}", 2) for at in (first, 1 - first)] == ["charged"] * 2
    assert old.balance("a") == new.balance("a") == (10, 0, 46)


def test_the_earlier_release_serves_budgets_with_carried_and_revoked_credit(mixed, clock):  # noqa: F811
    new, old = clients(mixed)
    old.set("a", 100, "hour")
    topups = ("lasting", {}), ("pack", {"ttl_ms": DAY})
    for id, options in topups:
        assert (old.topup("a", id, 1000, **options), new.revoke("a", id)) == ("credited", "revoked")
    assert [old.topup("a", id, 1000, **options) for id, options in topups] == ["credited"] * 2
    assert old.available("a") == 100
    assert [api.reserve("a", id, 20, DAY) for api, id in zip([old, new, new], "xyz")] == ["held"] * 3
    clock.advance(HOUR)
    assert new.settle("a", "x", 20) == "settled" and new.fields("a", "available", "carried") == (100, 40)
    assert old.balance("a")[:2] == (20, 40) and 60 <= old.available("a") <= 100
    assert [old.charge("a", "fee", 5), old.release("a", "y"), old.renew("a", "z", DAY)] == [
        "charged", "released", "held"]
    assert old.list() == [old.info("a")] and old.history("a")
    assert new.settle("a", "z", 20) == "settled" and old.balance("a") == new.balance("a")
    assert new.balance("a") == (45, 0, 95)  # the credit that y carried has lapsed, and does not pay the fee
    assert old.delete("a") == "deleted"
    wait_equal(mixed[0].redis().keys, [])


def test_quarters_and_years_need_all_members_upgraded(mixed):
    api = clients(mixed)[0]
    api.set("a", 10, "month")
    for period, options in itertools.product(["quarter", "year"], [{}, {"start": "2032-01-01"}]):
        with fails("^ERR .*(0.7.0|upgrade)"):
            api.set("a", 10, period, **options)

    def set_year():
        with contextlib.suppress(Failure):
            return api.set("a", 10, "year")
    upgrade(mixed[1])
    assert eventually(set_year, 20) == clients(mixed)[1].info("a")
