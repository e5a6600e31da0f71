# SPDX-License-Identifier: Apache-2.0
"""Clusters stay apart unless they are joined, and a cluster stays whole: discovery, restores, lost disks, upgrades."""
import shutil
import time

import pytest

from cluster import QUIPU, Cluster, wait_counts, wait_mesh
from releases import release
from support.cli import output_at, run_at, run_quipu
from support.voters import list_each_other, start_together
from waiting import always, eventually

DISCOVER = "--discover", "loopback"


def cluster_id(node):
    return node.http.get("/v1/cluster").json.get("cluster_id")


def wait_one_id(nodes):
    def shared():
        (only,) = {cluster_id(node) for node in nodes}
        return only
    return eventually(lambda: len({cluster_id(node) for node in nodes}) == 1 and shared(), 15)


def start_counted(cluster, count, *flags, size=2):
    nodes = start_together(list_each_other([cluster.new(*flags) for _ in range(size)]))
    wait_mesh(nodes)
    nodes[0].increment(count)
    wait_counts(nodes, count)
    return nodes


def wait_refusal(node, other):
    """The log and `quipu status` name both clusters and the remedy."""
    line = eventually(lambda: node.log_lines(f"link with {other.id} refused"), 15)[-1]
    status = run_at(node, "status").stderr
    for text in (cluster_id(node), cluster_id(other), "quipu join"):
        assert text in line.text and text in status
    return line


def restore(backup, node):
    assert run_quipu("restore", backup, node.data).returncode == 0
    return node


def test_clusters_that_discover_each_other_stay_apart(cluster):
    ours, theirs = start_counted(cluster, 100, *DISCOVER), start_counted(cluster, 7, *DISCOVER)
    assert wait_refusal(ours[0], theirs[0]).level == "warn"
    assert [(len(node.members()), node.count()) for node in ours + theirs] == [(2, 100)] * 2 + [(2, 7)] * 2
    assert run_at(ours[0], "status", "--check").returncode == 0


def test_clusters_that_list_each_other_merge_only_by_join(cluster):
    ours, theirs = start_counted(cluster, 100), start_counted(cluster, 7)
    older = wait_one_id(ours)
    for node, other in ((ours[0], theirs[0]), (theirs[0], ours[0])):
        node.stop()
        node.start("--peers", f"127.0.0.1:{other.port}")
    assert wait_refusal(ours[0], theirs[0]).level == wait_refusal(theirs[0], ours[0]).level == "error"
    wait_counts(ours, 100)
    wait_counts(theirs, 7)
    theirs[1].stop()
    assert theirs[0].id in output_at(ours[0], "join", theirs[0].id)
    theirs[1].start()
    wait_counts(ours + theirs, 107, within=15)
    assert wait_one_id(ours + theirs) == older
    eventually(lambda: "refuses" not in run_at(ours[0], "status").stderr)


def test_a_reused_address_merges_nothing(cluster):
    """The nodes list IP addresses, so both clusters have that one as an alias."""
    ours, theirs = start_counted(cluster, 100, *Cluster.QUICK), start_counted(cluster, 7, *Cluster.QUICK)
    alias = "--peers", f"127.0.0.1:{ours[1].port}"
    ours[0].stop()
    ours[0].start(*alias)
    wait_mesh(ours)
    ours[1].kill()
    theirs[1].stop()
    theirs[0].stop()
    theirs[0].start(*alias)
    moved = cluster.new(*Cluster.QUICK, port=ours[1].port, data=theirs[1].data).start(*alias)
    wait_refusal(ours[0], moved)
    always(lambda: (ours[0].count(), moved.count()) == (100, 7), 2, "the clusters stay apart")


def test_a_fourth_node_joins_with_its_increment(cluster):
    first = cluster.new(*DISCOVER)
    nodes = start_together([first, *(cluster.new(*DISCOVER, peers=[first]) for _ in range(2))])
    first.increment(100)
    original = wait_one_id(nodes)
    for node in nodes:
        node.freeze()
    fourth = cluster.new(*DISCOVER).start()
    fourth.increment(7)
    for node in nodes:
        node.thaw()
    wait_counts([*nodes, fourth], 107, within=15)
    assert wait_one_id([*nodes, fourth]) == original


def test_single_nodes_keep_their_ids_and_counts_after_a_restart(cluster):
    nodes = [cluster.new().start() for _ in range(2)]
    ids = [cluster_id(node) for node in nodes]
    for node, count in zip(nodes, (100, 7)):
        node.increment(count)
        node.stop()
        node.start(*DISCOVER)
    wait_refusal(*nodes)
    assert [(cluster_id(node), node.count()) for node in nodes] == list(zip(ids, (100, 7)))
    assert nodes[0].http.get("/v1/meters?from=2026-01-01&to=2026-01-02").json["complete"]


@pytest.mark.parametrize("version", ["1.0.0", "0.9.0"])
def test_a_restored_copy_leaves_the_live_cluster_alone(cluster, tmp_path, version):
    live = list_each_other([cluster.new(*DISCOVER) for _ in range(2)])
    for node in live:
        node.program = QUIPU if version == "1.0.0" else release(version)
    wait_mesh(start_together(live))
    live[0].increment(100)
    wait_counts(live, 100)
    output_at(live[0], "backup", tmp_path / "backup.tar")
    copy = restore(tmp_path / "backup.tar", cluster.new(*DISCOVER)).start()
    eventually(lambda: copy.log_lines(f"link with {live[1].id} refused"), 15)
    assert eventually(copy.count, 15) == 100
    assert copy.redis().flushall()
    always(lambda: [(node.count(), len(node.members())) for node in live] == [(100, 2)] * 2, 2, "nothing changes")
    assert cluster_id(copy) not in (None, cluster_id(live[0]))
    if version == "1.0.0":
        for node in (live[1], copy):
            eventually(lambda: "restored copy, whose writes and deletions `quipu join` would apply to both" in
                       run_at(node, "status").stderr, 15)
    eventually(lambda: run_at(copy, "forget", live[1].id).returncode == 0)
    eventually(lambda: copy.http.get("/readyz/strict").status == 200, 30)


def test_restored_nodes_unite_only_through_peers(cluster, tmp_path):
    nodes = start_counted(cluster, 100, *Cluster.QUICK, *DISCOVER, size=3)
    original = wait_one_id(nodes)
    output_at(nodes[0], "backup", tmp_path / "backup.tar")
    for node in nodes:
        node.stop()
        shutil.rmtree(node.data)
    first, second, third = (restore(tmp_path / "backup.tar", node).start("--peers", "") for node in nodes)
    wait_refusal(first, second)
    assert len({original, *map(cluster_id, nodes)}) == 4
    second.stop()
    second.start("--peers", first.id)
    wait_mesh([first, second])
    assert wait_one_id([first, second]) != cluster_id(third)


@pytest.mark.parametrize("pause", [2, 20])
def test_a_first_node_that_lost_its_disk_grants_nothing_twice(cluster, pause):
    """With the default backoff, and without discovery."""
    first, *_ = nodes = cluster.start(3)
    hour = int(time.time()) // 3600 * 3600_000 - 3600_000
    topup = "QUIPU.BUDGET", "TOPUP", "acme", "payment-1", 100
    event = "QUIPU.RECORD", "tokens", 100, "ID", "e1", "AT", hour
    eventually(lambda: first.redis().execute_command(*topup), 15)
    assert first.redis().execute_command(*event) == 1
    first.kill()
    shutil.rmtree(first.data)
    always(lambda: not first.alive, pause, "the others back off")
    first.start()
    question = f"/v1/meters/tokens?from={hour}&to={hour + 3600_000}"
    with first.connect() as budget, first.connect() as meter:
        budget.sendall(" ".join(map(str, topup)).encode() + b"\r\n")
        meter.sendall(" ".join(map(str, event)).encode() + b"\r\n")
        assert first.increment() == 1
        answer = first.http.get(question)
        assert answer.status == 503 or answer.json["total"] == 100 or not answer.json["complete"]
        assert budget.recv(100) and meter.recv(100) != b":1\r\n"
    for node in nodes:
        eventually(lambda: node.http.get("/v1/budgets/acme").json["available"] == "100", 15)
        eventually(lambda: node.http.get(question).json["total"] == 100, 15)
    wait_counts(nodes, 1)


def test_a_single_node_serves_its_first_budget_step_after_the_wait(cluster):
    cluster.has_default_backoff = True
    node = cluster.new().start()
    assert node.http.get("/readyz/strict").status == 503 and node.increment() == 1
    assert node.http.post("/v1/budgets/acme/topup", {"id": "payment-1", "amount": 100}).status == 200
    assert node.http.get("/readyz/strict").status == 200


def test_an_upgraded_cluster_agrees_on_one_id_with_members_down(cluster):
    nodes = list_each_other([cluster.new(*Cluster.QUICK) for _ in range(3)])
    for node in nodes:
        node.program = release("0.9.0")
    wait_mesh(start_together(nodes))
    nodes[0].increment(100)
    wait_counts(nodes, 100)
    first, second, third = nodes
    for node in nodes:
        node.stop()
    for node in (first, second):  # each is upgraded without meeting the other
        node.program = QUIPU
        assert cluster_id(node.start())
        node.stop()
    upgraded = wait_one_id(start_together([first, second]))
    third.start()
    wait_mesh(nodes)
    third.stop()
    third.program = QUIPU
    third.start().increment(7)
    wait_counts(nodes, 107)
    assert wait_one_id(nodes) == upgraded
    assert not any(node.log_lines("link with .* refused") for node in nodes)


def test_a_node_that_is_downgraded_and_upgraded_again_returns_to_its_id(cluster):
    nodes = list_each_other([cluster.new(*Cluster.QUICK) for _ in range(3)])
    for node in nodes:
        node.program = release("0.9.0")
    wait_mesh(start_together(nodes))

    def run(node, program):
        node.stop()
        node.program = program
        node.start().increment(1)
        wait_mesh(nodes)

    for node in nodes[:2]:
        run(node, QUIPU)
    upgraded = wait_one_id(nodes[:2])
    run(nodes[0], release("0.9.0"))
    assert nodes[0].redis().save()  # its checkpoint has no ID
    for node in (nodes[0], nodes[2]):
        run(node, QUIPU)
    wait_counts(nodes, 5)
    assert wait_one_id(nodes) == upgraded
    assert not any(node.log_lines("link with .* refused") for node in nodes)
