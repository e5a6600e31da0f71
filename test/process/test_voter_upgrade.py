# SPDX-License-Identifier: Apache-2.0
"""A region of release 0.6.0, which has no voters, upgrades node by node. Only the full suite builds that release."""
from pathlib import Path

import pytest

import test_versions
from cluster import QUIPU, Node
from releases import release
from support.counting import Counting
from support.levels import STRICT, TOLERANT, wait_strict
from support.recordings import open_recording
from support.voters import (FLAGS, check_budget, check_refusing, check_serving, forget, fund, set_flag, strict_status,
                            wait_probes, wait_voters)
from test_versions import assert_earlier_refuses, restart_under_load, run_on, start_earlier, upgrade, wait_one_primary
from waiting import eventually

OUTDATED = "still voted as release 0.5.0 did"

# These run again here, with this file's `earlier`.
test_rolling_upgrade = test_versions.test_rolling_upgrade_under_ttl_traffic_loses_nothing
test_concurrent_exact_clients = test_versions.test_concurrent_exact_clients_of_a_mixed_cluster_get_each_value_once
test_a_node_joins = test_versions.test_a_node_joins_a_partly_upgraded_region_without_errors
test_replacing_nodes = test_versions.test_a_region_upgrades_by_replacing_its_nodes
test_a_killed_region = test_versions.test_a_strict_region_that_was_killed_continues_after_an_upgrade
test_duplicates_and_garbage = test_versions.test_a_mixed_cluster_corrects_duplicates_and_collects_garbage
test_ids_of_meters = test_versions.test_ids_of_meters_are_remembered_across_releases


@pytest.fixture
def earlier() -> Path:
    return release("0.6.0")


def has_chosen_voters(nodes: list[Node]) -> bool:
    return any(node.log_lines("has new voters") for node in nodes)


@pytest.mark.parametrize("data", [None, "none"], ids=["disks", "diskless"])
def test_strict_serves_without_errors_during_an_upgrade(cluster, earlier, data):
    nodes = wait_strict(start_earlier(cluster, earlier, 3, *STRICT, *TOLERANT, data=data))
    fund(nodes[0])
    for node in nodes:
        assert not has_chosen_voters(nodes)
        restart_under_load(node, QUIPU, nodes)
    wait_voters(nodes)
    assert all(has_chosen_voters([node]) for node in nodes)
    with Counting(nodes[1:]):
        nodes[0].kill()
    check_budget(nodes[1:])


def test_a_node_can_be_downgraded_until_the_last_is_upgraded(cluster, earlier):
    first, second, last = nodes = wait_strict(start_earlier(cluster, earlier, 3, *STRICT, *TOLERANT))
    fund(first)
    for node, program in (first, QUIPU), (second, QUIPU), (first, earlier), (last, QUIPU), (second, earlier):
        restart_under_load(node, program, nodes)
    assert not has_chosen_voters(nodes) and not strict_status(last)["voters_chosen"]
    for node in first, second:
        restart_under_load(node, QUIPU, nodes)
    check_serving(wait_voters(nodes))
    for node in nodes:
        assert_earlier_refuses(node, earlier)
    check_budget(wait_voters(nodes))


def test_a_cluster_without_strict_clients_can_be_downgraded_after_it_has_chosen_voters(cluster, earlier):
    nodes = start_earlier(cluster, earlier, 3, "--consistency", "exact", *TOLERANT)
    for node in nodes:
        upgrade(node)
    wait_voters(nodes)
    for count, node in enumerate(nodes, 1):
        node.stop()
        node.program = earlier
        node.start().wait_ready()
        wait_one_primary(nodes)
        assert node.redis().incr("counter") == count
    eventually(lambda: nodes[0].http.get("/v1/budgets/acme").status != 503, 15)
    fund(nodes[0])
    for node in nodes:
        upgrade(node)
    check_budget(wait_voters(nodes))
    assert not any(node.log_lines("broken|corrupt") for node in nodes)


def test_a_single_node_can_be_downgraded_until_its_first_strict_command(cluster, earlier):
    node, = wait_strict(start_earlier(cluster, earlier, 1))
    fund(node)
    for program in QUIPU, earlier, QUIPU:
        node.stop()
        node.program = program
        node.start().wait_ready()
        node.increment()
    wait_probes([node])
    assert node.redis().execute_command("QUIPU.BUDGET", "GET", "acme")[2] == b"70"
    assert_earlier_refuses(node, earlier)


@pytest.mark.parametrize("count", [3, 5])
def test_a_region_upgrades_while_a_member_is_down(cluster, earlier, count):
    """Of three nodes, the two that run are both needed, so each restart interrupts `strict` as it always did."""
    *running, down = wait_strict(start_earlier(cluster, earlier, count, *STRICT, *TOLERANT))
    fund(down)
    down.kill()
    for node in running:
        if count > 3:
            restart_under_load(node, QUIPU, running)
        else:
            upgrade(node)
            wait_probes([node])
            with Counting(wait_strict(running)):
                pass
    assert not has_chosen_voters(running)
    with Counting(running):
        forget(running[0], down)
        wait_voters(running)
    check_budget(running)


def test_a_region_that_never_switched_to_paxos_upgrades_without_errors(cluster, earlier):
    """Release 0.6.0 keeps the voting of 0.5.0 for as long as an address in --peers has not answered."""
    with open_recording(cluster, "0.5.0", "strict_region", "then", *FLAGS) as recording:
        nodes, silent = recording.nodes, cluster.new()
        for node in nodes:
            set_flag(node, "--peers", ",".join(peer.id for peer in (*nodes, silent)))
        run_on([earlier] * 3, nodes)
        with Counting(wait_strict(nodes)):
            pass
        assert not any(node.log_lines("now serializable") for node in nodes)
        for node in nodes:
            restart_under_load(node, QUIPU, nodes)
        assert nodes[0].log_lines(OUTDATED)
        check_serving(wait_voters(nodes))


@pytest.mark.parametrize("step", ["start", "forget"])
def test_a_region_that_never_switched_to_paxos_names_the_step_for_a_member_that_is_down(cluster, earlier, step):
    with open_recording(cluster, "0.5.0", "strict_region", "then", *FLAGS) as recording:
        *nodes, down = recording.nodes
        run_on([earlier] * 2, nodes)
        assert [node.redis().incr("after") for node in wait_strict(nodes)] == [1, 2]
        upgrade(nodes[0])
        assert nodes[0].log_lines(f"{OUTDATED}.*start or forget")
        check_refusing(nodes[:1], "the region has no voters yet: start or forget each member that is down")
        if step == "start":
            down.program = earlier
            nodes.append(down.start())
        else:
            forget(nodes[0], down)
        check_serving(nodes[:1])
        with Counting(wait_strict(nodes)):
            pass
        for node in nodes[1:]:
            upgrade(node)
        assert wait_voters(nodes)[0].redis().incr("after") == 3
