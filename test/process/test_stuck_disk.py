# SPDX-License-Identifier: Apache-2.0
"""A node whose disk is stuck steps aside: behind the packaged proxies, and for Sentinel and cluster clients."""
import contextlib
import fcntl
import itertools
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from redis.sentinel import Sentinel

from cluster import PRELOAD, Http, NoAnswer, wait_counts, wait_mesh
from power import PoweredNode
from raw_resp import Raw
from releases import previous_release
from sharding import new_shards, run_shards, wait_routes
from support import limit_proxies
from support.cli import run_at
from support.levels import EXACT, ask, wait_exact, wait_strict
from support.limit_proxies import LIMIT, also_traefik
from support.meters import HOUR, NOW, usage
from support.primary import agreed_primary
from support.proxies import Haproxy
from support.voters import wait_voters
from waiting import SLOW, always, eventually, pass_time

bare_site, site = limit_proxies.bare_site, limit_proxies.site
MOVED_S = 6 * SLOW
PROBES = "/readyz", "/readyz/synced", "/readyz/primary", "/readyz/strict"
FAILURES = OSError, NoAnswer, redis.ConnectionError, redis.TimeoutError
serials = itertools.count()


class Disks:
    """Nodes whose disks can hang. `nodes` begins with the primary."""

    def __init__(self, cluster, count, *flags):
        self.powered = {}
        for _ in range(count):
            powered = PoweredNode(cluster, *flags, peers=list(self.powered))
            self.powered[powered.node] = powered
        nodes = [node.start() for node in self.powered]
        wait_mesh(nodes)
        primary = agreed_primary(wait_exact(nodes))
        self.nodes = sorted(nodes, key=lambda node: node is not primary)

    @contextlib.contextmanager
    def stuck(self, *nodes, fault="stuck-sync"):
        with contextlib.ExitStack() as stack:
            for node in nodes:
                stack.enter_context(self.powered[node].stuck(fault))
            yield


def is_ready(node):
    return node.new_http().get("/readyz").status == 200


def begin_write(stack, node, *words):
    """Does not wait for the reply."""
    connection = stack.enter_context(node.connect())
    connection.sendall(" ".join(words or ("INCR", "first")).encode() + b"\r\n")
    return connection


def assert_served_in_time(*requests):
    """Each client repeats its request, which returns whether it succeeded. None may fail once the time is up."""
    deadline = time.monotonic() + MOVED_S

    def repeat(request):
        while time.monotonic() < deadline:
            with contextlib.suppress(*FAILURES):
                request()
            pass_time(0.05)
        assert all(request() for _ in range(20)), request.__name__
    with ThreadPoolExecutor(len(requests)) as pool:
        list(pool.map(repeat, requests))


def post(proxy, path, body=None):
    """The client waits for longer than the test does, so the proxy has to end a request that hangs."""
    with contextlib.closing(Http("127.0.0.1", proxy.http, 5 * MOVED_S, contract=None)) as http:
        began = time.monotonic()
        try:
            return http.post(path, body).status
        finally:
            assert time.monotonic() - began < MOVED_S, path


@pytest.mark.parametrize("fault", ["stuck-sync", "stuck"])
def test_behind_haproxy_the_others_serve_everyone(cluster, stack, fault):
    disks = Disks(cluster, 3, *EXACT)
    primary, *others = nodes = wait_voters(wait_strict(disks.nodes))
    assert primary.http("PUT", "/v1/budgets/b", {"allowance": 10000, "period": "month"}).status == 200
    proxy = Haproxy(stack, cluster.folder, nodes)
    proxy.wait_checked()
    client, events, charges = redis.Redis("127.0.0.1", proxy.resp, socket_timeout=MOVED_S), [], []
    assert client.incr("n") == 1

    def resend(path, body, acknowledged):
        """The next call repeats a request that has failed."""
        status = post(proxy, path, body | {"id": f"{path[4]}-{len(acknowledged)}"})
        acknowledged += [status] * (status == 200)
        return status == 200

    def increment():
        return client.incr("n")

    def record():
        return resend(f"/v1/meters/m{len(events) % 16}/record", {"amount": 1, "at": NOW}, events)

    def charge():
        return resend("/v1/budgets/b/charge", {"amount": 1}, charges)

    def check_limit():
        return post(proxy, "/v1/limits/k?limit=10000&window=1h") == 200

    with disks.stuck(primary, fault=fault):
        assert_served_in_time(increment, record, charge, check_limit)
        assert not is_ready(primary)
    assert agreed_primary(nodes) in others, "the node returns, but the clients stay where they are"
    for node in nodes:
        eventually(lambda: sum(usage(node, f"m{i}", NOW - NOW % HOUR, NOW - NOW % HOUR + HOUR)["total"]
                               for i in range(16)) == len(events), 30, "each resent event counts once")
        assert float(node.http.get("/v1/budgets/b").json["spent"]) == len(charges)


def test_behind_haproxy_limits_that_skip_the_sync_go_on(cluster, stack):
    disks = Disks(cluster, 3)
    proxy = Haproxy(stack, cluster.folder, disks.nodes)
    proxy.wait_checked()

    def check_limit():
        return post(proxy, "/v1/limits/k?limit=10000&window=1h&sync=false") == 200

    assert check_limit()
    with disks.stuck(disks.nodes[0]):
        assert_served_in_time(check_limit, check_limit)
        assert [post(proxy, "/v1/limits/new?limit=2&window=1h&sync=false") for _ in range(3)] == [200, 200, 429]


@also_traefik
def test_behind_a_limiting_proxy_every_visitor_is_served(site):
    proxy = site.proxy((LIMIT, "limit=100&window=1h"))

    def visit():
        return proxy.visit(f"visitor-{next(serials)}").start == 200

    assert all(visit() for _ in range(6))
    with site.stuck("stuck-sync"):
        assert_served_in_time(visit)
        assert proxy.statuses(110) == {200: 100, 429: 10}


def test_a_sentinel_client_without_a_timeout_moves(cluster):
    disks = Disks(cluster, 3, "--sentinel", "mymaster")
    sentinel = Sentinel([(node.host, node.port) for node in disks.nodes], socket_timeout=5 * MOVED_S)
    client = sentinel.master_for("mymaster")
    assert client.incr("n") == 1
    with disks.stuck(disks.nodes[0]):
        assert_served_in_time(lambda: client.incr("n"))
        assert sentinel.discover_master("mymaster")[1] != disks.nodes[0].port


def test_cluster_clients_are_redirected(cluster, stack):
    disks = Disks(cluster, 3, "--cluster-mode")
    stuck, other, _ = disks.nodes
    key = next(key for key in map(str, itertools.count()) if ask(stuck, "INCR", key).startswith(b":"))
    with disks.stuck(stuck):
        hung = begin_write(stack, stuck, "INCR", key)
        hung.settimeout(MOVED_S)
        assert hung.recv(100) == b"", "the node closes a connection that waits for its disk"
        assert ask(stuck, "INCR", key).startswith(b"-MOVED ")
        for node in disks.nodes:
            eventually(lambda: b":%d\r\n" % stuck.port not in ask(node, "CLUSTER", "SLOTS"))
        assert redis.RedisCluster(other.host, other.port).incr(key) >= 2


def test_an_idle_node_reports_its_disk_and_returns_by_itself(cluster, stack):
    """Its only write is a peer's, and it gets none after that. A client that stays with it gets its reply later."""
    disks = Disks(cluster, 3)
    primary, _, stuck = disks.nodes
    with disks.stuck(stuck):
        primary.increment()
        eventually(lambda: not is_ready(stuck), MOVED_S)
        for probe in PROBES:
            answer = stuck.http.get(probe)
            assert answer.status == 503 and b"the disk is stuck" in answer.body
        assert (stuck.metric("quipu_disk_stuck"), stuck.metric("quipu_ready")) == (1, 0)
        assert stuck.log_lines("the disk is stuck: a write has not been synced for")
        eventually(lambda: primary.members()[stuck.id].get("disk") == "stuck")
        status = run_at(primary, "status", "--check")
        assert status.returncode != 0 and f"the disk of {stuck.id} is stuck" in status.stderr
        staying = begin_write(stack, stuck)
        always(lambda: not is_ready(stuck), 2)
    assert staying.recv(100) == b":1\r\n"
    assert agreed_primary(disks.nodes) is primary
    assert stuck.metric("quipu_disk_stuck") == 0 and stuck.log_lines("the disk is no longer stuck")


def test_the_last_node_with_a_working_disk_serves(cluster, stack):
    disks = Disks(cluster, 3, *EXACT)
    *stuck, last = disks.nodes
    proxy = Haproxy(stack, cluster.folder, disks.nodes)
    proxy.wait_checked()
    client = redis.Redis("127.0.0.1", proxy.resp, socket_timeout=MOVED_S)
    with disks.stuck(*stuck):
        assert_served_in_time(lambda: client.incr("n"), lambda: post(proxy, "/v1/limits/k?limit=999&window=1h") == 200)
        assert [is_ready(node) for node in disks.nodes] == [False, False, True]


@pytest.mark.parametrize("count", [1, 3])
def test_nodes_stay_ready_if_no_disk_is_better(cluster, stack, count):
    """Only the primary has a client, so the others have to test their disks."""
    disks = Disks(cluster, count)
    with disks.stuck(*disks.nodes):
        waiting = begin_write(stack, disks.nodes[0])
        always(lambda: all(map(is_ready, disks.nodes)), 7)
        assert {member.get("disk") for member in disks.nodes[0].members().values()} == {"slow"}
        assert disks.nodes[0].http.get("/readyz/primary").status == 200
    assert waiting.recv(100) == b":1\r\n"


def test_a_write_whose_client_has_given_up_is_not_applied_later(cluster, stack):
    """It has waited for the region lock, which the node does not take while its disk hangs."""
    disks = Disks(cluster, 3, *EXACT)
    stuck, other, _ = disks.nodes
    with disks.stuck(stuck, fault="stuck"):
        begin_write(stack, stuck)
        pass_time(0.5)
        with stuck.connect() as impatient:
            impatient.sendall(b"INCR default\r\n")
            pass_time(0.5)
        with contextlib.closing(Raw(other.host, other.port)) as retry:
            assert retry.ask("INCR", "default") == b":1\r\n"
    eventually(lambda: stuck.metric("quipu_requests_discarded_total") == 1)
    wait_counts(disks.nodes, 1)


def test_another_shard_redirects_to_the_new_primary(cluster, stack):
    shards = new_shards(cluster, 2, 2)
    faults = cluster.folder / "faults"
    faults.mkdir()
    stuck, successor = shards[0].nodes
    stuck.data.mkdir(mode=0o700)
    stuck.environment |= {"LD_PRELOAD": str(PRELOAD), "ASAN_OPTIONS": "verify_asan_link_order=0",
                          "QUIPU_POWER_DIR": str(stuck.data), "QUIPU_POWER_FAULTS": str(faults)}
    run_shards(shards)
    if shards[0].primary() is successor:
        successor.stop()
        successor.start()
        wait_routes(shards)
    assert shards[0].primary() is stuck
    key = shards[0].key()
    with open(faults / "stuck-sync", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        hung = begin_write(stack, stuck, "INCR", key)
        hung.settimeout(MOVED_S)
        assert hung.recv(100) == b""
        for node in stuck, *shards[1].nodes:
            eventually(lambda: ask(node, "INCR", key).endswith(f" {successor.id}\r\n".encode()))
        assert ask(successor, "INCR", key) == b":1\r\n"


def test_peers_of_the_previous_release_take_over(cluster, stack):
    powered = PoweredNode(cluster)
    stuck = powered.node.start()
    stuck.wait_ready()
    old = [cluster.new(peers=[stuck]) for _ in range(2)]
    for node in old:
        node.program = previous_release()
        node.start()
    nodes = [stuck, *old]
    agreed_primary(nodes)
    proxy = Haproxy(stack, cluster.folder, nodes)
    proxy.wait_checked()
    client = redis.Redis("127.0.0.1", proxy.resp, socket_timeout=MOVED_S)
    with powered.stuck("stuck-sync"):
        assert_served_in_time(lambda: client.incr("n"))
        assert agreed_primary(old) and not is_ready(stuck)
    assert agreed_primary(nodes) in old
