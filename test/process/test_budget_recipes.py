# SPDX-License-Identifier: Apache-2.0
"""The subscription events of docs/guides/budgets.md and the recipes for plans, with repeated and late webhooks."""
import pytest

from support.budget_stories import run_story
from support.budgets import DAY, HOUR, HttpBudgets, start
from support.budgets import clock  # noqa: F401 (fixture)


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, environment=clock.environment)[0]


@pytest.fixture
def api(node):
    return HttpBudgets(node)


class Provider:
    """Delivers each webhook to the guide's handler, and then all earlier ones again, in both orders."""

    def __init__(self, api, wall_clock):
        self.api, self.clock, self.events = api, wall_clock, []

    def send(self, day, *plans):
        """A plan is an allowance and its start; a second plan is scheduled. Returns what is then available."""
        self.clock.move_to(f"2031-{day}T10:00")
        self.events.append((day, plans))
        for as_of, plans in self.events[::-1] + self.events:
            for allowance, begin in plans:
                self.api.set("a", allowance, "month", restart=True, start=f"2031-{begin}T09:00:00Z",
                             as_of=f"2031-{as_of}T09:30:00Z")
        return self.api.available("a")

    def spend(self, amount):
        assert self.api.charge("a", f"job {len(self.events)}", amount) == "charged"


def test_the_events_of_a_subscription(api, clock):  # noqa: F811
    provider = Provider(api, clock)
    assert provider.send("01-17", (50, "01-17")) == 50  # trial
    provider.spend(50)
    assert provider.send("01-31", (500, "01-31")) == 500  # conversion
    provider.spend(400)
    assert provider.send("02-28", (500, "02-28")) == 500  # renewal
    provider.spend(300)
    assert provider.send("03-05", (900, "02-28")) == 600  # upgrade
    assert provider.send("03-29", (900, "02-28"), (100, "03-31")) == 600  # downgrade
    assert provider.send("04-02", (100, "03-31")) == 100  # its renewal, late
    provider.spend(30)
    assert provider.send("04-10", (100, "03-31"), (0, "04-30")) == 70  # cancellation
    assert provider.send("04-11", (100, "03-31")) == 70  # taken back
    clock.move_to("2031-04-30T09:10")
    assert api.available("a") == 100
    provider.spend(10)
    assert provider.send("05-01", (100, "04-30")) == 90  # renewal, late
    api.set("a", 120, "month", start="renewal")  # price change
    assert provider.send("05-31", (120, "05-31")) == 120
    api.topup("a", "purchase", 25)
    assert provider.send("06-02", (0, "05-31")) == 25  # immediate cancellation
    assert provider.send("07-15", (500, "07-15"), (0, "08-15")) == 525  # one more month
    clock.move_to("2031-08-15T09:10")
    assert api.available("a") == 25


def test_a_chargeback_that_overtakes_its_purchase_is_repeated(api):
    assert [api.revoke("a", "pay"), api.topup("a", "pay", 100), api.charge("a", "job", 30), api.revoke("a", "pay"),
            api.topup("a", "pay", 100), api.refund("a", "job", 30, to="topups"), api.revoke("a", "pay")] == [
                "absent", "credited", "charged", "revoked", "credited", "refunded", "revoked"]
    assert api.available("a") == 0


def test_rollover(node, clock):  # noqa: F811
    """Each invoice lasts for two months. A late or repeated webhook computes a shorter TTL."""
    run_story(node, clock, f"""
        topup january 100 ttl_ms={59 * DAY}
        charge x 30
        at 02-17T12:10
        topup february 100 ttl_ms={57 * DAY} -> 170
        topup january 100 ttl_ms={26 * DAY} -> 170
        charge y 50 -> 120
        at 03-15T13:00 -> 100
        topup january 100 ttl_ms={DAY} -> 100
        topup february 100 ttl_ms={90 * DAY} -> 100
        at 04-15T13:00 -> 0""")


def test_bounded_overage(api, clock):  # noqa: F811
    def owed():
        row = api.info("a", cap=50)
        credit = sum(int(row.get(field, 0)) for field in ("cap", "allowance_left", "purchased", "expiring", "carried"))
        return credit - int(row["held"]) - int(row["available"])

    api.set("a", 200, "month")
    api.topup("a", "purchase", 10)
    api.topup("a", "pack", 5, ttl_ms=DAY)
    assert (api.reserve("a", "long", 20, 60 * DAY, cap=50), owed()) == ("held", 0)
    assert [api.charge("a", id, amount, cap=50) for id, amount in [("x", 245), ("x", 245), ("y", 1)]] == [
        "charged", "charged", "refused"]
    assert (owed(), api.settle("a", "long", 10), owed()) == (30, "settled", 40)
    clock.move_to("2031-02-02T00:00")
    assert (owed(), api.available("a", cap=50)) == (40, 210)
    assert (api.reserve("a", "overnight", 100, 60 * DAY, cap=50), owed()) == ("held", 40)
    clock.move_to("2031-03-02T00:00")
    assert owed() == 40
    for _ in range(2):
        api.topup("a", "invoice", 40)
        assert (owed(), api.available("a", cap=50), api.available("a", cap=0)) == (0, 250, 200)


def test_an_unlimited_plan(node, clock):  # noqa: F811
    run_story(node, clock, """
        topup pay 25
        set 1000000000000 month restart start=01-10 as_of=01-10
        charge x 5000000.000001 -> period_spent=5000000.000001 purchased=25
        set 100 month restart start=01-10 as_of=01-14 -> 25
        set 1000000000000 month restart start=01-10 as_of=01-10 -> 25
        at 02-11T00:00 -> 125""")


def test_a_default_plan(node, api, clock):  # noqa: F811
    def set_default(name):
        return node.http("PUT", f"/v1/budgets/{name}", {"allowance": 10, "period": "month"},
                         {"If-None-Match": "*"}).status

    assert [set_default("a"), api.charge("a", "x", 10), set_default("a"), api.available("a")] == [
        200, "charged", 412, 0]
    for name in "a", "paid-first":
        for allowance, begin in (500, "2031-01-15"), (10, "2031-02-15"):
            api.set(name, allowance, "month", restart=True, start=begin, as_of="2031-01-15")
        assert (set_default(name), api.fields(name, "available", "next_allowance")) == (412, (500, 10))
    clock.move_to("2031-02-16T00:00")
    assert [api.available(name) for name in ("a", "paid-first")] == [10, 10]


def test_a_low_balance_warning(api, clock):  # noqa: F811
    lists = [set()]

    def warned():
        lists.append({row["name"] for row in api.list(below=100, limit=1)})
        return lists[-1] - lists[-2]

    api.set("plan", 500, "month")
    api.topup("prepaid", "pay", 500)
    api.topup("trial", "pack", 500, ttl_ms=HOUR)
    assert warned() == set()
    for expected in {"plan", "prepaid"}, set():
        api.charge("plan", "x", 450)
        api.charge("prepaid", "x", 450)
        assert warned() == expected
    clock.advance(2 * HOUR)
    api.topup("prepaid", "more", 100)
    assert warned() == {"trial"}
    api.charge("prepaid", "y", 100)
    assert warned() == {"prepaid"}
