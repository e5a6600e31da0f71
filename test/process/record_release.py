# SPDX-License-Identifier: Apache-2.0
"""Records what the tests need from a release or format commit of docs/VERSIONS.md, in test/releases/NAME.

Usage: record_release.py NAME...

It builds the commit and test/preload/libclock.so if necessary.
"""
import contextlib
import io
import random
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
import zlib
from collections import Counter
from pathlib import Path

from cluster import Cluster, clean_environment, wait_counts, wait_digests
from power import read_directory
from programs import needs_build
from releases import build, git, listed_commits, listed_versions
from support.levels import STRICT, TOLERANT, wait_strict
from support.meter_events import pass_window
from support.public_names import KNOWN, help_text, parse_result, paths_of, public_names, start_with_peer
from support.recordings import LIBCLOCK, RECORDINGS, START_S, Clock, format_of, has_backups, has_strict, nodes_at
from support.stored_values import COUNTERS, EXPIRY, HASHES, SHORT_MS, read, write
from test_versions import run_on, wait_one_primary
from waiting import eventually, pass_time

# These tie a directory to a machine: without `origin` it does not look like a copy, and without `boot` it always looks
# as it would after a reboot.
OMITTED_FILES = "origin", "boot"
PASSWORD, BOM = b"correct horse", b"\xef\xbb\xbf"
PASSWORD_FILES = [BOM + PASSWORD + b"\r\n", PASSWORD + b" \n", BOM + PASSWORD + b"\t", b"# for the app\n\n" + PASSWORD,
                  PASSWORD + b"\nnotes\n", b"#word\nnotes\n", b"# two words\n", b"   \n"]


# --- Scenarios. Each gets stopped nodes, leaves them stopped, and returns what their directories must contain.

def force_snapshot(node, keys):
    """Increments long keys until the journal is large enough for a snapshot, since up to 0.9.0 SAVE writes none.
    Returns their values."""
    client, filler = node.redis(), Counter({f"{number:-<1000}".encode(): 0 for number in range(keys)})

    def fill():
        batch = client.pipeline(transaction=False)
        for key in filler:
            batch.incr(key)
            filler[key] += 1
        return batch.execute() and any(node.data.glob("snapshot*"))

    def has_replaced_segments():
        first_segment = min(node.data.glob("journal-*")).name
        return (node.data / first_segment.replace("journal", "snapshot")).exists()

    eventually(fill, 120, "a snapshot begins")
    eventually(has_replaced_segments, 30, "the snapshot is complete")
    return filler


def write_and_back_up(name, node):
    expected = write(node, b"-in-snapshot", format_of(name))
    assert node.redis().delete(*force_snapshot(node, 200)) == 200
    expected |= write(node, b"-in-journal", format_of(name))
    subprocess.run([node.program, "backup", node.cluster.folder / "backup.tar", "--node", node.id], check=True,
                   env=clean_environment(), stdout=subprocess.DEVNULL)
    return expected


def single_node(name, nodes):
    nodes[0].start().wait_ready()
    expected = write_and_back_up(name, nodes[0])
    nodes[0].kill()
    return expected


def strict_region(name, nodes):
    start_together(nodes)
    expected = write_and_back_up(name, wait_strict(nodes)[0])
    for node in nodes:
        node.kill()
    return expected


def missed_writes(name, nodes):
    """The third node leaves. Then each of the others runs alone, and the first misses a key of the second."""
    first, second, leaver = start_together(nodes)
    for node in nodes:
        node.wait_ready()
    eventually(lambda: first.redis().execute_command("QUIPU.RECORD", "QUIPU.RECORD", 1, "ID", "untimed"), 30)
    pass_window(nodes)
    leaver.increment(7, "undrained")
    subprocess.run([leaver.program, "leave", "--node", leaver.id], check=True, env=clean_environment())
    assert leaver.wait_end() == 0
    first.kill()
    second.increment(5, "missed")
    second.kill()
    first.start().wait_ready(30)
    assert not first.redis().expireat("missed", EXPIRY)
    first.kill()
    return {(0, b"QUIPU.RECORD"): (b"1", -1), (0, b"undrained"): (b"7", -1), (0, b"missed"): (b"5", EXPIRY * 1000)}


def two_nodes(name, nodes):
    run_on([node.program for node in nodes], nodes)
    for number in range(100):
        for node in nodes:
            node.redis().incrby(f"counter:{number}", number - 50)
        if number == 50:
            filler = force_snapshot(nodes[0], 10)  # 0.1.0 cannot delete them
    wait_counts(nodes, 98, counter="counter:99")  # the last write of each
    wait_digests(nodes)
    for node in nodes:
        node.stop()
    values = {**filler, **{b"counter:%d" % i: 2 * i - 100 for i in range(100)}}
    return {(0, key): (b"%d" % value, -1) for key, value in values.items()}


def many_restarts(name, nodes):
    for _ in range(10):
        nodes[0].start().increment(1)
        nodes[0].kill()
    return {(0, b"default"): (b"10", -1)}


def random_commands(rng):
    """One client's request: a write, a TTL, or both."""
    is_hash = rng.random() < 0.4
    key, field, amount = rng.choice(HASHES if is_hash else COUNTERS), rng.choice("abc"), rng.randint(-3, 20)
    ttl_ms = rng.choice([rng.randint(1, SHORT_MS), rng.randint(600_000, 900_000), rng.randint(600_000, 900_000)])
    add = ("HINCRBY", key, field, amount) if is_hash else ("INCRBY", key, amount)
    sliding, fixed = ("PEXPIRE", key, ttl_ms), ("PEXPIRE", key, ttl_ms, "NX")
    if is_hash:
        own = [[("HSET", key, field, amount)], [("HDEL", key, field)]]
    else:
        own = [[("SET", key, amount, *options)] for options in ((), ("PX", ttl_ms), ("KEEPTTL",), ("NX", "PX", ttl_ms))]
    return rng.choice([*[[add], [add, sliding], [add, fixed]] * 3, [sliding], [("PERSIST", key)], [("DEL", key)], *own])


def run_randomly(rng, nodes, requests):
    """Each request reaches all nodes before the next. Short TTLs pass on the way, and all have at the end."""
    clients = [node.redis(single_connection_client=True) for node in nodes]
    for _ in range(requests):
        client = rng.choice(clients)
        for words in random_commands(rng):
            client.execute_command(*words)
        assert client.execute_command("WAIT", len(nodes) - 1, 10_000) == len(nodes) - 1
    passed = time.time() + SHORT_MS / 1000
    eventually(lambda: time.time() > passed)


def random_data(name, nodes):
    """The last node misses the later requests. The expected values are those that the release itself shows."""
    rng = random.Random(1)
    *alive, dead = start_together(nodes)
    run_randomly(rng, nodes, 600)
    dead.kill()
    run_randomly(rng, alive, 250)
    wait_digests(alive)
    expected = read(alive[0], (0,))
    assert len(expected) > 30
    for node in alive:
        node.stop()
    return expected


def unfinished_upgrade(name, nodes):
    """Release 0.4.0 sent nothing to 0.3.0 nodes, and kept as a value the counts that expired only there."""
    upgraded, old = nodes
    upgraded.program = old.program = build("0.3.0")
    start_together(nodes)
    ttl_ms, answered = 2000, Counter()

    def hit(node, ttl):
        batch = node.redis().pipeline(transaction=False)
        batch.incr("counter").pexpire("counter", ttl).hincrby("hash", "shared").hincrby("hash", node.id)
        batch.pexpire("hash", ttl).execute()
        answered.update(["shared", node.id])
        return True

    def written():
        return {(0, b"counter"): b"%d" % answered["shared"],
                (0, b"hash"): {field.encode(): b"%d" % count for field, count in answered.items()}}

    def is_shown_by(node):
        return {key: value for key, (value, _) in read(node).items()} == written()

    for node in nodes:
        hit(node, 600_000)
    eventually(lambda: all(is_shown_by(node) for node in nodes))
    upgraded.stop()
    upgraded.program = build(name)
    upgraded.start()
    wait_one_primary(nodes)
    hit(old, ttl_ms)
    expired = time.time() + 1.1 * ttl_ms / 1000
    eventually(lambda: hit(upgraded, ttl_ms) and time.time() > expired, 30)
    for node in (old, upgraded):
        hit(node, 600_000)
    eventually(lambda: is_shown_by(upgraded))
    expected = read(upgraded)  # the written values, with their expiry times
    for node in nodes:
        node.stop()
    return expected


def start_together(nodes):
    run_on([node.program for node in nodes], nodes)
    wait_one_primary(nodes)
    return nodes


# --- Files

@contextlib.contextmanager
def temporary_cluster():
    with tempfile.TemporaryDirectory() as folder:
        cluster = Cluster(Path(folder))
        try:
            yield cluster
            assert cluster.unexpected_deaths() == []
        except Exception:
            for node in cluster.nodes:
                print(f"end of the log of {node.id}:\n{node.log_tail(20)}", file=sys.stderr)
            raise
        finally:
            cluster.discard()


def literal(value):
    """Like repr, but with sets in a fixed order."""
    if isinstance(value, set):
        return "{" + ", ".join(map(repr, sorted(value))) + "}"
    return "(" + ", ".join(map(literal, value)) + ")" if isinstance(value, tuple) else repr(value)


def dict_lines(items):
    return "".join(f"  {literal(key)}: {literal(items[key])},\n" for key in sorted(items))


def record_scenario(name, folder, run, count, *flags):
    scenario = run.__name__
    number = zlib.crc32(f"{name} {scenario}".encode())  # each recording has loopback addresses of its own
    hosts = [f"127.{100 + number // 256 % 100}.{number % 256}.{index + 1}" for index in range(count)]
    program = build(name)
    library = LIBCLOCK if LIBCLOCK.exists() else needs_build("debug", "test/preload/libclock.so")
    with temporary_cluster() as cluster:
        clock = Clock(cluster.folder, START_S, library)
        with nodes_at(cluster, hosts, clock, *flags) as nodes:
            for node in nodes:
                node.program = program
            expected = run(name, nodes)
        end_s = clock.now_ms() // 1000 + 1
        replicas = sorted({found for node in nodes for found in re.findall(r"as replica (\w+)", node.log_text())})
        files = {f"{node.host}/{file}": content for node in nodes
                 for file, content in read_directory(node.data).items() if file not in OMITTED_FILES}
        files |= {path.name: path.read_bytes() for path in cluster.folder.glob("backup.tar")}
    with tarfile.open(folder / f"{scenario}.tar.xz", "w:xz") as tar:
        for file, content in sorted(files.items()):
            member = tarfile.TarInfo(file)  # it has no owner and no time
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    (folder / f"{scenario}.txt").write_text(
        f"{{'hosts': {hosts},\n 'replicas': {replicas},\n 'end_s': {end_s},\n"
        f" 'expected': {{\n{dict_lines(expected)}}}}}\n")


def write_pairs(path, pairs):
    path.write_text("".join(sorted(f"{first}: {second}\n" for first, second in pairs)))


def record_names(name, folder):
    program = build(name)
    # 0.1.0 serves no OpenAPI document, so the paths come from the release's route table.
    paths = re.findall(r'\{ "(/[^"]*)",', git("show", f"{listed_commits()[name]}:src/http/router.c").decode())
    with temporary_cluster() as cluster:
        node = start_with_peer(cluster, program)
        pass_time(3)  # some metrics appear only after their first measurement
        names = public_names(node, paths)
    assert set(KNOWN.items()) <= names and set(paths_of(names)) == set(paths)
    write_pairs(folder / "names.txt", names)
    overview = help_text(program)
    flags = [flag for kind, flag in names if kind == "flag" and flag.split()[1] in overview]
    write_pairs(folder / "flags.txt", [(flag, parse_result(program, *flag.split())) for flag in flags])


def record_password_hashes(name, folder):
    hashes = {text: subprocess.run([build(name), "hash-password"], input=text, capture_output=True,
                                   check=True).stdout.decode() for text in PASSWORD_FILES}
    (folder / "password_hashes.txt").write_text(f"{{\n{dict_lines(hashes)}}}\n")


def record(name, folder):
    if name in dict(listed_versions()):
        record_names(name, folder)
    if has_backups(name):
        record_scenario(name, folder, single_node, 1)
    if has_strict(name):
        record_scenario(name, folder, strict_region, 3, *Cluster.QUICK, *STRICT, *TOLERANT)
    if format_of(name) >= 8:
        record_scenario(name, folder, missed_writes, 3, *Cluster.QUICK, "--id-window-ms", 1000)
    if name == "0.1.0":
        record_scenario(name, folder, two_nodes, 2)
    if name == "0.2.0":
        record_scenario(name, folder, many_restarts, 1, *Cluster.QUICK)
        record_password_hashes(name, folder)
    if name == "0.3.0":
        record_scenario(name, folder, random_data, 3, *Cluster.QUICK)
    if name == "0.4.0":
        record_scenario(name, folder, unfinished_upgrade, 2, *Cluster.QUICK)


def main(names):
    if not names or not set(names) <= set(listed_commits()):
        print(f"usage: record_release.py NAME..., where NAME is one of: {', '.join(listed_commits())}", file=sys.stderr)
        return 2
    for name in names:
        with tempfile.TemporaryDirectory() as temporary:  # so that a failure leaves the earlier files unchanged
            folder = Path(temporary, name)
            folder.mkdir()
            record(name, folder)
            shutil.rmtree(RECORDINGS / name, ignore_errors=True)
            shutil.copytree(folder, RECORDINGS / name)
        print(f"recorded {RECORDINGS / name}")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
