# SPDX-License-Identifier: Apache-2.0
"""The voters of `strict` change only by a vote: no timer or partition creates a second majority, and nodes join, leave
and move without errors for the other nodes' clients. /readyz/strict tells where a command would be admitted.

test_voter_recovery.py covers lost voters, and test_voter_identity.py changes of name and region."""
import pytest

from cluster import Cluster, wait_mesh
from support.cli import output_at
from support.counting import Counting
from support.hosts import new_host, partitioned, start_hosts  # noqa: F401 (fixture)
from support.voters import (EAST, FLAGS, available, check_budget, check_refusing, check_serving, forget, fund,
                            leave, new_nodes, probe, reserve, start_region, start_regions, start_regions_on_hosts,
                            start_together, strict_status, top_up, wait_probes, wait_state, wait_voters)
from test_partition import network  # noqa: F401 (fixture)
from waiting import always, eventually

REMOVE_SOON = ("--forget-after-ms", "1s")
REMOVE_LATE = ("--forget-after-ms", "10m")  # as the manual suggests


# --- Partitions and other regions

def test_automatic_removal_does_not_let_both_sides_of_a_region_grant_the_credit(start_hosts):  # noqa: F811
    """The single eastern node is in the cluster's majority, which removes the other two."""
    east, west = start_regions_on_hosts(start_hosts, 3, 3, *REMOVE_SOON)
    single, *pair = east
    top_up(single, 100)
    with partitioned(pair, [*west, single]):
        wait_state([single], pair, "left")
        check_serving([*pair, *west])
        assert [reserve(pair[0], "job-1", 100), reserve(single, "job-2", 100)] == [200, 503]
        check_refusing([single], "no majority")
    wait_mesh(east + west, 20)
    check_serving(wait_voters(east))
    assert [available(node) for node in east] == [0, 0, 0]


def test_a_region_that_the_other_has_removed_returns_each_value_once(start_hosts):  # noqa: F811
    """At each heal, the smaller region's nodes hear that their live peers were removed."""
    small, large = start_regions_on_hosts(start_hosts, 3, 4, *REMOVE_SOON)
    with Counting(small) as counting:
        for _ in range(4):
            with partitioned(small, large):
                wait_state(large, small, "left")
                wait_probes(small + large)
            wait_mesh(small + large, 20)
            counting.progress()
    check_serving(wait_voters(small))


def test_a_new_node_does_not_found_a_region_that_is_cut_off(cluster, network, start_hosts):  # noqa: F811
    """The new node reaches only the west, which has removed the eastern voter. So it is the only eastern member."""
    [old], west = start_regions_on_hosts(start_hosts, 1, 2, *REMOVE_SOON)
    top_up(old, 100)
    new = new_host(cluster, network, 4, *FLAGS, *REMOVE_SOON, *EAST, "--peers", west[0].id)
    with partitioned([old], [*west, new]):
        wait_state(west, [old], "left")
        new.start().wait_ready()
        assert reserve(old, "job-1", 100) == 200
        always(lambda: reserve(new, "job-2", 100) == 503 and probe(new).status == 503, 2, "the new node refuses")
        check_serving([old])
    check_serving(wait_voters([old, new]))
    assert [available(old), available(new)] == [0, 0]


def test_nodes_join_a_region_while_a_node_of_another_is_down(cluster):
    east, west = start_regions(cluster, 3, 3)
    west[0].kill()
    with Counting(east):
        added = start_together([cluster.new(*FLAGS, *EAST, peers=east) for _ in range(2)])
        check_serving(added)
        wait_voters(east + added)
    check_serving(east + added + west[1:])


def test_the_probe_follows_the_region_and_not_the_cluster(cluster):
    east, west = start_regions(cluster, 3, 3)
    for node in west:
        node.kill()
    eventually(lambda: all(node.http.get("/readyz/synced").status == 503 for node in east), 15)
    check_serving(east)
    start_together(west)
    for node in east[1:]:
        node.kill()
    eventually(lambda: east[0].http.get("/readyz/synced").status == 200, 15)
    check_refusing(east[:1], "no majority")
    check_serving(west)


# --- Joining and replacing

@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_rolling_replacement_causes_no_error(cluster, end):
    nodes = start_region(cluster, 3, *REMOVE_LATE)
    fund(nodes[0])
    for _ in range(3):
        old, *staying = nodes
        with Counting(staying):
            new, = wait_probes([cluster.new(*FLAGS, *REMOVE_LATE, peers=nodes).start()])
        nodes = [*staying, new]
        with Counting(nodes):
            getattr(old, end)()
            wait_state(nodes, [old], "down")
        check_serving(nodes)
    check_budget(wait_voters(nodes))


def test_a_rolling_replacement_of_a_single_node_causes_no_error(cluster):
    node, = wait_probes(start_together(new_nodes(cluster, 1, *REMOVE_LATE)))
    fund(node)
    for _ in range(3):
        with Counting([node]):
            new, = wait_probes([cluster.new(*FLAGS, *REMOVE_LATE, peers=[node]).start()])
        with Counting([new]):
            node.stop()
        node = new
    check_budget(wait_voters([node]))


def test_a_single_node_grows_to_three_one_node_at_a_time(cluster):
    first, second, third = nodes = new_nodes(cluster, 3)
    wait_probes([first.start("--peers", "")])
    fund(first)
    with Counting([first]):
        check_serving([second.start()])
    with Counting([first, second]):
        check_serving([third.start()])
    with Counting(wait_voters(nodes)[1:]):
        first.stop()
        check_serving([first.start()])  # with the full --peers
    check_budget(wait_voters(nodes))


def test_a_single_voter_refuses_until_its_new_peers_have_started(cluster):
    """They may have run alone too."""
    first, *added = nodes = new_nodes(cluster, 3)
    fund(wait_probes([first.start("--peers", "")])[0])
    first.stop()
    first.start()
    for node in added:
        check_refusing([first], "other nodes may have later votes")
        node.start().wait_ready()
    check_budget(wait_voters(nodes))


def test_nodes_that_have_used_strict_alone_are_joined(cluster):
    nodes = wait_probes(start_together([cluster.new(*FLAGS) for _ in range(3)]))
    for node in nodes:
        assert node.redis().incr("counter") == 1
    for node in nodes[1:]:
        output_at(nodes[0], "join", node.id)
    wait_mesh(nodes)
    check_serving(wait_voters(nodes))
    assert [node.redis().incr("counter") for node in nodes] == [4, 5, 6]  # a merge adds up counters
    with Counting(nodes[1:]):
        nodes[0].kill()


# --- Leaving

def test_a_node_leaves_a_region_of_four_while_another_is_down(cluster):
    *staying, leaving, down = start_region(cluster, 4)
    with Counting(staying):
        down.kill()
        wait_state([leaving], [down], "down")
        leave(leaving)
    check_serving(staying)
    check_serving(wait_voters([*staying, down.start()]))


def test_leave_is_refused_while_it_would_end_the_majority(cluster):
    staying, leaving, down = start_region(cluster, 3)
    with Counting([staying, leaving]):
        down.kill()
        wait_state([staying, leaving], [down], "down")
        error = output_at(leaving, "leave", status=1)
        assert "would have no majority" in error and "forget" in error
    with Counting([staying]):
        forget(staying, down)
        leave(leaving)
    check_serving(wait_voters([staying]))
    assert not staying.log_lines("overrides the vote")


@pytest.mark.parametrize("later", ["return", "forget"])
def test_leave_needs_no_majority_where_strict_was_never_used(cluster, later):
    """The cluster can still begin to use `strict` afterwards."""
    staying, leaving, down = wait_voters(cluster.start(3, *Cluster.QUICK))
    leaving.increment(5)
    down.kill()
    wait_state([staying, leaving], [down], "down")
    assert not strict_status(leaving)["used"]
    leave(leaving)
    assert staying.count() == 5
    if later == "return":
        nodes = [staying, down.start()]
    else:
        forget(staying, down)
        nodes = [staying]
    fund(wait_probes(nodes)[0])
    assert [available(node) for node in nodes] == [70] * len(nodes)


# --- Moving

@pytest.mark.parametrize("count", [1, 2, 3])
def test_a_node_changes_its_address(cluster, count):
    """As the manual says: restart it on its data directory with the new ID, and forget the old one."""
    old, *others = wait_probes(start_together(new_nodes(cluster, count)))
    fund(old)
    old.stop()
    moved = cluster.new(*FLAGS, peers=others, data=old.data).start()
    for node in others[:1]:
        forget(node, old, *["--override-vote"] * (count == 2))
    check_budget(wait_voters([moved, *others]))


def test_a_cluster_gives_its_only_region_a_name(cluster):
    nodes = start_region(cluster, 3)
    fund(nodes[0])
    for node in nodes:
        node.stop()
    for node in nodes:
        node.start(*EAST)
    check_budget(wait_voters(nodes))
