# SPDX-License-Identifier: Apache-2.0
"""A secret among peers: who knows it is one, and nobody else."""
import contextlib
import socket
import ssl
import threading

import pytest

from certificates import Authority
from cluster import QUIPU, Cluster, free_port, wait_counts, wait_mesh
from releases import previous_release
from test_cli import fails
from waiting import always, eventually

OLD, NEW, OTHER = "the old secret of this cluster", "the next secret of this cluster", "somebody else's secret"


@pytest.fixture(name="secret")
def files_with_secrets(tmp_path):
    def write(name: str, *secrets: str):
        path = tmp_path / name
        path.write_text("".join(secret + "\n" for secret in secrets), encoding="utf-8")
        return "--peer-secret-file", path
    return write


@pytest.mark.parametrize("over_tls", [False, True])
def test_only_who_knows_the_secret_is_a_peer(cluster, secret, tmp_path, over_tls):
    tls = []
    if over_tls:
        pair = Authority(tmp_path).vouch("node")
        tls = ["--tls-cert", pair.cert, "--tls-key", pair.key]
    first = cluster.new(*secret("a", OLD), *tls).start()
    second = cluster.new(*secret("a", OLD), *tls, peers=[first]).start()
    wait_mesh([first, second])
    first.increment(5)
    wait_counts([first, second], 5)
    strangers = [cluster.new(*secret("b", OTHER), *tls, peers=[first]).start(),
                 cluster.new(*tls, peers=[first]).start(),
                 cluster.new(*secret("a", OLD), *tls).start()]
    strangers[2].http.post("/join", {"id": strangers[1].id})  # it knows the secret, and calls who knows none
    for stranger in strangers:
        stranger.increment(100)
    eventually(lambda: len(first.log_lines("peer secret mismatch")) >= 2, 10)
    always(lambda: first.peers() == [second.id] and not any(node.peers() for node in strangers), 2)
    assert first.count() == second.count() == 5


def test_who_has_no_secret_where_others_do_is_told_so(cluster, secret):
    """Both ways round: somebody forgot the setting on one machine."""
    without = cluster.new().start()
    having = cluster.new(*secret("a", OLD), peers=[without]).start()
    eventually(lambda: without.log_lines("refused: the peer uses a secret, but this node has no --peer-secret-file"), 5)
    without.stop()
    without.flags[without.flags.index("--peers") + 1] = having.id
    without.start()
    eventually(lambda: without.log_lines(f"link with {having.id} refused: peer secret mismatch"), 5)
    assert having.log_lines("peer secret mismatch")


def test_secret_is_changed_while_the_cluster_goes_on(cluster, secret):
    nodes = [cluster.new(*secret("secret", OLD)).start()]
    nodes.append(cluster.new(*secret("secret", OLD), peers=nodes).start())
    wait_mesh(nodes)
    for lines in [(OLD, NEW), (NEW, OLD), (NEW,)]:
        secret("secret", *lines)
        for node in nodes:
            node.stop()
            node.start()
            wait_mesh(nodes)
    for node in nodes:
        node.increment(1)
    wait_counts(nodes, 2)


def test_who_stops_in_the_middle_of_the_proof_keeps_nobody_out(cluster, secret):
    node = cluster.new(*secret("secret", OLD)).start()
    silent = [node.connect() for _ in range(100)]
    for number, connection in enumerate(silent):
        connection.sendall(b"QUIPU/1\n" + (b"QUIPUSEC" + bytes(64))[:number])
    other = cluster.new(*secret("secret", OLD), peers=[node]).start()
    wait_mesh([node, other])
    for connection in silent:
        connection.settimeout(20)
        try:
            while connection.recv(4096):
                pass
        except ConnectionResetError:
            pass
        except socket.timeout:
            pytest.fail("a connection that shows nothing stays open")
        connection.close()


class Crowd:
    """As a context: strangers from another address who begin the proof, each a moment after the one before."""

    def __init__(self, node):
        self.node, self.over, self.count = node, threading.Event(), 0
        self.threads = [threading.Thread(target=self.run) for _ in range(3)]

    def run(self) -> None:
        waiting: list[socket.socket] = []
        while not self.over.is_set():
            one = socket.socket()
            waiting.append(one)
            with contextlib.suppress(OSError):  # the node may be as fast as we are
                one.bind(("127.0.0.2", 0))
                one.connect((self.node.host, self.node.port))
                one.sendall(b"QUIPU/1\nQUIPUSEC" + bytes(32))
                self.count += 1
            if len(waiting) > 200:
                waiting.pop(0).close()
        for one in waiting:
            one.close()

    def __enter__(self) -> "Crowd":
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_rest) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join(30)


def test_a_crowd_that_knows_no_secret_keeps_nobody_out(cluster, secret):
    """The proof takes two round trips, in which hundreds may come."""
    node = cluster.new(*secret("secret", OLD)).start()
    descriptors = node.file_descriptors()
    with Crowd(node) as crowd:
        eventually(lambda: crowd.count > 1000, 10, "a crowd")
        other = cluster.new(*secret("secret", OLD), peers=[node]).start()
        wait_mesh([node, other])
        always(lambda: node.peers() == [other.id], 2)
        assert node.increment(5) == 5
    eventually(lambda: node.file_descriptors() <= descriptors + 3, 10, "all are gone")


def test_nobody_calls_whom_a_stranger_announces(cluster, secret):
    """Who is called hears a proof, and could show it to another node as if it were his own."""
    node = cluster.new(*secret("secret", OLD), discover="loopback").start()
    with socket.create_server(("127.0.0.1", 0)) as trap:
        stranger = cluster.new("--listen", f"127.0.0.1:{free_port()}", discover="loopback")
        stranger.flags += ["--node-id", f"localhost:{trap.getsockname()[1]}"]
        stranger.start(wait=False)
        eventually(lambda: node.log_lines("its peer secret does not match"), 10)
        trap.settimeout(2)
        with pytest.raises(socket.timeout):
            trap.accept()
    other = cluster.new(*secret("secret", OLD), discover="loopback").start()
    wait_mesh([node, other])


def pass_on(listener: socket.socket, node, pair) -> None:
    """Between two nodes, with a TLS session with each: reads along, and could say what it likes."""
    ours, theirs = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    ours.load_cert_chain(pair.cert, pair.key)
    theirs.check_hostname, theirs.verify_mode = False, ssl.CERT_NONE
    with contextlib.suppress(OSError):
        while True:
            came = ours.wrap_socket(listener.accept()[0], server_side=True)
            ends = [came, theirs.wrap_socket(node.connect())]
            for source, target in (ends, ends[::-1]):
                threading.Thread(target=pass_all, args=(source, target), daemon=True).start()


def pass_all(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError, ValueError):
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)


def test_nobody_between_two_nodes_passes_the_proof_on(cluster, secret, tmp_path):
    """Without authorities any certificate will do, so the secret has to show that the session is the same."""
    pair = Authority(tmp_path).vouch("node")
    flags = [*secret("secret", OLD), "--tls-cert", pair.cert, "--tls-key", pair.key]
    node = cluster.new(*flags).start()
    with socket.create_server(("127.0.0.1", 0)) as between:
        threading.Thread(target=pass_on, args=(between, node, pair), daemon=True).start()
        other = cluster.new(*flags, "--peers", f"localhost:{between.getsockname()[1]}").start()
        eventually(lambda: node.log_lines("peer secret mismatch"), 10)
        assert node.peers() == other.peers() == []


def test_cr_only_file_that_is_a_valid_secret_logs_a_warning(cluster):
    path = cluster.folder / "secret"
    path.write_text(f"{OLD}\r{OLD}\r")
    node = cluster.new("--peer-secret-file", path).start()
    assert [line.level for line in node.log_lines("CR-only")] == ["warn"]


@pytest.mark.parametrize("text, reason", [("", "no secret"), ("too short\n", "at least 16 bytes"),
                                          (f"# comment\r{OLD}\r", "CR-only"),
                                          ("s" * 1025, "at most 1,024 bytes"), (f"{OLD}\n" * 9, "more than 8")])
def test_file_that_is_no_secret_ends_the_start(tmp_path, text, reason):
    path = tmp_path / "secret"
    path.write_text(text)
    line = fails(2, "serve", "--peer-secret-file", path, "--data-dir", "none")
    assert str(path) in line and reason in line and (not text or text.strip()[:8] not in line.replace(str(path), ""))
    assert "No such file" in fails(2, "serve", "--peer-secret-file", tmp_path / "none", "--data-dir", "none")


COMMENT, BOM = "# the secret of the cluster", "\ufeff"


def test_a_shared_comment_is_not_a_shared_secret(cluster, secret):
    first = cluster.new(*secret("a", COMMENT, OLD)).start()
    second = cluster.new(*secret("b", COMMENT, OTHER), peers=[first]).start()
    eventually(lambda: first.log_lines("peer secret mismatch"), 10)
    assert first.peers() == second.peers() == []


@pytest.mark.parametrize("lines, over_tls", [
    ([BOM + OLD], False), ([OLD + " "], False), ([COMMENT, OLD], False), (["#0123456789abcdef"], False),
    ([BOM + COMMENT + "\r", OLD + " \r"], True)], ids=["bom", "blank", "comment", "hash", "all"])
def test_odd_secret_files_upgrade_node_by_node(cluster, secret, tmp_path, lines, over_tls):
    flags = [*Cluster.QUICK, *secret("secret", *lines)]
    if over_tls:
        pair = Authority(tmp_path).vouch("node")
        flags += ["--tls-cert", pair.cert, "--tls-key", pair.key]
    nodes = []
    for _ in range(3):
        nodes.append(cluster.new(*flags, peers=nodes[:1]))
        nodes[-1].program = previous_release()
        nodes[-1].start()
    wait_mesh(nodes)
    for upgraded, node in enumerate(nodes, 1):
        node.stop()
        node.program = QUIPU
        node.start()
        wait_mesh(nodes)
        node.increment(1)
        wait_counts(nodes, upgraded)


def test_files_that_differ_in_blanks_and_comments_hold_the_same_secret(cluster, secret):
    """Each node can only dial the one before it at first, so each release dials and accepts."""
    nodes = []
    for program, lines in ((QUIPU, [OLD + " "]), (previous_release(), [BOM + OLD]), (QUIPU, [COMMENT, "\t" + OLD]),
                           (QUIPU, [OLD])):
        nodes.append(cluster.new(*Cluster.QUICK, *secret(f"secret{len(nodes)}", *lines), peers=nodes[-1:]))
        nodes[-1].program = program
        nodes[-1].start()
    wait_mesh(nodes)
    assert not any(node.log_lines("peer secret mismatch") for node in nodes)
