# SPDX-License-Identifier: Apache-2.0
"""Bulk work beside clients of `exact` and `strict`. The simulator checks how long they wait."""
import contextlib
import importlib
import socket

import pytest

from cluster import QUIPU, ROOT
from raw_resp import encode
from support.levels import EXACT, PATIENT, TOLERANT, connect, start
from waiting import eventually

KEYS = 60_000


def increments(count):
    return b"".join(encode(("INCR", f"k:{number}")) for number in range(count))


def local_client(node):
    client = connect(node)
    assert client.ask("QUIPU.CONSISTENCY", "local") == b"+OK\r\n"
    return client


def fill(node, count):
    with contextlib.closing(local_client(node)) as client:
        assert set(client.ask_all([("INCR", f"k:{number}") for number in range(count)], batch=2000)) == {b":1\r\n"}


@pytest.mark.parametrize("level", ["exact", "strict"])
def test_no_value_repeats_and_no_client_fails_during_bulk_work(level, monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "bench")
    bulk_events, servers = importlib.import_module("bulk_events"), importlib.import_module("servers")
    config = servers.Config(nodes=3, sync=True, consistency=level, barrier_timeout_ms=2000)
    with servers.running(servers.Product("Quipu", [str(QUIPU)], True), config) as nodes:
        cluster = bulk_events.Cluster(nodes, config, 10_000)
        cluster.run_events()
        assert (cluster.repeated, cluster.errors) == (0, [])
        assert int(nodes[0].call("GET", "probe")) == 1 + cluster.replies


def test_the_benchmark_prints_each_error_with_its_event(monkeypatch, capsys):
    monkeypatch.syspath_prepend(ROOT / "bench")
    bulk_events, servers = importlib.import_module("bulk_events"), importlib.import_module("servers")
    config = servers.Config()
    with servers.running(servers.Product("Quipu", [str(QUIPU)], True), config) as nodes:
        cluster = bulk_events.Cluster(nodes, config, 10)
        nodes[0].call("DEL", "probe")
        nodes[0].call("HINCRBY", "probe", "field", 1)
        with cluster.clients("flush", nodes):
            pass
        cluster.print_errors()
    printed = capsys.readouterr().err
    assert f"{len(cluster.errors)} times: flush, port {nodes[0].port}: -WRONGTYPE" in printed
    assert "listening on" in printed


def test_bulk_writers_are_paced_only_once_the_lock_has_been_used(cluster):
    a, b, _ = cluster.start(3, *PATIENT)
    fill(a, KEYS)
    assert a.metric("quipu_bulk_waits_total") == 0
    assert b.http.get("/count?consistency=exact").status == 200
    assert a.redis().flushdb()
    assert a.metric("quipu_bulk_waits_total") > 0


def test_a_paced_client_may_send_everything_and_close(cluster):
    a, b, _ = start(cluster, 3, *PATIENT, *EXACT)
    with contextlib.closing(local_client(a)) as client:
        client.socket.sendall(b"CLIENT REPLY OFF\r\n" + increments(KEYS))
        client.socket.shutdown(socket.SHUT_WR)
        assert client.socket.recv(1) == b""
    assert a.redis().dbsize() == KEYS
    eventually(lambda: b.redis().dbsize() == KEYS, 30, "a peer has the keys")
    assert a.metric("quipu_bulk_waits_total") > 0


def test_a_frozen_peer_does_not_stop_a_bulk_writer(cluster):
    a, _, c = start(cluster, 3, *TOLERANT, "--peer-timeout-ms", 60000, *EXACT)
    c.freeze()
    fill(a, KEYS)
    c.thaw()
    eventually(lambda: c.redis().dbsize() == KEYS, 30, "the peer catches up")
