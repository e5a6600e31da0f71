# SPDX-License-Identifier: Apache-2.0
"""Memory is freed while a member is down or stalled, restarts do not multiply it, and copied directories merge."""
import contextlib
import shutil
import subprocess

import pytest

from cluster import QUIPU, Cluster, wait_counts, wait_digests, wait_mesh
from power import PoweredNode
from support.full_disk import fill_until_refused
from waiting import eventually, pass_time

FLAGS = (*Cluster.QUICK, "--outage-grace-ms", 2500)
MEMORY = "quipu_counters_memory_bytes"


def increment_many(node, prefix, ttl_ms=None):
    pipe = node.redis().pipeline(transaction=False)
    for number in range(5000):
        pipe.incr(f"{prefix}:{number}")
        if ttl_ms:
            pipe.pexpire(f"{prefix}:{number}", ttl_ms)
        if number % 250 == 249:  # the memory for pending writes grows with the largest commit
            pipe.execute()


def replica_id(node):
    return node.http("GET", "/v1/cluster").json["replica"]


def test_expired_counters_are_freed_while_a_member_is_down(cluster):
    nodes = first, second, absent = cluster.start(3, *FLAGS)
    absent.increment()
    wait_counts(nodes, 1)
    limit = first.metric(MEMORY) + 100_000
    absent.kill()
    eventually(lambda: first.members()[absent.id].get("excused"), 15, "the member is excused")
    status = subprocess.run([QUIPU, "status", "--node", first.id], capture_output=True, text=True, timeout=30)
    assert f"member {absent.id} is excused" in status.stderr
    eventually(lambda: first.log_lines(f"member {absent.id} is excused"), 5, "the log reports it")
    for prefix in "before", "after":
        increment_many(first, prefix, ttl_ms=500)
        first.increment()
        eventually(lambda: max(first.metric(MEMORY), second.metric(MEMORY)) < limit, 30, "the memory is freed")
        first.kill()
        first.start().wait_ready()
    absent.start()
    wait_counts(nodes, 3, within=20)
    wait_digests(nodes, within=20)
    eventually(lambda: "excused" not in first.members()[absent.id], 5, "the member is awaited again")


def test_restarts_of_a_lone_node_do_not_multiply_memory(cluster):
    node = cluster.new(*FLAGS).start()
    increment_many(node, "user")
    replica, memory = replica_id(node), node.metric(MEMORY)
    for _ in range(10):
        node.kill()
        increment_many(node.start(), "user")
    assert replica_id(node) == replica and int(node.redis().get("user:7")) == 11
    eventually(lambda: node.metric(MEMORY) < 1.2 * memory, 10, "the before-images are freed")


def test_copies_of_a_lone_directory_merge_after_restarts(cluster):
    original, copy = cluster.new(*FLAGS).start(), cluster.new(*FLAGS)
    original.increment(5)
    original.stop()
    shutil.copytree(original.data, copy.data, dirs_exist_ok=True)
    for _ in range(3):
        for node in original, copy:
            node.start().increment()
            node.kill()
    original.start()
    copy.start()
    assert len(copy.log_lines("this data directory is a copy")) == 1
    assert copy.redis().execute_command("QUIPU.DRAIN", "default")[3] == 8
    subprocess.run([QUIPU, "join", original.id, "--node", copy.id], check=True, timeout=30)
    wait_counts([original, copy], 3, within=20)


def test_a_stalled_node_does_not_renew_a_hash_by_an_outdated_ttl(cluster):
    nodes = first, _, stalled = cluster.start(3, *FLAGS)
    for node in nodes:
        node.wait_ready()
    client = first.redis()
    for key in "shortened", "kept":
        client.pipeline().hincrby(key, "field", 5).expire(key, 3).expire(key, 900).execute()
    wait_digests(nodes)
    stalled.freeze()
    eventually(lambda: stalled.id not in first.peers(), 10, "the member is down")
    assert client.pexpire("shortened", 100)
    pass_time(3)  # the first TTL runs out
    stalled.thaw()
    stalled.increment()
    wait_counts(nodes, 1, within=20)
    wait_digests(nodes, within=20)
    for node in nodes:
        assert node.redis().hgetall("shortened") == {}
        assert node.redis().hgetall("kept") == {b"field": b"5"}


def stored_counters(node):
    return node.metric("quipu_counters") + node.metric("quipu_tombstones")


@contextlib.contextmanager
def full_disk(powered):
    powered.fault("full", on=True)
    fill_until_refused(powered.node)
    yield
    powered.fault("full", on=False)
    powered.node.wait_ready()


@pytest.mark.parametrize("fault", [full_disk, PoweredNode.stuck])
def test_expired_counters_are_freed_while_a_member_cannot_write_to_its_disk(cluster, fault):
    powered = PoweredNode(cluster, *FLAGS)
    stalled = powered.node.start()
    healthy = [cluster.new(*FLAGS, "--peers", stalled.id).start() for _ in range(2)]
    first, nodes = healthy[0], [*healthy, stalled]
    wait_mesh(nodes)
    first.increment(100, "deleted")
    wait_counts(nodes, 100, counter="deleted")
    with fault(powered):
        first.increment()
        eventually(lambda: all(node.members()[stalled.id].get("excused") for node in healthy), 30, "it is excused")
        assert first.log_lines(f"member {stalled.id} does not store") and stalled.id in first.peers()
        pass_time(4.6)  # a DEL is kept for the member if it precedes the contact time plus the grace period
        stored = stored_counters(first)
        first.redis().delete("deleted")
        increment_many(first, "brief", ttl_ms=500)
        eventually(lambda: max(map(stored_counters, healthy)) == stored - 1, 30, "the counters are freed")
    client = stalled.redis()
    client.execute_command("QUIPU.CONSISTENCY", "exact")
    assert client.incr("deleted") == 1
    wait_counts(nodes, 1, within=20)
    wait_digests(nodes, within=20)
    eventually(lambda: "excused" not in first.members()[stalled.id], 5, "the member is awaited again")
