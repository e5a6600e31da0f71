# SPDX-License-Identifier: Apache-2.0
"""Decisions on shared state: concurrent clients on all nodes under `exact`, and nodes that stall, die or restart."""
import itertools
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import wait_mesh
from raw_resp import encode
from support.levels import EXACT, PATIENT, STALL_S, TOKEN_BUCKET, connect, level, on_all, start, wait_exact
from test_cli import on_terminal
from waiting import SLOW, eventually, pass_time


def stall(node, meanwhile):
    node.freeze()
    result = meanwhile()
    pass_time(STALL_S)
    return result


@pytest.mark.parametrize("mode", [("--durability", "sync"), ("--durability", "async"), ("--data-dir", "none")])
def test_limiters_admit_exactly_their_limit(cluster, mode):
    nodes = start(cluster, 3, *PATIENT, *EXACT, *mode)
    assert sorted(on_all(nodes, lambda client: [client.incr("window") for _ in range(50)])) == list(range(1, 601))
    assert sum(on_all(nodes, lambda client: [client.eval(TOKEN_BUCKET, 1, "bucket", 10) for _ in range(5)])) == 10

    def take(pipe):
        used = int(pipe.get("watched") or 0)
        pipe.multi()
        pipe.set("watched", min(used + 1, 20))
        return used < 20
    assert sum(on_all(nodes, lambda client: [client.transaction(take, "watched", value_from_callable=True)
                                             for _ in range(3)])) == 20


def test_other_nodes_take_turns_during_a_large_delete(cluster):
    a, b, c = start(cluster, 3, *PATIENT, *EXACT)
    fields, lengths = 101_000, set()  # up to 100,000, readers wait and see the key whole
    deleting, reading = connect(a), b.redis()
    for first in range(0, fields, 1000):
        a.redis().hset("large", mapping=dict.fromkeys(range(first, first + 1000), 1))

    def delete():
        return deleting.ask("DEL", "large"), c.redis().hlen("large")
    with ThreadPoolExecutor(1) as pool:
        deletion = pool.submit(delete)
        while not deletion.done():
            lengths.add(reading.hlen("large"))
    assert deletion.result() == (b":1\r\n", 0)
    assert lengths - {0, fields}


def test_a_ban_outlasts_the_next_hit_on_another_node(cluster):
    a, b, _ = nodes = start(cluster, 3, *PATIENT, *EXACT)
    banning, hitting = connect(a), connect(b)

    def hit(key):
        return [("MULTI",), ("SET", key, 0, "EX", 2, "NX"), ("INCR", key), ("EXEC",)]
    for key in range(100):
        banning.ask("SET", key, 6, "EX", 3600)
        assert hitting.ask_all(hit(key))[-1] == b"*2\r\n$-1\r\n:7\r\n"
    assert all(node.redis().ttl(key) > 3000 for node in nodes for key in (0, 50, 99))


@pytest.mark.parametrize("consistency", ["local", "fresh", "exact"])
def test_a_woken_node_catches_up_before_it_decides(cluster, consistency):
    """Its clients' requests are already in its sockets when it wakes."""
    a, _, c = nodes = start(cluster, 3, "--consistency", consistency, "--barrier-timeout-ms", 500)
    a.redis().hincrby("usage", "customer", 100)
    eventually(lambda: c.redis().hget("usage", "customer") == b"100")
    other, seeding, hitting, collecting = connect(a), connect(c), connect(c), connect(c)
    assert [client.ask("PING") for client in (seeding, hitting, collecting)] == [b"+PONG\r\n"] * 3
    collect, keys = [("MULTI",), ("HVALS", "usage"), ("DEL", "usage"), ("EXEC",)], range(300)

    def decide_elsewhere():
        other.ask_all(command for key in keys for command in (("SET", key, 1000, "NX", "EX", 600),
                                                              ("INCRBY", key, 500)))
        other.ask("SET", "banned", 6, "EX", 3600)
        return other.ask_all(collect)[-1]
    assert stall(c, decide_elsewhere) == b"*2\r\n*1\r\n$3\r\n100\r\n:1\r\n"
    seeding.socket.sendall(b"".join(encode(("SET", key, 1500, "NX", "EX", 600)) for key in keys))
    hitting.socket.sendall(encode(("SET", "banned", 0, "EX", 2, "NX")) + encode(("INCR", "banned")))
    collecting.socket.sendall(b"".join(map(encode, collect)))
    c.thaw()
    assert {seeding.read() for _ in keys} == {b"$-1\r\n"}
    assert [hitting.read(), hitting.read()] == [b"$-1\r\n", b":7\r\n"]
    assert [collecting.read() for _ in collect][-1] == b"*2\r\n*0\r\n:0\r\n"
    for node in nodes:
        assert set(node.redis().mget(keys)) == {b"1500"} and node.redis().ttl("banned") > 3000
    assert c.metric("quipu_stalls_total") >= 1


def test_a_restarted_node_catches_up_but_increments_do_not_wait(cluster):
    a, b = start(cluster, 2, *PATIENT)
    b.increment()
    b.kill()
    assert a.redis().set("k", 5)
    a.freeze()
    b.start()
    deciding = connect(b)
    deciding.send("SETNX", "k", 9)
    eventually(lambda: b.metric("quipu_catch_up_waits_total") == 1)
    assert b.redis().incr("other") == 1 == b.increment(counter="another")
    a.thaw()
    assert deciding.read() == b":0\r\n"


@pytest.mark.parametrize("fault", ["kill", "freeze", "stop"])
def test_a_failed_node_costs_the_others_one_timeout_and_no_error(cluster, fault):
    *survivors, failing = nodes = start(cluster, 3, *EXACT)
    assert failing.redis().incr("k") == 1 and survivors[0].redis().incr("k") == 2
    assert failing.redis().get("k") == b"2", "it holds the lock when it fails"
    getattr(failing, fault)()

    def timed(client):
        began = time.monotonic()
        return client.incr("k"), time.monotonic() - began
    values, waits = zip(*on_all(survivors, lambda client: [timed(client) for _ in range(25)], 2))
    assert sorted(values) == list(range(3, 103)) and max(waits) < 0.6 * SLOW
    assert level(survivors[0]) == "local" and survivors[0].metric("quipu_lock_fallbacks_total") > 0
    (failing.thaw if fault == "freeze" else failing.start)()
    assert sorted(on_all(nodes, lambda client: [client.incr("k") for _ in range(10)], 2)) == list(range(103, 163))
    wait_exact(nodes)


def test_a_long_script_is_awaited_but_an_idle_or_slow_client_is_not(cluster):
    a, b = start(cluster, 2, *EXACT, "--barrier-timeout-ms", 400, "--script-timeout-ms", 1000)
    unread, unfinished, watching, scripted = (connect(a) for _ in range(4))
    a.redis().hset("large", mapping=dict.fromkeys(range(5000), 1))
    unread.socket.sendall(encode(("HGETALL", "large")) * 300)
    unfinished.socket.sendall(encode(("GET", "k")) + encode(("INCR", "k"))[:-3])
    assert watching.ask_all([("WATCH", "k"), ("MULTI",), ("INCR", "k")])[-1] == b"+QUEUED\r\n"
    assert b.redis().incr("k") == 1
    assert watching.ask("EXEC") == b"*-1\r\n"
    timeouts, waits = b.metric("quipu_barrier_timeouts_total"), b.metric("quipu_lock_waits_total")
    scripted.send("EVAL", "redis.call('INCR', KEYS[1]) while true do end", 1, "k")
    eventually(lambda: b.redis().get("k") == b"2", 10, "the script's write is seen")
    assert b"time limit" in scripted.read() and b.metric("quipu_lock_waits_total") > waits
    assert b.metric("quipu_barrier_timeouts_total") == timeouts


def test_level_of_a_connection_or_request(cluster):
    nodes = start(cluster, 3, *PATIENT)
    clients = [connect(node) for node in nodes]
    for client in clients:
        assert client.ask_all([("QUIPU.CONSISTENCY", "EXACT"), ("QUIPU.CONSISTENCY",)])[1] == b"$5\r\nexact\r\n"

    def over_http(node):
        http = node.new_http()
        return [http.post("/v1/counters/k/increment?consistency=exact").json["value"] for _ in range(40)]
    with ThreadPoolExecutor(6) as pool:
        results = [pool.map(over_http, nodes),
                   pool.map(lambda client: [int(client.ask("INCR", "k")[1:]) for _ in range(40)], clients)]
        assert sorted(value for result in results for values in result for value in values) == list(range(1, 241))
    clients[0].ask_all(("SET", key, 1) for key in range(20000))
    assert clients[1].ask("FLUSHALL") == b"+OK\r\n" and clients[2].ask("DBSIZE") == b":0\r\n"


def test_only_nodes_of_one_region_wait_for_each_other(cluster):
    a, b = start(cluster, 2, *PATIENT, *EXACT, "--region", "eu")
    far = cluster.new(*PATIENT, "--region", "us", peers=[a]).start()
    wait_mesh([a, b, far])
    for node in a, b:
        eventually(lambda: node.members()[far.id].get("region") == "us")
    assert [a.members()[b.id][field] for field in ("consistency", "region")] == ["exact", "eu"]
    shown = on_terminal("status", node=a, environment={"NO_COLOR": "1"}).splitlines()
    assert f"consistency exact, region eu: {', '.join(sorted([a.id, b.id]))}" in shown
    assert f"consistency local, region us: {far.id}" in shown
    far.freeze()
    assert sorted(on_all([a, b], lambda client: [client.incr("k") for _ in range(10)])) == list(range(1, 81))
    assert (level(a), level(b, "fresh")) == ("exact", "fresh")
    assert connect(a).ask_all([("QUIPU.CONSISTENCY", "local"), ("EXPIRE", "missing", 9)])[1] == b":0\r\n"
    far.thaw()
    eventually(lambda: far.redis().get("k") == b"80")


def test_an_unknown_script_waits_one_barrier_timeout(cluster):
    node, peer = start(cluster, 2, "--barrier-timeout-ms", 100)
    peer.freeze()
    began = time.monotonic()
    assert connect(node).ask("EVALSHA", "0" * 40, 0).startswith(b"-NOSCRIPT")
    assert time.monotonic() - began < 0.6 * SLOW


def test_writes_wait_while_a_node_changes_its_replica_id(cluster):
    """A busy node that restarts while a member is away does that, in order to go on collecting garbage."""
    node, peer, _ = nodes = start(cluster, 3, "--outage-grace-ms", 500)
    node.increment()
    for each in nodes:
        each.kill()
    peer.start()
    node.start().wait_ready()
    client = eventually(lambda: node.redis() if node.redis().expire("default", 600) else None)

    def create_keys(number):
        with client.pipeline(transaction=False) as pipe:
            for key in range(2000):
                pipe.set(f"{number}:{key}", 1, px=1)
            pipe.execute()

    def until_rotated(write):
        rounds = itertools.count()
        eventually(lambda: [write(next(rounds)) for _ in range(5)] and node.log_lines("new replica ID"), 40)
        return next(rounds)
    http = node.new_http()
    writers = [lambda _: client.incr("k"), lambda _: client.pipeline().incr("k").execute(),
               lambda _: client.eval("return redis.call('INCR', KEYS[1])", 1, "k"),
               lambda _: http.post("/v1/counters/k/increment").json["value"], create_keys]
    with ThreadPoolExecutor(len(writers)) as pool:
        counts = list(pool.map(until_rotated, writers))
    assert int(client.get("k")) == sum(counts[:-1])
