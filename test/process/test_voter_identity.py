# SPDX-License-Identifier: Apache-2.0
"""No change of a node's name, region, directory or --peers creates or loses credit."""
import contextlib
import itertools
import shutil
import signal
import time

import pytest

from cluster import QUIPU, wait_digests
from power import PoweredNode
from releases import previous_release, release
from support.budgets import DAY, HttpBudgets, RespBudgets
from support.cli import run_at
from support.counting import Counting
from support.levels import on_all
from support.voters import (EAST, FLAGS, WEST, available, check_budget, check_refusing, check_serving, forget, fund,
                            leave, list_each_other, new_nodes, probe, reserve, set_flag, start_regions,
                            start_together, strict_status, wait_probes, wait_state, wait_voters)
from waiting import always, eventually

MOVING = "votes in another region than its --region"
RENAMED = "the voters have renamed the region"
budget_numbers = itertools.count()


def check_single_grants(nodes):
    """All nodes at once are asked for the whole credit of some new budgets."""
    names = [f"race-{next(budget_numbers)}" for _ in range(5)]

    def granted(client):
        return [name for name in names if client.execute_command(
            "QUIPU.BUDGET", "RESERVE", name, id(client), 100, 600_000, "CAP", 100) == [b"held"]]
    assert sorted(on_all(nodes, granted, 1)) == sorted(names)


def restart(node, nodes, *flags):
    """One step of a rolling restart that waits for /readyz/strict. The other nodes' clients get no error."""
    with Counting([other for other in nodes if other is not node]) if len(nodes) > 2 else contextlib.nullcontext():
        node.stop()
        wait_probes([node.start(*flags)])
    check_single_grants(nodes if len(nodes) > 2 else wait_probes(nodes))


def wait_moving(nodes, moving):
    eventually(lambda: [node for node in nodes if MOVING in strict_status(node).get("warning", "")] == moving, 20,
               "exactly the nodes with another --region warn")


def check_survives_a_failure(nodes):
    first, *others = wait_voters(nodes)
    with Counting(others):
        first.kill()
    check_budget(others)


def start_funded(cluster, count, *flags):
    nodes = wait_probes(start_together(new_nodes(cluster, count, *flags)))
    fund(nodes[0])
    return wait_voters(nodes)


def forget_all(nodes, former):
    """After a power cut, the first node may know a former member only from its peers."""
    eventually(lambda: all(node.members().keys() <= nodes[0].members().keys() for node in nodes), 20,
               "the first node knows all members")
    for member in former:
        if nodes[0].members().get(member.id, {"state": "left"})["state"] != "left":
            forget(nodes[0], member, "--override-vote")


# --- Naming a region

@pytest.mark.parametrize("flags", [(), ("--data-dir", "none")], ids=["disks", "diskless"])
def test_a_rolling_restart_names_a_region_without_errors_or_double_grants(cluster, flags):
    nodes = start_funded(cluster, 3, *flags)
    for node in nodes:
        restart(node, nodes, *EAST)
    wait_moving(nodes, [])
    eventually(lambda: any(node.log_lines(RENAMED) for node in nodes))
    check_survives_a_failure(nodes)


@pytest.mark.parametrize("count", [1, 2, 3])
def test_a_region_is_renamed_and_gets_its_former_name_back(cluster, count):
    nodes = start_funded(cluster, count, *EAST)
    for region in WEST, EAST, WEST:
        for node in nodes:
            restart(node, nodes, *region)
        wait_moving(nodes, [])
    check_budget(wait_voters([*nodes, cluster.new(*FLAGS, *WEST, peers=nodes).start()]))


@pytest.mark.parametrize("regions", [[EAST], [EAST, EAST], [EAST, EAST, WEST]], ids=["one", "two", "different"])
def test_a_partly_named_region_warns_and_keeps_its_voters(cluster, regions):
    nodes = start_funded(cluster, 3)
    for node, region in zip(nodes, regions):
        restart(node, nodes, *region)
    wait_moving(nodes, nodes[:len(regions)])
    eventually(lambda: nodes[0].log_lines(f"{MOVING}.*quipu leave"), 20)
    assert f"{nodes[0].id} {MOVING}" in run_at(nodes[-1], "status").stderr
    check_survives_a_failure(nodes[::-1])
    nodes[1].kill()
    check_refusing(nodes[:1], "no majority")


def test_naming_a_region_is_reverted_before_the_last_node(cluster):
    nodes = start_funded(cluster, 3)
    for flags in EAST, ():
        for node in nodes[:2]:
            restart(node, nodes, *flags)
    wait_moving(nodes, [])
    assert not any(node.log_lines(RENAMED) for node in nodes)
    check_survives_a_failure(nodes)


@pytest.mark.parametrize("has_disk", [True, False], ids=["disk", "empty"])
def test_a_node_that_returns_with_the_former_name_votes_in_the_renamed_region(cluster, has_disk):
    nodes = start_funded(cluster, 3)
    for node in nodes:
        restart(node, nodes, *EAST)
    wait_moving(nodes, [])
    restart(nodes[-1], nodes, *(() if has_disk else ("--data-dir", cluster.folder / "empty")))
    wait_moving(nodes, nodes[-1:])
    check_survives_a_failure(nodes)


def test_a_region_is_named_during_the_upgrade(cluster):
    nodes = new_nodes(cluster, 3)
    for node in nodes:
        node.program = previous_release()
    fund(wait_voters(start_together(nodes))[0])
    for node in nodes:
        node.program = QUIPU
        restart(node, nodes, *EAST)
    wait_moving(nodes, [])
    check_survives_a_failure(nodes)


def test_a_region_is_renamed_beside_one_of_the_previous_release(cluster):
    nodes = new_nodes(cluster, 5)
    renamed, old = nodes[:3], nodes[3:]
    for node in nodes:  # later releases do not found an unnamed region beside a named one
        node.program = release("0.7.0")
        node.flags += WEST if node in old else ()
    start_together(nodes)
    for node in wait_voters(renamed) + wait_voters(old):
        node.stop()
        node.program = previous_release() if node in old else QUIPU
    start_together(nodes)
    fund(wait_voters(renamed)[0])
    with Counting(wait_voters(old), key="west"):
        for node in renamed:
            restart(node, renamed, *EAST)
        wait_moving(renamed, [])
    check_survives_a_failure(renamed)
    wait_digests(renamed[1:] + old)


# --- Moving one node

def test_a_restart_into_a_region_with_voters_is_refused_with_the_procedure(cluster):
    east, west = start_regions(cluster, 3, 2)
    moving = east[0]
    fund(moving)
    with Counting(east[1:]), Counting(west, key="west"):
        moving.stop()
        check_refusing([moving.start(*WEST)], "this node's new --region already has voters: restore its former one, "
                                              "or run quipu leave and restart it with an empty data directory")
        check = run_at(moving, "status", "--check")
        assert check.returncode == 1 and "run quipu leave" in check.stderr
    restart(moving, east)
    wait_voters(west)
    check_budget(wait_voters(east))


@pytest.mark.parametrize("east_count, west_count, was_restarted", [(2, 2, False), (3, 2, True), (3, 0, False)],
                         ids=["planned", "after_a_refusal", "split"])
def test_a_node_changes_its_region_by_leaving(cluster, east_count, west_count, was_restarted):
    (moving, *east), west = start_regions(cluster, east_count, west_count)
    fund(moving)
    with Counting(east):
        if was_restarted:
            moving.stop()
            check_refusing([moving.start(*WEST)], "this node's new --region already has voters")
        leave(moving)
        shutil.rmtree(moving.data)
        check_serving([moving.start(*WEST)])
        wait_voters([moving, *west])
    wait_moving([moving], [])
    check_budget(wait_voters(east))


def test_a_node_of_a_region_that_never_used_strict_changes_its_region_at_once(cluster):
    (moving, *east), west = start_regions(cluster, 3, 2)
    moving.stop()
    check_serving(wait_voters([moving.start(*WEST), *west]))
    check_serving(wait_voters(east))


# --- New peers, addresses and directories

def test_nodes_that_ran_alone_wait_for_the_peers_that_they_have_never_met(cluster):
    yesterday = int(time.time()) * 1000 - DAY
    *others, owner = nodes = wait_probes(start_together([cluster.new(*FLAGS) for _ in range(3)]))
    for node in nodes:
        HttpBudgets(node).info("acme")
    HttpBudgets(owner).set("acme", 100, "month", start=yesterday)
    assert HttpBudgets(owner).charge("acme", "all", 100) == "charged"
    for node in list_each_other(nodes):
        node.stop()
    for count, node in enumerate(others, 1):
        node.start()
        always(lambda: all(reserve(started, "again", 100) == probe(started).status == 503
                           for started in others[:count]), 1, "the nodes refuse")
    reason = probe(others[0]).body.decode()
    assert f"waiting for {owner.id}" in reason and "quipu forget" in reason
    owner.start()
    for node in nodes:
        api = HttpBudgets(wait_probes([node])[0])
        api.set("acme", 100, "month", start=yesterday)
        assert (api.charge("acme", "again", 100), api.available("acme")) == ("refused", 0)


@pytest.mark.parametrize("addresses", ["new", "same"] * 3)
def test_an_acknowledged_charge_survives_a_power_cut_and_copied_directories(cluster, addresses):
    """With `async`, only the votes are certain to be on disk. The test is repeated, since the next sync may come
    before the power cut."""
    machines = [PoweredNode(cluster, *FLAGS, "--durability", "async") for _ in range(3)]
    old = wait_voters(start_together(list_each_other([machine.node for machine in machines])))
    api = RespBudgets(old[0])
    api.topup("acme", "payment", 100)
    wait_digests(old)
    assert api.charge("acme", "job", 30) == "charged"
    for node in old:
        node.process.signal(signal.SIGKILL)
    nodes = list_each_other([cluster.new(*FLAGS, port=node.port if addresses == "same" else None) for node in old])
    for machine, node in zip(machines, nodes):
        machine.lose_power(None)
        shutil.copytree(machine.node.data, node.data)
    start_together(nodes)
    if addresses == "new":
        forget_all(nodes, old)
    check_budget(wait_voters(nodes))


def test_a_node_that_left_rejoins_after_the_others_have_changed_their_addresses(cluster):
    *old, fourth = start_funded(cluster, 4)
    leave(fourth)
    nodes = new_nodes(cluster, 3)
    for before, node in zip(wait_voters(old), nodes):
        before.stop()
        set_flag(node, "--data-dir", before.data)
    forget_all(start_together(nodes), old)
    with Counting(wait_voters(nodes)):
        start_together(list_each_other([fourth], nodes))
        wait_voters([*nodes, fourth])
    check_budget([fourth, *nodes])


def test_a_node_that_lists_its_peers_starts_no_cluster_after_losing_its_disk(cluster):
    first, *_ = nodes = start_funded(cluster, 3)
    for node in nodes:
        node.kill()
    shutil.rmtree(first.data)
    check_refusing([first.start()])
    start_together(nodes[1:])
    check_budget(nodes)


def test_removed_nodes_whose_volumes_were_deleted_form_no_majority(cluster):
    """A cluster shrinks to one node. The other two are started again while that one is down."""
    survivor, *removed = nodes = start_funded(cluster, 3)
    for node in removed:
        node.stop()
    wait_state([survivor], removed, "down")
    for node in removed:
        forget(survivor, node, "--override-vote")
        shutil.rmtree(node.data)
    wait_voters([survivor])
    survivor.stop()
    wait_probes([survivor.start()])  # although its --peers still has the others
    assert reserve(survivor, "rest", 70) == 200
    survivor.stop()
    start_together(removed)
    always(lambda: all(reserve(node, "again", 70) == probe(node).status == 503 for node in removed), 2)
    survivor.start()
    assert [available(node) for node in wait_voters(nodes)] == [0, 0, 0]
