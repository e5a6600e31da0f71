# SPDX-License-Identifier: Apache-2.0
"""The parts of the compatibility policy in docs/VERSIONS.md that need a running program of an older release: a cluster
refuses it as a peer, and it refuses newer data. Only the full suite builds these programs."""
import subprocess

import pytest

from cluster import QUIPU, Cluster, clean_environment, wait_counts
from releases import listed_versions, release
from support.cli import run_at
from support.levels import STRICT, TOLERANT, wait_strict
from support.recordings import format_of, open_recording
from support.voters import check_budget, check_refusing, fund, wait_voters
from test_versions import assert_earlier_refuses, run_on, start_earlier
from waiting import always, eventually

REFUSAL = "releases before 0.9.0 cannot join this cluster; upgrade the older node"
VERSIONS = list(dict(listed_versions()))


def new_old_node(cluster, version, *flags, **options):
    node = cluster.new(*Cluster.QUICK, *flags, **options)
    node.program = release(version)
    return node


@pytest.mark.parametrize("version", VERSIONS[:VERSIONS.index("0.9.0")])
def test_older_releases_are_refused_but_their_directories_open(cluster, version):
    new = cluster.new(*Cluster.QUICK).start()
    old = new_old_node(cluster, version, peers=[new])
    old.start().increment(7)
    eventually(lambda: new.log_lines(f"link with {old.id} refused: {REFUSAL}"), 10)
    assert new.redis().dbsize() == 0
    old.kill()
    old.program = QUIPU
    old.start()
    wait_counts([old, new], 7)
    if format_of(version) < 4:  # a node that has not used `strict` is in format 4
        assert_earlier_refuses(old, release(version))


@pytest.mark.parametrize("flags", [(), ("--reclaim", "off")], ids=["default", "fewest_options"])
@pytest.mark.parametrize("dialler", ["old", "new"])
@pytest.mark.parametrize("version", ["0.6.0", "0.8.0"])
def test_a_refused_member_stays_down_and_both_nodes_report_the_reason(cluster, version, dialler, flags):
    new, old = cluster.new(*Cluster.QUICK).start(), new_old_node(cluster, version, *flags).start()
    new.increment(1)
    old.increment(7)
    joining, other = (old, new) if dialler == "old" else (new, old)

    def join_is_refused():
        join = subprocess.run([joining.program, "join", other.id, "--node", joining.id], capture_output=True, text=True,
                              timeout=60, env=clean_environment({}))
        return join.returncode == 1 and f"cannot join {other.id}: {REFUSAL}" in join.stderr

    # The old node reports its first link as connected, because the refusal only follows the handshake.
    assert join_is_refused() or dialler == "old" and eventually(join_is_refused, 10)

    def is_down():
        return new.members().get(old.id, {}).get("state") == "down"

    eventually(is_down, 10)
    always(is_down, 2)
    assert len(new.log_lines(f"{old.id} is up")) == 1
    for node in new, old:
        eventually(lambda: node.log_lines(f"refused: {REFUSAL}"), 10)
    eventually(lambda: f"member {old.id} was refused: {REFUSAL}" in run_at(new, "status").stderr, 10)
    assert run_at(new, "status", "--check").returncode == 1
    assert [node.redis().get("default") for node in (new, old)] == [b"1", b"7"]
    old.stop()
    old.program = QUIPU
    wait_counts([old.start(), new], 8)
    assert REFUSAL not in run_at(new, "status").stderr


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


@pytest.mark.parametrize("version", ["0.6.0", "0.8.0"])
def test_a_node_that_is_upgraded_too_far_refuses_strict_until_the_others_follow(cluster, version):
    first, *others = nodes = wait_strict(start_earlier(cluster, release(version), 3, *STRICT, *TOLERANT))
    first.stop()
    first.program = QUIPU
    first.start()
    for node in nodes:
        eventually(lambda: node.log_lines(f"refused: {REFUSAL}"), 10)
    eventually(lambda: REFUSAL in run_at(first, "status").stderr, 10)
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
