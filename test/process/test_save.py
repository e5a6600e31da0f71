# SPDX-License-Identifier: Apache-2.0
"""SAVE and BGSAVE write a snapshot, after which the data directory and new backups lack the deleted data."""
import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from cluster import wait_digests
from power import PoweredNode
from raw_resp import Raw
from support.cli import output_at
from support.levels import wait_strict
from waiting import eventually

SECRET = "value-to-erase"


def is_on_disk(node, text):
    return any(text.encode() in path.read_bytes() for path in node.data.iterdir())


def is_in_backup(node, text):
    path = node.cluster.folder / "backup.tar"
    output_at(node, "backup", path)
    return text.encode() in path.read_bytes()


@pytest.mark.parametrize("durability", ["sync", "async"])
def test_save_removes_deleted_values(cluster, durability):
    node = cluster.new("--durability", durability).start()
    with contextlib.closing(Raw(node.host, node.port)) as client:
        client.ask_all([["SET", "kept", "value-to-keep"], ["SET", "a", SECRET], ["HSET", "b", "f", SECRET], ["SAVE"],
                        ["SET", "c", SECRET]])
        assert is_on_disk(node, SECRET)
        assert client.ask_all([["DEL", "a", "b", "c"], ["SAVE"]]) == [b":3\r\n", b"+OK\r\n"]
    assert not is_on_disk(node, SECRET) and not is_in_backup(node, SECRET)
    node.kill()
    assert node.start().redis().mget("kept", "a", "c") == [b"value-to-keep", None, None]


def test_save_removes_what_another_node_deleted(cluster):
    nodes = wait_strict(cluster.start(3))
    writer = nodes[0].redis(single_connection_client=True)
    for level in "exact", "strict":
        writer.execute_command("QUIPU.CONSISTENCY", level)
        writer.set(f"{level}-to-erase", SECRET)
    wait_digests(nodes)
    assert nodes[1].redis().delete("exact-to-erase", "strict-to-erase") == 2
    wait_digests(nodes)
    for node in nodes:
        eventually(lambda: node.metric("quipu_tombstones") == 0, 90)
    for node in nodes:
        assert node.redis().save()
        assert not is_on_disk(node, "-to-erase") and not is_in_backup(node, "-to-erase")


def test_each_concurrent_save_covers_its_own_deletion(cluster):
    node = cluster.new().start()

    def erase(number):
        client, secret = node.redis(), f"{SECRET}-{number}"
        client.set(number, secret)
        client.delete(number)
        client.save()
        for path in node.data.iterdir():
            with contextlib.suppress(FileNotFoundError):  # another client's snapshot has replaced it
                assert secret.encode() not in path.read_bytes()

    with ThreadPoolExecutor(5) as pool:
        list(pool.map(erase, range(10)))


def test_lastsave_changes_only_after_bgsave(cluster):
    powered = PoweredNode(cluster, "--durability", "async")
    node = powered.node.start()
    client = node.redis()
    client.set("a", SECRET)
    client.delete("a")
    with powered.stuck():
        before = client.lastsave()
        assert client.bgsave()
        now_s = client.time()[0]
        eventually(lambda: client.time()[0] > now_s, 5)
        assert client.lastsave() == before and client.info()["rdb_bgsave_in_progress"] == 1
    eventually(lambda: client.lastsave() > before, 10)
    assert client.info()["rdb_last_bgsave_status"] == "ok" and not is_on_disk(node, SECRET)


def test_save_fails_on_a_full_disk_and_succeeds_once_there_is_space(cluster, small_disk):
    node = cluster.new(data=small_disk / "data").start()
    node.data, client = small_disk / "data", node.redis()
    client.set("a", SECRET)
    client.delete("a")
    with open(small_disk / "other", "wb", buffering=0) as other, pytest.raises(OSError):
        while other.write(bytes(65536)):
            continue
    with pytest.raises(redis.ResponseError, match="no space"):
        client.save()
    (small_disk / "other").unlink()
    eventually(lambda: node.http.get("/readyz").status == 200, 10)
    assert client.save() and not is_on_disk(node, SECRET)
