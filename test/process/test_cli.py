# SPDX-License-Identifier: Apache-2.0
"""The client verbs, as people and scripts call them: output, exit status, and what strangers' bytes do to neither."""
import contextlib
import fcntl
import json
import os
import pty
import random
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import termios
import threading
import time
from pathlib import Path

import pytest

from cluster import QUIPU, clean_environment, free_port, wait_counts, wait_mesh
from programs import needs
from waiting import SLOW, eventually, pass_time


def quipu(*words, node=None, environment={}, stdin=subprocess.DEVNULL, timeout=30, **options):
    variables = {"NODE_ID": node.id} if node else {}
    return subprocess.run([QUIPU, *map(str, words)], stdin=stdin, capture_output=True, timeout=timeout, check=False,
                          env=clean_environment({**variables, **environment}), **options)


def quipu_raw(*words):
    """Words may be bytes."""
    return subprocess.run([QUIPU, *words], capture_output=True, timeout=30, check=False, env=clean_environment())


def out(*words, node=None, **options) -> str:
    """The output of a call that must work and must have nothing to say on standard error."""
    run = quipu(*words, node=node, **options)
    assert run.returncode == 0 and run.stderr == b"", run
    return run.stdout.decode()


def fails(status: int, *words, node=None, **options) -> str:
    """The one line of complaint of a call that must fail."""
    run = quipu(*words, node=node, **options)
    lines = run.stderr.decode().splitlines()
    assert run.returncode == status and len(lines) == 1, run
    return lines[0]


@pytest.fixture
def node(cluster):
    return cluster.new().start()


def test_incr_and_get(node):
    assert out("incr", "hits", node=node) == "1\n"
    assert out("incr", "hits", 41, node=node) == "42\n"
    assert out("incr", "hits", "-2", node=node) == "40\n"
    assert out("get", "hits", node=node) == "40\n"
    assert out("get", "hits", "--node", node.id) == "40\n"
    assert out(f"--node={node.id}", "get", "hits") == "40\n"
    assert json.loads(out("get", "hits", "--json", node=node)) == {"name": "hits", "value": 40, "value_string": "40"}
    assert json.loads(out("incr", "--json", "hits", 2, node=node))["applied"] == 2
    out("incr", "--", "--json", 3, node=node)
    assert out("get", "hits", "--", "--json", node=node).split() == ["hits", "42", "--json", "3"]


def test_set_del_drain_and_list(node):
    assert out("list", node=node) == ""
    assert out("set", "a", 5, node=node) == "5\n"
    assert "expires_at_ms" in json.loads(out("set", "b", "-5", 60000, "--json", node=node))
    out("incr", "a", 2, node=node)
    assert sorted(out("list", node=node).splitlines()) == ["a\t7", "b\t-5"]
    assert out("list", "b", node=node) == out("list", "b*", node=node) == "b\t-5\n"
    assert out("list", "*", node=node) == out("list", node=node) and out("list", "b**", node=node) == ""
    assert json.loads(out("list", "a", "--json", node=node)) == {"name": "a", "value": 7, "value_string": "7"}
    assert out("drain", "a", node=node) == "2\n"
    assert out("del", "a", node=node) == ""
    run = quipu("del", "a", "b", node=node)
    assert run.returncode == 1 and b'no counter "a"' in run.stderr and b'"b"' not in run.stderr
    assert out("list", node=node) == ""
    assert "ttl_ms" in fails(1, "set", "a", 1, 0, node=node)


def test_long_list_comes_whole(node):
    with node.redis().pipeline(transaction=False) as pipe:
        for number in range(3500):
            pipe.incrby(f"n{number}", number)
        pipe.incr(b"\xff\x1b")
        pipe.execute()
    lines = out("list", node=node).splitlines()
    assert sorted(lines) == sorted([f"n{number}\t{number}" for number in range(3500)] + ["\\xff\\x1b\t1"])
    run = in_shell(node, "list | head -1")
    assert run.returncode == 0 and len(run.stdout.splitlines()) == 1 and run.stderr == b"", run


def test_counter_that_is_not_there(node):
    assert "nothing" in fails(1, "get", "nothing", node=node)
    out("incr", "there", node=node)
    run = quipu("get", "nothing", "there", node=node)
    assert run.returncode == 1 and run.stdout.decode().split() == ["there", "1"] and b"nothing" in run.stderr


def test_value_out_of_range(node):
    out("incr", "big", 2 ** 63 - 1, node=node)
    assert "409" in fails(1, "incr", "big", node=node)
    assert out("get", "big", node=node) == f"{2 ** 63 - 1}\n"


@pytest.mark.parametrize("name", ["a b", "a/b", "a%2Fb", "?x=1", "#", "ü€😀", "..", "-", "\x01\x1b[31m\x7f",
                                  b"\xff\xfe"], ids=repr)
def test_any_name_goes_through(node, name):
    """As an argument, percent-encoded over the wire, and never raw on a terminal."""
    raw = name if isinstance(name, bytes) else name.encode()
    run = quipu_raw("incr", "--node", node.id, "--", raw, b"6")
    assert (run.returncode, run.stdout) == (0, b"6\n"), run
    assert int(node.redis().get(raw)) == 6
    run = quipu_raw("get", "--node", node.id, "--", raw, raw)
    assert run.returncode == 0 and all(32 <= byte != 127 or byte in b"\n\t" for byte in run.stdout), run
    if any(byte < 32 or byte >= 0xfe for byte in raw):
        assert b"\\x" in run.stdout, run
    missing = quipu_raw("get", "--node", node.id, "--", raw + b"!")
    assert missing.returncode == 1 and b"\x1b" not in missing.stderr and b"\xff" not in missing.stderr


def test_peers_join_status_verify(cluster):
    nodes = sorted(cluster.start(3), key=lambda node: node.id)
    nodes[0].increment(5)
    wait_counts(nodes, 5)
    first, second, third = nodes
    assert out("peers", node=first) == f"{second.id}\n{third.id}\n"
    assert json.loads(out("peers", "--json", node=third)) == [first.id, second.id]

    text = out("status", node=second)
    assert second.id in text.splitlines()[0] and cluster.name in text.splitlines()[0]
    assert all(any(line.startswith(node.id) and "alive" in line for line in text.splitlines()) for node in nodes), text
    status = json.loads(out("status", "--json", node=second))
    assert status["node"] == second.id and {member["node"] for member in status["members"]} == {n.id for n in nodes}

    text = out("verify", node=first)
    assert "equal" in text.splitlines()[-1] and "not" not in text.splitlines()[-1]
    verdict = json.loads(out("verify", "--json", node=first))
    assert verdict["equal"] is True and len({member["digest"] for member in verdict["members"]}) == 1

    lonely = cluster.new().start()
    assert "," not in out("join", first.id, node=lonely)
    wait_mesh([*nodes, lonely], within=3)
    third.kill()
    run = quipu("verify", node=first)
    assert run.returncode == 1 and third.id.encode() in run.stderr + run.stdout


def test_verify_sees_a_difference(cluster):
    """Two nodes of one list that do not talk: a member frozen at an old value cannot be told apart, so the difference
    is made by a third that answers for one of them."""
    node = cluster.new().start()
    node.increment(5)
    answer = b'{"digest":"00000000000000000000000000000001","counters":1,"vector":{}}'
    with Stub(http(answer)) as stub:
        members = json.dumps({"node": node.id, "replica": "0", "cluster": "c", "members": [
            {"node": node.id, "state": "alive"}, {"node": stub.id, "state": "alive"}]}).encode()
        with Stub(http(members)) as front:
            run = quipu("verify", "--node", front.id)
    assert run.returncode == 1 and b"not equal" in run.stdout, run


def test_import_takes_what_list_prints(cluster, tmp_path):
    first, second = cluster.new().start(), cluster.new().start()
    names = [b"plain", b"a\\b", b"\xff\x1b tab\t", "zähler".encode(), b"\\x41"] + [b"n%d" % n for n in range(2500)]
    first.redis().mset({name: number - 3 for number, name in enumerate(names)})
    (tmp_path / "counters").write_text(out("list", node=first))
    assert out("import", tmp_path / "counters", node=second).startswith(f"{len(names) - 1} were added\nskipped 1: ")
    first.redis().delete(names[3])
    assert first.digest() == second.digest()
    run = quipu("import", node=second, stdin=open(tmp_path / "counters", "rb"))
    assert run.returncode == 0 and second.redis().get(names[-1]) == b"%d" % (2 * (len(names) - 4))


def test_import_takes_long_names(node, tmp_path):
    """In JSON a control character is six bytes, and a request has at most 1 MiB."""
    path = tmp_path / "counters"
    path.write_text("".join(f"{escaped * 1000}{number}\t1\n" for escaped in ("\\x01", '"') for number in range(1000)))
    assert out("import", path, node=node) == "2000 were added\n"


def test_import_says_where_it_stopped(node, tmp_path):
    lines = [f"n{number}\t1" for number in range(1500)]
    path = tmp_path / "counters"
    path.write_text("\n".join([*lines, "no number\tx"]))
    assert "line 1501" in fails(1, "import", path, node=node) and node.redis().dbsize() == 0
    run = quipu("import", node=node, stdin=None, input=path.read_bytes())
    assert run.returncode == 1 and b"line 1501" in run.stderr and b"lines 1 to 1000 were added" in run.stderr, run
    assert node.redis().dbsize() == 1000
    path.write_text(f"n1\t{2**63 - 1}\nn2000\t1\nn2\t{2**63 - 1}\n")
    run = quipu("import", path, node=node)
    assert run.returncode == 1
    for said in (b"n1 was not added: ", b"n2 was not added: ", b"all other lines up to line 3 were added"):
        assert said in run.stderr, run
    assert node.redis().get("n2000") == b"1"


def test_interrupted_import_says_how_far_it_came(node):
    """Who begins anew counts twice."""
    with subprocess.Popen([QUIPU, "import", "--node", node.id], stdin=subprocess.PIPE, stderr=subprocess.PIPE) as run:
        run.stdin.write(b"".join(b"n%d\t1\n" % number for number in range(1500)))
        run.stdin.flush()
        eventually(lambda: node.redis().exists("n999"), 10)
        run.send_signal(signal.SIGINT)
        assert run.wait(10) == -signal.SIGINT
        assert b"lines 1 to 1000 were added" in run.stderr.read()
    assert node.redis().dbsize() == 1000


def test_top_shows_what_changes_fastest(node):
    with subprocess.Popen([QUIPU, "bench", "--seconds", "20", "--counters", "2", "--node", node.id],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as bench:
        eventually(lambda: node.redis().exists("quipu-bench:0000000000", "quipu-bench:0000000001") == 2, 20)
        node.increment(1)
        rows = eventually(lambda: json.loads(out("top", "--json", node=node)), 20)
        bench.kill()
    assert {row["name"] for row in rows[:2]} == {"quipu-bench:0000000000", "quipu-bench:0000000001"}
    assert all(row["value"] > 0 and row["per_second"] > 0 for row in rows[:2])
    assert out("top", "nothing*", node=node) == ""


def test_top_shows_the_change_of_a_key_that_has_just_become_busy(node):
    client = node.redis()
    with subprocess.Popen([QUIPU, "top", "--json", "--node", node.id], stdout=subprocess.PIPE) as top:
        pass_time(0.3)  # usually past its first answer
        while top.poll() is None:
            client.incr("sudden")
        rows = json.load(top.stdout)
    assert [(row["name"], row["per_second"] > 0) for row in rows] == [("sudden", True)]


def test_top_shows_the_widest_change(node):
    """From one end of 64 bits to the other is more than they hold."""
    over = threading.Event()

    def swing() -> None:
        client = node.redis()
        for number in range(1000):
            client.set("a", (-2 ** 63, 2 ** 63 - 1)[number % 2])
            if over.wait(1.3):
                return
    thread = threading.Thread(target=swing)
    thread.start()
    try:
        speeds = []
        for _ in range(10):  # a sample can fall between two changes
            speeds += [row["per_second"] for row in json.loads(out("top", "--json", node=node))]
            if len(speeds) >= 2 and any(speeds):
                break
    finally:
        over.set()
        thread.join()
    assert all(speed == 0 or abs(speed) > 2 ** 61 for speed in speeds) and any(speeds), speeds


@pytest.mark.parametrize("words", [(), ("http", "--pipeline", 4, "--counters=3"), ("resp", "--pipeline=64")])
def test_bench_counts_and_leaves_nothing(cluster, words):
    node = cluster.new().start()
    other = cluster.new(peers=[node]).start()
    wait_mesh([node, other])
    found = json.loads(out("bench", *words, "--connections", 7, "--seconds", 1, "--json", node=node))
    assert found["increments"] > 0 and found["refused"] == 0
    latency = found["latency_us"]
    assert 0 < latency["p50"] <= latency["p99.9"] <= latency["max"]
    assert [member["node"] for member in found["members"]] == [other.id]
    assert out("list", node=node) == ""


def test_bench_that_keeps_its_counters_has_counted_right(node):
    found = json.loads(out("bench", "--counters", 10, "--seconds", 1, "--keep", "--json", node=node))
    counters = [line.split("\t") for line in out("list", "quipu-bench:0", node=node).splitlines()]
    assert len(counters) == 10 and sum(int(value) for _, value in counters) == found["increments"]


def test_bench_says_what_it_saw_of_a_node_that_went(node):
    bench = subprocess.Popen([QUIPU, "bench", "--seconds", "60", "--node", node.id], stderr=subprocess.PIPE)
    eventually(lambda: node.count("quipu-bench:0000000001") > 0, 10)
    node.kill()
    assert b"no response from" in bench.communicate(timeout=20)[1] and bench.returncode == 1


@pytest.mark.parametrize("words, hint", [
    (["bench", "--seconds", "0"], "1 to 86400"), (["bench", "--second", "1"], "quipu bench --help"),
    (["bench", "--pipeline"], "1 to 10000"), (["bench", "smtp"], "smtp"),
    ([], "subcommand"), (["gett", "x"], "did you mean get"), (["nothing"], "see quipu --help"), (["get"], "missing"),
    (["incr"], "missing"), (["incr", "a", "1", "2"], "many"),
    (["incr", "a", "x"], "x"), (["incr", "a", "1,5"], "1,5"), (["incr", "a", "9223372036854775808"], "922"),
    (["get", ""], "0 bytes"), (["get", "n" * 1025], "1025"), (["get", "a", "--node", "non sense"], "non sense"),
    (["get", "a", "--node"], "--node"), (["get", "a", "--colour"], "--colour"), (["join", "nonsense"], "nonsense"),
    (["peers", "x"], "many"), (["help", "nonsense"], "nonsense"),
    (["\x1b[31m"], "\\x1b"), (["set", "a"], "missing"), (["set", "a", "1", "x"], "TTL: "),
    (["del", "a", ""], "0 bytes"), (["drain"], "missing"), (["list", "a", "b"], "many"), (["list", "n" * 1025], "1025"),
])
def test_usage_is_status_2_and_one_line(words, hint):
    line = fails(2, *words)
    assert hint in line and "\x1b" not in line, line


def test_help_and_version():
    for words in (["--help"], ["help"], ["get", "--help"], ["help", "serve"], ["serve", "--help"], ["-h"]):
        assert "usage: quipu" in out(*words)
    for words in (["--version"], ["-V"], ["get", "--version"]):
        assert out(*words).startswith("quipu ")
    for verb in ("serve", "get", "incr", "set", "del", "drain", "list", "watch", "peers", "join", "status", "verify",
                 "bench", "backup", "restore", "check", "top", "import"):
        assert verb in out("--help") and verb in out("help", verb)


def test_nobody_there():
    port = free_port()
    line = fails(1, "get", "a", "--node", f"localhost:{port}")
    assert f"localhost:{port}" in line and "refused" in line
    assert "may or may not" not in fails(1, "incr", "a", "--node", f"localhost:{port}")
    assert fails(1, "get", "a", "--node", "no-such-host.invalid:1")


# --- terminals and pipes

class Terminal:
    """A call on a terminal of 200 columns; `shown` is what has come so far."""

    def __init__(self, *words, node, environment={}):
        self.leader, follower = pty.openpty()
        fcntl.ioctl(follower, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 200, 0, 0))
        self.process = subprocess.Popen(
            [QUIPU, *words], stdin=follower, stdout=follower, stderr=follower,
            env=clean_environment({"NODE_ID": node.id, "TERM": "xterm", **environment}))
        os.close(follower)
        self.shown = ""

    def read(self) -> bool:
        """Some more. False: it has ended."""
        with contextlib.suppress(OSError):
            chunk = os.read(self.leader, 4096)
            self.shown += chunk.decode()
            return bool(chunk)
        return False

    def read_all(self) -> int:
        """Returns the exit status."""
        while self.read():
            pass
        os.close(self.leader)
        return self.process.wait(10)


def on_terminal(*words, node, environment={}) -> str:
    terminal = Terminal(*words, node=node, environment=environment)
    assert terminal.read_all() == 0
    return terminal.shown


def test_verify_says_for_whom_it_waits(cluster):
    """A frozen member may be a large one that is busy, so it gets its time; but nobody has to guess what is going on.
    Off a terminal it says nothing before the end."""
    first, second = cluster.start(2)
    second.freeze()
    off = subprocess.Popen([QUIPU, "verify", "--node", first.id], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                           env=clean_environment())
    began = time.monotonic()
    terminal = Terminal("verify", node=first)
    while f"waiting for {second.id} (2 s)" not in terminal.shown:
        assert terminal.read(), terminal.shown
    assert f"waiting for {second.id} (1 s)" in terminal.shown
    assert "of 2 members" in terminal.shown and time.monotonic() - began < 5 * SLOW
    second.thaw()
    assert terminal.read_all() == 0
    last = terminal.shown.rsplit("\r\x1b[K", 1)[1]
    assert "waiting" not in last and "equal: 2 members" in last, "the line is wiped before the table comes"
    output, complaint = off.communicate(timeout=10)
    assert off.returncode == 0 and complaint == b"" and b"waiting" not in output


def test_who_waits_for_a_node_is_told_so(node):
    node.freeze()
    terminal = Terminal("incr", "hits", node=node)
    while f"waiting for {node.id} (2 s)" not in terminal.shown:
        assert terminal.read(), terminal.shown
    node.thaw()
    assert terminal.read_all() == 0 and terminal.shown.rsplit("\r\x1b[K", 1)[1].strip() == "1"


def test_status_counts_keys_on_a_terminal(node):
    node.redis().hset("hash", mapping=dict.fromkeys(range(9), 1))
    node.redis(db=3).incr("counter")
    lines = on_terminal("status", node=node, environment={"NO_COLOR": "1"}).splitlines()
    at = next(at for at, line in enumerate(lines) if "KEYS" in line)
    assert lines[at + 1].split()[-3] == "2"


def test_tables_and_colour_only_on_a_terminal(cluster):
    nodes = cluster.start(2)
    assert "\x1b[" not in out("status", node=nodes[0])
    shown = on_terminal("status", node=nodes[0])
    assert "\x1b[" in shown and "NODE" in shown
    assert "\x1b[" not in on_terminal("status", node=nodes[0], environment={"NO_COLOR": "1"})
    assert "\x1b[" not in on_terminal("status", node=nodes[0], environment={"TERM": "dumb"})


def in_shell(node, words: str):
    return subprocess.run(f"'{QUIPU}' {words}", shell=True, capture_output=True, timeout=60, check=False,
                          env=clean_environment({"NODE_ID": node.id}))


def test_reader_that_goes_away_and_closed_streams(node):
    out("incr", "a", node=node)
    run = in_shell(node, f"get {'a ' * 3000} | head -1")
    assert run.returncode == 0 and len(run.stdout.splitlines()) == 1 and run.stderr == b"", run
    run = in_shell(node, "get a <&-")
    assert (run.returncode, run.stdout) == (0, b"1\n"), run
    run = in_shell(node, "get a >/dev/full")
    assert run.returncode == 1 and len(run.stderr.splitlines()) == 1, run


# --- hostile servers

class Stub:
    """A server that says the same to everybody: what `answer` yields, as long as the client stays."""

    def __init__(self, answer):
        self.answer = answer
        self.server = socket.create_server(("127.0.0.1", free_port()))
        self.id = f"localhost:{self.server.getsockname()[1]}"
        self.thread = threading.Thread(target=self.serve, daemon=True)

    def serve(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self.server.accept()
                with connection, contextlib.suppress(OSError):
                    connection.settimeout(20 * SLOW)
                    connection.recv(65536)
                    for piece in self.answer():
                        connection.sendall(piece)

    def __enter__(self) -> "Stub":
        self.thread.start()
        return self

    def __exit__(self, *_rest) -> None:
        self.server.shutdown(socket.SHUT_RDWR)
        self.server.close()
        self.thread.join(30)


def http(body: bytes, head: bytes = b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n"):
    return lambda: [head + b"Content-Length: %d\r\n\r\n" % len(body) + body]


def endless(piece: bytes, first: bytes = b""):
    def answer():
        yield first
        while True:
            yield piece
    return answer


def silence():
    threading.Event().wait(6 * SLOW)
    yield b""


def drip():
    """A byte now and then: the deadline is for the whole answer, not for the next byte."""
    yield b"HTTP/1.1 200 OK\r\nX: "
    while not threading.Event().wait(0.2):
        yield b"x"


HOSTILE = {
    "nothing": lambda: [b""],
    "silence": silence,
    "drip": drip,
    "garbage": lambda: [random.Random(1).randbytes(5000)],
    "not http": lambda: [b"-ERR unknown command\r\n"],
    "endless head": endless(b"X-A: b\r\n" * 1000, b"HTTP/1.1 200 OK\r\n"),
    "endless line": endless(b"x" * 65536, b"HTTP/1.1 200 "),
    "endless body": endless(b" " * 65536, b"HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n"),
    "endless chunks": endless(b"8000\r\n" + b" " * 0x8000 + b"\r\n",
                              b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"),
    "endless until the end": endless(b" " * 65536, b"HTTP/1.1 200 OK\r\n\r\n"),
    "interim for ever": endless(b"HTTP/1.1 100 Continue\r\n\r\n" * 100),
    "cut": lambda: [b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{\"value\":"],
    "two lengths": lambda: [b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\n{}x"],
    "not json": http(b"<html>"),
    "deep json": http(b"[" * 500000),
    "wrong shape": http(b'{"value":"5","nodes":7}'),
    "wrong kind": http(b"[[],{},5]"),
    "escape in an error": http(b'{"detail":"\\u001b[31mred\\u0007"}',
                               b"HTTP/1.1 500 \x1b[31m\r\nContent-Type: a/b\r\n"),
}


@pytest.mark.parametrize("kind", HOSTILE)
def test_hostile_server(kind):
    """Every verb ends with status 1, one line, bounded memory and in bounded time. All at once, since some wait."""
    with contextlib.ExitStack() as stack:
        running = []
        for words in (["get", "a"], ["incr", "a"], ["set", "a", "1"], ["del", "a"], ["list"], ["peers"], ["status"],
                      ["verify"], ["watch", "a"], ["backup"]):
            if (words, kind) == (["backup"], "drip"):
                continue  # it gives a node a minute, whose disk may be busy
            stub = stack.enter_context(Stub(HOSTILE[kind]))
            running.append((words, subprocess.Popen(
                ["prlimit", "--as=300000000", QUIPU, *words, "--node", stub.id] if SLOW == 1 else
                [QUIPU, *words, "--node", stub.id], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                env=clean_environment())))
        began = time.monotonic()
        for words, process in running:
            output, complaint = process.communicate(timeout=15 * SLOW)
            assert process.returncode == 1, (words, process.returncode, output, complaint)
            assert len(complaint.splitlines()) >= 1 and b"\x1b" not in complaint and b"\x07" not in complaint, complaint
            assert len(complaint) < 1000
            if words[0] == "incr" and kind in ("nothing", "silence", "cut", "garbage"):
                assert b"may or may not" in complaint
        assert time.monotonic() - began < 8 * SLOW


# --- what an installed quipu has beside it

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"
COMPLETES = [("quipu lea", "leave"), ("quipu --json wat", "watch"), ("quipu help ba", "backup"),
             ("quipu serve --listen", "--listen"), ("quipu list --js", "--json"), ("quipu bench --pipe", "--pipeline"),
             ("quipu cre", "create-token"), ("quipu import --dry", "--dry-run"), ("quipu export --fo", "--format")]


@pytest.fixture(name="with_quipu")
def path_with_quipu(tmp_path):
    (tmp_path / "quipu").symlink_to(QUIPU)
    return {**clean_environment(), "PATH": f"{tmp_path}:{os.environ['PATH']}", "TERM": "dumb", "HOME": str(tmp_path)}


@pytest.mark.parametrize("line, word", COMPLETES)
def test_bash_and_fish_complete(with_quipu, line, word):
    script = (f"source {PACKAGING}/completions/quipu.bash; COMP_WORDS=({line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))"
              "; _quipu quipu; printf '%s\\n' \"${COMPREPLY[@]}\"")
    bash = subprocess.run(["bash", "-c", script], env=with_quipu, capture_output=True, text=True, check=True)
    assert bash.stdout.split() == [word], bash
    script = f"source {PACKAGING}/completions/quipu.fish; complete -C '{line}'"
    fish = subprocess.run([needs("fish"), "--no-config", "-c", script], env=with_quipu, capture_output=True, text=True,
                          check=True)
    assert fish.stdout.split()[0] == word and len(fish.stdout.splitlines()) == 1, fish
    assert word != "create-token" or "\tadd a user" in fish.stdout


def test_zsh_completes(with_quipu):
    main, side = pty.openpty()
    with subprocess.Popen([needs("zsh"), "-f"], env=with_quipu, stdin=side, stdout=side, stderr=side,
                          start_new_session=True) as zsh, open(main, "rb+", buffering=0) as terminal:
        os.close(side)
        shown = b""

        def says(text: bytes) -> bool:
            nonlocal shown
            if select.select([terminal], [], [], 0.1)[0]:
                shown += terminal.read(4096)
            return text in shown
        terminal.write(f"PS1=rea; PS1=${{PS1}}dy; fpath=({PACKAGING}/completions $fpath); autoload -Uz compinit; "
                       "compinit -u -D\n".encode())
        eventually(lambda: says(b"ready"), 20)
        for line, word in COMPLETES:
            shown = b""
            terminal.write(line.encode() + b"\t")
            eventually(lambda: says(line.rsplit(" ", 1)[0].encode() + b" " + word.encode()), 10, line)
            terminal.write(b"\x15")  # takes the line away
        zsh.kill()


def test_man_page_names_every_verb_and_setting(with_quipu, tmp_path):
    tool = PACKAGING.parent / "tools" / "man.py"
    page = subprocess.run([sys.executable, tool, QUIPU], capture_output=True, check=True)
    (tmp_path / "quipu.1").write_bytes(page.stdout)
    shown = subprocess.run([needs("man"), "--warnings", "-l", tmp_path / "quipu.1"], capture_output=True, text=True,
                           check=True, env={**with_quipu, "MANWIDTH": "120", "LC_ALL": "C.UTF-8"})
    assert shown.stderr == ""
    verbs = re.findall(r"^  ([a-z-]+) ", out("help").split("verbs:")[1].split("options:")[0], re.MULTILINE)
    settings = re.findall(r"^  (--[a-z-]+)", "".join(out("help", verb) for verb in verbs), re.MULTILINE)
    assert len(verbs) > 20 and len(settings) > 20
    assert [word for word in verbs + settings if word not in shown.stdout.split()] == []


def test_port_option(cluster):
    node = cluster.new().start()
    assert out("incr", "a", "--port", node.port) == "1\n"
    assert out("incr", "a", "--node", "127.0.0.1,localhost", f"--port={node.port}") == "2\n"
    assert "has another port" in fails(2, "incr", "a", "--port", cluster.new().port, node=node)
    assert "1 to 65535" in fails(2, "get", "a", "--port", 65536, node=node)
