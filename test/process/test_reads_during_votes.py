# SPDX-License-Identifier: Apache-2.0
"""While a strict turn waits for its votes, its node answers reads of other keys, and shows none of the turn's writes.

The peers are frozen and the timeouts are long, so a vote stays open for as long as a test needs."""
import contextlib
import hashlib
import http.client
import itertools
import json
import re
import select
from concurrent.futures import ThreadPoolExecutor

import pytest

from events import Watch
from raw_resp import encode
from support.budgets import DAY, HOUR
from support.forwarding import start_three, wait_blocked
from support.levels import PATIENT, UNCONFIRMED, ask, connect, wait_strict
from support.limit_clients import YEAR
from support.meters import TODAY
from waiting import eventually, pass_time

each_outcome = pytest.mark.parametrize("is_confirmed", [True, False], ids=["confirmed", "undone"])
MARKER = b"the last write of the open turn"
SLOW_SCRIPT = "for _ = 1, 2e7 do end"  # a few tenths of a second
FROM, TO = TODAY - DAY, TODAY + 2 * DAY
TYPES = "counter", "text", "hash", "set", "zset", "hll", "meter", "limit"


# --- Keys. A group has one of each type and a budget, named GROUP:TYPE.

def create(group):
    return [("SET", f"{group}:counter", 5), ("SET", f"{group}:text", "old"), ("HSET", f"{group}:hash", "a", 1),
            ("SADD", f"{group}:set", "a"), ("ZADD", f"{group}:zset", 1, "a"), ("PFADD", f"{group}:hll", "a"),
            ("QUIPU.RECORD", f"{group}:meter", 1), ("QUIPU.LIMIT", f"{group}:limit", 100, YEAR),
            ("QUIPU.BUDGET", "TOPUP", f"{group}:budget", "pay", 100)]


def update(group):
    """The collections exist, so only their members are written."""
    return [("INCR", f"{group}:counter"), ("SET", f"{group}:text", "newer"), ("HINCRBY", f"{group}:hash", "a", 10),
            ("SADD", f"{group}:set", "b"), ("ZINCRBY", f"{group}:zset", 10, "a"), ("PFADD", f"{group}:hll", "b"),
            ("QUIPU.RECORD", f"{group}:meter", 1), ("QUIPU.LIMIT", f"{group}:limit", 100, YEAR),
            ("QUIPU.BUDGET", "RESERVE", f"{group}:budget", "job", 7, HOUR)]


def on_each(command, *groups, tail=()):
    return [(command, *(f"{group}:{kind}" for group in groups), *tail) for kind in TYPES]


FILL = [*(command for group in ("calm", "updated", "expiring", "deleted", "renamed", "shrunk")
          for command in create(group)),
        ("HSET", "shrunk:hash", "b", 2), ("SADD", "shrunk:set", "b"), ("ZADD", "shrunk:zset", 2, "b"),
        ("SELECT", 5), *create("calm"), *create("elsewhere"), ("SELECT", 0)]
TURN = [*update("updated"), *create("created"), *on_each("PEXPIREAT", "expiring", tail=[TODAY + 9 * DAY]),
        *on_each("DEL", "deleted"), ("QUIPU.BUDGET", "DELETE", "deleted:budget"),
        *(command for command in on_each("RENAME", "renamed", "target") if command[1] != "renamed:meter"),
        ("HDEL", "shrunk:hash", "a"), ("SREM", "shrunk:set", "a"), ("ZREM", "shrunk:zset", "a"),
        ("MGET", "calm:counter", "absent:counter"), ("SET", "calm:text", "refused", "NX"),
        ("SELECT", 5), *update("elsewhere"), ("SELECT", 0)]
# Databases and groups, with the types that the turn writes. A name counts as written in all databases.
UNWRITTEN = (0, "calm"), (0, "absent"), (5, "calm")
WRITTEN = {(0, "updated"): (*TYPES, "budget"), (0, "created"): (*TYPES, "budget"), (0, "deleted"): (*TYPES, "budget"),
           (5, "elsewhere"): (*TYPES, "budget"), (0, "expiring"): TYPES, (0, "shrunk"): ("hash", "set", "zset"),
           (0, "renamed"): ("counter", "hash", "zset"), (0, "target"): ("text", "set", "hll")}


# --- Reads. <TYPE> stands for a group's key.

def with_each_type(*names):
    return [f"{name} <{kind}>" for name in names for kind in TYPES]


def with_each_position(kind, *patterns):
    return [pattern % keys for pattern in patterns for keys in (f"<{kind}> absent:{kind}", f"absent:{kind} <{kind}>")]


COMMANDS = [
    *with_each_type("TYPE", "PEXPIRETIME"), "TTL <counter>", "PTTL <hash>", "EXPIRETIME <set>",
    "MEMORY USAGE <hash>", "OBJECT ENCODING <zset>", *with_each_position("counter", "EXISTS %s", "TOUCH %s", "MGET %s"),
    "GET <counter>", "GET <text>", "GETRANGE <text> 0 2", "STRLEN <text>", "QUIPU.EXPLAIN <counter>",
    "HEXISTS <hash> a", "HGET <hash> a", "HGETALL <hash>", "HKEYS <hash>", "HLEN <hash>", "HMGET <hash> a b",
    "HRANDFIELD <hash> 9 WITHVALUES", "HSCAN <hash> 0", "HSTRLEN <hash> a", "HVALS <hash>",
    "SCARD <set>", "SISMEMBER <set> b", "SMEMBERS <set>", "SMISMEMBER <set> a b", "SRANDMEMBER <set> 9",
    "SSCAN <set> 0", *with_each_position("set", "SDIFF %s", "SINTER %s", "SUNION %s", "SINTERCARD 2 %s"),
    "ZCARD <zset>", "ZCOUNT <zset> 0 5", "ZLEXCOUNT <zset> - +", "ZMSCORE <zset> a b", "ZRANGE <zset> 0 -1 WITHSCORES",
    "ZRANGEBYLEX <zset> - +", "ZRANGEBYSCORE <zset> 0 5", "ZRANK <zset> a WITHSCORE", "ZREVRANGE <zset> 0 -1",
    "ZREVRANGEBYLEX <zset> + -", "ZREVRANGEBYSCORE <zset> 5 0", "ZREVRANK <zset> a", "ZSCAN <zset> 0",
    "ZSCORE <zset> a", *with_each_position("zset", "ZDIFF 2 %s", "ZINTER 2 %s", "ZUNION 2 %s", "ZINTERCARD 2 %s"),
    "PFCOUNT <hll>", *with_each_position("hll", "PFCOUNT %s"), "QUIPU.PFDUMP <hll>",
    f"QUIPU.USAGE <meter> {FROM} {TO} STEP day", "QUIPU.BUCKETS <meter> 0",
    "QUIPU.BUDGET GET <budget> CONSISTENCY local", "QUIPU.BUDGET INFO <budget> CONSISTENCY local",
]
ROUTES = {
    "/count": ["/count?counter=<counter>"],
    "/v1/counters/{name}": ["/v1/counters/<counter>?"],
    "/v1/counters/{name}/explain": ["/v1/counters/<counter>/explain?"],
    "/v1/hashes/{name}": ["/v1/hashes/<hash>?"],
    "/v1/hashes/{name}/fields/{field}": ["/v1/hashes/<hash>/fields/a?"],
    "/v1/keys/{name}": [f"/v1/keys/<{kind}>?" for kind in TYPES],
    "/v1/keys/{name}/members/{member}": [f"/v1/keys/<{kind}>/members/a?" for kind in ("hash", "set", "zset")],
    "/v1/meters/{name}": [f"/v1/meters/<meter>?from={FROM}&to={TO}&step=day"],
    "/v1/budgets/{name}": ["/v1/budgets/<budget>?consistency=local"],
}
# These can read keys that they do not name, so they wait for every vote.
GET_SCRIPT = "return redis.call('GET', 'updated:counter')"
GET_SHA = hashlib.sha1(GET_SCRIPT.encode()).hexdigest()
WAITING_COMMANDS = [
    ("DBSIZE",), ("KEYS", "*"), ("SCAN", 0, "COUNT", 1000), ("RANDOMKEY",), ("QUIPU.RECEIPTS", 0),
    ("QUIPU.BUDGET", "LIST", "CONSISTENCY", "local"),
    ("QUIPU.BUDGET", "HISTORY", "updated:budget", "CONSISTENCY", "local"),
    ("QUIPU.BUDGET", "DUMP", "updated:budget"),
    *((name, script, *keys) for keys in [(0,), (1, "calm:counter")]
      for name, script in [("EVAL", GET_SCRIPT), ("EVAL_RO", GET_SCRIPT), ("EVALSHA", GET_SHA),
                           ("EVALSHA_RO", GET_SHA)]),
]
WAITING_ROUTES = {
    "/v1/counters": "/v1/counters", "/v1/hashes": "/v1/hashes", "/v1/keys": "/v1/keys?limit=1000",
    "/v1/top": "/v1/top?sort=largest", "/v1/meters": f"/v1/meters?from={FROM}&to={TO}&step=day",
    "/v1/budgets": "/v1/budgets?consistency=local",
    "/v1/budgets/{name}/history": "/v1/budgets/updated:budget/history?consistency=local",
    "/v1/limits/{name}": f"/v1/limits/updated:limit?limit=100&window={YEAR}&cost=0",
    "/v1/ledger": "/v1/ledger?consistency=local", "/v1/ledger/due": "/v1/ledger/due?consistency=local",
}
# The first has tests of its own below. The others show no pending write.
OTHER_ROUTES = {"/v1/watch", "/v1/verify", "/v1/backup", "/v1/cluster", "/v1/shards", "/livez", "/readyz",
                "/readyz/synced", "/readyz/strict", "/readyz/primary", "/metrics", "/", "/openapi.json", "/ping",
                "/peers"}


class RespRead:
    """The last command is the read. Those before it are sent at once, on a connection of its own."""

    def __init__(self, node, *commands):
        *setup, self.command = commands
        self.name, self.client = repr(commands), connect(node)
        self.socket = self.client.socket
        assert not any(reply.startswith(b"-") for reply in self.client.ask_all(setup)), commands

    def send(self):
        self.client.send(*self.command)

    def receive(self):
        """Without what differs between two calls: the order of members, a TTL, a size in memory, a random key, and the
        node of a replica ID, which changes while an undone turn is being abandoned."""
        reply = self.client.read()
        assert not reply.startswith(b"-") or b"no such key" in reply, (self.name, reply)
        if self.command[0] in ("TTL", "PTTL", "MEMORY"):
            return re.sub(rb":\d+", b":T", reply)
        reply = re.sub(rb"\nnode\r\n(\$-1|\$\d+\r\n[^\r]+)", b"\nnode", reply)
        return self.command[0] == "RANDOMKEY" or sorted(reply.split(b"\r\n"))

    def close(self):
        self.client.close()


class HttpRead:
    def __init__(self, node, path, body=None):
        self.name, self.path, self.body = f"{path} {body or ''}", path, body and json.dumps(body)
        self.connection = http.client.HTTPConnection(node.host, node.port, timeout=30)
        self.connection.connect()
        self.socket = self.connection.sock

    def send(self):
        self.connection.request("POST" if self.body else "GET", self.path, self.body)

    def receive(self):
        response = self.connection.getresponse()
        body = response.read()
        assert response.status in (200, 404), (self.name, body)
        return response.status, re.sub(rb'"(ttl|time|reset|retry_after)_ms":\d+|"node":(null|"[^"]*")', b"T", body)

    def close(self):
        self.connection.close()


def reads_of(node, db, group, kinds=(*TYPES, "budget")):
    def expand(patterns):
        return [re.sub(r"<(\w+)>", rf"{group}:\1", pattern) for pattern in patterns
                if re.search(r"<(\w+)>", pattern)[1] in kinds]
    select_db = ("SELECT", db)
    for words in map(str.split, expand(COMMANDS)):
        yield RespRead(node, select_db, words)
    for path in expand(itertools.chain(*ROUTES.values())):
        if path.startswith("/v1/"):
            yield HttpRead(node, f"{path}&db={db}".replace("?&", "?"))
        elif db == 0:  # the basic API has no other
            yield HttpRead(node, path)
    for words in map(str.split, expand(["GET <counter>", "HGETALL <hash>"])):
        yield RespRead(node, select_db, ("MULTI",), ("GET", "absent:counter"), words, ("TYPE", "absent:set"), ("EXEC",))
        yield HttpRead(node, f"/v1/redis?db={db}", words)
        for route in "pipeline", "multi-exec":
            yield HttpRead(node, f"/v1/redis/{route}?db={db}", [["GET", "absent:counter"], words])


def unwritten_reads(node):
    for db, group in UNWRITTEN:
        yield from reads_of(node, db, group)


def written_reads(node):
    for (db, group), kinds in WRITTEN.items():
        yield from reads_of(node, db, group, kinds)


def unnamed_reads(node):
    yield from (RespRead(node, command) for command in WAITING_COMMANDS)
    yield from (HttpRead(node, path) for path in WAITING_ROUTES.values())
    for command in ("DBSIZE",), ("EVAL_RO", GET_SCRIPT, 1, "calm:counter"):
        yield RespRead(node, ("MULTI",), ("GET", "calm:counter"), command, ("EXEC",))
        yield HttpRead(node, "/v1/redis", command)
    yield RespRead(node, ("MULTI",), ("SELECT", 5), ("GET", "elsewhere:counter"), ("EXEC",))
    yield RespRead(node, ("WATCH", "calm:counter"), ("MULTI",), ("GET", "updated:counter"), ("EXEC",))


def answer(reads):
    replies = {}
    for read in reads:
        with contextlib.closing(read):
            read.send()
            try:
                replies[read.name] = read.receive()
            except TimeoutError:
                pytest.fail(f"no reply to {read.name}")
    return replies


def check_outcome(waiting, before, after, is_confirmed):
    for read in waiting:
        with contextlib.closing(read):
            assert read.receive() == after[read.name], read.name
    changes = [(name, before[name], reply) for name, reply in after.items()
               if reply != before[name] and "explain" not in name.lower()]  # which shows the change of replica ID
    assert bool(changes) == is_confirmed, changes


def with_replies(clients):
    poll = select.poll()
    for client in clients:
        poll.register(client.socket, select.POLLIN)
    ready = dict(poll.poll(0))
    return [getattr(client, "name", client) for client in clients if client.socket.fileno() in ready]


# --- An open vote

def start(cluster, commands=FILL):
    nodes = start_three(cluster, *PATIENT, "--workers", 3)
    assert nodes[0].http("PUT", "/v1/ledger", {"enabled": True}).status == 200
    replies = connect(nodes[0]).ask_all([("SCRIPT", "LOAD", GET_SCRIPT), *commands])
    assert not any(reply.startswith(b"-") for reply in replies), replies
    return nodes


def outvote(node, peers):
    """The peers lose the proposal, and then choose a turn of their own while its proposer is frozen."""
    node.freeze()
    for peer in peers:
        peer.kill()
    for peer in peers:
        peer.start("--barrier-timeout-ms", 200, wait=False)
    eventually(lambda: connect(peers[0]).ask_all([("QUIPU.CONSISTENCY", "strict"), ("DEL", "marker")])[1] == b":0\r\n",
               30, "the peers have a turn")
    node.thaw()


@contextlib.contextmanager
def open_vote(nodes, commands, is_confirmed, meanwhile=lambda: None):
    """Runs the commands in one strict turn of the first node. The vote lasts as long as the block."""
    node, *peers = nodes
    writer, commands = connect(node), [*commands, ("SET", "marker", MARKER)]
    assert writer.ask("QUIPU.CONSISTENCY", "strict") == b"+OK\r\n"
    for _ in range(3):  # then the node keeps the lock, and needs no message to begin a turn
        assert writer.ask("DEL", "marker") == b":0\r\n"
    for peer in peers:
        peer.freeze()
    writer.socket.sendall(b"".join(map(encode, commands)))
    meanwhile()
    eventually(lambda: any(MARKER in path.read_bytes() for path in node.data.rglob("*") if path.is_file()), 20,
               "the proposal is in the journal")
    yield
    assert with_replies([writer]) == []
    if is_confirmed:
        for peer in peers:
            peer.thaw()
    else:
        outvote(node, peers)
    replies = [writer.read() for _ in commands]
    if is_confirmed:
        assert not any(reply.startswith(b"-") for reply in replies), replies
    else:
        assert replies[-1].startswith(UNCONFIRMED), replies
    assert node.metric("quipu_strict_abandoned_total") == (not is_confirmed)


# --- Tests

def test_each_read_command_and_route_is_covered(cluster):
    node, = cluster.start(1)
    connection = node.redis(decode_responses=True).connection_pool.get_connection("COMMAND")
    connection.send_command("COMMAND")
    rows = [row for command in connection.read_response() for row in (command, *command[9])]
    read_only = {row[0].upper() for row in rows if "readonly" in row[2]}

    def names(commands):
        return {name for words in commands for name in (words[0], "|".join(map(str, words[:2])))}
    assert read_only - names(map(str.split, COMMANDS)) - names(WAITING_COMMANDS) == set()
    paths = node.http.get("/openapi.json").json["paths"]
    assert {path for path, item in paths.items() if "get" in item} == {*ROUTES, *WAITING_ROUTES, *OTHER_ROUTES}


@each_outcome
@pytest.mark.parametrize("reads", [written_reads, unnamed_reads])
def test_only_reads_of_unwritten_keys_are_answered_before_the_outcome(cluster, reads, is_confirmed):
    node, *_ = nodes = start(cluster)
    unwritten, before, waiting = answer(unwritten_reads(node)), answer(reads(node)), list(reads(node))
    with open_vote(nodes, TURN, is_confirmed):
        for read in waiting:
            read.send()
        assert answer(unwritten_reads(node)) == unwritten
        assert with_replies(waiting) == []
    check_outcome(waiting, before, answer(reads(node)), is_confirmed)


@each_outcome
def test_a_pipeline_stops_at_a_written_key_or_a_write(cluster, is_confirmed):
    node, *_ = nodes = start(cluster)
    calm, old, new = ("GET", "calm:counter"), b"$1\r\n5\r\n", b"$1\r\n6\r\n"
    decided = new if is_confirmed else old
    stops = {(("GET", "updated:counter"),): decided, (("SELECT", 5), ("GET", "elsewhere:counter")): decided,
             (("INCR", "updated:counter"), ("DECR", "updated:counter")): b":6\r\n" if is_confirmed else b":5\r\n",
             (("EVAL_RO", GET_SCRIPT, 0),): decided, (("INCR", "own"),): b":1\r\n"}
    clients, gone = [connect(node) for _ in stops], connect(node)
    with open_vote(nodes, TURN, is_confirmed):
        for client, commands in zip(clients, stops):
            client.socket.sendall(b"".join(map(encode, [calm, calm, *commands, ("GET", "absent:counter")])))
            for _ in range(2):
                assert client.read() == old
            if commands[0][0] == "SELECT":
                assert client.read() == b"+OK\r\n"
        gone.socket.sendall(encode(calm) + encode(("GET", "updated:counter")))
        assert gone.read() == old
        gone.close()
        assert connect(node).ask_all([("MULTI",), calm, calm, ("EXEC",), *[calm] * 90])[3] == b"*2\r\n" + old * 2
        assert with_replies(clients) == []
    for client, (commands, expected) in zip(clients, stops.items()):
        assert [client.read() for command in commands if command[0] != "SELECT"][-1] == expected, commands
        assert client.read() == b"$-1\r\n"
    wait_blocked(node, 0)
    wait_strict([node])


def test_a_read_that_has_waited_for_the_commands_does_not_wait_for_the_vote(cluster):
    node, *_ = nodes = start(cluster)
    expected, early = answer(reads_of(node, 0, "calm")), list(reads_of(node, 0, "calm"))

    def send_reads():
        pass_time(0.05)
        for read in early:
            read.send()
    with open_vote(nodes, [("EVAL", SLOW_SCRIPT, 0), *TURN], True, send_reads):
        assert {read.name: read.receive() for read in early} == expected


@each_outcome
@pytest.mark.parametrize("flush", ["FLUSHDB", "FLUSHALL"])
def test_no_read_shows_an_undecided_flush(cluster, flush, is_confirmed):
    node, *_ = nodes = start(cluster, [*create("a"), ("SELECT", 5), *create("b")])
    before, waiting = answer(reads_of(node, 0, "a")), list(reads_of(node, 0, "a"))
    with open_vote(nodes, [(flush,)], is_confirmed):
        for read in waiting:
            read.send()
        answer(reads_of(node, 0, "absent"))
        if flush == "FLUSHDB":
            assert connect(node).ask_all([("SELECT", 5), ("GET", "b:counter")])[1] == b"$1\r\n5\r\n"
        assert with_replies(waiting) == []
    check_outcome(waiting, before, answer(reads_of(node, 0, "a")), is_confirmed)


@each_outcome
def test_subscribers_and_watches_hear_only_of_decided_writes(cluster, is_confirmed):
    node, *_ = nodes = start(cluster)
    subscriber, watcher = connect(node), connect(node)
    subscriber.ask("CONFIG", "SET", "notify-keyspace-events", "KEA")
    subscriber.ask("PSUBSCRIBE", "__keyspace@0__:*:counter")
    watcher.ask_all([("WATCH", "updated:counter"), ("MULTI",), ("GET", "calm:counter")])
    with Watch(node, name=["updated:counter", "last:counter"]) as early, ThreadPoolExecutor(1) as pool:
        early.until(5, "updated:counter")
        with open_vote(nodes, TURN, is_confirmed):
            late = pool.submit(lambda: Watch(node, name="updated:counter", timeout=60).next())
            watcher.send("EXEC")
            answer(unwritten_reads(node))
            assert with_replies([subscriber, watcher]) == [] and not late.done()
        assert late.result().data["value"] == 5 + is_confirmed
        assert ask(node, "SET", "last:counter", 77) == b"+OK\r\n"
        assert any(event.data.get("value") == 6 for event in early.until(77)) == is_confirmed
    assert watcher.read() == b"*-1\r\n" or not is_confirmed
    messages = b"".join(iter(lambda: b"" if b"last:" in (message := subscriber.read()) else message, b""))
    assert (b"updated:counter" in messages) if is_confirmed else messages == b""


def test_readers_see_whole_turns_and_do_not_hold_them_up(cluster):
    """Each turn moves 1 between two keys. The readers never pause, and their connections share the workers."""
    node, *_ = start(cluster, [("MSET", "from", 1000, "to", 0, "calm", 7)])
    is_running = True

    def read(is_calm):
        client, seen = connect(node), [0]
        while is_running:
            *calm, last = client.ask_all([("GET", "calm")] * 20 + ([] if is_calm else [("MGET", "from", "to")]))
            assert set(calm) == {b"$1\r\n7\r\n"}
            if not is_calm:
                source, target = map(int, last.split()[2::2])
                assert source + target == 1000 and target >= seen[-1]
                seen.append(target)
    with ThreadPoolExecutor(6) as pool:
        readers = pool.map(read, [True, True, False] * 2)
        try:
            writer = connect(node)
            writer.ask("QUIPU.CONSISTENCY", "strict")
            for moved in range(1, 101):
                assert writer.ask_all([("MULTI",), ("DECR", "from"), ("INCR", "to"), ("EXEC",)])[3].endswith(
                    b":%d\r\n" % moved)
                assert ask(node, "GET", "to").split()[1] == b"%d" % moved
        finally:
            is_running = False
            list(readers)
