# SPDX-License-Identifier: Apache-2.0
"""A meter is deleted or replaced on one node, and its events go to another at once, without WAIT."""
import contextlib

import pytest

from cluster import wait_digests
from support.hosts import cut, slow, start_hosts  # noqa: F401 (fixture)
from support.meter_events import DAY, TODAY, pass_window, send, total
from test_cli import out, quipu
from test_partition import network  # noqa: F401 (fixture)


def delete_in_pipeline(node):
    assert node.redis().pipeline(transaction=False).echo("a").delete("m").incr("n").execute()[:2] == [b"a", 1]


def replace_with(command):
    def replace(node):
        send(node, range(1000, 1001), "new")
        assert node.redis().execute_command(*command)
    return replace


WAYS = {  # and how many events the meter has afterwards
    "DEL": (lambda node: node.redis().delete("m"), 0),
    "UNLINK": (lambda node: node.redis().unlink("m"), 0),
    "EXPIRE 0": (lambda node: node.redis().expire("m", 0), 0),
    "pipeline": (delete_in_pipeline, 0),
    "MULTI": (lambda node: node.redis().pipeline().delete("m").execute(), 0),
    "script": (lambda node: node.redis().eval("return redis.call('DEL', KEYS[1])", 1, "m"), 0),
    "FLUSHALL": (lambda node: node.redis().flushall(), 0),
    "HTTP": (lambda node: node.http("DELETE", "/v1/meters/m"), 0),
    "quipu del": (lambda node: out("del", "m", "--types", "all", node=node), 0),
    "RENAME away": (lambda node: node.redis().rename("m", "old"), 0),
    "RENAME over": (replace_with(("RENAME", "new", "m")), 1),
    "COPY over": (replace_with(("COPY", "new", "m", "REPLACE")), 1),
}


def test_events_count_again_behind_a_slow_link(start_hosts):  # noqa: F811
    nodes = a, b = start_hosts(2)
    assert send(a, range(50)) == 50
    wait_digests(nodes)
    with slow(a, b):
        for name, (replace, left) in WAYS.items():
            replace(a)
            assert (name, send(b, range(50)), total(a)) == (name, 50, 50 + left)


def test_rename_takes_the_events_of_other_nodes(start_hosts):  # noqa: F811
    a, b = start_hosts(2, "--barrier-timeout-ms", 5000)
    with slow(a, b):
        assert send(a, range(50), "new") + send(b, range(50, 100), "new") == 100
        assert a.redis().rename("new", "m")
        assert (send(b, range(100)), total(a), total(b, "new")) == (0, 100, 0)


def test_imported_events_are_replays_behind_a_slow_link(start_hosts, cluster):  # noqa: F811
    a, b = start_hosts(2)
    assert send(a, range(50)) == 50
    (cluster.folder / "export.jsonl").write_text(out("export", "--types", "all", "--format", "jsonl", node=a))
    a.redis().delete("m")
    wait_digests([a, b])
    with slow(a, b):
        assert quipu("import", cluster.folder / "export.jsonl", "--types", "all", node=a).returncode == 0
        assert (send(b, range(50)), total(a)) == (0, 50)


@contextlib.contextmanager
def frozen(a, c):
    c.freeze()
    yield
    c.thaw()


@pytest.mark.parametrize("fault", [frozen, cut])
def test_events_count_again_on_a_node_that_the_deletion_cannot_reach(start_hosts, fault):  # noqa: F811
    nodes = a, b, c = start_hosts(3)
    assert send(a, range(50)) == 50
    wait_digests(nodes)
    with fault(a, c):
        assert a.redis().delete("m") == 1
        if fault is cut:
            assert send(c, range(50)) == 50
    if fault is frozen:
        assert send(c, range(50)) == 50
    assert total(b) == 50


def test_meter_is_rebuilt_across_a_partition(start_hosts):  # noqa: F811
    """The events go to the side that lacks the DEL, and only there. Their ids are in blocks or still in receipts."""
    nodes = a, b = start_hosts(2, "--id-window-ms", 3000)
    routes = {"deleted-on-a": (a, b), "deleted-on-b": (b, a)}
    for meter in routes:
        assert send(a, range(50), meter) == 50
    pass_window(nodes)
    for meter in *routes, "retried":
        assert send(b, range(50, 100), meter) == 50

    def send_at(node, at):
        return [node.redis().execute_command("QUIPU.RECORD", m, 7, "AT", at, "ID", "e") for m in ("moved", "kept")]
    assert send_at(a, TODAY - 80 * DAY) == [1, 1]
    wait_digests(nodes)
    with cut(a, b):
        assert a.redis().delete("deleted-on-a", "moved") == 2 and b.redis().delete("deleted-on-b") == 1
        for meter, (_, other) in routes.items():
            assert send(other, range(10, 90), meter) == 0
        assert send_at(b, TODAY - DAY) == [0, 0] and send(a, range(50, 100), "retried") == 0
        assert a.http.get(f"/v1/meters/retried?from={TODAY - 70 * DAY}").json["total"] == 50
    for _ in range(2):  # the first time of "moved" and "kept" is outside the range
        assert [total(b, meter) for meter in (*routes, "retried", "moved", "kept")] == [80, 80, 50, 7, 0]
        assert [send(a, range(10, 90), meter) for meter in routes] == [0, 0]
        pass_window(nodes)


def test_large_meter_is_deleted_everywhere_before_its_node_crashes(cluster):
    nodes = a, b, c = cluster.start(3)
    assert send(a, range(5000)) == 5000
    wait_digests(nodes)
    assert a.redis().delete("m") == 1
    a.kill()
    assert send(b, range(5000)) == 5000
    a.start().wait_ready()
    assert total(c) == 5000
