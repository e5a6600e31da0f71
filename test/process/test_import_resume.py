# SPDX-License-Identifier: Apache-2.0
"""An import that adds is interrupted, and is resumed as its message says. Each row must count once."""
import contextlib
import http.server
import json
import re
import socket
import socketserver
import subprocess
import threading
import time

import pytest

from cluster import QUIPU, clean_environment, wait_digests
from sharding import all_nodes, start_shards
from support.budgets import RespBudgets
from support.cli import run_quipu
from support.levels import wait_strict
from support.tables import counters, run
from waiting import eventually

ROWS, NAMES = 12000, 40
TEXT = ("name,value\n" + "".join(f"n{at % NAMES},1\n" for at in range(ROWS))).encode()
ONCE = {f"n{at}": ROWS // NAMES for at in range(NAMES)}


@contextlib.contextmanager
def breaking_relay(node, word, count, act):
    """A proxy that passes nothing on once the client has sent the word `count` times. It calls `act` with a function
    that delivers the bytes which include that word and waits for the node's reply, and then closes the connection."""
    sent = bytearray()

    def pass_replies(server, client, is_broken, replies):
        with contextlib.suppress(OSError):
            while data := server.recv(1 << 16):
                replies.extend(data) if is_broken.is_set() else client.sendall(data)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            is_broken, replies = threading.Event(), bytearray()
            server = socket.create_connection((node.host, node.port))
            threading.Thread(target=pass_replies, args=(server, self.request, is_broken, replies), daemon=True).start()
            while data := self.request.recv(1 << 16):
                sent.extend(data)
                if sent.count(word) >= count:
                    break
                server.sendall(data)

            def deliver():
                server.sendall(data + b"ECHO delivered\r\n")
                eventually(lambda: b"delivered" in replies, 20)
            is_broken.set()
            if data:
                act(deliver)
            else:
                server.shutdown(socket.SHUT_RDWR)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{proxy.server_address[1]}"
        finally:
            proxy.shutdown()


def interrupt(node, *words, act, data=None, word=b"EXEC", count=2):
    """Returns the options that the message names."""
    with breaking_relay(node, word, count, act) as address:
        result = subprocess.run([QUIPU, "import", *map(str, words), "--node", address], input=data, capture_output=True,
                                timeout=60, check=False, env=clean_environment())
    assert (result.returncode, result.stdout) == (1, b""), result.stderr
    return re.search(r"command with (--resume \w+)", result.stderr.decode())[1].split()


def apply_and_kill(node):
    return lambda deliver: (deliver(), node.kill())


@pytest.fixture
def path(tmp_path):
    (tmp_path / "rows.csv").write_bytes(TEXT)
    return tmp_path / "rows.csv"


@pytest.mark.parametrize("is_applied", [True, False])
@pytest.mark.parametrize("source", ["file", "pipe", "pipe, then file"])
def test_the_node_is_killed(cluster, path, source, is_applied):
    node = cluster.new().start()
    first, second = ([path] if "pipe" not in source else []), ([path] if "file" in source else [])
    resume = interrupt(node, *first, data=TEXT, act=apply_and_kill(node) if is_applied else lambda _: node.kill())
    node.start()
    assert run(node, "import", *second, *resume, data=TEXT).returncode == 0 and counters(node) == ONCE
    again = run(node, "import", *second, *resume, data=TEXT)
    assert again.returncode == 1 and b"has finished" in again.stderr and counters(node) == ONCE
    assert run(node, "import", path).returncode == 0 and counters(node) == {name: 2 * ONCE[name] for name in ONCE}


def test_a_resumed_import_is_interrupted_too(cluster, path):
    node = cluster.new().start()
    resume = interrupt(node, path, "--db", 3, act=lambda deliver: deliver())
    assert interrupt(node, path, "--db", 3, *resume, act=lambda deliver: deliver(), count=1) == resume
    report = json.loads(run(node, "import", path, "--db", 3, *resume, "--json").stdout)
    assert report["added"] == ROWS > report["before_resuming"] > 0
    assert node.redis(db=3).mget(ONCE) == [b"%d" % count for count in ONCE.values()] and counters(node) == {}


def test_other_rows_cannot_resume_it(cluster, path):
    node, other = cluster.new().start(), path.with_name("other.csv")
    resume = interrupt(node, path, act=lambda deliver: deliver())
    before = counters(node)
    for text in TEXT.replace(b"n", b"m").replace(b"mame", b"name"), TEXT.replace(b"n7,1", b"n7,2", 1), TEXT[:11 + 500]:
        other.write_bytes(text)
        refused = run(node, "import", other, *resume)
        assert refused.returncode == 1 and b"the rows differ" in refused.stderr and counters(node) == before
    assert b"the rows differ" in run(node, "import", path, "--match", "n1*", *resume).stderr
    assert run(node, "import", path, *resume).returncode == 0 and counters(node) == ONCE


def test_the_command_is_killed(cluster, path):
    node = cluster.new().start()
    with subprocess.Popen([QUIPU, "import", "--node", node.id], stdin=subprocess.PIPE, bufsize=0,
                          env=clean_environment()) as process:
        process.stdin.write(b"".join(TEXT.splitlines(keepends=True)[:2001]))
        eventually(lambda: node.redis().get("n0") == b"50", 10)
        process.kill()
    found = run(node, "list", "quipu:import:").stdout.decode().split(":")[2]
    assert run(node, "import", path, "--resume", found).returncode == 0 and counters(node) == ONCE


def test_an_import_that_no_peer_has_can_be_resumed_after_its_end(cluster, path):
    first, second = wait_strict(cluster.start(2, *cluster.QUICK, "--consistency", "local"))
    second.kill()
    result = run(first, "import", path)
    resume = re.search(r"no peer .* (--resume \w+)", result.stderr.decode())[1].split()
    assert result.returncode == 0
    second.start()
    assert run(second, "import", path, *resume).returncode == 0 and counters(second) == ONCE


def test_a_pipe_adds_nothing_of_a_batch_with_a_key_that_exists(cluster):
    node = cluster.new().start()
    node.redis().mset({"count": 5, "text": "x"})
    result = run(node, "import", data=run(node, "export").stdout)
    assert result.returncode == 1 and b"--set" in result.stderr and b"stopped before line 1" in result.stderr
    assert node.redis().keys("*import*") == [] and node.redis().get("count") == b"5"


def test_a_batch_that_arrives_after_the_resumption_is_dropped(cluster, path):
    node, late = cluster.new().start(), []
    resume = interrupt(node, path, act=late.append)
    assert run(node, "import", path, *resume).returncode == 0
    late[0]()
    assert counters(node) == ONCE


@pytest.mark.parametrize("level", ["exact", "local"])
def test_a_member_that_may_hold_a_batch_is_awaited(cluster, path, level):
    first, *others = wait_strict(cluster.start(3, *cluster.QUICK, "--consistency", level))

    def apply_only_on_the_first(deliver):
        for node in others:
            node.kill()
        deliver()
        first.kill()
    resume = interrupt(first, path, act=apply_only_on_the_first)
    for node in others:
        node.start()
    refused = run(others[0], "import", path, *resume)
    assert refused.returncode == 1 and f"the member {first.id} does not answer".encode() in refused.stderr
    first.start()
    assert run(others[0], "import", path, *resume).returncode == 0
    wait_digests([first, *others], 20)
    assert counters(first) == ONCE


def test_rows_that_a_lost_node_has_acknowledged_are_added_again(cluster, path):
    first, second = wait_strict(cluster.start(2, *cluster.QUICK, "--consistency", "local"))
    with subprocess.Popen([QUIPU, "import", "--node", first.id], stdin=subprocess.PIPE, stderr=subprocess.PIPE,
                          bufsize=0, env=clean_environment()) as process:
        lines = TEXT.splitlines(keepends=True)
        process.stdin.write(b"".join(lines[:1001]))
        eventually(lambda: second.redis().get("n0") == b"25", 10)
        second.kill()
        process.stdin.write(b"".join(lines[1001:4001]))
        eventually(lambda: first.redis().get("n0") == b"100", 10)
        first.kill()
        errors = process.communicate(b"".join(lines[4001:5001]), timeout=60)[1].decode()
    second.start()
    eventually(lambda: run(second, "forget", first.id, "--override-vote").returncode == 0, 20)
    assert run(second, "import", path, *re.search(r"--resume \w+", errors)[0].split()).returncode == 0
    assert counters(second) == ONCE


def test_a_shard_is_killed(cluster, tmp_path):
    first, second = all_nodes(start_shards(cluster, 2, 1))
    with subprocess.Popen([QUIPU, "import", "--node", first.id], stdin=subprocess.PIPE, stderr=subprocess.PIPE,
                          bufsize=0, env=clean_environment()) as process:
        lines = TEXT.splitlines(keepends=True)
        process.stdin.write(b"".join(lines[:1001]))
        eventually(lambda: second.redis().dbsize() > 1, 10)
        second.kill()
        errors = process.communicate(b"".join(lines[1001:3001]), timeout=60)[1].decode()
    second.start().wait_ready()
    result = run(first, "import", *re.search(r"--resume \w+", errors)[0].split(), data=TEXT)
    assert result.returncode == 0, result.stderr
    assert counters(first) | counters(second) == ONCE


@pytest.mark.parametrize("source", ["file", "pipe"])
@pytest.mark.parametrize("word, count", [(b"EXEC", 2), (b"RESTORE", 1)])
def test_an_export_of_all_types_is_resumed(cluster, path, source, word, count):
    old, new = (wait_strict(cluster.start(1))[0] for _ in range(2))
    client = old.redis()
    client.zadd("ranking", {at: at for at in range(6000)})
    client.hset("mixed", mapping={at: at if at % 2 else f"x{at}" for at in range(3000)})
    client.mset({"a:spent": "0.5", "text": "x"})
    client.pexpireat("ranking", 4000000000000)
    client.execute_command("QUIPU.RECORD", "meter", 5, "AT", int(time.time() * 1000), "ID", "e")
    RespBudgets(old).topup("budget", "pay", 40)
    path.write_bytes(exported := run(old, "export").stdout)
    words = [path] if source == "file" else []
    count += word == b"RESTORE" and source == "file"  # the check sends it too
    resume = interrupt(new, *words, data=exported, act=lambda deliver: deliver(), word=word, count=count)
    result = run(new, "import", *words, *resume, data=exported)
    assert (result.returncode, result.stderr) == (0, b"")
    copy, original = (sorted(re.sub(rb"ids:\w+:[^\"]+", b"ids", text).splitlines())  # imported ids keep only their day
                      for text in (run(new, "export").stdout, exported))
    assert copy == original


def test_a_user_with_a_prefix_can_resume(cluster, path):
    token = cluster.folder / "token"
    token.write_text(run_quipu("create-token", cluster.folder / "users", "app", "writer", "n").stdout)
    node = cluster.new("--users-file", cluster.folder / "users").start()
    resume = interrupt(node, path, "--token-file", token, act=lambda deliver: deliver())
    assert run(node, "import", path, "--token-file", token, *resume).returncode == 0
    listed = run(node, "list", "n", "--token-file", token).stdout.decode()
    assert {name: int(value) for name, value in map(str.split, listed.splitlines())} == ONCE


def test_an_http_proxy_loses_a_response(cluster, path):
    node, posts = cluster.new().start(), []

    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            posts.append(node.http.post(self.path, self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(502 if len(posts) == 3 else posts[-1].status)
            self.end_headers()
            self.wfile.write(b"Bad Gateway" if len(posts) == 3 else json.dumps(posts[-1].json).encode())

    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        words = "import", path, "--node", f"127.0.0.1:{proxy.server_port}"
        counter = re.search(r"value of the counter (\S+)", run_quipu(*words).stderr)[1]
        resumed = run_quipu(*words, "--skip", node.redis().getdel(counter).decode())
        proxy.shutdown()
    assert resumed.returncode == 0 and counters(node) == ONCE


def test_options_that_cannot_resume(cluster, path):
    node = cluster.new().start()
    for options in ["--resume", "x"], ["--resume", "0" * 16, "--set"], ["--resume", "0" * 16, "--dry-run"]:
        assert run(node, "import", path, *options).returncode == 2
    assert b"not a pipe" in run(node, "import", "--resume", "0" * 16, data=TEXT).stderr
    assert b"no checkpoint" in run(node, "import", path, "--resume", "0" * 16).stderr and counters(node) == {}
