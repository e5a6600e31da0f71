# SPDX-License-Identifier: Apache-2.0
"""A node refuses a `forget` that would let a minority vote, unless the operator overrides the vote."""
import shutil

import pytest

from support.cli import output_at, run_at, run_quipu
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from support.levels import ask
from support.voters import (FLAGS, OVERRIDE, available, check_budget, check_refusing, check_serving, forget, fund,
                            new_nodes, reserve, start_region, start_regions, start_together, top_up, wait_probes,
                            wait_state, wait_voters)
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually


def check_refused(node, member):
    def is_refused():
        assert "can grant the same credit" in (error := output_at(node, "forget", member.id, status=1)), error
        return OVERRIDE in error
    before = node.members().get(member.id, {}).get("state") == "left"
    eventually(is_refused, 10)
    assert (node.members().get(member.id, {}).get("state") == "left") == before


def kill(nodes, observers):
    for node in nodes:
        node.kill()
    wait_state(observers, nodes, "down")


def test_a_credit_of_100_pays_for_100_after_forget_on_a_minority(start_hosts):  # noqa: F811
    minority, *majority = nodes = wait_voters(start_hosts(3, *FLAGS))
    top_up(minority, 100)
    with isolated(minority, nodes):
        wait_state([minority], majority, "down")
        for member in majority:
            check_refused(minority, member)
        assert reserve(wait_probes(majority)[0], "majority", 100) == 200
        assert reserve(minority, "minority", 100) == 503
    assert [available(node) for node in wait_voters(nodes)] == [0] * 3


def test_a_minority_that_has_missed_the_first_use_keeps_the_voters(start_hosts):  # noqa: F811
    minority, *majority = nodes = wait_voters(start_hosts(3, *FLAGS))
    with isolated(minority, nodes):
        wait_state([minority], majority, "down")
        top_up(wait_probes(majority)[0], 100)
        for member in majority:
            forget(minority, member)
        assert len(minority.log_lines("keeps the forgotten member as a voter")) == 2
        repeated = run_at(minority, "forget", majority[0].id)
        assert repeated.returncode == 0
        assert all(f"{member.id} is still a voter" in repeated.stderr for member in majority), repeated.stderr
        check_refusing([minority], "no majority")
        assert f"quipu forget {majority[0].id} {OVERRIDE}" in run_at(minority, "status").stderr
        for member in majority:
            check_refused(minority, member)
            member.kill()
            forget(minority, member, OVERRIDE)
        check_serving([minority])


def test_a_region_that_never_used_strict_needs_no_flag(cluster):
    survivor, *lost = start_region(cluster, 3)
    kill(lost, [survivor])
    for member in lost:
        forget(survivor, member)
    assert run_at(survivor, "forget", lost[0].id).stderr == ""
    fund(wait_voters([survivor])[0])
    check_budget([survivor])


def test_both_protocols_refuse_and_override(cluster):
    survivor, first, second = start_region(cluster, 3)
    fund(survivor)
    kill([first, second], [survivor])
    path = f"/v1/cluster/members/{first.id}"
    for query, status in ("", 409), ("?override_vote=false", 409), ("?override_vote=", 400), ("?override=true", 400):
        assert survivor.http("DELETE", path + query).status == status
    assert b"OVERRIDE-VOTE" in ask(survivor, "QUIPU.FORGET", second.id)
    for words in ["FORCE"], ["OVERRIDE-VOTE"] * 2:
        assert ask(survivor, "QUIPU.FORGET", second.id, *words) == b"-ERR syntax error\r\n"
    wait_state([survivor], [first, second], "down")
    assert survivor.http("DELETE", path + "?override_vote=true").status == 204
    assert survivor.http("DELETE", path).status == 204  # a repetition changes nothing
    check_refused(survivor, second)
    assert ask(survivor, "QUIPU.FORGET", second.id, "override-vote") == b"+OK\r\n"
    check_budget(wait_voters([survivor]))


def test_voters_that_are_forgotten_one_at_a_time_need_the_flag_for_the_last(cluster):
    a, b, c = start_region(cluster, 3)
    fund(a)
    kill([c], [a, b])
    forget(a, c)
    wait_voters([a, b])
    kill([b], [a])
    check_refused(a, b)


def test_an_empty_node_does_not_forget_the_peers_that_it_waits_for(cluster):
    first, *others = nodes = start_region(cluster, 3)
    fund(first)
    for node in nodes:
        node.kill()
    shutil.rmtree(first.data)
    first.start(wait=False).wait_live()
    for member in others:
        check_refused(first, member)
    start_together(others)
    check_budget(wait_voters(nodes))


@pytest.mark.parametrize("is_used", [True, False])
def test_the_voters_of_another_region_need_the_flag_if_that_has_used_strict(cluster, is_used):
    (east,), (west,) = start_regions(cluster, 1, 1)
    if is_used:
        fund(east)
        eventually(lambda: west.http.get("/v1/budgets/acme?consistency=local").status == 200)
    kill([east], [west])
    if is_used:
        check_refused(west, east)
    else:
        forget(west, east)


def test_a_restored_cluster_needs_no_flag_on_any_node_until_it_has_voters(cluster):
    old, backup = start_region(cluster, 3), cluster.folder / "backup.tar"
    fund(old[0])
    output_at(old[0], "backup", backup)
    for node in old:
        node.kill()
    restored, *empty = nodes = new_nodes(cluster, 3)
    assert run_quipu("restore", backup, restored.data).returncode == 0
    restored.start()
    start_together(empty)
    check_refusing(nodes, "other nodes may have later votes")
    for node, member in zip(empty, old[1:]):
        forget(node, member)
    check_budget(wait_voters(nodes))
    for node in nodes:
        node.kill()
    restored.start()
    wait_state([restored], empty, "down")
    check_refused(restored, empty[0])
