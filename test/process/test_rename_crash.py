# SPDX-License-Identifier: Apache-2.0
"""A RENAME or COPY that runs in slices is finished after a crash, and keeps the writes that followed the crash."""
import shutil

import pytest

from cluster import wait_digests, wait_mesh
from power import PoweredNode
from raw_resp import Raw
from support.cli import output_at
from waiting import SLOW, eventually

COUNT = 50_000
FINISHED = "finished an interrupted RENAME or COPY"
WRITERS = {"hash": lambda i: ("HSET", f"f{i}", i), "set": lambda i: ("SADD", f"f{i}"),
           "zset": lambda i: ("ZADD", i, f"f{i}")}


def connect(node):
    return node.redis(decode_responses=True, socket_timeout=60 * SLOW)


def fill(node, key, numbers, kind="hash"):
    client = connect(node)
    for start in range(0, len(numbers), 1000):
        writes = [WRITERS[kind](i) for i in numbers[start:start + 1000]]
        client.execute_command(writes[0][0], key, *(word for write in writes for word in write[1:]))


def contents(node, key, kind="hash"):
    client = connect(node)
    if kind == "set":
        return {name: int(name[1:]) for name in client.smembers(key)}
    pairs = client.hgetall(key).items() if kind == "hash" else client.zrange(key, 0, -1, withscores=True)
    return {name: int(value) for name, value in pairs}


def numbered(count):
    return {f"f{i}": i for i in range(count)}


def stall(machine, *commands, writes=6):
    """Leaves the last command half done: a commit takes at most 2,048 of its members, and the disk only a few more."""
    machine.fail_nth("ENOSPC+", "write", writes)
    client = Raw(machine.node.host, machine.node.port)
    for command in commands:
        client.send(*command.split())
    eventually(machine.struck, within=60)


def crash_and_restart(machine):
    machine.node.kill()
    machine.mend()
    return connect(machine.node.start(within=60))


def wait_finished(node):
    eventually(lambda: FINISHED in node.log_text(), within=60, what="the node has finished the command")


@pytest.mark.parametrize("kind, level", [("hash", "exact"), ("set", "local"), ("zset", "fresh")])
def test_a_restart_finishes_a_rename(cluster, kind, level):
    machine = PoweredNode(cluster, "--consistency", level)
    node = machine.node.start()
    fill(node, "old", range(COUNT), kind)
    fill(node, "new", range(COUNT - 50, COUNT + 50), kind)
    connect(node).pexpireat("old", 4_000_000_000_000)
    stall(machine, "RENAME old new")
    crash_and_restart(machine)
    assert (contents(node, "new", kind), connect(node).keys()) == (numbered(COUNT), ["new"])  # clients wait for it
    assert connect(node).execute_command("PEXPIRETIME", "new") == 4_000_000_000_000
    wait_finished(node)


@pytest.mark.parametrize("command, keys", [("RENAMENX old new", {"new"}), ("COPY old new", {"old", "new"})])
def test_a_restart_finishes_a_command_that_would_refuse_its_own_target(cluster, command, keys):
    machine = PoweredNode(cluster)
    node = machine.node.start()
    fill(node, "old", range(COUNT))
    stall(machine, command)
    crash_and_restart(machine)
    assert (contents(node, "new"), set(connect(node).keys())) == (numbered(COUNT), keys)


@pytest.mark.parametrize("command", ["DEL old", "SET old 1", "COPY old new REPLACE", "SUNIONSTORE new old"])
def test_other_commands_are_safe_to_repeat(cluster, command):
    machine = PoweredNode(cluster)
    node = machine.node.start()
    fill(node, "old", range(COUNT), "set")
    stall(machine, command)
    client = crash_and_restart(machine)
    client.execute_command(*command.split())
    if command.startswith("SET"):
        client.pexpire("old", 1)
    if "new" in command:
        assert contents(node, "new", "set") == contents(node, "old", "set") == numbered(COUNT)
    else:
        eventually(lambda: client.keys() == [])
    assert FINISHED not in node.log_text()


def test_a_rename_in_a_transaction_survives_a_power_loss_and_a_second_crash(cluster):
    machine = PoweredNode(cluster, "--workers", 2)
    node = machine.node.start()
    fill(node, "old", range(COUNT))
    stall(machine, "MULTI", "RENAME old new", "EXEC")
    machine.lose_power(1)
    machine.mend()
    node.start(within=60)
    machine.fail_nth("ENOSPC+", "write", 2)
    eventually(lambda: machine.struck() or FINISHED in node.log_text(), within=60)
    crash_and_restart(machine)
    assert (contents(node, "new"), connect(node).keys()) == (numbered(COUNT), ["new"])


@pytest.mark.parametrize("count, writes", [(COUNT, 1), (110_000, 12)])
def test_a_strict_rename_is_whole_after_a_crash(cluster, count, writes):
    """Up to 100,000 members it is one commit. A larger one takes a turn for each slice."""
    machine = PoweredNode(cluster, "--consistency", "strict")
    node = machine.node.start()
    fill(node, "old", range(count))
    stall(machine, "RENAME old new", writes=writes)
    client = crash_and_restart(machine)
    eventually(lambda: sorted((client.hlen("old"), client.hlen("new"))) == [0, count], within=60)


def test_a_backup_from_the_middle_of_a_rename_restores_it_whole(cluster):
    machine = PoweredNode(cluster)
    node = machine.node.start()
    archive = cluster.folder / "backup.tar"
    fill(node, "old", range(COUNT))
    stall(machine, "RENAME old new")
    output_at(node, "backup", archive)
    node.kill()
    restored = cluster.new()
    shutil.rmtree(restored.data, ignore_errors=True)
    output_at(restored, "restore", archive, restored.data)
    wait_finished(restored.start())
    assert (contents(restored, "new"), connect(restored).keys()) == (numbered(COUNT), ["new"])


@pytest.fixture
def halves(cluster):
    """The crashed node, its peer, and the fields that the peer has under each name."""
    peer = cluster.new().start()
    machine = PoweredNode(cluster, peers=[peer])
    crashed = machine.node.start()
    wait_mesh([crashed, peer])
    fill(crashed, "old", range(COUNT))
    wait_digests([crashed, peer], within=60)
    machine.fail_nth("EIO", "sync", 6)  # ends the process with a commit that is written, but not replicated
    client = Raw(crashed.host, crashed.port)
    client.send("RENAME", "old", "new")
    crashed.wait_end(within=60)
    machine.mend()
    eventually(lambda: crashed.id not in peer.peers())
    rest, moved = contents(peer, "old"), contents(peer, "new")
    assert rest and moved and {**rest, **moved} == numbered(COUNT) and len(rest) + len(moved) == COUNT
    return crashed, peer, sorted(rest, key=rest.get), sorted(moved)


def restart(crashed, peer):
    wait_mesh([crashed.start(), peer])
    connect(crashed).exists("old")  # waits while that key is claimed
    wait_digests([crashed, peer], within=60)


def test_writes_through_a_peer_are_kept(halves):
    crashed, peer, rest, moved = halves
    client, expected = connect(peer), numbered(COUNT)
    client.hset("new", mapping={rest[0]: -1, rest[-1]: -2, moved[0]: -3, "added": -4})
    client.hincrby("new", rest[-2], 5)
    client.hdel("new", moved[1])
    client.hset("old", moved[2], -6)
    client.hincrby("old", "fresh", 7)
    client.pexpireat("new", 4_000_000_000_000)
    expected |= {rest[0]: -1, rest[-1]: -2, moved[0]: -3, "added": -4, rest[-2]: expected[rest[-2]] + 5}
    del expected[moved[1]]
    restart(crashed, peer)
    assert (contents(peer, "new"), contents(peer, "old")) == (expected, {moved[2]: -6, "fresh": 7})
    assert client.execute_command("PEXPIRETIME", "new") == 4_000_000_000_000


@pytest.mark.parametrize("command", ["RENAME", "RENAMENX"])
def test_a_retry_on_a_peer_continues_the_rename(halves, command):
    crashed, peer, _, moved = halves
    client, expected = connect(peer), numbered(COUNT)
    client.hincrby("old", moved[0], 5)
    expected[moved[0]] += 5
    assert client.execute_command(command, "old", "new")
    assert (contents(peer, "new"), client.keys()) == (expected, ["new"])
    restart(crashed, peer)
    assert (contents(crashed, "new"), client.keys()) == (expected, ["new"])


@pytest.mark.parametrize("command", ["DEL new", "RENAME other new", "MSET new 1", "SUNIONSTORE new none", "FLUSHALL"])
def test_a_replaced_target_stays_replaced(halves, command):
    crashed, peer, _, _ = halves
    client = connect(peer)
    client.hset("other", "a", 1)
    client.execute_command(*command.split())
    before = contents(peer, "old"), client.type("new")
    restart(crashed, peer)
    assert (contents(peer, "old"), client.type("new")) == before
    if "other" in command:
        assert contents(peer, "new") == {"a": 1}
    if "MSET" in command:
        assert client.pexpire("new", 1)
        eventually(lambda: not client.exists("new"))


def test_a_peer_finishes_the_rename_of_a_forgotten_member(halves):
    crashed, peer, _, _ = halves
    output_at(peer, "forget", crashed.id)
    wait_finished(peer)
    assert (contents(peer, "new"), connect(peer).keys()) == (numbered(COUNT), ["new"])
