# SPDX-License-Identifier: Apache-2.0
"""Budgets that two sides of a partition change: at levels below strict, and in two regions."""
import pytest

from cluster import wait_digests, wait_mesh
from support.budgets import (DAY, FLAGS, HOUR, HttpBudgets, Resending, RespBudgets, fails, limit, meter, metered, start,
                             take_by_force, used, wait_equal)
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.hosts import isolated, partitioned, start_hosts  # noqa: F401 (fixture)
from support.levels import wait_strict
from support.voters import EAST, WEST, list_each_other, start_regions_on_hosts, start_together, wait_voters
from test_partition import network  # noqa: F401 (fixture)

LOCAL = {"consistency": "local"}
FAR = {"start": "2020-01-01"}


def heal(nodes):
    wait_mesh(nodes, 20)
    wait_digests(nodes, 20)


def wait_balance(apis, name, expected, **options):
    wait_equal(lambda: [api.balance(name, **options) for api in apis], [expected] * len(apis))


@pytest.mark.parametrize("level", ["local", "fresh", "exact"])
def test_below_strict_a_budget_with_an_allowance_only_ends_requests(cluster, protocol, level):  # noqa: F811
    api, below = protocol(start(cluster, 1)[0]), {"consistency": level}
    for refused in lambda: api.set("a", 1, "day", **below), lambda: api.topup("a", "x", 1, ttl_ms=DAY, **below):
        with fails("^ERR .*needs the level strict"):
            refused()
    api.topup("a", "trial", 10, ttl_ms=DAY)
    for id in "settled", "released":
        api.reserve("a", id, 2, HOUR)
    for step, *operands in ("reserve", 0, HOUR), ("charge", 0), ("topup", 1), ("refund", 0):
        with fails("^ERR .*needs the level strict"):
            api.call(step, "plain", "new", *operands, budgets=[{"name": "a"}], **below)
    assert [api.renew("a", "settled", DAY, **below), api.settle("a", "settled", 3, **below),
            api.release("a", "released", **below)] == ["held", "settled", "released"]
    assert api.fields("a", "held", "expiring", **below) == (0, 7)
    assert (len(api.list(**below)), len(api.history("a", **below)), api.delete("a", **below)) == (1, 1, "deleted")


def test_costs_on_both_sides_of_a_partition_count_once(start_hosts):  # noqa: F811
    nodes = wait_voters(wait_strict(start_hosts(3, *FLAGS, "--peer-timeout-ms", 1000)))
    majority, minority = RespBudgets(nodes[0]), HttpBudgets(nodes[2])
    both = {"budgets": [{"name": "b"}]}
    majority.topup("a", "trial", 100, ttl_ms=DAY)
    majority.topup("b", "pay", 100)
    for id in "twice", "once", "disputed":
        majority.reserve("a", id, 10, HOUR, **both)
    wait_balance([minority], "b", (0, 30, 70), **LOCAL)
    wait_digests(nodes)
    with isolated(nodes[2], nodes):
        wait_strict(nodes[:2])
        assert majority.reserve("a", "unseen", 10, HOUR, **both) == "held"
        assert (majority.settle("a", "twice", 1), majority.release("a", "disputed")) == ("settled", "released")
        for id, cost in ("twice", 1), ("once", 2), ("disputed", 4), ("unseen", 8):
            assert minority.settle("a", id, cost, **both, **LOCAL) == "settled"
        for api in majority, minority:
            assert api.topup("b", "resent", 50, **LOCAL) == "credited"
    heal(wait_strict(nodes))
    wait_balance([majority, minority], "a", (15, 10, 75))
    assert [majority.settle("a", id, cost) for id, cost in (("unseen", 8), ("disputed", 4))] == ["settled"] * 2
    wait_balance([majority, minority], "a", (15, 0, 85))
    wait_balance([majority, minority], "b", (15, 0, 135))


def test_meters_agree_with_costs_on_both_sides_of_a_partition(start_hosts, protocol):  # noqa: F811
    nodes = wait_voters(wait_strict(start_hosts(3, *FLAGS, "--peer-timeout-ms", 1000)))
    majority, minority = apis = [Resending(protocol(node)) for node in nodes[::2]]

    def settle(api, id, cost, **options):
        parts = {"limits": [limit("rate")], "meters": [meter("cost", cost), meter("jobs")]}
        assert api.settle("a", id, cost, **parts, **options) == "settled"
    majority.topup("a", "trial", 100, ttl_ms=DAY)
    costs = {"early": 1, "strict": 2, "local": 4, "once": 8}
    for id in costs:
        majority.reserve("a", id, 10, HOUR)
    settle(majority, "early", 1)
    wait_digests(nodes)
    with isolated(nodes[2], nodes):
        for level in "strict", "local":
            settle(majority, level, costs[level], consistency=level)
        for id, cost in [*costs.items()] * 2:
            settle(minority, id, cost, **LOCAL)
    heal(wait_strict(nodes))
    for id, cost in costs.items():
        settle(majority, id, cost)
    wait_balance(apis, "a", (15, 0, 85))
    for node in nodes:  # a limit has no ids, so it counts both copies
        wait_equal(lambda: (metered(node, "cost"), metered(node, "jobs"), used(node, "rate")), (15, 4, 6))


@pytest.mark.parametrize("early", [0, 2], ids=["all return late", "one returns late"])
def test_a_charge_in_both_regions_counts_once_if_it_is_corrected_in_the_next_period(cluster, clock,  # noqa: F811
                                                                                    early):
    *east, west = nodes = list_each_other([cluster.new(*FLAGS, *region, environment=clock.environment)
                                           for region in (EAST, EAST, EAST, WEST)])
    wait_mesh(start_together(nodes))
    wait_voters([west])
    api = Resending(RespBudgets(wait_voters(east)[0]))

    def charge(id, amount):
        return api.charge("a", id, amount, meters=[meter("cost", amount)])
    api.set("a", 100, "hour")
    api.topup("a", "bought", 100)
    wait_digests(nodes)
    west.stop()
    assert charge("resent", 80) == "charged"
    east[0].redis().set("after the charge", 1)
    wait_digests(east)
    for node in east:
        node.kill()
    api = Resending(HttpBudgets(take_by_force(west.start())))
    assert api.available("a") == 200 and charge("resent", 80) == "charged"
    if start_together(east[:early]):
        wait_equal(lambda: west.redis().exists("after the charge"), 1)
        heal([*east[:early], west])
    assert charge("first period", 30) == "charged" and api.balance("a") == (110, 0, 90)
    clock.advance(HOUR)
    assert charge("second period", 70) == "charged" and api.balance("a") == (180, 0, 120)
    start_together(east[early:])
    heal(nodes)
    wait_equal(lambda: [metered(node, "cost") for node in nodes], [180] * 4)
    wait_balance([Resending(RespBudgets(node)) for node in nodes], "a", (180, 0, 120))
    assert api.fields("a", "allowance_left", "period_spent") == (30, 70)
    assert [row["spent"] for row in api.history("a") if row["type"] == "period"] == ["110"]
    assert [charge("rest", amount) for amount in (121, 120)] == ["refused", "charged"]


def test_two_regions_that_change_a_budget_lose_no_credit(start_hosts):  # noqa: F811
    """In each budget, the region that writes second overwrites what the first has stored."""
    (east,), (west,) = start_regions_on_hosts(start_hosts, 1, 1)
    first, second = apis = RespBudgets(east), HttpBudgets(west)
    first.set("changed", 10, "month", **FAR)
    first.topup("shared", "old", 1, ttl_ms=DAY)
    first.topup("revoked", "bought", 100)
    first.topup("revoked", "pack", 7, ttl_ms=DAY)
    wait_balance(apis, "shared", (0, 0, 1))
    wait_digests([east, west])
    with partitioned([east], [west]):
        take_by_force(west)
        first.revoke("revoked", "pack")
        first.revoke("revoked", "bought")
        second.charge("revoked", "fee", 17)
        second.revoke("revoked", "bought")
        for name in "new", "changed":
            first.set(name, 20, "month", **FAR)
            first.charge(name, "east", 1)
            second.topup(name, "west", 5, ttl_ms=DAY)
            second.charge(name, "fee", 2)
        for api, user, amount in zip(apis, ("ann", "bob"), (10, 20)):
            api.topup("shared", user, amount, ttl_ms=DAY)
            api.topup("shared", "resent", 100, ttl_ms=DAY)
            api.topup("shared", f"lasting {user}", 1000)
            api.charge("shared", "resent fee", 4)
            api.reserve("shared", f"job {user}", 3, HOUR)
            api.set("later", amount, "month", **FAR)
            api.topup(user, "welcome", 5, ttl_ms=DAY, budgets=[{"name": "team"}])
    heal([east, west])
    expected = {"new": (3, 0, 22), "changed": (3, 0, 22), "shared": (4, 6, 2121), "later": (0, 0, 20),
                "team": (0, 0, 10), "revoked": (17, 0, 0)}
    for node, writer in zip((east, west), apis):  # a write stores what reads have restored
        take_by_force(node)
        for name, balance in expected.items():
            wait_balance(apis, name, balance)
            assert writer.topup(name, f"nothing {apis.index(writer)}", 0) == "credited"
        wait_digests([east, west])
    assert [second.charge("shared", "all", amount) for amount in (2122, 2121)] == ["refused", "charged"]
    wait_balance(apis, "shared", (2125, 6, 0))
