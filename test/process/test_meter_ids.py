# SPDX-License-Identifier: Apache-2.0
"""An event with an id and a time counts once after the id window, and its id goes wherever its meter goes."""
import pytest
import redis

from cluster import Cluster, wait_digests
from support.meter_events import DAY, TODAY, pass_window, send, total
from test_backup import done, restore
from test_cli import out, quipu

SHORT_WINDOW = *Cluster.QUICK, "--id-window-ms", 1000


def test_replay_after_the_window_counts_once_on_any_node(cluster):
    nodes = cluster.start(3, *SHORT_WINDOW)
    assert [send(node, range(i * 1000, i * 1000 + 1000)) for i, node in enumerate(nodes)] == [1000] * 3
    client = nodes[0].redis()
    pass_window(nodes)
    assert sum(node.metric("quipu_meter_ids_stored_total") for node in nodes) == 3000
    nodes[1].kill()
    nodes[1].start().wait_ready()
    assert [send(node, range(3000)) for node in nodes] == [0] * 3
    assert nodes[2].metric("quipu_meter_late_replays_total") == 3000
    other_amount = {"amount": 7, "at": TODAY - 60 * DAY, "id": "e0"}
    assert nodes[2].http.post("/v1/meters/m/record", other_amount).json["replayed"] and total(nodes[0]) == 3000
    assert client.execute_command("QUIPU.RECORD", "m", 1, "AT", TODAY - 60 * DAY + 59_999, "ID", "e0") == 0
    assert client.execute_command("QUIPU.RECORD", "m", 1, "AT", TODAY - 60 * DAY + 60_000, "ID", "e0") == 1


def test_deleted_or_rebuilt_meter_takes_its_events_again(cluster):
    nodes = a, b, c = cluster.start(3, *Cluster.QUICK)
    assert send(a, range(300)) == 300
    for deleter, sender in ((b, c), (c, c)):
        wait_digests(nodes)
        assert deleter.redis().pipeline(transaction=False).delete("m").wait(2, 10000).execute() == [1, 2]
        assert (send(sender, range(300)), send(sender, range(300)), total(a)) == (300, 0, 300)
    with pytest.raises(redis.ResponseError, match="IDREUSED"):
        a.redis().execute_command("QUIPU.RECORD", "m", 2, "AT", TODAY - 60 * DAY, "ID", "e0")
    for events in (range(100, 400), range(200, 500)):
        assert send(b, events, "rebuild") == 300
        assert b.redis().pipeline(transaction=False).rename("rebuild", "m").wait(2, 10000).execute() == [True, 2]
        assert [send(node, events) for node in nodes] == [0] * 3 and total(c) == 300
    assert a.redis().copy("m", "copy") and (send(a, range(500), "copy"), total(b, "copy")) == (200, 500)


def test_backup_export_and_import_carry_ids(cluster):
    source = cluster.new(*SHORT_WINDOW).start()
    send(source, range(6000))
    pass_window([source])
    source.stop()
    source.start("--id-window-ms", 600_000)
    send(source, range(6000, 11000))  # only their receipts have these
    done("backup", cluster.folder / "backup.tar", node=source)
    restored = restore(cluster.new(*SHORT_WINDOW), cluster.folder / "backup.tar").start()
    pass_window([restored])
    assert (send(restored, range(11001)), total(restored)) == (1, 11001)

    target = cluster.new("--data-dir", "none").start()
    sources = [f"redis://{source.id}"]
    for form in ("jsonl", "csv"):
        sources.append(cluster.folder / f"export.{form}")
        sources[-1].write_text(out("export", "--types", "all", "--format", form, node=source))
    for origin in sources:
        target.redis().flushall()
        for _ in range(2):
            run = quipu("import", origin, "--types", "all", node=target)
            assert run.returncode == 0 and b"retention" not in run.stderr, run
        assert (send(target, range(11001)), total(target)) == (1, 11001)


def test_invalid_ids_are_refused(cluster):
    node = cluster.new("--data-dir", "none").start()
    client, field, one = node.redis(), f"ids:day:{TODAY}", "x" + "0f" * 8
    for words in (("day:0", one), (field, "x"), (field, one[1:]), (field, one[:-1] + "g"), (field, "x" + "0" * 16400)):
        with pytest.raises(redis.ResponseError, match="ids"):
            client.execute_command("QUIPU.ADDIDS", "m", *words)
    (cluster.folder / "cut.csv").write_text(f"name,type,field,text\nm,meter,{field},{one[:-1]}\n")
    run = quipu("import", cluster.folder / "cut.csv", "--types", "all", node=node)
    assert run.returncode == 1 and b"16 hex digits" in run.stderr
    assert client.execute_command("QUIPU.ADDIDS", "m", "ids:day:0", one) == 0 and not client.exists("m")
    assert [client.execute_command("QUIPU.ADDIDS", "m", field, one + one[1:]) for _ in range(2)] == [1, 0]
    assert send(node, range(3)) == 3
    client.mset({"a": 1, "b": 1})
    tag = client.scan(0, count=1)[0] % (1 << 20)
    for position in (2, 4, 1 << 18, 1 << 40, (1 << 63) - 1):
        assert client.execute_command("QUIPU.BUCKETS", "m", (1 << 44) + (position << 20 | tag), "WITHIDS")[0] == b"0"
