# SPDX-License-Identifier: Apache-2.0
"""The region lock moves on before the sync: a slow disk delays only its own clients, and a power loss undoes nothing
that a client has seen."""
import random
import select
from contextlib import ExitStack

import pytest

from cluster import wait_mesh
from power import PoweredNode
from support.levels import EXACT, PATIENT, connect, on_all, wait_exact
from waiting import eventually


def start(cluster, plain, powered):
    nodes = cluster.start(plain, *PATIENT, *EXACT)
    machines = [PoweredNode(cluster, *PATIENT, *EXACT, peers=nodes) for _ in range(powered)]
    everyone = nodes + [machine.node.start() for machine in machines]
    wait_mesh(everyone)
    wait_exact(everyone)
    return nodes + machines


def has_reply(client):
    return bool(select.select([client.socket], [], [], 0)[0])


def replica_id(node):
    return node.redis().info("server")["run_id"]


def test_only_the_clients_of_a_slow_disk_wait_and_no_reply_repeats(cluster):
    a, b, slow = start(cluster, 2, 1)
    waiting = [connect(slow.node) for _ in range(10)]
    replies = []
    with slow.stuck("stuck-sync"):
        for rounds, client in enumerate(waiting, 1):
            client.send("INCR", "n")
            replies += on_all([a, b], lambda healthy: [healthy.incr("n") for _ in range(5)], clients_per_node=2)
            eventually(lambda: a.redis().get("n") == b"%d" % (21 * rounds), what="the slow node has had its turn")
        assert not any(map(has_reply, waiting))
    replies += [int(client.read()[1:]) for client in waiting]
    assert sorted(replies) == list(range(1, 211))
    assert [node.metric("quipu_lock_fallbacks_total") for node in (a, b, slow.node)] == [0, 0, 0]


def write_keys(client, prefix, count):
    client.mset({f"{prefix}:{key}:" + random.randbytes(400).hex(): 1 for key in range(count)})


def fill_journal(writer, slow, fault):
    """Writes until the slow node's journal has run into the fault."""
    client = writer.redis()
    for number in range(1000):
        if slow.struck()[fault]:
            return
        write_keys(client, number, 100)
    raise AssertionError(f"the journal has not reached {fault}")


@pytest.mark.parametrize("operation", ["segment", "snapshot start", "snapshot end"])
def test_no_peer_waits_for_a_pause_of_the_journal(cluster, operation):
    a, b, slow = start(cluster, 2, 1)
    fault = "stuck-create" if operation == "snapshot start" else "stuck-fsync"
    waiting, local = connect(slow.node), connect(slow.node)
    assert local.ask("QUIPU.CONSISTENCY", "local") == b"+OK\r\n"
    with ExitStack() as stack:
        if operation == "snapshot end":
            with slow.stuck("stuck-snapshot"):
                fill_journal(a, slow, "stuck-snapshot")
                stack.enter_context(slow.stuck(fault))
            eventually(lambda: slow.struck()[fault])
        else:
            stack.enter_context(slow.stuck(fault))
            fill_journal(a, slow, fault)
        write_keys(a.redis(), "backlog", 1000)  # more than the slow node takes for one commit
        waiting.send("INCR", "n")
        local.send("INCR", "other")
        replies = on_all([a, b], lambda healthy: [healthy.incr("n") for _ in range(25)], clients_per_node=2)
        assert not has_reply(waiting) and not has_reply(local)
    assert sorted(replies) == list(range(1, 101))
    assert (waiting.read(), local.read()) == (b":101\r\n", b":1\r\n")
    assert [node.metric("quipu_lock_fallbacks_total") for node in (a, b, slow.node)] == [0, 0, 0]


def test_a_read_of_an_unsynced_write_waits_for_a_disk(cluster):
    plain, writer, reader = start(cluster, 1, 2)
    writing, reading = connect(writer.node), connect(reader.node)
    with writer.stuck("stuck-sync"):
        with reader.stuck("stuck-sync"):
            writing.send("INCR", "n")
            eventually(lambda: plain.redis().get("n") == b"1")
            reads = reader.node.metric("quipu_reads_total")
            reading.send("GET", "n")
            eventually(lambda: reader.node.metric("quipu_reads_total") > reads)
            assert reader.node.redis().ping() and not has_reply(reading)
        assert reading.read() == b"$1\r\n1\r\n" and not has_reply(writing)
    assert writing.read() == b":1\r\n"


def test_a_write_that_its_node_has_lost_counts_and_is_drained_once(cluster):
    a, b, machine = start(cluster, 2, 1)
    node = machine.node
    before = replica_id(node)
    assert node.redis().incr("n", 1) == 1
    with machine.stuck("stuck-sync"):
        lost = connect(node)
        lost.send("INCREX", "n", "BYINT", 10, "ID", "lost")
        eventually(lambda: a.redis().get("n") == b"11")
        machine.lose_power(None)
    wait_exact([node.start(), a, b])
    assert replica_id(node) != before
    assert node.redis().incr("n", 100) == 111
    node.redis().execute_command("INCREX", "n", "BYINT", 10, "ID", "lost")
    drains = [each.redis().execute_command("QUIPU.DRAIN", "n") for each in (node, node, a, b)]
    assert [reply[reply.index(b"drained") + 1] for reply in drains] == [111, 0, 0, 0]


def test_a_crash_keeps_the_replica_id_and_a_failed_sync_does_not(cluster):
    other, machine = start(cluster, 1, 1)
    node = machine.node
    before = replica_id(node)
    assert [each.redis().incr("n") for each in (node, other)] == [1, 2]
    node.kill()
    wait_exact([node.start(), other])
    assert replica_id(node) == before
    machine.fault("eio-sync", True)
    connect(node).send("INCR", "n")
    assert node.wait_end() == 1
    machine.fault("eio-sync", False)
    wait_exact([node.start(), other])
    assert replica_id(node) != before
