# SPDX-License-Identifier: Apache-2.0
"""Clients of the Redis protocol that ask for too much, or go in the middle, beside one that must stay exact."""
import itertools
import socket
import threading
import time

import pytest
import redis

from raw_resp import Raw, encode, read_reply
from waiting import SLOW, eventually


@pytest.fixture
def node(cluster):
    made = cluster.new("--data-dir", "none").start()
    made.wait_ready()
    return made


def test_a_hundred_thousand_commands_before_the_first_reply_is_read(node, canary):
    client = Raw(node.host, node.port)
    commands = [("SET", "x", number) if number % 2 else ("GET", "x") for number in range(100000)]
    sender = threading.Thread(target=client.socket.sendall, args=(b"".join(map(encode, commands)),))
    sender.start()
    sender.join(1)  # by then the node has put it off, or all of it has gone
    replies = [read_reply(client.stream) for _ in commands]
    sender.join()
    assert replies[1::2] == [b"+OK\r\n"] * 50000 and replies[0] == b"$-1\r\n"
    assert replies[2::2] == [b"$%d\r\n%d\r\n" % (len(str(n)), n) for n in range(1, 99998, 2)]
    client.close()


def test_patterns_that_match_slowly(node, canary):
    """They are given up, or take their turns: nobody waits for them."""
    client, other = Raw(node.host, node.port), Raw(node.host, node.port)
    names = ["a" * 1000 + str(number) for number in range(5000)]
    for first in range(0, len(names), 500):
        assert client.ask("DEL", *names[first:first + 500]) == b":0\r\n"
        client.ask_all([("INCR", name) for name in names[first:first + 500]])
    pattern = "a*" * 100 + "b"
    client.socket.sendall(encode(("KEYS", pattern)) + encode(("SCAN", 0, "MATCH", pattern, "COUNT", 100000)) * 5)
    waited = []
    for _ in range(50):
        began = time.monotonic()
        assert other.ask("PING") == b"+PONG\r\n"
        waited.append(time.monotonic() - began)
    assert max(waited) < 0.5 * SLOW
    assert client.read() == b"*0\r\n" and all(client.read().endswith(b"*0\r\n") for _ in range(5))
    client.ask_all([("DEL", *names[first:first + 500]) for first in range(0, len(names), 500)], 1)
    client.close()
    other.close()


def test_sums_beyond_64_bits(cluster):
    """Each of two nodes stays in range, and together they do not: no node wraps around, and nothing is lost of it."""
    most = 2 ** 63 - 1
    nodes = [cluster.new("--data-dir", "none").start() for _ in range(2)]
    clients = [node.redis() for node in nodes]
    for client, sign in itertools.product(clients, (1, -1)):
        assert client.incrby(f"sum:{sign}", sign * most) == sign * most
    assert nodes[0].http.post("/join", {"id": nodes[1].id}).status == 200
    for client in clients:
        eventually(lambda client=client: client.execute_command("QUIPU.EXPLAIN", "sum:-1")[-1][1:], 5, "both parts")
        assert client.mget("sum:1", "sum:-1") == [b"%d" % most, b"%d" % -(most + 1)]
        with pytest.raises(redis.ResponseError, match="overflow"):
            client.incr("sum:1")
    assert clients[0].decrby("sum:1", most) == most
    assert clients[0].decrby("sum:1", most) == 0
    eventually(lambda: clients[1].get("sum:1") == b"0", 5)


def test_too_many_arguments(node, canary):
    """1,048,576 are taken, one more ends the connection, and what its command was to do is not done."""
    client = Raw(node.host, node.port)
    names = [f"n:{number}" for number in range(1048575)]
    assert client.ask("DEL", *names) == b":0\r\n"
    client.socket.sendall(b"*1048577\r\n$4\r\nMSET\r\n$1\r\na\r\n$1\r\n1\r\n")
    assert read_reply(client.stream) == (b"-ERR Protocol error: invalid multibulk length: "
                                         b"a command has a fixed limit of 1,048,576 arguments\r\n")
    assert client.stream.read() == b""
    client.close()
    assert node.redis().exists("a") == 0


def test_a_listener_that_never_reads(node, canary):
    """It is closed; who counts is not held up by it, and nothing piles up for it."""
    teller = Raw(node.host, node.port)
    assert teller.ask("CONFIG", "SET", "notify-keyspace-events", "KEA") == b"+OK\r\n"
    with socket.socket() as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.connect((node.host, node.port))
        connection.sendall(encode(("PSUBSCRIBE", "*")))
        eventually(lambda: teller.ask("PUBSUB", "NUMPAT") == b":1\r\n", 5, "it listens")
        names, deadline = ["k" * 1000 + str(number) for number in range(1000)], time.monotonic() + 60 * SLOW
        while teller.ask("PUBSUB", "NUMPAT") == b":1\r\n":
            teller.ask_all([("INCR", name) for name in names])
            assert time.monotonic() < deadline, "it still listens"
            assert node.memory_bytes() - canary.memory < (64 << 20) * SLOW
    teller.ask("CONFIG", "SET", "notify-keyspace-events", "")
    teller.close()


def test_clients_are_killed_in_the_middle_of_what_they_do(node, canary):
    """While they send, are sent replies, wait for peers, or work through all counters."""
    admin = node.redis(client_name="admin")
    names = [f"one of many counters:{number}" for number in range(10000)]  # KEYS is answered in pieces
    for first in range(0, len(names), 500):
        admin.mset(dict.fromkeys(names[first:first + 500], 1))
    for _ in range(5):
        victims = [Raw(node.host, node.port) for _ in range(20)]
        ids = [int(victim.ask("CLIENT", "ID")[1:]) for victim in victims]
        works = itertools.cycle([("KEYS", "*"), ("WAIT", 9, 0), ("MGET", *names[:1] * 60000), ("INCR", "victims")])
        for victim, work in zip(victims, works):
            victim.socket.sendall(encode(work) * 3 + b"*2\r\n$4\r\nINCR\r\n$1")
        for number in ids:
            assert admin.execute_command("CLIENT", "KILL", "ID", number) == 1
        for victim in victims:
            victim.socket.settimeout(10 * SLOW)
            try:
                while victim.socket.recv(1 << 20):
                    pass
            except ConnectionError:
                pass
            victim.close()
    eventually(lambda: len(admin.client_list()) <= 2, 5, "only the canary and this one are left")
    assert 0 <= int(admin.get("victims") or 0) <= 5 * 5 * 3
    admin.delete(*names)


def test_who_kills_itself_is_answered_first(node):
    client = Raw(node.host, node.port)
    own = int(client.ask("CLIENT", "ID")[1:])
    client.socket.sendall(encode(("CLIENT", "KILL", "ID", own, "SKIPME", "no")) + encode(("INCR", "a")))
    assert client.stream.read() == b":1\r\n"
    client.close()
    assert node.count("a") == 0


def test_who_kills_itself_in_a_transaction_ends_it_first(node):
    """Half of it would be none. WAIT is there as what follows it is done later."""
    for count, waits in ((1, []), (2, [("WAIT", 1, 0)])):
        client = Raw(node.host, node.port)
        own = int(client.ask("CLIENT", "ID")[1:])
        commands = [("MULTI",), ("INCR", "a"), ("CLIENT", "KILL", "ID", own, "SKIPME", "no"), *waits, ("INCR", "b"),
                    ("EXEC",), ("INCR", "c")]
        client.socket.sendall(b"".join(map(encode, commands)))
        reply = b"*%d\r\n:%d\r\n:1\r\n%s:%d\r\n" % (3 + len(waits), count, b":0\r\n" * len(waits), count)
        assert client.stream.read().endswith(b"+QUEUED\r\n" + reply)
        client.close()
        assert [node.count(name) for name in "abc"] == [count, count, 0]


def test_nothing_is_told_in_the_middle_of_a_transactions_reply(node):
    """It is one array, also when a command in it waits, and clients take what is in it for replies."""
    client, other = Raw(node.host, node.port, 3), Raw(node.host, node.port)
    assert other.ask("CONFIG", "SET", "notify-keyspace-events", "KA") == b"+OK\r\n"
    client.ask("SUBSCRIBE", "__keyspace@0__:a")
    message = b">3\r\n$7\r\nmessage\r\n$16\r\n__keyspace@0__:a\r\n$6\r\nincrby\r\n"
    commands = [("MULTI",), ("INCR", "a"), ("WAIT", 1, 0), ("ECHO", "x"), ("EXEC",)]
    for number in range(1, 51):
        client.socket.sendall(b"".join(map(encode, commands)))
        got = [read_reply(client.stream) for _ in range(6)]
        assert sorted(got[4:]) == [b"*3\r\n:%d\r\n:0\r\n$1\r\nx\r\n" % number, message]
    client.close()
    other.close()


def test_a_transaction_without_an_end(node, canary):
    """What is kept for it is limited, and the connection lives."""
    client = Raw(node.host, node.port)
    assert client.ask("MULTI") == b"+OK\r\n"
    replies = client.ask_all([("ECHO", "x" * 1000000)] * 300, batch=5)
    assert replies[0] == b"+QUEUED\r\n" and replies[-1].startswith(b"-ERR transaction exceeds the limit")
    assert node.memory_bytes() - canary.memory < (288 << 20) * SLOW
    assert client.ask("EXEC").startswith(b"-EXECABORT") and client.ask("PING") == b"+PONG\r\n"
    client.close()


def test_long_replies_to_a_transaction(node, canary):
    """All are written before the first one leaves. What is too much for the node's memory is refused, but no write."""
    client = Raw(node.host, node.port)
    commands = [("MULTI",), *[("COMMAND",)] * 20000, ("INCR", "behind"), ("EXEC",)]
    client.socket.sendall(b"".join(map(encode, commands)))
    received, end = 0, b""
    while not end.endswith(b"MiB\r\n:1\r\n"):
        chunk = client.socket.recv(1 << 20)
        assert chunk and node.memory_bytes() - canary.memory < (300 << 20) * SLOW
        received, end = received + len(chunk), (end + chunk)[-100:]
    assert received > 64 << 20
    client.close()


def test_transactions_of_two_clients_do_not_mix(cluster):
    """On different workers, too: whoever reads in one finds two counters equal that the others raise together."""
    node = cluster.new("--data-dir", "none", "--workers", 2).start()
    wrong, rounds = [], 300

    def raise_both():
        client = Raw(node.host, node.port)
        for _ in range(rounds):
            client.ask_all([("MULTI",), ("INCR", "left"), ("INCR", "right"), ("EXEC",)])
        client.close()

    def compare():
        client = Raw(node.host, node.port)
        for _ in range(rounds):
            seen = client.ask_all([("MULTI",), ("GET", "left"), ("GET", "right"), ("EXEC",)])[-1].split(b"\r\n")[1:]
            if seen[:len(seen) // 2] != seen[len(seen) // 2:-1]:
                wrong.append(seen)
        client.close()
    threads = [threading.Thread(target=work) for work in (raise_both, compare, raise_both, compare)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert wrong == [] and node.count("left") == node.count("right") == 2 * rounds
