# SPDX-License-Identifier: Apache-2.0
"""`strict` is strictly serializable on real nodes, also for commands that got UNCONFIRMED or no reply.

QUIPU_FAULT_ROUNDS=N makes the random tests longer.
"""
import contextlib
import itertools
import os
import random
import re

import pytest

from cluster import ROOT
from raw_resp import encode
from support.histories import EMPTY, Operation, is_serializable
from support.hosts import cut_outbound, isolated, start_hosts  # noqa: F401 (fixture)
from support.levels import REFUSED, STRICT, TOLERANT, UNCONFIRMED, ask, connect, wait_strict
from support.strict_workload import TYPES, Workload
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually, pass_time

ROUNDS = int(os.environ.get("QUIPU_FAULT_ROUNDS", 3))
QUICK = ("--backoff-min-ms", 50, "--backoff-max-ms", 200)


# --- The checker

def reserve(effect=None, **fields):
    return Operation("add", amount=100, limit=100, effect=effect, **fields)


def read(*values):
    return Operation("read", effect="none", seen=(*((value, 0) for value in values), *EMPTY[len(values):]))


@pytest.mark.parametrize("is_right, history", [
    (False, [reserve("applied"), read(0)]),
    (True, [reserve(), read(0), read(100)]),
    (False, [reserve(), read(100), read(0)]),
    (False, [read(100), reserve()]),
    (False, [reserve(), reserve("applied"), read(200)]),
    (True, [reserve(id=1), reserve("none", id=2), reserve("replayed", id=1)]),
    (False, [reserve(id=1), reserve("applied", id=2), reserve("replayed", id=1)]),
    (False, [reserve("applied"), reserve(id=1), reserve("none", id=1), Operation("delete", effect="applied"),
             read(100)]),
    (False, [Operation("create", amount=3), Operation("create", amount=1, effect="applied"), read(3)]),
    (True, [reserve("applied"), Operation("transfer", amount=30, limit=100), read(70, 30)]),
    (False, [reserve("applied"), Operation("transfer", amount=30, limit=100), read(70, 0)]),
])
def test_the_checker_on_requests_that_follow_each_other(is_right, history):
    for at, op in enumerate(history):
        op.sent, op.ended = 2 * at, 2 * at + 1
    assert is_serializable(history) == is_right


def test_the_checker_lets_overlapping_requests_change_places():
    stale = read(0)
    stale.sent, stale.ended = 2, 4
    assert is_serializable([reserve("applied", sent=1, ended=3), stale])


# --- A node fails after it has run a command, and before a peer has it

RESERVE = "if (redis.call('GET', KEYS[1]) or 0) + 100 > 100 then return 0 end return redis.call('INCRBY', KEYS[1], 100)"
TRANSFER = """local from, to = redis.call('GET', KEYS[1]), redis.call('GET', KEYS[2])
    return redis.call('MSET', KEYS[1], from - ARGV[1], KEYS[2], to + ARGV[1])"""


def commands_of(name, source, target, amount):
    return [("EVAL", RESERVE, 1, "reserved"), ("INCREX", "budget", "BYINT", 100, "UBOUND", 100, "EX", 600, "ID", name),
            ("SET", "lock", name, "NX", "EX", 600), ("EVAL", TRANSFER, 2, source, target, amount)]


@pytest.mark.parametrize("fault", ["partition", "kill"])
def test_a_failed_command_has_no_effect_after_a_competing_one(start_hosts, fault):  # noqa: F811
    a, b, c = nodes = wait_strict(start_hosts(3, *STRICT, *TOLERANT, *QUICK))
    failed, client = commands_of("C", "a", "b", 30), connect(c)
    assert client.ask("MSET", "a", 100, "b", 100, "c", 100) == b"+OK\r\n"
    assert client.ask("GET", "a") == b"$3\r\n100\r\n"  # c keeps the lock, so its next turn runs at once
    with cut_outbound(c, a), cut_outbound(c, b):
        client.socket.sendall(b"".join(map(encode, failed)))
        if fault == "kill":
            pass_time(0.2)
            c.kill()
        competing = connect(a).ask_all(commands_of("A", "b", "c", 5))
        assert competing == [b":100\r\n", b"*3\r\n:100\r\n:100\r\n:0\r\n", b"+OK\r\n", b"+OK\r\n"]
        if fault == "partition":
            assert all(client.read().startswith((UNCONFIRMED, REFUSED)) for _ in failed)
    if fault == "kill":
        c.start()
    eventually(lambda: ask(c, "GET", "a").startswith(b"$"), 30, "c is back")
    outcome = {"resend": ask(c, *failed[1])}
    for node in wait_strict(nodes):
        outcome[node.id] = node.redis().mget("reserved", "budget", "lock", "a", "b", "c")
    assert outcome == {"resend": b"*3\r\n:100\r\n:0\r\n:0\r\n",
                       **{node.id: [b"100", b"100", b"A", b"100", b"95", b"105"] for node in nodes}}


# --- Random requests

@contextlib.contextmanager
def killed(node, _):
    node.kill()
    yield
    node.start()


@contextlib.contextmanager
def frozen(node, _):
    node.freeze()
    yield
    node.thaw()


def run_workload(nodes, fault):
    """The nodes fail in turn, each until the others have gone on without it."""
    seed = random.randrange(1 << 32)
    print("seed", seed)
    workload = Workload(wait_strict(nodes), seed)
    with workload.running():
        for node in itertools.islice(itertools.cycle(nodes), ROUNDS):
            workload.progress(nodes, len(TYPES) * 3)
            with fault(node, nodes):
                workload.progress([other for other in nodes if other is not node])
        workload.progress(nodes)
    workload.check()


def test_histories_are_serializable_without_faults(cluster):
    run_workload(cluster.start(3, *STRICT, *TOLERANT), lambda *_: contextlib.nullcontext())


@pytest.mark.parametrize("fault", [killed, frozen])
def test_histories_are_serializable_while_nodes_fail(cluster, fault):
    run_workload(cluster.start(3, *STRICT, *QUICK), fault)


def test_histories_are_serializable_in_partitions(start_hosts):  # noqa: F811
    run_workload(start_hosts(3, *STRICT, *QUICK), isolated)


def test_the_workload_has_every_type():
    header = (ROOT / "src" / "command" / "data_type.h").read_text()
    assert re.search(r'DATA_TYPE_NAMES "(.*)"', header).group(1).split(", ") == list(TYPES)
