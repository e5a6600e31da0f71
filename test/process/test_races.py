# SPDX-License-Identifier: Apache-2.0
"""Nodes with several workers, built with ThreadSanitizer, under all kinds of load at once. A race ends a node."""
import random
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from cluster import wait_digests, wait_mesh
from programs import needs_build
from waiting import eventually

NAMES = 3000
BALLAST = "x" * 1000  # makes the journal long enough for a snapshot


def count_many(node, client, dice):
    names = [f"many:{dice.randrange(NAMES)}" for _ in range(1000)]
    with client.pipeline(transaction=False) as pipeline:
        for name in names:
            pipeline.incr(name)
        pipeline.execute()
    return names


def count_ballast(node, client, dice):
    with client.pipeline(transaction=False) as pipeline:
        for _ in range(200):
            pipeline.incr(f"{BALLAST}:{dice.randrange(1000)}")
        pipeline.execute()
    return []


def count_by_http(node, client, dice):
    http = node.new_http(60)
    for _ in range(20):
        assert http.post("/increment", {"increment_count": 1, "counter": "hot"}).status == 200
    assert http.get("/metrics").status == 200
    http.close()
    return ["hot"] * 20


def do_the_rest(node, client, dice):
    name = f"other:{dice.randrange(20)}"
    client.set(name, 5)
    client.pipeline().incr(name).incr("hot").execute()
    client.register_script("redis.call('incr', KEYS[1]) redis.call('pexpire', KEYS[1], 50)")([name])
    client.pexpire(name, dice.randrange(1, 200))
    client.delete(f"other:{dice.randrange(20)}")
    client.scan(dice.randrange(2 ** 32), count=100)
    client.wait(1, 100)
    return ["hot"]


def keep_doing(work, node, is_over):
    counted, dice, client = Counter(), random.Random(random.getrandbits(64)), node.redis(socket_timeout=60)
    while not is_over.is_set():
        counted.update(work(node, client, dice))
    return counted


def have_snapshots(nodes):
    return all(node.metric("quipu_snapshots_total") > 0 for node in nodes)


def start(cluster, durability, peers):
    shim = needs_build("tsan", "test/preload/libvisible_close.so")
    node = cluster.new("--durability", durability, peers=peers,
                       environment={"TSAN_OPTIONS": "halt_on_error=1", "LD_PRELOAD": str(shim)})
    node.program = needs_build("tsan", "src/quipu")
    if durability == "sync":
        node.with_default_workers()  # so that connections move
    return node.start(within=60)


def test_mixed_load_on_several_workers_has_no_race_and_adds_up(cluster):
    nodes = [start(cluster, "async", [])]
    nodes.append(start(cluster, "sync", nodes))
    wait_mesh(nodes, 60)
    is_over, works = threading.Event(), (count_many, count_ballast, count_by_http, do_the_rest)
    with ThreadPoolExecutor(len(nodes) * len(works)) as pool:
        clients = [pool.submit(keep_doing, work, node, is_over) for node in nodes for work in works]
        try:
            eventually(lambda: any(client.done() for client in clients) or have_snapshots(nodes), 120, "snapshots")
            nodes.append(start(cluster, "async", nodes))  # it has to catch up
            nodes[0].redis().config_set("notify-keyspace-events", "KEA")
            watcher = nodes[0].redis(socket_timeout=60).pubsub(ignore_subscribe_messages=True)
            watcher.subscribe("__keyspace@0__:hot")
            eventually(lambda: watcher.get_message(timeout=1), 60, "a change is told")
        finally:
            is_over.set()
        counted = sum((client.result() for client in clients), Counter())
    wait_digests(nodes, 120)
    for node in nodes:
        assert [int(value) for value in node.redis().mget(list(counted))] == list(counted.values())
    for node in nodes:
        node.stop(60)
        assert "ThreadSanitizer" not in node.log_text()
