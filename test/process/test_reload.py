# SPDX-License-Identifier: Apache-2.0
"""SIGHUP reloads users and peer secrets, and reports changes of the config file."""
import base64
import os

import pytest

from cluster import Cluster, wait_counts, wait_mesh
from raw_resp import Raw
from support.signals import reload
from test_secret import NEW, OLD
from test_users import hash_of, http_as, password, users_text  # noqa: F401 (fixture)
from waiting import eventually


@pytest.fixture
def users(tmp_path, users_text):  # noqa: F811
    (tmp_path / "users").write_text(users_text)
    return tmp_path / "users"


def resp_connection(node, name):
    client = Raw(node.host, node.port)
    assert client.ask("AUTH", name, password(name)) == b"+OK\r\n"
    return client


def connection_after(node, request, last_reply):
    connection, received = node.connect(), b""
    connection.sendall(request.encode())
    while last_reply not in received:
        assert (part := connection.recv(4096)), received
        received += part
    return connection


@pytest.mark.parametrize("change, status", [("#ann writer", 401), ("ann reader", 403)])
def test_a_removed_or_changed_user_loses_every_connection(cluster, users, change, status):
    node = cluster.new("--users-file", users).start()
    auth, basic = f"AUTH ann {password('ann')}\r\n", base64.b64encode(f"ann:{password('ann')}".encode()).decode()
    headers = f"HTTP/1.1\r\nHost: {node.id}\r\nAuthorization: Basic {basic}\r\n\r\n"
    connections = [connection_after(node, *case) for case in [
        (auth, b"+OK"), (auth + "SUBSCRIBE user:1\r\n", b":1\r\n"), (auth + "MULTI\r\nINCR user:1\r\n", b"+QUEUED"),
        (auth + "WAIT 1 0\r\n", b"+OK"), (f"GET /peers {headers}", b"200 OK"),
        (f"GET /v1/watch?name=user:1 {headers}", b"200 OK")]]
    unchanged = resp_connection(node, "eve")
    users.write_text(users.read_text().replace("ann writer", change) + f"new writer * {hash_of(password('new'))}\n")
    reload(node, "users reloaded removed_or_changed=1")
    for connection in connections:
        with connection:
            eventually(lambda: connection.recv(4096) == b"", 5, "the node closes the connection")
    assert http_as(node, "ann").post("/v1/counters/user:1/increment").status == status
    assert unchanged.ask("INCR", "user:1") == b":1\r\n"
    assert resp_connection(node, "new").ask("INCR", "user:1") == b":2\r\n"


def test_a_bad_file_leaves_the_old_users_in_force(cluster, users):
    node = cluster.new("--users-file", users).start()
    client = resp_connection(node, "ann")
    users.write_text("# users\nann writer\n")
    reload(node, "old users are kept.*line 2")
    users.unlink()
    reload(node, "old users are kept.*No such file")
    os.mkfifo(users)
    reload(node, "old users are kept.*not a regular file")
    assert client.ask("INCR", "user:1") == b":1\r\n"
    assert resp_connection(node, "eve").ask("INCR", "user:1") == b":2\r\n"


def test_changed_settings_are_named(cluster, users):
    config = cluster.folder / "conf"
    config.write_text(f"users-file {users}\nmax-memory 1gb\nworkers 3\nscripts off\n")
    node = cluster.new("--config", config).start()
    reload(node, "users reloaded")
    assert node.log_lines("restart") == []
    config.write_text(f"# a flag overrides workers\nworkers 4\nmax-memory = 2gb\nusers-file {users}\nsentinel a\n")
    reload(node, "restart the node .*conf: max-memory, scripts, sentinel$")
    config.write_text("max-memory lots\n")
    reload(node, "cannot check the config file.*line 1: max-memory")
    config.unlink()
    os.mkfifo(config)
    reload(node, "cannot check the config file.*not a regular file")
    eventually(lambda: len(node.log_lines("users reloaded")) == 4, 10)


def test_doubtful_prefixes_are_logged(cluster, users):
    users.write_text(f"# users\napp writer user:;page: {hash_of('sesame')}\n")
    node = cluster.new("--users-file", users).start()
    assert [line.level for line in node.log_lines("line 2: .*only commas separate prefixes")] == ["warn"]


def test_rotating_the_secret_drops_the_peer_that_keeps_the_old_one(cluster, tmp_path):
    secret = tmp_path / "secret"
    secret.write_text(OLD)
    flags = [*Cluster.QUICK, "--peer-secret-file", secret]
    *nodes, stale = [cluster.new(*flags, discover="loopback").start() for _ in range(3)]
    for text in ["short", f"{OLD}\n{NEW}", f"{NEW}\n{OLD}", NEW]:
        wait_mesh([*nodes, stale])
        secret.write_text(text)
        for node in nodes:
            reload(node, "old peer secrets are kept" if text == "short" else "peer secrets reloaded")
    stale.increment(100)
    eventually(lambda: not stale.peers(), 10)
    nodes.append(cluster.new(*flags, discover="loopback").start())
    wait_mesh(nodes)
    nodes[0].increment(1)
    wait_counts(nodes, 1)
    assert stale.count() == 100
