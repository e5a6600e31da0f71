# SPDX-License-Identifier: Apache-2.0
"""Sorted sets beyond the single replies that test_same_as_redis.py compares: clusters, large sets, limits and users."""
import itertools
import random
import shutil
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from cluster import Cluster, wait_digests, wait_mesh
from raw_resp import Raw, encode
from support.cli import output_at as quipu
from waiting import eventually, pass_time

LARGE = 10_000  # over twice what is handled atomically
MEMORY = "quipu_counters_memory_bytes"


def scores(node, key="z"):
    return dict(node.redis(decode_responses=True).zrange(key, 0, -1, withscores=True))


def fill(client, key="z", count=LARGE):
    for start in range(0, count, 1000):
        client.ask("ZADD", key, *(word for i in range(start, start + 1000) for word in (i * 7919 % 1000 / 4, f"m{i}")))
    return client


# --- Beside Redis

WORDS = {
    "KEY": "x x x y z", "SCORE": "0 1 1 2 -3 0.5 2.25 100 inf -inf", "RANK": "0 0 1 3 70 200 -1 -2 -70",
    "BOUND": "0 1 (1 2 (2.25 50 -inf +inf (inf", "FLAG": "NX XX GT LT CH CH CH", "HOW": "SUM MIN MAX",
    "WEIGHT": "1 1 -1 0 2",
}
KINDS = [kind.split() for kind in """ZADD KEY PAIRS/ZADD KEY PAIRS/ZADD KEY FLAG PAIRS/ZADD KEY FLAG INCR SCORE MEMBER
    ZINCRBY KEY SCORE MEMBER/ZINCRBY KEY 1 MEMBER/ZREM KEY MEMBER MEMBER/ZMSCORE KEY MEMBER MEMBER/ZRANK KEY MEMBER
    ZREVRANK KEY MEMBER/ZCOUNT KEY BOUND BOUND/ZRANGE KEY RANK RANK WITHSCORES/ZREVRANGE KEY RANK RANK/ZCARD KEY
    ZRANGEBYSCORE KEY BOUND BOUND LIMIT RANK RANK/ZRANGE KEY BOUND BOUND BYSCORE REV LIMIT RANK RANK WITHSCORES
    ZREMRANGEBYSCORE KEY BOUND BOUND/ZREMRANGEBYRANK KEY RANK RANK/ZPOPMIN KEY/ZPOPMAX KEY RANK/COPY KEY KEY REPLACE
    ZUNIONSTORE KEY 2 KEY KEY WEIGHTS WEIGHT WEIGHT AGGREGATE HOW/ZINTERSTORE KEY 2 KEY KEY AGGREGATE HOW
    MULTI/EXEC/EXEC/ZDIFFSTORE KEY 2 KEY KEY/RENAME KEY KEY
    EXPIREAT KEY 4102444800/EXPIRETIME KEY""".replace("\n", "/").split("/")]


def draw(chance, members):
    def expand(word):
        if word == "PAIRS":
            return [part for _ in range(1 + members // 4) for part in expand("SCORE") + expand("MEMBER")]
        if word == "MEMBER":
            return [f"{chance.randrange(members):x}" * chance.choice([1, 1, 9])]
        return [chance.choice(WORDS[word].split()) if word in WORDS else word]
    return [part for word in chance.choice(KINDS) for part in expand(word)]


def same_replies(redis_port, node, commands, version=2):
    theirs, ours = (Raw(host, port, version).ask_all([("FLUSHALL",), *commands], 10)[1:]
                    for host, port in (("127.0.0.1", redis_port), (node.host, node.port)))
    for number, (command, expected, got) in enumerate(zip(commands, theirs, ours)):
        # Redis keeps the sign of a zero score only in a large set, and Quipu never.
        expected = expected.replace(b"$2\r\n-0\r\n", b"$1\r\n0\r\n").replace(b",-0\r\n", b",0\r\n")
        assert got == expected, (number, command)


@pytest.mark.parametrize("seed, members, version", [(1, 3, 2), (2, 10, 3), (3, 400, 2)])
def test_random_commands_are_answered_as_by_redis(cluster, redis_port, seed, members, version):
    chance = random.Random(seed)
    same_replies(redis_port, cluster.new().start(), [draw(chance, members) for _ in range(2500)], version)


def test_large_sets_are_answered_as_by_redis(cluster, redis_port):
    adds = [("ZADD", key, *(word for i in range(start, start + 1000) for word in (i * 7919 % 1000 / 4, f"m{i}")))
            for key, first in (("z", 0), ("y", 4000)) for start in range(first, first + 6000, 1000)]
    commands = """ZRANGE z 0 -1 WITHSCORES/ZREVRANGEBYSCORE z 240 (3 LIMIT 7 5000/EXPIRE z 100/ZINTERSTORE i 2 z y
        ZUNIONSTORE z 2 z y WEIGHTS 2 1/TTL z/ZREVRANK z m4500/ZPOPMAX z 4500/ZREMRANGEBYRANK y 10 -10/ZRANGE y 0 -1
        MULTI/ZUNIONSTORE y 2 z i/ZRANGE y 0 -1 WITHSCORES/ZPOPMIN y 4200/ZCARD y/EXEC
        EVAL return{#redis.call('ZRANGE','z',0,-1),redis.call('ZREMRANGEBYSCORE','z',0,'inf')} 0/EXISTS z"""
    commands = [command.split() for command in commands.replace("\n", "/").split("/")]
    same_replies(redis_port, cluster.new().start(), adds + commands, 3)


def test_notifications_are_those_of_redis(cluster, redis_port):
    node = cluster.new("--data-dir", "none").start()
    steps = {"ZADD z 1 a 2 b": "new zadd", "ZINCRBY z 1 c": "zincr", "ZINCRBY z 0.5 a": "zincr", "ZADD z 5 b": "zadd",
             "ZREM z c": "zrem", "ZREM z a": "zrem", "EXPIRE z 100": "expire", "DEL z": "del",
             "ZINCRBY z 1 a": "new zincr", "UNLINK z": "del", "INCR z": "new incrby"}
    for host, port in (("127.0.0.1", redis_port), (node.host, node.port)):
        server, listener = Raw(host, port), Raw(host, port)
        server.ask_all([("FLUSHALL",), ("CONFIG", "SET", "notify-keyspace-events", "KAn")])
        listener.ask("SUBSCRIBE", "__keyspace@0__:z")
        for command, events in steps.items():
            server.ask(*command.split())
            heard = [listener.read().split()[-1].decode() for _ in events.split()]
            if command == "ZADD z 1 a 2 b" and port == node.port:
                assert listener.read().split()[-1] == b"zadd"  # one for each member
            assert heard == events.split(), command


# --- What programs do with them

@pytest.fixture(scope="module", params=[0, 1, 3], ids=["control", "one_node", "three_exact_nodes"])
def clients(request, tmp_path_factory, redis_port):
    """Three, spread over the servers."""
    if request.param == 0:
        yield [redis.Redis("127.0.0.1", redis_port, decode_responses=True) for _ in range(3)]
        return
    cluster = Cluster(tmp_path_factory.mktemp("sorted"))
    try:
        nodes = cluster.start(request.param, "--consistency", "exact", "--barrier-timeout-ms", 10000)
        for node in nodes:
            node.wait_ready()
        yield [nodes[number % len(nodes)].redis(decode_responses=True) for number in range(3)]
        assert cluster.unexpected_deaths() == []
    finally:
        cluster.discard()


def log_request(pipeline, key, member, now, window):
    return pipeline.zremrangebyscore(key, 0, now - window).zadd(key, {member: now}).zcard(key).expire(key, 600)


@pytest.mark.parametrize("start, window", [(1798512833.6895713, 60), (1798512833689571, 60_000_000)],
                         ids=["fractions", "microseconds"])
def test_a_request_log_counts_each_request_of_its_window(clients, start, window):
    key = f"log:{window}"

    def burst(number, now):
        return [log_request(clients[number].pipeline(), key, f"{now}:{number}:{i}", now, window).execute()[2]
                for i in range(10)]
    for step, kept in (0, 0), (0.6, 30), (1.2, 30), (3, 0):
        with ThreadPoolExecutor(3) as pool:
            counts = itertools.chain(*pool.map(burst, range(3), [start + step * window] * 3))
        assert sorted(counts) == list(range(kept + 1, kept + 31))
    assert clients[0].zremrangebyrank(key, 0, -6) == 25
    assert [score for _, score in clients[1].zrange(key, 0, -1, withscores=True)] == [start + 3 * window] * 5
    assert 0 < clients[2].ttl(key) <= 600


def test_a_leaderboard_adds_up_the_points_of_all_clients(clients):
    def play(client):
        for day, player in itertools.product(range(2), range(20)):
            client.pipeline().zincrby(f"day:{day}", player + day / 4, f"p{player}").expire(f"day:{day}", 600).execute()
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(play, clients))
    assert clients[0].zunionstore("week", ["day:0", "day:1", "day:2"]) == 20
    top_ten = [(f"p{player}", 6 * player + 0.75) for player in range(19, 9, -1)]
    assert [client.zrevrange("week", 0, 9, withscores=True) for client in clients] == [top_ten] * 3
    assert clients[1].zrevrank("week", "p17") == 2
    with ThreadPoolExecutor(3) as pool:
        popped = itertools.chain(*pool.map(lambda client: [client.zpopmax("week")[0] for _ in range(3)], clients))
    assert sorted(popped) == top_ten[8::-1]


# --- Clusters

def test_writes_on_both_sides_of_a_partition_merge_and_survive_a_restore(cluster):
    nodes = first, second, third = cluster.start(3, *Cluster.QUICK)
    for node in nodes:
        node.wait_ready()
    first.redis().pipeline().zadd("z", dict.fromkeys("abcde", 10)).expireat("z", 4102444800).execute()
    wait_digests(nodes)
    third.kill()
    second.redis().pipeline().zadd("z", {"a": 10, "d": 1e300}).zincrby("z", 2, "b").zincrby("z", 0.1, "e").execute()
    wait_digests([first, second])
    first.kill()
    second.kill()
    third.start().redis().pipeline().zrem("z", *"abc").zadd("z", {"d": 1e-300}).zincrby("z", 0.2, "e").execute()
    first.start()
    second.start()
    wait_mesh(nodes)
    wait_digests(nodes)
    expected = [("d", 1e-300), ("b", 2), ("a", 10), ("e", 10.3)]
    assert [list(scores(node).items()) for node in nodes] == [expected] * 3
    quipu(first, "verify")
    quipu(first, "backup", cluster.folder / "backup.tar")
    for node in nodes:
        node.kill()
    shutil.rmtree(first.data)
    quipu(first, "restore", cluster.folder / "backup.tar", first.data)
    assert list(scores(first.start()).items()) == expected and first.redis().expiretime("z") == 4102444800


def test_removed_members_are_freed_under_a_sliding_ttl_while_a_member_is_down(cluster):
    nodes = first, second, absent = cluster.start(3, *Cluster.QUICK, "--outage-grace-ms", 1000)
    for node in nodes:
        node.wait_ready()
    requests = itertools.count()

    def log(count):
        """Each node removes what the other has added. 10 keys keep 10 members each."""
        for node in [first, second] * (count // 200):
            pipeline = node.redis().pipeline(transaction=False)
            for now in itertools.islice(requests, 100):
                log_request(pipeline, f"log:{now % 10}", f"request:{now}", now + 0.1, 99.5)
            pipeline.execute_command("WAIT", 1, 10000).execute()

    log(200)
    wait_digests(nodes)
    absent.kill()
    eventually(lambda: first.members()[absent.id].get("excused"), 15, "the member is excused")
    pass_time(2)  # it may have seen what was written until then
    log(200)
    limit = max(first.metric(MEMORY), second.metric(MEMORY)) + 250_000  # tables keep the size that one burst needs

    def is_freed():
        first.redis().expire("log:0", 600)
        return max(first.metric(MEMORY), second.metric(MEMORY)) < limit
    for _ in range(3):
        log(4000)  # over 400 kB, if it stays
        eventually(is_freed, 30, "the removed members are freed")
    absent.start()
    wait_digests(nodes, within=20)
    assert [absent.redis().zcard(f"log:{key}") for key in range(10)] == [10] * 10


@pytest.mark.parametrize("commands_before", [0, 1])
def test_a_large_set_that_a_late_extension_revives_is_sorted_again(cluster, commands_before):
    nodes = first, second = cluster.start(2, *Cluster.QUICK)
    for node in nodes:
        node.wait_ready()
    client = fill(Raw(first.host, first.port), count=5000)
    wait_digests(nodes)
    ends = time.time() + 2
    client.ask_all([("PEXPIREAT", "z", int(ends * 1000)), ("WAIT", 1, 10000)])
    second.kill()
    assert client.ask("EXPIRE", "z", 600) == b":1\r\n"
    expected = client.ask("ZRANGE", "z", 0, -1, "WITHSCORES")
    first.freeze()
    second.start()
    eventually(lambda: not second.redis().exists("z"), 20)
    first.thaw()
    eventually(lambda: second.redis().exists("z"), 20)
    commands = [("INCR", "before")] * commands_before + [("ZRANGE", "z", 0, -1, "WITHSCORES"), ("INCR", "after")]
    assert Raw(second.host, second.port).ask_all(commands) == [b":1\r\n"] * commands_before + [expected, b":1\r\n"]


@pytest.mark.parametrize("ann, bob", [(0.8201421999999, 0.8201421999998), (0.9999999999999, 0.9999999999998),
                                      (-1e-13, -2e-13), (5.6e-10 + 1e-14, 5.6e-10)])
def test_increments_keep_the_digits_that_break_a_tie(cluster, ann, bob):
    """Two nodes add without seeing each other, and neither loses its increment."""
    nodes = first, second = cluster.start(2)
    first.redis().zadd("z", {"ann": ann, "bob": bob})
    wait_digests(nodes)
    second.kill()
    assert [first.redis().zincrby("z", 5, name) for name in ("ann", "bob")] == [ann + 5, bob + 5]
    first.kill()
    second.start().redis().pipeline().zincrby("z", 5, "ann").zincrby("z", 5, "bob").execute()
    first.start()
    eventually(lambda: all(node.redis().zscore("z", "bob") > bob + 6 for node in nodes))
    wait_digests(nodes)
    expected = [("ann", ann + 10), ("bob", bob + 10)]
    for node in nodes:
        client = node.redis(decode_responses=True)
        assert client.zrevrange("z", 0, -1, withscores=True) == expected
    client.copy("z", "copied")
    client.zunionstore("stored", ["z"])
    client.zadd("z", {f"filler{number}": 0 for number in range(200)})
    assert sorted(client.zscan_iter("z", match="???")) == expected
    assert scores(node, "copied") == scores(node, "stored") == dict(expected)


# --- One node

@pytest.fixture
def node(cluster):
    return cluster.start(1, "--workers", 1)[0]


def test_other_clients_are_served_during_a_large_command(node):
    busy, other = fill(Raw(node.host, node.port)), Raw(node.host, node.port)
    for command in "ZRANGE z 0 -1", "ZUNIONSTORE y 1 z", "ZREMRANGEBYRANK y 0 -1", "ZPOPMIN z 9000":
        other.ask("DEL", "step")
        busy.ask("PING")  # the connection that was served last may still be first in the kernel's ready list
        node.freeze()
        busy.socket.sendall(encode(["SET", "step", "1"]) + encode(command.split()) + encode(["SET", "step", "2"]))
        other.send("GET", "step")
        node.thaw()
        seen = other.read()
        assert [busy.read()[:1] != b"-" for _ in range(3)] == [True] * 3
        assert seen == b"$1\r\n1\r\n", command


@pytest.mark.parametrize("command, key, count", [("ZPOPMIN z 9000", "z", 1000), ("ZUNIONSTORE y 1 z", "y", LARGE)])
def test_a_large_write_is_finished_after_its_client_has_gone(node, command, key, count):
    client = fill(Raw(node.host, node.port))
    before = client.ask("ZCARD", key)
    with node.connect() as writer:
        writer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        writer.sendall(encode(command.split()))
        eventually(lambda: client.ask("ZCARD", key) != before, 30)
    assert node.stop() == 0
    assert node.start().redis().zcard(key) == count


def test_a_scan_returns_each_member_of_a_large_set(node):
    fill(Raw(node.host, node.port), count=1000)
    client = node.redis(decode_responses=True)
    client.zadd("z", {"tiny": 1e-300, "top": float("inf")})
    assert sorted(client.zscan_iter("z")) == sorted(scores(node).items())


def test_limits(node):
    client = fill(Raw(node.host, node.port), count=1000)
    assert client.ask("ZADD", "z", 1, "ok", 1, "x" * 1025) == b"-ERR member must be at most 1024 bytes long\r\n"
    assert client.ask("ZMSCORE", "z", "ok", "x" * 5000) == b"*2\r\n$-1\r\n$-1\r\n"
    client.ask("HSET", "h", *(word for i in range(1000) for word in (f"m{i}", 1)))
    assert node.redis().memory_usage("z") > node.redis().memory_usage("h") + 20_000  # for the order
    client.ask("CONFIG", "SET", "maxmemory", 1)
    for command in "ZADD z 1 m1 1 new", "ZINCRBY z 1 new", "ZUNIONSTORE y 1 z":
        assert client.ask(*command.split()).startswith(b"-OOM")
        assert client.ask_all([("MULTI",), ("ZREM", "z", "m1"), command.split(), ("EXEC",)])[-1].startswith(b"-EXECAB")
    allowed = [("ZADD", "z", "CH", 7, "m1"), ("ZADD", "z", "XX", 1, "new"), ("ZREMRANGEBYRANK", "z", 0, 0)]
    assert client.ask_all([("MULTI",), *allowed, ("EXEC",)])[-1] == b"*3\r\n:1\r\n:0\r\n:1\r\n"
