# SPDX-License-Identifier: Apache-2.0
"""A TTL loses no acknowledged write when a node crashes, freezes or is partitioned, and large hashes do no harm.

Every cluster has three nodes with default settings. A sliding TTL is an increment followed by EXPIRE on every write.
"""
import ctypes
import os
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from cluster import wait_digests
from raw_resp import Raw, encode
from test_partition import hosts, ip, network  # noqa: F401 (fixtures)
from waiting import always, eventually, pass_time

TTL_S = 4
OUTAGE_S = 6  # longer than the TTL and the peer timeout
FIELDS = ("x", "y", "z")


@pytest.fixture
def nodes(cluster):
    return ready(cluster.start(3))


@pytest.fixture
def separable(hosts):  # noqa: F811
    """Nodes whose links can be cut."""
    return ready(hosts)


def ready(nodes):
    """Waits until every node accepts hashes."""
    for node in nodes:
        node.wait_ready()
        client = connect(node)
        eventually(lambda: client.ask("HINCRBY", "ready", "field", 1).startswith(b":"), 15)
    return nodes


def connect(node):
    if not hasattr(node, "namespace"):
        return Raw(node.host, node.port, timeout=120)

    def from_inside():  # a socket stays in the namespace of the thread that made it
        with open(f"/run/netns/{node.namespace}") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0) != 0:
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return Raw(node.host, node.port, timeout=120)
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(from_inside).result()


@contextmanager
def cut(node, *others):
    """Drops the packets between the node and the others. Clients on each host are not affected."""
    routes = [(one.namespace, other.host) for peer in others for one, other in ((node, peer), (peer, node))]
    for namespace, host in routes:
        ip("-n", namespace, "route", "add", "blackhole", host)
    yield
    for namespace, host in routes:
        ip("-n", namespace, "route", "del", "blackhole", host)


@contextmanager
def unplugged(bridge, node):
    bridge.cable(node.number, "down")
    yield
    bridge.cable(node.number, "up")


@contextmanager
def frozen(node):
    node.freeze()
    try:
        yield
    finally:
        node.thaw()


@contextmanager
def repeating(action, period_s=0.2):
    """Calls the action in a thread until the block ends, and passes its failure on."""
    stop = threading.Event()

    def repeat():
        while not stop.wait(period_s):
            action()
    with ThreadPoolExecutor(1) as thread:
        result = thread.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        result.result()


def number(reply):
    """Of an integer or bulk reply; None for a missing value."""
    assert reply[:1] in (b":", b"$"), reply
    return None if reply == b"$-1\r\n" else int(reply.split()[-1].lstrip(b":"))


def send_all(client, commands):
    client.socket.sendall(b"".join(map(encode, commands)))


class Writer:
    """Adds the same amounts to a counter and to each field of a hash, with a sliding TTL."""

    def __init__(self, node, ttl_s=TTL_S):
        self.client, self.ttl_s = connect(node), ttl_s
        self.total, self.replies = 0, []

    def send(self, amount):
        send_all(self.client, [("INCRBY", "counter", amount), ("EXPIRE", "counter", self.ttl_s),
                               *(("HINCRBY", "hash", field, amount) for field in FIELDS),
                               ("EXPIRE", "hash", self.ttl_s)])
        self.total += amount

    def receive(self):
        counter, _, *fields, _ = (number(self.client.read()) for _ in range(len(FIELDS) + 3))
        self.replies.append((counter, *fields))

    def add(self, amount=1):
        self.send(amount)
        self.receive()

    def try_add(self):
        """False if the node is still loading. A transaction is refused as a whole."""
        self.client.send("MULTI")
        self.send(1)
        self.client.send("EXEC")
        *_, reply = (self.client.read() for _ in range(len(FIELDS) + 5))
        self.total -= reply.startswith(b"-")
        return reply.startswith(b"*")

    def refresh(self):
        return [number(self.client.ask("EXPIRE", key, self.ttl_s)) for key in ("counter", "hash")]

    def assert_never_decreased(self):
        for before, after in zip(self.replies, self.replies[1:]):
            assert all(old < new for old, new in zip(before, after)), f"the values went from {before} to {after}"


def wait_values(nodes, expected):
    clients = [connect(node) for node in nodes]
    reads = [("GET", "counter"), *(("HGET", "hash", field) for field in FIELDS)]

    def exact():
        values = [[number(reply) for reply in client.ask_all(reads)] for client in clients]
        assert values == [[expected] * len(reads)] * len(nodes)
        return True
    eventually(exact, 20, f"every node reads {expected}")


def wait_rejoined(nodes):
    """Until each node has a write that every other node makes now, and so the earlier ones too."""
    key, clients = f"marker:{time.monotonic_ns()}", [connect(node) for node in nodes]
    for client in clients:
        number(client.ask("INCR", key))
    eventually(lambda: all(number(client.ask("GET", key)) == len(nodes) for client in clients), 60, "the nodes rejoin")


@contextmanager
def sliding(nodes):
    """The first node adds 1,000, and then 1 every 200 ms. Yields the writers, to which a test adds its own."""
    first, last = Writer(nodes[0]), Writer(nodes[2])
    writers = [first, last]
    first.add(1000)
    with repeating(first.add):
        wait_rejoined(nodes)
        for _ in range(50):
            last.add()
        yield writers
        wait_rejoined(nodes)
        pass_time(TTL_S + 1)  # every TTL from the fault has passed
    first.assert_never_decreased()
    with repeating(first.refresh):
        wait_values(nodes, sum(writer.total for writer in writers))


@pytest.mark.parametrize("is_excused", [False, True])
def test_sliding_ttl_survives_a_crash(nodes, is_excused):
    a, _, c = nodes
    with sliding(nodes):
        c.kill()
        pass_time(OUTAGE_S)
        if is_excused:
            eventually(lambda: a.members()[c.id].get("excused"), 90, "the member is excused")
        c.start().wait_ready()


def test_sliding_ttl_survives_an_expire_that_arrives_late(separable):
    a, b, c = separable
    with sliding(separable) as (_, late), cut(c, a, b):
        assert late.refresh() == [1, 1]
        pass_time(OUTAGE_S)


def test_sliding_ttl_survives_a_write_that_waited_for_a_frozen_node(nodes):
    with sliding(nodes) as (_, late):
        with frozen(nodes[2]):
            late.send(1)
            pass_time(OUTAGE_S)
        late.receive()


def test_sliding_ttl_survives_a_freeze_under_load(nodes):
    with sliding(nodes) as writers:
        writers.append(Writer(nodes[1]))
        with repeating(writers[1].add, 0.002), repeating(writers[2].add, 0.002):
            pass_time(1)
            with frozen(nodes[2]):
                pass_time(OUTAGE_S)
            pass_time(1)


def test_sliding_ttl_survives_a_write_just_before_a_partition_heals(separable):
    a, b, c = separable
    with sliding(separable) as (_, late), cut(c, a, b):
        pass_time(OUTAGE_S)
        late.add()


def test_sliding_ttl_survives_a_write_as_soon_as_a_node_has_restarted(nodes):
    c = nodes[2]
    with sliding(nodes) as writers:
        c.stop()
        connect(nodes[0]).ask_all((("INCR", i) for i in range(100_000)), batch=2000)  # prolongs the catch-up
        pass_time(OUTAGE_S)
        c.start(wait=False)

        def write():  # the node closes the connections that it accepted while loading
            early = Writer(c)
            return early.try_add() and early
        writers.append(eventually(write, 20, "the node has loaded its data"))


@pytest.mark.parametrize("is_partition, ttl_s, outage_s", [
    pytest.param(True, TTL_S, OUTAGE_S, id="partition"),
    pytest.param(True, 2, 2.5, id="partition that the connections survive"),
    pytest.param(False, TTL_S, 2 * OUTAGE_S, id="one broken link")])
def test_values_never_drop_while_both_sides_refresh(separable, network, is_partition, ttl_s, outage_s):  # noqa: F811
    a, _, c = separable
    one, other = Writer(a, ttl_s), Writer(c, ttl_s)
    with repeating(one.add, 0.1), repeating(other.add, 0.107):
        pass_time(2)
        with unplugged(network, c) if is_partition else cut(c, a):
            pass_time(outage_s)
        wait_rejoined(separable)
        pass_time(ttl_s)
    one.assert_never_decreased()
    other.assert_never_decreased()
    with repeating(one.refresh):
        wait_values(separable, one.total + other.total)


def test_idle_gauge_returns_to_zero_after_a_freeze(nodes):
    up, down = Writer(nodes[0], ttl_s=3), Writer(nodes[2], ttl_s=3)
    for _ in range(50):
        up.add(1)
        down.add(-1)
    with repeating(up.refresh):
        wait_values(nodes, 0)
        with frozen(nodes[2]):
            down.send(1)
            down.send(-1)
            pass_time(5)
        down.receive()
        down.receive()
        wait_rejoined(nodes)
        pass_time(4)
        wait_values(nodes, 0)


# Conditional writes on a node that lacks the key

def assert_replies(nodes, commands, check):
    for node in nodes:
        replies = [number(reply) for reply in connect(node).ask_all(commands)]
        wrong = [(command, reply) for command, reply in zip(commands, replies) if not check(reply)]
        assert not wrong, f"{len(wrong)} of {len(commands)} replies of {node.id} are wrong, such as {wrong[0]}"


@pytest.mark.parametrize("is_frozen", [False, True])
def test_ban_outlasts_a_concurrent_hit(nodes, is_frozen):
    """The commands of rate-limiter-flexible's `block` and `consume`."""
    banning, hitting = connect(nodes[0]), connect(nodes[1])
    keys = [f"user:{i}" for i in range(100)]
    if is_frozen:
        nodes[1].freeze()
    for key in keys:
        assert banning.ask("SET", key, 6, "EX", 3600) == b"+OK\r\n"
        send_all(hitting, [("SET", key, 0, "EX", 2, "NX"), ("INCR", key)])
    if is_frozen:
        pass_time(4)
        nodes[1].thaw()
    for _ in keys:
        assert hitting.read() in (b"+OK\r\n", b"$-1\r\n") and number(hitting.read()) in (1, 7)
    wait_rejoined(nodes)
    pass_time(3)  # the hits' windows have passed
    assert_replies(nodes, [("GET", key) for key in keys], lambda value: value in (6, 7))
    assert_replies(nodes, [("TTL", key) for key in keys], lambda ttl: ttl > 3400)


def test_counter_that_two_nodes_seed_counts_one_seed(nodes):
    first, late = connect(nodes[0]), connect(nodes[2])
    keys = [f"spend:{i}" for i in range(300)]
    with frozen(nodes[2]):
        pass_time(4)
        for key in keys:
            assert first.ask_all([("SET", key, 1000, "NX", "EX", 600), ("INCRBY", key, 500)])[1] == b":1500\r\n"
        send_all(late, [("SET", key, 1500, "NX", "EX", 600) for key in keys])
    for _ in keys:
        assert late.read() in (b"+OK\r\n", b"$-1\r\n")
    wait_rejoined(nodes)
    assert_replies(nodes, [("GET", key) for key in keys], lambda value: value == 1500)


# Large hashes

def fill(nodes, count):
    client = connect(nodes[0])
    for start in range(0, count, 100_000):
        replies = client.ask_all((("HINCRBY", "large", i, 1) for i in range(start, start + 100_000)), batch=2000)
        assert set(replies) == {b":1\r\n"}
    wait_lengths(nodes, "large", count)
    return client


def wait_lengths(nodes, key, expected):
    clients = [connect(node) for node in nodes]
    eventually(lambda: all(number(client.ask("HLEN", key)) == expected for client in clients), 120,
               f"{key} has {expected} fields on every node")


def peak_memory_bytes(node):
    return int(re.search(r"VmHWM:\s+(\d+) kB", Path(f"/proc/{node.pid}/status").read_text()).group(1)) * 1024


@contextmanager
def harmless(nodes):
    """No node's memory doubles, and none loses a peer."""
    began, before = time.time(), [node.memory_bytes() for node in nodes]
    for node in nodes:
        Path(f"/proc/{node.pid}/clear_refs").write_text("5")  # resets the peak
    yield
    wait_digests(nodes, 120)
    always(lambda: all(len(node.peers()) == 2 for node in nodes), 2, "every node keeps its peers")
    for node, memory in zip(nodes, before):
        assert peak_memory_bytes(node) <= 2 * memory, f"{node.id} started at {memory} bytes"
        assert node.log_lines("is down|is reachable only", since=began) == []


@pytest.mark.parametrize("ttl_s", [5, 15])
def test_large_hash_with_a_sliding_ttl_loses_nothing(nodes, ttl_s):
    count, written = 200_000, []
    client = fill(nodes, count)

    def write():
        written.append(len(written) * 7919 % count)
        replies = client.ask_all([("HINCRBY", "large", written[-1], 1), ("EXPIRE", "large", ttl_s)])
        assert replies == [b":2\r\n", b":1\r\n"]
    with harmless(nodes):
        with repeating(write, 0.02):
            pass_time(ttl_s + 6)
        assert number(client.ask("PERSIST", "large")) == 1
    for node in nodes:
        values = node.redis().hvals("large")
        assert (len(values), sum(map(int, values))) == (count, count + len(written))


@pytest.mark.parametrize("command", ["EXPIRE", "DEL"])
def test_removing_a_million_fields_is_harmless(nodes, command):
    client = fill(nodes, 1_000_000)
    with harmless(nodes):
        assert number(client.ask(command, "large", *([2] if command == "EXPIRE" else []))) == 1
        wait_lengths(nodes, "large", 0)
        pass_time(5)  # garbage collection begins
