# SPDX-License-Identifier: Apache-2.0
"""With --tls-ca and no peer secret, a certificate without serverAuth makes a peer only if it names a known host.

Each node has its own loopback address, so that a certificate can name one node and not the others."""
import itertools
import shutil
import signal
import ssl

import pytest

from certificates import Authority, Pair, Visitor
from cluster import QUIPU, Node, free_port, wait_counts, wait_mesh
from releases import previous_release
from sharding import Shard, run_shards, wait_routes, write_shards_file
from support.voters import leave, set_flag
from waiting import eventually

REFUSES = "its certificate lacks extendedKeyUsage serverAuth .* reissue it with serverAuth, or add its host to --peers"
IS_REFUSED = "this node's certificate lacks extendedKeyUsage serverAuth; reissue it .* in the peer's --peers"
CLIENT = "DNS:app"


class Site:
    def __init__(self, cluster):
        self.cluster, self.authority, self.numbers = cluster, Authority(cluster.folder), itertools.count(2)

    def new(self, *flags, purpose="", hosts=None, peers=(), host=None, pair=None):
        """By default, its certificate names its own address and has no extendedKeyUsage."""
        node = Node(self.cluster, free_port(), [], {}, host or f"127.0.0.{next(self.numbers)}")
        node.pair = pair or self.authority.vouch(str(node.port), purpose, hosts or f"IP:{node.host}")
        node.flags = ["--node-id", node.id, "--peers", ",".join(peer.id for peer in peers), "--cluster",
                      self.cluster.name, "--data-dir", node.data, "--workers", 2, "--discover", "off",
                      "--backoff-min-ms", 50, "--backoff-max-ms", 400, "--tls-cert", node.pair.cert,
                      "--tls-key", node.pair.key, "--tls-ca", self.authority.ca, *flags]
        self.cluster.nodes.append(node)
        return node


@pytest.fixture
def site(cluster):
    return Site(cluster)


def list_peers(node, *peers):
    set_flag(node, "--peers", ",".join(peer.id for peer in peers))


def assert_refuses(node, other):
    """Both logs give the cause and the remedy."""
    eventually(lambda: node.log_lines(REFUSES) and other.log_lines(IS_REFUSED), 10, "both nodes log the refusal")
    assert other.id not in node.peers() and other.peers() == []


@pytest.mark.parametrize("purpose", ["", "anyExtendedKeyUsage", "clientAuth,anyExtendedKeyUsage"])
def test_a_client_certificate_does_not_make_a_peer(site, purpose):
    node = site.new(purpose="serverAuth").start()
    node.increment(100)
    client = site.new(purpose=purpose, hosts=CLIENT, peers=[node]).start()
    assert_refuses(node, client)
    assert client.id not in node.members() and client.count() == 0
    node.visitor = Visitor(site.authority, client.pair)
    assert node.new_http().get("/count").json == {"count": 100}


@pytest.mark.parametrize("claimed", ["its own host", "a member's host"])
def test_a_name_in_the_handshake_proves_nothing(site, claimed):
    node = site.new(purpose="serverAuth").start()
    other = site.new(peers=[node], **({} if claimed == "its own host" else {"host": node.host, "hosts": CLIENT}))
    assert_refuses(node, other.start())


@pytest.mark.parametrize("source", ["peers", "join"])
def test_a_dialled_node_needs_a_peer_certificate_too(site, source):
    client = site.new(hosts=CLIENT).start()
    node = site.new(purpose="serverAuth", peers=[client] if source == "peers" else []).start()
    if source == "join":
        assert node.http.post("/join", {"id": client.id}).status == 200
    assert_refuses(node, client)


def test_discovery_does_not_make_a_host_known(site):
    node, other = site.new(purpose="serverAuth"), site.new()
    for each in node, other:
        set_flag(each, "--discover", "loopback")
        each.start("--discover-port", site.cluster.discover_port)
    assert_refuses(node, other)


def test_server_certificates_need_no_known_name(site):
    node = site.new(purpose="serverAuth", hosts=CLIENT).start()
    wait_mesh([node, site.new(purpose="clientAuth,serverAuth", hosts=CLIENT, peers=[node]).start()])


def test_with_a_peer_secret_the_name_does_not_matter(site, tmp_path):
    (tmp_path / "secret").write_text("a secret of more than sixteen bytes\n")
    flags = "--peer-secret-file", tmp_path / "secret"
    node = site.new(*flags, hosts=CLIENT).start()
    wait_mesh([node, site.new(*flags, hosts=CLIENT, peers=[node]).start()])
    assert not node.log_lines("extendedKeyUsage")


def test_an_address_of_a_name_in_peers_is_known(site):
    other = site.new(host="localhost", hosts="IP:127.0.0.1")
    node = site.new(purpose="serverAuth", peers=[other])
    wait_mesh([other.start(), node.start()])


def test_a_certificate_with_only_a_common_name_can_name_a_host(site):
    other = site.new(host="127.0.1.1", pair=site.authority.vouch("127.0.1.1", hosts=""))
    node = site.new(purpose="serverAuth", peers=[other])
    wait_mesh([other.start(), node.start()])
    assert_refuses(node, site.new(pair=site.authority.vouch("app", hosts=""), peers=[node]).start())


def test_server_auth_of_an_intermediate_ca_does_not_count(site, tmp_path):
    intermediate = site.authority.vouch("intermediate", "serverAuth,clientAuth", hosts="", is_ca=True)

    def chain(name, hosts):
        leaf, path = site.authority.vouch(name, hosts=hosts, issuer=intermediate), tmp_path / f"{name}-chain.pem"
        path.write_text(leaf.cert.read_text() + intermediate.cert.read_text())
        return Pair(path, leaf.key)

    other = site.new(host="127.0.1.1", pair=chain("other", "IP:127.0.1.1"))
    node = site.new(purpose="serverAuth", peers=[other])
    wait_mesh([other.start(), node.start()])
    assert_refuses(node, site.new(pair=chain("app", CLIENT), peers=[node]).start())


def test_a_member_is_known_until_it_leaves(site):
    """Only the first node lists the others. It is down when they reconnect."""
    first = site.new()
    second, third = site.new(peers=[first]), site.new(peers=[first])
    list_peers(first, second, third)
    wait_mesh([first.start(), second.start(), third.start()])
    first.stop()
    second.stop()
    wait_mesh([second.start(), third])
    first.start()
    wait_mesh([first, second, third])

    leave(third)
    first.stop()
    assert second.members()[third.id]["state"] == "left"
    for node in second, third:
        node.log.write_text("")
    list_peers(third, second)
    assert_refuses(second, third.start())


def test_a_reissued_certificate_ends_the_refusal(site):
    node = site.new(purpose="serverAuth").start()
    other = site.new(peers=[node]).start()
    assert_refuses(node, other)
    for new, old in zip(site.authority.vouch("reissued", "serverAuth", CLIENT), other.pair):
        shutil.copy(new, old)
    other.process.signal(signal.SIGHUP)
    wait_mesh([node, other])


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3], ids=["1.2", "1.3"])
def test_sessions_are_not_resumed(site, version):
    """So each connection presents its certificate anew."""
    node = site.new().start()
    context, session = Visitor(site.authority, node.pair).context, None
    context.minimum_version = context.maximum_version = version
    for _ in range(2):
        with context.wrap_socket(node.connect(), server_hostname=node.host, session=session) as stream:
            stream.sendall(b"PING\r\n")
            assert stream.recv(100) == b"+PONG\r\n" and not stream.session_reused
            session = stream.session


def test_shards_know_the_hosts_of_their_file_and_no_others(site, tmp_path):
    path = tmp_path / "shards"
    near, far = site.new("--shards-file", path), site.new("--shards-file", path)
    shards = [Shard(0, 99, [near]), Shard(100, 16383, [far])]
    write_shards_file(path, shards)
    run_shards(shards)

    own_path = tmp_path / "client-shards"
    client = site.new("--shards-file", own_path, hosts=CLIENT)
    write_shards_file(own_path, [shards[0], Shard(100, 16383, [client])])
    assert_refuses(near, client.start())
    assert client.http.get("/v1/shards").json["shards"][0]["primary"] is None
    wait_routes(shards)


def test_a_polled_shard_needs_a_peer_certificate_too(site, tmp_path):
    path = tmp_path / "shards"
    node = site.new("--shards-file", path, purpose="serverAuth")
    client = site.new("--shards-file", tmp_path / "client-shards", hosts=CLIENT)
    write_shards_file(path, [Shard(0, 99, [node]), Shard(100, 16383, [client])])
    write_shards_file(tmp_path / "client-shards", [Shard(0, 99, [site.new()]), Shard(100, 16383, [client])])
    client.start()
    assert_refuses(node.start(), client)
    assert node.http.get("/v1/shards").json["shards"][1]["primary"] is None


def test_certificates_that_name_their_hosts_upgrade_node_by_node(site):
    """The first node lists no peers, and the others list only the first."""
    first = site.new()
    nodes = [first, site.new(peers=[first]), site.new(peers=[first])]
    for node in nodes:
        node.program = previous_release()
        node.start()
    wait_mesh(nodes)
    for upgraded, node in enumerate(nodes, 1):
        node.stop()
        node.program = QUIPU
        node.start()
        wait_mesh(nodes)
        node.increment(1)
        wait_counts(nodes, upgraded)
    assert not any(node.log_lines("lacks extendedKeyUsage") for node in nodes)


def test_the_previous_release_logs_the_refusal(site):
    node = site.new(purpose="serverAuth").start()
    client = site.new(hosts=CLIENT, peers=[node])
    client.program = previous_release()
    assert_refuses(node, client.start())
