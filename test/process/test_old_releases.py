# SPDX-License-Identifier: Apache-2.0
"""The parts of the compatibility policy in docs/VERSIONS.md that need a running program of an older release: a cluster
refuses it as a peer, and it refuses newer data. Only the full suite builds these programs."""
import subprocess

import pytest

from cluster import QUIPU, Cluster, clean_environment, wait_counts
from releases import listed_versions, release
from support.levels import STRICT, TOLERANT, wait_strict
from support.recordings import format_of, open_recording
from support.voters import check_budget, check_refusing, fund, wait_voters
from test_versions import assert_earlier_refuses, run_on, start_earlier
from waiting import always, eventually


@pytest.mark.parametrize("version", [version for version, _ in listed_versions() if format_of(version) < 6])
def test_older_releases_are_refused_but_their_directories_open(cluster, version):
    new = cluster.new(*Cluster.QUICK).start()
    old = cluster.new(*Cluster.QUICK, peers=[new])
    old.program = release(version)
    old.start().increment(7)
    eventually(lambda: new.log_lines(f"link with {old.id} refused: releases before 0.7.0 cannot join"), 10)
    assert new.redis().dbsize() == 0
    old.kill()
    old.program = QUIPU
    old.start()
    wait_counts([old, new], 7)
    if format_of(version) < 4:  # a node that has not used `strict` is in format 4
        assert_earlier_refuses(old, release(version))


def test_a_refused_member_stays_down_and_learns_the_reason(cluster):
    new = cluster.new(*Cluster.QUICK).start()
    old = cluster.new(*Cluster.QUICK, peers=[new])
    old.program = release("0.6.0")
    old.start()

    def is_down():
        return new.members().get(old.id, {}).get("state") == "down"

    eventually(is_down, 10)
    always(is_down, 3)
    assert len(new.log_lines(f"{old.id} is up")) == 1
    eventually(lambda: old.log_lines("refused: releases before 0.7.0 cannot join"), 10)
    assert subprocess.run([QUIPU, "status", "--check", "--node", new.id], capture_output=True).returncode == 1


@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_strict_region_without_voters_continues_on_its_directories(cluster, end, count):
    nodes = wait_strict(start_earlier(cluster, release("0.6.0"), count, *STRICT, *TOLERANT))
    fund(nodes[0])
    for node in nodes:
        getattr(node, end)()
    run_on([QUIPU] * count, nodes)
    check_budget(nodes)
    wait_voters(nodes)


def test_a_node_that_is_upgraded_too_far_refuses_strict_until_the_others_follow(cluster):
    first, *others = nodes = wait_strict(start_earlier(cluster, release("0.6.0"), 3, *STRICT, *TOLERANT))
    first.stop()
    first.program = QUIPU
    first.start()
    eventually(lambda: first.log_lines("refused: releases before 0.7.0 cannot join"), 10)
    check_refusing([first])
    fund(wait_strict(others)[0])
    for node in others:
        node.stop()
    for node in others:
        node.program = QUIPU
        node.start()
    check_budget(wait_voters(nodes))


def test_format_3_refuses_a_backup_of_an_upgraded_node(cluster, tmp_path):
    node, restored, backup = cluster.new(), cluster.new(), tmp_path / "backup.tar"
    node.program = restored.program = release("0.3.0")
    node.start().increment()
    assert node.redis().save()
    node.stop()
    node.program = QUIPU
    node.start().increment()
    assert node.log_lines("moved to format version 4")
    subprocess.run([QUIPU, "backup", backup, "--node", node.id], check=True, env=clean_environment())
    subprocess.run([QUIPU, "restore", backup, restored.data], check=True)
    restored.start(wait=False)
    assert restored.wait_end(10) == 1 and "newer" in restored.log_lines()[-1].text


def test_format_4_refuses_a_directory_that_has_used_strict(cluster):
    nodes = wait_strict(cluster.start(3, *Cluster.QUICK, *STRICT, *TOLERANT))
    assert [node.redis().incr("counter") for node in nodes] == [1, 2, 3]
    assert_earlier_refuses(nodes[0], release("0.5.0"))


def test_format_4_refuses_the_recorded_directory_of_format_5(cluster):
    program = release("0.5.0")
    with open_recording(cluster, "format-5", "strict_region", "now") as recording:
        node = recording.nodes[0]
        node.program = program
        assert node.start(wait=False).wait_end(10) == 1 and "newer" in node.log_lines()[-1].text
