# SPDX-License-Identifier: Apache-2.0
"""The compatibility policy of docs/VERSIONS.md: a cluster of the previous release upgrades node by node.

test_formats.py opens the data of all releases, and test_old_releases.py runs the older ones."""
import subprocess
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from books import count_each
from cluster import QUIPU, Cluster, Node, wait_counts, wait_digests, wait_mesh
from power import read_directory
from releases import previous_release
from support.counting import Counting
from support.levels import STRICT, TOLERANT, wait_strict
from support.meter_events import pass_window, send, total
from support.voters import FLAGS, check_budget, check_serving, forget, fund, wait_probes, wait_state, wait_voters
from waiting import SLOW, eventually

DAY_MS = 86_400_000


@pytest.fixture
def earlier() -> Path:
    """The program of the previous release."""
    return previous_release()


def run_on(programs: list[Path], nodes: list[Node]) -> None:
    """Starts the nodes, all of which are down, each with its program."""
    for program, node in zip(programs, nodes):
        node.program = program
        node.start(wait=False)
    for node in nodes:
        node.wait_live()
    wait_mesh(nodes)


def start_earlier(cluster: Cluster, earlier: Path, count: int, *flags: object, **options) -> list[Node]:
    nodes = [cluster.new(*Cluster.QUICK, *flags, **options) for _ in range(count)]
    for node in nodes:
        node.flags[node.flags.index("--peers") + 1] = ",".join(peer.id for peer in nodes if peer is not node)
    run_on([earlier] * count, nodes)
    wait_one_primary(nodes)
    return nodes


def upgrade(node: Node) -> None:
    node.stop()
    node.program = QUIPU
    node.start().wait_ready()


def assert_earlier_refuses(node: Node, earlier: Path) -> None:
    """Its directory is of a newer format: one line, nothing changed."""
    node.kill()
    before = read_directory(node.data)
    node.program = earlier
    node.start(wait=False)
    assert node.wait_end(10) == 1 and "newer" in node.log_lines()[-1].text, node.log_tail(3)
    assert read_directory(node.data) == before
    node.program = QUIPU
    node.start()


def wait_one_primary(nodes: list[Node]) -> None:
    def agree() -> bool:
        assert [node.http.get("/readyz/synced").status for node in nodes] == [200] * len(nodes)
        named = [[name for name, member in node.members().items() if member.get("primary")] for node in nodes]
        return len(named[0]) == 1 and named == [named[0]] * len(nodes)
    eventually(agree, 8, "all nodes are synced and name one primary")


def command(node: Node, *words: object) -> subprocess.CompletedProcess:
    return subprocess.run([node.program, *words, "--node", node.id], capture_output=True, text=True, check=False)


def consistency_of_a_fresh_read(node: Node) -> str:
    return node.http.get("/v1/counters/default?consistency=fresh").headers["Quipu-Consistency"]


class Traffic:
    """A load balancer in front of clients that write every type, with a TTL. A failed request fails the test."""

    SHORT_TTL_S = int(5 * SLOW)

    def __init__(self, nodes: list[Node]):
        self.clients = {node.id: node.redis() for node in nodes}
        self.replies: list[int] = []  # of the counter, in order
        self.today = int(time.time()) // 86400 * DAY_MS
        self.lock, self.over = threading.Lock(), threading.Event()

    def request(self, client) -> None:
        number = len(self.replies)
        user = f"user:{number % 7}"
        with client.pipeline(transaction=False) as batch:
            batch.incr("counter").incrbyfloat("decimal", 0.25).set("string", f"text {number}")
            batch.hincrby("hash", user).zincrby("zset", 2, user).sadd("set", number).pfadd("hyperloglog", user)
            for key in ("counter", "decimal", "string", "hash", "zset", "set", "hyperloglog"):
                batch.expire(key, self.SHORT_TTL_S)
            batch.incr(user).execute_command("EXPIRE", user, 600, "NX")
            batch.execute_command("QUIPU.RECORD", "meter", 3, "ID", number)
            batch.execute_command("INCREX", "billed", "ID", number)
            self.replies.append(batch.execute()[0])

    def run(self) -> None:
        while not self.over.wait(0.01):
            with self.lock:
                for client in self.clients.values():
                    self.request(client)

    def remove(self, node: Node) -> None:
        with self.lock:
            self.clients.pop(node.id).close()

    def add(self, node: Node) -> None:
        with self.lock:
            self.clients[node.id] = node.redis()

    def is_shown_by(self, node: Node) -> bool:
        client, count = node.redis(decode_responses=True), len(self.replies)
        users = Counter(f"user:{number % 7}" for number in range(count))
        assert client.mget("counter", "billed", "string") == [str(count), str(count), f"text {count - 1}"]
        assert float(client.get("decimal")) == count / 4
        assert {user: int(client.get(user)) for user in users} == users
        assert {user: int(value) for user, value in client.hgetall("hash").items()} == users
        assert dict(client.zrange("zset", 0, -1, withscores=True)) == users + users
        assert client.smembers("set") == {str(number) for number in range(count)}
        assert client.pfcount("hyperloglog") == len(users)
        usage = client.execute_command("QUIPU.USAGE", "meter", self.today, self.today + 2 * DAY_MS, "STEP", "day")
        assert usage[usage.index("total") + 1] == 3 * count
        return True


@pytest.mark.parametrize("data, level", [(None, "local"), ("none", "local"), (None, "exact"), (None, "strict")])
def test_rolling_upgrade_under_ttl_traffic_loses_nothing(cluster, earlier, data, level):
    nodes = start_earlier(cluster, earlier, 3, "--consistency", level, "--barrier-timeout-ms", 5000, data=data)
    traffic = Traffic(nodes)
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(traffic.run)

        def serve(requests: int, until: float = 0) -> None:
            goal = len(traffic.replies) + requests
            eventually(lambda: running.done() or (len(traffic.replies) >= goal and time.time() > until), 30)

        try:
            serve(30)
            last_old_expiry = 0.0
            for node in nodes:
                traffic.remove(node)
                last_old_expiry = time.time() + traffic.SHORT_TTL_S
                upgrade(node)
                wait_one_primary(nodes)
                traffic.add(node)
                serve(30)
            serve(1, until=last_old_expiry)
        finally:
            traffic.over.set()
        running.result()
    eventually(lambda: all(traffic.is_shown_by(node) for node in nodes), 10)
    assert level == "local" or traffic.replies == list(range(1, len(traffic.replies) + 1))
    wait_digests(nodes)
    assert all(0 < node.redis().ttl("user:0") <= 600 for node in nodes)
    assert not any(node.log_lines("broken(?! pipe)|divergent|rolled back") for node in nodes)


def test_concurrent_exact_clients_of_a_mixed_cluster_get_each_value_once(cluster, earlier):
    def count(node: Node) -> list[int]:
        client = node.redis()
        return [client.incr("counter") for _ in range(50)]

    nodes = start_earlier(cluster, earlier, 3, "--consistency", "exact", "--barrier-timeout-ms", 5000)
    for node in nodes[:2]:
        upgrade(node)
        wait_one_primary(nodes)
    with ThreadPoolExecutor(9) as pool:
        assert sorted(sum(pool.map(count, nodes * 3), [])) == list(range(1, 451))


def restart_under_load(node: Node, program: Path, nodes: list[Node]) -> None:
    """The clients of the other nodes get no error, and no client gets a value twice."""
    with Counting([other for other in nodes if other is not node]) as counting:
        node.stop()
        counting.progress()
        node.program = program
        node.start().wait_ready()
        wait_probes([node])
    with Counting(nodes):
        pass


@pytest.mark.parametrize("data", [None, "none"], ids=["disks", "diskless"])
def test_strict_serves_without_errors_during_an_upgrade(cluster, earlier, data):
    nodes = wait_voters(start_earlier(cluster, earlier, 3, *STRICT, *TOLERANT, data=data))
    fund(nodes[0])
    for node in nodes:
        restart_under_load(node, QUIPU, nodes)
    wait_voters(nodes)
    with Counting(nodes[1:]):
        nodes[0].kill()
    check_budget(nodes[1:])


def test_a_region_can_be_downgraded_after_a_complete_upgrade(cluster, earlier):
    nodes = wait_voters(start_earlier(cluster, earlier, 3, *STRICT, *TOLERANT))
    fund(nodes[0])
    for program in QUIPU, earlier:
        for node in nodes:
            restart_under_load(node, program, nodes)
    check_budget(wait_voters(nodes))
    assert not any(node.log_lines("broken(?! pipe)|corrupt") for node in nodes)


@pytest.mark.parametrize("count", [3, 5])
def test_a_region_upgrades_while_a_member_is_down(cluster, earlier, count):
    """Of three nodes, the two that run are both needed, so each restart interrupts `strict` as it always did."""
    *running, down = wait_voters(start_earlier(cluster, earlier, count, *STRICT, *TOLERANT))
    fund(down)
    down.kill()
    for node in running:
        if count > 3:
            restart_under_load(node, QUIPU, running)
        else:
            upgrade(node)
            wait_probes([node])
            with Counting(wait_strict(running)):
                pass
    with Counting(running):
        forget(running[0], down)
        wait_voters(running)
    check_budget(running)


@pytest.mark.parametrize("upgraded_count", [1, 2])
def test_a_node_joins_a_partly_upgraded_region_without_errors(cluster, earlier, upgraded_count):
    nodes = wait_strict(start_earlier(cluster, earlier, 3, *STRICT, *TOLERANT))
    for node in nodes[:upgraded_count]:
        restart_under_load(node, QUIPU, nodes)
    with Counting(nodes):
        check_serving([cluster.new(*FLAGS, peers=nodes).start()])


def test_a_region_upgrades_by_replacing_its_nodes(cluster, earlier):
    nodes = wait_strict(start_earlier(cluster, earlier, 3, *STRICT, *TOLERANT))
    fund(nodes[0])
    for _ in range(3):
        old, *staying = nodes
        with Counting(nodes):
            new, = wait_probes([cluster.new(*FLAGS, peers=nodes).start()])
        nodes = [*staying, new]
        with Counting(nodes):
            assert command(old, "leave").returncode == 0 and old.wait_end() == 0
            wait_state(nodes, [old], "left")
    check_budget(wait_voters(nodes))


def test_a_strict_region_that_was_killed_continues_after_an_upgrade(cluster, earlier):
    """Unlike the recorded directories of test_formats.py, these are opened without a change of the boot ID."""
    nodes = wait_strict(start_earlier(cluster, earlier, 3, *STRICT, *TOLERANT))
    assert [node.redis().incr("counter") for node in nodes] == [1, 2, 3]
    for node in nodes:
        node.kill()
    run_on([QUIPU] * 3, nodes)
    assert [node.redis().incr("counter") for node in wait_strict(nodes)] == [4, 5, 6]


def test_a_mixed_cluster_corrects_duplicates_and_collects_garbage(cluster, earlier):
    nodes = new, old = start_earlier(cluster, earlier, 2)
    old.stop()
    upgrade(new)
    assert new.redis().execute_command("INCREX", "default", "ID", "x") == [1, 1, 0]
    new.stop()
    assert old.start().redis().execute_command("INCREX", "default", "ID", "x") == [1, 1, 0]
    new.start()
    wait_one_primary(nodes)
    for node in nodes:
        count_each(node, [f"many-{number}" for number in range(500)])
        eventually(lambda: consistency_of_a_fresh_read(node) == "fresh")
    wait_digests(nodes)
    old.redis().delete(*old.redis().keys("many-*"))
    wait_counts(nodes, 1, 15)
    eventually(lambda: new.redis().dbsize() == 1 and [node.metric("quipu_tombstones") for node in nodes] == [0, 0], 60)
    assert command(new, "leave").returncode == 0 and new.wait_end() == 0
    assert not any(node.log_lines("broken(?! pipe)") for node in nodes)


def test_new_node_completes_its_initial_sync_from_a_busy_earlier_version(cluster, earlier):
    old = cluster.new()
    run_on([earlier], [old])
    count_each(old, [f"many-{number}" for number in range(20000)])
    old.increment()
    new = cluster.new(peers=[old]).start()
    eventually(lambda: old.increment() and new.http.get("/readyz").status == 200, 20)
    assert new.count("many-19999") == 1


def test_a_forgotten_node_resyncs_with_the_previous_release(cluster, earlier):
    stays = cluster.new(*Cluster.QUICK)
    absent = cluster.new(*Cluster.QUICK, peers=[stays])
    nodes = [stays, absent]
    run_on([earlier, earlier], nodes)
    names = [f"many-{number}" for number in range(5000)]
    count_each(stays, ["live", *names])
    wait_digests(nodes)
    absent.kill()
    forget = [QUIPU, "forget", absent.id, "--node", stays.id]
    eventually(lambda: subprocess.run(forget, capture_output=True, check=False).returncode == 0, 20)
    memory = stays.metric("quipu_counters_memory_bytes")
    stays.redis().delete(*names)
    eventually(lambda: stays.metric("quipu_counters_memory_bytes") < memory / 2, 60, "the tombstones are collected")
    absent.program = QUIPU
    absent.start()
    eventually(lambda: absent.redis().dbsize() == 1, 30, "the deleted counters are removed")
    assert [node.count("live") for node in nodes] == [1, 1] and stays.redis().dbsize() == 1


def test_scripts_do_not_disturb_an_earlier_version(cluster, earlier):
    old = cluster.new()
    first = cluster.new(peers=[old])
    second = cluster.new(peers=[old, first])
    run_on([earlier, QUIPU, QUIPU], [old, first, second])
    second.wait_ready()
    sha = first.redis().script_load("return redis.call('incr', 'default')")
    assert second.redis().evalsha(sha, 0) == 1
    first.redis().script_flush()
    first.increment()
    wait_counts([old, first, second], 2)
    assert not old.log_lines("no frame|malformed frame")


def test_names_hashes_and_databases_arrive_from_the_previous_release(cluster, earlier):
    old = cluster.new(*Cluster.QUICK)
    new = cluster.new(*Cluster.QUICK, peers=[old])
    run_on([earlier, QUIPU], [old, new])
    # In database 0, these look like the stored names of a counter in database 1 and of a field.
    names = [b"\x81a\xf5", b"\x90\x01hf\xf5", b"\xf5", b"\xf5" * 127, b"\xf5" * 128, b"\xf5" * 1024]
    for node in (old, new):
        node.wait_ready()
        for name in names:
            node.redis().incr(name)
    assert old.redis().hincrby("h", "f") == old.redis(db=1).incr("a") == 1
    eventually(lambda: new.redis().mget(names) == [b"2"] * len(names) and new.redis(db=1).get("a") == b"1")
    assert new.redis().hgetall("h") == {b"f": b"1"}
    assert sorted(new.redis().keys()) == sorted([*names, b"h"])


def test_ids_of_meters_are_remembered_across_releases(cluster, earlier):
    nodes = new, old = start_earlier(cluster, earlier, 2, "--id-window-ms", 1000)
    assert send(old, range(1000)) == 1000
    upgrade(new)
    wait_one_primary(nodes)
    assert send(new, range(1000, 2000)) == 1000
    pass_window(nodes)
    assert [send(node, range(2000)) for node in nodes] == [0, 0]
    assert [total(node) for node in nodes] == [2000] * 2
