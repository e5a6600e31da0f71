# SPDX-License-Identifier: Apache-2.0
"""Data directories and backups of each format version in docs/VERSIONS.md open whole."""
import random
import subprocess
import time

import pytest

from cluster import QUIPU, clean_environment, wait_counts, wait_digests
from releases import listed_formats, listed_versions, release
from support.cli import output_at, run_quipu
from support.levels import STRICT, TOLERANT, wait_strict
from test_versions import DAY_MS, run_on, start_earlier
from waiting import eventually

# 0.1.0 has neither backups nor TTLs, and a test of its own.
COMMITS = {name: commit for name, commit in listed_versions() + listed_formats() if name != "0.1.0"}
NEWEST_FORMAT = {"0.2.0": 1, "0.3.0": 3, "0.4.0": 4, "0.5.0": 4}
EXPIRY = 4_000_000_000
# A command, which also names its key, and what read_value returns.
OTHER_TYPES = [(("INCRBYFLOAT", "0.1"), b"0.1"), (("SET", b"text\xff"), b"text\xff"), (("SADD", "a"), {b"a"}),
               (("ZINCRBY", "1.5", "a"), [(b"a", 1.5)]), (("PFADD", "a", "b"), 2)]


def write(node, suffix, version):
    """Returns the expected (value, expiry time) by (database, key)."""
    client, expected = node.redis(), {}
    client.incrby(b"plain\xf5" + suffix, -7)
    expected[0, b"plain\xf5" + suffix] = (b"-7", -1)
    client.set(b"expiring" + suffix, 5, exat=EXPIRY)
    client.incr(b"expiring" + suffix)
    expected[0, b"expiring" + suffix] = (b"6", EXPIRY * 1000)
    client.incr(b"deleted" + suffix)
    client.delete(b"deleted" + suffix)
    if version >= 2:
        client.hset(b"hash" + suffix, mapping={"a": 1, "b": 2})
        client.expireat(b"hash" + suffix, EXPIRY)
        expected[0, b"hash" + suffix] = ({b"a": b"1", b"b": b"2"}, EXPIRY * 1000)
        node.redis(db=15).incr(b"other" + suffix)
        expected[15, b"other" + suffix] = (b"1", -1)
    if version >= 3:
        assert increment_once(node, suffix) == [3, 3, 0]
        expected[0, b"billed" + suffix] = (b"3", -1)
    if version >= 4:
        for words, value in OTHER_TYPES:
            key = words[0].encode() + suffix
            client.execute_command(words[0], key, *words[1:])
            assert client.expireat(key, EXPIRY)
            expected[0, key] = (value, EXPIRY * 1000)
        client.execute_command("QUIPU.RECORD", b"QUIPU.RECORD" + suffix, "2.5")
        expected[0, b"QUIPU.RECORD" + suffix] = (b"2.5", -1)
    return expected


def increment_once(node, suffix):
    """Returns the value, the amount and whether it was a replay."""
    return node.redis().execute_command("INCREX", b"billed" + suffix, "BYINT", 3, "ID", "event")


def read_value(client, key):
    if key.startswith(b"PFADD"):
        return client.pfcount(key)
    if key.startswith(b"QUIPU.RECORD"):
        today = int(time.time()) // 86400 * DAY_MS
        usage = client.execute_command("QUIPU.USAGE", key, today - DAY_MS, today + DAY_MS, "STEP", "day")
        return usage[usage.index(b"total_string") + 1]
    readers = {b"hash": client.hgetall, b"set": client.smembers,
               b"zset": lambda name: client.zrange(name, 0, -1, withscores=True)}
    return readers.get(client.type(key), client.get)(key)


def read(node, databases=(0, 15)):
    found = {}
    for db in databases:
        client = node.redis(db=db)
        for key in client.keys():
            found[db, key] = (read_value(client, key), client.execute_command("PEXPIRETIME", key))
    return found


@pytest.mark.parametrize("name", COMMITS)
def test_directory_and_backup_open_whole(cluster, tmp_path, name):
    node, restored = cluster.new(), cluster.new()
    node.program = release(name)
    node.start().wait_ready()
    version = NEWEST_FORMAT.get(name) or int(name.removeprefix("format-"))
    expected = write(node, b"-in-snapshot", version)
    assert node.redis().save()
    expected |= write(node, b"-in-journal", version)
    backup = tmp_path / "backup.tar"
    subprocess.run([node.program, "backup", backup, "--node", node.id], check=True, env=clean_environment())
    node.kill()

    def check(opened):
        assert read(opened) == expected
        if version >= 3:
            assert increment_once(opened, b"-in-snapshot") == increment_once(opened, b"-in-journal") == [3, 3, 1]

    exports = [run_quipu("export", "--from", source, "--types", "all").stdout for source in (backup, node.data)]
    for rows in exports:
        imported = cluster.new("--data-dir", "none").start()
        output_at(imported, "import", "--types", "all", stdin=rows)
        assert read(imported) == expected

    node.program = QUIPU
    check(node.start())
    node.stop()
    subprocess.run([QUIPU, "restore", backup, restored.data], check=True)
    check(restored.start())


def test_directories_and_backups_with_strict_votes_open_whole(cluster, tmp_path):
    """Only a region that has used `strict` is in format 5."""
    program, backup, restored = release("format-5"), tmp_path / "backup.tar", cluster.new()
    nodes = wait_strict(start_earlier(cluster, program, 3, *STRICT, *TOLERANT))
    expected = write(nodes[0], b"-in-snapshot", 5)
    assert nodes[0].redis().save()
    expected |= write(nodes[0], b"-in-journal", 5)
    subprocess.run([program, "backup", backup, "--node", nodes[0].id], check=True, env=clean_environment())
    for node in nodes:
        node.kill()

    nodes[0].program = release("0.5.0")
    nodes[0].start(wait=False)
    assert nodes[0].wait_end(10) == 1 and "newer" in nodes[0].log_lines()[-1].text
    run_on([QUIPU] * 3, nodes)
    assert [read(node) for node in wait_strict(nodes)] == [expected] * 3
    subprocess.run([QUIPU, "restore", backup, restored.data], check=True)
    assert read(restored.start()) == expected


def test_directories_of_the_first_release_open_whole(cluster):
    nodes = [cluster.new()]
    nodes.append(cluster.new(peers=nodes))
    run_on([release("0.1.0")] * 2, nodes)
    for number in range(100):
        for node in nodes:
            node.redis().incrby(f"counter:{number}", number - 50)
    wait_counts(nodes, 98, counter="counter:99")  # the last write of each
    wait_digests(nodes)
    for node in nodes:
        node.stop()
    for node in nodes:  # each alone, so that it cannot fetch anything
        node.program = QUIPU
        assert read(node.start()) == {(0, b"counter:%d" % i): (b"%d" % (2 * i - 100), -1) for i in range(100)}
        node.stop()


def test_format_3_refuses_a_backup_of_an_upgraded_node(cluster, tmp_path):
    node, restored, backup = cluster.new(), cluster.new(), tmp_path / "backup.tar"
    node.program = restored.program = release("0.3.0")
    node.start().increment()
    assert node.redis().save()
    node.stop()
    node.program = QUIPU
    node.start().increment()
    assert node.log_lines("moved to format version 4")
    subprocess.run([QUIPU, "backup", backup, "--node", node.id], check=True, env=clean_environment())
    subprocess.run([QUIPU, "restore", backup, restored.data], check=True)
    restored.start(wait=False)
    assert restored.wait_end(10) == 1 and "newer" in restored.log_lines()[-1].text


COUNTERS, HASHES = [f"counter:{i}" for i in range(60)], [f"hash:{i}" for i in range(30)]
SHORT_MS = 400  # the longest TTL that passes during the test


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


def wait_shown(nodes, expected):
    def shown():
        for node in nodes:
            found = read(node, (0,))
            differing = {key: (found.get(key), expected.get(key)) for key in {*found, *expected}
                         if found.get(key) != expected.get(key)}
            assert not differing, f"{node.id} (found, expected): {differing}"
        return True
    eventually(shown)


def write_to_each(rng, nodes, expected):
    """Increments each key, sets its TTL, or both, and updates `expected` as Redis would."""
    for key in [name.encode() for name in COUNTERS + HASHES]:
        client, is_hash = rng.choice(nodes).redis(), key.startswith(b"hash")
        value, expiry = expected.get((0, key), ({} if is_hash else None, -1))
        steps = rng.choice([["add"], ["expire"], ["add", "expire"]])
        if "add" in steps and is_hash:
            value = value | {b"a": b"%d" % (int(value.get(b"a", 0)) + 1000)}
            client.hincrby(key, "a", 1000)
        elif "add" in steps:
            value = b"%d" % (int(value or 0) + 1000)
            client.incrby(key, 1000)
        if "expire" in steps:
            expiry = int(time.time() * 1000) + rng.randint(300_000, 1_200_000)
            assert client.pexpireat(key, expiry) == bool(value), key
        if value:
            expected[0, key] = (value, expiry)


@pytest.mark.parametrize("seed", [1])
def test_random_data_of_format_3_keeps_its_values_and_expiry_times(cluster, seed):
    rng = random.Random(seed)
    nodes = start_earlier(cluster, release("0.3.0"), 3)
    *alive, dead = nodes
    run_randomly(rng, nodes, 600)
    dead.kill()
    run_randomly(rng, alive, 250)
    wait_digests(alive)
    expected = read(alive[0], (0,))
    assert len(expected) > 30
    for node in alive:
        node.stop()
    for node in nodes:
        node.program = QUIPU
    for node in alive:
        node.start()
    wait_shown(alive, expected)
    for node in alive:
        eventually(lambda: node.http.get("/readyz/synced").status == 200, 15)
    write_to_each(rng, alive, expected)
    wait_shown(alive, expected)

    dead.start()
    wait_shown(nodes, expected)
    for _, key in expected:
        assert rng.choice(alive).redis().pexpire(key, SHORT_MS)
    wait_shown(nodes, {})
    eventually(lambda: [node.metric("quipu_tombstones") for node in nodes] == [0, 0, 0], 30, "all keys are freed")
