# SPDX-License-Identifier: Apache-2.0
"""Backups: what is in one, what becomes of it, and what neither a slow client nor a broken archive can do."""
import contextlib
import gzip
import io
import json
import os
import pty
import random
import re
import resource
import shutil
import signal
import socket
import subprocess
import tarfile
import threading

import pytest

from books import Books, count_each
from cluster import QUIPU, Cluster, Node, clean_environment, wait_counts, wait_mesh
from power import PoweredNode
from raw_http import ask_slowly
from waiting import SLOW, eventually, pass_time

MIB = 1 << 20


def quipu(*words, node=None, **options):
    variables = {"NODE_ID": node.id} if node else {}
    return subprocess.run([QUIPU, *map(str, words)], capture_output=True, timeout=60 * SLOW, check=False,
                          env=clean_environment(variables), **options)


def done(*words, **options) -> str:
    run = quipu(*words, **options)
    assert run.returncode == 0 and run.stderr == b"", run
    return run.stdout.decode()


def refused(*words, **options) -> str:
    run = quipu(*words, **options)
    lines = run.stderr.decode().splitlines()
    assert run.returncode == 1 and run.stdout == b"" and len(lines) == 1, run
    return lines[0]


def restore(node: Node, archive) -> Node:
    """The node, which does not run, gets what the backup has in the place of all that it had."""
    shutil.rmtree(node.data, ignore_errors=True)
    done("restore", archive, node.data)
    return node


@pytest.fixture
def archive(cluster):
    return cluster.folder / "backup.tar"


# --- what it is for

@pytest.mark.parametrize("restarts", [0, 7])  # after 7, the next start is due for a new replica id anyway
def test_a_restored_node_logs_no_error_and_leaves_the_original_its_counts(cluster, archive, restarts):
    original, peer = cluster.start(2, *Cluster.QUICK, "--outage-grace-ms", 0)
    original.increment(1)
    peer.kill()
    for _ in range(restarts):
        original.kill()
        original.start().increment(1)
    done("backup", archive, node=original)
    original.kill()
    restored = restore(cluster.new(*Cluster.QUICK), archive).start()
    if restarts == 0:
        eventually(lambda: "restored from a backup" in restored.log_text())
    assert restored.redis().execute_command("QUIPU.DRAIN", "default")[3] == 0
    assert restored.count() == 1 + restarts
    assert not re.search(r"\berror\b", restored.log_text())


def test_all_nodes_are_lost_and_one_is_restored(cluster, archive):
    nodes = cluster.start(3, *Cluster.QUICK)
    for number, node in enumerate(nodes):
        node.increment(10 ** number)
    wait_counts(nodes, 111)
    assert "MiB" in done("backup", archive, node=nodes[0])
    nodes[1].increment(5000)
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data)
    restore(nodes[0], archive).start()
    assert nodes[0].count() == 111
    for node in nodes[1:]:
        node.start()
    wait_mesh(nodes)
    wait_counts(nodes, 111)
    assert nodes[1].increment(1) == 112
    wait_counts(nodes, 112)


@pytest.mark.parametrize("whose", ["its own", "another's"])
def test_one_of_three_is_restored_while_the_others_live(cluster, archive, whose):
    """It comes back with an older state, its own or that of a node that still runs. Totals are exact all the same."""
    books = Books()
    first, second, lost = nodes = cluster.start(3, *Cluster.QUICK)
    for node in nodes:
        books.count(node, 20)
    books.settle(nodes)
    done("backup", archive, node=lost if whose == "its own" else second)
    for node in nodes:
        books.count(node, 30)
    books.settle(nodes)
    lost.kill()
    books.count(first, 10)
    restore(lost, archive).start()
    books.count(lost, 10)
    eventually(lambda: lost.log_lines("quipu join"))
    done("join", first.id, node=lost)
    wait_mesh(nodes, within=30)
    books.settle(nodes)
    for node in nodes:
        assert books.count(node, 5) == 5
    books.settle(nodes)


def test_one_backup_is_restored_on_all(cluster, archive):
    books = Books()
    nodes = cluster.start(3, *Cluster.QUICK)
    for node in nodes:
        books.count(node, 20)
    books.settle(nodes)
    done("backup", archive, node=nodes[0])
    for node in nodes:
        node.kill()
    for node in nodes:
        restore(node, archive).start(wait=False)
    for node in nodes:
        node.wait_live()
        books.count(node, 10)
    wait_mesh(nodes, within=30)
    books.settle(nodes)


class Load:
    """As a context: two clients add 1 to each of many counters, as fast as that goes."""

    NAMES = [f"counter-{number}" for number in range(1000)]

    def __init__(self, node: Node):
        self.node, self.over, self.rounds = node, threading.Event(), [0, 0]
        self.threads = [threading.Thread(target=self.run, args=(number,)) for number in range(2)]

    def run(self, number: int) -> None:
        command = "".join(f"INCR {name}\r\n" for name in self.NAMES).encode()
        with self.node.connect() as connection, connection.makefile("rb") as replies:
            while not self.over.is_set():
                connection.sendall(command)
                for _ in self.NAMES:
                    assert replies.readline()[:1] == b":"
                self.rounds[number] += 1

    def __enter__(self) -> "Load":
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_rest) -> None:
        self.over.set()
        for thread in self.threads:
            thread.join(30)


@pytest.mark.parametrize("durability", ["sync", "async"])
def test_backups_while_clients_write_and_snapshots_are_made(cluster, archive, durability):
    """One after the other until the journal was rewritten under them several times. Each is sound and has all that was
    answered before it began, and nothing that was not asked for when it had ended."""
    node = cluster.new("--durability", durability).start()
    seen = []

    def rewritten() -> bool:
        least = sum(load.rounds)
        path = cluster.folder / f"{len(seen)}.tar"
        done("backup", path, node=node)
        seen.append((path, least, sum(load.rounds) + 2))
        return node.metric("quipu_snapshots_total") >= 3
    with Load(node) as load:
        eventually(rewritten, 60, "three snapshots")
    kinds = set()
    for path, least, most in seen[-8:]:
        restored = cluster.new("--durability", "async")
        with tarfile.open(path) as tar:
            kinds |= {name.split("-")[0] for name in tar.getnames()}
        restore(restored, path).start()
        counts = [int(value or 0) for value in restored.redis().mget(Load.NAMES)]
        assert least <= min(counts) and max(counts) <= most, (path, least, min(counts), max(counts), most)
        restored.stop()
    assert kinds == {"journal", "snapshot"}


def test_a_client_that_reads_slowly_gets_the_state_of_the_start(cluster):
    """The files that it is sent are replaced and removed meanwhile, and neither clients nor memory suffer from it."""
    node = cluster.new("--durability", "async").start()
    count_each(node, [f"long-{number}-{'x' * 900}" for number in range(30_000)])
    connection, head = ask_slowly(node)
    length = int(head.split(b"Content-Length: ")[1].split(b"\r\n")[0])
    last = max(node.data.glob("journal-*"))  # a snapshot may be removing earlier ones just now
    before = node.memory_bytes()
    received = bytearray(head.split(b"\r\n\r\n", 1)[1])

    def replaced() -> bool:
        received.extend(connection.recv(4096))  # who takes nothing for 10 s is disconnected
        return not last.exists()
    with Load(node):
        eventually(replaced, 60, "all that it is sent is replaced")
        assert node.memory_bytes() - before < 40 * MIB * SLOW
        while chunk := connection.recv(MIB):
            received += chunk
    assert len(received) == length
    with tarfile.open(fileobj=io.BytesIO(bytes(received))) as tar:
        assert not any((node.data / name).exists() for name in tar.getnames())
        assert sum(tar.extractfile(member).read().count(b"long-") for member in tar) >= 30_000
        assert not any(tar.extractfile(member).read().count(b"counter-0") for member in tar)


# --- over HTTP

def test_get_and_head(cluster):
    node = cluster.new().start()
    node.increment(3)
    answer, head = node.http.get("/v1/backup"), node.http("HEAD", "/v1/backup")
    assert (answer.status, answer.headers["Content-Type"]) == (200, "application/x-tar")
    assert (head.status, int(head.headers["Content-Length"]), head.body) == (200, len(answer.body), b"")
    with tarfile.open(fileobj=io.BytesIO(answer.body)) as tar:
        assert tar.getnames() == [path.name for path in sorted(node.data.glob("journal-*"))]
    assert node.http.post("/v1/backup").status == 405
    assert node.http.get("/v1/backup?x=1").status == 400


def test_node_without_a_disk(cluster):
    node = cluster.new("--data-dir", "none").start()
    answer = node.http.get("/v1/backup")
    assert answer.status == 409 and "--data-dir none" in answer.json["detail"]
    assert "--data-dir none" in refused("backup", cluster.folder / "x.tar", node=node)
    assert list(cluster.folder.glob("x.tar*")) == []


def test_two_at_a_time_and_those_who_leave_make_room(cluster):
    node = cluster.new().start()
    node.increment()
    descriptors = node.file_descriptors()
    slow = [ask_slowly(node)[0] for _ in range(2)]
    answer = node.http.get("/v1/backup")
    assert answer.status == 503 and answer.headers["Retry-After"] == "1"
    assert node.increment() == 2, "others are served"
    for connection in slow:
        connection.close()
    eventually(lambda: node.http.get("/v1/backup").status == 200, 5, "there is room again")
    eventually(lambda: node.file_descriptors() <= descriptors + 1, 5, "all files are closed")


def test_a_client_that_reads_nothing_is_disconnected(cluster):
    node = cluster.new().start()
    connection, _ = ask_slowly(node)
    eventually(lambda: node.log_lines("did not read its replies"), 15, "its patience ends")
    with contextlib.suppress(ConnectionResetError):
        while connection.recv(MIB):
            pass
    assert node.http.get("/v1/backup").status == 200


def test_a_client_on_a_slow_line_is_not_given_up(cluster):
    """The system has room for megabytes, and tells the node that some of that has left when a third of it has."""
    node = cluster.new("--durability", "async").start()
    count_each(node, [f"long-{number}-{'x' * 900}" for number in range(15_000)])
    with node.connect() as connection:
        connection.sendall(f"GET /v1/backup HTTP/1.1\r\nHost: {node.id}\r\n\r\n".encode())
        for _ in range(150):
            assert connection.recv(5000)
            pass_time(0.1)
        assert not node.log_lines("did not read")


def test_a_client_that_has_nothing_more_to_say_gets_all(cluster):
    """As `nc -N`, which closes its side behind the request; and as HTTP/1.0."""
    node = cluster.new().start()
    for version in ("1.0", "1.1"):
        with node.connect() as connection:
            connection.sendall(f"GET /v1/backup HTTP/{version}\r\nHost: {node.id}\r\n\r\nand more".encode())
            connection.shutdown(socket.SHUT_WR)
            received = b"".join(iter(lambda: connection.recv(MIB), b""))
        assert len(received.split(b"\r\n\r\n", 1)[1]) == len(node.http.get("/v1/backup").body)


def test_shutdown_waits_for_no_backup(cluster):
    node = cluster.new().start()
    count_each(node, [f"long-{number}-{'x' * 900}" for number in range(15_000)])
    connection, _ = ask_slowly(node)
    node.stop(within=3)
    received = 0
    with contextlib.suppress(ConnectionResetError):
        while chunk := connection.recv(MIB):
            received += len(chunk)
    assert received < 16 * MIB, "the client sees that it is not whole"


# --- the command line

def contents(archive):
    """Each file has the time at which it was packed beside it."""
    with tarfile.open(fileobj=io.BytesIO(archive)) as files:
        return {file.name: files.extractfile(file).read() for file in files}


def test_backup_to_a_file_and_to_a_pipe(cluster, archive):
    node = cluster.new().start()
    node.increment(7)
    archive.write_text("what was there")
    done("backup", archive, node=node)
    assert archive.stat().st_mode & 0o777 == 0o600
    assert json.loads(done("backup", archive, "--json", node=node))["bytes"] == archive.stat().st_size
    piped = quipu("backup", node=node)
    assert piped.returncode == 0 and len(piped.stdout) == archive.stat().st_size
    again = quipu("backup", "-", node=node, cwd=cluster.folder).stdout
    assert contents(again) == contents(piped.stdout), "as restore has it"
    told = done("restore", "-", cluster.folder / "new", input=piped.stdout)
    assert "1 counter;" in told and f"--data-dir {cluster.folder / 'new'}" in told and cluster.name in told
    assert json.loads(done("restore", "--json", archive, cluster.folder / "newer"))["counters"] == 1
    assert "not a regular file" in refused("backup", "/dev/null", node=node)
    assert "No such file" in refused("backup", cluster.folder / "no" / "x", node=node)


def test_backup_through_a_link_goes_where_it_leads(cluster, archive):
    """Another disk, most often: neither the link nor the backup behind it stays as it was."""
    node = cluster.new().start()
    node.increment()
    link = cluster.folder / "latest.tar"
    link.symlink_to(archive)
    assert "dangling symbolic link" in refused("backup", link, node=node)
    archive.write_text("of yesterday")
    done("backup", link, node=node)
    assert link.is_symlink() and "1 counter;" in done("restore", archive, cluster.folder / "restored")


def test_file_size_limit(cluster, archive):
    node = cluster.new().start()
    done("backup", archive, node=node)
    limited = {"preexec_fn": lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (MIB, MIB))}
    assert "File too large" in refused("backup", cluster.folder / "x.tar", node=node, **limited)
    assert "no space left" in refused("restore", archive, cluster.folder / "data", **limited)
    assert list(cluster.folder.glob("x.tar*")) == list(cluster.folder.glob("data*")) == []


def half_restored(cluster, archive, number: signal.Signals) -> int:
    """Its exit status, after that signal in the middle."""
    with subprocess.Popen([QUIPU, "restore", "-", cluster.folder / "data"], stdin=subprocess.PIPE) as run:
        run.stdin.write(archive.read_bytes()[:3 * MIB])
        run.stdin.flush()
        eventually(lambda: list(cluster.folder.glob("data/journal*")), 10)
        run.send_signal(number)
        return run.wait(10 * SLOW)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_interrupted_restore_leaves_nothing(cluster, archive, number):
    node = cluster.new().start()
    node.increment()
    done("backup", archive, node=node)
    assert half_restored(cluster, archive, number) == -number
    assert not (cluster.folder / "data").exists()


def test_no_node_starts_on_half_a_restore(cluster, archive):
    """It would begin with nothing, and be asked for what the backup has."""
    node = cluster.new().start()
    node.increment()
    done("backup", archive, node=node)
    assert half_restored(cluster, archive, signal.SIGKILL) == -signal.SIGKILL
    before = sorted(path.name for path in (cluster.folder / "data").iterdir())
    other = cluster.new(data=cluster.folder / "data").start(wait=False)
    assert other.wait_end() == 1 and "incomplete restore" in other.log_text()
    assert sorted(path.name for path in (cluster.folder / "data").iterdir()) == before


def test_who_takes_the_backup_from_a_pipe_too_late_is_told_so(cluster):
    """`quipu backup | gpg -c` waits for a passphrase first."""
    node = cluster.new("--durability", "async").start()
    count_each(node, [f"long-{number}-{'x' * 900}" for number in range(15_000)])
    with subprocess.Popen([QUIPU, "backup", "--node", node.id], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          env=clean_environment()) as run:
        eventually(lambda: node.log_lines("did not read its replies"), 20)
        _, complaint = run.communicate(timeout=20)
        assert run.returncode == 1 and b"times out after 10 s; use a file" in complaint, complaint


def test_nothing_for_a_terminal(cluster):
    node = cluster.new().start()
    leader, follower = pty.openpty()
    run = subprocess.run([QUIPU, "backup", "--node", node.id], stdout=follower, stderr=subprocess.PIPE, check=False,
                         env=clean_environment(), timeout=30)
    os.close(follower)
    os.close(leader)
    assert run.returncode == 2 and b"terminal" in run.stderr


def test_progress_on_a_terminal(cluster, archive):
    """From the second second on; here the node stands still for the first."""
    node = cluster.new().start()
    node.freeze()
    leader, follower = pty.openpty()
    running = subprocess.Popen([QUIPU, "backup", archive, "--node", node.id], env=clean_environment(),
                               stdout=follower, stderr=follower)
    os.close(follower)
    eventually(lambda: list(cluster.folder.glob("backup.tar.*")), 10, "it has begun")
    pass_time(1.1)
    node.thaw()
    shown = b""
    with contextlib.suppress(OSError):
        while chunk := os.read(leader, 4096):
            shown += chunk
    os.close(leader)
    assert running.wait(10) == 0 and b"of 8.0 MiB, " in shown and b" %" in shown, shown


def test_a_torn_backup_leaves_what_was_there(cluster, archive):
    """The node is killed in the middle; so is the client."""
    node = cluster.new().start()
    count_each(node, [f"long-{number}-{'x' * 900}" for number in range(60_000)])
    archive.write_text("yesterday's")
    for victim in ("node", "client"):
        running = subprocess.Popen([QUIPU, "backup", archive, "--node", node.id], env=clean_environment(),
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        eventually(lambda: list(cluster.folder.glob("backup.tar.*")), 10, "it has begun")
        node.freeze()
        if victim == "node":
            node.kill()
        else:
            running.terminate()
        running.communicate(timeout=30)
        assert running.returncode != 0 and archive.read_text() == "yesterday's"
        assert list(cluster.folder.glob("backup.tar.*")) == []
        if victim == "node":
            node.start()
    node.thaw()


def packed(*files: tuple, end: bool = True) -> bytes:
    """name, content, and what else its tarfile.TarInfo is to have."""
    whole = io.BytesIO()
    with tarfile.open(fileobj=whole, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for name, content, *more in files:
            about = tarfile.TarInfo(name)
            about.size = len(content)
            for key, value in (more[0] if more else {}).items():
                setattr(about, key, value)
            tar.addfile(about, io.BytesIO(content))
    return whole.getvalue() if end else whole.getvalue().rstrip(b"\0")


def huge() -> bytes:
    """A head that speaks of an exbibyte."""
    about = tarfile.TarInfo(SEGMENT)
    about.size = 1 << 60
    return about.tobuf(tarfile.GNU_FORMAT)


SEGMENT = "journal-" + "0" * 15 + "1"
HOSTILE = {
    "empty": (b"", "truncated"),
    "nothing in it": (packed(), "the archive is empty"),
    "garbage": (random.Random(1).randbytes(5000), "not a backup"),
    "a path": (packed(("../" + SEGMENT, b"x")), "unexpected file"),
    "an absolute path": (packed(("/tmp/" + SEGMENT, b"x")), "unexpected file"),
    "a long path": (packed(("d/" * 60 + SEGMENT, b"x")), "unexpected file"),
    "another name": (packed(("lock", b"x")), "unexpected file"),
    "a name that goes on": (packed((SEGMENT + "0", b"x")), "unexpected file"),
    "a link": (packed((SEGMENT, b"", {"type": tarfile.SYMTYPE, "linkname": "/etc/passwd"})), "unexpected file"),
    "a directory": (packed((SEGMENT, b"", {"type": tarfile.DIRTYPE})), "unexpected file"),
    "a name twice": (packed((SEGMENT, b"x"), (SEGMENT, b"y")), "duplicate file"),
    "no end": (packed((SEGMENT, b"x" * 512), end=False), "truncated"),
    "no journal": (packed((SEGMENT, b"")), "no journal"),
    "compressed": (gzip.compress(packed((SEGMENT, random.Random(1).randbytes(2048)))), "gunzip -c"),
    "compressed to less than a header": (gzip.compress(packed((SEGMENT, b"x"))), "gunzip -c"),
    "a Redis dump": (b"REDIS0010\xfa", "quipu import redis://"),
    "an export": (b'{"name":"a","value":1,"db":0}\n', "quipu import"),
    "larger than any disk": (huge(), "no space left"),
}


@pytest.mark.parametrize("kind", HOSTILE)
@pytest.mark.parametrize("was_there", [False, True], ids=["new", "empty"])
def test_restore_refuses_and_leaves_nothing(tmp_path, kind, was_there):
    content, hint = HOSTILE[kind]
    (tmp_path / "x.tar").write_bytes(content)
    if was_there:
        (tmp_path / "data").mkdir()
    assert hint in refused("restore", tmp_path / "x.tar", tmp_path / "data")
    assert sorted(path.name for path in tmp_path.rglob("*")) == ["data", "x.tar"][not was_there:]


def test_restore_wants_an_empty_directory(cluster, archive):
    node = cluster.new().start()
    node.increment()
    done("backup", archive, node=node)
    assert "not empty" in refused("restore", archive, node.data)
    assert "Not a directory" in refused("restore", archive, archive)
    assert "No such file" in refused("restore", archive, cluster.folder / "no" / "data")
    assert "No such file" in refused("restore", cluster.folder / "no", cluster.folder / "data")
    (cluster.folder / "other").mkdir()
    (cluster.folder / "other" / "folder").mkdir()
    assert "not empty" in refused("restore", archive, cluster.folder / "other")


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can restore for somebody else")
def test_what_root_restores_belongs_to_the_owner_of_the_directory(cluster, archive):
    """The service has a user of its own, and the directory that systemd made for it is there and empty."""
    node = cluster.new().start()
    node.increment(5)
    done("backup", archive, node=node)
    node.stop()
    shutil.rmtree(node.data)
    node.data.mkdir(mode=0o700)
    os.chown(node.data, 65534, 65534)
    done("restore", archive, node.data)
    assert {(file.stat().st_uid, file.stat().st_gid) for file in node.data.iterdir()} == {(65534, 65534)}
    node.start()  # as root, by hand: what it makes is the service's as well
    node.increment(1)
    node.stop()
    assert {file.stat().st_uid for file in node.data.iterdir()} == {65534}


def test_a_damaged_journal_that_cannot_be_mended_is_still_worth_a_backup(cluster, archive):
    """Its node has no room for the snapshot that would replace it."""
    powered = PoweredNode(cluster)
    node = powered.node.start()
    count_each(node, [f"name-{number}" for number in range(100)])
    count_each(node, ["late"])
    node.kill()
    segment = sorted(node.data.glob("journal-*"))[-1]
    content = bytearray(segment.read_bytes())
    content[300] ^= 1
    segment.write_bytes(content)
    powered.fault("full", on=True)
    node.start()
    assert node.count("late") == 1
    done("backup", archive, node=node)
    run = quipu("restore", archive, cluster.folder / "restored")
    assert run.returncode == 1 and b"some is missing" in run.stderr and segment.name.encode() in run.stdout, run
    restored = cluster.new("--durability", "async", data=cluster.folder / "restored").start()
    assert restored.count("late") == 1


def test_restore_on_a_full_disk(cluster, archive, small_disk):
    node = cluster.new().start()
    node.increment()
    done("backup", archive, node=node)
    (small_disk / "stranger").write_bytes(bytes(shutil.disk_usage(small_disk).free - 4 * MIB))
    assert "no space left" in refused("restore", archive, small_disk / "data")
    assert [path.name for path in small_disk.iterdir()] == ["stranger"]


def test_check(cluster, archive):
    """What it says is true, and it changes nothing."""
    node = cluster.new().start()
    count_each(node, [f"name-{number}" for number in range(100)])
    assert "in use by a running node" in refused("check", node.data)
    node.kill()
    before = {path.name: path.read_bytes() for path in node.data.iterdir()}
    assert "100 counters" in done("check", node.data) and cluster.name in done("check", node.data)
    seen = json.loads(done("check", "--json", node.data))
    assert (seen["counters"], seen["damaged_places"], seen["torn_bytes"]) == (100, 0, 0)
    assert {path.name: path.read_bytes() for path in node.data.iterdir()} == before
    segment = sorted(node.data.glob("journal-*"))[0]
    content = bytearray(segment.read_bytes())
    content[200] ^= 1
    segment.write_bytes(content)
    run = quipu("check", node.data)
    assert run.returncode == 1 and f"damaged: {segment.name} at byte ".encode() in run.stdout, run
    assert segment.read_bytes() == content
    assert "no journal" in refused("check", cluster.folder)
    assert "No such file" in refused("check", cluster.folder / "no")


def test_check_of_a_backup(cluster, archive):
    node = cluster.new().start()
    count_each(node, [f"name-{number}" for number in range(100)])
    done("backup", archive, node=node)
    assert f"{archive}: 100 counters" in done("check", archive)
    assert json.loads(done("check", "--json", archive))["counters"] == 100
    whole = archive.read_bytes()
    for offset in 512 + 200, len(whole.rstrip(b"\0")) - 1:  # the second looks like a torn write
        archive.write_bytes(whole[:offset] + bytes([whole[offset] ^ 1]) + whole[offset + 1:])
        run = quipu("check", archive)
        assert run.returncode == 1 and b"damaged: " in run.stdout and b"normal" not in run.stdout, run
        assert quipu("check", "--json", archive).returncode == 1
    for length in 100, 600, len(whole) - 1024:
        archive.write_bytes(whole[:length])
        assert "truncated" in refused("check", archive)
    archive.write_bytes(whole[:-1024] + packed(("notes.txt", b"x")))
    assert "unexpected file" in refused("check", archive)


@pytest.mark.parametrize("kind", HOSTILE)
def test_check_refuses_what_restore_refuses(tmp_path, kind):
    (tmp_path / "x.tar").write_bytes(HOSTILE[kind][0])
    assert "x.tar: " in refused("check", tmp_path / "x.tar")


@pytest.mark.parametrize("forgets", [True, False])
def test_a_lost_node_returns_beside_a_restored_one(cluster, forgets):
    """Its disk is newer than the backup from which the others began, and they may not have waited for it."""
    restored, empty, lost = nodes = cluster.start(3, *Cluster.QUICK)
    restored.increment(10)
    wait_counts(nodes, 10)
    backup = cluster.folder / "backup.tar"
    backup.write_bytes(restored.http.get("/v1/backup").body)
    restored.increment(5)
    wait_counts(nodes, 15)
    for node in nodes:
        node.kill()
    for node in (restored, empty):
        shutil.rmtree(node.data)
    subprocess.run([QUIPU, "restore", backup, restored.data], check=True, stdout=subprocess.DEVNULL)
    restored.start()
    empty.start()
    wait_mesh([restored, empty])
    if forgets:
        eventually(lambda: restored.http("DELETE", f"/v1/cluster/members/{lost.id}").status == 204, 10)
    pass_time(5)  # in which the boots of both are settled, where nobody else has to be heard
    restored.increment(100)
    wait_counts([restored, empty], 110)
    lost.start()
    eventually(lambda: lost.log_lines("quipu join"))
    done("join", restored.id, node=lost)
    wait_counts(nodes, 115, within=10)


@pytest.mark.parametrize("starts_again", [True, False])
def test_a_lone_node_that_was_lost_returns_beside_a_restored_one(cluster, starts_again):
    """The restored one counts alone at first, perhaps in more than one life."""
    lost = cluster.new(*Cluster.QUICK).start()
    lost.increment(10)
    backup = cluster.folder / "backup.tar"
    backup.write_bytes(lost.http.get("/v1/backup").body)
    lost.increment(5)
    lost.kill()
    restored = cluster.new(*Cluster.QUICK)
    subprocess.run([QUIPU, "restore", backup, restored.data], check=True, stdout=subprocess.DEVNULL)
    restored.start().increment(40)
    if starts_again:
        restored.kill()
        restored.start()
    empty = cluster.new(*Cluster.QUICK, peers=[restored]).start()
    wait_mesh([restored, empty])
    pass_time(5)  # in which the boots of both are settled, where nobody else has to be heard
    restored.increment(60)
    wait_counts([restored, empty], 110)
    back = cluster.new(*Cluster.QUICK, peers=[restored], data=lost.data).start()
    wait_counts([restored, empty, back], 115, within=10)


def delete(node: Node, counter: str, bytes_before: float) -> None:
    """Its shard gives 5 KB back. One that it shares with another counter, by chance, keeps some bytes more."""
    assert node.http("DELETE", f"/v1/counters/{counter}").status == 204
    eventually(lambda: node.metric("quipu_counters_memory_bytes") < bytes_before + 1000, 10, "nothing is left of it")


def test_an_older_backup_on_a_second_node_brings_back_nothing_that_was_deleted(cluster):
    """It waits half a minute for what the first node says to have dropped, and has split off since."""
    monday, tuesday = cluster.folder / "monday.tar", cluster.folder / "tuesday.tar"
    lost, first, second = nodes = [cluster.new(*Cluster.QUICK) for _ in range(3)]
    lost.start().increment()
    bytes_before = lost.metric("quipu_counters_memory_bytes")
    lost.increment(1, "deleted")
    done("backup", monday, node=lost)
    delete(lost, "deleted", bytes_before)
    done("backup", tuesday, node=lost)
    lost.kill()
    restore(first, tuesday).start().increment(1, "other")
    delete(first, "other", bytes_before)
    restore(second, monday).start()
    assert first.http.post("/join", {"id": second.id}).status == 200
    wait_mesh(nodes[1:])
    eventually(lambda: second.http.get("/v1/counters/deleted").status == 404, 45, "it is gone there, too")
    assert first.http.get("/v1/counters/deleted").status == 404
    wait_counts(nodes[1:], 1)


def killed_while_it_looks(archive, data) -> None:
    """All files have their names by then."""
    with subprocess.Popen([QUIPU, "restore", archive, data], stdout=subprocess.DEVNULL) as run:
        while run.poll() is None:
            names = [path.name for path in data.iterdir()] if data.exists() else []
            numbered = [name for name in names if name.startswith(("journal-", "snapshot-"))]
            if numbered and not any(name.endswith(".restore") for name in numbered):
                run.kill()
                break


def test_a_restore_that_is_killed_while_it_looks_is_not_taken_for_the_lost_node(cluster, archive):
    """It would go on as the replica of the backup, of which there may be another disk."""
    node = cluster.new().start()
    count_each(node, [f"name-{number}" for number in range(100000)])
    done("backup", archive, node=node)
    data = cluster.folder / "data"
    killed_while_it_looks(archive, data)
    is_marked = list(data.glob("restored-*")) != []  # it was done before it was killed
    other = cluster.new(data=data).start(wait=False)
    if not is_marked:
        assert other.wait_end() == 1 and "incomplete restore" in other.log_text()
