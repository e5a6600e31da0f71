# SPDX-License-Identifier: Apache-2.0
"""What operators see of the voters of `strict`: /readyz/strict, the metrics, and status, forget and leave."""
import json
import re

import pytest

from cluster import Cluster, free_port
from power import PoweredNode
from sharding import start_shards
from support.cli import output_at, run_at
from support.full_disk import fill_until_refused
from support.levels import TOLERANT, wait_strict
from support.voters import fund, list_each_other, probe, reserve, start_together, wait_probes
from test_cli import on_terminal
from waiting import eventually

FLAGS = (*Cluster.QUICK, *TOLERANT)
GAUGES = ("ready", "used", "voters_chosen", "voters", "voters_reachable", "failures_tolerated")


def start(cluster, count):
    return start_together(list_each_other([cluster.new(*FLAGS) for _ in range(count)]))


def strict(node):
    return node.http.get("/v1/cluster").json["strict"]


def wait_voters(nodes, is_used=False):
    for node in nodes:
        eventually(lambda: [strict(node)[field] for field in ("available", "voters_chosen", "reachable")] ==
                   [True, True, len(nodes)], 15, f"{node.id} reaches all voters")
    if is_used:
        wait_strict(nodes)
        eventually(lambda: all(strict(node)["used"] for node in nodes))
    return nodes


def kill(victims, observer):
    for victim in victims:
        victim.kill()
    eventually(lambda: all(observer.members()[victim.id]["state"] == "down" for victim in victims))


def shown(node):
    return on_terminal("status", node=node, environment={"NO_COLOR": "1"})


def gauges(node):
    return [node.metric(f"quipu_strict_{name}") for name in GAUGES]


def test_status_and_metrics_follow_the_voters_until_they_are_forgotten(cluster):
    a, b, c = wait_voters(start(cluster, 3), is_used=True)
    assert "strict: 3 voters, 3 reachable, 1 more may fail" in shown(a)
    assert len(re.findall(r"^localhost:\d+ +\w+ +yes ", shown(a), re.M)) == 3
    assert gauges(a) == [1, 1, 1, 3, 3, 1]
    piped = output_at(a, "status", "--check").splitlines()
    assert [len(line.split("\t")) for line in piped] == [1, 9, 9, 9]

    kill([c], a)
    eventually(lambda: "strict: 3 voters, 2 reachable, no more may fail" in shown(a))
    assert run_at(a, "status").stderr == ""

    kill([b], a)
    eventually(lambda: gauges(a) == [0, 1, 1, 3, 1, 0])
    assert a.http.get("/readyz/strict").status == 503
    assert "strict: 3 voters, 1 reachable, unavailable" in shown(a)
    warnings = output_at(a, "status", "--check", "--json", status=1)
    assert "strict commands and budgets are refused: no majority" in warnings
    for lost in b, c:
        assert f"voter {lost.id} does not answer (down)" in warnings

    assert "override" not in output_at(a, "forget", a.id, status=1)
    for lost in b, c:
        assert "--override-vote" in output_at(a, "forget", lost.id, "--json", status=1)
        assert json.loads(output_at(a, "forget", lost.id, "--override-vote", "--json"))["state"] == "left"
    eventually(lambda: "strict: 1 voter, 1 reachable, no more may fail" in shown(a))
    eventually(lambda: run_at(a, "status", "--check").returncode == 0)


def test_a_voter_that_has_left_is_named(cluster):
    """The timer removes a member for which this node has no vote, here because the other region makes a majority."""
    flags = (*FLAGS, "--forget-after-ms", 2000)
    a, b = wait_voters(cluster.start(2, *flags, "--region", "eu"), is_used=True)
    far = cluster.new(*flags, "--region", "us", peers=[a]).start()
    far.wait_ready()
    b.kill()
    eventually(lambda: a.members()[b.id]["state"] == "left", 20)
    assert f"voter {b.id} has left but still counts" in output_at(a, "status", "--check", status=1)
    assert f"{a.id} refuses strict commands and budgets: no majority" in output_at(far, "status", "--check", status=1)
    assert "would override the vote" in output_at(a, "forget", b.id, status=1)
    output_at(a, "forget", b.id, "--override-vote")
    wait_strict([a])


def test_a_single_node_is_ready_and_has_no_warning(cluster):
    node = cluster.new().start()
    eventually(lambda: node.http.get("/readyz/strict").status == 200)
    assert "strict: available; this node will be the only voter" in shown(node) and "VOTER" not in shown(node)
    run = run_at(node, "status", "--check")
    assert (run.returncode, run.stderr, strict(node)["used"]) == (0, "", False)


def test_the_probe_and_the_check_fail_while_a_full_disk_refuses_budget_steps(cluster):
    machine = PoweredNode(cluster, *FLAGS)
    node, = wait_probes([machine.node.start()])
    fund(node)
    machine.fault("full", on=True)
    fill_until_refused(node, 120)
    assert (reserve(node, "job", 1), probe(node).status) == (503, 503)
    assert "strict commands and budgets are refused" in output_at(node, "status", "--check", status=1)
    machine.fault("full", on=False)
    wait_probes([node])
    assert reserve(node, "job", 1) == 200


def test_a_new_cluster_waits_for_its_configured_peers(cluster):
    node = cluster.new(*FLAGS, "--peers", f"localhost:{free_port()}").start()
    eventually(lambda: "strict: voters not chosen yet" in shown(node) and "--peers" in shown(node))
    assert max(map(len, shown(node).partition("strict:")[2].splitlines())) <= 80


def test_check_passes_where_strict_is_unavailable_but_not_used(cluster):
    nodes = cluster.start(2, *FLAGS, "--reclaim", "off")
    eventually(lambda: "strict needs --reclaim on" in shown(nodes[0]))
    eventually(lambda: run_at(nodes[0], "status", "--check").returncode == 0)


@pytest.mark.parametrize("is_used, lost_count", [(True, 1), (False, 2)])
def test_forget_is_silent_with_a_majority_or_without_use(cluster, is_used, lost_count):
    first, *others = wait_voters(start(cluster, 3), is_used)
    kill(others[:lost_count], first)
    assert run_at(first, "status").stderr == ""
    run = run_at(first, "forget", others[0].id)
    assert (run.returncode, run.stderr) == (0, "")


def test_forget_is_refused_for_a_voter_of_another_region_that_is_named_by_its_host(cluster):
    near = cluster.new(*FLAGS, "--region", "eu").start()
    far = cluster.new(*FLAGS, "--region", "us", peers=[near])
    far.id = far.flags[1] = f"127.0.0.1:{far.port}"
    far.start()
    eventually(lambda: near.members()[far.id].get("voter") and near.members()[near.id].get("voter"), 15)
    eventually(lambda: "strict in region eu: 1 voter, 1 reachable" in shown(near))
    fund(wait_probes([far])[0])
    eventually(lambda: near.http.get("/v1/budgets/acme?consistency=local").status == 200)
    kill([far], near)
    assert "would override the vote" in output_at(near, "forget", "127.0.0.1", status=1)


def test_leave_is_refused_if_it_would_end_a_majority_that_is_used(cluster):
    a, _, c = wait_voters(start(cluster, 3), is_used=True)
    kill([c], a)
    message, = output_at(a, "leave", status=1).splitlines()
    assert "the remaining voters would have no majority" in message
    wait_strict([a])


@pytest.mark.parametrize("count, lost_count, warns", [(3, 1, True), (2, 0, False), (5, 2, False)])
def test_leave_warns_if_it_ends_a_majority_that_is_not_used(cluster, count, lost_count, warns):
    leaver, stays, *others = wait_voters(cluster.start(count, *FLAGS))
    kill(others[:lost_count], leaver)
    run = run_at(leaver, "leave")
    assert (run.returncode, leaver.wait_end()) == (0, 0), run.stderr
    assert ("the remaining voters will have no majority" in run.stderr) == warns
    eventually(lambda: strict(stays)["available"] != warns)


def test_each_shard_has_its_own_voters(cluster):
    healthy, broken = (wait_voters(shard.nodes) for shard in start_shards(cluster, 2, 2, *FLAGS))
    assert shown(healthy[0]).count("strict: 2 voters, 2 reachable, no more may fail") == 2
    eventually(lambda: broken[0].http.get("/v1/counters?consistency=strict").status == 200)
    kill(broken[1:], broken[0])
    assert f"voter {broken[1].id} does not answer" in output_at(healthy[0], "status", "--check", status=1)
    assert output_at(healthy[0], "forget", broken[1].id, status=1).count("would override the vote") == 1
    output_at(healthy[0], "forget", broken[1].id, "--override-vote")
