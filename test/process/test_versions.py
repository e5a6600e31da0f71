# SPDX-License-Identifier: Apache-2.0
"""The compatibility policy of docs/VERSIONS.md. Each release is built from its commit. The previous one upgrades
node by node; older ones are refused, but their data directories open."""
import fcntl
import io
import re
import shutil
import subprocess
import tarfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Optional

import pytest

from books import count_each
from cluster import QUIPU, ROOT, Cluster, Node, wait_counts, wait_digests, wait_mesh
from power import read_directory
from programs import missing, needs
from waiting import SLOW, always, eventually

VERSIONS = ROOT / "docs" / "VERSIONS.md"
BUILT = ROOT / "build" / "versions"  # a folder for each commit, kept
LLHTTP = ROOT / "build" / "llhttp"


def listed_versions() -> list[tuple[str, str]]:
    return re.findall(r"^(\d+\.\d+\.\d+) (\w+)$", VERSIONS.read_text(), re.MULTILINE)


def listed_formats() -> list[tuple[str, str]]:
    """Commits that pin a format version which no release has yet."""
    return re.findall(r"^(format-\d+) (\w+)$", VERSIONS.read_text(), re.MULTILINE)


def git(*words: str) -> Optional[bytes]:
    # The tree may belong to another user than the tests run as, in a container for example.
    run = subprocess.run([needs("git"), "-c", f"safe.directory={ROOT}", "-C", ROOT, *words], capture_output=True,
                         check=False)
    return run.stdout if run.returncode == 0 else None


def commit_of(name: str) -> str:
    """In full. A clone may know main by its other name, or not at all; a shallow one has to ask for a commit."""
    if git("rev-parse", "--git-dir") is None:
        missing("this folder is not a git clone")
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


def start_earlier(cluster: Cluster, earlier: Path, count: int, **options) -> list[Node]:
    nodes = [cluster.new(*Cluster.QUICK, **options) for _ in range(count)]
    for node in nodes:
        node.flags[node.flags.index("--peers") + 1] = ",".join(peer.id for peer in nodes if peer is not node)
    run_on([earlier] * count, nodes)
    wait_one_primary(nodes)
    return nodes


def upgrade(node: Node) -> None:
    node.stop()
    node.program = QUIPU
    node.start().wait_ready()


def wait_one_primary(nodes: list[Node]) -> None:
    def agree() -> bool:
        assert [node.http.get("/readyz/synced").status for node in nodes] == [200] * len(nodes)
        named = [[name for name, member in node.members().items() if member.get("primary")] for node in nodes]
        return len(named[0]) == 1 and named == [named[0]] * len(nodes)
    eventually(agree, 8, "all nodes are synced and name one primary")


def command(node: Node, *words: object) -> subprocess.CompletedProcess:
    return subprocess.run([node.program, *words, "--node", node.id], capture_output=True, text=True, check=False)


def consistency_of_a_fresh_read(node: Node) -> str:
    return node.http.get("/v1/counters/default?consistency=fresh").headers["Quipu-Consistency"]


class Traffic:
    """A load balancer in front of clients that set a TTL with every write. A failed request fails the test."""

    SHORT_TTL_S = int(5 * SLOW)

    def __init__(self, nodes: list[Node]):
        self.clients = {node.id: node.redis() for node in nodes}
        self.answered: Counter = Counter()
        self.lock, self.over = threading.Lock(), threading.Event()

    def request(self, client) -> None:
        number = self.answered["sliding"]
        user, field = f"user:{number % 50}", f"field:{number % 7}"
        with client.pipeline(transaction=False) as batch:
            batch.incr("sliding").expire("sliding", self.SHORT_TTL_S)
            batch.hincrby("hash", field).expire("hash", self.SHORT_TTL_S)
            batch.incr(user).execute_command("EXPIRE", user, 600, "NX")
            batch.execute_command("INCREX", "billed", "ID", number).execute()
        self.answered.update(["sliding", "billed", user, field])

    def run(self) -> None:
        while not self.over.wait(0.01):
            with self.lock:
                for client in self.clients.values():
                    self.request(client)

    def remove(self, node: Node) -> None:
        with self.lock:
            self.clients.pop(node.id).close()

    def add(self, node: Node) -> None:
        with self.lock:
            self.clients[node.id] = node.redis()

    def is_shown_by(self, node: Node) -> bool:
        client = node.redis()
        shown = {key: client.get(key) for key in client.keys() if key != b"hash"} | client.hgetall("hash")
        assert {name.decode(): int(value) for name, value in shown.items()} == dict(self.answered), node.id
        return True


@pytest.mark.parametrize("data", [None, "none"], ids=["disk", "diskless"])
def test_rolling_upgrade_under_ttl_traffic_loses_nothing(cluster, earlier, data):
    nodes = start_earlier(cluster, earlier, 3, data=data)
    traffic = Traffic(nodes)
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(traffic.run)

        def serve(requests: int, until: float = 0) -> None:
            goal = traffic.answered["sliding"] + requests
            eventually(lambda: running.done() or (traffic.answered["sliding"] >= goal and time.time() > until), 30)

        try:
            serve(60)
            last_old_expiry = 0.0
            for node in nodes:
                traffic.remove(node)
                last_old_expiry = time.time() + traffic.SHORT_TTL_S
                upgrade(node)
                traffic.add(node)
                wait_one_primary(nodes)
                serve(60)
            serve(1, until=last_old_expiry)
        finally:
            traffic.over.set()
        running.result()
    eventually(lambda: all(traffic.is_shown_by(node) for node in nodes), 10)
    wait_digests(nodes)
    assert all(0 < node.redis().ttl("user:0") <= 600 for node in nodes)
    assert not any(node.log_lines("broken|divergent|rolled back") for node in nodes)


def test_keys_that_only_one_release_refreshes_for_a_whole_ttl_lose_nothing(cluster, earlier):
    nodes = start_earlier(cluster, earlier, 4)
    upgraded, old = nodes[:2], nodes[2:]
    clients = {node.id: node.redis() for node in nodes}
    ttl_ms, answered = int(2000 * SLOW), Counter()

    def hit(node: Node, ttl: int = ttl_ms) -> None:
        batch = clients[node.id].pipeline(transaction=False)
        batch.incr("counter").pexpire("counter", ttl).hincrby("hash", "shared").hincrby("hash", node.id)
        batch.pexpire("hash", ttl).execute()
        answered.update(["shared", node.id])

    def is_shown_by(shown_by: list[Node]) -> bool:
        for client in (clients[node.id] for node in shown_by):
            assert client.get("counter") == b"%d" % answered["shared"]
            assert {field.decode(): int(value) for field, value in client.hgetall("hash").items()} == answered
        return True

    def refresh_for_a_ttl(group: list[Node]) -> None:
        end = time.time() + 1.1 * ttl_ms / 1000
        eventually(lambda: [hit(node) for node in group] and time.time() > end, 30)

    for node in nodes:
        hit(node, 600_000)
    eventually(lambda: is_shown_by(nodes))
    for node in upgraded:
        upgrade(node)
    wait_one_primary(nodes)
    for node in old:
        hit(node)
    for group in (upgraded, old, upgraded):
        refresh_for_a_ttl(group)
    for node in (old[0], *upgraded):
        hit(node, 600_000)
    eventually(lambda: is_shown_by(upgraded))
    for node in (*old, *upgraded):
        upgrade(node)
    eventually(lambda: is_shown_by(nodes), 10)
    wait_digests(nodes)


def test_a_mixed_cluster_replicates_one_way(cluster, earlier):
    nodes = new, old, other = start_earlier(cluster, earlier, 3)
    new.increment(1)
    wait_counts(nodes, 1)
    upgrade(new)
    wait_one_primary(nodes)
    new_client, old_client = new.redis(single_connection_client=True), old.redis(single_connection_client=True)
    new_client.incrby("default", 10)
    assert new_client.execute_command("WAIT", 1, 200) == 0
    assert old_client.execute_command("INCREX", "default", "BYINT", 100, "ID", "x") == [101, 100, 0]
    assert old_client.execute_command("WAIT", 2, 5000) == 2
    assert new_client.execute_command("INCREX", "default", "BYINT", 100, "ID", "x") == [111, 100, 1]
    assert consistency_of_a_fresh_read(old) == "local"
    eventually(lambda: consistency_of_a_fresh_read(new) == "fresh")

    old.kill()
    old.start().wait_ready(5)  # without the 10 s for which a node waits for missing entries
    wait_one_primary(nodes)
    assert [node.count() for node in nodes] == [111, 101, 101]
    status = command(new, "status", "--check")
    assert status.returncode == 0 and f"member {old.id} runs an older release" in status.stderr
    assert len(new.log_lines(f"member {old.id} runs an older release")) == 1

    assert command(other, "leave").returncode == 0 and other.wait_end() == 0
    upgrade(old)
    wait_counts([new, old], 111)
    eventually(lambda: "older release" not in command(new, "status").stderr)
    assert not any(node.log_lines("broken") for node in nodes)


def test_only_the_older_node_of_a_mixed_pair_can_leave(cluster, earlier):
    nodes = new, old = start_earlier(cluster, earlier, 2)
    new.increment(1)
    wait_counts(nodes, 1)
    upgrade(new)
    new.increment(10)
    old.increment(100)
    assert command(new, "leave").returncode == 1
    assert command(old, "leave").returncode == 0 and old.wait_end() == 0
    assert new.count() == 111


def test_collection_and_correction_resume_after_the_last_upgrade(cluster, earlier):
    nodes = new, old = start_earlier(cluster, earlier, 2)
    upgrade(new)
    names = [f"many-{number}" for number in range(5000)]
    count_each(old, names)
    for node in nodes:  # the older node does not learn of the id, so it counts a duplicate
        assert node.redis().execute_command("INCREX", "default", "ID", "x") == [1, 1, 0]
    wait_counts([new], 2)
    full = [node.metric("quipu_counters_memory_bytes") for node in nodes]

    def are_freed() -> list[bool]:
        return [node.metric("quipu_counters_memory_bytes") < size / 2 for node, size in zip(nodes, full)]

    old.redis().delete(*names)
    eventually(lambda: new.redis().dbsize() == 1)
    always(lambda: not any(are_freed()) and (new.count(), old.count()) == (2, 1), 3)
    upgrade(old)
    wait_counts(nodes, 1, 15)
    eventually(lambda: all(are_freed()), 30, "the tombstones are collected")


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
    assert_earlier_refuses(new.start(), earlier)


def test_a_forgotten_node_resyncs_with_the_previous_release(cluster, earlier):
    stays = cluster.new(*Cluster.QUICK)
    absent = cluster.new(*Cluster.QUICK, peers=[stays])
    nodes = [stays, absent]
    run_on([earlier, earlier], nodes)
    names = [f"many-{number}" for number in range(5000)]
    count_each(stays, ["live", *names])
    wait_digests(nodes)
    absent.kill()
    forget = [QUIPU, "forget", absent.id, "--node", stays.id]
    eventually(lambda: subprocess.run(forget, capture_output=True, check=False).returncode == 0, 20)
    memory = stays.metric("quipu_counters_memory_bytes")
    stays.redis().delete(*names)
    eventually(lambda: stays.metric("quipu_counters_memory_bytes") < memory / 2, 60, "the tombstones are collected")
    absent.program = QUIPU
    absent.start()
    eventually(lambda: absent.redis().dbsize() == 1, 30, "the deleted counters are removed")
    assert [node.count("live") for node in nodes] == [1, 1] and stays.redis().dbsize() == 1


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


def test_a_node_upgraded_after_many_restarts_drains_its_former_replica_id(cluster):
    node = cluster.new(*Cluster.QUICK)
    for program in [release("0.2.0")] * 10 + [QUIPU] * 2:
        node.program = program
        node.start().increment(1)
        node.kill()
    node.start()
    assert len(set(re.findall(r"as replica (\w+)", node.log_text()))) == 2
    peer = cluster.new(*Cluster.QUICK, peers=[node])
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
    wait_counts([first, second], 2)
    assert not old.log_lines("no frame|malformed frame")


def test_names_hashes_and_databases_arrive_from_the_previous_release(cluster, earlier):
    old = cluster.new(*Cluster.QUICK)
    new = cluster.new(*Cluster.QUICK, peers=[old])
    run_on([earlier, QUIPU], [old, new])
    # In database 0, these look like the stored names of a counter in database 1 and of a field.
    names = [b"\x81a\xf5", b"\x90\x01hf\xf5", b"\xf5", b"\xf5" * 127, b"\xf5" * 128, b"\xf5" * 1024]
    for node in (old, new):
        node.wait_ready()
        for name in names:
            node.redis().incr(name)
    assert old.redis().hincrby("h", "f") == old.redis(db=1).incr("a") == 1
    eventually(lambda: new.redis().mget(names) == [b"2"] * len(names) and new.redis(db=1).get("a") == b"1")
    assert new.redis().hgetall("h") == {b"f": b"1"}
    assert sorted(new.redis().keys()) == sorted([*names, b"h"])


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
