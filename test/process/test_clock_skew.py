# SPDX-License-Identifier: Apache-2.0
"""A clock that is off by less than the 2 s of a warning is corrected too, so a short lock has one owner."""
import itertools
import time

import pytest

from support.budgets import FLAGS, Clock
from support.voters import list_each_other, start_together
from waiting import eventually

LOCK_S = 1
ERROR_S = 0.5  # of the first measurement, on a machine that is as slow as a node accepts
lock_numbers = itertools.count()


def check_one_owner(nodes):
    """For each pair of nodes, the second gets the lock only once it has expired."""
    for first, second in itertools.permutations([node.redis() for node in nodes], 2):
        name, began = f"lock:{next(lock_numbers)}", time.monotonic()
        assert first.set(name, 1, nx=True, px=LOCK_S * 1000)
        is_taken_again = second.set(name, 2, nx=True, px=LOCK_S * 1000)
        assert not is_taken_again or time.monotonic() - began >= LOCK_S - ERROR_S


def has_real_time(node):
    before, (seconds, micros), after = time.time(), node.redis().time(), time.time()
    return before - 0.05 <= seconds + micros / 1e6 <= after + 0.05


def start_nodes(cluster, count, ahead):
    """Returns the nodes, and the clock of the first."""
    clock = Clock(cluster.folder)
    clock.set_error(ahead)
    nodes = [cluster.new(*FLAGS, environment=clock.environment), *(cluster.new(*FLAGS) for _ in range(count - 1))]
    start_together(list_each_other(nodes))
    for node in nodes:
        node.wait_ready()
        eventually(lambda: len(node.peers()) == count - 1, 10)
    return nodes, clock


@pytest.mark.parametrize("ahead", [1.5, -1.5])
def test_a_lock_of_one_second_has_one_owner_if_a_node_starts_with_a_skewed_clock(cluster, ahead):
    nodes, _ = start_nodes(cluster, 3, ahead)
    eventually(lambda: all(map(has_real_time, nodes)), 10)
    eventually(lambda: abs(nodes[0].http.get("/v1/cluster").json["clock_ahead_ms"] - ahead * 1000) < 100, 10)
    check_one_owner(nodes)
    nodes[0].stop()
    nodes[0].start().wait_ready()
    check_one_owner(nodes)
    nodes.pop().kill()
    check_one_owner(nodes)
    assert [node.log_lines("node.s clock") for node in nodes] == [[], []]


@pytest.mark.parametrize("ahead", [1.5, -1.5])
@pytest.mark.parametrize("count", [2, 3])
def test_a_lock_of_one_second_has_one_owner_after_a_small_step_of_a_clock(cluster, count, ahead):
    nodes, clock = start_nodes(cluster, count, 0)
    check_one_owner(nodes)
    clock.set_error(ahead)
    check_one_owner(nodes)
    nodes[1].stop()
    nodes[1].start().wait_ready()
    check_one_owner(nodes)
    eventually(lambda: all(map(has_real_time, nodes)), 10)
    assert nodes[0].metric("quipu_clock_skewed") == 0
