# SPDX-License-Identifier: Apache-2.0
"""Budget steps are forwarded to and from the previous release, and the balances of release 0.8.0 stay the same."""
import pytest

from cluster import QUIPU
from releases import previous_release, release
from support.budget_steps import prepare
from support.budget_stories import run_line
from support.budgets import DAY, FLAGS, PROTOCOLS, HttpBudgets
from support.budgets import clock  # noqa: F401 (fixture)
from support.forwarding import ALL_STEPS, by_name, forwarding, needs_route, offer, start_voters, wait_forwarding
from support.levels import PATIENT, wait_strict
from support.voters import list_each_other


def start_mixed(cluster, wall_clock, old_at):
    """Of the three nodes, the first runs the steps that the last forwards."""
    nodes = by_name(list_each_other([cluster.new(*FLAGS, *PATIENT, environment=wall_clock.environment)
                                     for _ in range(3)]))
    nodes[old_at].program = previous_release()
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
        is_returned = old_at == 0 and kind is HttpBudgets  # release 0.9.0 keeps no log of the steps that it has run
        for step in ALL_STEPS * 2:
            offer(runner)
            with forwarding(origin, not is_returned, is_returned):
                assert step.send(api, step.name) == step.state
        for step in ALL_STEPS:
            assert api.balance(step.name) == reference.balance(step.name) == reference.balance(f"{step.name} here")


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
