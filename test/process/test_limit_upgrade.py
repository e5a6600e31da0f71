# SPDX-License-Identifier: Apache-2.0
"""Rate limits count the legacy buckets that release 0.7.0 has stored."""
import re

import pytest

from cluster import QUIPU, Cluster, wait_mesh
from releases import release
from support.cli import output_at, run_quipu
from support.levels import wait_exact
from support.limit_clients import YEAR, OverResp, admitted, counted
from support.recordings import START_S, Clock
from support.voters import list_each_other, start_together
from waiting import eventually

# A busy machine must not look like a failure, after which `exact` promises less.
FLAGS = *Cluster.QUICK, "--barrier-timeout-ms", 5000, "--peer-timeout-ms", 3000
HOUR_S = 3600


@pytest.fixture
def old():
    return release("0.7.0")


def start_on(program, nodes):
    for node in nodes:
        node.program = program
    wait_mesh(start_together(nodes))
    return wait_exact(nodes)


def start_three_on(cluster, program):
    return start_on(program, list_each_other([cluster.new(*FLAGS) for _ in range(3)]))


def has_legacy_bucket(node, name):
    return any(re.fullmatch(rf"{YEAR}:\d+", field) for field in node.redis(decode_responses=True).hkeys(name))


@pytest.mark.parametrize("end", ["stop", "kill"])
def test_counts_survive_an_upgrade_of_all_nodes_at_once(cluster, old, end):
    nodes = start_three_on(cluster, old)
    assert admitted(OverResp(node)(name, 10) for name, times in [("part", 2), ("full", 4)]
                    for node in nodes * times) == 16
    for node in nodes:
        getattr(node, end)()
    start_on(QUIPU, nodes)
    for node in nodes:
        eventually(lambda: [counted(node, name) for name in ("part", "full")] == [6, 10], 20)
    assert [admitted(OverResp(node)(name, 10) for node in nodes * 4) for name in ("part", "full", "new")] == [4, 0, 10]
    assert has_legacy_bucket(nodes[0], "part") and not has_legacy_bucket(nodes[0], "new")


@pytest.mark.parametrize("source", ["directory", "backup"])
def test_stored_counts_last_until_they_lapse(cluster, old, source):
    """The clock starts at a full hour. A count of release 0.7.0 lapses evenly during the hour after its own."""
    def set_clock(hours):
        return Clock(cluster.folder, START_S + hours * HOUR_S)

    backup, environment = cluster.folder / "backup.tar", set_clock(0).environment
    node = cluster.new(environment=environment)
    node.program = old
    client = OverResp(node.start())
    assert client("full", 10, "1h", cost=10).allowed and client("part", 10, "1h", cost=6).allowed
    output_at(node, "backup", backup)
    node.kill()
    if source == "backup":
        node = cluster.new(environment=environment)
        assert run_quipu("restore", backup, node.data).returncode == 0
    node.program = QUIPU
    set_clock(0.25)
    node.start().wait_ready()
    client = OverResp(node)
    refusal = client("full", 10, "1h")
    assert not refusal.allowed and 0 < refusal.reset_ms <= HOUR_S * 1000
    assert admitted(client.batch(10, "part", 10, "1h")) == 4
    assert "10 of an unknown limit an hour" in output_at(node, "explain", "full")
    assert "10 of 10 an hour, free again in" in output_at(node, "explain", "part")
    for hours, remaining in (0.9, [0, 0]), (1.5, [5, 7]), (2, [10, 10]):
        node.stop()
        set_clock(hours)
        client = OverResp(node.start())
        assert [client(name, 10, "1h", cost=0).remaining for name in ("full", "part")] == remaining
    assert [admitted(client.batch(12, name, 10, "1h")) for name in ("full", "part")] == [10, 10]
