# SPDX-License-Identifier: Apache-2.0
"""Journal files that disappear, and a full copy-on-write file system."""
import errno
import os
import subprocess

import pytest

from books import count_each
from cluster import QUIPU
from programs import needs
from support.full_disk import fill_until_refused
from test_disk import assert_writes_are_refused
from waiting import eventually


def check(node):
    return subprocess.run([QUIPU, "check", node.data], capture_output=True, text=True, check=False)


@pytest.mark.parametrize("names", [10, 12_000], ids=["only segment", "second segment"])
def test_missing_last_segment_is_reported(cluster, names):
    node = cluster.new().start()
    count_each(node, [f"{number}-{'x' * 900}" for number in range(names)])
    node.stop()
    assert check(node).returncode == 0
    last = max(node.data.glob("journal-*"))
    last.unlink()

    checked = check(node)
    assert checked.returncode == 1 and last.name in checked.stdout
    node.start()
    assert "error" in [line.level for line in node.log_lines(last.name)]
    survivors = node.redis().dbsize()
    assert survivors < names and (survivors > 0) == (names > 10)
    assert node.increment(2) == 2
    node.kill()
    node.start()
    assert node.count() == 2 and node.redis().dbsize() == survivors + 1


@pytest.fixture
def btrfs(tmp_path):
    image, folder = tmp_path / "btrfs.img", tmp_path / "btrfs"
    folder.mkdir()
    with open(image, "wb") as file:
        file.truncate(256 << 20)
    subprocess.run([needs("mkfs.btrfs"), "--quiet", image], check=True, capture_output=True)
    mounted = subprocess.run(["mount", "-o", "loop", image, folder], capture_output=True, text=True, check=False)
    if mounted.returncode != 0:
        pytest.skip(f"cannot mount btrfs here: {mounted.stderr.strip()}")
    yield folder
    subprocess.run(["umount", "-l", folder], check=True)
    image.unlink()


def fill(path):
    """Takes all free space. btrfs returns some of it after a sync, hence several passes."""
    with open(path, "ab", buffering=0) as file:
        for size in (1 << 20, 4096, 4096):
            with pytest.raises(OSError) as raised:
                for _ in range(100_000):
                    file.write(b"x" * size)
            assert raised.value.errno == errno.ENOSPC
            os.fsync(file.fileno())


@pytest.mark.parametrize("snapshot", [False, True], ids=["plain", "after a btrfs snapshot"])
def test_full_btrfs_refuses_writes_and_serves_reads(cluster, btrfs, snapshot):
    node = cluster.new(data=btrfs / "data").start()
    assert node.increment(3) == 3
    if snapshot:
        subprocess.run(["btrfs", "subvolume", "snapshot", btrfs, btrfs / "snapshot"], check=True, capture_output=True)
    fill(btrfs / "filler")
    if snapshot:  # the reserved blocks are shared now, so the node has to notice before a write does
        eventually(lambda: node.http.get("/readyz").status == 503, 10, "the node notices the full disk")
    acknowledged = fill_until_refused(node)
    assert_writes_are_refused(node)
    assert node.count() == 3 and node.http.get("/v1/counters").status == 200

    node.stop()
    fill(btrfs / "filler")
    node.start()
    assert_writes_are_refused(node)  # from the first request on
    assert node.count() == 3 and node.redis().dbsize() == acknowledged + 1

    (btrfs / "filler").unlink()
    subprocess.run(["sync", "--file-system", btrfs], check=True)
    eventually(lambda: node.http.post("/increment", {}).status == 200, 30, "writes are accepted again")
    node.kill()
    node.start()
    assert node.count() == 4
