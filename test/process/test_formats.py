# SPDX-License-Identifier: Apache-2.0
"""Data directories and backups of each release and format version in docs/VERSIONS.md open whole.

They are recorded in test/releases. Each test runs twice: with the clock at the end of the recording, and at the real
time, when the request ids and short TTLs have expired."""
import random
import re
import subprocess

import pytest

from cluster import QUIPU, Cluster, wait_counts, wait_digests
from releases import listed_commits
from support.cli import output_at, run_quipu
from support.levels import STRICT, TOLERANT, wait_strict
from support.recordings import KEEP_METERS, format_of, has_backups, has_strict, open_recording
from support.stored_values import COUNTERS, HASHES, SHORT_MS, check_budget, increment_once, read
from test_versions import run_on
from waiting import eventually

pytestmark = pytest.mark.parametrize("when", ["then", "now"])


def start_restored(cluster, recording):
    node = cluster.new(*KEEP_METERS, environment=recording.clock.environment)
    subprocess.run([QUIPU, "restore", recording.backup, node.data], check=True)
    return node.start()


def check_contents(node, name, when, expected):
    assert read(node) == expected
    if format_of(name) >= 7:
        check_budget(node, is_within_retention=when == "then")


@pytest.mark.parametrize("name", list(filter(has_backups, listed_commits())))
def test_directory_and_backup_open_whole(cluster, name, when):
    with open_recording(cluster, name, "single_node", when) as recording:
        [node], clock, expected = recording.nodes, recording.clock, recording.expected

        def check(opened):
            check_contents(opened, name, when, expected)
            if format_of(name) >= 3 and when == "then":
                assert increment_once(opened, b"-in-snapshot") == increment_once(opened, b"-in-journal") == [3, 3, 1]

        for source in (recording.backup, node.data):
            rows = run_quipu("export", "--from", source, "--types", "all", environment=clock.environment).stdout
            imported = cluster.new("--data-dir", "none", *KEEP_METERS, environment=clock.environment).start()
            output_at(imported, "import", "--types", "all", stdin=rows, environment=clock.environment)
            check_contents(imported, name, when, expected)

        check(node.start())
        node.stop()
        check(start_restored(cluster, recording))


@pytest.mark.parametrize("name", list(filter(has_strict, listed_commits())))
def test_directories_and_backups_with_strict_votes_open_whole(cluster, name, when):
    """Only a region that has used `strict` is in format 5. From format 6, the directories also name the voters."""
    with open_recording(cluster, name, "strict_region", when, *Cluster.QUICK, *STRICT, *TOLERANT) as recording:
        nodes = recording.nodes
        run_on([QUIPU] * 3, nodes)
        for node in wait_strict(nodes):
            check_contents(node, name, when, recording.expected)
        assert [node.redis().incr("after") for node in nodes] == [1, 2, 3]
        for node in nodes:  # so that the restored node cannot fetch anything
            node.kill()
        check_contents(start_restored(cluster, recording), name, when, recording.expected)


@pytest.mark.parametrize("name", [name for name in listed_commits() if format_of(name) >= 8])
def test_deferred_ttls_untimed_ids_and_handovers_open_whole(cluster, name, when):
    with open_recording(cluster, name, "missed_writes", when, *Cluster.QUICK) as recording:
        nodes = recording.nodes[:2]
        run_on([QUIPU] * 2, nodes)
        wait_shown(nodes, recording.expected, 10)
        assert sum(node.redis().execute_command("QUIPU.DRAIN", "undrained")[3] for node in nodes) == 7
        if when == "then":
            assert nodes[1].redis().execute_command("QUIPU.RECORD", "QUIPU.RECORD", 1, "ID", "untimed") == 0


def test_directories_of_the_first_release_open_whole(cluster, when):
    with open_recording(cluster, "0.1.0", "two_nodes", when) as recording:
        assert len(recording.expected) >= 100
        for node in recording.nodes:  # each alone, so that it cannot fetch anything
            assert read(node.start()) == recording.expected
            node.stop()


def test_a_node_upgraded_after_many_restarts_drains_its_former_replica_id(cluster, when):
    """Release 0.2.0 has started ten times under one replica ID, and counted 1 each time."""
    with open_recording(cluster, "0.2.0", "many_restarts", when, *Cluster.QUICK) as recording:
        [node] = recording.nodes
        for _ in range(2):
            node.start().increment(1)
            node.kill()
        node.start()
        assert len({*recording.replicas, *re.findall(r"as replica (\w+)", node.log_text())}) == 2
        peer = cluster.new(*Cluster.QUICK, peers=[node], environment=recording.clock.environment)
        peer.start().increment(100)
        wait_counts([node, peer], 112)
        assert node.redis().execute_command("QUIPU.DRAIN", "default")[3] == 12
        wait_counts([node, peer], 100)


def test_directories_from_an_unfinished_upgrade_to_format_4_open_whole(cluster, when):
    """Release 0.4.0 sent nothing to 0.3.0 nodes, and kept as a value the counts that expired only there."""
    with open_recording(cluster, "0.4.0", "unfinished_upgrade", when, *Cluster.QUICK) as recording:
        assert len(recording.expected) == {"then": 2, "now": 0}[when]
        run_on([QUIPU, QUIPU], recording.nodes)
        wait_shown(recording.nodes, recording.expected, 10)
        wait_digests(recording.nodes)


def wait_shown(nodes, expected, within=5):
    def shown():
        for node in nodes:
            found = read(node, (0,))
            differing = {key: (found.get(key), expected.get(key)) for key in {*found, *expected}
                         if found.get(key) != expected.get(key)}
            assert not differing, f"{node.id} (found, expected): {differing}"
        return True
    eventually(shown, within)


def write_to_each(rng, nodes, expected, clock):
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
            expiry = clock.now_ms() + rng.randint(300_000, 1_200_000)
            assert client.pexpireat(key, expiry) == bool(value), key
        if value:
            expected[0, key] = (value, expiry)


def test_random_data_of_format_3_keeps_its_values_and_expiry_times(cluster, when):
    """The last node was killed during the recording, and has missed the later requests."""
    with open_recording(cluster, "0.3.0", "random_data", when, *Cluster.QUICK) as recording:
        rng, nodes, expected = random.Random(1), recording.nodes, recording.expected
        *alive, dead = nodes
        assert len(expected) > {"then": 30, "now": 10}[when]
        for node in alive:
            node.start()
        wait_shown(alive, expected)
        for node in alive:
            eventually(lambda: node.http.get("/readyz/synced").status == 200, 15)
        write_to_each(rng, alive, expected, recording.clock)
        wait_shown(alive, expected)

        dead.start()
        wait_shown(nodes, expected)
        for _, key in expected:
            assert rng.choice(alive).redis().pexpire(key, SHORT_MS)
        wait_shown(nodes, {})
        eventually(lambda: [node.metric("quipu_tombstones") for node in nodes] == [0, 0, 0], 90, "all keys are freed")
