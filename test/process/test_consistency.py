# SPDX-License-Identifier: Apache-2.0
"""The read barrier: commands sent one after another to different nodes behave as on one Redis."""
import itertools
import random

import pytest

from raw_resp import Raw, encode
from waiting import eventually

PATIENT = ("--barrier-timeout-ms", 60000, "--peer-timeout-ms", 60000)  # so that a busy machine causes no fallback
FRESH = ("--consistency", "fresh")
OK = b"+OK\r\n"


def consistency(node):
    return node.http.get("/count?consistency=fresh").headers["Quipu-Consistency"]


def start(cluster, count, *flags):
    nodes = cluster.start(count, *flags)
    for node in nodes:
        node.wait_ready()
        eventually(lambda: consistency(node) == "fresh", 10, "a barrier completes")
    return nodes


def connect(nodes):
    return [Raw(node.host, node.port) for node in nodes]


def waits(node):
    return node.metric("quipu_barrier_waits_total")


@pytest.mark.parametrize("mode", [("--durability", "sync"), ("--durability", "async"), ("--data-dir", "none")])
def test_fresh_limit_and_reset_are_exact(cluster, mode):
    a, b, c = clients = [node.redis() for node in start(cluster, 3, *PATIENT, *FRESH, *mode)]
    counts = [clients[i % 3].incr("limit") for i in range(600)]
    assert sum(count <= 100 for count in counts) == 100
    assert counts == list(range(1, 601))
    for key in range(30):
        assert (a.incrby(key, 6), b.delete(key), c.incrby(key, 6), a.get(key)) == (6, 1, 6, b"6")


def test_fresh_connections_answer_as_one_redis(cluster, redis_port):
    clients, reference = connect(start(cluster, 3, *PATIENT)), Raw("127.0.0.1", redis_port)
    assert [client.ask("QUIPU.CONSISTENCY", "FRESH") for client in clients] == [OK] * 3
    steps = ["INCRBY k 6", "DECR k", "GET k", "DEL k", "SET k 3", "SET k 4 NX", "GETDEL k", "EXPIREAT k 4000000000",
             "EXPIREAT k 4000000007 NX", "EXPIRETIME k", "PERSIST k", "MULTI; INCR k; EXISTS h; EXEC", "DBSIZE",
             "EVAL return(redis.call('INCR',KEYS[1])) 1 k", "HINCRBY h f 2", "HGETALL h", "DEL h", "KEYS k*"]
    dice = random.Random(1)
    for index in range(400):
        commands = [command.split() for command in dice.choice(steps).split(";")]
        assert dice.choice(clients).ask_all(commands) == reference.ask_all(commands), (index, commands)


def test_expire_finds_a_key_just_created_on_another_node(cluster):
    clients = connect(start(cluster, 3, *PATIENT))
    forms = ["EXPIRE {} 900", "PEXPIRE {} 900000 NX", "EXPIREAT {} 4000000000", "PEXPIREAT {} 4000000000000",
             "GETEX {} EX 900", "MULTI; INCR other; EXPIRE {} 900; EXEC", "PING; EXPIRE none 9; EXPIRE {} 900; PING"]
    for key, form in zip(range(210), itertools.cycle(forms)):
        first, second = clients[key % 3], clients[(key + 1) % 3]
        assert first.ask("INCR", key) == b":1\r\n"
        second.ask_all(command.split() for command in form.format(key).split(";"))
        assert int(second.ask("TTL", key)[1:]) > 0, form
    for key in range(1000, 1020):
        assert clients[0].ask("SET", key, 1, "EX", 900) == OK
        assert clients[1].ask("PERSIST", key) == b":1\r\n"


def test_only_a_miss_waits_and_a_pipeline_waits_once(cluster):
    node, _ = start(cluster, 2, *PATIENT)
    client, monitor = connect([node, node])
    before = waits(node)
    client.ask_all([("GET", "a"), ("INCR", "a"), ("PEXPIRE", "a", 900000), ("PEXPIRE", "a", 9, "NX"),
                    ("MULTI",), ("INCR", "b"), ("PEXPIRE", "b", 900000), ("EXEC",), ("GETEX", "none")])
    assert client.ask("EVAL", "return redis.call('PEXPIRE', KEYS[1], 9)", 1, "none") == b":0\r\n"
    assert waits(node) == before
    assert monitor.ask("MONITOR") == OK
    assert client.ask_all(("EXPIRE", key, 9) for key in range(100)) == [b":0\r\n"] * 100
    assert waits(node) == before + 1
    assert [monitor.read().split()[-2] for _ in range(100)] == [b'"%d"' % key for key in range(100)]
    assert node.redis().info("commandstats")["cmdstat_expire"]["calls"] == 100
    client.socket.sendall(encode(("CLIENT", "REPLY", "SKIP")) + encode(("EXPIRE", "none", 9)))
    assert client.ask("PING") == b"+PONG\r\n"


def test_consistency_of_a_connection(cluster):
    node, = start(cluster, 1, *FRESH)
    client, = connect([node])
    assert client.ask_all([("QUIPU.CONSISTENCY",), ("quipu.consistency", "local"), ("QUIPU.CONSISTENCY",), ("RESET",),
                           ("QUIPU.CONSISTENCY",)]) == [b"$5\r\nfresh\r\n", OK, b"$5\r\nlocal\r\n", b"+RESET\r\n",
                                                        b"$5\r\nfresh\r\n"]
    for wrong in (["strong"], [""], ["fresh", "local"]):
        assert b"fresh or local" in client.ask("QUIPU.CONSISTENCY", *wrong)
    assert client.ask("QUIPU.COXSISTENCY").startswith(b"-ERR unknown command")
    before = waits(node)
    assert client.ask("INCR", "k") == b":1\r\n"
    assert waits(node) == before, "a node without peers does not wait"
    assert node.http.get("/v1/counters/k").headers["Quipu-Consistency"] == "fresh"
    assert "Quipu-Consistency" not in node.http.get("/v1/counters/k?consistency=local").headers
    assert "Quipu-Consistency" not in node.http.get("/readyz").headers


def test_fresh_http_requests(cluster):
    nodes = start(cluster, 3, *PATIENT)
    path = "/v1/counters/k/increment?consistency=fresh"
    answers = [nodes[i % 3].http.post(path, {"upper": 20, "ttl_ms": 900000, "only_new": True}) for i in range(60)]
    assert [answer.json["applied"] for answer in answers] == [1] * 20 + [0] * 40
    assert nodes[0].http("DELETE", "/v1/counters/k?consistency=fresh").status == 204
    answers.append(nodes[1].http.get("/v1/counters/k?consistency=fresh"))
    assert answers[-1].status == 404
    answers.append(nodes[2].http.post(path + "&ack=2"))
    assert (answers[-1].json["value"], answers[-1].json["acked"]) == (1, 2)
    assert {answer.headers["Quipu-Consistency"] for answer in answers} == {"fresh"}
    for query in ("consistency=strong", "consistency", "consistency=fresh&consistency=local"):
        answer = nodes[0].http.get(f"/v1/counters/k?{query}")
        assert answer.status == 400 and "fresh or local" in answer.json["detail"]


def test_a_frozen_peer_costs_one_timeout(cluster):
    a, b, frozen = start(cluster, 3, *PATIENT, *FRESH, "--barrier-timeout-ms", 2000)
    clients, before = [a.redis(), b.redis()], a.metric("quipu_barrier_fallbacks_total")
    frozen.freeze()
    assert [clients[i % 2].incr("k") for i in range(100)] == list(range(1, 101))
    assert a.metric("quipu_barrier_timeouts_total") == 1
    assert a.metric("quipu_barrier_fallbacks_total") == before + 50
    assert consistency(a) == "local"
    frozen.thaw()
    assert frozen.redis().incr("k") == 101
    eventually(lambda: consistency(a) == "fresh", 10, "the peer counts again")
    assert clients[0].incr("k") == 102


def test_a_wait_ends_with_its_client_or_the_peer(cluster):
    node, peer = start(cluster, 2, *PATIENT, *FRESH)
    killed, patient, other = connect([node] * 3)
    victim, before = int(killed.ask("CLIENT", "ID")[1:]), waits(node)
    peer.freeze()
    killed.send("INCRBY", "k", 100)
    patient.send("INCR", "k")
    eventually(lambda: waits(node) == before + 2, 10, "both clients wait")
    assert other.ask("CLIENT", "KILL", "ID", victim) == b":1\r\n"
    with pytest.raises((EOFError, ConnectionError)):
        killed.read()
    peer.kill()
    assert patient.read() == b":1\r\n"
    assert consistency(node) == "local"
    assert node.metric("quipu_barrier_timeouts_total") == 0
