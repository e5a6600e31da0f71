# SPDX-License-Identifier: Apache-2.0
"""Increments expire even if their node learns of the TTL only after it has run out."""
import pytest

from cluster import wait_digests, wait_mesh
from test_versions import build, commit_of, listed_versions
from waiting import eventually


@pytest.mark.parametrize("setter", ["current", "0.2.0"])
def test_window_ends_although_its_ttl_arrives_late(cluster, setter):
    """The nodes run in turns, so that neither receives the other's write in time."""
    a, b = nodes = cluster.start(2)
    has_hash = setter == "current"
    keys = ["k", "h"] if has_hash else ["k"]
    assert a.redis().incr("k") == 1
    if has_hash:
        assert a.redis().hincrby("h", "shared", 1) == 1
    eventually(lambda: b.redis().exists(*keys) == len(keys), 10)
    a.stop()
    assert b.redis().incr("k") == 2
    if has_hash:
        client = b.redis()
        assert (client.hincrby("h", "shared", 1), client.hincrby("h", "new", 1)) == (2, 1)
        assert client.hset("h", "set", 5) == 1
    b.kill()
    if setter != "current":
        a.program = build(commit_of(dict(listed_versions())[setter]))
    a.start().wait_ready()
    assert all(a.redis().pexpire(key, 500) for key in keys)
    eventually(lambda: a.redis().exists(*keys) == 0, 10)

    b.start()
    wait_mesh(nodes, 10)
    eventually(lambda: b.redis().exists(*keys) == 0, 10, "the increments expire")
    wait_digests(nodes, 10)
    assert a.redis().exists(*keys) == 0
    assert (b.redis().incr("k"), b.redis().ttl("k")) == (1, -1)
