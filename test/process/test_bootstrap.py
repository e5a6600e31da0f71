# SPDX-License-Identifier: Apache-2.0
"""Nodes that have met only each other do not answer for the cluster, and say which peer they wait for."""
import select
import socket
import socketserver
import threading

import pytest
import redis

from cluster import Cluster, wait_counts, wait_mesh
from support.cli import output_at, run_at
from support.levels import EXACT, TOLERANT
from support.meter_events import DAY, TODAY, pass_window, send, total
from support.recovering import recovering
from support.voters import (EAST, FLAGS, WEST, check_budget, fund, list_each_other, new_nodes, probe, set_flag,
                            start_region, start_together, wait_voters)
from waiting import always, eventually

SHORT_IDS = (*Cluster.QUICK, "--id-window-ms", 1000)


def is_synced(node):
    return node.http.get("/readyz/synced").status == 200


def wait_synced(nodes):
    for node in nodes:
        eventually(lambda: is_synced(node), 20, f"{node.id} is synced")


def wait_for_text(node, path, text):
    def says_so():
        answer = node.http.get(path)
        assert answer.status == 503 and text.encode() in answer.body, answer.body
        return True
    eventually(says_so, 20, f"{path} says {text}")


def sum_of(node):
    return node.http.get(f"/v1/meters/m?from={TODAY - 70 * DAY}&to={TODAY}").json


def stop_single_node(cluster, *flags):
    """Returns a stopped node with ten events, and two new nodes. All three list each other."""
    old = cluster.new(*SHORT_IDS, *flags).start()
    assert send(old, range(10)) == 10
    old.increment(7)
    pass_window([old])
    old.stop()
    return list_each_other([old, cluster.new(*SHORT_IDS, *flags), cluster.new(*SHORT_IDS, *flags)])


def check_grown(nodes):
    wait_synced(nodes)
    assert [send(node, range(10)) for node in nodes] == [0, 0, 0]
    assert [total(node) for node in nodes] == [10, 10, 10]


@pytest.mark.parametrize("has_secret", [False, True], ids=["open", "secret"])
def test_new_nodes_serve_no_reads_while_a_peer_loads(cluster, has_secret):
    secret = cluster.folder / "peers.secret"
    secret.write_text("0123456789abcdef" * 4)
    secret.chmod(0o600)
    old, *new = nodes = stop_single_node(cluster, *(("--peer-secret-file", secret) if has_secret else ()))
    with recovering(old):
        wait_mesh(start_together(new))
        for node in new:
            wait_for_text(node, "/readyz", f"waiting for {old.id}, because it or one of its peers is loading")
            with pytest.raises(redis.BusyLoadingError):
                node.redis().get("default")
            assert node.increment(1) >= 1
            assert run_at(node, "forget", old.id).returncode == 1
    check_grown(nodes)
    wait_counts(nodes, 9)


def test_new_nodes_wait_for_a_peer_that_is_down_also_after_a_restart(cluster):
    old, *new = nodes = stop_single_node(cluster)
    wait_mesh(start_together(new))
    new[0].stop()
    new[0].start()
    wait_mesh(new)
    for node in new:
        wait_for_text(node, "/readyz/synced", f"waiting for {old.id}")
        answer = sum_of(node)
        assert not answer["complete"] and answer["reason"] == "member_unreachable"
        with pytest.raises(redis.BusyLoadingError):
            send(node, range(1))
        with pytest.raises(redis.BusyLoadingError):
            node.redis().execute_command("QUIPU.RECORD", "m", 1, "ID", "untimed")
        event = {"amount": 1, "id": "e0", "at": TODAY - 60 * DAY}
        assert node.http.post("/v1/meters/m/record", event).status == 503
        script = "return redis.call('QUIPU.RECORD', KEYS[1], 1, 'AT', ARGV[1], 'ID', 'e0')"
        with pytest.raises(redis.BusyLoadingError, match="does not know its cluster"):
            node.redis().eval(script, 1, "m", event["at"])
        with pytest.raises(redis.ResponseError, match="earlier writes remain"):  # which no client retries by itself
            node.redis().eval("redis.call('INCR', KEYS[2]) " + script, 2, "m", "calls", event["at"])
        eventually(lambda: node.log_lines(f"waiting for {old.id}.*quipu forget"), 10)
        assert f"waiting for {old.id}" in run_at(node, "status").stderr
    old.start()
    check_grown(nodes)


def test_a_node_waits_for_the_peer_of_its_peer(cluster):
    old, second, third = nodes = stop_single_node(cluster)
    set_flag(third, "--peers", second.id)
    wait_mesh(start_together([second, third]))
    wait_for_text(third, "/readyz/synced", f"waiting for {second.id}, which has not reached one of its own")
    assert not sum_of(third)["complete"]
    old.start()
    check_grown(nodes)


def test_forgetting_a_peer_that_never_ran_ends_the_wait_on_all_nodes(cluster):
    *running, missing = new_nodes(cluster, 3)
    wait_mesh(start_together(running))
    wait_for_text(running[1], "/readyz/synced", f"waiting for {missing.id}")
    output_at(running[0], "forget", missing.id, "--override-vote")
    wait_synced(wait_voters(running))
    fund(running[0])
    check_budget(wait_voters([*running, missing.start()]))


def test_a_stale_address_delays_no_replacement(cluster):
    nodes = start_region(cluster, 3)
    fund(nodes[0])
    stale = cluster.new()
    added = cluster.new(*FLAGS, peers=[stale, nodes[1]]).start()
    wait_synced([added])
    check_budget(wait_voters([*nodes, added]))


@pytest.mark.parametrize("old, new", [((), EAST), (WEST, ())], ids=["named", "unnamed"])
def test_a_new_machine_founds_no_region_beside_one_of_the_other_kind(cluster, old, new):
    nodes = start_region(cluster, 3, *old)
    fund(nodes[0])
    added = cluster.new(*FLAGS, *new, peers=nodes).start()
    for path in ("/readyz", "/readyz/synced", "/readyz/strict"):
        wait_for_text(added, path, "only one of the two has a --region")
    answer = added.http.post("/v1/budgets/acme/reserve", {"id": "twice", "amount": 70, "ttl_ms": 1000})
    assert answer.status == 503 and b"only some members have a --region" in answer.body
    always(lambda: probe(added).status == 503, 1)
    if new:
        for node in nodes:
            node.stop()
            node.start(*new)
    else:
        added.stop()
        added.start(*old)
    check_budget(wait_voters([*nodes, added]))


def test_limits_hold_while_a_region_is_named(cluster):
    nodes = start_together(list_each_other([cluster.new(*Cluster.QUICK, *EXACT, *TOLERANT) for _ in range(3)]))
    wait_voters(nodes)
    for restarted in nodes:
        restarted.stop()
        restarted.start(*EAST)
        wait_synced(nodes)
        for node in nodes:
            assert not any(member.get("other_region") for member in node.members().values())
        for attempt in range(50):
            connections = [node.connect() for node in nodes]
            for connection in connections:
                connection.sendall(f"INCR {restarted.port}:{attempt}\r\n".encode())
            assert sorted(connection.recv(100) for connection in connections) == [b":1\r\n", b":2\r\n", b":3\r\n"]
            for connection in connections:
                connection.close()
    for node in wait_voters(nodes):
        eventually(lambda: "warning" not in node.http.get("/v1/cluster").json["strict"], 10, "the region is named")


def test_a_cluster_without_strict_clients_splits_into_regions_by_restarts(cluster):
    nodes = start_region(cluster, 4)
    for node, region in zip(nodes, (EAST, WEST, EAST, WEST)):
        node.stop()
        node.start(*region)
        wait_synced([node])
    wait_voters(nodes[::2])
    wait_voters(nodes[1::2])


class Balancer(socketserver.ThreadingTCPServer):
    """Sends each node to its partner while `partners` is set, and afterwards to all nodes in turn."""
    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Forwarder)
        self.id = f"127.0.0.1:{self.server_address[1]}"
        self.nodes, self.partners, self.connections = [], {}, 0

    def choose(self, hello):
        self.connections += 1
        partners = [partner for node, partner in self.partners.items() if node.id.encode() in hello]
        return partners[0] if partners else self.nodes[self.connections % len(self.nodes)]


class Forwarder(socketserver.BaseRequestHandler):
    def handle(self):
        near = self.request
        try:
            head = near.recv(24, socket.MSG_WAITALL)  # the greeting and the header of the HELLO
            body = near.recv(int.from_bytes(head[8:12], "little"), socket.MSG_WAITALL)
            name = body[10 + 1 + body[10]:]  # after the version, the features and the cluster's name
            with socket.create_connection(("127.0.0.1", self.server.choose(name[1:1 + name[0]]).port)) as far:
                far.sendall(head + body)
                while data := (source := select.select([near, far], [], [])[0][0]).recv(65536):
                    (far if source is near else near).sendall(data)
        except (ConnectionError, IndexError):
            return  # a node is not running, and the dialling node tries again


@pytest.fixture
def balancer():
    with Balancer() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def test_a_single_node_that_lists_another_name_of_itself_gives_complete_answers(cluster):
    """As the only pod of a Helm release does."""
    node = cluster.new(*FLAGS)
    set_flag(node, "--peers", f"127.0.0.1:{node.port}")
    node.start()
    eventually(lambda: sum_of(node).get("complete"), 20, "the node stops waiting for that address")


def test_nodes_that_a_load_balancer_has_paired_become_one_cluster(cluster, balancer):
    a, b, c, d = balancer.nodes = [cluster.new(*FLAGS, peers=[balancer]) for _ in range(4)]
    balancer.partners = {a: b, b: a, c: d, d: c}
    start_together(balancer.nodes)
    for pair in ([a, b], [c, d]):
        wait_voters(pair)[0].increment(1)
        wait_counts(pair, 1)
    balancer.partners = {}
    wait_mesh(balancer.nodes, 60)
    wait_counts(wait_voters(balancer.nodes), 2)
    # The probes go on, and leave the links alone.
    dials, logged = balancer.connections, [len(node.log_lines("replaced by a newer link")) for node in balancer.nodes]
    eventually(lambda: balancer.connections >= dials + 20, 60, "the nodes keep dialling the address")
    assert [len(node.log_lines("replaced by a newer link")) for node in balancer.nodes] == logged
