# SPDX-License-Identifier: Apache-2.0
"""Real rate-limiting libraries, against Redis (the control), one node and three nodes.

One driver per language, in test/clients/libraries, reads JSON lines [config, action, key] and answers each with
{"result": ...} or {"error": ...}. The actions are hit (true if admitted), reset (one key) and flush (all keys).
"""
import contextlib
import functools
import json
import select
import threading
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
import redis

from cluster import Cluster, Process, clean_environment, free_port, wait_digests
from programs import needs
from raw_resp import Raw
from support.limiters import LIMIT, LONG_WINDOW_S, start_driver
from waiting import eventually

DRIVERS = {"flexible": "js", "express": "js", "fastify": "js", "limits": "py", "django": "py", "laravel": "php",
           "rack": "rb", "async": "js", "rolling": "js"}
# These open a window with an increment, or by setting 0.
ADDITIVE = ["flexible-ioredis", "flexible-node-redis", "fastify", "limits", "django-redis", "laravel", "rack-attack"]
# These log each request in a sorted set.
ADDITIVE += ["async-ratelimiter", "rolling-ioredis", "rolling-node-redis"]
# These open it by setting 1, and only one of several concurrent SETs counts.
SET_FIRST = ["express-ioredis", "express-node-redis", "laravel-throttle", "rack-attack-rails-cache"]
LIBRARIES = ADDITIVE + SET_FIRST
# These decide in one request and write in the next, so concurrent hits exceed the limit on Redis too.
NOT_ATOMIC = ["laravel", "rack-attack-rails-cache"]


@pytest.fixture(scope="module")
def call():
    @functools.cache
    def driver(language, instance):
        process = stack.enter_context(start_driver(language))
        stack.callback(process.kill)
        return process

    def run(name, server, action, key, limit=LIMIT, seconds=LONG_WINDOW_S, instance=0):
        process = driver(DRIVERS[name.split("-")[0]], instance)
        config = {"name": name, "host": server.host, "port": server.port, "limit": limit, "seconds": seconds}
        print(json.dumps([config, action, f"{name}:{key}"]), file=process.stdin, flush=True)
        assert select.select([process.stdout], [], [], 60)[0], f"{name} did not answer"
        reply = json.loads(process.stdout.readline())
        if "error" in reply:
            raise RuntimeError(reply["error"])
        return reply["result"]

    with contextlib.ExitStack() as stack:
        yield run


@pytest.fixture(scope="module", params=[0, 1, 3], ids=["control", "one_node", "three_nodes"])
def servers(request, tmp_path_factory, redis_port):
    if request.param == 0:
        yield [SimpleNamespace(host="127.0.0.1", port=redis_port)]
        return
    cluster = Cluster(tmp_path_factory.mktemp("libraries"))
    try:
        nodes = cluster.start(request.param)
        for node in nodes:
            node.wait_ready()
        yield nodes
        assert cluster.unexpected_deaths() == []
        for node in nodes:  # the libraries may have swallowed these
            assert not node.log_lines("unsupported command|not an integer")
    finally:
        cluster.discard()


def converge(servers):
    if len(servers) > 1:
        wait_digests(servers)


def round_robin(call, name, servers, key, count):
    admitted = []
    for number in range(count):
        converge(servers)
        admitted.append(call(name, servers[number % len(servers)], "hit", key))
    converge(servers)
    return admitted


@pytest.mark.parametrize("name", LIBRARIES)
def test_limit_and_reset(call, servers, name):
    assert round_robin(call, name, servers, "a", LIMIT + 3) == [True] * LIMIT + [False] * 3
    assert call(name, servers[0], "hit", "another")
    call(name, servers[-1], "reset", "a")
    assert round_robin(call, name, servers, "a", LIMIT + 1) == [True] * LIMIT + [False]


def test_windows_end_and_leave_no_keys(call, servers):
    def hit(name, server):
        return call(name, server, "hit", "short", limit=1, seconds=1)

    for name in LIBRARIES:
        eventually(lambda: not hit(name, servers[0]), 30, f"{name} rejects")
    for db in (0, 1):
        client = redis.Redis(servers[0].host, servers[0].port, db)
        eventually(lambda: client.keys("*:short*") == [], 10, "the keys expire")
    assert [name for name in LIBRARIES if not hit(name, servers[-1])] == []


@pytest.mark.parametrize("name", ["laravel", "django-redis", "limits", "rack-attack", "rack-attack-rails-cache"])
def test_flush_spares_other_counters(call, servers, name):
    """The first two send FLUSHDB on database 1; the others delete by pattern."""
    client = redis.Redis(servers[0].host, servers[0].port)
    usage = client.incr("usage")
    assert not round_robin(call, name, servers, "flushed", LIMIT + 1)[-1]
    call(name, servers[-1], "flush", "")
    assert round_robin(call, name, servers, "flushed", 1) == [True]
    assert int(client.get("usage")) == usage


def test_django_counts_concurrent_increments(call, servers):
    """If its script fails, django-redis falls back to GET and SET, which loses increments."""
    for number, server in enumerate(servers, 1):
        assert call("django-redis", server, "burst", "views", limit=400) == 400 * number
        converge(servers)


def test_fastify_backs_off_to_its_longest_ttl(call, servers):
    """Each rejection doubles the TTL, up to 2^53 - 1 ms."""
    assert round_robin(call, "fastify-backoff", servers, "a", LIMIT + 30) == [True] * LIMIT + [False] * 30


def test_counts_merge_after_nodes_opened_a_window_independently(call, cluster):
    nodes = cluster.start(3)
    for node in nodes:
        node.wait_ready()
        assert node.redis(db=1).incr("in-use")
    for node in nodes:
        node.kill()
    for node in nodes:
        node.start()
        assert all(call(name, node, "hit", "a") for name in LIBRARIES for _ in range(3))
        node.kill()
    for node in nodes:
        node.start()
    observer = cluster.new(peers=nodes).start()  # the libraries' connections to the others are broken
    observer.wait_ready()
    wait_digests([*nodes, observer])
    counted = {name: LIMIT - sum(round_robin(call, name, [observer], "a", LIMIT)) for name in LIBRARIES}
    assert counted == dict.fromkeys(ADDITIVE, 9) | dict.fromkeys(SET_FIRST, 7)


@pytest.fixture(scope="module")
def balancer(tmp_path_factory):
    """HAProxy, which hands connections to three `exact` nodes in turn."""
    cluster, port = Cluster(tmp_path_factory.mktemp("balanced")), free_port()
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.discard)
        nodes = cluster.start(3, "--consistency", "exact", "--barrier-timeout-ms", 10000)
        for node in nodes:
            node.wait_ready()
        config = cluster.folder / "haproxy.cfg"
        config.write_text(f"global\n maxconn 500\nlisten resp\n mode tcp\n bind 127.0.0.1:{port}\n balance roundrobin\n"
                          " timeout connect 10s\n timeout client 1h\n timeout server 1h\n"
                          + "".join(f" server n{node.port} {node.host}:{node.port}\n" for node in nodes))
        proxy = Process([needs("/usr/sbin/haproxy"), "-db", "-f", config], cluster.folder / "haproxy.log",
                        clean_environment(), cluster.folder).popen
        stack.callback(proxy.wait)
        stack.callback(proxy.kill)
        eventually(lambda: Raw("127.0.0.1", port).ask("PING") == b"+PONG\r\n", 10, "HAProxy answers")
        yield SimpleNamespace(host="127.0.0.1", port=port, nodes=nodes)


@pytest.mark.parametrize("name", LIBRARIES)
def test_concurrent_instances_behind_a_balancer_admit_what_they_do_on_redis(call, balancer, redis_port, name):
    def admitted(server):
        def instance(number):
            call(name, server, "hit", f"warm-up-{number}", instance=number)
            together.wait(60)
            hits = 0
            for _ in range(LIMIT):
                with one_at_a_time if name in NOT_ATOMIC else contextlib.nullcontext():
                    hits += call(name, server, "hit", "shared", instance=number)
            return hits
        together, one_at_a_time = threading.Barrier(3), threading.Lock()
        with ThreadPoolExecutor(3) as pool:
            return sum(pool.map(instance, range(3)))

    before = [node.metric("quipu_resp_commands_total") for node in balancer.nodes]
    assert admitted(balancer) == LIMIT == admitted(SimpleNamespace(host="127.0.0.1", port=redis_port))
    assert sum(node.metric("quipu_resp_commands_total") > was for node, was in zip(balancer.nodes, before)) > 1


def test_a_library_that_needs_lists_is_reported(call, cluster):
    node = cluster.new().start()
    with pytest.raises(RuntimeError, match="Unknown Redis command"):
        call("limits-moving-window", node, "hit", "a")
    assert node.metric("quipu_unsupported_commands_total") == 1
    eventually(lambda: node.log_lines("unsupported command.*lindex"))
