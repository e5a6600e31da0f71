# SPDX-License-Identifier: Apache-2.0
"""One link between two members is cut, rejected, flapping or slow, and a third member relays it.

Each node runs in a network namespace of its own, and the test in another one that reaches them all. The bad link is
between the first node, `a`, and the last, `c`.
"""
import contextlib
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import wait_digests, wait_mesh
from programs import needs
from raw_resp import Raw
from support.hosts import cut, cut_inbound, cut_outbound, slow, start_hosts  # noqa: F401 (fixture)
from support.levels import EXACT, on_all, start, wait_exact
from support.primary import agreed_primary
from support.signals import reload
from test_cli import quipu
from test_partition import network  # noqa: F401 (fixture)
from test_secret import NEW, OLD
from waiting import always, eventually, pass_time

PATIENT = ("--barrier-timeout-ms", 2000)  # so that a busy machine causes no fallback
LIMITER = "if tonumber(redis.call('GET', KEYS[1]) or 0) < 100 then return redis.call('INCR', KEYS[1]) end"
MEMORY = "quipu_counters_memory_bytes"
three_and_five = pytest.mark.parametrize("count", [3, 5])


# --- Faults, as contexts

def run_on(node, program, *words):
    subprocess.run(["ip", "netns", "exec", node.namespace, needs(program), *words], check=True, capture_output=True)


@contextlib.contextmanager
def rejected(a, c):
    """A firewall answers with TCP resets, which to a new connection look like a closed port."""
    for node, peer in (a, c), (c, a):
        run_on(node, "nft", "add table ip firewall; add chain ip firewall in { type filter hook input priority 0; }; "
               f"add rule ip firewall in ip saddr {peer.host} tcp flags & rst == 0 reject with tcp reset")
    yield
    for node in a, c:
        run_on(node, "nft", "delete table ip firewall")


# --- What clients and operators expect

@contextlib.contextmanager
def no_fallback(nodes):
    def counts():
        return [node.metric("quipu_lock_fallbacks_total") for node in nodes]
    before = counts()
    yield
    assert counts() == before


@contextlib.contextmanager
def incrementing(nodes):
    """A client on each node increments one key meanwhile, and each value must be returned once."""
    stop = threading.Event()

    def run(node):
        client = node.redis()
        values = [client.incr("busy")]
        while not stop.wait(0.005):
            values.append(client.incr("busy"))
        return values
    with ThreadPoolExecutor(len(nodes)) as pool:
        results = pool.map(run, nodes)
        try:
            eventually(lambda: int(nodes[0].redis().get("busy") or 0) > 10, 15, "the clients are running")
            yield
        finally:
            stop.set()
        values = sorted(value for result in results for value in result)
    assert values == list(range(1, len(values) + 1))


def check_turns(a, c, key):
    clients = [a.redis(), c.redis()]
    assert [client.incr(key) for client in clients * 10] == list(range(1, 21))


def check_limit(nodes):
    replies = on_all(nodes, lambda client: [client.eval(LIMITER, 1, "limit") for _ in range(60)], 2)
    assert sorted(filter(None, replies)) == list(range(1, 101))


def relay_of(node, peer):
    member = node.members()[peer.id]
    assert member["state"] == "alive", member
    return member.get("relay")


def wait_relayed(nodes):
    a, *others, c = nodes
    eventually(lambda: {relay_of(a, c), relay_of(c, a)} <= {node.id for node in others}, 15, "the link is relayed")
    wait_mesh(nodes)


def wait_direct(a, c):
    eventually(lambda: relay_of(a, c) is relay_of(c, a) is None, 40, "the link is direct")


# --- Exact commands

@three_and_five
@pytest.mark.parametrize("fault", [cut, cut_outbound, cut_inbound, rejected, slow])
def test_exact_stays_exact_with_one_bad_link(start_hosts, count, fault):  # noqa: F811
    a, *_, c = nodes = start_hosts(count, *EXACT, *PATIENT)
    with contextlib.ExitStack() as faults, no_fallback(nodes), incrementing(nodes):
        faults.enter_context(fault(a, c))
        check_turns(a, c, "at the onset")
        wait_relayed(nodes)
        check_turns(a, c, "relayed")
        check_limit([a, c])


@three_and_five
def test_exact_stays_exact_while_a_link_flaps(start_hosts, count):  # noqa: F811
    """The longest pause lets the nodes return to the direct link, and the last cut outlasts the barrier timeout."""
    a, *_, c = nodes = start_hosts(count, *EXACT, *PATIENT, "--backoff-min-ms", 50, "--backoff-max-ms", 200)
    with no_fallback(nodes), incrementing(nodes):
        for cut_s, pause_s in (0.05, 0.1), (0.7, 2.8), (0.3, 0.05), (0.1, 0.3), (2.3, 0.2):
            with cut(a, c):
                pass_time(cut_s)
            pass_time(pause_s)


@three_and_five
def test_exact_stays_exact_when_a_node_restarts_behind_a_cut_link(start_hosts, count):  # noqa: F811
    a, *_, c = nodes = start_hosts(count, *EXACT, *PATIENT)
    with cut(a, c):
        for node, end in (c, c.kill), (a, a.stop):
            end()
            node.start()
            check_turns(a, c, f"after the restart of {node.id}")
            wait_relayed(nodes)
        wait_exact(nodes)
        with no_fallback(nodes):
            check_limit([a, c])


@pytest.mark.parametrize("fault", ["kill", "freeze"])
def test_log_reports_each_episode_without_a_peer_once(cluster, fault):
    node, _, failing = nodes = start(cluster, 3, *EXACT, "--barrier-timeout-ms", 1000)
    client, peer = node.redis(), re.escape(failing.id)

    def events():
        lines = node.log_lines(rf"^exact commands (go on without {peer}: \w.*|include {peer} again)$")
        return ["without" if "without" in line.text else "again" for line in lines]
    before = events()
    for episodes in 1, 2:
        getattr(failing, fault)()
        eventually(lambda: client.incr("k") and events()[len(before):][-1:] == ["without"], 15, "the log reports it")
        always(lambda: client.incr("k"), 1.2)
        (failing.thaw if fault == "freeze" else failing.start)()
        wait_exact(nodes)
        eventually(lambda: client.incr("k") and events()[-1] == "again", 15, "the log reports the return")
        assert events() == before + ["without", "again"] * episodes


# --- Garbage collection

@three_and_five
def test_expired_keys_are_freed_with_one_link_cut(start_hosts, count):  # noqa: F811
    """Together, the rounds write more than the memory limit. Collection begins one maximum backoff and one peer
    timeout after the start."""
    a, b, *_, c = nodes = start_hosts(count, "--max-memory", "2mb", "--backoff-max-ms", 500, "--peer-timeout-ms", 2000)

    def write_and_wait(name):
        for node in a, b:
            keys = [f"{node.id}:{name}:{number:0500}" for number in range(1000)]
            assert set(Raw(node.host, node.port).ask_all(("SET", key, 1, "PX", 100) for key in keys)) == {b"+OK\r\n"}
        eventually(lambda: max(node.metric(MEMORY) for node in nodes) < 200_000, 30, f"the {name} round is freed")
    for node in nodes:
        node.wait_ready()
    write_and_wait("healthy")
    with cut(a, c):
        write_and_wait("first")
        write_and_wait("second")
        assert not any("excused" in member for node in nodes for member in node.members().values())


# --- Monitoring

def test_relay_is_reported_until_the_link_is_direct_again(start_hosts):  # noqa: F811
    a, b, c = nodes = start_hosts(3, "--backoff-max-ms", 500)
    with cut(a, c):
        wait_relayed(nodes)
        for node, peer in (a, c), (c, a):
            assert node.metric(f'quipu_peer_relayed{{peer="{peer.id}",relay="{b.id}"}}') == 1
            assert node.metric(f'quipu_peer_up{{peer="{peer.id}"}}') == 1
            eventually(lambda: node.log_lines(rf"^the link to {peer.id} is relayed by {b.id}: \w"))
            status = quipu("status", "--check", node=node)
            assert status.returncode == 1
            assert f"link from {node.id} to {peer.id} is broken or slow, and is relayed by {b.id}" \
                in status.stderr.decode()
        status = quipu("status", "--check", node=b)
        assert status.returncode == 1 and status.stderr.decode().count(f"is relayed by {b.id}") == 1
        assert a.redis().incr("k") and a.redis().wait(2, 10000) == 2
    wait_direct(a, c)
    for node, peer in (a, c), (c, a):
        assert node.metric(f'quipu_peer_relayed{{peer="{peer.id}",relay=""}}') == 0
        eventually(lambda: node.log_lines(f"^the link to {peer.id} is direct again$"))
        eventually(lambda: quipu("status", "--check", node=node).returncode == 0, 15, "status has no warning")
    b.kill()
    assert a.redis().incr("k") and a.redis().wait(1, 10000) == 1
    wait_digests([a, c])


# --- Routing

def routes(node):
    with contextlib.closing(Raw(node.host, node.port)) as raw:
        return raw.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"), raw.ask("CLUSTER", "SLOTS")


def agreed_routes(nodes):
    def agreed():
        primary = agreed_primary(nodes)
        seen = {routes(node) for node in nodes}
        assert len(seen) == 1 and primary.host.encode() in min(seen)[0], seen
        return seen
    return eventually(agreed, 15, "all nodes route alike")


@three_and_five
def test_routing_agrees_through_a_reset_and_a_cut(start_hosts, count):  # noqa: F811
    nodes = start_hosts(count, "--sentinel", "mymaster", "--slot-map", "--backoff-max-ms", 500)
    expected, a = agreed_routes(nodes), agreed_primary(nodes)
    c = next(node for node in nodes if node is not a)

    def is_unchanged():
        assert {routes(node) for node in nodes} == expected
        return True

    def dials():
        return a.metric("quipu_peer_connects_total") + c.metric("quipu_peer_connects_total")
    before = dials()
    with ThreadPoolExecutor(1) as pool:  # a disagreement would be short, so the nodes are asked during the reset
        reset = pool.submit(run_on, a, "ss", "--kill", "--tcp", "dst", c.host)
        while not reset.done():
            is_unchanged()
        always(is_unchanged, 1)
    reset.result()
    eventually(lambda: dials() > before, 5, "the reset has ended the connection")
    with rejected(a, c):
        always(is_unchanged, 1.5)
    wait_direct(a, c)
    with cut(a, c):
        always(is_unchanged, 3.5)  # longer than the peer timeout
        a.kill()
        a.start()
        assert agreed_primary(nodes) is not a
        agreed_routes(nodes)


# --- Authentication

def test_member_with_a_removed_secret_is_not_relayed(start_hosts, tmp_path):  # noqa: F811
    """b accepts both secrets, so it could pass on what a refuses."""
    def secret_file(node, *secrets):
        (tmp_path / node.host).write_text("\n".join(secrets))
        return "--peer-secret-file", tmp_path / node.host

    def check_apart():
        eventually(lambda: a.peers() == c.peers() == [b.id] and b.peers() == [a.id, c.id], 15, "only b hears both")
        always(lambda: a.peers() == c.peers() == [b.id], 2, "a and c stay apart")
    a, b, c = start_hosts(3, "--heartbeat-ms", 200, flags_of=lambda node: secret_file(node, OLD))
    for node, secrets in (b, [NEW, OLD]), (a, [NEW]):
        secret_file(node, *secrets)
        reload(node, "peer secrets reloaded")
    check_apart()
    a.kill()
    a.start()
    check_apart()
    with cut(a, c):
        check_apart()
    refused_at = a.log_lines("secret mismatch")[0].at  # until then, the closed link is only a bad one
    assert not [line for line in a.log_lines(f"the link to {c.id} is relayed") if line.at > refused_at]
