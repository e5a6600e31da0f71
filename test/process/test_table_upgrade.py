# SPDX-License-Identifier: Apache-2.0
"""A file gives the same rows as with release 0.9.0, apart from the changes that the changelog lists. That includes the
derived ids, so a file that 0.9.0 has loaded adds nothing when it is loaded again."""
import re
import socket
import socketserver
import threading
from decimal import Decimal
from pathlib import Path

import pytest

from cluster import QUIPU, ROOT, Cluster
from releases import release
from support.levels import wait_strict
from support.tables import run

EVENT_OPTIONS = "--tz", "Europe/Berlin", "--date-order", "dmy", "--amount", "1", "--at", "2030-01-31", "--source", "web"
# For each fuzz corpus, the commands that read its files.
COMMANDS = {
    "import": [("import",), ("import", "--types", "all")],
    "event_file": [("record", "--file"), ("record", *EVENT_OPTIONS, "--file"),
                   ("record", *EVENT_OPTIONS, "--name", "chosen", "--file")],
    "budget_file": [("budget", "import", "--dry-run"),
                    ("budget", "import", "--dry-run", "--decimal", "comma", "--date-order", "mdy")]}
WRITES = {b"QUIPU.RECORD", b"QUIPU.BUDGET", b"INCRBY", b"HINCRBY", b"INCREX", b"SET", b"HSET", b"ZADD", b"SADD",
          b"PEXPIRE", b"PEXPIREAT", b"QUIPU.SETBUCKET", b"QUIPU.ADDIDS", b"QUIPU.PFLOAD"}
SYNONYMS = {b"INCRBYFLOAT": b"INCRBY", b"HINCRBYFLOAT": b"HINCRBY", b"BYFLOAT": b"BYINT"}
# What 0.9.0 has read in another way, by the message or the argument that shows it.
CHANGES = re.compile(b"pass --decimal|looks like a sum|outer spaces|is in the future|name its encoding|expires_at")


def commands_in(stream):
    while header := stream.readline():
        yield [stream.read(int(stream.readline()[1:]) + 2)[:-2] for _ in range(int(header[1:]))]


class Recorder(socketserver.ThreadingTCPServer):
    """A proxy for a node that keeps the commands with which a client writes rows."""

    def __init__(self, node):
        super().__init__(("127.0.0.1", 0), RecordedConnection)
        self.node, self.id, self.rows = node, f"127.0.0.1:{self.server_address[1]}", []

    def rows_of(self, program, words, path):
        self.node.redis().flushall()
        self.rows = []
        result = run(self, *words, path, program=program)
        return sorted(self.rows), result


class RecordedConnection(socketserver.StreamRequestHandler):
    disable_nagle_algorithm = True

    def pass_replies(self, server):
        while replies := server.recv(1 << 16):
            self.request.sendall(replies)

    def handle(self):
        with socket.create_connection((self.server.node.host, self.server.node.port)) as server:
            server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            replier = threading.Thread(target=self.pass_replies, args=(server,))
            replier.start()
            for words in commands_in(self.rfile):
                row = [SYNONYMS.get(word, word) for word in words]
                if row[0] == b"ZADD":
                    row[2] = repr(float(row[2])).encode()
                if row[0] in WRITES and b":import:" not in row[1]:
                    self.server.rows.append(row)
                server.sendall(b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(w), w) for w in words))
            server.shutdown(socket.SHUT_WR)
            replier.join()


@pytest.fixture(scope="module")
def recorder(tmp_path_factory):
    cluster = Cluster(tmp_path_factory.mktemp("node"))
    with Recorder(wait_strict(cluster.start(1, "--data-dir", "none"))[0]) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()
    cluster.discard()


def difference(recorder, words, path):
    """None if every row of 0.9.0 is still read in the same way. What it has refused may load now."""
    old, old_result = recorder.rows_of(release("0.9.0"), words, path)
    new, result = recorder.rows_of(QUIPU, words, path)
    assert result.returncode in (0, 1), result
    is_same = old == new if old_result.returncode == 0 else all(row in new for row in old)
    return None if is_same else (old, new, result.stderr)


@pytest.mark.parametrize("corpus", COMMANDS)
def test_the_fuzz_corpus_gives_the_same_rows(recorder, corpus):
    same = 0
    for path in sorted(Path(ROOT, "fuzz/corpus", corpus).iterdir()):
        for words in COMMANDS[corpus]:
            found = difference(recorder, words, path)
            assert not found or CHANGES.search(repr(found[1:]).encode()), (path, words, found)
            same += not found and len(recorder.rows) > 0
    assert same >= 10


def test_a_file_that_the_release_has_loaded_adds_nothing(recorder, tmp_path):
    node, path = recorder.node, tmp_path / "costs.csv"
    day = node.redis().time()[0] - 86400
    path.write_text("Customer;Cost (EUR);Start;Region;Note\n" + f"acme;1,5;{day};eu ;NULL\n" * 2 + f"b;$2;{day};;x\n")
    for options in (("--name", "{customer}", "--amount-column", "Cost (EUR)", "--time-column", "start"),
                    ("--name", "all", "--amount", "0.5", "--at", day, "--time-column", "Start", "--source", "web")):
        assert run(node, "record", "--file", path, *options, program=release("0.9.0")).stdout.startswith(b"3 recorded")
        assert run(node, "record", "--file", path, *options).stdout.startswith(b"0 recorded, 3 duplicate, 0 refused")
    assert Decimal(node.redis().execute_command("QUIPU.BUCKETS", "all", 0)[1][1].decode()) == Decimal("1.5")


@pytest.mark.parametrize("form", ["jsonl", "csv", "tsv"])
def test_an_export_of_the_release_keeps_its_names(recorder, form):
    client = recorder.node.redis()
    keys = {name: b"1.234" for name in (b"'007", b"007", b"'TRUE", b"'=1", b"1.23457E+17", b"a\xc2\xa0", b"Total")}
    client.flushall()
    client.mset(keys)
    text = run(recorder.node, "export", "--types", "all", "--format", form, program=release("0.9.0")).stdout
    client.flushall()
    assert run(recorder.node, "import", data=text).returncode == 0
    assert {name: client.get(name) for name in client.keys()} == keys
