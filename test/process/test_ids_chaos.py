# SPDX-License-Identifier: Apache-2.0
"""Clients retry on random nodes through kills, freezes and partitions. Each request must count exactly once."""
import os
import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import Cluster
from http_client import NoAnswer
from test_partition import Inside, network, new_node, wait_lists  # noqa: F401
from waiting import SLOW, eventually

SEEDS = os.environ.get("RETRY_SEEDS", "1").split(",")
LOST_REPLIES = 0.3


def run_client(nodes, seed, stop, acknowledged):
    """Returns the number of distinct requests per counter, all acknowledged."""
    rng, totals = random.Random(seed), Counter()
    connections = [Inside(node.namespace, node.host, node.port, timeout=0.3 * SLOW) for node in nodes]

    def is_acknowledged(item):
        try:
            reply = rng.choice(connections).post("/v1/increments", [item])
        except NoAnswer:
            return False
        return reply.status == 200 and "replayed" in reply.json["results"][0] and rng.random() > LOST_REPLIES

    try:
        while not stop.wait(0.01):
            item = {"name": f"n{rng.randrange(4)}", "id": f"{seed}:{sum(totals.values())}"}
            eventually(lambda: is_acknowledged(item), 60, f"{item} is acknowledged")
            totals[item["name"]] += 1
            acknowledged.append(item)
    finally:
        for connection in connections:
            connection.end()
    return totals


def inject_faults(nodes, cable, rng, acknowledged):
    """Kills and freezes, during a partition and without one."""
    def await_requests(count):
        target = len(acknowledged) + count
        eventually(lambda: len(acknowledged) >= target, 60, "the clients make progress")

    rounds = [(fault, state) for fault in ("kill", "freeze") for state in ("down", "up")]
    for fault, state in rng.sample(rounds, len(rounds)):
        isolated, victim = rng.choice(nodes), rng.choice(nodes)
        begin, end = (victim.kill, victim.start) if fault == "kill" else (victim.freeze, victim.thaw)
        cable(isolated.number, state)
        await_requests(rng.randint(40, 120))
        begin()
        await_requests(rng.randint(10, 25))
        end()
        cable(isolated.number, "up")


@pytest.mark.parametrize("seed", SEEDS)
def test_totals_equal_the_distinct_requests(cluster, network, request, seed):  # noqa: F811
    nodes = []
    for number in (1, 2, 3):
        nodes.append(new_node(cluster, network, number, *Cluster.QUICK, "--peers", ",".join(n.id for n in nodes)))
        request.addfinalizer(nodes[-1].http.end)
        nodes[-1].start()
    wait_lists(nodes, nodes, 10)
    stop, acknowledged = threading.Event(), []
    with ThreadPoolExecutor(3) as pool:
        clients = [pool.submit(run_client, nodes, f"{seed}:{i}", stop, acknowledged) for i in range(3)]
        try:
            inject_faults(nodes, network.cable, random.Random(seed), acknowledged)
        finally:
            stop.set()
    totals = sum((client.result() for client in clients), Counter())
    assert totals

    def is_exact():
        for node in nodes:
            assert node.metric("quipu_duplicates_waiting") == 0
            assert {name: node.count(name) for name in totals} == totals
        return True
    eventually(is_exact, 60)
    corrected = sum(node.metric("quipu_duplicates_corrected_total") for node in nodes)
    print(f"{sum(totals.values())} requests, {corrected:.0f} duplicates corrected since the last restarts")
