# SPDX-License-Identifier: Apache-2.0
"""A client's node is killed, and the client goes on at another: the programs of docs/clients, as they stand there, and
Redis's own. All send increments in pipelines.

Whatever was answered counts, once; what was not answered may."""
import functools
import importlib.util
import json
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from cluster import ROOT, wait_counts, wait_mesh
from npm_clients import start_node_js
from power import PoweredNode
from programs import compile_go_redis, compile_hiredis, needs
from releases import release
from test_ids import incr
from support.joining import half_filled, valve  # noqa: F401 (a fixture)
from test_startup import recovering
from test_users import hash_of
from waiting import eventually

ROW = 10


def check(nodes, answered: int, unanswered: int) -> None:
    """Each node shows its own at once, so when all are equal none has anything to tell."""
    def equal():
        counts = {node.count("recipe") for node in nodes}
        return counts.pop() if len(counts) == 1 else 0
    counted = eventually(equal, 10, "all nodes have all")
    assert answered <= counted <= answered + unanswered


def in_the_middle(nodes) -> None:
    """Kills the first node while the client counts, waits until it counts elsewhere, and starts that node again."""
    eventually(lambda: nodes[0].count("recipe") > 200, 10, "the client counts")
    nodes[0].kill()
    before = nodes[1].count("recipe")
    eventually(lambda: nodes[1].count("recipe") > before + 200, 10, "the client counts at the next node")
    nodes[0].start()
    wait_mesh(nodes)


def redis_py():
    spec = importlib.util.spec_from_file_location("redis_py", ROOT / "docs" / "clients" / "redis_py.py")
    recipe = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(recipe)
    return recipe


def connect_redis_py(addresses, **options):
    return redis_py().connect(addresses, **options)


def test_redis_py(cluster):
    nodes = cluster.start(3)
    client = connect_redis_py([(node.host, node.port) for node in nodes])
    ends, answered, unanswered = threading.Event(), [], []

    def count():
        while not ends.is_set():
            row = client.pipeline(transaction=False)
            for _ in range(ROW):
                row.incr("recipe")
            try:
                answered.extend(row.execute())
            except redis.ConnectionError as error:
                unanswered.extend([error] * ROW)
    counter = threading.Thread(target=count)
    counter.start()
    try:
        in_the_middle(nodes)
    finally:
        ends.set()
        counter.join(20)
    check(nodes, len(answered), len(unanswered))


go_program = functools.cache(compile_go_redis)  # slow, so the tests share one build


def start_counting(cluster, client: str, names: list[str]) -> subprocess.Popen:
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "cwd": cluster.folder}
    if client == "hiredis":
        return subprocess.Popen([compile_hiredis(cluster.folder, "count_hiredis"), *names], text=True, **pipes)
    if client == "go_redis":
        return subprocess.Popen([go_program(cluster.folder.parent), *names], text=True, **pipes)
    return start_node_js("count.js", client, *names, **pipes)


@pytest.mark.parametrize("client", ["ioredis", "node_redis", "go_redis", "hiredis"])
def test_programs(cluster, client):
    nodes = cluster.start(3)
    process = start_counting(cluster, client, [node.id.replace("localhost", "127.0.0.1") for node in nodes])
    try:
        assert process.stdout.readline() == "ready\n"
        in_the_middle(nodes)
        said, _ = process.communicate(timeout=20)
    finally:
        process.kill()
        process.wait()
    counted = json.loads(said)
    check(nodes, counted["answered"], counted["unanswered"])


@pytest.fixture
def old(cluster):
    """A 0.2.0 node, which refuses ids."""
    node = cluster.new()
    node.program = release("0.2.0")
    return node.start()


def count_with_ids(cluster, client, nodes, meanwhile):
    process = start_counting(cluster, client, [f"127.0.0.1:{node.port}" for node in nodes])
    try:
        assert process.stdout.readline() == "ready\n"
        meanwhile()
        counted = json.loads(process.communicate(timeout=20)[0])
    finally:
        process.kill()
        process.wait()
    assert counted["unanswered"] == 0
    return counted["answered"]


@pytest.mark.parametrize("client", ["ioredis", "node_redis", "go_redis"])
def test_ids_in_programs(cluster, old, client, monkeypatch):
    monkeypatch.setenv("RECIPE_IDS", "1")
    wait_counts([old], count_with_ids(cluster, client, [old], lambda: None), counter="recipe")
    nodes = cluster.start(2)
    for node in nodes:
        node.wait_ready()
    wait_counts(nodes, count_with_ids(cluster, client, nodes, lambda: in_the_middle(nodes)), 20, "recipe")


@pytest.mark.parametrize("client", ["ioredis", "node_redis"])
def test_ids_in_node_js_with_a_frozen_node(cluster, client, monkeypatch):
    monkeypatch.setenv("RECIPE_IDS", "1")
    monkeypatch.setenv("RECIPE_TIMEOUT_MS", "700")
    nodes = cluster.start(2)
    for node in nodes:
        node.wait_ready()

    def freeze():
        nodes[0].freeze()
        before = nodes[1].metric("quipu_resp_commands_total")
        eventually(lambda: nodes[1].metric("quipu_resp_commands_total") > before + 50, 20, "the client fails over")
        nodes[0].thaw()
    wait_counts(nodes, count_with_ids(cluster, client, nodes, freeze), 20, "recipe")


@pytest.mark.parametrize("client", ["redis_py", "ioredis", "node_redis", "go_redis"])
def test_ids_go_to_the_next_node_if_a_disk_is_stuck(cluster, client, monkeypatch):
    monkeypatch.setenv("RECIPE_IDS", "1")
    monkeypatch.setenv("RECIPE_TIMEOUT_MS", "700")
    powered = PoweredNode(cluster)
    nodes = [powered.node.start(), cluster.new(peers=[powered.node]).start()]
    wait_mesh(nodes)
    for node in nodes:
        node.wait_ready()

    def hang():
        with powered.stuck("stuck-sync"):
            before = nodes[1].metric("quipu_resp_commands_total")
            eventually(lambda: nodes[1].metric("quipu_resp_commands_total") > before + 50, 20, "the client fails over")

    if client == "redis_py":
        connection = connect_redis_py([(node.host, node.port) for node in nodes], socket_timeout=0.7)
        redis_py().increment(connection, "recipe")
        with powered.stuck("stuck-sync"):
            redis_py().increment(connection, "recipe")
        total = 2
    else:
        total = count_with_ids(cluster, client, nodes, hang)
    wait_counts(nodes, total, 20, "recipe")


def test_ids_in_redis_py(cluster, old):
    redis_py().increment(old.redis(), "recipe", 2)
    assert old.count("recipe") == 2
    nodes = cluster.start(2)
    for node in nodes:
        node.wait_ready()
    client = connect_redis_py([(node.host, node.port) for node in nodes], socket_timeout=0.5)
    redis_py().increment(client, "recipe")
    nodes[0].freeze()
    redis_py().increment(client, "recipe", 10)
    nodes[0].thaw()
    wait_counts(nodes, 11, 20, "recipe")


@pytest.mark.parametrize("client", ["redis_py", "ioredis", "node_redis", "go_redis"])
def test_ids_are_retried_while_a_node_leaves(cluster, client, monkeypatch):
    monkeypatch.setenv("RECIPE_IDS", "1")
    nodes = leaving, staying = cluster.start(2, "--peer-timeout-ms", 30000)
    for node in nodes:
        node.wait_ready()

    def leave(start_client=lambda: None):
        staying.freeze()  # prolongs the handover, during which writes are refused
        leaving.redis().incr("unreplicated")
        left = pool.submit(leaving.new_http().post, "/v1/cluster/leave")
        eventually(lambda: leaving.http.get("/readyz").status == 503)
        started = start_client()
        eventually(lambda: leaving.redis().info("commandstats").get("cmdstat_increx", {}).get("failed_calls"))
        staying.thaw()
        assert left.result().status == 204 and leaving.wait_end() == 0
        return started

    with ThreadPoolExecutor() as pool:
        if client == "redis_py":
            connection = connect_redis_py([(node.host, node.port) for node in nodes])
            total = leave(lambda: pool.submit(redis_py().increment, connection, "recipe")).result()
        else:
            total = count_with_ids(cluster, client, nodes, leave)
    wait_counts([staying], total, 20, "recipe")


def test_ids_in_the_cli(cluster, old):
    assert incr([old, old], "--id", "x")[0] == 1
    assert incr([old, old]) == (0, "1\n", "")
    node = cluster.new().start()
    node.wait_ready()
    assert incr([node]) == (0, "1\n", "") and node.metric("quipu_ids") == 0
    assert incr([node, old]) == (0, "2\n", "") and node.metric("quipu_ids") == 1
    assert incr([old, node], "--id", "x")[:2] == (0, "3\n")


@pytest.fixture
def failover(cluster, valve, monkeypatch):  # noqa: F811
    """A node in recovery, one in initial sync and a healthy one. The user is restricted to a prefix."""
    login, users = ("app", "open sesame"), cluster.folder / "users"
    users.write_text(f"app writer recipe {hash_of(login[1])}\n")
    monkeypatch.setenv("RECIPE_USER", login[0])
    monkeypatch.setenv("RECIPE_PASSWORD", login[1])
    syncing, healthy = half_filled(cluster, valve), cluster.new()
    syncing.kill()
    for node in (syncing, healthy):
        node.login = login
        node.http = node.new_http()
        node.start("--users-file", users)
    eventually(lambda: syncing.http.get("/v1/cluster").json["initial_sync"]["state"] == "loading", 10)
    with recovering(cluster.new("--users-file", users)) as node:
        yield [node, syncing, healthy]


def test_redis_py_skips_loading_nodes(failover):
    node = failover[-1]
    client = connect_redis_py([(n.host, n.port) for n in failover], username=node.login[0], password=node.login[1])
    assert client.incr("recipe") == node.count("recipe") == 1


@pytest.mark.parametrize("client", ["ioredis", "node_redis", "go_redis"])
def test_programs_skip_loading_nodes(cluster, failover, client):
    node = failover[-1]
    process = start_counting(cluster, client, [f"{n.host}:{n.port}" for n in failover])
    try:
        eventually(lambda: node.count("recipe") > 0, 20, "the client reaches the healthy node")
        counted = json.loads(process.communicate(timeout=20)[0].splitlines()[-1])
    finally:
        process.kill()
        process.wait()
    assert counted["answered"] == node.count("recipe")
    assert counted["unanswered"] == 0 or client == "ioredis", "only ioredis rejects queued commands when it fails over"


@pytest.mark.parametrize("words", [["redis-cli", "--pipe"],
                                   ["redis-benchmark", "-q", "-n", "5000", "-P", "10", "-c", "5", "INCR", "recipe"]],
                         ids=lambda words: words[0])
def test_tools(cluster, words):
    """They know one node at a time: the next call goes to another."""
    nodes = cluster.start(3)
    for node in nodes[:2]:
        place = ["-h", node.host, "-p", str(node.port)]
        run = subprocess.run([needs(words[0]), *place, *words[1:]], input="INCR recipe\r\n" * 5000, capture_output=True,
                             text=True, timeout=60, check=True)
        assert "rror" not in run.stdout.replace("errors: 0", "") + run.stderr, run
        wait_counts([nodes[2]], 5000 * (1 + nodes.index(node)), counter="recipe")
        node.kill()
    for node in nodes[:2]:
        node.start()
    wait_counts(nodes, 10000, counter="recipe")
