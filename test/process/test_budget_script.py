# SPDX-License-Identifier: Apache-2.0
"""What the retired script holds.lua has stored opens whole, and the built-in calls finish its requests."""
import pytest
import redis

from holds import Holds, keys_of, released_source, start_unguarded, upgrade
from support.budgets import HOUR, RespBudgets, fails, keyspace, start
from waiting import pass_time

VERSIONS = "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0"


def write_budgets(script, name, team, standing):
    """The first gets 100, spends 9 and holds 11 plus `standing`. The team gets 50, and holds 5."""
    def step(id, *arguments, budgets=(name,)):
        return script.step(f"{name}:request:{id}", budgets, *arguments)

    assert step("pay", "topup", 97) == script.step(f"{name}-payment", [name], "topup", 3) == "credited"
    assert script.step(f"{team}:request:pay", [team], "topup", 50) == "credited"
    for id, amount in ("open", 4), ("renewed", 2), ("settled", 20), ("released", 7):
        assert step(id, "reserve", amount, HOUR, 0) == "held"
    for number in range(standing):
        assert step(f"standing {number}", "reserve", 1, HOUR, 0) == "held"
    assert step("shared", "reserve", 5, HOUR, 0, 0, budgets=(name, team)) == "held"
    assert (step("settled", "settle", 9), step("released", "release")) == ("settled", "released")
    assert step("expired", "reserve", 1, 1, 0) == "held"


def finish_requests(api, name, team, standing):
    assert api.balance(name) == (9, 11 + standing, 80 - standing) and api.balance(team) == (0, 5, 45)
    rows = [(row["type"], row["id"], row["amount"]) for row in api.history(name, limit=7)]
    assert sorted(rows) == sorted([
        ("hold", "open", "4"), ("hold", "renewed", "2"), ("hold", "shared", "5"), ("topup", "pay", "97"),
        ("topup", f"{name}-payment", "3"), *(("hold", f"standing {number}", "1") for number in range(standing))])
    assert (api.topup(name, "pay", 97), api.settle(name, "settled", 9)) == ("credited", "settled")
    assert (api.reserve(name, "released", 7, HOUR), api.renew(name, "expired", HOUR)) == ("released", "expired")
    for step, id in (api.topup, "pay"), (api.settle, "settled"):
        with fails("^IDREUSED"):
            step(name, id, 1)
    assert api.balance(name) == (9, 11 + standing, 80 - standing), "a resend changes nothing"
    assert (api.settle(name, "open", 3), api.renew(name, "renewed", 2 * HOUR)) == ("settled", "held")
    assert api.settle(name, "shared", 6, budgets=[{"name": team}]) == "settled"
    assert (api.release(name, "renewed"), api.refund(name, "settled", 2)) == ("released", "refunded")
    assert api.balance(name) == (16, standing, 84 - standing) and api.balance(team) == (6, 0, 44)


@pytest.mark.parametrize("standing", [0, 60], ids=["few holds", "cached sum"])
def test_built_in_calls_finish_the_requests_of_each_script(cluster, standing):
    node = start_unguarded(cluster, "--durability", "async")
    for version in VERSIONS:
        write_budgets(Holds(node, version), version, f"team {version}", standing)
    pass_time(0.003)  # the last hold expires
    api = RespBudgets(upgrade(node))
    assert [row["name"] for row in api.list()] == [*VERSIONS, *(f"team {version}" for version in VERSIONS)]
    for version in VERSIONS:
        finish_requests(api, version, f"team {version}", standing)
        assert api.delete(version) == api.delete(f"team {version}") == "deleted"
    assert node.redis().keys("*:*") == []


def test_refunds_and_the_cap_of_the_script_are_kept(cluster):
    node = start_unguarded(cluster)
    script = Holds(node)
    assert script.step("a:request:job", ["a"], "reserve", 10, HOUR, 30) == "held"
    assert script.step("a:request:job", ["a"], "settle", 8) == "settled"
    assert script.step("a:request:job", ["a"], "refund", 3) == "refunded"
    api = RespBudgets(upgrade(node))
    assert api.refund("a", "job", 3) == "refunded"
    assert api.fields("a", "spent", "held", "available", "cap") == (5, 0, 25, 30)


def test_a_remaining_copy_of_the_script_fails_and_changes_no_budget(cluster):
    node = start_unguarded(cluster)
    assert Holds(node).step("a:request:pay", ["a"], "topup", 10) == "credited"
    assert Holds(node).step("a:request:job", ["a"], "reserve", 4, HOUR, 0) == "held"
    script, before = Holds(upgrade(node)), keyspace(node)
    for name, id, *arguments in [("a", "new", "reserve", 1, HOUR, 0), ("a", "job", "renew", 2 * HOUR),
                                 ("a", "job", "settle", 1), ("a", "job", "release"), ("a", "more", "topup", 1),
                                 ("new", "job", "reserve", 1, HOUR, 5)]:
        with pytest.raises(redis.ResponseError, match=f"^BUDGETKEY .* the budget {name}[;,]"):
            script.step(f"{name}:request:{id}", [name], *arguments)
    assert keyspace(node) == before
    assert node.redis().eval(released_source(), 3, *keys_of(["a"]), "balance", "") == [b"0", b"4", b"6", b"0"]


@pytest.mark.parametrize("version", ["0.5.0", "0.9.0"])
def test_a_first_topup_that_the_script_has_failed_counts_when_a_call_resends_it(cluster, version):
    node = start(cluster, 1, "--data-dir", "none")[0]
    with pytest.raises(redis.ResponseError, match="^BUDGETKEY"):
        Holds(node, version).step("a:request:pay", ["a"], "topup", 10)
    api = RespBudgets(node)
    assert [api.topup("a", "pay", 10) for _ in range(2)] == ["credited"] * 2 and api.balance("a") == (0, 0, 10)
