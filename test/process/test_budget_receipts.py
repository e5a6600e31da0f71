# SPDX-License-Identifier: Apache-2.0
"""A strict step keeps its ids only until every member has it, and a resend during an outage still counts once."""
import itertools
import time

import pytest

from cluster import wait_digests, wait_mesh
from support.budgets import (DAY, FLAGS, HOUR, MINUTE, Resending, RespBudgets, meter, metered, run_many, take_by_force,
                             wait_equal)
from support.budgets import clock  # noqa: F401 (fixture)
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from support.levels import wait_strict
from support.meters import usage
from support.voters import EAST, WEST, forget, list_each_other, start_together, wait_voters
from test_partition import network  # noqa: F401 (fixture)
from waiting import SLOW, eventually, pass_time

STEP_BYTES = 3 * 40  # at least, for the ids of a cost and two events
MIB = 1 << 20
numbers = itertools.count()


def id_bytes(node):
    return node.metric("quipu_ids_memory_bytes")


def charge_others(node, count):
    run_many(node, [("CHARGE", f"other {node.port}", id, 1, "CAP", 10 ** 9, "METER", "x", 1, "METER", "y", 1)
                    for id in itertools.islice(numbers, count)])


def settle(node, id, cost, **options):
    parts = {"budgets": [{"name": "b"}], "meters": [meter("cost", cost), meter("jobs")]}
    assert Resending(RespBudgets(node)).settle("a", id, cost, **parts, **options) == "settled"


def wait_counted(nodes, cost, jobs):
    """The stored costs are corrected too, and not only the balance that a read shows."""
    for node in nodes:
        api, client = Resending(RespBudgets(node)), node.redis()
        wait_equal(lambda: [metered(node, "jobs"), metered(node, "cost"), *(api.balance(name)[0] for name in "ab"),
                            *(int(client.get(f"{name}:spent") or 0) for name in "ab")], [jobs] + [cost] * 5)


def start_in(cluster, regions, *flags, **options):
    nodes = list_each_other([cluster.new(*FLAGS, *region, *flags, **options) for region in regions])
    wait_mesh(start_together(nodes))
    wait_strict(nodes)
    for region in set(regions):
        wait_voters([node for node, own in zip(nodes, regions) if own == region])
    return nodes


@pytest.mark.parametrize("regions", [[EAST], [EAST] * 3, [EAST, EAST, WEST]], ids=["node", "region", "two regions"])
def test_the_ids_of_strict_steps_are_dropped_long_before_the_window_ends(cluster, regions):
    nodes = start_in(cluster, regions)
    settle(nodes[0], "job", 5)
    peaks, shrunk, deadline = dict.fromkeys(nodes, 0), set(), time.monotonic() + 30 * SLOW
    charge_others(nodes[0], 3000)
    while len(shrunk) < len(nodes):  # a lighter load goes on without a pause
        assert time.monotonic() < deadline, peaks
        for node in nodes:
            charge_others(node, 1)
            used = id_bytes(node)
            peaks[node] = max(peaks[node], used)
            if used < peaks[node] - 500 * STEP_BYTES:
                shrunk.add(node)
    wait_equal(lambda: [id_bytes(node) for node in nodes], [0] * len(nodes))
    for node, level in itertools.product(nodes, ["local", "strict"]):
        settle(take_by_force(node) if WEST in regions else node, "job", 5, consistency=level)
    wait_counted(nodes, 5, 1)


def test_a_settle_on_a_cut_off_node_and_its_strict_resend_count_once(start_hosts):  # noqa: F811
    window_s, margin_s = 3, 15
    nodes = wait_voters(wait_strict(start_hosts(3, *FLAGS, "--id-window-ms", window_s * 1000)))
    majority, _, cut_off = nodes

    def settle_on_both_sides(id, cost):
        settle(cut_off, id, cost, consistency="exact")
        settle(majority, id, cost)
        settle(cut_off, f"only {id}", 10 * cost, consistency="exact")

    api = Resending(RespBudgets(majority))
    api.topup("a", "pay", 100, budgets=[{"name": "b"}])
    for id in "early", "late":
        assert api.reserve("a", id, 5, HOUR, budgets=[{"name": "b"}]) == "held"
    wait_digests(nodes)
    with isolated(cut_off, nodes):
        wait_mesh(nodes[:2], 20)
        wait_strict(nodes[:2])
        settle_on_both_sides("early", 1)
        pass_time(window_s + margin_s)
        kept = max(map(id_bytes, nodes[:2]))
        charge_others(majority, 200)  # ids are dropped in chunks, so these separate the late ones from the early ones
        settle_on_both_sides("late", 2)
        charge_others(majority, 1000)
        eventually(lambda: max(map(id_bytes, nodes[:2])) < kept + 50 * STEP_BYTES, 30, "the late ids are abandoned")
    wait_mesh(nodes, 20)
    wait_counted(nodes, 33, 4)
    assert api.balance("a") == api.balance("b") == (33, 0, 67)


@pytest.mark.parametrize("outcome", ["returns", "is forgotten"])
def test_a_resend_at_failover_counts_once_although_the_ids_fill_their_memory(cluster, clock, outcome):  # noqa: F811
    def answer(node):
        end = node.redis().time()[0] * 1000 // MINUTE * MINUTE
        found = usage(node, "cost", end // DAY * DAY, end, step="none")
        return found["total"], found["complete"], found.get("reason")

    east, west = nodes = start_in(cluster, [EAST, WEST], "--id-memory", MIB, environment=clock.environment)
    settle(east, "before", 1)
    wait_digests(nodes)
    west.stop()
    settle(east, "resent", 2)
    east.kill()
    settle(take_by_force(west.start()), "resent", 2)
    clock.advance(11 * MINUTE)  # no later step can be a resend of one that only the failed region has
    batches, batch = 8, MIB // 4 // STEP_BYTES
    for _ in range(batches):
        charge_others(wait_strict([west])[0], batch)
        clock.advance(10_000)
    eventually(lambda: id_bytes(west) <= MIB, 30, "ids are abandoned")
    wait_equal(lambda: answer(west), (3, False, "member_unreachable"))
    if outcome == "returns":
        east.start()
        wait_digests(nodes, 30)
    else:
        forget(west, east, "--override-vote")
        nodes.remove(east)
        wait_equal(lambda: answer(west), (3, False, "events_unverified"))  # east has served alone
        assert west.http.post("/v1/cluster/accept-usage").status == 200
    wait_counted(nodes, 3, 2)
    wait_equal(lambda: [answer(node) for node in nodes], [(3, True, None)] * len(nodes))
    assert [metered(node, "x") for node in nodes] == [batches * batch] * len(nodes)


def add_with_ids(node, count):
    pipeline = node.redis().pipeline(transaction=False)
    for id in itertools.islice(numbers, 3 * count):
        pipeline.execute_command("INCREX", "views", "ID", id)
    assert isinstance(pipeline.execute(raise_on_error=False)[-1], Exception), "they fill the memory"


@pytest.mark.parametrize("flood", [charge_others, add_with_ids])
def test_a_flood_of_new_ids_does_not_displace_those_of_a_failover(cluster, flood):
    east, west = nodes = start_in(cluster, [EAST, WEST], "--id-memory", MIB)
    settle(east, "before", 1)
    wait_digests(nodes)
    west.stop()
    settle(east, "resent", 2)
    east.kill()
    settle(take_by_force(west.start()), "resent", 2)
    charge_others(west, 100)  # these complete the chunk that holds its ids
    pass_time(6)  # younger ids are never abandoned
    flood(west, 2 * MIB // STEP_BYTES)
    east.start()
    wait_digests(nodes, 30)
    wait_counted(nodes, 3, 2)
