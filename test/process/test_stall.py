# SPDX-License-Identifier: Apache-2.0
"""After a stall, a node runs no write from a connection that has closed, and every write of the other clients."""
import contextlib
import json
import re
import socket
import time

import pytest

from certificates import Visitor
from cluster import ROOT, Cluster, wait_digests
from raw_resp import Raw, encode
from support.levels import PATIENT, STALL_S, connect, start
from support.primary import agreed_primary
from test_tls import authority, flags_of  # noqa: F401 (fixture)
from waiting import eventually, pass_time

every_level = pytest.mark.parametrize("level", ["local", "fresh", "exact"])
DISCARDED = b"request discarded: the connection was closed while this node was stalled"
OVERLOOKED_S = 0.25  # an idle node mostly has no step planned in so short a time
SCRIPT = "return redis.call('INCR', KEYS[1])"
# These would change the keys of each type. The tables of commands and routes supply the rest.
WRITES = [line.split() for line in """
    DEL n; INCR n; SET text older; PERSIST text; HSET hash f 1; SADD set older; SREM set m; ZADD zset 1 m;
    PFADD hll older; QUIPU.RECORD meter 1; QUIPU.LIMIT limit 9 1d; FLUSHALL""".split(";")]
HTTP_WRITES = [("PUT", "/v1/counters/n", {"value": 1}), ("POST", "/v1/increments", [{"name": "n"}]),
               ("POST", "/v1/keys/set/members", {"type": "set", "members": ["older"]}),
               ("POST", "/v1/redis", ["INCR", "n"]), ("POST", "/v1/redis/pipeline", [["DEL", "n"]]),
               ("POST", "/v1/redis/multi-exec", [["DEL", "n"]])]


def resp(*commands):
    return b"".join(map(encode, commands))


def http(method, path, body=None):
    content = b"" if body is None else json.dumps(body).encode()
    return f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(content)}\r\n\r\n".encode() + content


def give_up(connection, request):
    with connection:
        connection.sendall(request)


def half_close(connection, request):
    connection.sendall(request)
    connection.shutdown(socket.SHUT_WR)
    return connection


def read_all(connection):
    with connection, connection.makefile("rb") as stream:
        return stream.read()


def pooled(node, tls=None):
    """A connection that the node has served."""
    raw = Raw(node.host, node.port, tls=tls)
    assert raw.ask("PING") == b"+PONG\r\n"
    raw.stream.close()
    return raw.socket


@contextlib.contextmanager
def stalled(node, seconds=STALL_S):
    node.freeze()
    yield
    pass_time(seconds)
    node.thaw()


def wait_discarded(node, count):
    eventually(lambda: node.metric("quipu_requests_discarded_total") == count, 15, f"{count} writes are discarded")


def writing_commands(node):
    table = node.redis().command()
    return [[name, "n", *[1] * abs(about["arity"])][:abs(about["arity"])]
            for name, about in table.items() if "write" in about["flags"]]


def body_for(path):
    """A budget's request becomes a command, and so a write, only if its body is valid."""
    if path == "/v1/limits":
        return {"limits": [{"name": "n", "limit": 9, "window": "1d"}]}
    if not path.startswith("/v1/budgets"):
        return {}
    if path.endswith("}"):
        return {"allowance": 1, "period": "day"}
    fields = {"reserve": ("amount", "ttl_ms"), "renew": ("ttl_ms",), "release": ()}
    return {"id": "a"} | dict.fromkeys(fields.get(path.split("/")[-1], ("amount",)), 1)


def writing_routes():
    paths = json.loads((ROOT / "src/http/routes/openapi.json").read_text())["paths"]
    return [(method.upper(), re.sub("{.*?}", "n", path) + "?limit=9&window=1d" * path.startswith("/v1/limits/"),
             None if method == "delete" else body_for(path))
            for path in paths for method in ("put", "post", "delete")
            if method in paths[path] and not path.startswith(("/join", "/v1/cluster", "/v1/redis"))]


@every_level
def test_a_stale_expiry_time_erases_no_count(cluster, level):
    a, _, c = nodes = start(cluster, 3, "--consistency", level)
    client = connect(a)

    def hit():
        return [("MULTI",), ("INCRBY", "k", 1), ("PEXPIREAT", "k", int(time.time() * 1000) + 800), ("EXEC",)]
    client.ask("INCRBY", "k", 1000)
    whole, queued = pooled(c), connect(c)
    *queuing, execute = hit()
    assert queued.ask_all(queuing)[-1] == b"+QUEUED\r\n"
    queued.stream.close()
    with stalled(c):
        give_up(whole, resp(*hit()))
        give_up(queued.socket, resp(execute))
        give_up(c.connect(), http("POST", "/v1/counters/k/increment", {"ttl_ms": 1}))
        client.ask_all([("INCRBY", "k", 40), ("EXPIRE", "k", 600)])
    wait_discarded(c, 4)
    wait_digests(nodes)
    assert all(node.redis().get("k") == b"1040" and node.redis().ttl("k") > 500 for node in nodes)


@every_level
def test_writes_that_wait_for_a_restarted_node_are_discarded_too(cluster, level):
    """The node holds them while it waits for a frozen peer."""
    a, b, c = start(cluster, 3, "--consistency", level, *PATIENT)
    c.kill()
    b.freeze()
    c.start()
    requests = [resp(("DEL", "n")), resp(("SET", "text", "older")), http("PUT", "/v1/counters/n", {"value": 1})]
    abandoned = [pooled(c), pooled(c), socket.create_connection((c.host, c.port))]
    for connection, request in zip(abandoned, requests):
        connection.sendall(request)
    patient = connect(c)
    patient.socket.sendall(resp(("SET", "kept", 1)))
    pass_time(OVERLOOKED_S)
    for connection in abandoned:
        connection.close()
    b.thaw()
    assert patient.read() == b"+OK\r\n"
    wait_discarded(c, len(requests))
    assert c.redis().exists("n", "text") == 0


@every_level
def test_a_stale_expiry_time_from_a_waiting_client_shortens_no_newer_ttl(cluster, level):
    """Many libraries keep their connection after a timeout. The TTLs are long, so that no key ends meanwhile."""
    a, c = start(cluster, 2, "--consistency", level)
    client = connect(a)

    def writes(at_ms):
        return {"pexpireat": [("MULTI",), ("INCRBY", "pexpireat", 1), ("PEXPIREAT", "pexpireat", at_ms), ("EXEC",)],
                "expireat": [("EXPIREAT", "expireat", at_ms // 1000)],
                "getex": [("GETEX", "getex", "PXAT", at_ms)],
                "increx": [("INCREX", "increx", "PXAT", at_ms)],
                "set": [("SET", "set", 1, "PXAT", at_ms)],
                "script": [("EVAL", "return redis.call('PEXPIREAT', KEYS[1], ARGV[1])", 1, "script", at_ms)],
                "shortened": [("PEXPIREAT", "shortened", at_ms - 300_000)],
                "deleted": [("PEXPIREAT", "deleted", 1)]}
    stale_ms = int(time.time() * 1000) + 600_000
    newer_ms = stale_ms + int(STALL_S * 1000)
    waiting = {key: connect(c) for key in writes(0)}
    with stalled(c):
        for key, commands in writes(stale_ms).items():
            waiting[key].socket.sendall(resp(*commands))
            client.ask("SET", key, 1000, "PXAT", newer_ms)
    for key, commands in writes(stale_ms).items():
        assert not any(waiting[key].read().startswith(b"-") for _ in commands)
    expected = dict.fromkeys(waiting, newer_ms) | {"shortened": stale_ms - 300_000, "deleted": -2}
    assert {key: int(waiting[key].ask("PEXPIRETIME", key)[1:]) for key in waiting} == expected
    assert c.redis().mget("pexpireat", "increx") == [b"1001", b"1001"]


@every_level
def test_abandoned_writes_undo_no_newer_state(cluster, level):
    a, _, c = nodes = start(cluster, 3, "--consistency", level)
    client, sha = connect(a), c.redis().script_load(SCRIPT)
    commands = WRITES + writing_commands(c) + [("EVAL", SCRIPT, 1, "n"), ("EVALSHA", sha, 1, "n")]
    routes = HTTP_WRITES + writing_routes()
    assert len(commands) > 60 and len(routes) > 20
    requests = [resp(command) for command in commands] + [http(*route) for route in routes]
    requests += [resp(("MULTI",), command, ("EXEC",)) for command in commands]
    used = [pooled(c) for _ in commands]
    with stalled(c):
        for connection, command in zip(used, commands):
            give_up(connection, resp(command))
        half_closed = [half_close(c.connect(), request) for request in requests]
        pipeline = half_close(c.connect(), resp(*commands, ("GET", "n")))
        client.ask_all([("INCRBY", "n", 500), ("SET", "text", "newer", "EX", 600), ("HSET", "hash", "f", 7),
                        ("SADD", "set", "m"), ("ZADD", "zset", 7, "m"), ("PFADD", "hll", "m"),
                        ("QUIPU.RECORD", "meter", 7)])
        newer = a.digest()
    assert [request for request, sender in zip(requests, half_closed) if DISCARDED not in read_all(sender)] == []
    assert read_all(pipeline) == b"-ERR %s\r\n" % DISCARDED * len(commands) + b"$3\r\n500\r\n"
    total = len(requests) + 2 * len(commands)
    wait_discarded(c, total)
    assert wait_digests(nodes) == newer and c.redis().ttl("text") > 500 and c.redis().ttl("n") == -1
    eventually(lambda: sum(int(line.text.split("discarded ")[1].split()[0])
                           for line in c.log_lines(r"discarded \d+ writes")) == total, 5, "the log has them all")


@every_level
def test_an_increment_resent_to_the_next_primary_counts_once(cluster, level):
    nodes = cluster.start(3, *Cluster.QUICK, "--peer-timeout-ms", 1500, "--sentinel", "main", "--consistency", level)
    old = agreed_primary(nodes)
    used = pooled(old)
    with stalled(old, 0):
        new = agreed_primary([node for node in nodes if node is not old])
        senders = [half_close(used, resp(("INCR", "pooled"))), half_close(old.connect(), resp(("INCR", "new"))),
                   half_close(old.connect(), http("POST", "/v1/counters/http/increment"))]
        assert [new.redis().incr(key) for key in ("pooled", "new", "http")] == [1, 1, 1]
    *resp_replies, http_reply = map(read_all, senders)
    # A node that has already noticed its demotion closes a Sentinel client's connection instead of replying.
    assert set(resp_replies) <= {b"-ERR %s\r\n" % DISCARDED, b""} and DISCARDED in http_reply
    wait_digests(nodes)
    assert [old.count(key) for key in ("pooled", "new", "http")] == [1, 1, 1]


@pytest.mark.parametrize("members", [1, 2])
def test_short_stalls_count_too(cluster, members):
    node = start(cluster, members)[0]
    for done in range(1, 4):
        used, waiting = pooled(node), connect(node)
        with stalled(node, OVERLOOKED_S):
            give_up(used, resp(("INCR", "k")))
            give_up(node.connect(), http("POST", "/v1/counters/k/increment"))
            waiting.send("INCR", "k")
        assert waiting.read() == b":%d\r\n" % done
        wait_discarded(node, 2 * done)


def test_a_close_is_seen_behind_a_full_socket_and_over_tls(cluster, authority):  # noqa: F811
    node = cluster.new(*flags_of(authority.vouch("node"))).start()
    tls = Visitor(authority).context
    closing = [node.connect(), pooled(node, tls)]
    short, waiting = pooled(node, tls), Raw(node.host, node.port, tls=tls)
    with stalled(node):
        for connection in closing:
            with connection, contextlib.suppress(TimeoutError):
                connection.settimeout(0.2)
                connection.sendall(resp(("INCR", "gone")) * 50_000)  # more than the node's receive window
        give_up(short, resp(("INCR", "gone")))
        waiting.socket.sendall(resp(("INCR", "stayed")) * 1000)
    assert [waiting.read() for _ in range(1000)][-1] == b":1000\r\n"
    eventually(lambda: waiting.ask("CLIENT", "LIST").count(b"cmd=") == 1, 15)
    assert node.metric("quipu_requests_discarded_total") >= 3 and node.count("gone") == 0


@every_level
def test_a_client_may_give_up_while_the_node_catches_up(cluster, level):
    a, b = start(cluster, 2, *PATIENT, "--consistency", level)
    for _ in range(2):  # b may reserve the lock after the first, and with this timeout would keep it through the stall
        assert a.redis().set("k", 5)
    waits = [f"quipu_{kind}_waits_total" for kind in ("catch_up", "barrier", "lock")]
    earlier_waits = sum(map(b.metric, waits))
    pipeline, deleting = b.connect(), b.connect()
    with stalled(b):
        a.freeze()
        pipeline.sendall(resp(("INCR", "window"), ("EXPIRE", "window", 600)))
        deleting.sendall(http("DELETE", "/v1/counters/k"))
    eventually(lambda: sum(map(b.metric, waits)) >= earlier_waits + 2)
    pipeline.close()
    deleting.close()
    a.thaw()
    wait_discarded(b, 3)
    assert b.redis().mget("k", "window") == [b"5", None]


def test_a_long_script_is_a_stall_for_other_clients_only(cluster):
    node = cluster.new("--workers", 1, "--script-timeout-ms", 500).start()
    running, other = connect(node), pooled(node)
    running.send("EVAL", "redis.log(redis.LOG_WARNING, 'spinning') while true do end", 0)
    eventually(lambda: node.log_lines("spinning"))
    give_up(other, resp(("INCR", "k")))
    half_close(running.socket, resp(("INCR", "k")))
    assert running.read().startswith(b"-") and running.read() == b":1\r\n"
    wait_discarded(node, 1)


@every_level
def test_without_a_stall_a_client_may_send_and_close(cluster, level):
    """A busy machine can stall the node, so it is enough that one attempt is whole."""
    node, _ = start(cluster, 2, "--consistency", level)

    def is_counted():
        node.redis().delete("k")
        idle = pooled(node)
        pass_time(OVERLOOKED_S)
        give_up(idle, resp(("INCR", "k")))
        give_up(node.connect(), resp(("INCR", "k"), ("EXPIRE", "k", 600)))
        give_up(node.connect(), http("POST", "/v1/counters/k/increment"))
        assert DISCARDED not in read_all(half_close(node.connect(), resp(("INCR", "k")) * 10_000))
        return eventually(lambda: node.count("k") == 10_003, 2)
    eventually(is_counted, 20)
