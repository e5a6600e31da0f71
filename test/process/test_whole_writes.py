# SPDX-License-Identifier: Apache-2.0
"""A crash keeps all of a transaction or script or none, on the writer and on its peers.

QUIPU_CRASH_ROUNDS sets how often each of the first tests kills a node."""
import os
import random
import select
import shutil
import struct
from contextlib import ExitStack

import pytest

from cluster import wait_mesh
from raw_resp import encode
from support.levels import connect, level, start
from waiting import eventually, pass_time

ROUNDS = int(os.environ.get("QUIPU_CRASH_ROUNDS", "4"))
ROUNDS_PER_DIRECTORY = 10  # a longer journal only slows the restart
CONNECTIONS = 16
PAUSE = "for i = 1, 3000 do end"  # so that many commits are due between a script's writes
TRANSFER = f"redis.call('DECRBY', KEYS[1], ARGV[1]) {PAUSE} redis.call('INCRBY', KEYS[2], ARGV[1])"
LIMITER = f"if redis.call('INCR', KEYS[1]) == 1 then {PAUSE} redis.call('EXPIRE', KEYS[1], 600) end"
SUM = "local sum = 0 for i = 0, ARGV[1] - 1 do sum = sum + (redis.call('GET', 'a:' .. i) or 0) end return sum"
WITHOUT_TTL = """local count = 0
    for _, key in ipairs(redis.call('KEYS', ARGV[1])) do
        if redis.call('TTL', key) < 0 then count = count + 1 end
    end
    return count"""


def transfers(count, accounts):
    """One connection's pipeline, of transactions and scripts."""
    commands = []
    for _ in range(count):
        source, target = (f"a:{number}" for number in random.sample(range(accounts), 2))
        amount = random.randrange(1, 1000)
        if random.randrange(2):
            commands += [("MULTI",), ("DECRBY", source, amount), ("INCRBY", target, amount), ("EXEC",)]
        else:
            commands.append(("EVAL", TRANSFER, 2, source, target, amount))
    return b"".join(map(encode, commands))


def kill_under_load(node, pipelines):
    """Kills the node shortly after its first reply, while it is still running the other pipelines."""
    with ExitStack() as stack:
        connections = [stack.enter_context(node.connect()) for _ in pipelines]
        for connection, pipeline in zip(connections, pipelines):
            connection.sendall(pipeline)
        assert select.select(connections, [], [], 30)[0]
        pass_time(random.random() * 0.005)
        node.kill()


def evaluate(node, script, argument):
    """A strict node refuses commands for a moment after a failure."""
    client = connect(node)
    try:
        return int(eventually(lambda: (reply := client.ask("EVAL", script, 0, argument))[:1] == b":" and reply, 30)[1:])
    finally:
        client.close()


def restarts(node, pipelines_of):
    """Yields the number of each round, after its crash and restart."""
    for number in range(ROUNDS):
        if number % ROUNDS_PER_DIRECTORY == 0:
            if node.alive:
                node.kill()
                shutil.rmtree(node.data)
            node.start()
        kill_under_load(node, pipelines_of(number))
        node.start()
        yield number


def test_a_crash_keeps_whole_transfers(cluster):
    node = cluster.new()
    pipelines = [transfers(128, 100) for _ in range(CONNECTIONS)]
    sums = [evaluate(node, SUM, 100) for _ in restarts(node, lambda _: pipelines)]
    assert sums == [0] * ROUNDS


def test_a_crash_leaves_no_limiter_without_its_ttl(cluster):
    node = cluster.new()
    pipelines = [b"".join(encode(("EVAL", LIMITER, 1, f"@@@@@@:{client}:{user}")) for user in range(96))
                 for client in range(CONNECTIONS)]
    rounds = restarts(node, lambda number: [pipeline.replace(b"@@@@@@", b"%06d" % number) for pipeline in pipelines])
    assert [evaluate(node, WITHOUT_TTL, f"{number:06d}:*") for number in rounds] == [0] * ROUNDS


@pytest.mark.parametrize("consistency", ["exact", "strict"])
def test_survivors_and_the_returning_writer_have_whole_transfers(cluster, consistency):
    """The survivors are read before the writer returns, so this also covers the loss of its disk."""
    accounts = 20_000
    *survivors, writer = nodes = cluster.start(3, "--consistency", consistency)
    pipelines = [transfers(200, accounts) for _ in range(CONNECTIONS)]
    for number in range(ROUNDS):
        assert evaluate(writer, SUM, accounts) == 0, f"before round {number}"
        kill_under_load(writer, pipelines)
        assert [evaluate(node, SUM, accounts) for node in survivors] == [0, 0], f"in round {number}"
        writer.start()
        wait_mesh(nodes)
    assert [evaluate(node, SUM, accounts) for node in nodes] == [0, 0, 0]


def journal_records(segment):
    """The offset, kind and length of each record (docs/internals/FORMATS.md)."""
    at = 72
    while at + 40 <= len(segment) and segment[at + 36] != 0:
        length, kind = struct.unpack_from("<IB", segment, at + 32)
        yield at, kind, length
        at += 40 + length


def test_a_commit_of_several_records_is_recovered_whole_or_not_at_all(cluster):
    own_block, keys = 3, [f"k{number}" for number in range(104)]  # a block ends between stripes, so exceed it well
    node = cluster.new().start()
    script = "for _, key in ipairs(KEYS) do redis.call('SET', key, string.rep('x', 500000)) end"
    assert connect(node).ask("EVAL", script, len(keys), *keys) == b"$-1\r\n"
    node.kill()
    segment = max(node.data.glob("journal-*"), key=lambda path: path.stat().st_size)
    for later in [*node.data.glob("last-segment-*"), *(path for path in node.data.glob("journal-*") if path > segment)]:
        later.unlink()
    content = segment.read_bytes()
    _, second = [at for at, kind, _ in journal_records(content) if kind == own_block]
    shutil.copytree(node.data, whole := node.data.with_name("whole"))
    segment.write_bytes(content[:second + 4096].ljust(len(content), b"\0"))  # the write was cut short there
    for _ in range(2):
        assert node.start().redis().dbsize() == 0
        node.kill()
    assert not node.log_lines("corrupt")
    assert cluster.new(data=whole).start().redis().dbsize() == len(keys)


def test_a_local_script_that_holds_up_commits_does_not_hold_up_the_region_lock(cluster):
    busy, other = start(cluster, 2, "--script-timeout-ms", 600_000, "--barrier-timeout-ms", 1000)
    script = connect(busy)
    script.send("EVAL", "redis.call('INCR', KEYS[1]) redis.log(redis.LOG_WARNING, 'looping') while true do end", 1, "k")
    eventually(lambda: busy.log_lines("looping"), 10, "the script runs")
    expired = other.metric("quipu_barrier_timeouts_total")
    pass_time(1)  # the permission that `other` had from the start has run out
    assert level(other) == "exact" and other.metric("quipu_barrier_timeouts_total") == expired
    busy.kill()
