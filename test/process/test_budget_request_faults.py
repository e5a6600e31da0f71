# SPDX-License-Identifier: Apache-2.0
"""A step's budget, limits and meters agree through races, crashes, lost majorities and a full disk."""
import collections
import itertools
import random
from concurrent.futures import ThreadPoolExecutor

import redis

from http_client import NoAnswer
from power import PoweredNode
from support.budget_steps import STEPS, counts, prepare
from support.budgets import (HOUR, PROTOCOLS, Failure, Resending, RespBudgets, fails, limit, meter, metered, start,
                             used, wait_equal)
from support.budgets import protocol  # noqa: F401 (fixture)
from support.full_disk import fill_until_refused
from support.levels import wait_strict
from waiting import eventually


def test_a_resend_to_any_node_counts_nothing_after_a_crash(cluster):
    nodes = start(cluster, 3)
    expected = counts(nodes[0], prepare(Resending(RespBudgets(nodes[0]))))
    for step, first in zip(STEPS, itertools.cycle(nodes)):
        assert step.send(Resending(RespBudgets(first))) == step.state
        first.kill()
        expected = step.applied_to(expected)
        for node, kind in zip((node for node in nodes if node.alive), PROTOCOLS):
            assert step.send(Resending(kind(node))) == step.state
        api = Resending(RespBudgets(first.start()))
        assert step.send(api) == step.state and counts(first, api) == expected
    for node in nodes:
        node.kill()
    for node in [node.start() for node in nodes]:
        api = Resending(RespBudgets(node))
        assert all(step.send(api) == step.state for step in STEPS) and counts(node, api) == expected


def test_an_unconfirmed_step_counts_once_when_it_is_resent(cluster, protocol):  # noqa: F811
    node, peer = nodes = start(cluster, 2)
    api, names = protocol(node), (f"b{number}" for number in itertools.count())
    resending = [Resending(protocol(member)) for member in nodes]

    def interrupt(step, name):
        """On a busy machine, the node may notice the freeze first, and refuse the step."""
        expected = step.applied_to(counts(node, prepare(resending[0], name), name))
        resending[0].info(name)
        peer.freeze()
        with fails("^(UNCONFIRMED|NOREPLICAS)") as failure:
            step.send(api, name)
        peer.thaw()
        for member, client in random.sample([*zip(nodes, resending)], 2):
            assert step.send(client, name) == step.state and counts(member, client, name) == expected
        return str(failure.value).startswith("UNCONFIRMED")
    for step in STEPS:
        assert any(interrupt(step, name) for name in itertools.islice(names, 10))


def test_a_full_disk_refuses_whole_steps(cluster):
    powered = PoweredNode(cluster, "--durability", "async")
    node, = wait_strict([powered.node.start()])
    expected = counts(node, prepare(RespBudgets(node)))
    powered.fault("full", on=True)
    fill_until_refused(node, 120)
    before = node.digest()
    for step, kind in itertools.product(STEPS, PROTOCOLS):
        with fails("space|disk"):
            step.send(kind(node))
    assert node.digest() == before
    powered.fault("full", on=False)
    node.wait_ready()
    for step in STEPS:
        assert [step.send(Resending(kind(node))) for kind in PROTOCOLS] == [step.state] * 2
        expected = step.applied_to(expected)
    node.kill()
    assert counts(node.start(), Resending(RespBudgets(node))) == expected


def test_racing_clients_get_exactly_what_the_tightest_part_allows(cluster):
    """Each client has its own first budget, so only the shared part orders their steps."""
    nodes = start(cluster, 3)
    apis = [Resending(kind(node)) for node in nodes for kind in PROTOCOLS]
    for refusal, cap, units, holds in ("refused", 40, 99, 99), ("limited", None, 40, None), ("busy", 99, 99, 40):
        def send(user):
            budgets = [{"name": refusal, "cap": cap, "max_holds": holds}] if cap else []
            limits = [limit(f"{refusal}:{user}"), limit(f"{refusal}:all", units)]
            return [apis[user].reserve(f"user{user}", f"{refusal} {number}", 1, HOUR, cap=99, budgets=budgets,
                                       limits=limits) for number in range(15)]
        with ThreadPoolExecutor(6) as pool:
            states = list(pool.map(send, range(6)))
        assert collections.Counter(itertools.chain(*states)) == {"held": 40, refusal: 50}
        wait_equal(lambda: [used(nodes[0], f"{refusal}:{user}") for user in (*range(6), "all")],
                   [*(own.count("held") for own in states), 40])
    expected = counts(nodes[0], prepare(apis[0]))
    for step in STEPS:
        with ThreadPoolExecutor(6) as pool:
            assert set(pool.map(step.send, apis)) == {step.state}
        expected = step.applied_to(expected)
        assert counts(nodes[0], apis[0]) == expected


def test_the_meter_equals_the_spending_after_crashes_under_load(cluster):
    nodes, units, costs = start(cluster, 3), 150, []

    def work(seed):
        rng = random.Random(seed)

        def send(step, *operands, **options):
            def attempt():
                try:
                    state = rng.choice(PROTOCOLS)(rng.choice(nodes)).call(step, "a", *operands, **options)
                    return rng.random() > 0.2 and state  # the client loses some replies
                except (NoAnswer, redis.ConnectionError):
                    return None
                except Failure as error:
                    if not str(error).startswith(("NOREPLICAS", "UNCONFIRMED", "LOADING")):
                        raise
            return eventually(attempt, 60)

        for id in (f"{seed}:{number}" for number in itertools.count()):
            cost, admission = rng.randrange(1, 9) / 4, {"cap": 1000, "limits": [limit("rate", units)]}
            meters = [meter("cost", cost)]
            if rng.random() < 0.5:
                state = send("charge", id, cost, meters=meters, **admission)
            elif (state := send("reserve", id, 2, HOUR, max_holds=4, **admission)) == "held":
                state = send("settle", id, cost, meters=meters)
            if state == "limited":
                return
            assert state in ("charged", "settled")
            costs.append(0 if rng.random() < 0.2 and send("refund", id, cost, meters=meters) else cost)

    with ThreadPoolExecutor(4) as pool:
        results = pool.map(work, range(4))
        for node, progress in zip(nodes, (20, 60, 100)):
            eventually(lambda: len(costs) >= progress, 120)
            node.kill()
            node.start()
        list(results)
    assert len(costs) == units
    for node in nodes:
        assert Resending(RespBudgets(node)).balance("a")[:2] == (sum(costs), 0)
        assert (metered(node, "cost"), used(node, "rate")) == (sum(costs), units)
