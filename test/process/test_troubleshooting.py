# SPDX-License-Identifier: Apache-2.0
"""Provokes the symptoms in docs/TROUBLESHOOTING.md, and follows the page. test_waits.py has the slow requests."""
from datetime import datetime, timedelta, timezone

import pytest
import redis

from cluster import ROOT, Cluster, wait_mesh
from power import PoweredNode
from support.budgets import fill_ids
from support.cli import output_at, run_at
from support.levels import EXACT, STRICT, TOLERANT, ask, start, wait_strict
from waiting import eventually

PAGE = " ".join((ROOT / "docs" / "TROUBLESHOOTING.md").read_text().split())


def documented(text):
    assert text in PAGE
    return text


def wait_reason(node, reason):
    eventually(lambda: documented(reason) in node.http.get("/readyz").body.decode(), 15, reason)


def test_too_many_admitted(cluster):
    a, b = start(cluster, 2, *EXACT)
    assert a.redis().incr("limit") == 1
    b.kill()
    assert a.redis().incr("limit") == 2
    assert a.id in output_at(a, "explain", "limit")
    assert b"exact" in ask(a, documented("QUIPU.CONSISTENCY"))
    assert a.metric(documented("quipu_lock_fallbacks_total")) > 0
    eventually(lambda: a.log_lines(f"{documented('exact commands go on without')} {b.id}"))
    assert ask(a, "LPUSH", "hits", 1).startswith(b"-")
    assert a.metric(documented("quipu_unsupported_commands_total")) == 1
    eventually(lambda: a.log_lines("(?i)lpush"))


def test_noreplicas(cluster):
    a, b = wait_strict(cluster.start(2, *STRICT, *TOLERANT, *Cluster.QUICK))
    b.kill()
    eventually(lambda: f"NOREPLICAS {documented('no majority')}" in ask(a, "GET", "n").decode())
    eventually(lambda: documented("down") in output_at(a, "status"))
    output_at(a, "forget", b.id, "--override-vote")
    wait_strict([a])
    assert a.redis().incr("n") == 1


def test_oom(cluster):
    node = cluster.new("--max-memory", "1mb", "--data-dir", "none").start()
    client = node.redis()
    with pytest.raises(redis.ResponseError, match="memory"):
        for batch in range(200):
            client.mset({f"key:{batch}:{i}": 1 for i in range(500)})
    with pytest.raises(redis.ResponseError, match="memory"):  # a small write fits where a large one does not
        for i in range(20000):
            client.incr(f"last:{i}")
    assert client.incr("key:0:0") == 2
    assert f"{node.id} uses over 90 % of --max-memory" in output_at(node, "status", "--check", status=1)
    assert client.info("memory")[documented("maxmemory")] == 1 << 20
    assert client.info("keyspace")["db0"][documented("expires")] == 0
    client.execute_command(*documented("CONFIG SET maxmemory 4gb").split())
    assert client.mset({f"new:{i}": 1 for i in range(500)})
    assert run_at(node, "status", "--check").returncode == 0


@pytest.mark.parametrize("remedy", [("--id-memory", "8mb"), ("--id-window-ms", 1000)], ids=["memory", "window"])
def test_full_id_memory(cluster, remedy):
    nodes = cluster.start(2, "--id-memory", "1mb")
    assert run_at(nodes[0], "status", "--check").returncode == 0
    fill_ids(nodes[0].redis())
    assert b"no room for more ids" in ask(nodes[0], "INCREX", "n", "ID", "a")
    for node in nodes:
        eventually(lambda: f"{node.id} uses over 90 % of --id-memory" in run_at(nodes[1], "status").stderr)
    assert run_at(nodes[1], "status").returncode == 0
    assert remedy[0] in output_at(nodes[1], "status", "--check", status=1)
    for node in nodes:
        node.stop()
        node.start(*remedy).wait_ready()
    wait_mesh(nodes)
    eventually(lambda: run_at(nodes[1], "status", "--check").returncode == 0, 20)
    for node in nodes:
        assert not ask(node, "INCREX", "n", "ID", node.id).startswith(b"-")


def test_nearly_all_connections_in_use(cluster):
    node = cluster.new(prefix=["prlimit", "--nofile=200:200"]).start()
    clients = [node.connect() for _ in range(int(node.metric("quipu_clients_limit")) - 3)]
    for client in clients:
        client.sendall(b"PING\r\n")
        assert client.recv(16) == b"+PONG\r\n"
    assert f"{node.id} uses over 90 % of its client connections" in output_at(node, "status", "--check", status=1)
    for client in clients:
        client.close()
    eventually(lambda: run_at(node, "status", "--check").returncode == 0)


def test_incomplete_invoice(cluster):
    a, b = cluster.start(2, *Cluster.QUICK)
    day = datetime.now(timezone.utc).replace(day=1) - timedelta(days=1)
    invoice = ("usage", "usage:*", "--month", f"{day:%Y-%m}", "--complete")
    output_at(b, "record", "usage:acme", 250, "--at", f"{day:%Y-%m-%d}T12:00:00Z")
    b.kill()
    assert b.id in output_at(a, *invoice, "--timeout", "1s", status=1)
    b.start()
    assert "250" in output_at(a, *invoice)


def test_not_ready_without_a_peer(cluster):
    peer = cluster.new(*Cluster.QUICK)
    node = cluster.new(*Cluster.QUICK, peers=[peer]).start()
    wait_reason(node, "no peer reached yet")
    eventually(lambda: f"{peer.id} has not been reached: connection refused" in run_at(node, "status").stderr.lower())
    peer.start()
    node.wait_ready()


def test_not_ready_in_the_wrong_cluster(cluster):
    peer = cluster.new(*Cluster.QUICK).start()
    node = cluster.new(*Cluster.QUICK, "--data-dir", "none", peers=[peer]).start("--cluster", "other")
    wait_reason(node, "its peers refuse this node")
    assert node.log_lines("refused.*cluster")
    node.kill()
    node.start().wait_ready()


def test_not_ready_with_a_full_disk(cluster):
    disk = PoweredNode(cluster)
    node = disk.node.start()
    node.wait_ready()
    disk.fail_nth("ENOSPC+", "write", 1)
    client = node.connect()
    client.sendall(b"INCR n\r\n")
    wait_reason(node, "writes are refused")
    assert f"the disk of {node.id} is full" in output_at(node, "status", "--check", status=1)
    disk.mend()
    node.wait_ready()
    assert run_at(node, "status", "--check").returncode == 0
    client.close()


def test_node_joins_while_a_member_has_a_full_disk(cluster):
    """The disk fills when GC rewrites an expired key, so that change never becomes durable."""
    disk = PoweredNode(cluster)
    full = disk.node.start()
    full.wait_ready()
    client = full.redis()
    assert client.pipeline().incrby("k", 5).expire("k", 600).set("short", 1, px=1000).execute() == [5, True, True]
    disk.fail_nth("ENOSPC+", "write", 1)
    wait_reason(full, "writes are refused")
    joining = cluster.new()
    joining.flags[joining.flags.index("--peers") + 1] = full.id
    joining.start()
    eventually(lambda: joining.http.get("/v1/counters/k").json.get("value") == 5, 15, "the new node has the count")
    disk.mend()
