# SPDX-License-Identifier: Apache-2.0
"""A node whose wall clock is wrong warns, and keeps serving by its peers' time or by elapsed time. If nobody knows the
time, it refuses TTLs and budget steps, and its health checks fail."""
import contextlib
import time

import pytest
import redis

from cluster import Cluster, wait_counts, wait_digests
from releases import previous_release
from support.budgets import DAY, FLAGS, HOUR, MINUTE, Clock, HttpBudgets, fails, start
from support.budgets import clock  # noqa: F401 (fixture)
from support.cli import output_at
from support.limit_clients import OverHttp
from support.voters import list_each_other, probe, start_together, wait_voters
from waiting import always, eventually, pass_time

YEAR_S = 365 * 86400
TOLERANCE_S = 2
RECOVERED = "goes by its own clock again"


def clock_of(node) -> str:
    return node.http.get("/v1/cluster").json["clock"]


def new_with_clock(cluster, ahead, *flags, peers=()):
    """Returns a node, and its own clock."""
    setting = Clock(cluster.folder, name=f"clock-{len(cluster.nodes)}")
    setting.set_error(ahead)
    return cluster.new(*flags, peers=peers, environment=setting.environment), setting


def start_with_clock(cluster, ahead, peers):
    node, setting = new_with_clock(cluster, ahead, *Cluster.QUICK, peers=peers)
    return node.start(), setting


def new_region(cluster, count, ahead=0):
    """Returns the nodes, and the clock of the first."""
    first, setting = new_with_clock(cluster, ahead, *FLAGS)
    return list_each_other([first, *(cluster.new(*FLAGS) for _ in range(count - 1))]), setting


def start_region(cluster, count, ahead=0):
    nodes, setting = new_region(cluster, count, ahead)
    return wait_voters(start_together(nodes)), setting


def has_time(node, ahead=0):
    """Whether TIME is that far ahead of the real time."""
    before, (seconds, micros), after = time.time(), node.redis().time(), time.time()
    return before - TOLERANCE_S <= seconds + micros / 1e6 - ahead <= after + TOLERANCE_S


def check_right_time(node):
    """TIME, a script and a TTL all go by the real time."""
    assert has_time(node)
    client, before = node.redis(), time.time()
    assert client.set(node.id, 1, ex=1000)
    for seen in client.pexpiretime(node.id) / 1000 - 1000, float(client.eval(
            "local now = redis.call('TIME') return tostring(now[1] + now[2] / 1e6)", 0)):
        assert before - TOLERANCE_S <= seen <= time.time() + TOLERANCE_S


def check_one_grant(nodes, name):
    """The first node gets the only hold and the only request of a limit."""
    apis, rest = [HttpBudgets(node) for node in nodes], len(nodes) - 1
    assert apis[-1].topup(name, "payment", 101, ttl_ms=10 * MINUTE) == "credited"
    assert apis[0].charge(name, "call", 1) == "charged"
    states = [api.reserve(name, f"job-{number}", 100, 10 * MINUTE) for number, api in enumerate(apis)]
    assert states == ["held"] + ["refused"] * rest
    assert [OverHttp(node)(name, 1, "10m", consistency="strict").allowed for node in nodes] == [True] + [False] * rest


# --- One wrong clock

@pytest.mark.parametrize("ahead, side", [(3600, "ahead of"), (-3600, "behind")], ids=["ahead", "behind"])
def test_a_node_that_starts_with_a_wrong_clock_serves_by_its_peers_time(cluster, ahead, side):
    nodes, setting = start_region(cluster, 3, ahead)
    wrong, *good = nodes
    eventually(lambda: [clock_of(node) for node in nodes] == ["off", "ok", "ok"], 10)
    check_one_grant(nodes, "during")
    for node in nodes:
        check_right_time(node)
    assert wrong.log_lines(rf"clock is \d+ s {side} its peers, so the node uses their time")
    assert wrong.metric("quipu_clock_off") == 1 and abs(wrong.metric("quipu_clock_ahead_seconds") - ahead) <= 2
    assert f"the clock of {wrong.id} is about" in output_at(good[0], "status", "--check", status=1)
    setting.set_error(0)
    eventually(lambda: clock_of(wrong) == "ok" and wrong.log_lines(RECOVERED), 10)
    check_right_time(wrong)
    assert HttpBudgets(wrong).balance("during") == (1, 100, 0)


def test_a_restart_with_a_fast_clock_expires_no_key(cluster):
    """The peers are frozen, so the increment arrives before they report the time."""
    nodes, setting = start_region(cluster, 3)
    wrong, *good = nodes
    for name in "used", "idle":
        assert good[0].redis().set(name, 100, ex=1000)
        wait_counts(nodes, 100, counter=name)
    wrong.stop()
    setting.set_error(3600)
    for node in good:
        node.freeze()
    wrong.start("--barrier-timeout-ms", "10s", "--peer-timeout-ms", "30s", "--consistency", "local")
    connection = wrong.redis().connection_pool.get_connection("INCR")
    connection.send_command("INCR", "used")
    pass_time(1)
    for node in good:
        node.thaw()
    assert connection.read_response() == 101
    wait_counts(nodes, 101, counter="used")
    assert all(node.redis().ttl("used") > 0 for node in nodes)
    assert [node.redis().dbsize() for node in nodes] == [2, 2, 2]


def test_a_clock_that_is_seconds_off_causes_a_warning_and_still_sets_ttls(cluster):
    good = cluster.start(2, *Cluster.QUICK)
    wrong, setting = start_with_clock(cluster, 5, good)
    warnings = eventually(lambda: wrong.log_lines(r"is about \d s ahead of its peers, so the node uses their"), 10)
    assert [line.level for line in warnings] == ["warn"]
    eventually(lambda: wrong.metric("quipu_clock_skewed") == 1)
    eventually(lambda: f"the clock of {wrong.id} is about" in output_at(good[0], "status", "--check", status=1))
    assert clock_of(wrong) == "ok"
    wrong.wait_ready()
    check_right_time(wrong)
    assert [node.log_lines("node.s clock") for node in good] == [[], []]
    setting.set_error(0)
    eventually(lambda: wrong.log_lines(RECOVERED), 10)
    eventually(lambda: output_at(good[0], "status", "--check"))


@pytest.mark.parametrize("ahead", [3600, -3600])
@pytest.mark.parametrize("count", [2, 3])
def test_a_node_serves_after_its_clock_jumps_and_after_a_restart_with_it(cluster, count, ahead):
    nodes, setting = start_region(cluster, count)
    wrong = nodes[0]
    check_one_grant(nodes, "before")
    setting.set_error(ahead)
    check_one_grant(nodes, "jumped")
    eventually(lambda: clock_of(wrong) == "off", 10)
    check_right_time(wrong)
    wrong.stop()
    wrong.start()
    check_one_grant(wait_voters(nodes), "restarted")
    for node in nodes:
        check_right_time(node)
        assert HttpBudgets(node).balance("before") == (1, 100, 0)


def test_a_node_keeps_its_peers_time_when_they_fail(cluster):
    (wrong, *good), _ = start_region(cluster, 3, 3600)
    eventually(lambda: has_time(wrong), 10)
    for node in good:
        node.kill()
        eventually(lambda: node.id not in wrong.peers(), 10)
        always(lambda: has_time(wrong), 0.5)
    check_right_time(wrong)


def test_a_brief_jump_does_not_make_a_limit_refuse_a_slow_client(cluster):
    (wrong, *good), setting = start_region(cluster, 3)
    setting.set_error(30)
    pass_time(0.5)
    assert OverHttp(wrong)("api", 10, "1s").allowed
    setting.set_error(0)
    for number in range(14):
        pass_time(0.2)
        assert OverHttp(good[number % 2])("api", 10, "1s").allowed, number


def test_a_brief_jump_does_not_end_later_holds(cluster):
    nodes, setting = start_region(cluster, 3)
    wrong, *good = map(HttpBudgets, nodes)
    setting.set_error(50)
    pass_time(0.5)
    assert wrong.topup("acme", "payment", 100) == "credited"
    setting.set_error(0)
    pass_time(0.5)
    states = [api.reserve("acme", f"job-{number}", 100, 30_000) for number, api in enumerate([*good, wrong])]
    assert states == ["held", "refused", "refused"]


@pytest.mark.parametrize("ahead", [3600, -3600])
def test_a_node_takes_the_time_from_peers_of_the_previous_release(cluster, ahead):
    nodes, _ = new_region(cluster, 3, ahead)
    for node in nodes[1:]:
        node.program = previous_release()
    wait_voters(start_together(nodes))
    eventually(lambda: [clock_of(node) for node in nodes] == ["off", "ok", "ok"], 10)
    apis = [HttpBudgets(node) for node in nodes]
    apis[0].topup("acme", "payment", 100)
    states = [api.reserve("acme", f"job-{number}", 100, 10 * MINUTE) for number, api in enumerate(apis)]
    assert states == ["held", "refused", "refused"]
    for node in nodes:
        check_right_time(node)


def test_a_peer_of_the_previous_release_notices_its_wrong_clock(cluster):
    nodes, setting = new_region(cluster, 3)
    nodes[0].program = previous_release()
    wait_voters(start_together(nodes))
    setting.set_error(3600)
    eventually(lambda: [clock_of(node) for node in nodes] == ["off", "ok", "ok"], 10)
    for node in nodes[1:]:
        check_right_time(node)


# --- No majority of right clocks

@pytest.mark.parametrize("count", [1, 3])
def test_a_brief_jump_of_all_clocks_changes_no_budget(cluster, clock, count):  # noqa: F811
    nodes = start(cluster, count, environment=clock.environment)
    api = HttpBudgets(nodes[0])
    api.set("acme", 100, "hour")
    api.topup("acme", "trial", 500, ttl_ms=30 * DAY)
    assert api.charge("acme", "job", 90) == "charged"
    before = api.info("acme")
    clock.set_error(YEAR_S)
    pass_time(1)  # several heartbeats
    assert api.charge("acme", "large", 1000) == "refused" and api.info("acme") == before
    for node in nodes:
        eventually(lambda: node.log_lines("ahead of where it was, so the node goes by elapsed time"), 10)
    assert "goes by elapsed time" in output_at(nodes[0], "status", "--check", status=1)
    clock.set_error(0)
    eventually(lambda: all(node.log_lines(RECOVERED) for node in nodes), 10)
    assert api.charge("acme", "job", 90) == "charged" and api.info("acme") == before
    clock.advance(HOUR)
    eventually(lambda: nodes[0].new_http().get("/v1/budgets/acme").json.get("available") == "600", 20)


@pytest.mark.parametrize("ahead", [86400, -86400])
def test_a_single_node_follows_a_jump_that_lasts_and_its_correction_at_once(cluster, ahead):
    node, setting = start_with_clock(cluster, 0, [])
    node.increment()
    setting.advance(MINUTE)  # in the first, it expects a correction
    setting.set_error(ahead)
    eventually(lambda: node.log_lines("goes by elapsed time"), 10)
    assert has_time(node, 60) and node.redis().set("window", 1, ex=1000)
    setting.advance(3 * MINUTE)
    always(lambda: has_time(node, 240), 0.3)
    setting.advance(3 * MINUTE)
    eventually(lambda: has_time(node, 420 + ahead) and node.log_lines(RECOVERED), 10)
    setting.set_error(0)
    eventually(lambda: has_time(node, 420), 10)


@pytest.mark.parametrize("remedy", ["correction", "third_node"])
def test_two_nodes_that_start_an_hour_apart_refuse_ttls_and_fail_the_probe(cluster, remedy):
    nodes, setting = new_region(cluster, 2, 3600)
    for node in start_together(nodes):
        eventually(lambda: b"clock is skewed" in probe(node).body, 20)
        assert probe(node).status == 503
        assert "no majority knows the time" in output_at(node, "status", "--check", status=1)
        with fails("clock is skewed"):
            HttpBudgets(node).reserve("acme", "job", 1, MINUTE, cap=1)
        client = node.redis()
        assert client.set("a", 1)
        for command in ("SET a 1 EX 10", "EXPIRE a 10", "SETEX b 10 1", "GETEX a PX 10000", "INCREX a EX 10 ENX"):
            with pytest.raises(redis.ResponseError, match="clock is skewed"):
                client.execute_command(*command.split())
        answer = node.http("PUT", "/v1/counters/a", {"value": 1, "ttl_ms": 1000})
        assert answer.status == 503 and answer.json["type"] == "urn:quipu:problem:clock-skewed"
        assert node.http.post("/v1/counters/a/increment", {"ttl_ms": 1000}).status == 503
        assert client.get("a") == b"1" and client.ttl("a") == -1
    if remedy == "correction":
        setting.set_error(0)
    else:
        nodes.append(cluster.new(*FLAGS, peers=nodes).start())
    check_one_grant(wait_voters(nodes), "after")
    for node in nodes:
        check_right_time(node)


# --- Counters

def test_a_clock_that_is_behind_clears_and_sets_all_the_same(cluster):
    """What a node has heard of is earlier than what it does, whatever its clock says."""
    good = cluster.start(2, *Cluster.QUICK)
    wrong, _ = start_with_clock(cluster, -600, good)
    nodes = [*good, wrong]
    names = ("set", "deleted", "drained")
    good[0].redis().mset(dict.fromkeys(names, 5))
    for name in names:
        wait_counts(nodes, 5, counter=name)
    client = wrong.redis()
    assert client.incrby("drained", 3) == 8
    assert client.set("set", 7) and client.delete("deleted") == 1
    assert client.execute_command("QUIPU.DRAIN", "drained")[-1] == 3
    for name, expected in zip(names, (7, 0, 5)):
        wait_counts(nodes, expected, counter=name)
    wait_digests(nodes)
    assert [node.redis().exists("deleted") for node in nodes] == [0, 0, 0]


def test_a_clock_that_is_wrong_at_the_start_ends_no_counter(cluster):
    """INCR and EXPIRE, as everybody does it, on a machine whose clock was wrong when it was switched on."""
    good = cluster.start(2, *Cluster.QUICK)
    good[0].redis().incrby("quota", 200)
    wait_counts(good, 200, counter="quota")
    assert good[0].redis().expire("quota", 86400)
    wrong, setting = start_with_clock(cluster, -10 * 86400, good)
    client, counted, end = wrong.redis(), 0, time.monotonic() + 2
    while time.monotonic() < end:
        client.incr("quota")
        counted += 1
        with contextlib.suppress(redis.ResponseError):
            client.expire("quota", 86400)
    setting.set_error(0)
    eventually(lambda: clock_of(wrong) == "ok", 10)
    wait_counts([*good, wrong], 200 + counted, counter="quota")


def test_counters_that_begin_on_a_node_that_starts_alone_end(cluster):
    """Nobody is there who could tell it the time."""
    nodes = cluster.start(2, *Cluster.QUICK)
    for node in nodes:
        node.kill()
    client = nodes[0].start().redis()
    eventually(lambda: nodes[0].log_lines("connect to .* failed", since=time.time() - 5), 5)
    assert client.incr("attempts") == 1 and client.expire("attempts", 60)


def test_what_is_counted_after_a_suspend_is_in_no_window_that_ended_meanwhile(cluster):
    """Two machines sleep for ten minutes, and a client is there before they have heard of each other."""
    first, setting = start_with_clock(cluster, 0, [])
    nodes = [first, cluster.new(*Cluster.QUICK, peers=[first], environment=setting.environment).start()]
    client = first.redis()
    assert client.incrby("quota", 200) == 200 and client.expire("quota", 300)
    wait_counts(nodes, 200, counter="quota")
    setting.advance(10 * MINUTE)
    assert client.incr("quota") == 1
    wait_counts(nodes, 1, counter="quota")
    wait_digests(nodes)
