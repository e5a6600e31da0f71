# SPDX-License-Identifier: Apache-2.0
"""Restarts, changes at the renewal and purchased credit beside release 0.8.0, and in the data that it wrote."""
import pytest

from cluster import QUIPU
from releases import release
from support.budget_steps import prepare
from support.budget_stories import lines, run_line
from support.budgets import DAY, FLAGS, PROTOCOLS, HttpBudgets, Resending, RespBudgets
from support.budgets import clock  # noqa: F401 (fixture)
from support.forwarding import ALL_STEPS, by_name, forwarding, needs_route, offer, start_voters, wait_forwarding
from support.levels import PATIENT, wait_strict
from support.voters import list_each_other


def start_mixed(cluster, wall_clock, old_at):
    """Of the three nodes, the first runs the steps that the last forwards."""
    nodes = by_name(list_each_other([cluster.new(*FLAGS, *PATIENT, environment=wall_clock.environment)
                                     for _ in range(3)]))
    nodes[old_at].program = release("0.8.0")
    return start_voters(nodes)


@pytest.mark.parametrize("old_at", [0, 2], ids=["old runner", "old origin"])
@needs_route
def test_steps_are_forwarded_between_the_releases(cluster, clock, old_at):  # noqa: F811
    runner, other, origin = start_mixed(cluster, clock, old_at)
    for db, kind in enumerate(PROTOCOLS):
        api, reference = kind(origin, db=db), kind(other, db=db)
        for step in ALL_STEPS:
            for name in step.name, f"{step.name} here":
                prepare(reference, name)
            step.send(reference, f"{step.name} here")
        wait_forwarding(origin, runner)
        for step in ALL_STEPS * 2:
            offer(runner)
            with forwarding(origin, 1):
                assert step.send(api, step.name) == step.state
        for step in ALL_STEPS:
            assert api.balance(step.name) == reference.balance(step.name) == reference.balance(f"{step.name} here")


@needs_route
def test_an_old_node_does_not_run_a_refund_without_its_destination(cluster, clock):  # noqa: F811
    old, _, origin = start_mixed(cluster, clock, 0)
    for kind in PROTOCOLS:
        api, name = kind(origin), kind.__name__
        api.topup(name, "pay", 100)
        api.charge(name, "early", 70)
        api.set(name, 100, "month")
        api.charge(name, "late", 80)
        wait_forwarding(origin, old)
        assert api.refund(name, "back", 70, to="topups") == "refunded"
        assert api.fields(name, "purchased", "allowance_left") == (100, 20)
        assert kind(old).fields(name, "available", "allowance_left") == (120, 20)


def test_an_old_node_reads_and_renews_the_new_plans(cluster, clock):  # noqa: F811
    nodes = start_mixed(cluster, clock, 0)
    old, new = (Resending(RespBudgets(node)) for node in nodes[:2])
    for line in lines("""
            new set 50 month
            old charge trial 50
            new set 500 month restart start=01-15 as_of=01-15
            old charge x 200 -> 300 period_end=02-15
            new set 500 month restart start=01-15 as_of=01-15 -> 300
            at 01-31T10:00
            new set 600 month restart start=01-31 as_of=01-31
            new set 900 month start=renewal
            old charge y 100 -> 500 next_allowance=900 period_end=02-28
            at 02-28T10:00
            old charge z 100 -> 800 period_end=03-31
            new set 500 month restart start=01-15 as_of=01-15 -> 800
            new set 900 month restart start=02-28 as_of=02-28 -> 800 period_end=03-31
            new set 0 month restart start=03-31 as_of=02-28
            at 03-29T00:00
            old info -> 800 next_allowance=0
            at 04-01T00:00
            old settle late 0 -> 0 allowance=0
            new info -> 0 allowance=0""", clock):
        who, text = line.split(None, 1)
        if who != "at":
            run_line({"old": old, "new": new}[who], "a", text)
    assert not any(node.log_lines("broken(?! pipe)|divergent|malformed|cannot read") for node in nodes)


OLD_BUDGETS = {
    "overage": ["set 200 month", "charge x 240 cap=100"],
    "overage, then a purchase": ["set 200 month", "charge x 240 cap=100", "topup invoice 40", "charge y 15 cap=100"],
    "a purchase, then overage": ["set 200 month", "topup pay 30", f"topup pack 5 ttl_ms={DAY}", "charge x 260 cap=100"],
    "a cap, then a plan": ["charge x 80 cap=100", "topup early 20", "set 10 month", "topup late 30", "charge y 15"],
    "no plan": ["charge x 80 cap=100", "topup pay 50"],
    "a refund after a chargeback": ["topup pay 100", "charge x 60", "revoke pay", "refund x 20"],
    "a hold": ["set 100 month", "topup pay 50", f"reserve x 180 {90 * DAY} cap=100", "set 50 month start=02-01"]}


def test_balances_are_the_same_after_the_upgrade(cluster, clock):  # noqa: F811
    node = cluster.new(*FLAGS, environment=clock.environment)
    node.program = release("0.8.0")
    api = HttpBudgets(wait_strict([node.start()])[0])
    for name, story in OLD_BUDGETS.items():
        for line in story:
            run_line(api, name, line)

    def balances():
        return {(name, cap): api.balance(name, cap=cap) for name in OLD_BUDGETS for cap in (0, 100)}
    before, rows = balances(), api.list()
    node.stop()
    node.program = QUIPU
    api = HttpBudgets(wait_strict([node.start()])[0])
    assert balances() == before and all(old.items() <= new.items() for old, new in zip(rows, api.list(), strict=True))
    for name in OLD_BUDGETS:
        assert api.settle(name, "first write", 0) == "settled"
    assert balances() == before

    # What the cap paid before the upgrade stays forgiven, but not what it pays afterwards.
    for line in "charge more 10 cap=100", "topup pay 30", "info cap=0 -> 20":
        run_line(api, "overage", line)
