# SPDX-License-Identifier: Apache-2.0
"""Meters' answers after a member is gone: unverified if it may have taken events with it, and otherwise complete."""
import shutil
import time
from datetime import datetime

import pytest

from cluster import Cluster, wait_digests, wait_mesh
from releases import release
from support.cli import output_at, run_at
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from support.meters import DAY, TODAY, usage
from support.voters import forget, leave, list_each_other, start_together
from test_cli import quipu
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually

EVENTS, DAY_BEFORE = 100, TODAY - 2 * DAY
COMPLETE, UNVERIFIED = (EVENTS, None), (0, "events_unverified")


def record_events(node, name="tokens"):
    """Their time is long before the member's last contact."""
    pipeline = node.redis().pipeline(transaction=False)
    for _ in range(EVENTS):
        pipeline.execute_command("QUIPU.RECORD", name, 1, "AT", DAY_BEFORE)
    assert pipeline.execute() == [1] * EVENTS


def answer(node):
    reply = usage(node, "tokens", DAY_BEFORE, DAY_BEFORE + DAY, step="none")
    assert reply["complete"] == ("reason" not in reply)
    return reply["total"], reply.get("reason")


def wait_answers(nodes, expected):
    """No earlier answer may be complete and wrong."""
    def agree():
        answers = [answer(node) for node in nodes]
        assert all(reason or (total, reason) == expected for total, reason in answers), answers
        return answers == [expected] * len(nodes)
    eventually(agree, 30, f"the answer is {expected}")


def unverified(node):
    return node.http.get("/v1/cluster").json.get("unverified_usage")


def is_silent(node):
    return "accept-usage" not in run_at(node, "status").stderr and node.metric("quipu_usage_unverified") == 0


def wait_down(nodes, member):
    eventually(lambda: all(node.members()[member.id]["state"] in ("down", "left") for node in nodes), 20)


def restart(nodes):
    for node in nodes:
        node.stop()
    for node in nodes:
        node.start()


@pytest.mark.parametrize("sequel", ["forgotten", "forgotten automatically", "empty disk"])
def test_events_of_a_lost_member_are_unverified_until_an_operator_accepts_it(start_hosts, sequel):  # noqa: F811
    flags = ("--forget-after-ms", 1000) if sequel == "forgotten automatically" else ()
    *others, lost = nodes = start_hosts(3, *Cluster.QUICK, *flags)
    record_events(lost, "other")
    wait_digests(nodes)
    began = time.time()
    with isolated(lost, nodes):
        record_events(lost)
        lost.kill()
        wait_down(others, lost)
    if sequel == "forgotten":
        eventually(lambda: others[0].log_lines(f"{lost.id}.*refused"), 20, "its port is found closed, too late")
        restart(others)
        forget(others[0], lost)
    elif sequel == "empty disk":
        shutil.rmtree(lost.data)
        others.append(lost.start())
    shown = eventually(lambda: unverified(others[0]) == unverified(others[1]) and unverified(others[0]), 20)
    first, last = (datetime.fromisoformat(shown[end]).timestamp() for end in ("from", "to"))
    assert began - 3 <= first <= began + 1 and first < last <= time.time() + 1
    assert shown["may_be_missing"] and not shown["may_count_twice"]

    wait_answers(others, UNVERIFIED)
    report = ("usage", "tokens", "--from", DAY_BEFORE, "--to", DAY_BEFORE + DAY, "--complete", "--timeout", "1s")
    assert "events may be missing" in output_at(others[1], *report, status=1)
    restart(others)
    wait_answers(others, UNVERIFIED)
    warning = output_at(others[1], "status", "--check", status=1)
    assert f"from {shown['from']} to {shown['to']} may be missing" in warning and "count twice" not in warning
    assert others[1].metric("quipu_usage_unverified") == 1

    assert output_at(others[0], "accept-usage") == f"accepted the usage from {shown['from']} to {shown['to']}\n"
    wait_answers(others, (0, None))
    restart(others)
    wait_answers(others, (0, None))
    assert all(map(is_silent, others))


def test_a_partition_that_ends_before_a_heartbeat_is_overdue_hides_no_loss(start_hosts):  # noqa: F811
    """With the default timeouts. The events arrive after all, or the answer is incomplete."""
    *others, lost = nodes = start_hosts(3)
    record_events(lost, "other")
    wait_digests(nodes)
    with isolated(lost, nodes):
        record_events(lost)
        lost.kill()
    wait_down(others, lost)
    forget(others[0], lost)
    eventually(lambda: answer(others[0])[1] in (None, "events_unverified"), 20)
    assert answer(others[0]) == COMPLETE or answer(others[0])[1] == "events_unverified"


def test_a_cluster_without_meters_is_silent_and_a_return_ends_the_doubt(start_hosts):  # noqa: F811
    *others, cut_off = nodes = start_hosts(3, *Cluster.QUICK)
    with isolated(cut_off, nodes):
        record_events(cut_off)
        forget(others[0], cut_off)
        wait_down(others, cut_off)
        assert all(map(is_silent, others))
        wait_answers(others, UNVERIFIED)
        assert not any(map(is_silent, others)), "the refused answer has shown that meters are in use"
    wait_mesh(nodes, 30)
    wait_answers(nodes, COMPLETE)
    assert all(map(is_silent, nodes))


@pytest.mark.parametrize("end", ["leave", "stop", "kill", "kill and empty disk", "rename"])
def test_no_acceptance_is_needed_after_a_stop_that_the_peers_have_seen(cluster, end):
    *others, gone = nodes = cluster.start(3, *Cluster.QUICK)
    wait_mesh(nodes)
    record_events(gone)
    wait_digests(nodes)
    {"leave": lambda: leave(gone), "stop": gone.stop, "rename": gone.stop}.get(end, gone.kill)()
    if end == "kill and empty disk":
        shutil.rmtree(gone.data)
        gone.start()
    elif end == "rename":
        renamed = cluster.new(*Cluster.QUICK, peers=others)
        shutil.move(gone.data, renamed.data)
        renamed.start()
        eventually(lambda: all(renamed.id in node.members() for node in others), 20)
        forget(others[0], gone)
    elif end != "leave":
        wait_down(others, gone)
        restart(others)
        forget(others[0], gone)
    wait_answers(others, COMPLETE)
    assert all(map(is_silent, others))


def test_a_killed_member_that_was_alone_in_its_region_needs_an_acceptance(cluster):
    """Its events wait for no peer, so its closed port proves nothing."""
    east = cluster.new(*Cluster.QUICK, "--region", "east").start()
    west = cluster.new(*Cluster.QUICK, "--region", "west", peers=[east]).start()
    wait_mesh([east, west])
    record_events(west)
    wait_digests([east, west])
    west.kill()
    forget(east, west, "--override-vote")
    wait_answers([east], (EVENTS, "events_unverified"))


def test_a_restored_cluster_needs_no_acceptance_for_the_members_of_its_backup(cluster, tmp_path):
    first, *others = nodes = cluster.start(3, *Cluster.QUICK)
    record_events(first)
    output_at(first, "backup", tmp_path / "backup.tar")
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data)
    assert quipu("restore", tmp_path / "backup.tar", first.data).returncode == 0
    first.start()
    for node in others:
        if node.id in first.members():
            forget(first, node)
    wait_answers([first], COMPLETE)
    assert is_silent(first)


def test_an_upgraded_node_reports_a_member_that_an_older_node_has_forgotten(cluster):
    upgraded, old, lost = nodes = list_each_other([cluster.new(*Cluster.QUICK) for _ in range(3)])
    old.program = lost.program = release("0.9.0")
    wait_mesh(start_together(nodes))
    lost.freeze()
    forget(old, lost)
    wait_answers([upgraded], UNVERIFIED)
    lost.thaw()
    wait_answers([upgraded], (0, None))
    assert not old.log_lines("malformed")
