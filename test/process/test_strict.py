# SPDX-License-Identifier: Apache-2.0
"""The level `strict` on real nodes: it keeps every acknowledged write through failures, or says that it cannot."""
import shutil
import time

import pytest

from cluster import wait_mesh
from raw_resp import encode
from sharding import start_shards
from support.counting import Counting
from support.hosts import cut, start_hosts  # noqa: F401 (fixture)
from support.levels import (PATIENT, REFUSED, STRICT, TOKEN_BUCKET, TOLERANT, UNCONFIRMED, ask, connect, on_all,
                            wait_strict)
from test_partition import network  # noqa: F401 (fixture)
from waiting import SLOW, eventually


def start(cluster, count, *flags):
    nodes = cluster.start(count, *STRICT, *flags)
    nodes[0].flags += ["--peers", nodes[-1].id]  # or with an empty disk it would be a cluster of its own
    return wait_strict(nodes)


@pytest.mark.parametrize("count, mode", [(3, ()), (3, ("--durability", "async")), (2, ("--data-dir", "none")), (1, ())])
def test_limiters_admit_exactly_their_limit(cluster, count, mode):
    nodes = wait_strict(cluster.start(count, *STRICT, *PATIENT, *mode))
    values = on_all(nodes, lambda client: [client.incr("window") for _ in range(20)])
    assert sorted(values) == list(range(1, 80 * count + 1))
    assert sum(on_all(nodes, lambda client: [client.eval(TOKEN_BUCKET, 1, "bucket", 10) for _ in range(5)])) == 10
    answer = nodes[0].http.post("/v1/counters/window/increment", {})
    assert (answer.json["value"], answer.headers["Quipu-Consistency"]) == (80 * count + 1, "strict")
    assert nodes[0].metric("quipu_strict_turns_total") > 20


def test_pipelines_transactions_and_long_commands_reply_in_order(cluster):
    a, b, _ = start(cluster, 3, *PATIENT)
    client = connect(a)
    assert client.ask_all([("INCR", "k"), ("WAIT", 2, 0), ("PING",), ("MULTI",), ("INCR", "k"), ("KEYS", "k"),
                           ("EXEC",), ("CLIENT", "REPLY", "ON"), ("GET", "k")]) == [
        b":1\r\n", b":2\r\n", b"+PONG\r\n", b"+OK\r\n", b"+QUEUED\r\n", b"+QUEUED\r\n",
        b"*2\r\n:2\r\n*1\r\n$1\r\nk\r\n", b"+OK\r\n", b"$1\r\n2\r\n"]
    assert set(client.ask_all((("INCR", f"key:{i}") for i in range(20_000)), batch=5000)) == {b":1\r\n"}
    assert len(b.redis().keys("key:*")) == 20_000
    assert client.ask_all([("FLUSHALL",), ("INCR", "k"), ("QUIT",)]) == [b"+OK\r\n", b":1\r\n", b"+OK\r\n"]
    assert b.redis().dbsize() == 1


@pytest.mark.parametrize("fault", ["kill", "freeze"])
def test_a_failed_node_costs_the_others_no_error(cluster, fault):
    *survivors, failing = start(cluster, 3, *TOLERANT)
    with Counting(survivors) as counting:
        assert ask(failing, "INCR", "own") == b":1\r\n"
        getattr(failing, fault)()
        counting.progress()
        assert ask(survivors[0], "INCR", "own") == b":2\r\n"
        failing.start() if fault == "kill" else failing.thaw()
        wait_strict([failing])
        assert ask(failing, "INCR", "own") == b":3\r\n"


def test_a_rolling_restart_causes_no_error(cluster):
    nodes = start(cluster, 3, *TOLERANT)
    for node in nodes:
        with Counting([other for other in nodes if other is not node]) as counting:
            node.stop()
            counting.progress()
            node.start().wait_ready()
            wait_mesh(nodes)
    assert len({ask(node, "GET", "busy") for node in nodes}) == 1


def test_without_a_majority_nothing_runs_and_other_levels_go_on(cluster):
    a, b, c = start(cluster, 3)
    client = connect(a)
    b.kill()
    c.freeze()
    eventually(lambda: client.ask("GET", "k").startswith(REFUSED))
    began = time.monotonic()
    replies = client.ask_all([("INCR", "k"), ("EVAL", "return redis.call('INCR', 'k')", 0), ("MULTI",), ("INCR", "k"),
                              ("EXEC",), ("QUIPU.CONSISTENCY", "local"), ("INCR", "k")])
    assert time.monotonic() - began < 1 * SLOW
    assert [reply.startswith(REFUSED) for reply in replies] == [True, True, False, False, True, False, False]
    assert replies[-1] == b":1\r\n"
    answer = a.http.post("/v1/counters/k/increment", {})
    assert (answer.status, answer.json["type"]) == (503, "urn:quipu:problem:no-replicas")
    assert not answer.json["indeterminate"] and answer.headers["Retry-After"] == "1"
    assert a.http.get("/count").json["error"].startswith("NOREPLICAS ")
    assert a.http.post("/v1/counters/k/increment?consistency=exact", {}).json["value"] == 2
    assert a.http.get("/v1/backup").status == 200
    assert a.metric("quipu_strict_refusals_total") >= 5
    c.thaw()
    eventually(lambda: ask(c, "GET", "k") == b"$1\r\n2\r\n", 15)


@pytest.mark.parametrize("protocol", ["resp", "http"])
def test_a_command_that_loses_its_majority_is_unconfirmed_and_undone_until_it_is_decided(cluster, protocol):
    a, b = start(cluster, 2, *TOLERANT)
    client = connect(a)
    assert client.ask_all([("GET", "k")]) + client.ask_all([("GET", "k")]) == [b"$-1\r\n"] * 2
    b.freeze()  # a still has its permission
    if protocol == "resp":
        client.socket.sendall(b"".join(map(encode, [("INCR", "k"), ("PING",), ("GET", "k"),
                                                    ("QUIPU.CONSISTENCY", "local"), ("INCR", "other")])))
        assert [client.read()[:len(UNCONFIRMED)] for _ in range(5)] == [
            UNCONFIRMED, b"+PONG\r\n", UNCONFIRMED, b"+OK\r\n", b":1\r\n"]
    else:
        answer = a.http.post("/v1/counters/k/increment", {})
        assert (answer.status, answer.json["indeterminate"]) == (424, True)
        assert answer.json["detail"].startswith("UNCONFIRMED ") and "Quipu-Consistency" not in answer.headers
    assert a.metric("quipu_strict_unconfirmed_total") == (2 if protocol == "resp" else 1)
    assert a.metric("quipu_strict_abandoned_total") == 1
    assert connect(a).ask_all([("QUIPU.CONSISTENCY", "local"), ("GET", "k")])[1] == b"$-1\r\n"
    b.thaw()
    eventually(lambda: ask(b, "GET", "k") == b"$1\r\n1\r\n", 15)  # a is part of every majority


def test_other_levels_and_subscribers_share_a_node_with_strict_clients(cluster):
    a, b, c = nodes = start(cluster, 3, *TOLERANT, "--workers", 2)
    a.redis().config_set("notify-keyspace-events", "KEA")
    subscriber = a.redis().pubsub()
    subscriber.subscribe("__keyspace@0__:local")
    assert subscriber.get_message(timeout=10)["type"] == "subscribe"
    with Counting([a, a, b, c]):
        for level in "local", "fresh", "exact":
            client = connect(a)
            client.ask("QUIPU.CONSISTENCY", level)
            assert [client.ask("INCR", level) for _ in range(30)] == [b":%d\r\n" % i for i in range(1, 31)]
        assert subscriber.get_message(timeout=10)["type"] == "message"
    assert not any(node.metric("quipu_strict_abandoned_total") for node in nodes)


def test_a_large_write_is_one_proposal_or_takes_a_turn_for_each_slice(cluster):
    a, b, _ = nodes = start(cluster, 3, *PATIENT)
    client = connect(a)
    for count in 20_000, 110_000:  # the second is not held against other clients
        client.ask_all(("SADD", "set", *range(first, first + 5000)) for first in range(0, count, 5000))
        assert client.ask("RENAME", "set", "moved") == b"+OK\r\n"
        assert ask(b, "SCARD", "moved") == b":%d\r\n" % count
    assert client.ask_all([("MULTI",), ("DEL", "moved"), ("WAIT", 2, 0), ("EXEC",)])[-1].startswith(b"*2\r\n:1\r\n")
    assert ask(b, "DBSIZE") == b":0\r\n"
    assert not any(node.metric("quipu_strict_abandoned_total") for node in nodes)


def test_a_node_with_an_empty_disk_does_not_vote_until_it_has_caught_up(cluster):
    a, b, c = start(cluster, 3)
    c.kill()
    wait_strict([a])
    assert ask(a, "INCR", "k") == b":1\r\n"
    a.kill()
    b.kill()
    shutil.rmtree(a.data)
    a.start()
    c.start()
    wait_mesh([a, c])
    for node in a, c:  # two of three, but neither has the increment
        node.wait_ready()
        assert ask(node, "INCR", "k").startswith(REFUSED)
    b.start()
    wait_strict([a, b, c])
    b.kill()
    wait_strict([a])
    assert ask(a, "INCR", "k") == b":2\r\n"


def test_a_new_node_replaces_a_dead_one(cluster):
    a, b, c = start(cluster, 3, *TOLERANT)
    c.kill()
    assert ask(a, "INCR", "k") == b":1\r\n"
    d, = wait_strict([cluster.new(*STRICT, *TOLERANT, peers=[a]).start()])
    eventually(lambda: ask(a, "QUIPU.FORGET", c.id) == b"+OK\r\n", 15)
    eventually(lambda: all(node.members().get(c.id, {"state": "left"})["state"] == "left" for node in (b, d)))
    wait_strict([a, b, d])
    a.kill()
    assert ask(d, "INCR", "k") == b":2\r\n"


def test_a_joining_member_does_not_count_until_it_has_caught_up(cluster):
    a, b, c = start(cluster, 3, *TOLERANT)
    assert ask(a, "INCR", "k") == b":1\r\n"
    c.kill()
    a.freeze()  # so that d can send its greeting, but gets no data
    d = cluster.new(*STRICT, *TOLERANT, peers=[a]).start()
    connect(d).ask_all([("QUIPU.CONSISTENCY", "local"), ("GET", "k")])  # waits for the first attempt to connect
    d.freeze()
    a.thaw()

    def is_recorded():
        """The handshake takes several turns. Only one of the two runs at a time."""
        if d.id in a.members():
            return True
        a.freeze()
        d.thaw()
        d.members()
        d.freeze()
        a.thaw()
        return False
    eventually(is_recorded)
    eventually(lambda: d.id in b.members())
    wait_strict([a, b])
    with Counting([a, b]):
        d.thaw()
        wait_strict([d])
    assert ask(d, "GET", "busy") == ask(a, "GET", "busy")


def test_a_node_that_has_never_met_its_peers_refuses(cluster):
    node = cluster.new(*STRICT, peers=[cluster.new()]).start()
    assert ask(node, "INCR", "k").startswith(REFUSED)


def test_it_is_refused_without_garbage_collection(cluster):
    a, _ = cluster.start(2, *STRICT, "--reclaim", "off")
    a.wait_ready()
    reply = ask(a, "INCR", "k")
    assert reply.startswith(REFUSED) and b"--reclaim on" in reply


def test_a_cut_link_causes_no_error_and_a_partition_stops_only_the_minority(start_hosts):  # noqa: F811
    a, b, c = nodes = wait_strict(start_hosts(3, *STRICT, *TOLERANT))
    with Counting(nodes) as counting, cut(a, c):
        counting.progress()
    wait_mesh(nodes)
    with Counting([a, b]) as counting:
        with cut(a, c), cut(b, c):
            counting.progress()
            eventually(lambda: ask(c, "GET", "busy").startswith(REFUSED), 15)
            assert ask(c, "INCR", "busy").startswith(REFUSED)
            assert c.http.post("/v1/counters/usage/increment?consistency=local", {}).json["value"] == 1
        wait_strict([c])
    assert ask(c, "GET", "busy") == ask(a, "GET", "busy")


def test_a_region_serves_and_restarts_while_another_is_down(cluster):
    near = start(cluster, 3, *TOLERANT, "--region", "eu")
    far = cluster.new(*STRICT, *TOLERANT, "--region", "us", peers=near).start()
    wait_mesh([*near, far])
    wait_strict([*near, far])
    far.freeze()
    with Counting(near):
        far.kill()
    for node in near:
        with Counting([other for other in near if other is not node]):
            node.stop()
            node.start()
            wait_strict([node])
    total = ask(near[0], "GET", "busy")
    far.start()
    eventually(lambda: ask(far, "GET", "busy") == total, 15)
    for node in far, *near:
        node.kill()
    wait_strict([far.start()])
    assert ask(far, "INCR", "own") == b":1\r\n"
    for node in near[:2]:
        node.start()
    eventually(lambda: ask(near[0], "GET", "own") == b"$1\r\n1\r\n", 15)


def test_each_shard_has_its_own_majority(cluster):
    first, second = start_shards(cluster, 2, 3, *STRICT, *TOLERANT)
    key, other = first.key(), second.key()
    for shard in first, second:
        eventually(lambda: all(ask(node, "GET", shard.key()) == b"$-1\r\n" for node in shard.nodes), 15)
    assert [ask(node, "INCR", key) for node in first.nodes] == [b":1\r\n", b":2\r\n", b":3\r\n"]
    for node in first.nodes[0], *second.nodes[:2]:
        node.kill()
    assert [ask(node, "INCR", key) for node in first.nodes[1:]] == [b":4\r\n", b":5\r\n"]
    alone = second.nodes[2]
    eventually(lambda: ask(alone, "GET", other).startswith(REFUSED))
    assert ask(alone, "INCR", other).startswith(REFUSED)
    assert ask(alone, "INCR", key).startswith(b"-MOVED ")
    assert alone.http.post(f"/v1/counters/{key}/increment", {}).status == 307
    second.nodes[0].start()
    eventually(lambda: ask(alone, "GET", other) == b"$-1\r\n", 15)
    assert ask(alone, "INCR", other) == b":1\r\n"
