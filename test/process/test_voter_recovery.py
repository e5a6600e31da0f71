# SPDX-License-Identifier: Apache-2.0
"""`strict` resumes after voters or their disks are lost for good: by `quipu forget`, empty nodes or a backup."""
import shutil

import pytest

from cluster import wait_digests
from support.cli import output_at, run_quipu
from support.voters import (EAST, check_budget, check_refusing, check_serving, forget, fund, new_nodes, start_region,
                            start_regions, start_together, wait_state, wait_voters)

OVERRIDE = "overrides the vote"


def destroy(nodes):
    for node in nodes:
        node.kill()
    for node in nodes:
        shutil.rmtree(node.data)


def test_a_lost_majority_is_recovered_by_forgetting_each_lost_voter(cluster):
    survivor, *lost = nodes = start_region(cluster, 3)
    fund(survivor)
    destroy(lost)
    wait_state([survivor], lost, "down")
    check_refusing([survivor], "no majority")
    assert [survivor.members()[node.id].get("forget_overrides_vote") for node in lost] == [True, True]
    forget(survivor, lost[0], "--override-vote")
    check_refusing([survivor], "no majority")
    forget(survivor, lost[1], "--override-vote")
    check_serving(wait_voters([survivor]))
    assert len(survivor.log_lines(OVERRIDE)) == 2
    start_together(lost)
    check_budget(wait_voters(nodes))


def test_empty_nodes_do_not_replace_a_lost_majority_before_it_is_forgotten(cluster):
    survivor, *lost = start_region(cluster, 3)
    fund(survivor)
    destroy(lost)
    nodes = [survivor, *start_together(new_nodes(cluster, 2, peers=[survivor]))]
    check_refusing(nodes)
    for node in lost:
        forget(nodes[-1], node, "--override-vote")
    check_budget(wait_voters(nodes))


@pytest.mark.parametrize("removal", ["manual", "automatic"])
def test_a_lost_region_is_rebuilt_after_the_other_has_forgotten_it(cluster, removal):
    """Automatic removal does not override a vote, so the operator has to forget the voters all the same."""
    flags = ("--forget-after-ms", "1s") if removal == "automatic" else ()
    east, west = start_regions(cluster, 2, 3, *flags)
    fund(east[0])
    wait_digests(east + west)
    destroy(east)
    wait_state(west, east, "left" if removal == "automatic" else "down")
    rebuilt = start_together(new_nodes(cluster, 3, *flags, *EAST, peers=west))
    check_refusing(rebuilt)
    for node in east:
        forget(west[0], node, "--override-vote")
    check_budget(wait_voters(rebuilt))
    check_serving(west)
    assert len(west[0].log_lines(OVERRIDE)) == len(east)


def test_a_lost_region_is_rebuilt_at_its_old_addresses_without_forget(cluster):
    east, west = start_regions(cluster, 3, 1)
    fund(east[0])
    wait_digests(east + west)
    destroy(east)
    check_refusing(start_together(east[:2]))
    east[2].start()
    check_budget(wait_voters(east))


def test_a_region_of_two_survives_the_loss_of_each_disk_in_turn(cluster):
    nodes = start_region(cluster, 2)
    fund(nodes[0])
    for lost, survivor in nodes, reversed(nodes):
        destroy([lost])
        check_refusing([survivor], "no majority")
        lost.start()
        check_serving(nodes)
    check_budget(wait_voters(nodes))


@pytest.mark.parametrize("restored_count", [1, 3])
@pytest.mark.parametrize("addresses", ["same", "new"])
def test_a_cluster_is_restored_from_a_backup(cluster, addresses, restored_count):
    """The procedure in RECOVERY.md. Nodes that do not get the backup start empty."""
    old, backup = start_region(cluster, 3), cluster.folder / "backup.tar"
    fund(old[0])
    output_at(old[0], "backup", backup)
    destroy(old)
    nodes = old if addresses == "same" else new_nodes(cluster, 3)
    for node in nodes[:restored_count]:
        assert run_quipu("restore", backup, node.data).returncode == 0
    nodes[0].start()
    start_together(nodes[1:])
    if addresses == "new":
        check_refusing(nodes, "other nodes may have later votes: start or forget each member that is down")
        for node in old[1:]:  # the restored directory has taken the place of the first
            forget(nodes[0], node)
    check_budget(wait_voters(nodes))
