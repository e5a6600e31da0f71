# SPDX-License-Identifier: Apache-2.0
"""A node believes a wall clock that NTP has corrected, and refuses in a retryable way while it doubts the time."""
import time
from decimal import Decimal

import pytest
import redis

from support.budgets import DAY, FLAGS, HOUR, MINUTE, Clock, HttpBudgets, RespBudgets, start
from support.levels import wait_strict
from support.meters import ask, record, usage
from support.voters import list_each_other, start_together, wait_voters
from waiting import always, eventually, pass_time


def now_ms():
    return int(time.time() * 1000)


def time_s(node):
    seconds, micros = node.redis().time()
    return seconds + micros / 1e6


def has_time(node, ahead_s=0):
    before, seconds, after = time.time(), time_s(node), time.time()
    return before - 3 <= seconds - ahead_s <= after + 3


def start_with_clocks(cluster, count, *flags):
    """Returns the nodes and their clocks."""
    clocks = [Clock(cluster.folder, name=f"clock-{number}") for number in range(count)]
    nodes = list_each_other([cluster.new(*FLAGS, *flags, environment=clock.environment) for clock in clocks])
    return wait_voters(start_together(nodes)), clocks


@pytest.fixture
def clock(tmp_path):
    return Clock(tmp_path)


@pytest.mark.parametrize("error_s", [2 * 86400, -2 * 3600], ids=["ahead", "behind"])
@pytest.mark.parametrize("count, rebooted", [(1, 1), (3, 2), (3, 3)])
def test_nodes_that_boot_with_a_wrong_clock_lose_nothing(cluster, clock, count, rebooted, error_s):
    if count == 1:
        nodes, clocks = start(cluster, 1, environment=clock.environment), [clock]
    else:
        nodes, clocks = start_with_clocks(cluster, count)
    node = nodes[-1]
    api, minute = HttpBudgets(node), now_ms() // MINUTE * MINUTE - 5 * MINUTE
    assert [api.topup("a", "trial", 100, ttl_ms=DAY), api.charge("a", "fee", 10)] == ["credited", "charged"]
    assert api.reserve("a", "job", 20, HOUR) == "held"
    record(node, "calls", 7, minute)
    assert node.redis().set("window", 1, px=HOUR) and node.redis().execute_command("INCREX", "count", "ID", "x")
    keys = node.redis().dbsize()
    eventually(lambda: all(each.redis().dbsize() == keys for each in nodes), 5)
    for each, its_clock in zip(nodes[:rebooted], clocks):
        each.kill()
        its_clock.set_error(error_s)
    for each in start_together(nodes[:rebooted]):
        each.wait_ready()
    pass_time(3)  # enough to collect what seems expired
    for its_clock in clocks:
        its_clock.set_error(0)
    eventually(lambda: all(has_time(each) and each.redis().dbsize() == keys for each in nodes), 10)
    api = HttpBudgets(wait_strict(nodes)[-1])
    assert api.charge("a", "fee", 10) == "charged" and api.balance("a") == (10, 20, 70)
    node.redis().execute_command("INCREX", "count", "ID", "x")
    assert node.redis().mget("window", "count") == [b"1", b"1"]
    assert usage(node, "calls", minute, minute + MINUTE)["total"] == 7


@pytest.mark.parametrize("error_s, uptime_ms", [(-3600, 0), (40 * 86400, 0), (3600, 2 * MINUTE)],
                         ids=["before_the_data", "over_a_month", "after_the_first_minute"])
def test_a_single_node_holds_back_other_steps(cluster, clock, error_s, uptime_ms):
    node = start(cluster, 1, environment=clock.environment)[0]
    assert node.redis().set("window", 1, px=HOUR)
    node.stop()
    node.start().wait_ready()
    clock.advance(uptime_ms)
    clock.set_error(error_s)
    eventually(lambda: node.log_lines("goes by elapsed time"), 10)
    always(lambda: has_time(node, uptime_ms // 1000), 0.5)


def test_two_paused_machines_follow_their_corrected_clocks(cluster):
    """A pause that the clocks miss leaves both of a machine's clocks behind, as if the third had skipped ahead."""
    nodes, clocks = start_with_clocks(cluster, 3)
    pass_time(1)  # several heartbeats
    clocks[2].advance(20_000)
    eventually(lambda: nodes[2].log_lines("so the node uses their time"), 10)
    for clock in clocks[:2]:
        clock.set_error(20)
    eventually(lambda: all(has_time(node, 20) for node in nodes), 10)


@pytest.mark.parametrize("count", [1, 3])
def test_an_event_with_the_time_of_clocks_that_have_jumped_can_be_resent(cluster, clock, count):
    nodes = start(cluster, count, environment=clock.environment)
    node = nodes[0]
    node.increment()
    clock.advance(2 * MINUTE)
    clock.set_error(10 * 3600)
    at = now_ms() + 2 * MINUTE + 10 * HOUR
    answer = node.new_http().post("/v1/meters/calls/record", {"amount": "1", "at": at})
    assert answer.status == 503 and "clock" in answer.json["detail"]
    with pytest.raises(redis.ResponseError, match="^NOREPLICAS .*clock"):
        record(node, "calls", 1, at)
    assert node.new_http().post("/v1/meters/calls/record", {"amount": "1", "at": at + 2 * HOUR}).status == 400
    eventually(lambda: all(each.log_lines("goes by elapsed time") for each in nodes), 10)
    clock.advance(6 * MINUTE)
    eventually(lambda: node.new_http().post("/v1/meters/calls/record", {"amount": "1", "at": at}).status == 200, 15)


def test_a_restarted_node_dates_no_event_by_its_wrong_clock(cluster):
    """The peers are frozen, so the event arrives before they report the time."""
    (wrong, *good), clocks = start_with_clocks(cluster, 3)
    hour = now_ms() // HOUR * HOUR
    record(wrong, "calls", 1, now_ms())
    wrong.stop()
    clocks[0].set_error(2 * 86400)
    for node in good:
        node.freeze()
    wrong.start("--barrier-timeout-ms", "10s", "--peer-timeout-ms", "30s", "--consistency", "local")
    connection = wrong.redis().connection_pool.get_connection("QUIPU.RECORD")
    connection.send_command("QUIPU.RECORD", "calls", 1)
    pass_time(1)
    for node in good:
        node.thaw()
    connection.read_response()
    assert ask(wrong, "calls", hour, hour + 2 * HOUR).json["total"] == 2


def test_a_deleted_budget_loses_its_ids_on_a_node_whose_time_is_far_behind(cluster):
    """All clocks of one machine skip 3 s. Its time then stands still until that of the others has caught up."""
    (fast, _, slow), clocks = start_with_clocks(cluster, 3, "--data-dir", "none")
    count, price = 40_000, Decimal("1000000000.000000000001")  # with many digits, fewer requests fill a block

    def charge_all(node, ids):
        pipeline = node.redis().pipeline(transaction=False)
        for id in ids:
            pipeline.execute_command("QUIPU.BUDGET", "CHARGE", "a", id, str(price), "CAP", str(count * price))
        assert all(reply == [b"charged"] for reply in pipeline.execute())

    charge_all(fast, range(count))
    eventually(lambda: slow.redis().hlen("a:entries:ended:0") > 4096, 30)  # too large to delete in one commit
    skipped_to_s = time.time() + 3
    clocks[0].advance(3000)
    assert time_s(fast) >= skipped_to_s - 0.01
    assert RespBudgets(fast).delete("a", consistency="exact") == "deleted"  # a strict step might be forwarded
    charge_all(slow, range(count - 10, count))  # a node does not forward the steps of a pipeline
    assert RespBudgets(slow).balance("a")[0] == float(10 * price)
