# SPDX-License-Identifier: Apache-2.0
"""Only budget calls write a budget's keys, whichever command, route or user tries. A flush removes whole budgets."""
import itertools
import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from contract import DOCUMENT
from holds import start_unguarded, upgrade
from sharding import slot_of, start_shards
from support.budgets import DAY, HOUR, RespBudgets, fails, keyspace, limit, meter, run_many, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.cli import output_at, run_quipu
from support.levels import connect, connect_at
from waiting import eventually

# The budget has used the first six.
KEYS = [f"acme:{part}" for part in (
    "spent", "entries", "sums", "entries:history", "entries:ended:0", "request:open", "entries:ended:4", "request:new")]
TODAY = int(time.time()) // 86400 * DAY

# Every command that writes, with @ for the key. The other keys exist, except for `missing`.
WRITES = """APPEND @ 1; COPY counter @ REPLACE; COPY hash @; DECR @; DECRBY @ 1; DEL @; DEL counter @ hash; EXPIRE @ 9;
    EXPIRE @ 0; EXPIREAT @ 1; GETDEL @; GETEX @ EX 9; GETEX @ PERSIST; GETSET @ 1; HDEL @ version; HINCRBY @ f 1;
    HINCRBYFLOAT @ f 0.5; HMSET @ f 1; HSET @ f 1; HSETNX @ f 1; INCR @; INCRBY @ -1; INCRBYFLOAT @ 0.5; INCREX @;
    INCREX @ ID x; MSET counter 9 @ 1; MSETNX missing 9 @ 1; PERSIST @; PEXPIRE @ 9; PEXPIREAT @ 1; PFADD @ x;
    PFMERGE @ sketch; PSETEX @ 9 1; QUIPU.ADDIDS @ ids:day:TODAY IDS; QUIPU.ADDRECEIPT @ 123456789012 1; QUIPU.DRAIN @;
    QUIPU.LIMIT @ 5 1h; QUIPU.LIMIT missing 5 1h LIMIT @ 5 1h; QUIPU.PFLOAD @ SKETCH; QUIPU.RECORD @ 1;
    QUIPU.SETBUCKET @ day:TODAY 1; RENAME @ missing; RENAME counter @; RENAMENX @ missing; RENAMENX hash @; SADD @ x;
    SDIFFSTORE @ set; SET @ 1; SET @ 1 NX; SETEX @ 9 1; SETNX @ 1; SETRANGE @ 0 1; SINTERSTORE @ missing;
    SMOVE set @ x; SMOVE @ set x; SPOP @; SREM @ x; SUNIONSTORE @ set; UNLINK counter @; ZADD @ 1 x;
    ZDIFFSTORE @ 1 zset; ZINCRBY @ 1 x; ZINTERSTORE @ 1 missing; ZPOPMAX @; ZPOPMIN @; ZRANGESTORE @ zset 0 -1;
    ZREM @ x; ZREMRANGEBYLEX @ - +; ZREMRANGEBYRANK @ 0 -1; ZREMRANGEBYSCORE @ -inf inf; ZUNIONSTORE @ 1 zset"""
# These read the key first, and end there if it is missing or has another type.
READ_FIRST = {"GETEX": (b"$-1\r\n", b"-WRONGTYPE"), "PFMERGE": (b"-WRONGTYPE",)}

MEMBER = {"type": "zset", "value": 1}
ROUTES = {
    ("POST", "/increment"): {"counter": "@"},
    ("PUT", "/v1/counters/{name}"): {"value": 1},
    ("DELETE", "/v1/counters/{name}"): None,
    ("POST", "/v1/counters/{name}/increment"): {},
    ("POST", "/v1/counters/{name}/drain"): None,
    ("POST", "/v1/increments"): [{"name": "counter"}, {"name": "@"}],
    ("DELETE", "/v1/hashes/{name}"): None,
    ("PUT", "/v1/hashes/{name}/fields/{field}"): {"value": 1},
    ("DELETE", "/v1/hashes/{name}/fields/{field}"): None,
    ("POST", "/v1/hashes/{name}/fields/{field}/increment"): {},
    ("PUT", "/v1/keys/{name}"): {"value": 1},
    ("DELETE", "/v1/keys/{name}"): None,
    ("POST", "/v1/keys/{name}/increment"): {},
    ("POST", "/v1/keys/{name}/members"): {"type": "zset", "members": [{"name": "m", "value": 1}]},
    ("PUT", "/v1/keys/{name}/members/{member}"): MEMBER,
    ("DELETE", "/v1/keys/{name}/members/{member}"): None,
    ("POST", "/v1/keys/{name}/members/{member}/increment"): {"type": "zset"},
    ("DELETE", "/v1/meters/{name}"): None,
    ("POST", "/v1/meters/{name}/record"): {},
    ("POST", "/v1/records"): [{"name": "missing"}, {"name": "@"}],
    ("POST", "/v1/limits"): {"limits": [limit("missing"), limit("@")]},
    ("POST", "/v1/limits/{name}"): None,
    ("POST", "/v1/redis"): ["DEL", "@"],
    ("POST", "/v1/redis/pipeline"): [["DEL", "@"]],
    ("POST", "/v1/redis/multi-exec"): [["DEL", "@"]],
}
# Each with a key of the type that it needs.
ROUTES_THAT_READ_FIRST = {("POST", "/v1/counters/{name}/drain"): "acme:spent",
                          ("DELETE", "/v1/keys/{name}/members/{member}"): "acme:entries"}
WRITE_NO_KEYS = "/v1/budget-take-over", "/v1/budgets", "/v1/ledger", "/v1/cluster", "/join"


def fill(node, name="acme", **options):
    """40 of 100 are left, and 1 is held."""
    api = RespBudgets(node, **options)
    assert api.topup(name, "pay", 101) == "credited" and api.charge(name, "fee", 60) == "charged"
    assert api.reserve(name, "open", 1, HOUR) == "held"
    return api


@pytest.fixture
def node(cluster):
    node = start(cluster, 1, "--data-dir", "none")[0]
    fill(node)
    node.redis().pipeline().set("counter", 1).hset("hash", "f", 1).sadd("set", "x").zadd("zset", {"x": 1}).pfadd(
        "sketch", "x").execute()
    return node


def refusal(key, name="acme"):
    return f"the key {key} belongs to the budget {name};"


def refused(key, name="acme"):
    return pytest.raises(redis.ResponseError, match=f"^BUDGETKEY {refusal(key, name)}")


# --- Every command and route

def test_the_list_of_writes_is_complete(node):
    writing = {name.upper() for name, row in node.redis().command().items() if "write" in row["flags"]}
    assert writing == {write.split()[0] for write in WRITES.split(";")} | {"FLUSHDB", "FLUSHALL"}
    paths = json.loads(DOCUMENT.read_text(encoding="utf-8"))["paths"]
    assert {(method.upper(), path) for path in paths for method in paths[path]
            if method in ("post", "put", "delete", "patch") and not path.startswith(WRITE_NO_KEYS)} <= ROUTES.keys()


@pytest.mark.parametrize("send, barred", [
    (lambda client, words: client.ask(*words), None),
    (lambda client, words: client.ask_all([["MULTI"], words, ["EXEC"]])[2].removeprefix(b"*1\r\n"), "no_multi"),
    (lambda client, words: client.ask("EVAL", "return redis.call(unpack(ARGV))", 0, *words), "noscript"),
], ids=["alone", "transaction", "script"])
def test_no_command_writes_a_key_of_a_budget(node, send, barred):
    client, before, table = connect(node), keyspace(node), node.redis().command()
    values = {"SKETCH": node.redis().execute_command("QUIPU.PFDUMP", "sketch"), "IDS": "x" + "1" * 16}
    for write, key in itertools.product(WRITES.split(";"), KEYS):
        words = [values.get(word, word) for word in write.replace("@", key).replace("TODAY", str(TODAY)).split()]
        expected = f"-BUDGETKEY {refusal(key)}".encode(), *READ_FIRST.get(words[0], ())
        assert barred in table[words[0].lower()]["flags"] or send(client, words).startswith(expected), words
    assert keyspace(node) == before


def test_no_route_writes_a_key_of_a_budget(node):
    before = keyspace(node)
    for ((method, route), body), key in itertools.product(ROUTES.items(), KEYS):
        path = route.format(name=key, field="version", member="m") + "?limit=5&window=1h" * ("limits/" in route)
        answer = node.http(method, path, None if body is None else json.dumps(body).replace("@", key))
        if (method, route) in ROUTES_THAT_READ_FIRST and key != ROUTES_THAT_READ_FIRST[method, route]:
            assert answer.status in (404, 409), (method, path)
            continue
        assert answer.status == (200 if route.startswith("/v1/redis/") else 409), (method, path)
        assert refusal(key) in answer.body.decode(), (method, path)
    assert node.http("GET", "/v1/limits/acme:request?limit=5&window=1h", None, {"Quipu-Key": "ann"}).status == 409
    assert node.http("DELETE", "/v1/keys/acme:spent").json["type"] == "urn:quipu:problem:budget-key"
    assert keyspace(node) == before


def test_reads_and_copies_work(node):
    client = node.redis()
    assert client.exists(*KEYS) == 6 and client.get("acme:spent") == client.getex("acme:spent") == b"60"
    assert client.hget("acme:request:open", "reserve") and node.count("acme:spent") == 60
    assert client.copy("acme:spent", "copy") and client.copy("acme:sums", "hash", replace=True)
    assert client.zunionstore("union", ["acme:entries"]) == client.zcard("acme:entries") == 2
    assert client.execute_command("QUIPU.LIMIT", "acme:request:new", 5, "1h", "COST", 0)[0] == 1


def test_the_command_line_deletes_nothing_if_a_budget_has_one_of_the_keys(node):
    node.redis().set("ads:spent", 1)
    before = keyspace(node)
    for words in (["del", "acme:spent"], ["del", "ads:spent", "acme:spent"], ["del-hash", "hash", "acme:sums"],
                  ["del", "--types", "all", "set", "acme:entries"], ["set", "acme:spent", 0], ["incr", "acme:spent"]):
        assert "belongs to the budget acme;" in output_at(node, *words, status=1)
    assert keyspace(node) == before
    output_at(node, "del", "counter", "ads:spent")
    assert node.redis().exists("counter", "ads:spent") == 0


# --- Which keys

def test_other_keys_stay_ordinary(node):
    client = node.redis()
    client.hset("ads:sums", "total", 1)
    for key in ("ads:spent", "ads:entries", "ads:request:1", "acme", "acme:plan", "acme:spent:today", "acme:request",
                "acme:entries:ended:5", "acme:entries:ended:00", "acme:b:spent", "xacme:spent", ":spent", "ACME:spent"):
        assert client.incr(key) == 1 and client.expire(key, 60) and client.delete(key) == 1
    assert client.delete("ads:sums") == 1 and node.redis(db=1).incr("acme:spent") == 1


def test_a_copy_is_checked_in_the_database_of_its_destination(node):
    assert node.redis().copy("counter", "acme:spent", destination_db=1)
    with refused("acme:spent"):
        node.redis(db=1).copy("acme:spent", "acme:spent", destination_db=0, replace=True)


def test_only_a_budget_call_creates_a_budget(node):
    client, before = node.redis(), keyspace(node)
    for write, mark in itertools.product(
            ["HSET x:sums f 1 @ 1", "HMSET x:sums @ 1", "HSETNX x:sums @ 1", "HINCRBY x:sums @ 1",
             "HINCRBYFLOAT x:sums @ 0.5", "RENAME source x:sums", "COPY source x:sums DB 2"], ["version", "cap"]):
        client.hset("source", mark, 1)
        with pytest.raises(redis.ResponseError, match="^BUDGETKEY .* in x:sums would create the budget x,"):
            client.execute_command(*write.replace("@", mark).split())
        client.delete("source")
    assert node.http("PUT", "/v1/hashes/x:sums/fields/cap", {"value": 1}).status == 409
    assert node.http("PUT", "/v1/keys/x:sums/members/cap", {"type": "hash", "value": 1}).status == 409
    assert keyspace(node) == before
    assert client.hdel("x:sums", "cap") == 0 and client.rename("hash", "x:sums") and client.sadd("y:sums", "cap")


def test_each_key_has_the_right_budget_among_similar_names(node, protocol):  # noqa: F811
    client, api = node.redis(), protocol(node)
    for name in "acme:entries", "b:request:c", "n" * 237:
        fill(node, name)
    for key, name in [("acme:entries", "acme"), ("acme:entries:spent", "acme:entries"),
                      ("acme:entries:history", "acme"), ("b:request:c:request:open", "b:request:c"),
                      (f"{'n' * 237}:entries:ended:1", "n" * 237)]:
        with refused(key, name):
            client.delete(key)
    assert api.topup("b", "pay", 5) == "credited"
    with fails(refusal("b:request:c:sums", "b:request:c")):
        api.reserve("b", "c:sums", 1, HOUR)
    assert api.reserve("b", "d:sums", 1, HOUR) == "held" and api.delete("acme") == "deleted"
    assert client.set("acme:entries", 1) and api.balance("acme:entries") == api.balance("b:request:c") == (60, 1, 40)


def test_a_step_counts_no_limit_or_meter_in_another_budget(node, protocol):  # noqa: F811
    api, before = protocol(node), keyspace(node)
    for key, (option, make) in itertools.product(KEYS, [("limits", limit), ("meters", meter)]):
        with fails(refusal(key)):
            api.charge("other", "fee", 1, cap=5, **{option: [make(key)]})
    assert keyspace(node) == before


def test_a_user_whose_prefixes_cover_only_the_key_is_refused_too(cluster):
    users = cluster.folder / "users"
    tokens = {name: run_quipu("create-token", users, name, "writer", prefix).stdout.strip()
              for name, prefix in (("owner", "acme:"), ("narrow", "acme:sp"), ("stranger", "other:"))}
    node = cluster.new("--users-file", users).start()
    node.wait_ready()
    fill(node, login=("owner", tokens["owner"]))
    with refused("acme:spent"):
        node.redis(username="narrow", password=tokens["narrow"]).delete("acme:spent")
    with pytest.raises(redis.exceptions.NoPermissionError):
        node.redis(username="stranger", password=tokens["stranger"]).delete("acme:spent")


# --- No key is locked for ever

def test_keys_that_were_there_before_the_budget_stay_ordinary(node):
    client = node.redis()
    client.pipeline().set("a:request:count", 1).hset("a:request:notes", "text", "mine").execute()
    api = fill(node, "a")
    assert client.incr("a:request:count") == 2 and client.hset("a:request:notes", "more", 1) == 1
    assert client.delete("a:request:count", "a:request:notes") == 2 and api.delete("a") == "deleted"
    assert client.keys("a:*") == [] and client.incr("a:spent") == 1


@pytest.mark.parametrize("first", [("topup", "pay", 100), ("set", 100, "day"), ("settle", "job", 0)])
def test_a_new_budget_does_not_inherit_the_ttls_of_earlier_keys(node, first):
    client, api = node.redis(), RespBudgets(node)
    client.set("a:spent", 0, ex=600)
    client.execute_command("QUIPU.LIMIT", "a:sums", 100, "10m")
    for key in "a:entries", "a:entries:history":
        client.pipeline().zadd(key, {"0 a:request:old": 1}).expire(key, 600).execute()
    api.call(first[0], "a", *first[1:])
    assert all(client.ttl(f"a:{part}") < 0 for part in ("spent", "sums", "entries", "entries:history"))


def test_every_key_of_an_earlier_release_can_be_deleted(cluster):
    node = start_unguarded(cluster)
    fill(node)
    node.redis().pipeline().set("acme:entries", 1).hset("app:sums", "version", "1.2.3").execute()
    api, client = RespBudgets(upgrade(node)), node.redis()
    for key, name in ("acme:spent", "acme"), ("app:sums", "app"):
        with refused(key, name):
            client.delete(key)
    assert client.delete("acme:entries") == 1 and api.delete("acme") == api.delete("app") == "deleted"
    assert client.keys() == []


def test_with_shards_a_name_without_a_tag_is_no_budget(cluster):
    shards = start_shards(cluster, 2, 1)
    node = shards[0].nodes[0]
    name, client = f"{{{shards[0].key('a')}}}", node.redis()
    eventually(lambda: node.http.post(f"/v1/budgets/{name}/topup", {"id": "pay", "amount": 1}).status == 200, 15)
    with pytest.raises(redis.ResponseError, match="^BUDGETKEY"):
        client.delete(f"{name}:sums")
    key = next(key for key in (f"{number}:sums" for number in itertools.count()) if slot_of(key) <= shards[0].last)
    assert client.hset(key, "cap", 1) == client.hset(key, "cap", 2) + 1 == client.delete(key)


# --- Replication, expiry and races

def test_every_node_guards_a_budget_and_its_requests_still_expire(cluster, clock):  # noqa: F811
    nodes = start(cluster, 3, "--data-dir", "none", environment=clock.environment)
    fill(nodes[0])
    for node in nodes:
        with refused("acme:spent"):
            node.redis().delete("acme:spent")
    clock.advance(3 * DAY)
    eventually(lambda: all(node.redis().exists("acme:request:open", "acme:entries:ended:0") == 0 for node in nodes), 20)


def test_a_write_runs_before_the_first_step_or_not_at_all(cluster):
    """The deletions of two other connections race with each budget's first cost."""
    node, names, current = start(cluster, 1, "--data-dir", "none")[0], [f"b{number}" for number in range(200)], ["b0"]
    api = RespBudgets(node)

    def delete():
        client = connect(node)
        while name := current[0]:
            client.ask_all([("DEL", f"{name}:spent")] * 20)

    with ThreadPoolExecutor(2) as pool:
        runs = [pool.submit(delete) for _ in range(2)]
        try:
            for current[0] in names:
                assert api.charge(current[0], "fee", 1, cap=1) == "charged"
        finally:
            current[0] = None
    assert [run.result() for run in runs] == [None] * 2
    assert node.redis().mget([f"{name}:spent" for name in names]) == [b"1"] * len(names)


# --- Flushing

@pytest.mark.parametrize("flush", [
    [["FLUSHDB"]], [["FLUSHALL"]], [["MULTI"], ["FLUSHDB"], ["DEL", "acme:spent"], ["EXEC"]],
    [["EVAL", "return redis.call('FLUSHDB')", 0]]], ids=["FLUSHDB", "FLUSHALL", "transaction", "script"])
def test_a_flush_removes_small_and_large_budgets(node, flush):
    run_many(node, [("TOPUP", "large", number, 1) for number in range(2000)])
    other = fill(node, db=1)
    assert not any(b"-" in reply for reply in connect(node).ask_all(flush))
    assert node.redis().keys() == [] and node.redis().dbsize() == 0
    assert other.available("acme") == (0 if flush == [["FLUSHALL"]] else 40)
    assert fill(node, "large").balance("large") == fill(node).balance("acme") == (60, 1, 40)


@pytest.mark.parametrize("level", ["local", "exact", "strict"])
def test_no_node_shows_half_a_budget_during_a_flush(cluster, level):
    nodes, names = start(cluster, 3, "--data-dir", "none"), [f"b{number}" for number in range(600)]
    run_many(nodes[0], [step for name in names for step in (("TOPUP", name, "pay", 100), ("CHARGE", name, "fee", 60))])
    nodes[0].redis().mset(dict.fromkeys(range(40_000), 1))
    is_done, client, seen = threading.Event(), connect(nodes[1]), set()
    with ThreadPoolExecutor(1) as pool:
        flush = pool.submit(connect_at(nodes[0], level).flushdb)
        flush.add_done_callback(lambda _: is_done.set())
        for is_last in iter(is_done.is_set, None):
            replies = client.ask_all(("QUIPU.BUDGET", "GET", name, "CONSISTENCY", "local") for name in names)
            seen |= {tuple(reply.split()[2::2]) for reply in replies}
            if is_last:
                break
    assert flush.result() and seen <= {(b"60", b"0", b"40", b"0"), (b"0",) * 4}
    eventually(lambda: nodes[1].redis().keys() == [])
