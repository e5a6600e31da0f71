# SPDX-License-Identifier: Apache-2.0
"""There is one primary, it has the data, and Sentinel clients are told of no other."""
from pathlib import Path

import pytest
import redis

from cluster import Cluster, wait_mesh
from raw_resp import Raw
from support.primary import agreed_primary
from waiting import eventually

FLAGS = (*Cluster.QUICK, "--sentinel", "mymaster")
ADDRESS = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")


def health(node):
    return [node.http.get(f"/readyz{path}").status for path in ("", "/synced", "/primary")]


def named_port(node):
    """The port of the primary that the node gives to Sentinel clients, or None."""
    raw = Raw(node.host, node.port)
    reply = raw.ask(*ADDRESS)
    raw.close()
    return None if reply == b"*-1\r\n" else int(reply.split()[-1])


def subscribe(node):
    events = node.redis().pubsub()
    events.subscribe("+switch-master")
    assert events.get_message(timeout=10)["type"] == "subscribe"
    return events


def announced_ports(events):
    """Of all messages so far."""
    events.ping()
    ports = []
    while (message := events.get_message(timeout=10))["type"] != "pong":
        ports.append(int(message["data"].split()[-1]))
    return ports


def test_node_that_has_reached_no_peer_is_not_primary(cluster):
    """The cases share the ten seconds that a starting node waits for its peers."""
    def secret(name):
        path = Path(cluster.folder, name)
        path.write_text(f"{name}-0123456789abcdef\n")
        return "--peer-secret-file", path

    primary, open_node = cluster.new(*FLAGS, *secret("right")).start(), cluster.new(*FLAGS).start()
    absent = cluster.new(*FLAGS)
    unreached = cluster.new(*FLAGS, peers=[absent])
    refused = [cluster.new(*FLAGS, *secret("wrong"), peers=[primary, absent]),
               cluster.new(*FLAGS, peers=[primary]),
               cluster.new(*FLAGS, *secret("right"), peers=[open_node]),
               cluster.new(*FLAGS, "--cluster", "another", peers=[open_node])]
    for node in (*refused, unreached):
        node.start()
    unreached.wait_ready()
    assert health(unreached) == [200, 503, 503] and not unreached.members()[unreached.id]["primary"]
    for node in refused:
        assert health(node) == [503, 503, 503]
        assert b"its peers refuse this node" in node.http.get("/readyz").body
    assert named_port(unreached) is None and named_port(refused[0]) is None
    assert health(primary) == health(open_node) == [200, 200, 200]

    absent.start()
    assert named_port(unreached) in (None, agreed_primary([absent, unreached]).port)
    refused[0].stop()
    refused[0].start(*secret("right"), "--peers", primary.id)
    assert agreed_primary([primary, refused[0]]) is primary


def test_isolated_node_names_no_primary(cluster):
    nodes = cluster.start(3, *FLAGS)
    primary = agreed_primary(nodes)
    for isolated in sorted(nodes, key=lambda node: node is primary):
        others = [node for node in nodes if node is not isolated]
        before = agreed_primary(nodes)
        events, client = subscribe(isolated), isolated.redis(single_connection_client=True)
        client.incr("k")
        for node in others:
            node.freeze()
        eventually(lambda: isolated.peers() == [] and named_port(isolated) is None, 10)
        assert set(announced_ports(events)) <= {before.port}
        if isolated is before:
            with pytest.raises(redis.ConnectionError):
                eventually(lambda: not client.incr("k"), 10, "the isolated primary closes the connection")
        for node in others:
            node.thaw()
        wait_mesh(nodes)


def test_primary_is_announced_again_when_a_member_fails(cluster):
    nodes = cluster.start(3, *FLAGS, "--peer-timeout-ms", 1500)
    primary = agreed_primary(nodes)
    failing, last = [node for node in nodes if node is not primary]
    eventually(lambda: named_port(last) == primary.port, 10)
    events = subscribe(last)
    failing.kill()
    assert eventually(lambda: announced_ports(events), 10) == [primary.port]
    primary.kill()  # its closed port shows that no majority is left elsewhere
    eventually(lambda: last.port in announced_ports(events), 10)
    assert named_port(last) == last.port


def test_restarted_node_holds_its_answer_until_it_knows_the_primary(cluster):
    nodes = cluster.start(2, *FLAGS, "--peer-timeout-ms", 60000, "--barrier-timeout-ms", 5000)
    primary = agreed_primary(nodes)
    restarted = next(node for node in nodes if node is not primary)
    primary.freeze()  # first, or it would find itself without a majority and step down
    restarted.kill()
    restarted.start()
    raw = Raw(restarted.host, restarted.port)
    assert raw.ask("MULTI") == b"+OK\r\n" and raw.ask(*ADDRESS) == b"+QUEUED\r\n"
    assert raw.ask("EXEC") == b"*1\r\n*-1\r\n"
    raw.send(*ADDRESS)
    primary.thaw()
    assert raw.read().endswith(b"\r\n%d\r\n" % primary.port)
