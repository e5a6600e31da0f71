# SPDX-License-Identifier: Apache-2.0
"""Allowances, expiring top-ups, charges and which credit pays, as docs/reference/budgets.md states them.

Each test runs over both protocols, on a node whose clock it moves."""
import random
import time

import pytest

from support.budgets import DAY, HOUR, MINUTE, Failure, HttpBudgets, fails, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from waiting import eventually

PERIOD = "allowance_left", "period_spent", "available"


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, "--durability", "async", environment=clock.environment)[0]


@pytest.fixture
def api(node, protocol):  # noqa: F811
    return protocol(node)


def span(row):
    return tuple(row.get(field, "")[:16] for field in ("period_start", "period_end"))


# --- Periods

PERIODS = [  # the time, the arguments, and the period in UTC
    ("2031-01-15T12:10", "hour", {}, "2031-01-15T12:00", "2031-01-15T13:00"),
    ("2031-01-15T12:10", "day", {}, "2031-01-15T00:00", "2031-01-16T00:00"),
    ("2031-01-15T12:10", "week", {}, "2031-01-13T00:00", "2031-01-20T00:00"),
    ("2031-01-15T12:10", "month", {}, "2031-01-01T00:00", "2031-02-01T00:00"),
    ("2031-01-15T12:10", "hour", {"tz": "+05:45"}, "2031-01-15T11:15", "2031-01-15T12:15"),
    ("2031-01-15T12:10", "day", {"tz": "Pacific/Auckland"}, "2031-01-15T11:00", "2031-01-16T11:00"),
    ("2031-01-15T12:10", "week", {"start": "2031-01-02"}, "2031-01-09T00:00", "2031-01-16T00:00"),
    ("2031-01-15T12:10", "day", {"start": "2020-05-05T18:30:00+02:00"}, "2031-01-14T16:30", "2031-01-15T16:30"),
    ("2031-01-15T12:10", "hour", {"start": 1_800_001_800_000}, "2031-01-15T11:30", "2031-01-15T12:30"),
    ("2031-01-15T12:10", "month", {"start": "2031-01-16", "tz": "Europe/Berlin"}, "", "2031-01-15T23:00"),
    ("2031-02-10T00:00", "month", {"start": "2030-10-31"}, "2031-01-31T00:00", "2031-02-28T00:00"),
    ("2031-03-10T00:00", "month", {"start": "2030-10-31"}, "2031-02-28T00:00", "2031-03-31T00:00"),
    ("2031-03-30T12:00", "day", {"tz": "Europe/Berlin"}, "2031-03-29T23:00", "2031-03-30T22:00"),
    ("2031-10-26T00:30", "hour", {"tz": "Europe/Berlin"}, "2031-10-26T00:00", "2031-10-26T01:00"),
    ("2031-10-26T01:30", "hour", {"tz": "Europe/Berlin"}, "2031-10-26T01:00", "2031-10-26T02:00"),
    ("2031-10-26T12:00", "day", {"tz": "Europe/Berlin"}, "2031-10-25T22:00", "2031-10-26T23:00"),
    ("2031-11-20T00:00", "quarter", {}, "2031-10-01T00:00", "2032-01-01T00:00"),
    ("2031-11-20T00:00", "quarter", {"tz": "Europe/Berlin"}, "2031-09-30T22:00", "2031-12-31T23:00"),
    ("2031-11-20T00:00", "quarter", {"start": "2030-05-31"}, "2031-08-31T00:00", "2031-11-30T00:00"),
    ("2031-11-20T00:00", "year", {}, "2031-01-01T00:00", "2032-01-01T00:00"),
    ("2031-11-20T00:00", "year", {"start": "2028-02-29"}, "2031-02-28T00:00", "2032-02-29T00:00"),
    ("2031-12-31T12:00", "year", {"tz": "Pacific/Auckland"}, "2031-12-31T11:00", "2032-12-31T11:00"),
    ("2032-02-10T00:00", "month", {"start": "2030-10-31"}, "2032-01-31T00:00", "2032-02-29T00:00")]


def test_periods_follow_the_calendar(api, clock):  # noqa: F811
    for number, (now, period, options, *expected) in enumerate(PERIODS):
        clock.move_to(now)
        row = api.set(f"b{number}", 10, period, **options)
        assert span(row) == tuple(expected) and row == api.info(f"b{number}"), (now, period, options)
        assert (row["period"], row["tz"]) == (period, options.get("tz", "UTC"))
        assert row.get("start", "") == str(options.get("start", ""))
        assert row["available"] == ("10" if expected[0] else "0")


def test_an_allowance_renews_and_does_not_roll_over(node, api, clock):  # noqa: F811
    api.set("a", 10, "day")
    assert [api.charge("a", id, 4) for id in "xyz"] == ["charged", "charged", "refused"]
    assert api.fields("a", *PERIOD) == (2, 8, 2)
    clock.advance(DAY)
    assert api.fields("a", *PERIOD, "spent") == (10, 0, 10, 8)
    assert [api.charge("a", id, 4) for id in "zw"] == ["charged"] * 2
    clock.advance(40 * DAY)
    node.stop()
    node.start().wait_ready()
    api = type(api)(node)
    assert api.fields("a", *PERIOD, "spent") == (10, 0, 10, 16)
    assert [api.charge("a", "more", amount) for amount in ("10.000000000001", 10)] == ["refused", "charged"]
    assert [(row["start"][:10], row["end"][:10], row["allowance"], row["spent"]) for row in api.history("a")] == [
        ("2031-01-16", "2031-01-17", "10", "8"), ("2031-01-15", "2031-01-16", "10", "8")]


def test_an_allowance_begins_while_the_clock_runs(cluster, protocol):  # noqa: F811
    api = protocol(start(cluster, 1)[0])
    api.set("a", 10, "hour", start=int(time.time() * 1000) + 300)
    eventually(lambda: api.charge("a", "job", 10) == "charged")


def test_there_is_no_allowance_before_the_start(api, clock):  # noqa: F811
    api.set("a", 10, "month", start="2031-01-20")
    api.topup("a", "pay", 3)
    assert [api.charge("a", "early", amount) for amount in (4, 2)] == ["refused", "charged"]
    clock.advance(5 * DAY)
    assert api.fields("a", *PERIOD) == (10, 0, 11) and span(api.info("a")) == ("2031-01-20T00:00", "2031-02-20T00:00")


def test_a_change_applies_at_once_and_keeps_the_spending(api, clock):  # noqa: F811
    api.topup("a", "pay", 100)
    api.set("a", 10, "month", tz="Europe/Berlin", start="2030-06-20")
    api.charge("a", "job", 8)
    for allowance, left in (20, 12), (5, 0), (0, 0), (10, 2), (10, 2):
        row = api.set("a", allowance, "day")
        assert api.fields("a", *PERIOD) == (left, 8, 100 + left)
        assert (row["tz"], "start" in row, span(row)[1]) == ("UTC", False, "2031-01-16T00:00")
    clock.advance(DAY)
    assert api.fields("a", *PERIOD) == (10, 0, 110)
    api.set("a", 0, "day")
    clock.advance(DAY)
    assert api.fields("a", *PERIOD) == (0, 0, 100)


def test_bad_arguments_are_explained_and_change_nothing(node, api):
    for operands, options, message in [
            ((-1, "day"), {}, "allowance must not be negative"), (("1e15", "day"), {}, r"below 10\^15"),
            *(((1, period), {}, "hour, day, week, month, quarter or year") for period in ("decade", "-")),
            *(((1, "day"), {"tz": zone}, "zone") for zone in ("Mars/Olympus", "", "-", "a b", "z" * 70, "+25:00")),
            *(((1, "day"), {"start": time}, "start") for time in ("soon", "", "2031-02-30", 1_800_000_000, -1))]:
        with fails(f"^ERR .*{message}"):
            api.set("a", *operands, **options)
    for amount, ttl_ms in (-1, MINUTE), (1, 0), (1, 10 ** 12):
        with fails("(?i)^ERR .*(negative|ttl)"):
            api.topup("a", "pay", amount, ttl_ms=ttl_ms)
    assert node.redis().dbsize() == 0


@pytest.mark.parametrize("zone", ["UTC", "-12:00", "+14:00"])
def test_extreme_times_leave_the_budget_usable(api, zone):
    api.topup("a", "pay", 1, ttl_ms=10 ** 12 - 1)
    for first in "1971-01-02", "9998-12-31T23:59:59Z", "9999-12-31T23:59:59", 253_402_300_799_999:
        try:
            api.set("a", 0, "month", tz=zone, start=first)
        except Failure as error:
            assert str(first)[:4] in ("9999", "2534") and "the start must be" in str(error)
        assert api.available("a") == 1


# --- Which credit pays

def test_the_credit_that_ends_soonest_pays_first(api, clock):  # noqa: F811
    api.topup("a", "bought", 1000)
    api.topup("a", "week", 100, ttl_ms=7 * DAY)
    api.set("a", 10, "day")
    api.topup("a", "hour", 1, ttl_ms=HOUR)
    assert api.info("a")["expires_at"].startswith("2031-01-15T13:1")
    for id, amount, left, expiring in ("w", 0.5, 10, 100.5), ("x", 2.5, 8, 100), ("y", 38, 0, 70):
        api.charge("a", id, amount)
        assert api.fields("a", "allowance_left", "expiring", "available") == (left, expiring, 1000 + left + expiring)
    assert api.info("a")["expires_at"].startswith("2031-01-22T12:1")
    clock.advance(7 * DAY + MINUTE)
    assert api.balance("a") == (41, 0, 1010) and not {"expiring", "expires_at"} & api.info("a").keys()


def test_an_expiring_topup_counts_once_also_after_it_has_ended(api, clock):  # noqa: F811
    for advance, available in (0, 5), (40 * MINUTE, 5), (40 * MINUTE, 0), (3 * DAY, 0):
        clock.advance(advance)
        assert api.topup("a", "trial", 5, ttl_ms=HOUR) == "credited" and api.available("a") == available
        for amount, options in (6, {"ttl_ms": HOUR}), (5, {}):
            with fails("^IDREUSED"):
                api.topup("a", "trial", amount, **options)


def test_a_hold_outlasts_its_period(api, clock):  # noqa: F811
    api.set("a", 10, "hour")
    api.topup("b", "trial", 10, ttl_ms=30 * MINUTE)
    assert api.reserve("a", "job", 7, DAY, budgets=[{"name": "b"}]) == "held"
    assert api.fields("a", *PERIOD) == (10, 0, 3)
    clock.advance(HOUR)
    assert (api.balance("a"), api.balance("b")) == ((0, 7, 10), (0, 7, 0))
    assert api.renew("a", "job", DAY) == "held" and api.settle("a", "job", 6) == "settled"
    assert (api.fields("a", *PERIOD), api.balance("b")) == ((10, 6, 10), (6, 0, 0))


@pytest.mark.parametrize("next_credit", ["topup", "expiring top-up", "higher allowance", "period"])
def test_the_next_credit_pays_a_debt_once(api, clock, next_credit):  # noqa: F811
    api.set("a", 10, "day")
    api.settle("a", "job", 14)
    assert api.fields("a", *PERIOD) == (0, 14, -4) and api.reserve("a", "probe", 0, MINUTE) == "refused"
    {"topup": lambda: api.topup("a", "pay", 10), "expiring top-up": lambda: api.topup("a", "pay", 10, ttl_ms=HOUR),
     "higher allowance": lambda: api.set("a", 20, "day"), "period": lambda: clock.advance(DAY)}[next_credit]()
    assert api.available("a") == 6
    clock.advance(DAY)
    assert api.available("a") == {"topup": 16, "higher allowance": 20}.get(next_credit, 10)


def test_idle_periods_pay_a_large_debt(api, clock):  # noqa: F811
    api.set("a", 10, "day")
    api.settle("a", "job", 45)
    for days, available in (1, -25), (2, -5), (1, 5), (1, 10):
        clock.advance(days * DAY)
        assert api.available("a") == available


def test_a_refund_goes_back_in_the_reverse_order(api):
    api.topup("a", "bought", 100)
    api.settle("a", "earlier", 7)
    api.set("a", 10, "day")
    api.topup("a", "week", 20, ttl_ms=7 * DAY)
    api.settle("a", "job", 35)
    for id, amount, *expected in [("w", 5, 0, None, 93), ("x", 21, 1, "20", 114), ("y", 9, 10, "20", 123),
                                  ("z", 7, 10, "20", 130)]:
        assert api.refund("a", id, amount) == "refunded"
        row = api.info("a")
        assert [int(row["allowance_left"]), row.get("expiring"), int(row["available"])] == expected
    assert api.fields("a", "spent", "period_spent") == (0, 0)
    with fails("^ERR cannot refund"):
        api.refund("a", "more", 1)


def test_a_refund_of_ended_credit_lapses(api, clock):  # noqa: F811
    api.set("a", 10, "hour")
    api.topup("a", "bought", 5)
    api.charge("a", "job", 13)
    clock.advance(HOUR)
    assert api.balance("a") == (13, 0, 12)
    api.refund("a", "job", 13)
    assert api.fields("a", *PERIOD, "spent") == (10, 0, 15, 0)
    assert [api.charge("a", "all", amount) for amount in (16, 15)] == ["refused", "charged"]


def test_a_cap_pays_last_and_only_for_steps_that_pass_it(api, clock):  # noqa: F811
    api.set("a", 10, "hour")
    assert [api.charge("a", "x", 12), api.charge("a", "x", 12, cap=5)] == ["refused", "charged"]
    assert api.fields("a", *PERIOD, "cap") == (0, 12, 3, 5)
    clock.advance(HOUR)
    assert (api.available("a"), api.available("a", cap=50)) == (13, 58)


def test_the_number_of_expiring_topups_is_limited(api):
    for number in range(1000):
        api.topup("a", f"pay-{number}", 1, ttl_ms=DAY + number)
    with fails("^ERR .*1000 expiring top-ups"):
        api.topup("a", "more", 1, ttl_ms=DAY)
    assert api.topup("a", "pay-5", 1, ttl_ms=DAY) == "credited"
    api.charge("a", "job", 1)
    assert api.topup("a", "more", 1, ttl_ms=DAY) == "credited" and api.available("a") == 1000


class Model:
    """Divides each cost when it is settled, and counts in hours. A credit is a list of its end and what is left."""

    def __init__(self):
        self.hour, self.allowance, self.used, self.bought, self.expiring = 0, 0, 0, 0, []

    def available(self):
        return self.bought + max(self.allowance - self.used, 0) + sum(left for _, left in self.expiring)

    def pay(self, cost):
        """Also pays a debt."""
        cost, self.bought = cost - min(self.bought, 0), max(self.bought, 0)
        period = [self.hour - self.hour % 24 + 23.9, max(self.allowance - self.used, 0)]
        for credit in sorted([period, *self.expiring], key=lambda credit: credit[0]):
            paid = min(cost, credit[1])
            cost, credit[1], self.used = cost - paid, credit[1] - paid, self.used + paid * (credit is period)
        self.bought -= cost

    def take_back(self, amount):
        """A negative top-up takes purchased credit, that which lasts longest first. The rest is like a cost."""
        taken = min(amount, max(self.bought, 0))
        amount, self.bought = amount - taken, self.bought - taken
        for credit in reversed(sorted(self.expiring, key=lambda credit: credit[0])):
            taken = min(amount, credit[1])
            amount, credit[1] = amount - taken, credit[1] - taken
        self.pay(amount)

    def pass_hour(self):
        self.hour += 1
        self.expiring = [credit for credit in self.expiring if credit[0] > self.hour]
        self.used *= self.hour % 24 > 0
        self.pay(0)


def test_random_histories_follow_a_model(api, clock):  # noqa: F811
    clock.move_to("2031-02-01T00:10")
    model = Model()
    for number in range(600):
        id, amount, hours = f"id-{number}", random.randrange(30), random.randrange(1, 50)
        step = random.choice(["set", "topup", "expiring", "charge", "charge", "settle", "wait"])
        cost = amount * (step == "settle" or step == "charge" and amount <= model.available())
        if step == "set":
            model.allowance = int(api.set("a", amount, "day")["allowance"])
        elif step == "topup":
            api.topup("a", id, amount - 15)
            model.bought += max(amount - 15, 0)
            model.take_back(max(15 - amount, 0))
        elif step == "expiring":
            api.topup("a", id, amount, ttl_ms=hours * HOUR - 30 * MINUTE)
            model.expiring.append([model.hour + hours - 0.5, amount])
        elif step == "wait":
            clock.advance(hours * HOUR)
            for _ in range(hours):
                model.pass_hour()
        else:
            assert (api.call(step, "a", id, amount) == "refused") == (step == "charge" and amount > model.available())
        model.pay(cost)
        assert api.available("a") == model.available(), (number, step)


# --- Charges and replies

def test_a_charge_is_all_or_nothing_and_counts_once(api):
    api.topup("a", "pay", 10)
    both = {"budgets": [{"name": "b", "cap": 3}]}
    assert api.charge("a", "job", 4, **both) == "refused" and api.balance("a") == (0, 0, 10)
    assert [api.charge("a", "job", 3, **both) for _ in range(2)] == ["charged"] * 2
    api.reserve("a", "held", 5, HOUR)
    assert api.charge("a", "next", 3) == "refused"
    for id, amount, options in ("job", 2, both), ("job", 3, {}), ("held", 5, {}), ("pay", 10, {}):
        with fails("^IDREUSED"):
            api.charge("a", id, amount, **options)
    api.settle("a", "held", 5)
    with fails("^ERR .*was charged 3"):
        api.refund("a", "job", 4)
    assert (api.balance("a"), api.balance("b")) == ((8, 0, 2), (3, 0, 0))


def test_every_http_reply_has_what_is_available_after_it(node):
    api = HttpBudgets(node)
    api.set("a", 10, "day")
    for step, *operands, options in [
            ("topup", "pay", 5, {}), ("topup", "trial", 2, {"ttl_ms": HOUR}), ("reserve", "job", 3, HOUR, {}),
            ("renew", "job", HOUR, {}), ("charge", "fee", 1, {}), ("settle", "job", 9, {}), ("refund", "job", 2, {}),
            ("reserve", "job", 3, HOUR, {}), ("reserve", "next", 1, HOUR, {}), ("release", "next", {}),
            ("renew", "unknown", HOUR, {})] * 2:
        api.call(step, "a", *operands, **options, budgets=[{"name": "b", "cap": 20}])
        reply = api.reply
        assert (reply["available"], reply["budgets"]) == (
            api.info("a")["available"], [{"name": "b", "available": api.info("b")["available"]}]), step
    assert api.charge("a", "large", 10) == "refused" and (api.reply["budget"], api.reply["available"]) == ("a", "9")
