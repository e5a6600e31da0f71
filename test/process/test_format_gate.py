# SPDX-License-Identifier: Apache-2.0
"""A cluster moves to format version 8 only once every member of every region is upgraded, and refuses 0.9.0 after.

The ids of events without a time are what needs that version here."""
import itertools

from cluster import QUIPU, Cluster, wait_digests, wait_mesh
from releases import release
from support.meter_events import pass_window
from support.voters import EAST, WEST, forget, list_each_other, start_together
from test_meter_untimed_ids import await_time, send
from test_versions import assert_earlier_refuses
from waiting import always, eventually

FLAGS = *Cluster.QUICK, "--id-window-ms", 1000
MOVED = "moved to format version 8"
REFUSAL = "releases up to 0.9.0 cannot read the data of this cluster; upgrade the older node"
EVENTS = itertools.count()


def start_old_regions(cluster):
    nodes = list_each_other([cluster.new(*FLAGS, *region) for region in (EAST, WEST)])
    for node in nodes:
        node.program = release("0.9.0")
    wait_mesh(start_together(nodes))
    return nodes


def restart(node, program):
    node.stop()
    node.program = program
    node.start().wait_ready(30)


def record(node, nodes):
    await_time(node)
    assert send(node, [next(EVENTS)]) == 1
    pass_window(nodes)


def test_a_cluster_can_be_downgraded_while_one_member_is_old(cluster):
    east, west = nodes = start_old_regions(cluster)
    restart(east, QUIPU)
    wait_mesh(nodes)
    record(east, nodes)
    restart(east, release("0.9.0"))
    wait_digests(nodes)
    assert not any(node.log_lines(f"{MOVED}|broken(?! pipe)|malformed|corrupt") for node in nodes)


def test_the_cluster_moves_when_its_last_old_member_is_forgotten(cluster):
    east, west = start_old_regions(cluster)
    eventually(lambda: east.http.get("/readyz/synced").status == 200, 30, "the initial sync has ended")
    west.kill()
    restart(east, QUIPU)
    await_time(east)
    assert send(east, [next(EVENTS)]) == 1
    always(lambda: not east.log_lines(MOVED), 2, "a member that is down may be old")
    forget(east, west)
    eventually(lambda: send(east, [next(EVENTS)]) and east.log_lines(MOVED), 30)


def test_the_old_release_is_refused_once_the_cluster_has_moved(cluster):
    east, west = nodes = start_old_regions(cluster)
    for node in nodes:
        restart(node, QUIPU)
    wait_mesh(nodes)
    record(east, nodes)
    wait_digests(nodes)
    east.redis().incr("n")
    for node in nodes:
        eventually(lambda: node.log_lines(MOVED))
        assert_earlier_refuses(node, release("0.9.0"))
    old = cluster.new(*FLAGS, "--region", "north", peers=nodes)
    old.program = release("0.9.0")
    old.start()
    eventually(lambda: all(node.log_lines(REFUSAL) for node in (east, west, old)), 15)
    always(lambda: old.http.get("/v1/counters/n").status != 200, 1, "the old node receives nothing")
    restart(old, QUIPU)
    eventually(lambda: old.count("n") == 1 and old.log_lines(MOVED))
