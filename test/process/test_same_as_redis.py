# SPDX-License-Identifier: Apache-2.0
"""The same commands go to Redis and to Quipu, and the replies must be the same bytes.

What they are told and what may differ is in redis_stories.py. Times are compared with some seconds' patience, as the
two servers are not asked at the same moment.
"""
import itertools
import re
import time
from collections import defaultdict

import pytest
import redis

from raw_resp import Raw, encode, read_reply
from redis_stories import ALLOWED, LATER, NOT_COMPARED, STORIES, TIMES, command_of, lines
from redis_versions import differs_in_redis_70, with_short_doubles
from waiting import eventually


def is_alike(command: tuple, theirs: bytes, ours: bytes) -> bool:
    if theirs == ours:
        return True
    patience = TIMES.get(command[0].upper(), 0)
    numbers = [int(reply[1:]) if reply.startswith(b":") else -1 for reply in (theirs, ours)]
    return patience > 0 and min(numbers) > 0 and abs(numbers[0] - numbers[1]) <= patience


def compare_stories(cluster, redis_port, version):
    is_old = redis.Redis("127.0.0.1", redis_port).info("server")["redis_version"].startswith("7.0.")
    node = cluster.new("--data-dir", "none").start()
    wrong = []
    for name, story in STORIES.items():
        with_redis, with_us = Raw("127.0.0.1", redis_port, version), Raw(node.host, node.port, version)
        for server in (with_redis, with_us):
            assert server.ask("FLUSHALL") == b"+OK\r\n"
        # What only Redis takes would make a difference to all that follows.
        batch = 1 if any("AUTH" in command for command in story) else 100  # 7.2 drops errors of pipelined logins
        theirs = with_redis.ask_all([("PING",) if command in ALLOWED else command for command in story], batch)
        ours = with_us.ask_all(story)
        for command, expected, got in zip(story, theirs, ours):
            if command in ALLOWED:
                expected = ALLOWED[command][0]
            if is_old and (differs_in_redis_70(command) or expected != got == with_short_doubles(expected)):
                continue
            if not is_alike(command, expected, got):
                wrong.append(f"{name}: {' '.join(command)}: {expected!r}, but Quipu says {got!r}")
        with_redis.close()
        with_us.close()
    assert not wrong, f"{len(wrong)} replies differ:\n" + "\n".join(wrong[:40])


@pytest.mark.parametrize("version", [2, 3])
def test_same_replies(cluster, redis_port, version):
    compare_stories(cluster, redis_port, version)


@pytest.mark.parametrize("version", [2, 3])
def test_same_replies_as_redis_72(cluster, redis_72_port, version):
    compare_stories(cluster, redis_72_port, version)


# What is told of each is compared; a single counter each, as events of one commit come in no order.
NOTIFIED = lines(f"""
    SET a 5
    SET a 6 EX 100
    SET a 7 KEEPTTL
    INCR a
    DECRBY a 3
    INCRBY a 0
    EXPIRE a 100
    EXPIREAT a {LATER}
    EXPIRE a 100 NX
    PERSIST a
    PERSIST a
    GETEX a EX 100
    GETEX a PERSIST
    GETEX a
    GET nothing
    GETSET a 5
    SETNX a 1
    SETNX b 1
    SET b 2 XX
    SET b 2 NX
    SETEX b 100 5
    PSETEX b 100000 5
    MSET c 1
    MSETNX d 1
    MSETNX d 1
    DEL a
    DEL a
    UNLINK b
    GETDEL c
    INCR d
    EXPIRE d 0
    INCR d
    PEXPIREAT d 1
    SET e 1 PX 50000
    INCRBYFLOAT f 0.5
    INCRBYFLOAT f 0.5
    INCR f
    SET f word
    INCR f
    HSET g f word
    HINCRBYFLOAT g n 0.25
""")


def told(server: Raw, listener: Raw, command: tuple, last: bytes) -> list[bytes]:
    """What the listener gets until it is told of `last`."""
    server.ask(*command)
    messages = [read_reply(listener.stream)]
    while last not in messages[-1]:
        messages.append(read_reply(listener.stream))
    return messages


@pytest.mark.parametrize("classes", ["KEA", "KEAn", "Kg", "E$x"])
@pytest.mark.parametrize("version", [2, 3])
def test_same_notifications(cluster, redis_port, version, classes):
    node = cluster.new("--data-dir", "none").start()
    streams = []
    for host, port in (("127.0.0.1", redis_port), (node.host, node.port)):
        server, listener = Raw(host, port), Raw(host, port, version)
        server.ask("FLUSHALL")
        heard = [server.ask("CONFIG", "SET", "notify-keyspace-events", classes),
                 server.ask("CONFIG", "GET", "notify-keyspace-events"), listener.ask("PSUBSCRIBE", "__key*__:*")]
        for number, command in enumerate(NOTIFIED):
            server.ask(*command)
            mark = f"mark-{number}"  # unique, since one mark can cause several messages
            heard.append(command)
            messages = told(server, listener, ("SET", mark, "1", "EX", "100"), mark.encode())
            heard += [message for message in messages if b"mark" not in message]
        streams.append(heard)
        server.close()
        listener.close()
    for theirs, ours in zip(*streams):
        assert ours == theirs
    assert len(streams[0]) == len(streams[1])


LISTENED = lines("""
    SUBSCRIBE a
    SUBSCRIBE a b
    PSUBSCRIBE x*
    PING
    PING hello
    PING a b
    PUBSUB NUMSUB a b c
    PUBSUB NUMPAT
    GET a
    EXEC
    HELLO
    UNSUBSCRIBE c
    UNSUBSCRIBE a
    PUNSUBSCRIBE
    PUNSUBSCRIBE
    PING
    UNSUBSCRIBE b
    UNSUBSCRIBE
    GET a
    PUBSUB CHANNELS
    PUBSUB CHANNELS a b
    PUBSUB NUMSUB
    PUBSUB NUMSUB a b
    PUBSUB NUMPAT
    PUBSUB NUMPAT a
    PUBSUB NONSENSE
    SUBSCRIBE
    PSUBSCRIBE
    SUBSCRIBE a
    RESET
    GET a
    UNSUBSCRIBE
    SUBSCRIBE a
    QUIT
""")


def test_same_answers_while_listening(cluster, redis_port):
    """RESP2 and RESP3; what is there after RESET and UNSUBSCRIBE, and how much of it."""
    node = cluster.new("--data-dir", "none").start()
    for version in (2, 3):
        answers = []
        for host, port in (("127.0.0.1", redis_port), (node.host, node.port)):
            client = Raw(host, port, version)
            client.socket.sendall(b"".join(map(encode, LISTENED)))
            answers.append([reply for reply in iter(lambda client=client: read_some(client), b"")])
            client.close()
        different = [pair for pair in zip(*answers) if pair[0] != pair[1] and b"server" not in pair[0]]
        assert different == [] and len(answers[0]) == len(answers[1])


@pytest.fixture
def both(cluster, redis_port):
    """The addresses of an empty Redis and an empty node."""
    redis.Redis("127.0.0.1", redis_port).flushall()
    node = cluster.new("--data-dir", "none").start()
    return [("127.0.0.1", redis_port), (node.host, node.port)]


MONITORED = lines("""
    incr a
    INCRBY a x
    GET
    NONSENSE
    CONFIG GET save
    CLIENT SETNAME app
    AUTH secret
    HELLO 2 AUTH default secret
    MULTI
    INCR a
    KEYS *
    GET a
    EXEC
    MULTI
    INCR a
    DISCARD
    SELECT 3
    HINCRBY h f 1
    EVAL redis.call('incrby',KEYS[1],2) 1 a
""") + [("ECHO", bytes(range(256))), ("PING", "last")]


@pytest.mark.parametrize("version", [2, 3])
def test_same_monitor_lines(both, version):
    streams = []
    for address in both:
        monitor, client = Raw(*address, version), Raw(*address)
        seen = [monitor.ask("MONITOR")]
        client.ask_all(MONITORED)
        while b"last" not in seen[-1]:
            at, line = re.fullmatch(rb"\+(\d+\.\d{6}) (.*)\r\n", monitor.read()).groups()
            assert abs(float(at) - time.time()) < 60
            seen.append(re.sub(rb" \S+:%d]" % client.socket.getsockname()[1], b" client]", line))
        streams.append(seen + [monitor.ask("RESET"), client.ask("PING"), monitor.ask("PING")])
    assert streams[1] == streams[0]


LOOKUPS = """GET a, MGET a b a, EXISTS a b, TOUCH a, TYPE a, TTL a, PTTL h, STRLEN a, INCR a, SET a 1, SET a 1 NX,
    SET a 1 GET, GETSET a 1, GETEX a, GETDEL a, DEL a, EXPIRE a 100, KEYS *, HGET h f, HGET h g, HMGET h f g, HGETALL h,
    HLEN h, HEXISTS h f, HINCRBY h f 1, HSET h f 1, HDEL h f, EXISTS h, TYPE h, RENAME a b"""


def test_same_hits_misses_and_expired_keys(both):
    results = []
    for address in both:
        raw, client, counts = Raw(*address), redis.Redis(*address), {}
        for command, setup in itertools.product(LOOKUPS.split(","), ([], lines("SET a 1\nHSET h f 1"))):
            raw.ask_all([("FLUSHALL",), *setup, ("CONFIG", "RESETSTAT"), command.split()])
            stats = client.info("stats")
            counts[command.strip(), bool(setup)] = stats["keyspace_hits"], stats["keyspace_misses"]
        raw.ask_all(lines("FLUSHALL\nSET a 1 PX 20\nSET b 1 EX 100\nDEL b\nHSET h f 1 g 2\nPEXPIRE h 20"))
        eventually(lambda: client.dbsize() == 0)
        counts["expired"] = client.info()["expired_keys"]
        client.config_resetstat()
        counts["after reset"] = client.info()["expired_keys"]
        results.append(counts)
    assert results[1] == results[0]


def test_same_latency_reports(both):
    for address in both:
        raw, client = Raw(*address), redis.Redis(*address)
        raw.ask("CONFIG", "SET", "latency-monitor-threshold", 1, "slowlog-log-slower-than", 1000)
        raw.ask("MSET", *range(200_000))
        raw.ask("CONFIG", "SET", "latency-monitor-threshold", 0)
        at, last_ms, max_ms = {row[0]: row[1:] for row in client.execute_command("LATENCY", "LATEST")}[b"command"]
        slow = next(row for row in client.execute_command("SLOWLOG", "GET") if row[3][0] == b"MSET")
        assert abs(at - time.time()) < 60 and abs(slow[1] - at) < 60
        assert 1 <= last_ms <= max_ms and max_ms >= slow[2] // 1000
        assert client.execute_command("LATENCY", "HISTORY", "command")[-1] == [at, last_ms]
        assert raw.ask("LATENCY", "RESET", "command") == b":1\r\n"
        raw.ask("LATENCY", "RESET")
        assert raw.ask("LATENCY", "LATEST") == b"*0\r\n"


def read_some(client: Raw) -> bytes:
    try:
        return read_reply(client.stream)
    except EOFError:
        return b""


def all_commands(client: redis.Redis) -> list[str]:
    """Containers by their subcommands; HELP among them is Quipu's own text."""
    names = [name.decode() for name in client.execute_command("COMMAND LIST")]
    containers = {name.partition("|")[0] for name in names if "|" in name} - {"command"}
    return [name.replace("|", " ") for name in names if name not in containers and not name.endswith("|help")]


def test_commands_are_described_alike(cluster, redis_72_port):
    """Libraries and proxies go by COMMAND INFO: number of arguments, flags, where the keys are."""
    node = cluster.new("--data-dir", "none").start()
    names = [name.replace(" ", "|") for name in all_commands(node.redis())]
    theirs, ours = (client.execute_command("COMMAND INFO", *names)
                    for client in (redis.Redis("127.0.0.1", redis_72_port), node.redis()))
    for name, expected, got in zip(names, theirs, ours):
        if expected:
            # Later patch releases serve the slot map while loading.
            ignored = [b"no_async_loading", *[b"loading"] * name.startswith("cluster|")]
            expected[2], got[2] = ([flag for flag in row[2] if flag not in ignored] for row in (expected, got))
            assert got[:6] == expected[:6], name


def as_dict(flat: list) -> dict:
    return {key.decode(): value for key, value in zip(flat[::2], flat[1::2])}


def all_options(arguments: list) -> tuple[set[str], set[frozenset[str]]]:
    """Of what COMMAND DOCS says of a command's arguments: its options, and which of them exclude each other."""
    options, clashes = set(), set()
    for argument in map(as_dict, arguments):
        inner = argument.get("arguments", [])
        firsts = [sorted(all_options([one])[0]) for one in inner]
        if "token" in argument:
            options.add(argument["token"].decode())
        elif argument["type"] == b"oneof" and b"multiple" not in argument.get("flags", []):
            clashes |= {frozenset((a[0], b[0])) for a, b in itertools.combinations(filter(None, firsts), 2)}
        within, among = all_options(inner)
        options |= within
        clashes |= among
    return options, clashes


def never_said(name: str, arity: int, arguments: list, calls: list[set[str]], lengths: set[int]) -> list[str]:
    """Which options, clashes of two and wrong numbers of arguments the stories leave out."""
    options, clashes = all_options(arguments)
    missing = [option for option in options if not any(option in words for words in calls)]
    if arity < 0:
        missing += [" with ".join(sorted(pair)) for pair in clashes if not any(pair <= words for words in calls)]
    if abs(arity) - 1 > name.count(" ") and abs(arity) - 1 not in lengths:
        missing.append("an argument less")
    if arity > 0 and max(lengths, default=0) <= arity:
        missing.append("an argument more")
    return [f"{name.upper()}: {what}" for what in missing]


def test_nothing_of_the_table_is_left_out(cluster, redis_port):
    """The stories have every command, option, clash of options and wrong number of arguments that Redis's own
    description has for the commands of Quipu."""
    theirs, calls = redis.Redis("127.0.0.1", redis_port), defaultdict(list)
    for words in [*itertools.chain(*STORIES.values()), *NOTIFIED, *LISTENED]:
        calls[command_of(words)].append([word.upper() for word in words])
    missing, known = [], 0
    for name in all_commands(cluster.new("--data-dir", "none").start().redis()):
        docs = theirs.execute_command("COMMAND DOCS", name.replace(" ", "|"))
        if not docs or name.startswith("cluster "):  # a standalone Redis describes these, but refuses them
            assert name.startswith("quipu.") or name in NOT_COMPARED, name
            continue
        known += 1
        arity = theirs.execute_command("COMMAND INFO", name.replace(" ", "|"))[0][1]
        missing += never_said(name, arity, as_dict(docs[1]).get("arguments", []), list(map(set, calls[name])),
                              set(map(len, calls[name])))
    assert missing == [] and known > 80


def test_scan_shows_what_is_there_throughout(cluster):
    """Also while counters come and go."""
    node = cluster.new("--data-dir", "none").start()
    client = node.redis(decode_responses=True)
    stays = {f"stays:{number}" for number in range(3000)}
    client.mset({name: 1 for name in stays} | {f"goes:{number}": 1 for number in range(1000)})
    seen, cursor, rounds = [], 0, 0
    while True:
        cursor, names = client.scan(cursor, match="stays:*", count=50)
        assert len(names) <= 50
        seen += names
        client.delete(f"goes:{rounds}")
        client.incr(f"comes:{rounds}")
        rounds += 1
        if cursor == 0:
            break
    assert set(seen) == stays and len(seen) == len(stays)
    assert set(client.scan_iter(match="stays:1?")) == {f"stays:1{digit}" for digit in range(10)}
    assert set(client.keys("stays:*")) == stays


def test_long_work_lets_others_be_served(cluster):
    """One worker finds FLUSHALL and another client's command at once: the second does not wait for the end of the
    first."""
    node = cluster.new("--data-dir", "none", "--workers", 1).start()
    busy, other = Raw(node.host, node.port), Raw(node.host, node.port)
    assert other.ask("PING") == b"+PONG\r\n"
    names = 100000
    for start in range(0, names, 20000):
        pairs = itertools.chain(*((f"k:{number}", 1) for number in range(start, start + 20000)))
        assert busy.ask("MSET", *pairs) == b"+OK\r\n"
    assert len(busy.ask("KEYS", "k:*").split()) == 1 + 2 * names
    node.freeze()
    busy.send("FLUSHALL")
    other.send("DBSIZE")
    node.thaw()
    left = int(read_reply(other.stream)[1:])
    assert 0 < left < names, f"{left} counters were left when the second command was answered"
    assert read_reply(busy.stream) == b"+OK\r\n"
    assert other.ask("DBSIZE") == b":0\r\n"


def test_deadline_holds_after_a_restart(cluster):
    node = cluster.new().start()
    client = node.redis()
    at = int(time.time()) + 1000
    client.set("a", 5, exat=at)
    client.set("b", 6)
    node.kill()
    node.start()
    client = node.redis()
    assert client.expiretime("a") == at and client.get("a") == b"5" and client.ttl("b") == -1
