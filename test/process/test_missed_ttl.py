# SPDX-License-Identifier: Apache-2.0
"""Commands on a node that lacks a key, or the extension of its TTL."""
import pytest

from cluster import wait_digests
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from support.levels import PATIENT, start, wait_exact
from test_outage import increment_many, stored_counters
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually, pass_time

HOUR = 3600
YEAR_2100 = 4102444800
CREATORS = {"hash": ("HINCRBY", "f", 1), "set": ("SADD", "m"), "sorted": ("ZINCRBY", 1, "m"), "sketch": ("PFADD", "m"),
            "meter": ("QUIPU.RECORD", 1), "text": ("SET", "value")}


def in_transaction(client, key):
    return client.pipeline().expire(key, HOUR).execute()[0]


EXPIRES = {
    "expire": lambda client, key: client.expire(key, HOUR),
    "pexpire": lambda client, key: client.pexpire(key, 1000 * HOUR),
    "expireat": lambda client, key: client.expireat(key, YEAR_2100),
    "nx": lambda client, key: client.execute_command("EXPIRE", key, HOUR, "NX"),
    "lt": lambda client, key: client.execute_command("EXPIRE", key, HOUR, "LT"),
    "getex": lambda client, key: client.execute_command("GETEX", key, "EX", HOUR),
    "script": lambda client, key: client.eval("return redis.call('EXPIRE', KEYS[1], 3600)", 1, key),
    "transaction": in_transaction,
}


def connect(node, level):
    client = node.redis(single_connection_client=True)
    client.execute_command("QUIPU.CONSISTENCY", level)
    return client


@pytest.mark.parametrize("level", ["exact", "local"])
def test_a_key_gets_its_ttl_when_its_node_returns(start_hosts, level):  # noqa: F811
    nodes = lost, other, third = wait_exact(start_hosts(3, "--consistency", level))
    client = other.redis()
    client.set("replaced", 1, ex=2 * HOUR)
    wait_digests(nodes)
    with isolated(lost, nodes):
        creator = lost.redis()
        creator.delete("replaced")
        for key in [*EXPIRES, "xx", "short", "replaced"]:
            creator.incr(key)
        for key, (command, *arguments) in CREATORS.items():
            creator.execute_command(command, key, *arguments)
        lost.kill()  # its sockets would still deliver the writes after the partition
        for key, expire in EXPIRES.items():
            assert not expire(client, key)
        pipeline = client.pipeline(transaction=False)
        for key in [*CREATORS, "later"]:
            pipeline.expire(key, HOUR)
        assert not any(pipeline.execute())
        assert not client.execute_command("EXPIRE", "xx", HOUR, "XX")
        assert not client.pexpire("short", 1)
        assert client.execute_command("GETEX", "absent", "EX", "soon") is None
        assert not client.execute_command("EXPIRE", "replaced", HOUR, "NX")
        assert client.keys() == [b"replaced"]
        client.incr("later")
    lost.start()
    wait_digests(nodes, within=30)
    for node in lost, other, third:
        ttls = {key: node.redis().ttl(key) for key in [*EXPIRES, *CREATORS, "xx", "later", "short", "replaced"]}
        assert {key: ttl for key, ttl in ttls.items() if ttl <= 0} == {"xx": -1, "later": -1, "short": -2}


def test_a_key_gets_its_ttl_although_the_other_side_has_freed_its_own_version(start_hosts):  # noqa: F811
    nodes = cut_off, other, _ = wait_exact(start_hosts(3, "--outage-grace-ms", 500))
    client = other.redis()

    def collect_garbage(prefix):
        increment_many(other, prefix, ttl_ms=1)
        eventually(lambda: stored_counters(other) < 10, 30, "garbage collection runs without the member")

    client.incr("replicated")
    wait_digests(nodes)
    with isolated(cut_off, nodes):
        eventually(lambda: other.log_lines("is excused"), 20, "the member is excused")
        pass_time(3)  # keys from the next 2 s are kept anyway
        collect_garbage("before")
        assert client.incr("limit") == 1 and client.expire("limit", HOUR)
        assert cut_off.redis().incr("limit") == 1
        assert client.pexpire("limit", 1)
        collect_garbage("after")
    wait_digests(nodes, within=30)
    assert [node.redis().ttl("limit") for node in nodes] == [-2] * 3


@pytest.mark.parametrize("count, level", [(1, "exact"), (3, "exact"), (3, "local")])
def test_expire_of_a_missing_key_writes_nothing_while_all_members_answer(cluster, count, level):
    node, *_ = start(cluster, count, *PATIENT)
    client = connect(node, level)
    client.get("key")
    before = client.info("memory")["used_memory_dataset"]
    pipeline = client.pipeline(transaction=False)
    for number in range(1000):
        pipeline.expire(f"key:{number}", HOUR)
    assert not any(pipeline.execute())
    assert client.info("memory")["used_memory_dataset"] == before


def test_a_transaction_or_script_that_finds_its_key_defers_nothing(cluster):
    node, peer = start(cluster, 2)
    client = node.redis()
    commands = "transaction", "script", "expire"
    for key in commands:
        client.set(key, 1, ex=HOUR)
    peer.kill()
    eventually(lambda: node.members()[peer.id]["state"] != "alive", 10, "the member is absent")
    assert all(EXPIRES[key](client, key) for key in commands)
    eventually(lambda: node.metric("quipu_tombstones") > 0, 10, "the plain EXPIRE leaves a deferred TTL")
    assert node.metric("quipu_tombstones") == 1


def test_deferred_ttls_take_a_bounded_share_of_the_memory(cluster):
    node, peer = start(cluster, 2, "--max-memory", "8MiB")
    peer.kill()
    client = node.redis()
    before = client.info("memory")["used_memory_dataset"]
    pipeline = client.pipeline(transaction=False)
    for number in range(20000):
        pipeline.expire(f"key:{number}", HOUR)
    assert not any(pipeline.execute())
    assert client.info("memory")["used_memory_dataset"] < before + (2 << 20)
    assert node.metric("quipu_tombstones") > 0
    peer.start()
    eventually(lambda: node.metric("quipu_tombstones") == 0, 60, "the deferred TTLs are collected")


def test_the_share_is_not_renewed_while_a_frozen_member_is_still_connected(cluster):
    node, peer = start(cluster, 2, "--max-memory", "8MiB", "--peer-timeout-ms", 60000, "--outage-grace-ms", 60000)
    client = node.redis()
    client.incr("key")
    wait_digests([node, peer])
    before = client.info("memory")["used_memory_dataset"]
    peer.freeze()
    for batch in range(20):
        pipeline = client.pipeline(transaction=False)
        for number in range(300):
            pipeline.expire(f"key:{batch}:{number}", HOUR)
        assert not any(pipeline.execute())
        pass_time(0.15)  # for a pass of the garbage collector
    assert 0 < node.metric("quipu_tombstones") < 1000
    assert client.info("memory")["used_memory_dataset"] < before + (1 << 20)
    peer.kill()


def test_a_reset_that_returns_the_value_clears_only_that(start_hosts):  # noqa: F811
    nodes = wait_exact(start_hosts(3))
    extender, writer, collector = (node.redis() for node in nodes)
    counters = ["getdel", "getset", "set get", "rename"]

    def add(amount):
        for key in counters:
            writer.incrby(key, amount)
        writer.zincrby("pop", amount, "m")
        writer.hincrby("hash", "f", amount)

    add(100)
    expires_ms = 1000 * (writer.time()[0] + 6)
    for key in [*counters, "pop", "hash"]:
        writer.pexpireat(key, expires_ms)
    wait_digests(nodes)
    with isolated(nodes[0], nodes):
        assert all(extender.expire(key, HOUR) for key in [*counters, "pop", "hash"])
        eventually(lambda: not writer.exists(*counters, "pop", "hash"), 15, "the old TTL passes")
        add(1)
        replies = [collector.getdel("getdel"), collector.getset("getset", 0), collector.set("set get", 0, get=True),
                   collector.zpopmin("pop")[0][1]]
        assert [int(reply) for reply in replies] == [1, 1, 1, 1]
        assert collector.rename("rename", "renamed") and collector.rename("hash", "renamed hash")
        assert (collector.get("renamed"), collector.hget("renamed hash", "f")) == (b"1", b"1")
        assert not writer.exists("getdel", "pop", "rename", "hash")
    wait_digests(nodes, within=30)
    for client in extender, writer, collector:
        rest = [*client.mget(counters), client.zscore("pop", "m"), client.hget("hash", "f")]
        assert [int(value) for value in rest] == [100] * 6
