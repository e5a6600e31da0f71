# SPDX-License-Identifier: Apache-2.0
"""Who is told that counters change: GET /v1/watch, SUBSCRIBE and `quipu watch`, on one node and across nodes."""
import json
import random
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster import QUIPU, clean_environment
from events import Watch
from raw_resp import Raw, read_reply
from waiting import SLOW, eventually, pass_time

PERIOD_S = 0.05  # INTERFACE: at most one event for a counter in that time


def count(node, times: int) -> None:
    for _ in range(times):
        node.increment(counter="hits")


def test_watcher_sees_what_other_nodes_count(cluster):
    a, b = cluster.start(2, *cluster.QUICK)
    with Watch(b, name="hits") as watch:
        assert watch.headers["content-type"] == "text/event-stream"
        assert watch.next().data == {"name": "hits", "value": 0, "value_string": "0", "exists": False}
        began = time.monotonic()
        with ThreadPoolExecutor() as pool:
            counting = [pool.submit(count, node, 500) for node in (a, b)]
            events = watch.until(1000)
            assert [work.result() for work in counting] == [None, None]
        took_s = time.monotonic() - began
    values = [event.data["value"] for event in events]
    # One may come twice: a value that is told may be newer than the change it is told for.
    assert values == sorted(values) and len(set(values)) > 1, values
    assert len(events) <= took_s / PERIOD_S + 1, f"{len(events)} events in {took_s} s"


def test_prefixes_deletions_and_deadlines_are_told(cluster):
    a, b = cluster.start(2, *cluster.QUICK)
    client = a.redis()
    with Watch(b, prefix=["user:", "x"], name="one") as watch:
        assert watch.next().data["name"] == "one"
        client.incr("other")
        client.incr("user:ann")
        assert watch.next().data == {"name": "user:ann", "value": 1, "value_string": "1"}
        client.delete("user:ann")
        assert watch.next().data == {"name": "user:ann", "value": 0, "value_string": "0", "exists": False}
        client.set("x", 5, px=300)
        event = watch.next()
        assert event.data["value"] == 5 and event.data["expires_at_ms"] > time.time() * 1000 - 1000
        assert watch.next().data["exists"] is False
        client.incr("one")
        assert watch.next().data["value"] == 1


def test_watcher_goes_on_where_it_was(cluster):
    node = cluster.new().start()
    with Watch(node, name=["a", "b"]) as watch:
        assert [watch.next().data["name"] for _ in range(2)] == ["a", "b"]
        node.increment(counter="a")
        last = watch.until(1)[-1].id
    node.increment(5, counter="b")
    with Watch(node, last=last, name=["a", "b"]) as watch:
        event = watch.next()
        assert event.kind == "value" and event.data == {"name": "b", "value": 5, "value_string": "5"}
        last = event.id
    node.stop()
    node.start()
    with Watch(node, last=last, name="a") as watch:  # the new process does not know what was told
        assert watch.next().kind == "resync"
        assert watch.next().data["value"] == 1


def write_at_random(node, ends: threading.Event) -> None:
    client, chance = node.redis(), random.Random(random.getrandbits(64))
    while not ends.is_set():
        names = [f"c:{chance.randrange(300)}" for _ in range(20)]
        client.mset(dict.fromkeys(names[:3], chance.randrange(1000)))
        client.delete(*names[3:6])
        with client.pipeline(transaction=False) as row:
            for name in names[6:]:
                row.incr(name)
            row.execute()


def hear(node, event, known: dict[str, int]) -> None:
    """Who is told that he missed something looks everything up."""
    if event.kind == "resync":
        known.clear()
        listed = node.http.get("/v1/counters?prefix=c:&limit=1000").json["counters"]
        known.update((counter["name"], counter["value"]) for counter in listed)
    elif event.data.get("exists", True):
        known[event.data["name"]] = event.data["value"]
    else:
        known.pop(event.data["name"], None)


def test_watcher_that_breaks_off_again_and_again_misses_nothing(cluster):
    """In the middle of what it is told, while two nodes count, set and delete."""
    nodes = cluster.start(2, "--durability", "async")
    ends, chance, known, last = threading.Event(), random.Random(1), {}, "none"
    with ThreadPoolExecutor() as pool:
        writing = [pool.submit(write_at_random, node, ends) for node in nodes]
        try:
            for _ in range(60):
                with Watch(nodes[0], last=last, prefix="c:") as watch:
                    for _ in range(chance.randrange(1, 500)):
                        event = watch.next()
                        hear(nodes[0], event, known)
                        last = event.id
        finally:
            ends.set()
        assert [work.result() for work in writing] == [None, None]
    eventually(lambda: len({node.http.get("/v1/verify").json["digest"] for node in nodes}) == 1, 10)
    nodes[0].increment(counter="c:last")
    with Watch(nodes[0], last=last, prefix="c:") as watch:
        while "c:last" not in known:
            hear(nodes[0], watch.next(), known)
    listed = nodes[0].http.get("/v1/counters?prefix=c:&limit=1000").json["counters"]
    assert known == {counter["name"]: counter["value"] for counter in listed} and len(known) > 200


def flood(client, names: int, value: int) -> None:
    """Long names, so that few of them fill a buffer."""
    client.mset({f"flood:{number}:" + "x" * 900: value for number in range(names)})


@pytest.mark.parametrize("how", ["watch", "subscribe"])
def test_slow_reader_is_closed_and_nobody_else_notices(cluster, how):
    node = cluster.new("--data-dir", "none", "--workers", 1).start()
    client = node.redis()
    client.config_set("notify-keyspace-events", "KEA")
    with Watch(node, name="heart") as other:
        other.next()
        if how == "watch":
            slow = Watch(node, prefix="flood:")
        else:
            slow = Raw(node.host, node.port)
            assert slow.ask("PSUBSCRIBE", "*").startswith(b"*3")
        beats = 0

        def is_closed() -> bool:
            nonlocal beats
            beats += 1
            flood(client, 2000, beats)
            began = time.monotonic()
            assert client.incr("heart") == beats
            other.until(beats)
            assert time.monotonic() - began < 2 * SLOW
            return bool(node.log_lines("subscriber output buffer limit exceeded"))

        eventually(is_closed, 60, "the slow reader is closed")
        slow.close()
        assert node.memory_bytes() < 200 << 20
        assert node.metric("quipu_protocol_errors_total") == 0


def cpu_s(node) -> float:
    fields = Path(f"/proc/{node.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / 100


def test_a_thousand_watchers_cost_little(cluster):
    node = cluster.new("--data-dir", "none").start()
    watches = [Watch(node, timeout=30, name=["all", f"own:{number}"]) for number in range(1000)]
    try:
        for watch in watches:
            watch.next()
            watch.next()
        before = cpu_s(node)
        pass_time(2)
        assert cpu_s(node) - before < 0.2, "watchers that are told nothing cost time"
        before = cpu_s(node)
        for number in range(100):
            node.increment(counter=f"own:{number}")
        node.increment(counter="all")
        for number, watch in enumerate(watches):
            events = watch.until(1, "all")
            assert len(events) <= 2
            if number < 100 and len(events) == 1:
                assert watch.next().data["name"] == f"own:{number}"
        assert cpu_s(node) - before < 1
    finally:
        for watch in watches:
            watch.close()
    eventually(lambda: node.file_descriptors() < 100, 10, "their connections are gone")


def test_nobody_who_listens_holds_up_the_end(cluster):
    node = cluster.new().start()
    listener = Raw(node.host, node.port)
    listener.ask("SUBSCRIBE", "a")
    with Watch(node, name="a") as watch:
        watch.next()
        began = time.monotonic()
        node.stop()
        assert time.monotonic() - began < 5 * SLOW
        with pytest.raises(EOFError):
            watch.next()
    with pytest.raises(EOFError):
        read_reply(listener.stream)


def test_subscriber_hears_of_changes_on_other_nodes(cluster):
    a, b = cluster.start(2, *cluster.QUICK)
    b.redis().config_set("notify-keyspace-events", "KEA")
    listener = b.redis().pubsub()
    listener.psubscribe("__keyevent@0__:*")
    assert listener.get_message(timeout=10)["type"] == "psubscribe"
    client = a.redis()
    heard = []
    for act in (lambda: client.incr("a"), lambda: client.set("a", 5, ex=100), lambda: client.persist("a"),
                lambda: client.delete("a"), lambda: client.set("b", 1, px=200)):
        act()
        count = 2 if len(heard) in (1, 5) else 1
        for _ in range(count):
            message = listener.get_message(timeout=10)
            heard.append((message["channel"].decode().split(":")[1], message["data"].decode()))
    message = listener.get_message(timeout=10)
    heard.append((message["channel"].decode().split(":")[1], message["data"].decode()))
    assert heard == [("incrby", "a"), ("set", "a"), ("expire", "a"), ("persist", "a"), ("del", "a"), ("set", "b"),
                     ("expire", "b"), ("expired", "b")]


def test_the_program_watches(cluster):
    node = cluster.new().start()
    node.increment(5, counter="a")
    with subprocess.Popen([QUIPU, "watch", "a", "b*", "--node", node.id], stdout=subprocess.PIPE,
                          env=clean_environment()) as process:
        try:
            assert process.stdout.readline() == b"a\t5\n"
            node.increment(1, counter="bb")
            assert process.stdout.readline() == b"bb\t1\n"
            node.redis().delete("a")
            assert process.stdout.readline() == b"a\t-\n"
        finally:
            process.kill()
    with subprocess.Popen([QUIPU, "watch", "--json", "bb", "--node", node.id], stdout=subprocess.PIPE,
                          env=clean_environment()) as process:
        try:
            assert json.loads(process.stdout.readline())["value"] == 1
        finally:
            process.kill()
