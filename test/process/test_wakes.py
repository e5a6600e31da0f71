# SPDX-License-Identifier: Apache-2.0
"""A small commit is done by the thread that has it. To wake others for each would cost more than all the rest; that
shows in how often they go to sleep, on a busy machine as well."""
from pathlib import Path
from time import monotonic

INCREMENTS = 3000


def sleeps(pid: int) -> int:
    """How often the threads gave up their processor because they had nothing to do."""
    states = [(task / "status").read_text() for task in Path(f"/proc/{pid}/task").iterdir()]
    return sum(int(state.split("\nvoluntary_ctxt_switches:")[1].split()[0]) for state in states)


def test_an_increment_wakes_no_other_thread(cluster):
    node = cluster.new("--durability", "async", "--workers", "1").start()
    client = node.redis()
    client.incr("warm")
    before, began = sleeps(node.pid), monotonic()
    for _ in range(INCREMENTS):
        client.incr("hits")
    elapsed_ms = (monotonic() - began) * 1000
    slept = sleeps(node.pid) - before
    assert client.get("hits") == b"%d" % INCREMENTS
    assert slept >= INCREMENTS / 2, "the client waits for each answer"
    # Each increment wakes one thread, not always the same. The periodic syncs add to that.
    assert slept < 1.5 * INCREMENTS + elapsed_ms


def test_a_turn_of_the_region_lock_wakes_each_node_only_for_its_input(cluster):
    """A request, two lock requests and two grants arrive. A thread for each stage would add three wake-ups."""
    nodes = cluster.start(3, "--data-dir", "none", "--consistency", "exact", "--workers", "1")
    clients = [node.redis() for node in nodes]
    for client in clients:
        client.incr("warm")
    before, began = sum(sleeps(node.pid) for node in nodes), monotonic()
    for number in range(INCREMENTS):
        assert clients[number % 3].incr("hits") == number + 1
    elapsed_ms = (monotonic() - began) * 1000
    slept = sum(sleeps(node.pid) for node in nodes) - before
    assert slept < 6.5 * INCREMENTS + elapsed_ms
