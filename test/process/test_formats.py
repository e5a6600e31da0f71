# SPDX-License-Identifier: Apache-2.0
"""Data directories and backups of each format version in docs/VERSIONS.md open whole."""
import subprocess

import pytest

from cluster import QUIPU, clean_environment
from test_versions import build, commit_of, listed_formats, listed_versions

COMMITS = {name: commit for name, commit in listed_versions() + listed_formats() if name != "0.1.0"}  # it has no backup
NEWEST_FORMAT = {"0.2.0": 1, "0.3.0": 3}
EXPIRY = 4_000_000_000


def write(node, suffix, version):
    """Returns the expected (value, expiry time) by (database, key)."""
    client, expected = node.redis(), {}
    client.incrby(b"plain\xf5" + suffix, -7)
    expected[0, b"plain\xf5" + suffix] = (b"-7", -1)
    client.set(b"expiring" + suffix, 5, exat=EXPIRY)
    client.incr(b"expiring" + suffix)
    expected[0, b"expiring" + suffix] = (b"6", EXPIRY)
    client.incr(b"deleted" + suffix)
    client.delete(b"deleted" + suffix)
    if version >= 2:
        client.hset(b"hash" + suffix, mapping={"a": 1, "b": 2})
        client.expireat(b"hash" + suffix, EXPIRY)
        expected[0, b"hash" + suffix] = ({b"a": b"1", b"b": b"2"}, EXPIRY)
        node.redis(db=15).incr(b"other" + suffix)
        expected[15, b"other" + suffix] = (b"1", -1)
    if version >= 3:
        assert increment_once(node, suffix) == [3, 3, 0]
        expected[0, b"billed" + suffix] = (b"3", -1)
    return expected


def increment_once(node, suffix):
    """Returns the value, the amount and whether it was a replay."""
    return node.redis().execute_command("INCREX", b"billed" + suffix, "BYINT", 3, "ID", "event")


def read(node):
    found = {}
    for db in (0, 15):
        client = node.redis(db=db)
        for key in client.keys():
            value = client.hgetall(key) if client.type(key) == b"hash" else client.get(key)
            found[db, key] = (value, client.execute_command("EXPIRETIME", key))
    return found


@pytest.mark.parametrize("name", COMMITS)
def test_directory_and_backup_open_whole(cluster, tmp_path, name):
    node, restored = cluster.new(), cluster.new()
    node.program = build(commit_of(COMMITS[name]))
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

    node.program = QUIPU
    check(node.start())
    node.stop()
    subprocess.run([QUIPU, "restore", backup, restored.data], check=True)
    check(restored.start())
