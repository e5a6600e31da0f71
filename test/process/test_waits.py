# SPDX-License-Identifier: Apache-2.0
"""A slow cluster names the member and the cause, in the log, `quipu status` and the metrics."""
import re
import time

from power import PoweredNode
from support.cli import run_at
from support.hosts import cut_outbound, start_hosts  # noqa: F401 (fixture)
from support.levels import EXACT, PATIENT, connect, start, wait_strict
from support.slowness import increments, running, slow_script, start_with_slow_disk
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually, pass_time


def waited(node, cause, member):
    return node.metric(f'quipu_wait_seconds_total{{cause="{cause}",member="{member.id}"}}')


def warnings(node):
    waits = node.http.get("/v1/cluster").json["waits"]
    return {(wait["cause"], wait["member"]) for wait in waits if "warning" in wait}


def wait_for_warning(node, cause, member):
    eventually(lambda: (cause, member.id) in warnings(node), 20, f"{node.id} names {member.id} and the {cause}")


def failed_check(node, *words):
    run = run_at(node, "status", "--check", *words)
    assert run.returncode == 1, run.stdout
    return run.stderr


def test_a_slow_script_is_named_by_the_nodes_that_it_delays(cluster):
    """Each of the other two nodes also lacks the permission of the one that is queued ahead of it."""
    nodes = a, b, c = start(cluster, 3, *EXACT, *PATIENT)
    with running(slow_script(a), increments(b), increments(c)):
        for node in b, c:
            wait_for_warning(node, "lock", a)
            warning = f"requests on {node.id} wait for the region lock, held by {a.id} ("
            assert [line.level for line in node.log_lines(re.escape(warning))] == ["warn"]
            assert warning in failed_check(b) and warning in failed_check(a, "--json")
            assert node.metric(f'quipu_wait_slow{{cause="lock",member="{a.id}"}}') == 1
        assert waited(b, "lock", a) > 3 * waited(b, "lock", c)
        assert waited(c, "lock", a) > 3 * waited(c, "lock", b)
        assert run_at(b, "status").returncode == 0
    assert [node.log_lines(f"held by ({b.id}|{c.id})") for node in nodes] == [[], [], []]


def test_a_busy_cluster_passes_the_check(cluster):
    """Its clients wait nearly all the time, but each time only briefly."""
    nodes = start(cluster, 3, *EXACT, *PATIENT, "--durability", "async")
    with running(*(increments(node) for node in nodes for _ in range(3))):
        pass_time(4)
        check = run_at(nodes[0], "status", "--check")
    assert (check.returncode, check.stderr) == (0, "")
    assert all(waited(nodes[0], "lock", peer) > 0 for peer in nodes[1:])


def test_a_slow_disk_is_named_by_its_member_and_its_votes_by_the_others(cluster):
    """The slow member has no clients of its own, and in a cluster of two every turn needs its vote."""
    a = cluster.new(*PATIENT).start()
    slow = start_with_slow_disk(cluster, *PATIENT, peers=[a])
    wait_strict([a, slow])
    with running(increments(a, "strict")):
        wait_for_warning(a, "votes", slow)
        wait_for_warning(slow, "disk", slow)
        assert f"wait for the disk of {slow.id} (" in failed_check(a)
    assert slow.log_lines(f"wait for the disk of {slow.id}") and a.log_lines(f"wait for the votes of {slow.id}")


def test_the_time_of_each_waiting_client_is_counted(cluster):
    """Also while it still waits, and if it gives up."""
    disk = PoweredNode(cluster)
    node = disk.node.start()
    node.wait_ready()
    clients = [connect(node) for _ in range(4)]
    with disk.stuck("stuck-sync"):
        began = time.monotonic()
        for client in clients:
            client.send("INCR", "n")
        eventually(lambda: waited(node, "disk", node) > 4, 10)
        clients.pop().close()
    assert all(client.read() for client in clients)
    longest = time.monotonic() - began
    pass_time(0.6)
    assert 4 < waited(node, "disk", node) <= 4 * longest


def test_a_script_that_holds_up_merges_is_not_blamed_on_the_disk(cluster):
    """The script writes nothing, but its node cannot merge the writes that precede the region lock."""
    a, b = start(cluster, 2, *EXACT, *PATIENT, "--durability", "async", "--workers", 4)
    reader = b.redis(single_connection_client=True)
    reader.execute_command("QUIPU.CONSISTENCY", "local")
    script = "redis.call('GET', KEYS[1]) for i = 1, 20000000 do end"
    with running(lambda: reader.eval(script, 1, "report"), increments(a), *(increments(b) for _ in range(3))):
        eventually(lambda: waited(b, "script", b) > 0.5, 10)
    assert waited(b, "script", b) > waited(b, "disk", b)


def test_a_script_that_holds_up_commits_is_not_blamed_on_the_disk(cluster):
    node = cluster.new("--durability", "async", "--workers", 4).start()
    node.http = node.new_http(60)  # the scripts delay this client too
    with running(slow_script(node), *(increments(node) for _ in range(3))):
        eventually(lambda: waited(node, "script", node) > 0.5, 60)
    assert waited(node, "script", node) > waited(node, "disk", node)


def test_a_frozen_peer_is_named_for_barriers_and_a_stall_for_catching_up(cluster):
    a, b = start(cluster, 2, *PATIENT, "--consistency", "fresh")
    client = connect(a)
    b.freeze()
    client.send("GET", "n")
    eventually(lambda: waited(a, "barrier", b) > 0.2)
    a.freeze()
    pass_time(3.5)
    b.thaw()
    a.thaw()
    eventually(lambda: waited(a, "catch_up", a) > 3)
    assert not a.log_lines("wait for")


def test_an_isolated_node_does_not_log_that_its_peer_answers(start_hosts):  # noqa: F811
    """The peer's heartbeats still arrive, but it gets nothing from this node."""
    a, b = start_hosts(2, *EXACT, "--heartbeat-ms", 100, "--barrier-timeout-ms", 1000)
    earlier = len(a.log_lines("go on without"))
    with running(increments(a)), cut_outbound(a, b):
        line = eventually(lambda: a.log_lines("go on without")[earlier:], 10)[0]
    assert "it answers neither" in line.text
