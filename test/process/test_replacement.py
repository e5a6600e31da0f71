# SPDX-License-Identifier: Apache-2.0
"""Replaced machines: --forget-after-ms, forget by host, features while members are down, and differing settings."""
import re
import signal

from cluster import Cluster, Node, free_port, wait_counts, wait_mesh
from support.primary import agreed_primary
from test_cli import on_terminal, quipu
from test_users import hash_of
from waiting import always, eventually


def current_members(node):
    return {name for name, member in node.members().items() if member["state"] != "left"}


def replace_each(cluster, nodes, *flags):
    for _ in range(len(nodes)):
        nodes[0].kill()
        nodes = [*nodes[1:], cluster.new(*flags, peers=nodes[1:]).start()]
        wait_mesh(nodes)
        nodes[-1].wait_ready()
    return nodes


def test_cluster_recovers_from_a_rolling_replacement(cluster):
    flags = (*Cluster.QUICK, "--forget-after-ms", "4s")
    nodes = cluster.start(3, *flags)
    nodes[0].increment(5)
    wait_counts(nodes, 5)
    nodes = replace_each(cluster, nodes, *flags)
    agreed_primary(nodes)
    eventually(lambda: all(current_members(node) == {new.id for new in nodes} for node in nodes), 20)
    wait_counts(nodes, 5)
    assert any(node.log_lines(r"no longer a member \(source: --forget-after-ms\)") for node in nodes)
    assert quipu("status", "--check", node=nodes[-1]).returncode == 0


def test_minority_forgets_nobody(cluster):
    nodes = cluster.start(3, *Cluster.QUICK, "--forget-after-ms", 1000)
    for node in nodes[1:]:
        node.freeze()
    eventually(lambda: nodes[0].peers() == [], 10)
    always(lambda: len(current_members(nodes[0])) == 3, 2)


def test_every_feature_works_while_members_are_down(cluster):
    nodes = replace_each(cluster, cluster.start(3, *Cluster.QUICK), *Cluster.QUICK)
    node = nodes[-1]
    assert len(current_members(node)) == 6, "nobody is forgotten by default"
    assert node.redis().hincrby("h", "f") == node.redis(db=1).incr("a") == 1
    assert [node.redis().execute_command("INCREX", "n", "ID", "x") for _ in range(2)] == [[1, 1, 0], [1, 1, 1]]


def test_forget_takes_a_host_without_a_port(cluster):
    stays = cluster.new(*Cluster.QUICK).start()
    dead = Node(cluster, free_port(), [], {}, "127.0.0.3")
    dead.flags = ["--node-id", dead.id, "--peers", stays.id, "--cluster", cluster.name, "--data-dir", "none",
                  "--discover", "off"]
    cluster.nodes.append(dead)
    wait_mesh([stays, dead.start()])
    dead.stop()
    assert b"no member" in quipu("forget", "127.0.0.4", node=stays).stderr
    eventually(lambda: quipu("forget", "127.0.0.3", node=stays).returncode == 0, 10)
    assert current_members(stays) == {stays.id}


def test_members_compare_their_settings(cluster):
    files = [cluster.folder / name for name in ("users-a", "users-b")]
    lines = ["default admin * ", "ann writer a:,b: "]
    files[0].write_text("".join(line + hash_of("secret password") + "\n" for line in lines))
    files[1].write_text(f"ann writer b:,a: {hash_of('secret password')}\n{lines[0]}{hash_of('secret password')}\n")
    first = cluster.new(*Cluster.QUICK, "--users-file", files[0], "--sentinel", "mymaster")
    odd = cluster.new(*Cluster.QUICK, "--users-file", files[1], "--cluster-mode", "--id-window-ms", "1s", peers=[first])
    for node in (first, odd):
        node.login = ("default", "secret password")
        node.http = node.new_http()
        node.start()

    def differing():
        return first.members().get(odd.id, {}).get("differing_settings")
    eventually(lambda: differing() == ["cluster-mode", "sentinel", "id-window-ms"], 10)
    eventually(lambda: odd.log_lines(f"peer {first.id} has a different id-window-ms"), 10)
    assert first.metric(f'quipu_peer_differing_settings{{peer="{odd.id}"}}') == 3

    with open(files[1], "a") as file:
        file.write(f"bob reader * {hash_of('another password')}\n")
    odd.process.signal(signal.SIGHUP)
    eventually(lambda: "users-file" in differing(), 10)
    password = cluster.folder / "password"
    password.write_text("secret password\n")
    status = quipu("status", "--check", "--password-file", password, node=first)
    assert status.returncode == 1 and f"member {odd.id} has a different users-file".encode() in status.stderr


def test_status_fits_a_terminal_and_keeps_its_columns_for_programs(cluster):
    nodes = cluster.start(3, *Cluster.QUICK)
    primary = agreed_primary(nodes)
    dead = next(node for node in nodes if node is not primary)
    eventually(lambda: primary.members()[dead.id].get("voter"))
    dead.stop()
    eventually(lambda: primary.members()[dead.id]["state"] == "down", 10)
    shown = on_terminal("status", node=primary, environment={"NO_COLOR": "1"})
    assert max(map(len, shown.splitlines())) <= 80
    assert re.search(rf"{primary.id} +primary ", shown)
    assert re.search(rf"{dead.id} +down +yes +\d+ m?s ago", shown)
    rows = [line.split("\t") for line in quipu("status", node=primary).stdout.decode().splitlines()[1:]]
    assert {len(row) for row in rows} == {9} and [primary.id, "alive", primary.id] in [row[:3] for row in rows]
