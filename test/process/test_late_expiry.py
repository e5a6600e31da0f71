# SPDX-License-Identifier: Apache-2.0
"""Increments expire even if their node learns of the TTL only after it has run out."""
from cluster import wait_digests, wait_mesh
from waiting import eventually


def test_window_ends_although_its_ttl_arrives_late(cluster):
    """The nodes run in turns, so that neither receives the other's write in time."""
    a, b = nodes = cluster.start(2)
    keys = ["k", "h"]
    assert (a.redis().incr("k"), a.redis().hincrby("h", "shared", 1)) == (1, 1)
    eventually(lambda: b.redis().exists(*keys) == len(keys), 10)
    a.stop()
    client = b.redis()
    assert (client.incr("k"), client.hincrby("h", "shared", 1), client.hincrby("h", "new", 1)) == (2, 2, 1)
    assert client.hset("h", "set", 5) == 1
    b.kill()
    a.start().wait_ready()
    assert all(a.redis().pexpire(key, 500) for key in keys)
    eventually(lambda: a.redis().exists(*keys) == 0, 10)

    b.start()
    wait_mesh(nodes, 10)
    eventually(lambda: b.redis().exists(*keys) == 0, 10, "the increments expire")
    wait_digests(nodes, 10)
    assert a.redis().exists(*keys) == 0
    assert (b.redis().incr("k"), b.redis().ttl("k")) == (1, -1)


def test_restarted_keys_outlive_a_concurrent_window(cluster):
    """b restarts the keys, then receives c's increments through a, and only afterwards c's TTL."""
    a, b, c = nodes = cluster.start(3, *cluster.QUICK)

    def count(node, *fields):
        return [node.redis().incr("k"), *(node.redis().hincrby("h", field) for field in fields)]

    def expire(node):
        assert all(node.redis().pexpire(key, 200) for key in "kh")
        eventually(lambda: node.redis().exists("k", "h") == 0, 10)

    for node in nodes:
        node.wait_ready()
    count(b, "old")
    expire(b)
    wait_digests(nodes)
    b.kill()
    count(c, "old", "new")
    wait_digests([a, c])
    a.stop()
    expire(c)
    c.kill()
    b.start().wait_ready()
    assert count(b, "old", "new", "own") == [1, 1, 1, 1]
    a.start()
    wait_digests([a, b], 20)
    c.start()
    wait_digests(nodes, 20)
    assert b.redis().set("timer", 1, px=1100)
    eventually(lambda: not b.redis().exists("timer"), 10, "the TTL has long passed")
    for client in (node.redis() for node in nodes):
        assert (client.get("k"), client.ttl("k"), client.ttl("h")) == (b"1", -1, -1)
        assert client.hgetall("h") == {b"old": b"1", b"new": b"1", b"own": b"1"}
