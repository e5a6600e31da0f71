# SPDX-License-Identifier: Apache-2.0
"""Short histories with a known result, among them the accepted anomalies."""
from random import Random

from .cluster import Cluster
from .node import CLOSED_PARTS_GOAL, Node

# A step is `wait` and seconds, `sync` and nodes, or a node and a command. `+` marks the writes that count at the end.
SCRIPTS = {
    "a crashed node returns": "a add +; sync; c expire 9; wait 5; a expire 9; wait 8; a expire 9",
    "a late write": "c set +; c add +; c expire 9; sync; wait 8; a expire 9; wait 2; c add +; c expire 9",
    "INCR races with SET EX": "a set; a expire 9; wait 1; b add; wait 20",
    "an earlier INCR does": "b add; wait 1; a set; a expire 9; wait 20; c add +; c expire 9",
    "it follows an extension": "c add +; wait 1; a add +; a expire 9; sync a b; wait 1; b expire 90; wait 20",
    "the longest is joined": "a add +; a expire 90; wait 1; b add; b expire 9; sync; b add +; wait 20",
    "a write lasts as reported": "a add; a expire 9; wait 4; b add; b expire 9; b del; b entries a; b add +; wait 6",
    "a write outlasts an earlier TTL in transit":
        "a add; a expire 5; wait 1; b add +; b expire 9; wait 1; c add; c expire 5; b entries c; b add +; wait 6",
    "a shortened TTL holds": "a add; a expire 90; sync; b expire 1; sync; wait 2; a add +; a expire 9",
    "SET NX clears nothing": "a add +; a expire 9; sync; wait 8; a expire 9; wait 2; b nx +; wait 1; a expire 9",
    "a ban outlasts SET NX": "a set +; a expire 90; wait 1; b nx; b add; b expire 2; wait 1; sync; wait 5",
    "the first SET NX stands": "a nx +; a add +; a expire 90; wait 1; b nx; b expire 90",
    "an expired value hides no SET NX": "a set; a expire 2; wait 5; b nx +; b expire 90",
    "an old value stays hidden": "a set; a expire 90; sync; b set; b expire 1; wait 2; sync; b collect",
    "a record arrives last": "a add; a expire 9; wait 20; b add +; b expire 9; b entries a; b add +; b expire 9",
    "a TTL is shortened while catching up":
        "a add; wait 1; c add; c expire 90; sync b c; wait 1; b del; b add; b entries a; b expire 9; wait 20",
    "a slow clock": "a add; a expire 9; sync; wait 7; a skew 3; a add +; sync; b expire 9; wait 4",
    "a birth ends what its creator saw end": "a skew 3; b add; b expire 9; sync; wait 7; a add +; a expire 9",
    "a passed TTL has passed for a slow clock":
        "c skew -3; a add; a expire 5; sync; wait 10; b add +; b expire 5; sync; wait 4; c expire 90; sync; wait 2;"
        "a expire 90",
    "a fast clock does not make a TTL pass": "a add +; a expire 9; sync; a skew 900; a add +; a expire 9; a skew 0",
    "a split keeps an expired part apart": "c backup; c add; c expire 9; wait 20; c add +; c expire 9; c split",
    "a collected TTL is not inherited":
        "a add; a expire 9; a del; sync; a drop; sync a b; b add +; c entries b; wait 20; c reads",
    "a removed node gets the collection of a TTL first":
        "b add; sync; a expire 9; sync; wait 20; remove c; c record a; c reads",
    "a node's copy of a TTL spares a later key":
        "b add; sync; a expire 9; sync; wait 1; a del; remove c; wait 1; b add +; wait 20; c record a",
    "a deferred TTL spares a later key": "b defer 9; wait 1; c add +; wait 20",
    "NX fails on a deleted version": "a add; a expire 90; sync; a del; a add; wait 1; b defer 9 NX; wait 20",
    "a deferred TTL revives nothing": "a add; a expire 2; wait 5; b defer 90",
    "a deferred TTL yields to a later one": "a add +; wait 1; b defer 5; wait 1; a expire 90; wait 20",
    "a deferred TTL precedes the next window": "a add; wait 1; b defer 5; wait 20; b add +; b expire 90",
    "NX and then GT are deferred": "a add; wait 1; b defer 5 NX; b defer 5 GT; wait 20",
    "XX does not replace a deferred TTL that has passed": "a add; wait 1; b defer 5; wait 9; b defer 90 XX",
    "a second deferred TTL revives nothing": "a add; wait 1; b defer 5; sync; wait 9; b defer 90",
    "a deferred TTL does not revive what another has ended": "a add; wait 1; b defer 5; wait 9; c defer 90",
    "a deferred TTL revives no earlier window":
        "a add; a expire 2; wait 5; b add; b expire 9; sync a b; wait 5; c defer 90; wait 9; a add +; a expire 90",
    "GETDEL spares what only seems to have ended":
        "a add +; a expire 9; sync; wait 8; a expire 90; wait 2; c add; c take",
    "GETDEL spares such a value": "a set +; a expire 9; sync; wait 8; a expire 90; wait 2; c add; c take",
    "GETDEL clears one part of an entry":
        "b add +; b expire 9; sync; wait 8; a expire 90; wait 2; b add; sync b c; c take; b add +",
    "a duplicate is being collected": "a duplicate; a expire 9; sync; wait 20; sync; a collect; a drop; b correct",
    "a duplicate only seems to have ended":
        "a add +; a expire 9; sync; c duplicate +; wait 8; a expire 9; wait 2; c correct; sync; c correct +",
    "a correction ends with its duplicate": "a duplicate; wait 1; b add +; b expire 9; sync b c; sync a b; b expire 9;"
        "b correct; wait 1; c expire 90; wait 20",
    "anomaly: a clock is slow by over a TTL":
        "c skew -15; a add; a expire 9; wait 8; a expire 9; sync; c expire 6; c skew 0",
    "anomaly: a clock is fast by over a TTL": "c skew 30; a add; a expire 9; sync; c add +; c expire 9",
    "anomaly: a missed TTL": "a add; sync; a expire 9; wait 20; b add",
    "anomaly: a missed TTL is extended": "a add +; a expire 9; wait 20; b entries a; b add +; b expire 9",
    "anomaly: a late TTL ends a persistent key": "b add; a add; a expire 9; wait 20; b add",
    "anomaly: a DEL clears what only seems to have ended":
        "a add; a expire 9; sync; wait 8; a expire 9; wait 2; c add; c del",
    "anomaly: two generations end apart": "a add; a expire 9; wait 3; b add +; b expire 9; sync; wait 7",
}


def play(script: str) -> tuple[set[int], list[set[int]]]:
    """Returns the marked writes, and each node's value after all have exchanged everything."""
    c, expected = Cluster(Random(0), 0), set[int]()
    nodes, backup, duplicate = dict(zip("abc", c.nodes)), Node(c, 2, 0), 0
    for step in map(str.split, script.split(";")):
        match step:
            case ["wait", seconds]:
                c.wait(int(seconds))
            case ["sync", *group]:
                c.sync(*(nodes[n] for n in group))
            case ["remove", "c"]:
                for _ in range(3):
                    for step_name in ("collect", "collect_stable"):
                        c.sync(nodes["a"], nodes["b"])
                        for node in (nodes["a"], nodes["b"]):
                            node.heard = dict.fromkeys(node.heard, c.time)
                            getattr(node, step_name)()
                c.sync(nodes["a"], nodes["b"])
                nodes["c"].missed_collection = True
            case [n, "record", owner]:
                nodes[n].receive_record(nodes[owner].me, nodes[owner].records[nodes[owner].me])
            case [n, "expire", seconds]:
                nodes[n].expire(int(seconds))
            case [n, "defer", seconds, *option]:
                nodes[n].defer(int(seconds), *option)
            case [n, "take"]:
                nodes[n].take()
            case [n, "del"]:
                nodes[n].delete()
            case [n, "collect"]:
                nodes[n].collect()
            case [n, "drop"]:
                nodes[n].collect_stable()
            case [n, "skew", seconds]:
                nodes[n].skew = int(seconds)
            case ["c", "backup"]:
                backup.receive(nodes["c"])
            case ["c", "split"]:
                nodes["c"].split(backup, 3)
            case [n, "entries", owner]:
                nodes[n].store("x", nodes[owner].me, nodes[owner].own("x"))
                nodes[n].behind = {0}
            case [n, "reads"]:
                assert nodes[n].read.value == expected, script
            case [n, "duplicate", *counts]:
                duplicate = nodes[n].add()
                expected.update([duplicate] if counts else [])
            case [n, "correct", *counts]:
                correction = nodes[n].correct(duplicate)
                expected.update([correction or 0] if counts else [])
            case [n, "add" | "set" | "nx" as command, *counts]:
                write = nodes[n].add() if command == "add" else nodes[n].assign("x", False, nx=command == "nx")
                expected.update([write] if counts else [])
            case _:
                raise ValueError(f"unknown step: {step}")
    c.sync()
    return expected, [n.read.value for n in c.nodes]


def scripted(_rng: Random) -> None:
    for name, script in SCRIPTS.items():
        expected, values = play(script)
        assert values == [expected] * 3, name


def many_windows(rng: Random) -> None:
    """Nothing is collected while node 2 is away. It keeps one of the first windows alive."""
    c = Cluster(rng, 0)
    a, _, away = c.nodes
    left_at, kept = rng.randrange(CLOSED_PARTS_GOAL - 1), set[int]()
    for i in range(20):
        write = a.add()
        a.expire(3)
        kept |= {write} if i >= left_at else set()
        if i == left_at:
            c.sync()
        away.expire()
        c.wait(4)
        assert len(a.own("x").parts) <= CLOSED_PARTS_GOAL + 1, "an entry grows"
    away.expire()
    c.sync()
    assert a.read.value == kept, "a merge moves writes to another window"
