# SPDX-License-Identifier: Apache-2.0
"""A node whose wall clock is wrong says so, and gives no counter a time to live until it is right again. All else it
does like any other."""
import contextlib
import time

import pytest
import redis

from cluster import PRELOAD, Cluster, wait_counts, wait_digests
from support.cli import output_at
from waiting import always, eventually


def clock_of(node) -> str:
    return node.http.get("/v1/cluster").json["clock"]


def start_with_clock(cluster, ahead, peers):
    """Also returns the file that says how many seconds its clock is ahead."""
    setting = cluster.folder / "ahead"
    setting.write_text(str(ahead))
    environment = {"LD_PRELOAD": str(PRELOAD.with_name("libclock.so")), "QUIPU_CLOCK_FILE": str(setting)}
    return cluster.new(*Cluster.QUICK, peers=peers, environment=environment).start(), setting


@pytest.mark.parametrize("ahead, side", [(600, "ahead of"), (-90, "behind")])
def test_a_clock_that_is_off_sets_no_deadlines(cluster, ahead, side):
    good = cluster.start(2, *Cluster.QUICK)
    wrong, setting = start_with_clock(cluster, ahead, good)
    eventually(lambda: clock_of(wrong) == "off", 10, "the node has seen that its clock is wrong")
    assert wrong.log_lines(f"clock is {abs(ahead)} s {side} its peers|clock is {abs(ahead) - 1} s {side}")
    assert wrong.metric("quipu_clock_off") == 1
    assert abs(wrong.metric("quipu_clock_ahead_seconds") - ahead) <= 2
    client = wrong.redis()
    assert client.incr("a") == 1
    for command in ("SET a 1 EX 10", "EXPIRE a 10", "SETEX b 10 1", "GETEX a PX 10000", "INCREX a EX 10 ENX"):
        with pytest.raises(redis.ResponseError, match="clock is skewed"):
            client.execute_command(*command.split())
    answer = wrong.http("PUT", "/v1/counters/a", {"value": 1, "ttl_ms": 1000})
    assert answer.status == 503 and answer.json["type"] == "urn:quipu:problem:clock-skewed"
    assert wrong.http.post("/v1/counters/a/increment", {"ttl_ms": 1000}).status == 503
    assert client.get("a") == b"1" and client.ttl("a") == -1
    assert client.set("a", 5) and client.delete("a") == 1  # all else goes on
    for node in good:
        assert clock_of(node) == "ok" and node.redis().set("c", 1, ex=100)
    always(lambda: clock_of(good[0]) == "ok", 0.5)
    setting.write_text("0")
    eventually(lambda: clock_of(wrong) == "ok", 10, "the node has seen that its clock is right")
    assert wrong.log_lines("agrees with its peers again")
    assert client.set("a", 1, ex=100)


def test_a_clock_that_is_seconds_off_causes_a_warning_and_still_sets_ttls(cluster):
    good = cluster.start(2, *Cluster.QUICK)
    wrong, setting = start_with_clock(cluster, 2, good)
    eventually(lambda: wrong.metric("quipu_clock_skewed") == 1, 10)
    assert [line.level for line in wrong.log_lines("clock is about 2 s ahead of its peers")] == ["warn"]
    assert f"the clock of {wrong.id} is about 2 s ahead" in output_at(good[0], "status", "--check", status=1)
    assert clock_of(wrong) == "ok" and wrong.redis().set("a", 1, ex=100)
    assert [node.log_lines("node.s clock") for node in good] == [[], []]
    setting.write_text("0")
    eventually(lambda: wrong.log_lines("within 2 s of its peers again"), 10)
    eventually(lambda: output_at(good[0], "status", "--check"))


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
    setting.write_text("0")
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
    nodes = [first, start_with_clock(cluster, 0, [first])[0]]
    client = first.redis()
    assert client.incrby("quota", 200) == 200 and client.expire("quota", 300)
    wait_counts(nodes, 200, counter="quota")
    setting.write_text("0 600")
    assert client.incr("quota") == 1
    wait_counts(nodes, 1, counter="quota")
    wait_digests(nodes)
