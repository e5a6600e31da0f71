# SPDX-License-Identifier: Apache-2.0
"""The compatibility policy of docs/VERSIONS.md. Each release is built from its commit. The previous one forms a cluster
with the current code; older ones are refused, but their data directories open."""
import fcntl
import io
import re
import shutil
import subprocess
import tarfile
from pathlib import Path
from typing import Optional

import pytest

from books import Books, count_each
from cluster import QUIPU, ROOT, Cluster, Node, wait_counts, wait_digests, wait_mesh
from power import read_directory
from waiting import eventually

VERSIONS = ROOT / "docs" / "VERSIONS.md"
BUILT = ROOT / "build" / "versions"  # a folder for each commit, kept
LLHTTP = ROOT / "build" / "llhttp"


def listed_versions() -> list[tuple[str, str]]:
    return re.findall(r"^(\d+\.\d+\.\d+) (\w+)$", VERSIONS.read_text(), re.MULTILINE)


def listed_formats() -> list[tuple[str, str]]:
    """Commits that pin a format version which no release has yet."""
    return re.findall(r"^(format-\d+) (\w+)$", VERSIONS.read_text(), re.MULTILINE)


def git(*words: str) -> Optional[bytes]:
    if shutil.which("git") is None:
        return None
    # The tree may belong to another user than the tests run as, in a container for example.
    run = subprocess.run(["git", "-c", f"safe.directory={ROOT}", "-C", ROOT, *words], capture_output=True, check=False)
    return run.stdout if run.returncode == 0 else None


def commit_of(name: str) -> str:
    """In full. A clone may know main by its other name, or not at all; a shallow one has to ask for a commit."""
    if git("rev-parse", "--git-dir") is None:
        pytest.skip("this folder is no clone, or git is not there")
    candidates = (name, f"origin/{name}", "HEAD") if name == "main" else (name,)
    for candidate in candidates:
        found = git("rev-parse", "--verify", "--quiet", f"{candidate}^{{commit}}")
        if found is not None:
            return found.decode().strip()
    if git("rev-parse", "--is-shallow-repository") != b"true\n":
        pytest.fail(f"docs/{VERSIONS.name} names commit {name}, which is not in this clone")
    if git("fetch", "--quiet", "--depth=1", "origin", name) is None:
        pytest.skip(f"this clone is shallow, and commit {name} could not be fetched: git fetch --unshallow brings it")
    return name


def run_quietly(*words: object) -> None:
    run = subprocess.run([str(word) for word in words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert run.returncode == 0, run.stdout.decode()[-3000:]


def unlisted_builds() -> list[Path]:
    """Those of earlier newest commits of main."""
    listed = {commit_of(name) for _, name in listed_versions() + listed_formats()}
    return [folder for folder in BUILT.glob("*") if folder.name not in listed]


def llhttp_options(folder: Path) -> list[str]:
    """Releases up to 0.2.0 insist on llhttp's sources. Without them, supply empty files and link the system library."""
    if LLHTTP.exists():
        return [f"-Dllhttp={LLHTTP}"]
    sources = folder / "llhttp" / "usr" / "share" / "llhttp"
    sources.mkdir(parents=True)
    for name in ("api.c", "http.c", "llhttp.c"):
        (sources / name).touch()
    return ["-Dllhttp=llhttp", "-Db_asneeded=false", "-Dc_link_args=-lllhttp"]


def build(commit: str) -> Path:
    """Test files run in parallel, and several need the same release."""
    with open(BUILT.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return build_locked(commit)


def build_locked(commit: str) -> Path:
    """The program of that commit. Only what src/ needs, from git's archive: no worktree is left behind in .git."""
    folder = BUILT / commit
    program = folder / "build" / "src" / "quipu"
    if program.exists():
        return program
    archive = git("archive", commit)
    assert archive is not None
    for old in [folder, *unlisted_builds()]:
        shutil.rmtree(old, ignore_errors=True)
    folder.mkdir(parents=True)
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        tar.extractall(folder)  # git made it from our own tree
    run_quietly("/usr/bin/meson", "setup", folder / "build", folder, "-Doptimization=1", "-Dtests=disabled",
                "-Ddebug=false", "-Dwerror=false", "-Db_lto=false", *llhttp_options(folder))
    run_quietly("ninja", "-C", folder / "build", "src/quipu")
    return program


def release(version: str) -> Path:
    return build(commit_of(dict(listed_versions())[version]))


@pytest.fixture
def earlier() -> Path:
    """The program of the previous release."""
    return release(listed_versions()[-1][0])


def run_on(programs: list[Path], nodes: list[Node]) -> None:
    """Starts the nodes, all of which are down, each with its program."""
    for program, node in zip(programs, nodes):
        node.program = program
        node.start(wait=False)
    for node in nodes:
        node.wait_live()
    wait_mesh(nodes)


def count_on_all(books: Books, nodes: list[Node]) -> None:
    """The names tell who counts with which version of itself, and some are shared by all."""
    for number, node in enumerate(nodes):
        assert books.count(node, 10) == 10
        assert books.count(node, 3, f"of-{number}") == 3
    names = [f"many-{number}" for number in range(2000)]
    for node in nodes:
        count_each(node, names)
    books.answered.update({name: len(nodes) for name in names[::100]})
    books.settle(nodes)


def kill_all(nodes: list[Node]) -> None:
    for node in nodes:
        node.kill()


def test_new_node_completes_its_initial_sync_from_a_busy_earlier_version(cluster, earlier):
    old = cluster.new()
    run_on([earlier], [old])
    count_each(old, [f"many-{number}" for number in range(20000)])
    old.increment()
    new = cluster.new(peers=[old]).start()
    eventually(lambda: old.increment() and new.http.get("/readyz").status == 200, 20)
    assert new.count("many-19999") == 1
    new.stop()
    old.stop()
    run_on([earlier], [new])  # the journal holds the markers of the sync
    assert new.count("many-19999") == 1


@pytest.mark.parametrize("returns_upgraded", [True, False])
def test_a_forgotten_node_resyncs_with_the_other_version(cluster, earlier, returns_upgraded):
    stays = cluster.new(*Cluster.QUICK)
    absent = cluster.new(*Cluster.QUICK, peers=[stays])
    nodes = [stays, absent]
    run_on([earlier if returns_upgraded else QUIPU, earlier], nodes)
    names = [f"many-{number}" for number in range(5000)]
    count_each(stays, ["live", *names])
    wait_digests(nodes)
    absent.kill()
    forget = [QUIPU, "forget", absent.id, "--node", stays.id]
    eventually(lambda: subprocess.run(forget, capture_output=True, check=False).returncode == 0, 20)
    memory = stays.metric("quipu_counters_memory_bytes")
    stays.redis().delete(*names)
    eventually(lambda: stays.metric("quipu_counters_memory_bytes") < memory / 2, 60, "the tombstones are collected")
    absent.program = QUIPU if returns_upgraded else earlier
    absent.start()
    eventually(lambda: absent.redis().dbsize() == 1, 30, "the deleted counters are removed")
    assert [node.count("live") for node in nodes] == [1, 1] and stays.redis().dbsize() == 1
    kill_all(nodes)
    run_on([earlier, earlier], nodes)
    assert [node.redis().dbsize() for node in nodes] == [1, 1]


def test_both_versions_form_a_cluster_and_open_each_others_directories(cluster, earlier):
    nodes = [cluster.new(*Cluster.QUICK) for _ in range(4)]
    for number, node in enumerate(nodes):
        node.flags[node.flags.index("--peers") + 1] = ",".join(peer.id for peer in nodes[:number])
    books = Books()
    run_on([earlier, QUIPU, earlier, QUIPU], nodes)
    count_on_all(books, nodes)

    # One at a time is killed and comes back as the other version, which is how a cluster is upgraded.
    for node in nodes:
        node.kill()
        node.program = QUIPU if node.program == earlier else earlier
        node.start()
        wait_mesh(nodes)
        assert books.count(node, 5) == 5
    books.settle(nodes)
    kill_all(nodes)
    run_on([QUIPU, earlier, QUIPU, earlier], nodes)
    count_on_all(books, nodes)

    kill_all(nodes)
    run_on([QUIPU] * 4, nodes)
    count_on_all(books, nodes)
    # From nothing but what peers of the other version have.
    nodes[3].stop()
    shutil.rmtree(nodes[3].data)
    nodes[3].start()
    books.settle(nodes)


def assert_earlier_refuses(node: Node, earlier: Path) -> None:
    """Its directory is of a newer format: one line, nothing changed."""
    node.kill()
    before = read_directory(node.data)
    node.program = earlier
    node.start(wait=False)
    assert node.wait_end(10) == 1 and "newer" in node.log_lines()[-1].text, node.log_tail(3)
    assert read_directory(node.data) == before
    node.program = QUIPU
    node.start()


def test_an_empty_node_of_one_version_is_filled_by_the_other(cluster, earlier):
    """By recent changes and by a sweep, in both directions."""
    for giver, taker in ((earlier, QUIPU), (QUIPU, earlier)):
        full, empty = cluster.new(*Cluster.QUICK), cluster.new(*Cluster.QUICK)
        full.program, empty.program = giver, taker
        full.start()
        count_each(full, [f"entry-{number}" for number in range(5000)])
        full.stop()
        full.start()
        empty.start()
        assert empty.http.post("/join", {"id": full.id}).status == 200
        wait_mesh([full, empty])
        eventually(lambda: empty.redis().dbsize() == 5000, 10, "all entries have come")
        wait_digests([full, empty])
        full.stop()
        empty.stop()


def test_a_node_upgraded_after_many_restarts_drains_its_former_replica_id(cluster, earlier):
    node = cluster.new(*Cluster.QUICK)
    for program in [release("0.2.0")] * 10 + [QUIPU] * 2:
        node.program = program
        node.start().increment(1)
        node.kill()
    node.start()
    assert len(set(re.findall(r"as replica (\w+)", node.log_text()))) == 2
    peer = cluster.new(*Cluster.QUICK, peers=[node])
    peer.program = earlier
    peer.start().increment(100)
    wait_counts([node, peer], 112)
    assert node.redis().execute_command("QUIPU.DRAIN", "default")[3] == 12
    wait_counts([node, peer], 100)


def test_scripts_do_not_disturb_an_earlier_version(cluster, earlier):
    old = cluster.new()
    first = cluster.new(peers=[old])
    second = cluster.new(peers=[old, first])
    run_on([earlier, QUIPU, QUIPU], [old, first, second])
    second.wait_ready()
    sha = first.redis().script_load("return redis.call('incr', 'default')")
    assert second.redis().evalsha(sha, 0) == 1
    first.redis().script_flush()
    first.increment()
    wait_counts([old, first, second], 2)
    assert not old.log_lines("no frame|malformed frame")


def test_hashes_databases_and_ids_work_beside_the_previous_release(cluster, earlier):
    old = cluster.new(*Cluster.QUICK)
    new = cluster.new(*Cluster.QUICK, peers=[old])
    run_on([earlier, QUIPU], [old, new])
    # In database 0, these look like the stored names of a counter in database 1 and of a field.
    names = [b"\x81a\xf5", b"\x90\x01hf\xf5", b"\xf5", b"\xf5" * 127, b"\xf5" * 128, b"\xf5" * 1024]
    for node in (old, new):
        node.wait_ready()
        for name in names:
            node.redis().incr(name)
    old.kill()
    assert new.redis().hincrby("h", "f") == new.redis(db=1).incr("a") == 1
    assert new.redis().execute_command("INCREX", "default", "ID", "x") == [1, 1, 0]
    old.start()
    eventually(lambda: old.redis().mget(names) == new.redis().mget(names) == [b"2"] * len(names))
    eventually(lambda: old.count() == 1)
    wait_digests([old, new])
    assert sorted(old.redis().keys()) == sorted([*names, b"h", b"default"])
    assert old.redis().execute_command("INCREX", "default", "ID", "x") == [1, 1, 1]


@pytest.mark.parametrize("version", [version for version, _ in listed_versions()[:-1]])
def test_older_releases_are_refused_but_their_directories_open(cluster, version):
    new = cluster.new(*Cluster.QUICK).start()
    old = cluster.new(*Cluster.QUICK, peers=[new])
    old.program = release(version)
    old.start().increment(7)
    eventually(lambda: new.log_lines(f"link with {old.id} refused: releases before 0.3.0 cannot join"), 10)
    assert old.id not in new.members()
    old.kill()
    old.program = QUIPU
    old.start()
    wait_counts([old, new], 7)
    assert_earlier_refuses(old, release(version))
