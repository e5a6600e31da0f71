# SPDX-License-Identifier: Apache-2.0
"""Large requests that Redis accepts, and the limit on the memory of all clients together."""
import contextlib

import pytest

from raw_resp import Raw, encode
from waiting import eventually

MIB = 1 << 20
PIPELINE = 2_500_000
ECHO = encode(("ECHO", "x" * (MIB - 100)))


@pytest.mark.parametrize("is_transaction", [False, True])
def test_pipeline_that_is_read_only_at_its_end(cluster, is_transaction):
    """redis-py wraps a pipeline in MULTI by default."""
    node = cluster.new().start()
    client = Raw(node.host, node.port, timeout=120)
    commands = encode(("INCRBY", "usage:customer:12345:2030-01", 1)) * PIPELINE
    expected = (b":%d\r\n" * PIPELINE) % tuple(range(1, PIPELINE + 1))
    if is_transaction:
        commands = b"MULTI\r\n" + commands + b"EXEC\r\n"
        expected = b"+OK\r\n" + b"+QUEUED\r\n" * PIPELINE + b"*%d\r\n" % PIPELINE + expected
    client.socket.sendall(commands)
    is_equal = client.stream.read(len(expected)) == expected  # too long for pytest's diff
    assert is_equal
    eventually(lambda: node.metric("quipu_clients_memory_bytes") < 2 * MIB)


def test_unread_replies_do_not_count_against_a_later_transaction(cluster):
    node = cluster.new("--data-dir", "none").start()
    client = Raw(node.host, node.port)
    client.socket.sendall(ECHO * 90 + b"MULTI\r\nINCR a\r\nGET a\r\nEXEC\r\n")
    eventually(lambda: node.redis().get("a"))
    assert [client.read()[:100] for _ in range(94)][-1] == b"*2\r\n:1\r\n$1\r\n1\r\n"


def test_commands_with_100000_keys(cluster):
    client = cluster.new().start().redis(socket_timeout=60)
    values = {f"views:{number}": b"%d" % number for number in range(100_000)}
    assert client.mset(values)
    assert client.mget(values) == list(values.values())
    assert client.delete(*values) == len(values)


HOARDS = {
    "unread replies": lambda: ECHO * 12,
    "incomplete command": lambda: encode(["MGET"] + ["x" * MIB] * 12)[:-1],
    "open transaction": lambda: b"MULTI\r\n" + ECHO * 12,
    "incomplete HTTP body": lambda: (b"POST /v1/increments HTTP/1.1\r\nHost: localhost\r\n"
                                     b"Content-Length: 1000000\r\n\r\n" + b" " * 999_999),
}


@pytest.mark.parametrize("kind", HOARDS)
def test_all_clients_together_stay_within_the_limit(cluster, kind):
    node = cluster.new("--data-dir", "none", "--workers", 2, "--max-client-memory", 128 * MIB).start()
    small, data, before = Raw(node.host, node.port), HOARDS[kind](), node.memory_bytes()
    with contextlib.ExitStack() as stack:
        for number in range(1, 400 * MIB // len(data)):
            with contextlib.suppress(ConnectionError):
                stack.enter_context(node.connect(30)).sendall(data)
            assert small.ask("INCR", "a") == b":%d\r\n" % number
        eventually(lambda: node.metric("quipu_clients_evicted_total") > 0)
        eventually(lambda: node.metric("quipu_clients_memory_bytes") <= 128 * MIB)
        assert node.memory_bytes() - before < 256 * MIB
        assert node.log_lines("exceed --max-client-memory")
    eventually(lambda: node.metric("quipu_clients_memory_bytes") < 2 * MIB, 20)


@pytest.mark.parametrize("workers", [1, 2])
def test_the_largest_client_is_evicted_not_the_one_that_grows(cluster, workers):
    node = cluster.new("--data-dir", "none", "--workers", workers, "--max-client-memory", 64 * MIB).start()
    largest, growing = Raw(node.host, node.port), Raw(node.host, node.port)
    for client, count in ((largest, 55), (growing, 15)):
        client.socket.sendall(b"MULTI\r\n" + ECHO * count)
        assert [client.read() for _ in range(count + 1)][-1] == b"+QUEUED\r\n"
    assert largest.stream.read() == b""
    assert growing.ask("DISCARD") == b"+OK\r\n"
    assert node.redis().info()["evicted_clients"] == 1
