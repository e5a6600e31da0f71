# SPDX-License-Identifier: Apache-2.0
"""TLS on the one port: what holds without it holds with it, and who may come in."""
import os
import random
import re
import select
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import tempfile
import time

import pytest
import redis

from books import count_each
from canary import Canary
from certificates import Authority, Visitor
from cluster import QUIPU, ROOT, clean_environment, wait_counts, wait_mesh
from programs import needs
from raw_resp import Raw, encode
from stranger import send
from test_cli import fails, out
from test_users import memory_has, password, users_text  # noqa: F401, a fixture
from waiting import SLOW, always, eventually

PATIENCE_S = 10
UNREAD_BYTES = 8 << 20


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("tls"))


@pytest.fixture(scope="module")
def stranger(tmp_path_factory):
    """An authority that no node believes."""
    return Authority(tmp_path_factory.mktemp("stranger"))


def flags_of(pair, authority=None, *more) -> list:
    return ["--tls-cert", pair.cert, "--tls-key", pair.key, *(["--tls-ca", authority.ca] if authority else []), *more]


@pytest.fixture
def node(cluster, authority):
    """Its clients speak TLS unless a test says otherwise."""
    made = cluster.new(*flags_of(authority.vouch("node")), "--max-client-memory", 8 * UNREAD_BYTES)
    made.visitor = Visitor(authority)
    made.http = made.new_http()
    made.start()
    made.wait_ready()
    return made


def wrapped(node, **options) -> ssl.SSLSocket:
    return node.visitor.context.wrap_socket(node.connect(), server_hostname="localhost", **options)


def is_closed(stream: socket.socket) -> bool:
    """By the node; what it said before does not matter."""
    try:
        while select.select([stream], [], [], 0)[0]:
            if not stream.recv(65536):
                return True
    except OSError:
        return True
    return False


# --- clients as they are

def test_every_client_speaks_it_and_plain_ones_go_on(node, authority):
    words = [needs("redis-cli"), "-h", "localhost", "-p", str(node.port), "--tls", "--cacert", authority.ca]
    cli = subprocess.run([*words, "INCR", "hits"], capture_output=True, text=True, timeout=20, check=True)
    assert cli.stdout == "1\n"
    assert node.redis().incr("hits") == 2
    assert node.http.post("/v1/counters/hits/increment", {}).json["value"] == 3
    assert out("incr", "hits", *node.visitor.words, node=node) == "4\n"
    assert out("get", "hits", node=node, environment={"QUIPU_TLS": "1", "QUIPU_TLS_CA": str(authority.ca)}) == "4\n"
    node.visitor = None
    assert node.redis().incr("hits") == 5
    assert node.new_http().get("/count?counter=hits").json == {"count": 5}


def test_versions_before_1_2_are_refused(node, authority):
    for version, is_taken in (("-tls1_1", False), ("-tls1_2", True), ("-tls1_3", True)):
        words = ["openssl", "s_client", "-connect", f"localhost:{node.port}", "-CAfile", authority.ca, version,
                 "-cipher", "ALL:@SECLEVEL=0", "-verify_return_error"]
        run = subprocess.run(words, input=b"", capture_output=True, timeout=20, check=False)
        assert (run.returncode == 0) == is_taken, (version, run.stderr)


def test_answers_come_as_they_do_without(node):
    """The same commands, cut anywhere into records, pipelined, answered in order and byte for byte."""
    commands = b"".join(map(encode, (("SET", "a", 5), ("INCR", "a"), ("GET", "a"), ("NOPE",), ("DEL", "a"))))
    expected = b"+OK\r\n:6\r\n$1\r\n6\r\n-ERR unknown command 'NOPE', with args beginning with: \r\n:1\r\n"
    for piece in (1, 3, 17, len(commands)):
        stream = wrapped(node)
        for at in range(0, len(commands), piece):
            stream.sendall(commands[at:at + piece])
        heard = b""
        while len(heard) < len(expected):
            heard += stream.recv(65536)
        assert heard == expected
        stream.close()


def test_long_commands_and_long_replies(node, canary):
    """More than a record, a read and a buffer hold, both ways; and more replies than the node holds for a client."""
    client = Raw("localhost", node.port, tls=node.visitor.context)
    names = [f"{i:04}-{'x' * 1000}" for i in range(2000)]
    assert client.ask("MSET", *(word for i, name in enumerate(names) for word in (name, i + 1000))) == b"+OK\r\n"
    values = b"*2000\r\n" + b"".join(b"$4\r\n%d\r\n" % (i + 1000) for i in range(2000))
    assert client.ask("MGET", *names) == values
    times = 4 * UNREAD_BYTES // (2000 * 1010)
    client.socket.sendall(encode(("KEYS", "*-x*")) * times + encode(("MGET", *names)))
    for _ in range(times):
        assert client.stream.readline() == b"*2000\r\n"
        listed = client.stream.read(2000 * (len("$1005\r\n") + 1005 + 2)).split(b"\r\n")[1::2]
        assert sorted(listed) == [name.encode() for name in names]
    assert client.read() == values
    client.close()


def test_who_has_said_all_still_gets_his_replies(node):
    """He may say so with or without TLS's own word for it."""
    for says_it in (True, False):
        stream = wrapped(node)
        stream.sendall(encode(("INCR", "last")) * 1000)
        if says_it:
            raw = socket.socket(fileno=os.dup(stream.fileno()))
            with pytest.raises((ssl.SSLError, OSError)):  # unwrap wants to hear the same word, and hears replies
                stream.unwrap()
            raw.close()
        else:
            socket.socket.shutdown(stream, socket.SHUT_WR)
    eventually(lambda: node.redis().get("last") == b"2000", 5)


def test_nobody_waits_for_an_acknowledgement(node):
    """A client that leaves Nagle's algorithm on would wait 40 ms for it between handshake and first command."""
    def first_answer() -> float:
        began = time.monotonic()
        stream = wrapped(node)
        stream.sendall(b"PING\r\n")
        assert stream.recv(100) == b"+PONG\r\n"
        stream.close()
        return time.monotonic() - began
    assert min(first_answer() for _ in range(20)) < 0.035 * SLOW


def test_an_http_answer_that_ends_with_its_connection_is_whole(node):
    """The end is said, so that a client can tell it from somebody who cut the line."""
    stream = wrapped(node, suppress_ragged_eofs=False)
    stream.sendall(b"GET /ping HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
    answer = b""
    while part := stream.recv(65536):
        answer += part
    assert answer.startswith(b"HTTP/1.1 200 ")
    stream.close()


# --- hostile ones

def client_hello(authority) -> bytes:
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = Visitor(authority).context.wrap_bio(incoming, outgoing, server_hostname="localhost")
    with pytest.raises(ssl.SSLWantReadError):
        session.do_handshake()
    return outgoing.read()


def test_garbage_in_and_after_the_handshake(node, authority, canary):
    hello = client_hello(authority)
    for cut in range(1, len(hello), 7):
        send(node, hello[:cut])
        send(node, hello[:cut] + random.randbytes(100))
    send(node, hello + random.randbytes(70000))
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        for garbage in (random.randbytes(3000), b"\x17\x03\x03\x00\x20" + random.randbytes(32),
                        b"INCR smuggled\r\n", b"\x16" * 50):
            context = Visitor(authority).context
            context.minimum_version = context.maximum_version = version
            stream = context.wrap_socket(node.connect(), server_hostname="localhost")
            stream.sendall(b"INCR before\r\n")
            assert stream.recv(100).startswith(b":")
            raw = socket.socket(fileno=stream.detach())
            raw.sendall(garbage)
            eventually(lambda raw=raw: is_closed(raw), 5, "a broken session ends")
            raw.close()
    assert node.redis().get("smuggled") is None
    assert node.log_lines("TLS: ")


def test_half_handshakes_are_closed_after_ten_seconds(node, authority, canary):
    """Silent, or a byte a second; and one that takes no reply. After the handshake a client may stay silent."""
    hello = client_hello(authority)
    silent, slow, shaken, deaf = node.connect(), node.connect(), wrapped(node), wrapped(node)
    silent.sendall(hello[:100])
    deaf.setblocking(False)
    request, began, sent = encode(("MGET", *["canary"] * 10000)), time.monotonic(), 0
    open_ones = {silent, slow}
    closed_after = {}
    while open_ones and time.monotonic() - began < 2 * PATIENCE_S * SLOW:
        if slow in open_ones and time.monotonic() - began > sent:
            try:
                slow.sendall(hello[sent:sent + 1])
            except OSError:
                pass
            sent += 1
        try:
            deaf.send(request)
        except OSError:
            pass
        for stream in list(open_ones):
            if is_closed(stream):
                open_ones.remove(stream)
                closed_after[stream] = time.monotonic() - began
        select.select([], [], [], 0.05)
    assert not open_ones
    assert all(PATIENCE_S - 1 < seconds < (PATIENCE_S + 3) * SLOW for seconds in closed_after.values()), closed_after
    eventually(lambda: node.log_lines("did not read its replies"), 2 * PATIENCE_S)
    assert not is_closed(shaken)
    for stream in (silent, slow, shaken, deaf):
        stream.close()


def test_clients_that_stop_in_the_middle(node, authority, canary):
    """A thousand connections, each left at another point, half of them with a reset."""
    hello = client_hello(authority)
    for i in range(1000):
        stream = node.connect()
        stream.sendall(hello[:1 + i % len(hello)] if i % 3 else hello)
        if i % 2:
            stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        stream.close()
    for i in range(100):
        stream = wrapped(node)
        stream.sendall(encode(("MGET", *["canary"] * 1000)) * (i % 5))
        socket.socket(fileno=stream.detach()).close()


def test_passwords_are_not_kept_by_tls(cluster, authority, users_text):  # noqa: F811
    file = cluster.folder / "users"
    file.write_text(users_text)
    node = cluster.new(*flags_of(authority.vouch("node")), "--users-file", file).start()
    client = Raw("localhost", node.port, tls=Visitor(authority).context)
    for secret in (password("ann"), "wrong-and-long-password"):
        client.ask("AUTH", "ann", secret)
        for byte in encode(("AUTH", "ann", secret)):
            client.socket.sendall(bytes([byte]))
        client.read()
        eventually(lambda secret=secret: not memory_has(node.pid, secret.encode()), 5, f"{secret} is gone")
    client.close()


# --- certificates

def test_who_needs_a_certificate(cluster, authority, stranger):
    pair = authority.vouch("node")
    good, bad = authority.vouch("client", "clientAuth"), stranger.vouch("client", "clientAuth")
    visitors = {"good": Visitor(authority, good), "bad": Visitor(authority, bad), "none": Visitor(authority),
                "plain": None}
    for how, let_in in (("no", {"good", "bad", "none", "plain"}), ("optional", {"good", "none", "plain"}),
                        ("required", {"good"})):
        node = cluster.new(*flags_of(pair, authority, "--tls-client-auth", how))
        node.visitor = visitors["good"]
        node.http = node.new_http()
        node.start()
        for name, node.visitor in visitors.items():
            try:
                taken = node.redis().incr("a") > 0
            except OSError:
                taken = False
            except Exception as error:  # redis-py has errors of its own for a closed connection
                assert "onnection" in str(error) or "SSL" in str(error) or "Error" in str(error), error
                taken = False
            assert taken == (name in let_in), (how, name)
        node.stop()


def test_quipu_asks_nobody_else_than_it_means(node, authority, stranger):
    assert "issuer" in fails(1, "incr", "a", "--tls", node=node)
    assert "TLS" in fails(1, "incr", "a", "--tls-ca", stranger.ca, node=node)
    assert "/nowhere" in fails(1, "incr", "a", "--tls-ca", "/nowhere", node=node)
    assert "--tls-key" in fails(2, "incr", "a", "--tls-cert", authority.ca, node=node)
    node.visitor = None
    assert node.redis().get("a") is None
    other = authority.vouch("other", hosts="DNS:other.example")
    shutil.copy(other.cert, authority.folder / "node.pem")
    shutil.copy(other.key, authority.folder / "node.key")
    node.process.signal(signal.SIGHUP)
    eventually(lambda: node.log_lines("SIGHUP: certificates reloaded"), 5)
    assert "name" in fails(1, "incr", "a", "--tls-ca", authority.ca, node=node)


def serial(node) -> int:
    stream = wrapped(node)
    try:
        return int(stream.getpeercert()["serialNumber"], 16)
    finally:
        stream.close()


def test_new_certificates_without_a_restart(node, authority):
    old, client = serial(node), Raw("localhost", node.port, tls=node.visitor.context)
    pair = authority.vouch("node")
    node.process.signal(signal.SIGHUP)
    new = eventually(lambda: serial(node) != old and serial(node), 5, "new connections get the new one")
    assert client.ask("INCR", "a") == b":1\r\n"  # who is there goes on
    pair.cert.write_text("nonsense")
    node.process.signal(signal.SIGHUP)
    eventually(lambda: node.log_lines("SIGHUP: the old certificates are kept"), 5)
    assert serial(node) == new
    client.close()


def test_changed_files_are_loaded_without_a_signal(cluster, authority, tmp_path):
    """Each case has its own node, so that they all wait for the same two checks."""
    old, new = authority.vouch("old"), authority.vouch("new")
    cert, key, ca = (path.read_text() for path in (new.cert, new.key, authority.ca))
    incomplete = {"old key": {"tls.crt": cert}, "cut key": {"tls.crt": cert, "tls.key": key[:100]},
                  "cut chain": {"tls.crt": cert + ca[:200], "tls.key": key},
                  "cut CA": {"tls.crt": cert, "tls.key": key, "ca.crt": ca + ca[:200]}}
    complete = {"tls.crt": cert, "tls.key": key, "ca.crt": ca}

    def write(folder, files):
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            (folder / name).write_text(text)

    def start(case):
        """On files that are laid out like the volume of a Kubernetes Secret."""
        folder = tmp_path / case
        write(folder / "1", complete | {"tls.crt": old.cert.read_text(), "tls.key": old.key.read_text()})
        (folder / "..data").symlink_to("1")
        for name in complete:
            (folder / name).symlink_to(f"..data/{name}")
        made = cluster.new("--tls-cert", folder / "tls.crt", "--tls-key", folder / "tls.key", "--tls-ca",
                           folder / "ca.crt", "--discover", "off").start()
        made.visitor = Visitor(authority)
        return made

    nodes = {case: start(case) for case in ["untouched", "swapped", *incomplete]}
    first = serial(nodes["untouched"])
    write(tmp_path / "swapped" / "2", complete)
    (tmp_path / "swapped" / "..next").symlink_to("2")
    (tmp_path / "swapped" / "..next").rename(tmp_path / "swapped" / "..data")
    for case, files in incomplete.items():
        write(tmp_path / case, files)
    eventually(lambda: serial(nodes["swapped"]) != first, 20, "the new certificate is served")
    for case in incomplete:
        eventually(lambda: nodes[case].log_lines("the old certificates are kept"), 20, case)
        assert serial(nodes[case]) == first, case

    write(tmp_path / "old key", complete)
    eventually(lambda: nodes["old key"].log_lines("certificates reloaded"), 20, "the completed pair is loaded")
    assert serial(nodes["old key"]) == serial(nodes["swapped"])
    assert {case: len(node.log_lines("TLS files changed")) for case, node in nodes.items()} == {
        "untouched": 0, "swapped": 1, "old key": 2, "cut key": 1, "cut chain": 1, "cut CA": 1}


def test_certificates_that_are_renewed_during_the_start(node):
    """The port is open before the journal is read, which takes a while here."""
    count_each(node, [f"long-{number}-{'x' * 900}" for number in range(30_000)])
    node.stop()
    node.start(wait=False)
    eventually(lambda: not node.connect().close(), 5)
    node.process.signal(signal.SIGHUP)
    node.wait_live()
    eventually(lambda: node.log_lines("SIGHUP: certificates reloaded"), 5)


@pytest.mark.parametrize("days, said", [(-1, "has expired"), (5, "expires in"), (30, None)])
def test_the_log_says_when_a_certificate_ends(cluster, authority, days, said):
    """A year after the start nobody thinks of it, and then the nodes lose each other."""
    node = cluster.new(*flags_of(authority.vouch("node", days=days))).start()
    eventually(lambda: node.log_lines("listening"), 5)
    if said:
        eventually(lambda: node.log_lines(f"node.pem {said}"), 5)
        authority.vouch("node")
        node.process.signal(signal.SIGHUP)
        eventually(lambda: node.log_lines("SIGHUP: certificates reloaded"), 5)
    assert len(node.log_lines("TLS certificate")) == (1 if said else 0)


def test_a_reload_without_certificates_ends_no_node(cluster):
    """systemd takes an end by SIGHUP for a clean one, and would not start the node again."""
    node = cluster.new(prefix=["setsid"]).start()  # a service has no terminal
    assert node.redis().incr("a") == 1
    node.process.signal(signal.SIGHUP)
    eventually(lambda: node.log_lines("SIGHUP: nothing to reload") or not node.alive, 5)
    assert node.alive and node.redis().incr("a") == 2


def test_bad_files_end_the_start(cluster, authority):
    pair, other = authority.vouch("node"), authority.vouch("other")
    for words, named in ((("--tls-cert", "/nowhere", "--tls-key", pair.key), "/nowhere"),
                         (("--tls-cert", pair.cert, "--tls-key", other.key), str(other.key)),
                         (("--tls-cert", pair.cert), "--tls-key"),
                         ((*flags_of(pair), "--tls-ca", pair.key), str(pair.key))):
        run = subprocess.run([QUIPU, "serve", "--node-id", "localhost:1", *map(str, words)], capture_output=True,
                             text=True, timeout=20, check=False, env=clean_environment(), cwd=cluster.folder)
        assert run.returncode == 2 and len(run.stderr.splitlines()) == 1 and named in run.stderr, run
    assert os.listdir(cluster.folder) == []


# --- peers

def test_nodes_with_certificates_count_together(cluster, authority):
    nodes = cluster.start(3, *cluster.QUICK, *flags_of(authority.vouch("node"), authority))
    for i, node in enumerate(nodes):
        for _ in range(20):
            node.increment(i + 1)
        node.redis().mset({f"{node.port}-{n}": n for n in range(20000)})  # more than a step of a link's writing
    wait_counts(nodes, 20 * 6)
    eventually(lambda: len({node.digest() for node in nodes}) == 1 and nodes[0].redis().dbsize() == 60001, 10)
    nodes[0].kill()
    nodes[1].increment(1)
    nodes[0].start()
    wait_mesh(nodes)
    wait_counts(nodes, 20 * 6 + 1)


def test_who_has_no_good_certificate_is_no_peer(cluster, authority, stranger):
    """Neither when it connects nor when it is connected to."""
    node = cluster.new(*cluster.QUICK, *flags_of(authority.vouch("node"), authority)).start()
    client = authority.vouch("client", "clientAuth")
    others = [cluster.new(*cluster.QUICK, *flags, peers=[node]).start() for flags in (
        [], flags_of(stranger.vouch("node")), flags_of(client), flags_of(stranger.vouch("node"), authority))]
    for other in others:
        assert node.http.post("/join", {"id": other.id}).status == 200
    eventually(lambda: len(node.log_lines("a peer must present a trusted server certificate")) >= 3, 10)
    eventually(lambda: node.log_lines("failed: TLS: "), 10)
    always(lambda: node.peers() == [] and all(other.peers() == [] for other in others), 2)


def test_a_cluster_goes_over_to_tls_one_node_at_a_time(cluster, authority):
    nodes = cluster.start(2, *cluster.QUICK)
    pair, total = authority.vouch("node"), 0
    for flags in (flags_of(pair), flags_of(pair, authority)):
        for node in nodes:
            node.stop()
            node.start(*flags)
            wait_mesh(nodes)
            node.increment(1)
            total += 1
            wait_counts(nodes, total)


def test_a_canary_over_tls(node):
    with Canary(node):
        for _ in range(200):
            wrapped(node).close()


def test_backup_comes_whole_over_tls(node, tmp_path):
    """Longer than what is sent at once, and than what TLS puts into a record."""
    node.redis().mset({f"a counter with a name of some length {number}": number for number in range(30_000)})
    out("backup", tmp_path / "backup.tar", *node.visitor.words, node=node)
    assert "30000 counters" in out("restore", tmp_path / "backup.tar", tmp_path / "data").replace(",", "")


def start_as_visitor(node, authority):
    node.visitor = Visitor(authority)
    node.http = node.new_http()
    return node.start()


def test_tls_only_refuses_plaintext_clients_and_peers(cluster, authority):
    flags = [*flags_of(authority.vouch("node")), "--tls-only"]
    node = start_as_visitor(cluster.new(*flags), authority)
    peer = start_as_visitor(cluster.new(*flags, peers=[node]), authority)
    wait_mesh([node, peer])
    cluster.new(peers=[node]).start()
    eventually(lambda: node.log_lines("does not use TLS"), 10)
    with pytest.raises(redis.ResponseError, match="only TLS"):
        redis.Redis(node.host, node.port).incr("a")
    assert "400: This node accepts only TLS" in fails(1, "incr", "a", node=node)
    assert node.redis().incr("a") == 1 and node.peers() == [peer.id]
    assert "--tls-cert" in fails(2, "serve", "--tls-only")


@pytest.mark.parametrize("days, expected", [(-1, "has expired"), (5, "expires in [45] days"), (30, None)])
def test_warning_about_an_expiring_ca(cluster, authority, tmp_path, days, expected):
    ca = tmp_path / "ca.pem"
    authority.openssl("x509", "-in", authority.ca, "-signkey", authority.key, "-days", days, "-out", ca)
    node = cluster.new(*flags_of(authority.vouch("node")), "--tls-ca", ca).start()
    node.stop()
    assert len(node.log_lines(f"CA certificate in .*ca.pem {expected or ''}")) == (1 if expected else 0)


@pytest.mark.skipif(os.geteuid() != 0, reason="running the node as another user needs root")
def test_recipe_gives_files_that_the_service_can_read(cluster):
    blocks = [re.search(r"```sh\n(.*?)```", (ROOT / "docs" / page).read_text().split(heading)[1], re.DOTALL)[1]
              for page, heading in (("reference/security.md", "## Create certificates"), ("SECURITY.md", "## TLS"))]
    with tempfile.TemporaryDirectory() as folder:  # that user cannot enter tmp_path
        os.chmod(folder, 0o755)
        recipe = "".join(blocks).replace("/etc/quipu", f"{folder}/etc").replace("-g quipu", "-g nogroup")
        subprocess.run(["bash", "-ec", "umask 022; mkdir etc\n" + recipe], cwd=folder, check=True, capture_output=True)
        node = cluster.new("--data-dir", "none", "--config", f"{folder}/etc/quipu.conf")
        node.program = shutil.copy(QUIPU, folder)
        node.prefix = [needs("setpriv"), "--reuid=nobody", "--regid=nogroup", "--clear-groups"]
        assert node.start().metric('quipu_certificate_expiry_timestamp_seconds{certificate="node"}') > time.time()
        node.stop()
