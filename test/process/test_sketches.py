# SPDX-License-Identifier: Apache-2.0
"""Sets and HyperLogLogs: beside Redis, as applications use them, and across nodes."""
import random

import pytest
import redis

from cluster import wait_digests, wait_mesh
from raw_resp import Raw, read_reply
from support.levels import EXACT, PATIENT, wait_exact
from waiting import eventually

DENSE_BYTES = 12304
SPARSE_HEADER = b"HYLL\x01" + bytes(10) + b"\x80"  # without a cached estimate


@pytest.fixture
def both(cluster, redis_port):
    """Connections to an empty Redis and an empty node."""
    node = cluster.new("--data-dir", "none").start()
    servers = [Raw("127.0.0.1", redis_port), Raw(node.host, node.port)]
    servers[0].ask("FLUSHALL")
    return servers


def same(both, *commands):
    theirs, ours = (server.ask_all(commands) for server in both)
    for command, expected, got in zip(commands, theirs, ours):
        assert got == expected, str(command)[:200]
    return ours


def visitors(start, stop):
    return [f"visitor:{number}" for number in range(start, stop)]


def test_estimates_and_registers_equal_those_of_redis(both):
    chance, added = random.Random(1), 0
    while added < 200_000:
        count = 1 if added < 2500 else chance.choice((3, 60, 70, added // 10))
        elements = [chance.randbytes(chance.randrange(25)) for _ in range(count)]
        same(both, ("PFADD", "h", *elements), *[("PFCOUNT", "h")] * (added % 7 == 0 or count > 1))
        if added in (0, 100, 5000) or count > 1000:
            same(both, ("PFCOUNT", "h"), ("GET", "h"), ("STRLEN", "h"))
        added += count


def test_a_month_of_daily_keys(both):
    days = [f"day:{day}" for day in range(31)]
    same(both, *[("PFADD", name, *visitors(100 * day, 100 * day + 4 * day * day)) for day, name in enumerate(days)])
    same(both, *[("PFCOUNT", *days[:count]) for count in range(1, 32)])
    same(both, ("PFMERGE", "week", *days[:7]), ("PFMERGE", "month", "week", *days[7:]), ("PFCOUNT", "week"),
         ("PFCOUNT", "month"), ("GET", "month"), ("PFADD", "month", *visitors(6000, 7000)), ("PFCOUNT", "month"))


@pytest.mark.parametrize("size", [0, 10, 1000, 20_000])
def test_strings_move_between_redis_and_quipu(both, size):
    same(both, ("PFADD", "source", *visitors(0, size)))
    strings = [server.ask("GET", "source").split(b"\r\n", 1)[1][:-2] for server in both]
    assert both[1].ask("QUIPU.PFDUMP", "source") == both[1].ask("GET", "source")
    for string in strings:
        same(both, ("SET", "h", string, "EX", 1000), ("GET", "h"), ("PFCOUNT", "h", "none"), ("PFCOUNT", "h"),
             ("PFADD", "h", *visitors(0, size)), ("PFADD", "h", "new"), ("PFCOUNT", "h"), ("EXPIRE", "h", 500, "GT"),
             ("PERSIST", "h"), ("SET", "g", string), ("PFMERGE", "g", "h"), ("PFCOUNT", "g"), ("TTL", "g"))
        assert both[1].ask_all([("QUIPU.PFLOAD", "loaded", string), ("PFCOUNT", "loaded")]) == [
            b"+OK\r\n", both[0].ask("PFCOUNT", "source")]


def test_malformed_strings_get_the_errors_of_redis(both):
    dense = b"HYLL\x00" + SPARSE_HEADER[5:]
    for string in (b"", SPARSE_HEADER[:-1], SPARSE_HEADER, SPARSE_HEADER + b"\x7f\xfe", SPARSE_HEADER + b"\x7f\xff\x83",
                   b"HYLL\x02" + SPARSE_HEADER[5:] + b"\x7f\xff", b"hyll" + SPARSE_HEADER[4:] + b"\x7f\xff",
                   dense + bytes(DENSE_BYTES - 17), dense + bytes(DENSE_BYTES - 15)):
        replies = same(both, ("SET", "h", string), ("PFCOUNT", "h", "none"), ("PFMERGE", "g", "h"), ("PFMERGE", "h"),
                       ("GET", "h"), ("EXISTS", "g"))
        assert replies[1].startswith((b"-WRONGTYPE Key is not", b"-INVALIDOBJ"))
        assert both[1].ask("PFADD", "h", "a") == replies[1]
        assert both[1].ask("QUIPU.PFLOAD", "g", string).startswith(b"-ERR value is not a HyperLogLog")
    assert both[1].ask_all([("QUIPU.PFDUMP", "g"), ("GET", "h")])[0] == b"$-1\r\n"


def test_random_commands_are_alike(both):
    kinds = ("SADD K M M/SADD K M/SREM K M M/SREM K M/SCARD K/SISMEMBER K M/SMISMEMBER K M M/PFADD K M M/PFADD K M/"
             "PFADD K/PFCOUNT K/PFCOUNT K K/PFMERGE K K K/DEL K/DEL K K/RENAME K K/COPY K K REPLACE/TYPE K/DBSIZE/"
             "EXPIREAT K 4102444800/EXPIRETIME K/PERSIST K/SET K 1/HSET K M 1/SSCAN K 0 MATCH M COUNT 100").split("/")
    chance = random.Random(2)
    words = {"K": "abc", "M": ["", "1", "x", "y", "z" * 300]}
    commands = [chance.choice(kinds).split() for _ in range(6000)]
    same(both, *[[chance.choice(words.get(word, [word])) for word in command] for command in commands])


def test_same_notifications(both):
    streams = []
    for server in both:
        listener = Raw(*server.socket.getpeername())
        server.ask("CONFIG", "SET", "notify-keyspace-events", "Eg$s")
        listener.ask("PSUBSCRIBE", "__key*")
        streams.append([])
        for command in ("SADD s a", "SADD s b", "SREM s a", "DEL s", "PFADD h a", "PFADD h b", "PFMERGE g h", "DEL h"):
            server.ask(*command.split())
            streams[-1].append(read_reply(listener.stream))
        server.ask("CONFIG", "SET", "notify-keyspace-events", "")
    assert streams[1] == streams[0]


def test_a_large_set_is_listed_scanned_and_renamed(cluster):
    client, members = cluster.new().start().redis(decode_responses=True), set(visitors(0, 10_000))
    assert client.sadd("s", *members) == len(members) and client.rename("s", "t")
    assert client.smembers("t") == members and sorted(client.sscan_iter("t", count=500)) == sorted(members)
    with pytest.raises(redis.ResponseError, match="set member must be at most 1024 bytes"):
        client.sadd("t", "short", "x" * 1025)
    client.pfadd("h", *visitors(0, 100_000))
    assert 8192 < client.memory_usage("h") < DENSE_BYTES < client.memory_usage("t")
    assert client.smismember("t", ["short", "x" * 1025]) == [0, 0] and client.srem("t", "x" * 1025) == 0


def test_the_memory_limit_refuses_only_what_would_grow(cluster):
    client = cluster.new().start().redis()
    assert client.sadd("s", "a", "b") == 2 and client.pfadd("h", "a") == 1
    client.config_set("maxmemory", 1)
    assert (client.sadd("s", "a"), client.pfadd("h", "a"), client.srem("s", "b")) == (0, 0, 1)
    for command in ("SADD s a new", "SADD t a", "PFADD h new", "PFADD g", "PFMERGE g h", "COPY h g"):
        with pytest.raises(redis.ResponseError, match="maxmemory"):
            client.execute_command(*command.split())
        with pytest.raises(redis.ResponseError, match="maxmemory"):
            client.pipeline().delete("h").execute_command(*command.split()).execute()
    assert (client.dbsize(), client.smembers("s"), client.pfcount("h")) == (2, {b"a"}, 1)


# Applications. Each takes a function that returns the next connection of a load balancer, and returns what it saw.

def weekly_events(client):
    """GitLab: a key for each event and week, added to and expired in a transaction; reports span four weeks."""
    for user in range(120):
        key = f"{{hll_counters}}_push-2026-{user % 5}"
        client().pipeline().pfadd(key, user % 47).expire(key, 6 * 7 * 86400).execute()
    return [client().pfcount(*[f"{{hll_counters}}_push-2026-{week}" for week in range(end - 4, end)]) for end in (4, 5)]


def trending_tags(client):
    """Mastodon: uses and distinct accounts of a tag for each day, and the set of the tags that were used."""
    for post in range(90):
        day, tag = post % 3, post % 4
        uses, accounts = f"activity:tags:{tag}:{day}", f"activity:tags:{tag}:{day}:accounts"
        pipeline = client().pipeline(transaction=False).incrby(uses, 1).pfadd(accounts, post % 11)
        pipeline.expire(uses, 14 * 86400).expire(accounts, 14 * 86400).execute()
        client().sadd(f"trending_tags:used:{day}", tag)
        client().expire(f"trending_tags:used:{day}", 86400)
    return [(tag, client().pfcount(*[f"activity:tags:{int(tag)}:{day}:accounts" for day in range(3)]))
            for tag in sorted(client().smembers("trending_tags:used:2"))]


def affected_users(client):
    """Sentry: distinct users of an issue for each hour. A total merges them, and takes the result to another server."""
    hours = [f"ts:300:{hour}:17" for hour in range(6)]
    for event in range(60):
        key = hours[event % 6]
        client().pipeline(transaction=False).pfadd(key, *visitors(event, event + 3)).expireat(key, 4102444800).execute()
    string = client().pipeline(transaction=False).pfmerge("ts:tmp", *hours).get("ts:tmp").delete("ts:tmp").execute()[1]
    total = client().pipeline(transaction=False).mset({"ts:part": string}).pfmerge("ts:all", "ts:part")
    total.pfcount("ts:all")
    return [client().pfcount(key) for key in hours], total.delete("ts:part", "ts:all").execute()


def limit_counters(client):
    """Limitador: a script counts a hit and lists each new counter in its limit's set, by which all are deleted."""
    script = """local count = redis.call('incrby', KEYS[1], ARGV[2])
        if count == tonumber(ARGV[2]) then
            redis.call('expire', KEYS[1], ARGV[1])
            redis.call('sadd', KEYS[2], KEYS[1])
        end
        return count"""
    limit = 'namespace:{api},counters_of_limit:{"seconds":60}'
    seen = [client().eval(script, 2, f'namespace:{{api}},counter:{{"user":{hit % 7}}}', limit, 60, 1)
            for hit in range(40)]
    counters = sorted(client().smembers(limit))
    seen += [counters, client().mget(counters), client().srem(limit, counters[0]), client().scard(limit)]
    return seen + [client().delete(*counters, limit), client().scard(limit)]


@pytest.mark.parametrize("count", [1, 3])
def test_applications_see_what_they_see_with_redis(cluster, redis_port, count):
    theirs = redis.Redis("127.0.0.1", redis_port)
    theirs.flushall()
    ours = [node.redis() for node in wait_exact(cluster.start(count, *EXACT, *PATIENT))]
    chance = random.Random(3)
    for application in (weekly_events, trending_tags, affected_users, limit_counters):
        assert application(lambda: chance.choice(ours)) == application(lambda: theirs), application.__name__


# Across nodes

def test_partitioned_writes_converge_to_the_union(cluster, redis_port):
    """The two sides run one after the other, so each also recovers its writes from disk."""
    nodes = a, b, c = cluster.start(3, *cluster.QUICK)
    a.redis().pipeline().sadd("s", "kept", "readded", "removed").pfadd("h", *visitors(0, 100)).execute()
    a.redis().pfadd("gone", 1)
    wait_digests(nodes)
    b.stop()
    c.stop()
    a.redis().pipeline().sadd("s", "readded", "of a").pfadd("h", *visitors(100, 5000)).pfadd("new", 1, 2).execute()
    a.stop()
    b.start()
    c.start()
    eventually(lambda: b.redis().srem("s", "readded", "removed") == 2)
    eventually(lambda: c.redis().delete("gone") == 1)
    b.redis().pipeline().pfadd("h", *visitors(4000, 9000)).pfadd("new", 2, 3).execute()
    c.redis().pfadd("h", *visitors(9000, 9050))
    a.start()
    wait_mesh(nodes)
    wait_digests(nodes)
    assert c.redis().copy("h", "copy") and b.redis().rename("new", "renamed")
    wait_digests(nodes)
    theirs = redis.Redis("127.0.0.1", redis_port)
    estimate = theirs.pipeline().delete("h").pfadd("h", *visitors(0, 9050)).pfcount("h").execute()[-1]
    for client in (node.redis() for node in nodes):
        assert client.smembers("s") == {b"kept", b"readded", b"of a"}
        assert [client.pfcount(key) for key in ("h", "copy", "renamed", "new", "gone")] == [estimate, estimate, 3, 0, 0]
        assert client.get("h") == client.get("copy") == theirs.get("h")


def test_a_change_replicates_a_small_part_of_the_sketch(cluster):
    nodes = writer, reader = cluster.start(2)
    client = writer.redis()

    def bytes_out():
        rows = writer.http.get("/metrics").body.splitlines()
        return sum(int(row.split()[-1]) for row in rows if row.startswith(b"quipu_peer_bytes_out_total"))

    for start in range(0, 60_000, 500):
        client.pfadd("h", *visitors(start, start + 500))
    wait_digests(nodes)
    before, changes = bytes_out(), 0
    for visitor in visitors(60_000, 60_200):
        if client.pfadd("h", visitor):
            changes += client.wait(1, 10_000)
    assert changes > 20 and (bytes_out() - before) / changes < DENSE_BYTES / 12
    assert reader.redis().get("h") == client.get("h")
