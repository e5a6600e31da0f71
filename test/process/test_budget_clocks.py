# SPDX-License-Identifier: Apache-2.0
"""Budgets when the time steps or tzdata changes ("Clocks and time zones" in docs/reference/budgets.md).

A single node restarts for each step of the time, so that it has to believe its clock."""
import shutil
import subprocess

import pytest

from cluster import QUIPU, clean_environment
from releases import release
from support.budgets import DAY, HOUR, MINUTE, HttpBudgets, RespBudgets, fails, run_many, start
from support.budgets import clock  # noqa: F401 (fixture)
from support.levels import wait_strict

ZONE = "Office"
AHEAD, BEHIND = "2032-01-15T12:10", "2030-01-15T12:10"


class Host:
    def __init__(self, cluster, wall_clock, folder):
        self.clock, self.zone = wall_clock, folder / ZONE
        self.install_zone("Etc/GMT-1")
        self.node = start(cluster, 1, environment={**wall_clock.environment, "TZDIR": str(folder)})[0]
        self.api = RespBudgets(self.node)

    def install_zone(self, source):
        shutil.copyfile(f"/usr/share/zoneinfo/{source}", self.zone)

    def restart_at(self, utc):
        self.node.stop()
        self.clock.move_to(utc)
        self.node.start().wait_ready()
        self.api = RespBudgets(wait_strict([self.node])[0])
        return self.api

    def spend_all(self, utc):
        """Returns how much the budget grants at that time."""
        api = self.restart_at(utc)
        return [api.charge("a", f"{utc} {number}", 1) for number in range(15)].count("charged")

    def check(self):
        return subprocess.run([QUIPU, "status", "--check", "--node", self.node.id], env=clean_environment(),
                              capture_output=True, text=True, timeout=60, check=False)


@pytest.fixture
def host(cluster, clock, tmp_path):  # noqa: F811
    return Host(cluster, clock, tmp_path)


def test_steps_without_an_effect_write_nothing(host):
    def send(api):
        api.set("a", 10, "hour")
        assert [api.topup("a", "trial", 5, ttl_ms=HOUR), api.topup("a", "pay", 5), api.charge("a", "fee", 2),
                api.settle("a", "job", 1), api.refund("a", "job", 1), api.release("a", "cancelled")] == [
                    "credited", "credited", "charged", "settled", "refunded", "released"]

    for id in "job", "cancelled", "abandoned":
        assert host.api.reserve("a", id, 1, 30 * MINUTE, cap=3) == "held"
    send(host.api)
    api = host.restart_at("2031-01-15T15:10")
    before = host.node.digest()
    send(api)
    assert [api.charge("a", "x", 99, cap=7), api.reserve("a", "x", 1, HOUR, cap=8, budgets=[{"name": "b"}]),
            api.reserve("a", "job", 1, HOUR), api.renew("a", "abandoned", HOUR), api.renew("a", "cancelled", HOUR),
            api.delete("b")] == ["refused", "refused", "settled", "expired", "released", "absent"]
    with fails("^IDREUSED"):
        api.charge("a", "fee", 3)
    assert api.list() == [api.info("a")] and api.history("a")
    assert host.node.digest() == before


@pytest.mark.parametrize("wrong", [AHEAD, BEHIND])
def test_a_refusal_at_a_wrong_time_leaves_the_budget_as_it_was(host, wrong):
    api = host.api
    api.set("a", 100, "hour")
    api.topup("a", "trial", 50, ttl_ms=DAY)
    assert [api.charge("a", "fee", 90), api.reserve("a", "job", 5, HOUR)] == ["charged", "held"]
    before = api.info("a"), api.history("a")
    api = host.restart_at(wrong)
    api.set("a", 100, "hour")
    assert [api.charge("a", "large", 999), api.topup("a", "trial", 50, ttl_ms=DAY)] == ["refused", "credited"]
    api = host.restart_at("2031-01-15T12:20")
    assert (api.info("a"), api.history("a")) == before


@pytest.mark.parametrize("amount, options", [(10, {}), (12, {}), (10, {"tz": ZONE})])
def test_a_step_back_over_the_start_of_a_period_gives_no_second_allowance(host, amount, options):
    host.api.set("a", 10, "hour")
    assert host.api.charge("a", "all", 10) == "charged"
    assert int(host.restart_at("2031-01-15T11:30").set("a", amount, "hour", **options)["available"]) == amount - 10
    assert [host.spend_all(f"2031-01-15T{time}") for time in ("12:20", "13:00")] == [amount - 10, amount]


@pytest.mark.parametrize("wrong", [AHEAD, BEHIND])
@pytest.mark.parametrize("cost, left", [(2, 3), (9, 0)])
def test_an_allowance_renews_as_before_once_the_clock_is_corrected(host, wrong, cost, left):
    host.api.set("a", 10, "hour")
    assert host.api.charge("a", "before", 5) == "charged"
    api = host.restart_at(wrong)
    assert [api.charge("a", "during", cost), api.reserve("a", "job", 1, HOUR)] == ["charged", "held"]
    api = host.restart_at("2031-01-15T12:20")
    assert [api.charge("a", "during", cost), api.release("a", "job")] == ["charged", "released"]
    assert api.balance("a") == (5 + cost, 0, left)
    assert [host.spend_all(f"2031-01-15T{time}") for time in ("12:30", "13:00", "13:30", "14:00")] == [left, 10, 0, 10]


def test_a_scheduled_plan_starts_in_its_own_zone_after_restarts(host):
    host.api.set("a", 4, "day", tz="-05:00")
    host.api.set("a", 9, "month", tz=ZONE, start="2031-01-17")
    times = "01-15T12:20", "01-16T04:50", "01-16T05:10", "01-16T22:50", "01-16T23:10", "02-16T22:50", "02-16T23:10"
    assert [host.spend_all(f"2031-{time}") for time in times] == [4, 0, 4, 0, 9, 0, 9]


@pytest.mark.parametrize("wrong", [AHEAD, BEHIND])
@pytest.mark.parametrize("cost, state, left", [(99, "refused", 5), (2, "charged", 3)])
def test_a_scheduled_plan_starts_on_time_once_the_clock_is_corrected(host, wrong, cost, state, left):
    host.api.set("a", 10, "hour")
    assert host.api.charge("a", "before", 5) == "charged"
    host.api.set("a", 13, "hour", start="2031-01-15T14:00:00Z")
    assert host.restart_at(wrong).charge("a", "during", cost) == state
    assert [host.spend_all(f"2031-01-15T{time}") for time in ("12:30", "13:10", "14:10", "14:30")] == [left, 10, 13, 0]


def test_a_step_back_over_the_start_of_a_scheduled_plan_gives_no_second_allowance(host):
    host.api.set("a", 10, "hour")
    host.api.set("a", 13, "hour", start="2031-01-15T13:00:00Z")
    times = "12:30", "13:01", "12:58", "13:05", "14:05"
    assert [host.spend_all(f"2031-01-15T{time}") for time in times] == [10, 13, 0, 0, 13]


def test_a_node_that_lacks_the_zone_of_a_scheduled_plan_serves_until_its_start(host):
    host.api.set("a", 10, "hour")
    host.api.set("a", 13, "day", tz=ZONE, start="2031-01-16")
    host.zone.unlink()
    assert host.restart_at("2031-01-15T22:10").reserve("a", "job", 4, DAY) == "held"
    api = host.restart_at("2031-01-15T23:10")
    with fails(f"^NOREPLICAS .*{ZONE}"):
        api.charge("a", "fee", 1)
    assert api.settle("a", "job", 4) == "settled"
    host.install_zone("Etc/GMT-1")
    assert api.balance("a") == (4, 0, 13)


def test_requests_are_forgotten_on_time_after_a_clock_was_ahead(host):
    host.restart_at(AHEAD).settle("a", "ahead", 1)
    api = host.restart_at("2031-01-15T12:20")
    run_many(host.node, (("SETTLE", "a", number, 1) for number in range(4200)))
    assert api.settle("a", 4199, 1) == "settled" and api.balance("a")[0] == 4201
    assert host.restart_at("2031-01-17T12:20").settle("a", 4199, 2) == "settled"


@pytest.mark.parametrize("moved", ["Etc/GMT", "Etc/GMT-2"])
def test_a_zone_that_moves_gives_one_allowance_a_month(host, moved):
    host.api.set("a", 10, "month", tz=ZONE)
    assert host.api.charge("a", "all", 10) == "charged"
    host.install_zone(moved)
    times = "01-31T22:10", "01-31T23:10", "02-01T00:10", "02-28T21:10", "03-01T00:10"
    assert [host.spend_all(f"2031-{time}") for time in times] == [0, 10, 0, 0, 10]


def test_a_node_that_lacks_the_zone_counts_costs_and_warns(host):
    api = host.api
    api.set("a", 10, "day", tz=ZONE)
    host.zone.unlink()
    api.set("a", 10, "day", tz=ZONE)
    assert [api.reserve("a", id, 4, DAY) for id in "xy"] == ["held"] * 2
    with fails("^ERR time zone"):
        api.set("b", 10, "day", tz=ZONE)
    assert host.check().returncode == 0
    with fails(f"^NOREPLICAS .*{ZONE}"):
        api.set("a", 20, "day", tz=ZONE)
    api = host.restart_at("2031-01-16T01:00")
    assert [api.renew("a", "x", DAY), api.settle("a", "x", 3), api.release("a", "y")] == ["held", "settled", "released"]
    for client in api, HttpBudgets(host.node):
        for step, *operands in ("info",), ("history",), ("charge", "z", 1), ("topup", "z", 1), ("set", 5, "day"):
            with fails(f"^NOREPLICAS .*{ZONE}"):
                client.call(step, "a", *operands)
    check = host.check()
    assert check.returncode != 0 and f"lacks the time zone {ZONE}" in check.stderr
    assert host.node.log_lines(f"cannot load the time zone {ZONE}")
    host.install_zone("Etc/GMT-1")
    assert host.check().returncode == 0 and api.balance("a") == (3, 0, 10)


def test_a_step_back_over_a_change_of_plan_grants_the_new_allowance_once(host):
    host.api.set("a", 3, "hour")
    host.api.set("a", 10, "month", start="2031-01-15T15:00:00Z")
    assert [host.spend_all(f"2031-01-15T{time}") for time in ("15:10", "13:50", "15:20")] == [10, 3, 0]


def test_release_0_7_does_not_renew_at_a_scheduled_change(host):
    host.api.set("a", 5, "month")
    host.api.set("a", 10, "month", start="2031-01-20")
    current, host.node.program = host.node.program, release("0.7.0")
    assert host.spend_all("2031-01-16T00:00") == 5  # a charge before the downgrade would have changed the format
    assert [host.spend_all(time) for time in ("2031-01-21T00:00", "2031-06-21T00:00")] == [0, 5]
    host.node.program = current
    assert host.restart_at("2031-01-22T00:00").fields("a", "allowance") == (10,)
