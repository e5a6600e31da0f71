# SPDX-License-Identifier: Apache-2.0
"""Values of 512 KiB through commits, snapshots, replication and backups, and against the limits."""
import random
import subprocess

import pytest
import redis

from cluster import QUIPU, Cluster, clean_environment, wait_digests, wait_mesh
from raw_resp import Raw
from waiting import eventually

MIB = 1 << 20
LONGEST = 512 << 10
TOO_LONG = b"-ERR string exceeds maximum allowed size (512 KiB)\r\n"
OOM = b"-OOM command not allowed when used memory > 'maxmemory'.\r\n"


def value(seed: object) -> bytes:
    """It cannot be compressed."""
    return random.Random(str(seed)).randbytes(LONGEST)


def assert_holds(node, keys: dict, fields: dict) -> None:
    client = node.redis()
    assert [name for name, expected in keys.items() if client.get(name) != expected] == []
    assert list(client.hgetall("h").items()) == list(fields.items())


def test_large_values_reach_disks_peers_and_backups(cluster):
    first, peer = cluster.start(2, *Cluster.QUICK)
    keys = {f"k{number}": value(number) for number in range(70)}  # one commit of more than one journal record
    fields = {b"f%d" % -number: value(-number) for number in range(10)}
    client = first.redis(socket_timeout=60)
    assert client.mset(keys) and client.hset("h", mapping=fields) == 10
    assert client.expire("k0", 3600) and client.copy("k1", "copy")
    keys["copy"] = keys["k1"]
    wait_digests([first, peer], 60)
    assert_holds(peer, keys, fields)

    eventually(lambda: list(first.data.glob("snapshot-*")), 60, "a snapshot is written")
    keys["k2"] = value("after the snapshot")
    client.set("k2", keys["k2"])
    first.kill()
    peer.kill()
    assert_holds(first.start(within=60), keys, fields)

    joined = cluster.new(peers=[first]).start()
    wait_digests([first, joined], 60)
    assert_holds(joined, keys, fields)

    backup, restored = cluster.folder / "backup.tar", cluster.new()
    for words in (("backup", backup), ("restore", backup, restored.data)):
        subprocess.run([QUIPU, *words], env=clean_environment({"NODE_ID": first.id}), check=True, timeout=60)
    assert_holds(restored.start(within=60), keys, fields)


def test_a_value_that_was_rewritten_in_each_of_many_lives_reaches_an_absent_member(cluster):
    """Its entry travels with a version from each life that the member has not confirmed."""
    writer, absent = cluster.start(2, *Cluster.QUICK)
    writer.redis().set("k", value("start"))
    wait_digests([writer, absent])
    absent.kill()
    for life in range(9):
        writer.kill()
        writer.start()
        writer.redis().set("k", value(life))
    absent.start()
    wait_mesh([writer, absent])
    wait_digests([writer, absent], 30)
    assert absent.redis().get("k") == value(8)


def test_a_longer_value_is_refused_and_changes_nothing(cluster):
    node = cluster.new("--data-dir", "none").start()
    client, longer = Raw(node.host, node.port), value(0) + b"x"
    assert client.ask("SET", "full", value(0)) == b"+OK\r\n"
    refused = [("SET", "a", longer), ("SETEX", "a", 9, longer), ("GETSET", "full", longer), ("APPEND", "full", "x"),
               ("MSET", "a", 1, "b", longer), ("HSET", "h", "f", 1, "g", longer), ("SETRANGE", "a", 2 ** 63 - 1, "x"),
               ("APPEND", "a", longer)]
    assert [client.ask(*command) for command in refused] == [TOO_LONG] * len(refused)
    assert node.redis().keys() == [b"full"] and node.redis().get("full") == value(0)


def test_a_reply_cannot_repeat_a_value_without_limit(cluster):
    node = cluster.new("--data-dir", "none").start()
    client = node.redis(socket_timeout=60)
    client.set("k", value(0))
    client.hset("h", "f", value(0))
    for command in (("MGET", *["k"] * 50_000), ("HMGET", "h", *["f"] * 50_000),
                    ("HRANDFIELD", "h", -2 ** 60, "WITHVALUES")):
        with pytest.raises(redis.ResponseError, match="exceeds the limit of 64 MiB"):
            client.execute_command(*command)
    transaction = client.pipeline()
    for seconds in range(1000, 1200):
        transaction.getex("k", ex=seconds)
    replies = transaction.incr("n").execute(raise_on_error=False)
    assert replies[:128] == [value(0)] * 128 and "exceed the limit of 64 MiB" in str(replies[-2]) and replies[-1] == 1
    assert client.ttl("k") > 1150


@pytest.mark.parametrize("write", [lambda name, data: ("SET", name, data), lambda name, data: ("MSET", name, data),
                                   lambda name, data: ("HSET", "h", name, data)], ids=["set", "mset", "hset"])
def test_text_cannot_grow_beyond_the_memory_limit(cluster, write):
    node = cluster.new("--max-memory", 8 * MIB).start()
    client = Raw(node.host, node.port)
    client.ask_all([write(f"k{number}", "short") for number in range(100)] + [("MSET", "text", "word", "n", 1)])
    replies = [client.ask(*write(f"k{number}", value(number))) for number in range(100)]
    assert 8 <= 100 - replies.count(OOM) <= 16
    # Not so low that the reserve is full too, which stops any script that takes its command from ARGV.
    assert client.ask("CONFIG", "SET", "maxmemory", (99 - replies.count(OOM)) * LONGEST) == b"+OK\r\n"

    def is_refused(*command: object) -> list[bool]:
        """Alone, in a transaction and in a script."""
        replies = [client.ask(*command), client.ask_all([("MULTI",), command, ("EXEC",)])[-1],
                   client.ask("EVAL", "return redis.call(unpack(ARGV))", 0, *command)]
        return [b"OOM" in reply for reply in replies]

    assert is_refused(*write("k99", "longer")) == is_refused("APPEND", "k99", "x") == [True] * 3
    assert is_refused("COPY", "text", "n", "REPLACE") == [True] * 3
    assert is_refused(*write("k0", value("as long"))) == is_refused(*write("k99", 123456789.5)) == [False] * 3
    client.ask_all([write(f"k{number}", 1) for number in range(100)])
    eventually(lambda: node.metric("quipu_counters_memory_bytes") < MIB, 30, "replaced text is freed")


def test_text_that_a_peer_has_replaced_or_that_has_expired_is_freed(cluster):
    nodes = cluster.start(2, *Cluster.QUICK)
    writer, other = (node.redis() for node in nodes)
    for number in range(9):
        writer.set(f"k{number}", value(number))
    wait_digests(nodes)
    assert min(node.metric("quipu_counters_memory_bytes") for node in nodes) > 9 * LONGEST
    for number in range(3):
        assert other.delete(f"k{number}") and other.set(f"k{number + 3}", "short")
        assert other.pexpire(f"k{number + 6}", 1)
    eventually(lambda: max(node.metric("quipu_counters_memory_bytes") for node in nodes) < LONGEST, 30, "it is freed")
