# SPDX-License-Identifier: Apache-2.0
"""Clusters whose settings name no consistency level give the results of one Redis, and answer in a partition.

Some tests raise the timeouts, so that the nodes do not take a busy machine for a partition.
"""
import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import Cluster, wait_counts
from programs import needs_module
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from support.joining import LAST, half_filled, valve  # noqa: F401 (fixture)
from support.levels import PATIENT, on_all, start, wait_exact
from test_partition import network  # noqa: F401 (fixture)
from waiting import SLOW, eventually, pass_time

KEYS = [f"key:{number}" for number in range(50)]


@pytest.fixture
def nodes(cluster):
    return start(cluster, 3, *PATIENT)


def test_a_library_admits_exactly_its_limit(nodes):
    needs_module("limits")
    from limits import parse, storage, strategies

    def hit_all(client):
        store = storage.storage_from_string(f"redis://127.0.0.1:{client.connection_pool.connection_kwargs['port']}")
        limiter = strategies.FixedWindowRateLimiter(store)
        return [key for key in KEYS for _ in range(3) if limiter.hit(parse("10/hour"), key)]
    assert sorted(on_all(nodes, hit_all, clients_per_node=2)) == sorted(KEYS * 10)


def test_a_lock_has_one_owner(nodes):
    owned = on_all(nodes, lambda client: [key for key in KEYS if client.set(key, "owner", nx=True, ex=3600)])
    assert sorted(owned) == sorted(KEYS)


def test_getdel_collects_each_increment_once(nodes):
    pipeline = nodes[0].redis().pipeline(transaction=False)
    for key in KEYS:
        pipeline.incrby(key, 20)
    pipeline.execute()
    assert sum(on_all(nodes, lambda client: [int(client.getdel(key) or 0) for key in KEYS])) == 1000


def test_every_side_of_a_partition_answers(start_hosts):  # noqa: F811
    hosts = minority, majority, _ = wait_exact(start_hosts(3))
    with isolated(minority, hosts):
        for node in minority, majority:
            assert node.redis().incr("visits") == 1
            assert node.redis().set("lock", node.id, nx=True)
    wait_counts(hosts, 2, within=30, counter="visits")


def test_the_basic_api_and_events_do_not_wait_for_the_region_lock(nodes):
    node, peer, _ = nodes
    assert peer.http.post("/v1/counters/a/increment", {}).headers["Quipu-Consistency"] == "exact"
    peer.freeze()  # it has the region lock
    for answer in (node.http.post("/increment", {}), node.http.get("/count"),
                   node.http.post("/v1/meters/m/record", {"amount": 1}),
                   node.http.post("/v1/records", [{"name": "m", "amount": 1}])):
        assert answer.status == 200 and "Quipu-Consistency" not in answer.headers, answer
    assert node.redis().execute_command("QUIPU.RECORD", "m", 1) == 1


@pytest.mark.parametrize("flags, environment", [(("--consistency", "exact"), {}), ((), {"QUIPU_CONSISTENCY": "exact"})])
def test_a_level_that_is_set_covers_the_basic_api_and_events(cluster, flags, environment):
    node = cluster.new(*flags, environment=environment).start()
    for answer in node.http.post("/increment", {}), node.http.post("/v1/meters/m/record", {"amount": 1}):
        assert answer.headers["Quipu-Consistency"] == "exact"


def test_an_increment_on_a_new_node_waits_for_the_initial_sync(cluster, valve):  # noqa: F811
    node = half_filled(cluster, valve)
    with ThreadPoolExecutor() as pool:
        reply = pool.submit(node.redis(socket_timeout=60).incr, LAST)
        eventually(lambda: node.metric("quipu_lock_waits_total") > 0, 10, "the increment waits")
        valve.is_open = True
        assert reply.result() == 101


@contextlib.contextmanager
def killed(node, _):
    node.kill()
    yield
    node.start()


@pytest.mark.parametrize("absence", [killed, isolated])
def test_a_returning_node_shows_no_deleted_count(start_hosts, absence):  # noqa: F811
    hosts = node, absent = wait_exact(start_hosts(2, *Cluster.QUICK, "--outage-grace-ms", 1000))
    keys = [f"key:{number}" for number in range(20_000)]  # so that removing them takes a while
    node.redis().mset(dict.fromkeys(keys, 7))
    wait_counts(hosts, 7, counter=keys[-1])
    with absence(absent, hosts):
        eventually(lambda: node.members()[absent.id].get("excused"), 10, "it is excused")
        pass_time(4)  # the tombstones of earlier deletes are kept for it
        node.redis().flushall()
        eventually(lambda: node.metric("quipu_tombstones") == 0, 10, "the deleted keys are freed")

    deadline = time.monotonic() + 15 * SLOW
    while (answer := absent.http.post("/v1/redis", ["DBSIZE"])).headers.get("Quipu-Consistency") != "exact":
        assert answer.status in (200, 503), answer  # a node that was killed during a sync refuses reads at first
        assert time.monotonic() < deadline, "it is still one side of a partition"
    assert answer.json == {"result": 0}
    eventually(lambda: absent.log_lines("resynced with"), 10, "it had missed the deletes")
