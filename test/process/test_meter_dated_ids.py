# SPDX-License-Identifier: Apache-2.0
"""An event is its meter, id and UTC minute, whenever and wherever it is loaded, and whichever release recorded it."""
import subprocess

import pytest
import redis

from cluster import QUIPU, Cluster, clean_environment, wait_digests
from releases import previous_release, release
from support.meter_events import DAY, TODAY, pass_window, total
from test_record_file import load
from test_versions import run_on, start_earlier, upgrade
from waiting import eventually

AT = TODAY - 3 * DAY + 34_200_123
SHORT_WINDOW = "--id-window-ms", 1000


def record(node, at, event, word="ID", amount=1):
    return node.redis().execute_command("QUIPU.RECORD", "m", amount, "AT", at, word, event)


def rows(*events):
    return "name,amount,id,time\n" + "".join(f"m,1,{event},{at}\n" for event, at in events)


def load_with(program, node, text):
    """Returns the number of new events."""
    words = [program, "record", "--file", "-", "--node", node.id]
    return int(subprocess.run(words, input=text, text=True, capture_output=True, env=clean_environment(), check=True,
                              timeout=30).stdout.split(" ")[0])


def record_everywhere(nodes, old_program, step, new_program=QUIPU):
    """Records four events on each node: live, and from files with either program. Returns them for `rows`."""
    events = []
    for number, node in enumerate(nodes):
        name = f"{step}-{number}"
        old, new = [(f"old{name}", AT), ("", AT + 10 * step + number)], (f"new{name}", AT)
        assert record(node, AT, f"live{name}") == 1
        assert load_with(old_program, node, rows(*old)) == 2 and load_with(new_program, node, rows(new)) == 1
        events += [(f"live{name}", AT), *old, new]
    return events


def check_recognized(nodes, old_program, events):
    """Within the id window, and after it."""
    for wait in wait_digests, pass_window:
        wait(nodes)
        assert [load(node, rows(*events))[0][0] for node in nodes] == [0] * len(nodes)
        assert load_with(old_program, nodes[-1], rows(*events)) == 0


def upgrade_all_at_once(nodes):
    wait_digests(nodes)
    for node in nodes:
        node.stop()
    run_on([QUIPU] * len(nodes), nodes)
    for node in nodes:
        node.wait_ready()


def test_the_result_is_the_same_within_and_after_the_window(cluster):
    node = cluster.new("--id-window-ms", 600_000).start()
    assert [record(node, AT, "live"), record(node, AT + DAY, "live")] == [1, 0]
    assert load(node, rows(("live", AT - 123), ("line", AT)))[0] == (1, 1, 0)
    assert load(node, rows(("line", AT + DAY), ("line", AT + 60_000), ("line", AT + 60_001)))[0] == (2, 1, 0)
    everything = rows(("live", AT + 5000), ("line", AT - 123), ("line", AT + DAY), ("line", AT + 60_000))
    assert load(node, everything)[0] == (0, 4, 0) and record(node, AT + DAY + 1, "line") == 0
    with pytest.raises(redis.ResponseError, match="IDREUSED"):
        record(node, AT + 1, "live", "DATEDID", amount=2)
    for words in ("DATEDID", "a"), ("AT", AT, "ID", "a", "DATEDID", "a"):
        with pytest.raises(redis.ResponseError, match="DATEDID needs AT"):
            node.redis().execute_command("QUIPU.RECORD", "m", 1, *words)
    node.stop()
    node.start(*SHORT_WINDOW)
    pass_window([node])
    assert load(node, everything)[0] == (0, 4, 0) and record(node, AT + DAY + 1, "line") == 0
    assert load(node, rows(("line", AT + 2 * DAY)))[0] == (1, 0, 0) and total(node) == 5


def test_a_file_and_a_live_event_on_two_sides_count_once(cluster):
    a, b, c = nodes = cluster.start(3, *Cluster.QUICK)
    b.stop()
    c.stop()
    assert [record(a, AT, "live"), record(a, AT, "line", "DATEDID")] == [1, 1]
    a.stop()
    for node in b, c:
        node.start(wait=False)
    eventually(lambda: all(node.http.get("/readyz").status == 200 for node in (b, c)), 30)
    assert load(b, rows(("live", AT - 123), ("line", AT + DAY)))[0] == (2, 0, 0)
    a.start().wait_ready()
    assert [total(node) for node in nodes] == [3] * 3


def test_events_are_recognized_during_and_after_a_rolling_upgrade(cluster):
    old_program = previous_release()
    nodes = start_earlier(cluster, old_program, 3, *SHORT_WINDOW)
    events = []
    for step, node in enumerate([*nodes, None]):
        events += record_everywhere(nodes, old_program, step)
        check_recognized(nodes, old_program, events)
        if node:
            upgrade(node)
    assert load(nodes[0], rows(("live3-1", AT - 123), ("new3-2", AT - 123)))[0] == (0, 2, 0)
    assert [total(node) for node in nodes] == [48] * 3


def test_events_of_release_0_5_are_recognized_after_an_upgrade(cluster):
    old_program = release("0.5.0")
    nodes = start_earlier(cluster, old_program, 3, *SHORT_WINDOW)
    events = record_everywhere(nodes, old_program, 0, new_program=old_program)
    pass_window(nodes)
    events += record_everywhere(nodes, old_program, 1, new_program=old_program)
    upgrade_all_at_once(nodes)
    check_recognized(nodes, old_program, events)
    assert [total(node) for node in nodes] == [24] * 3


def test_a_reused_id_that_release_0_5_skipped_counts_after_the_upgrade(cluster):
    nodes = start_earlier(cluster, release("0.5.0"), 2)
    assert record(nodes[0], AT, "line") == 1
    text = rows(("line", AT), ("line", AT + DAY))
    assert record(nodes[0], AT + DAY, "line") == 0
    with pytest.raises(subprocess.CalledProcessError) as refusal:
        load_with(QUIPU, nodes[0], text)
    assert "upgrade it first" in refusal.value.stderr
    upgrade_all_at_once(nodes)
    assert load(nodes[1], text)[0] == (1, 1, 0) and [total(node) for node in nodes] == [2, 2]
