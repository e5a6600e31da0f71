# SPDX-License-Identifier: Apache-2.0
"""An event with an id and no time counts once for a day, and its id goes first when memory is short."""
import itertools

import pytest
import redis

from cluster import Cluster, wait_digests, wait_mesh
from support.budgets import clock  # noqa: F401 (fixture)
from support.meter_events import pass_window
from test_cli import out, quipu
from test_record_file import load
from waiting import eventually

MINUTE, HOUR = 60_000, 3_600_000
SHORT_WINDOW = *Cluster.QUICK, "--id-window-ms", 1000
JANUARY = "from=2031-01-01T00:00:00Z&to=2031-02-01T00:00:00Z"


def send(node, events, meter="m"):
    """Returns how many were new."""
    pipeline = node.redis().pipeline(transaction=False)
    for event in events:
        pipeline.execute_command("QUIPU.RECORD", meter, 1, "ID", event)
    return sum(pipeline.execute())


def send_every_way(node):
    """Sends seven events."""
    await_time(node)
    send(node, ["command"])
    node.redis().pipeline().execute_command("QUIPU.RECORD", "m", 1, "ID", "transaction").execute()
    node.redis().eval("return redis.call('QUIPU.RECORD', KEYS[1], 1, 'ID', 'script')", 1, "m")
    assert node.http.post("/v1/meters/m/record", {"id": "body"}).status == 200
    assert node.http.post("/v1/meters/m/record", {}, **{"Idempotency-Key": "header"}).status == 200
    assert "error" not in node.http.post("/v1/records", [{"name": "m", "id": "batch"}]).json["results"][0]
    assert quipu("record", "m", "--id", "cli", node=node).returncode == 0


def await_time(node):
    """A node refuses events without a time until it has confirmed its clock."""
    eventually(lambda: node.http.post("/v1/meters/probe/record", {}).status == 200, 30)


def total(node):
    return node.http.get(f"/v1/meters/m?{JANUARY}").json["total"]


def ids_of(node, meter="m"):
    fields = node.redis().execute_command("QUIPU.BUCKETS", meter, 0, "WITHIDS")[1]
    return sum(len(ids) // 16 for field, ids in zip(fields[::2], fields[1::2]) if field.startswith(b"ids:"))


def test_resend_counts_once_for_a_day_on_any_node(cluster, clock):  # noqa: F811
    nodes = a, b, c = cluster.start(3, *Cluster.QUICK, environment=clock.environment)

    def restart(running):
        for node in nodes:
            node.kill()
        for node in running:
            node.start(wait=False)
        for node in running:
            node.wait_live()
            node.wait_ready()

    send_every_way(a)
    wait_digests(nodes)
    clock.advance(12 * MINUTE)
    pass_window(nodes)
    wait_mesh(nodes)
    send_every_way(b)
    assert (total(b), b.metric("quipu_meter_late_replays_total")) == (7, 7)
    assert c.redis().execute_command("QUIPU.RECORD", "m", 1, "AT", "2031-01-15T11:00:00Z", "ID", "command") == 0
    assert load(c, "name,amount,id,time\nm,1,cli,2031-01-15T12:10:00Z\n")[0] == (0, 1, 0)

    clock.advance(23 * HOUR + 45 * MINUTE)
    restart([b, c])
    send_every_way(c)
    assert total(c) == 7

    a.start().wait_ready()
    wait_mesh(nodes)
    clock.advance(5 * HOUR)
    eventually(lambda: not any(ids_of(node) for node in nodes), 30, "the ids are freed")
    wait_mesh(nodes)
    send_every_way(a)
    assert total(a) == 14


def test_ids_follow_their_meter(cluster):
    source = cluster.new(*SHORT_WINDOW).start()
    client = source.redis()
    send(source, range(5000))
    pass_window([source])
    source.stop()
    source.start("--id-window-ms", 600_000)
    send(source, range(5000, 6000))  # only their receipts have these
    assert client.copy("m", "copy") and client.rename("copy", "renamed")
    assert (send(source, range(6001), "renamed"), send(source, range(10), "copy")) == (1, 10)
    assert client.delete("renamed", "copy") == 2 and send(source, range(10), "renamed") == 10

    target = cluster.new("--data-dir", "none").start()
    origins = [[f"redis://{source.id}"]]
    for form, flags in (("jsonl", []), ("csv", ["--merge"])):
        origins.append([cluster.folder / f"export.{form}", *flags])
        origins[-1][0].write_text(out("export", "--types", "all", "--format", form, node=source))
    for number, origin in enumerate(origins):
        target.redis().flushall()
        for _ in range(2):
            run = quipu("import", *origin, "--types", "all", node=target)
            assert run.returncode == 0, run
        assert send(target, [*range(6000), f"new{number}"]) == 1
    with pytest.raises(redis.ResponseError, match="ids"):
        client.execute_command("QUIPU.ADDIDS", "m", "ids:untimed:day:0", "x" + "0f" * 8)


def test_ids_make_room_for_other_keys(cluster):
    node = cluster.new(*SHORT_WINDOW, "--data-dir", "none").start()
    client, events = node.redis(), 40_000
    client.set("filler", "x" * 200_000)
    send(node, range(events))
    pass_window([node])
    used = int(node.metric("quipu_counters_memory_bytes"))
    client.config_set("maxmemory", used)
    eventually(lambda: node.metric("quipu_meter_ids_evicted_total") > 0)
    for number in itertools.takewhile(lambda _: node.metric("quipu_counters_memory_bytes") < used - 30_000,
                                      itertools.count()):
        client.set(f"key{number}", "x" * 10_000)
    eventually(lambda: node.metric("quipu_meter_ids_evicted_total") == events)
    assert send(node, range(events, events + 100)) == 100


def test_no_id_is_kept_without_a_retention(cluster):
    node = cluster.new(*SHORT_WINDOW, "--meter-id-retention", 0, "--data-dir", "none").start()
    assert (send(node, ["a"]), send(node, ["a"])) == (1, 0)
    pass_window([node])
    assert (ids_of(node), send(node, ["a"])) == (0, 1)
