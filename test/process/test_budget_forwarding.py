# SPDX-License-Identifier: Apache-2.0
"""A client cannot tell that its budget step ran on another node."""
import collections
import re
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import Cluster, wait_digests, wait_mesh
from raw_resp import encode
from sharding import start_shards
from support.budget_steps import counts, prepare
from support.budgets import (DAY, HOUR, MINUTE, PROTOCOLS, Failure, HttpBudgets, RespBudgets, fails, limit,
                             meter, metered, start, used, wait_equal)
from support.budgets import clock  # noqa: F401 (fixture)
from support.forwarding import (ALL_STEPS, FORWARDED, SERVED, OtherRoute, by_name, forwarding, needs_route, offer,
                                start_three, start_with_users, wait_blocked, wait_forwarding)
from support.levels import PATIENT, ask, connect, wait_strict
from support.voters import EAST, WEST, new_nodes, start_together

CHARGED = b"*1\r\n$7\r\ncharged\r\n"


class RedisOverHttp(RespBudgets):
    def __init__(self, node, login=None, db=0):
        self.http, self.path = HttpBudgets(node, login).http, f"/v1/redis?db={db}"

    def send(self, *words):
        self.answer = self.http.post(self.path, list(map(str, words)))
        if "error" in self.answer.json:
            raise Failure(self.answer.json["error"])
        return self.answer.json["result"]


INTERFACES = *PROTOCOLS, RedisOverHttp


def start_forwarding(cluster, *flags, **options):
    runner, other, origin = start_three(cluster, *PATIENT, *flags, **options)
    wait_forwarding(origin, runner)
    return runner, other, origin


def charge(id):
    return "QUIPU.BUDGET", "CHARGE", "a", id, 1, "CAP", 1000


def outcome(api, *words, **options):
    """The state or the error, and everything else that the client has received."""
    try:
        state, received = api.call(*words, **options), repr(api.reply)
    except Failure as error:
        state, received = f"error {error}", ""
    if answer := getattr(api, "answer", None):
        received = repr((answer.status, answer.body, {**answer.headers, "Date": ""}))
    return state, received


def assert_same(found, expected):
    """The time until a limit's window ends has seven to eleven digits, and passes between the two replies."""
    duration = re.compile(r"(?<![\d.])\d{7,11}\b")
    assert duration.sub("T", str(found)) == duration.sub("T", str(expected))
    assert list(map(int, duration.findall(str(found)))) == pytest.approx(
        list(map(int, duration.findall(str(expected)))), abs=MINUTE)


def story():
    """Steps, each after the pattern of its state or error."""
    for step in ALL_STEPS:
        for _ in "new", "resent":
            yield step.state, (step.name, step.name, *step.operands), step.parts(step.name)
    team = {"budgets": [{"name": 'team "é"\n'}]}
    yield "credited", ("topup", "a", "pay", "999999999999999.000000000001"), team
    yield "credited", ("topup", "b", "trial", 5), {"ttl_ms": DAY}
    yield "credited", ("topup", "debt", "back", -5), {}
    yield "refused", ("charge", "debt", "x", 0), {}
    yield "refused", ("reserve", "a", "x", 8, HOUR), {"budgets": [{"name": "b", "cap": 2.5}]}
    yield "held", ("reserve", "a", "job", 2, HOUR), {**team, "limits": [limit("wide"), limit("tight", 1)]}
    yield "limited", ("charge", "a", "x", 1), {"limits": [limit("wide"), limit("tight", 1)]}
    yield "busy", ("reserve", "a", "x", 1, HOUR), {"max_holds": 1}
    yield "busy", ("reserve", "b", "x", 1, HOUR), {"budgets": [{"name": "a", "max_holds": 1}]}
    yield "held", ("renew", "a", "job", DAY), {}
    yield "settled", ("settle", "a", "job", 3), {"limits": [limit("tight", 1, cost=5), limit("wide", cost=-1)]}
    yield "settled", ("renew", "a", "job", DAY), {}
    yield "settled", ("release", "a", "job"), team
    yield "released", ("reserve", "release", "job", 5, HOUR), {}
    yield "expired", ("renew", "a", "unknown", DAY), {}
    yield "refunded", ("refund", "a", "job", 1), team
    yield "absent", ("revoke", "a", "unknown"), {}
    yield "revoked", ("revoke", "b", "trial"), {}
    yield "error IDREUSED", ("settle", "a", "job", 4), {}
    yield "error ERR", ("refund", "a", "large", 50), {}
    yield "error", ("charge", "set", "x", 0), {}
    yield r"error .*limits\[0\]", ("charge", "a", "x", 1), {"limits": [limit("set:spent")]}
    yield r"error .*meters\[1\]", ("charge", "a", "x", 1), {"meters": [meter("m"), meter("set:spent")]}
    yield "charged", ("charge", "a", "widest", 1), widest("n")


def widest(prefix):
    return {"budgets": [{"name": f"{prefix}b{at}", "cap": at + 1} for at in range(15)],
            "limits": [limit(f"{prefix}l{at}", 50 - at) for at in range(16)],
            "meters": [meter(f"{prefix}m{at}", at) for at in range(16)]}


@needs_route
def test_replies_equal_those_of_a_single_node(cluster, clock):  # noqa: F811
    runner, _, origin = start_forwarding(cluster, environment=clock.environment)
    single, = start(cluster, 1, "--cluster", "single", environment=clock.environment)
    for kind, db in zip(INTERFACES, (15, 1, 2)):
        api, reference = kind(origin, db=db), kind(single, db=db)
        for node in runner, single:
            node.redis(db=db).sadd("set:spent", "member")
            for step in ALL_STEPS:
                prepare(RespBudgets(node, db=db), step.name)
        for pattern, words, options in story():
            offer(runner)
            is_returned = pattern.startswith("error")
            with forwarding(origin, not is_returned, is_returned):
                found = outcome(api, *words, **options)
            assert re.match(pattern, found[0]), (kind, words, found)
            assert_same(found, outcome(reference, *words, **options))
        with forwarding(origin, 0, 1):
            found, expected = (outcome(each, "charge", "a", "oversized", 1, **widest("n" * 200))
                               for each in (api, reference))
        assert found[0] == "charged"
        assert_same(found, expected)
        assert api.list() == reference.list()
        for step in ALL_STEPS:
            assert counts(origin, api, step.name, db) == counts(single, reference, step.name, db)
        with forwarding(origin, 1):
            with fails("^ERR"):
                api.charge("a", "invalid", "many")
            assert api.charge("a", "valid", 1) == "charged"
    assert all(key.startswith(b"warm-up:") for key in origin.redis().keys())


@needs_route
def test_the_runner_applies_the_prefixes_of_the_origins_user(cluster):
    (runner, origin), (admin, narrow, wide, reader) = start_with_users(
        cluster, ("narrow", "writer", "a:"), ("wide", "writer", "a:,team:"), ("reader", "reader"))
    owner = RespBudgets(runner)
    for spent, kind in enumerate(INTERFACES):
        id = kind.__name__
        wait_forwarding(origin, runner)
        assert owner.reserve("a", id, 5, HOUR, cap=99, budgets=[{"name": "team", "cap": 99}]) == "held"
        for words in ("settle", "a", id, 1), ("release", "a", id), ("renew", "a", id, DAY):
            with forwarding(origin, 0, 1):
                found = outcome(kind(origin, narrow), *words)
            assert found[0].startswith("error NOPERM") and found == outcome(kind(runner, narrow), *words)
        for login, name in (reader, "a"), (narrow, "team"):
            with forwarding(origin, 0), fails("^NOPERM"):
                kind(origin, login).topup(name, "gift", 1)
        assert owner.balance("team")[:2] == (spent, 5)
        with forwarding(origin, 2):
            assert kind(origin, narrow).charge("a", f"own {id}", 1, cap=99) == "charged"
            assert kind(origin, wide).settle("a", id, 1) == "settled"
        assert owner.balance("team")[:2] == (spent + 1, 0)


@pytest.mark.parametrize("durability", ["sync", "async"])
@needs_route
def test_a_step_is_ordered_with_local_commands_on_its_origin(cluster, durability):
    runner, _, origin = start_forwarding(cluster, "--durability", durability)
    for kind in INTERFACES:
        api, name = kind(origin), kind.__name__
        for number in range(1, 21):
            offer(runner)
            with forwarding(origin, 1):
                assert api.topup(name, f"pay{number}", 1, consistency="local") == "credited"
                assert api.charge(name, f"fee{number}", 1, limits=[limit(f"{name}:rate")]) == "charged"
                assert api.balance(name, consistency="local") == (number, 0, 0)
                assert used(origin, f"{name}:rate") == number


@needs_route
def test_pipelines_keep_their_order(cluster):
    runner, _, origin = start_forwarding(cluster)
    client, read = connect(origin), ("GET", "a:spent")
    with forwarding(origin, 0):
        assert client.ask_all([charge(1), read, charge(2), read]) == [CHARGED, b"$1\r\n1\r\n", CHARGED, b"$1\r\n2\r\n"]
    with forwarding(origin, 2):
        limited = *charge(3), "LIMIT", "rate", 1, "366d"
        assert b"limited" in client.ask_all([("QUIPU.LIMIT", "rate", 1, "366d"), limited])[1]
        assert client.ask_all([("DEL", "rate"), limited]) == [b":1\r\n", CHARGED]
    with forwarding(origin, 1):  # more input arrives while the step is open
        runner.freeze()
        client.send(*charge(4))
        wait_blocked(origin, 1)
        client.socket.sendall(b"".join(map(encode, [read, charge(5), read])))
        runner.thaw()
        assert [client.read() for _ in range(4)] == [CHARGED, b"$1\r\n4\r\n", CHARGED, b"$1\r\n5\r\n"]
    answer = origin.http.post("/v1/redis/pipeline", [charge(6), read, charge(7), read, charge(8)])
    assert [row["result"] for row in answer.json] == [["charged"], "6", ["charged"], "7", ["charged"]]
    assert client.ask(*read) == b"$1\r\n8\r\n"


@pytest.mark.parametrize("level", ["local", "strict"])
@needs_route
def test_transactions_keep_their_meaning(cluster, level):
    runner, _, origin = start_forwarding(cluster, "--consistency", level)
    client, reference = connect(origin), connect(runner)
    with forwarding(origin, 0):
        for command in ("MULTI",), charge("queued"), ("EXEC",), ("EXISTS", "a:spent"):
            assert (reply := client.ask(*command)) == reference.ask(*command)
        assert reply == b":0\r\n"
    for id, (sender, key, expected) in enumerate([(client, "a:spent", b"*-1\r\n"),
                                                  (connect(origin), "a:spent", b"*-1\r\n"),
                                                  (client, "unrelated", b"*1\r\n:1\r\n")]):
        client.ask("WATCH", key)
        with forwarding(origin, 1):
            assert sender.ask(*charge(id)) == CHARGED
        assert client.ask_all([("MULTI",), ("INCR", "done"), ("EXEC",)])[2] == expected


@needs_route
def test_observers_on_the_origin_see_each_step_once(cluster):
    runner, _, origin = nodes = start_forwarding(cluster)
    client, subscriber, monitors = connect(origin), connect(origin), [connect(node) for node in nodes]

    def calls():
        return [sum(row["calls"] for name, row in node.redis().info("commandstats").items() if "budget" in name)
                for node in nodes]
    client.ask("CONFIG", "SET", "notify-keyspace-events", "KEA")
    subscriber.ask("SUBSCRIBE", "__keyspace@0__:a:spent")
    before = calls()
    assert all(monitor.ask("MONITOR") == b"+OK\r\n" for monitor in monitors)
    with forwarding(origin, 1, 1):
        assert client.ask(*charge("fee")) == CHARGED
        assert client.ask("QUIPU.BUDGET", "CHARGE", "a", "fee", 2).startswith(b"-IDREUSED")
    assert b"message" in subscriber.read()
    assert [after - earlier for after, earlier in zip(calls(), before)] == [0, 0, 2]
    for node, monitor, expected in zip(nodes, monitors, (0, 0, 2)):
        (client if node is origin else connect(node)).ask("ECHO", "the end")
        lines = b""
        while b"the end" not in lines:
            lines += monitor.read()
        assert lines.count(b"CHARGE") == expected, lines


@needs_route
def test_clients_disconnect_while_their_steps_are_open(cluster):
    runner, _, origin = start_forwarding(cluster)
    closed, reset, killed, staying = clients = [connect(origin) for _ in range(4)]
    killed_id, served = int(killed.ask("CLIENT", "ID")[1:]), runner.metric(SERVED)
    runner.freeze()
    for id, client in enumerate(clients):
        client.send(*charge(id))
    wait_blocked(origin, 4)
    for path, body in ("/v1/budgets/a/charge", {"id": "4", "amount": 1, "cap": 1000}), ("/v1/redis", [*charge(5)]):
        with pytest.raises(OSError):
            origin.new_http(0.03).post(path, body)
    reset.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    closed.close()
    reset.close()
    assert ask(origin, "CLIENT", "KILL", "ID", killed_id) == b":1\r\n"
    runner.thaw()
    assert staying.read() == CHARGED
    was_served = runner.metric(SERVED) > served
    wait_blocked(origin, 0)
    assert [staying.ask(*charge(id)) for id in range(6)] == [CHARGED] * 6
    assert RespBudgets(origin).balance("a")[0] == 6
    origin.stop()
    if not was_served:
        raise OtherRoute


@needs_route
def test_clients_of_several_workers_and_origins_get_their_own_replies(cluster):
    runner, other, origin = nodes = start_forwarding(cluster, "--workers", 4)
    wait_forwarding(other, runner)
    apis = [kind(node) for node in nodes for kind in INTERFACES * 2]
    before = sum(node.metric(FORWARDED) for node in nodes)

    def work(user):
        api, states = apis[user], []
        for number in range(20):
            states.append(api.charge(f"user{user}", str(number), 1, cap=99, budgets=[{"name": "all", "cap": 250}],
                                     meters=[meter("calls")]))
            assert api.balance(f"user{user}", consistency="local")[0] == states.count("charged")
        return states
    with ThreadPoolExecutor(len(apis)) as pool:
        assert collections.Counter(sum(pool.map(work, range(len(apis))), [])) == {"charged": 250, "refused": 110}
    assert sum(node.metric(SERVED) for node in nodes) == sum(node.metric(FORWARDED) for node in nodes) > before
    wait_equal(lambda: [metered(node, "calls") for node in nodes], [250] * 3)


@needs_route
def test_steps_stay_in_their_region(cluster):
    runner, origin, far_runner, far_origin = nodes = by_name(new_nodes(cluster, 4, *PATIENT))
    for node, region in zip(nodes, (EAST, EAST, WEST, WEST)):
        node.flags += region
    wait_mesh(start_together(nodes))
    wait_strict(nodes)
    wait_forwarding(origin, runner)
    wait_digests(nodes)
    served = runner.metric(SERVED)
    with forwarding(far_origin, 0):
        prepare(RespBudgets(far_origin))
    wait_forwarding(far_origin, far_runner, "far")
    with forwarding(far_origin, 3):
        prepare(RespBudgets(far_origin), "b")
    assert runner.metric(SERVED) == served
    wait_equal(lambda: RespBudgets(origin).balance("b"), (10, 5, 85))


@needs_route
def test_steps_stay_in_their_shard(cluster):
    shards = start_shards(cluster, 2, 2, *Cluster.QUICK, *PATIENT)
    for shard, foreign in shards, shards[::-1]:
        runner, origin = by_name(shard.nodes)
        name, api = f"{{{shard.key()}}}", RespBudgets(origin)
        wait_forwarding(origin, runner, f"{name}warm-up")
        with forwarding(origin, 0):
            with fails("^MOVED"):
                api.charge(f"{{{foreign.key()}}}", "x", 0)
            with fails("^CROSSSLOT"):
                api.charge(name, "x", 0, meters=[meter(foreign.key())])
        for kind in INTERFACES:
            with forwarding(origin, 4):  # three steps and the read
                assert prepare(kind(origin), name + kind.__name__).balance(name + kind.__name__) == (10, 5, 85)
        assert runner.metric(SERVED) == origin.metric(FORWARDED)
