# SPDX-License-Identifier: Apache-2.0
"""Combining, moving and sampling sets, beyond the single replies that test_same_as_redis.py compares."""
import io
import random
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import wait_digests
from raw_resp import Raw, encode, read_reply
from waiting import eventually

LARGE = 10_000  # over twice what is handled atomically
UNORDERED = ("SUNION", "SINTER", "SDIFF", "SMEMBERS")


def additions(key, members, scored=False):
    members = list(members)
    parts = [members[start:start + 1000] for start in range(0, len(members), 1000)]
    if scored:
        return [("ZADD", key, *(word for i in part for word in (i * 7919 % 1000 / 4, f"m{i}"))) for part in parts]
    return [("SADD", key, *(f"m{i}" for i in part)) for part in parts]


def in_order(reply):
    stream = io.BytesIO(reply)
    header = stream.readline()
    return [header, *sorted(read_reply(stream) for _ in range(int(header[1:]) if header[:1] in b"*~" else 0))]


def same_replies(redis_port, node, commands, version):
    theirs, ours = (Raw(host, port, version).ask_all([("FLUSHALL",), *commands], 10)[1:]
                    for host, port in (("127.0.0.1", redis_port), (node.host, node.port)))
    for number, (command, expected, got) in enumerate(zip(commands, theirs, ours)):
        if command[0] in UNORDERED:
            expected, got = in_order(expected), in_order(got)
        assert got == expected, (number, command[:8])


@pytest.fixture
def node(cluster):
    return cluster.start(1, "--workers", 1)[0]


# --- Beside Redis

KINDS = """SADD SET MEMBERS/SADD SET MEMBERS/SADD SET MEMBERS/SREM SET MEMBERS/SMOVE SET SET MEMBER/SMEMBERS SET
    ZADD ZSET 1 MEMBER 2.5 MEMBER 4 MEMBER/ZINCRBY ZSET 0.25 MEMBER/SUNION SET SET SET/SINTER SET SET/SDIFF SET SET SET
    SUNIONSTORE SET SET SET/SINTERSTORE SET SET SET/SDIFFSTORE SET SET SET/SINTERCARD 2 SET SET LIMIT 3
    ZUNION 3 ANY ANY ANY WEIGHTS 1 2 0.5 WITHSCORES/ZINTER 2 ANY ANY AGGREGATE MAX WITHSCORES/ZDIFF 3 ANY ANY ANY
    ZINTERCARD 2 ANY ANY/ZUNIONSTORE ZSET 2 ANY ANY AGGREGATE MIN/ZINTERSTORE ZSET 2 ANY ANY AGGREGATE MAX
    ZDIFFSTORE ZSET 2 ANY ANY/ZRANGESTORE ZSET ZSET 1 -2 REV/ZRANGESTORE ZSET ZSET (1 3 BYSCORE
    EXPIREAT ANY 4102444800/EXPIRETIME ANY""".replace("\n", "/").split("/")


@pytest.mark.parametrize("seed, members, version", [(1, 4, 2), (2, 300, 3)])
def test_random_commands_are_answered_as_by_redis(node, redis_port, seed, members, version):
    chance = random.Random(seed)
    keys = {"SET": "aaaabbbbccccx", "ZSET": "xxxxyyyyzzzza", "ANY": "abcxyz"}

    def expand(word):
        if word.startswith("MEMBER"):
            return [f"m{chance.randrange(members)}" for _ in range(1 + members // 3 if word == "MEMBERS" else 1)]
        return [chance.choice(keys[word]) if word in keys else word]

    commands = [[part for word in chance.choice(KINDS).split() for part in expand(word)] for _ in range(2000)]
    same_replies(redis_port, node, commands, version)


def test_large_sets_are_answered_as_by_redis(node, redis_port):
    adds = [*additions("a", range(6000)), *additions("b", range(1000, 8000)), *additions("few", range(0, 9000, 700)),
            *additions("z", range(500, 6500), scored=True)]
    commands = """SUNION a b few/SINTER a b/SINTER a few b/SDIFF b few a/SDIFF a few b/SDIFF few a/SINTERCARD 2 a b
        SINTERCARD 2 a b LIMIT 4500/ZUNION 3 z a few WEIGHTS 2 3 4 WITHSCORES/ZINTER 2 z b WITHSCORES/ZDIFF 2 z few
        ZINTERCARD 2 z a/EXPIRE a 100/SUNIONSTORE a a b/TTL a/SMEMBERS a/ZRANGESTORE b z 10 -10 REV/ZRANGE b 0 -1
        ZRANGESTORE z z 20 +inf BYSCORE LIMIT 3 4500/ZRANGE z 0 -1 WITHSCORES/SDIFFSTORE b a few/SMEMBERS b
        MULTI/SINTERSTORE c a b/SINTERCARD 2 c a/ZUNION 2 z c/EXEC
        EVAL return{#redis.call('SUNION','a','b'),#redis.call('SPOP','c',7000),redis.call('SCARD','c')} 0
        SINTERSTORE a b none/EXISTS a"""
    same_replies(redis_port, node, adds + [command.split() for command in commands.replace("\n", "/").split("/")], 3)


def test_keys_are_described_as_by_redis(node, redis_port):
    names = """sunion sinter sdiff sunionstore sinterstore sdiffstore sintercard zunion zinter zdiff zintercard
        zunionstore zinterstore zdiffstore zrangestore srandmember""".split()
    theirs, ours = (Raw(host, port) for host, port in (("127.0.0.1", redis_port), (node.host, node.port)))
    for name in names:
        expected, got = (client.ask("COMMAND", "INFO", name).partition(b"flags")[2] for client in (theirs, ours))
        assert got == expected.replace(b"RW", b"OW") != b"", name  # Redis says RW for SINTERSTORE alone


# --- One node

def test_other_clients_are_served_during_a_large_command(node):
    busy, other = Raw(node.host, node.port), Raw(node.host, node.port)
    busy.ask_all([*additions("s", range(LARGE)), *additions("z", range(LARGE), scored=True)])
    for command in ("SUNION s", "SINTERCARD 2 s s", "ZDIFF 2 z none", "SDIFFSTORE t s none", "ZRANGESTORE y z 0 -1",
                    "SRANDMEMBER s 9000", "SPOP s 9000"):
        other.ask("DEL", "step")
        busy.ask("PING")  # the connection that was served last may still be first in the kernel's ready list
        node.freeze()
        busy.socket.sendall(encode(["SET", "step", "1"]) + encode(command.split()) + encode(["SET", "step", "2"]))
        other.send("GET", "step")
        node.thaw()
        seen = other.read()
        assert [busy.read()[:1] != b"-" for _ in range(3)] == [True] * 3
        assert seen == b"$1\r\n1\r\n", command


def test_each_member_is_popped_once(cluster):
    node = cluster.start(1, "--workers", 4)[0]
    Raw(node.host, node.port).ask_all(additions("s", range(LARGE)))

    def drain(count):
        client, popped = node.redis(decode_responses=True), []
        while members := client.spop("s", count):
            assert len(members) == count or client.scard("s") == 0
            popped += members
        return popped

    with ThreadPoolExecutor(4) as pool:
        popped = [member for members in pool.map(drain, (1, 40, 300, 5000)) for member in members]
    assert sorted(popped) == sorted(f"m{i}" for i in range(LARGE))


def test_random_members_cover_the_set(node):
    client, members = node.redis(decode_responses=True), {f"m{i}" for i in range(8)}
    client.sadd("s", *members, "gone")
    client.srem("s", "gone")
    assert {client.srandmember("s") for _ in range(300)} == set(client.srandmember("s", -300)) == members
    assert len(set(client.srandmember("s", 7))) == 7 and sorted(client.srandmember("s", 9)) == sorted(members)
    pipeline = client.pipeline()
    for _ in range(300):
        pipeline.sunionstore("copy", "s").spop("copy")
    assert set(pipeline.execute()[1::2]) == members


def test_only_new_members_are_refused_at_the_memory_limit(node):
    client = Raw(node.host, node.port)
    client.ask_all([("SADD", "s", "a", "b"), ("ZADD", "z", 1, "a"), ("CONFIG", "SET", "maxmemory", 1)])
    for command in "SUNIONSTORE t s", "SDIFFSTORE t s", "ZRANGESTORE t z 0 -1":
        assert client.ask(*command.split()).startswith(b"-OOM")
        assert client.ask_all([("MULTI",), ("SREM", "s", "a"), command.split(), ("EXEC",)])[-1].startswith(b"-EXECAB")
    assert client.ask("SMOVE", "s", "t", "a").startswith(b"-OOM")
    assert client.ask("ZINTERCARD", 2, "s", "z") == b":1\r\n"
    assert sorted(node.redis().spop("s", 5)) == [b"a", b"b"]


def test_subscribers_hear_of_the_members_that_change(node):
    client, listener = Raw(node.host, node.port), Raw(node.host, node.port)
    client.ask_all([("SADD", "s", "a"), ("SADD", "t", "b", "c"), ("ZADD", "z", 1, "a"),
                    ("CONFIG", "SET", "notify-keyspace-events", "KA")])
    listener.ask("SUBSCRIBE", "__keyspace@0__:k")
    steps = {"SUNIONSTORE k s": "sadd", "SMOVE t k b": "sadd", "SPOP k": "srem", "SINTERSTORE k none": "del",
             "ZRANGESTORE k z 0 0": "zadd"}
    for command, event in steps.items():
        client.ask(*command.split())
        assert listener.read().split()[-1].decode() == event, command


# --- A cluster

def test_weekly_uniques_and_returning_visitors(cluster):
    nodes = cluster.start(3, "--consistency", "exact", "--barrier-timeout-ms", 10000)
    for node in nodes:
        node.wait_ready()
    clients = [node.redis() for node in nodes]
    days = [set(range(day * 30, day * 30 + 100)) for day in range(7)]
    for day, visitors in enumerate(days):
        for number, client in enumerate(clients):
            client.sadd(f"day:{day}", *(visitor for visitor in visitors if visitor % 3 == number))
    assert clients[0].sunionstore("week", [f"day:{day}" for day in range(7)]) == len(set().union(*days))
    assert clients[1].sintercard(2, ["day:0", "day:2"]) == len(days[0] & days[2])
    assert set(map(int, clients[2].sdiff("week", "day:0"))) == set().union(*days) - days[0]
    wait_digests(nodes)
    nodes[0].kill()
    nodes[0].start().wait_ready()
    assert nodes[0].redis().scard("week") == len(set().union(*days))


def test_commands_are_redirected_by_their_keys(cluster):
    nodes = cluster.start(2, "--cluster-mode")
    clients = [Raw(node.host, node.port) for node in nodes]

    def redirects(*command):
        return [client.ask(*command).startswith(b"-MOVED") for client in clients]

    eventually(lambda: sorted(redirects("SCARD", "{u}a")) == [False, True], 20)
    for command in ("SUNION {u}a {u}b", "SINTERCARD 2 {u}a {u}b LIMIT 1", "ZUNION 2 {u}a {u}b WITHSCORES",
                    "SDIFFSTORE {u}c {u}a", "ZRANGESTORE {u}c {u}a 0 1", "SMOVE {u}a {u}b member"):
        eventually(lambda: redirects(*command.split()) == redirects("SCARD", "{u}a") != [False, False], 20)
    assert redirects("ZINTERCARD", 2, "{u}a", "{v}b") == [False, False]  # every node holds all keys
