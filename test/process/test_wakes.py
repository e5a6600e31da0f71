# SPDX-License-Identifier: Apache-2.0
"""A small commit is done by the thread that has it. To wake others for each would cost more than all the rest; that
shows in how often they go to sleep, on a busy machine as well."""
from pathlib import Path
from time import monotonic

INCREMENTS = 3000


def sleeps_by_thread(pid: int) -> list[int]:
    """How often each thread gave up its processor because it had nothing to do."""
    states = [(task / "status").read_text() for task in Path(f"/proc/{pid}/task").iterdir()]
    return [int(state.split("\nvoluntary_ctxt_switches:")[1].split()[0]) for state in states]


def test_an_increment_wakes_no_other_thread(cluster):
    node = cluster.new("--durability", "async", "--workers", "1").start()
    client = node.redis()
    client.incr("warm")
    before, began = sleeps_by_thread(node.pid), monotonic()
    for _ in range(INCREMENTS):
        client.incr("hits")
    elapsed_ms = (monotonic() - began) * 1000
    slept = sorted(after - first for first, after in zip(before, sleeps_by_thread(node.pid)))
    worker, others = slept[-1], sum(slept[:-1])
    assert client.get("hits") == b"%d" % INCREMENTS
    assert worker >= INCREMENTS / 2, "the client waits for each answer"
    # A sync each 8 ms and its news are the others' work; before, each increment woke three of them.
    assert others < INCREMENTS / 2 + elapsed_ms, slept
