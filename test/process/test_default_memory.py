# SPDX-License-Identifier: Apache-2.0
"""The memory limits of a node that has no memory settings."""
import contextlib
import os

import pytest

from cluster import wait_mesh
from raw_resp import Raw
from releases import release
from support.cli import output_at, run_quipu
from support.container import in_container, memory_limits
from waiting import eventually

MIB = 1 << 20
TINY = 16 * MIB  # a container whose keys get the minimum, an eighth


def write(node, mebibytes):
    """Returns whether all the new keys were accepted."""
    with contextlib.closing(Raw(node.host, node.port)) as client:
        replies = client.ask_all(["SET", os.urandom(8).hex(), "x" * 32768] for _ in range(32 * mebibytes))
    assert all(reply.startswith((b"+OK", b"-OOM")) for reply in replies)
    return not any(reply.startswith(b"-OOM") for reply in replies)


def test_a_node_has_a_limit_unless_it_is_set_to_0(cluster):
    node = cluster.new().start()
    assert 0 < node.redis().info()["maxmemory"] < os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2
    node.stop()
    assert node.start("--max-memory", 0).redis().info()["maxmemory"] == 0


@pytest.mark.parametrize("container, flags, limits", [
    (256, [], [47, 64, 32]),
    (2048, [], [735, 256, 256]),
    (2048, ["--id-memory", "512MiB"], [607, 256, 512]),
    (2048, ["--max-client-memory", "64GiB"], [256, 65536, 256]),
])
def test_the_limits_divide_the_containers_memory(cluster, container, flags, limits):
    node = cluster.new(*flags, prefix=in_container(cluster.folder, container * MIB)).start()
    assert memory_limits(node) == [limit * MIB for limit in limits]


def test_members_on_different_machines_report_no_differing_settings(cluster):
    small = cluster.new(prefix=in_container(cluster.folder, 256 * MIB)).start()
    large = cluster.new(peers=[small], prefix=in_container(cluster.folder, 1024 * MIB)).start()
    wait_mesh([small, large])
    other = cluster.new("--id-memory", "8MiB", peers=[small]).start()
    eventually(lambda: small.members().get(other.id, {}).get("differing_settings") == ["id-memory"], 10)
    assert not small.members()[large.id].get("differing_settings")


def test_a_full_node_keeps_its_limit_after_a_restart_or_restore(cluster):
    prefix = in_container(cluster.folder, TINY)
    node, restored = cluster.new(prefix=prefix).start(), cluster.new(prefix=prefix)
    assert not write(node, 3)
    node.redis().config_set("maxmemory", 0)
    assert write(node, 1)  # as if existing keys had grown
    output_at(node, "backup", cluster.folder / "backup.tar")
    node.kill()
    assert run_quipu("restore", cluster.folder / "backup.tar", restored.data).returncode == 0
    for each in node.start(), restored.start():
        assert each.redis().info()["maxmemory"] == TINY // 8 and not write(each, 1)


def test_data_of_0_9_0_above_the_default_has_no_limit_until_it_fits(cluster):
    node = cluster.new(prefix=in_container(cluster.folder, TINY))
    current, node.program = node.program, release("0.9.0")
    assert write(node.start(), 3)
    node.program = current
    for start in 1, 2:
        node.stop()
        assert write(node.start(), 1) and node.redis().info()["maxmemory"] == 0
        assert [line.level for line in node.log_lines("runs without a limit")] == ["warn"] * start
    for container in 4 * TINY, TINY:
        node.stop()
        node.prefix = in_container(cluster.folder, container)
        assert node.start().redis().info()["maxmemory"] == container // 8
