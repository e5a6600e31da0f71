# SPDX-License-Identifier: Apache-2.0
"""Checks that the data of release 0.3.0 keeps its meaning, also if it was written beside nodes of 0.4.0."""
from random import Random

import expiry as released

from .node import FIELDS, TTL, Node
from .reader import Reader
from .state import NEVER
from .upgrade import Upgrade, decode, released_reading

LIMITERS = ("sliding", "fixed", "gauge")


def quiescent(rng: Random) -> None:
    """Every node hears of each command before the next. Values and expiry times are equal, now and later."""
    c = Upgrade(rng)
    for _ in c.history(rng.choice((*LIMITERS, "any", "any", "any")), 10):
        c.exchange()
        now = c.time
        for c.time in (now + TTL, now):
            assert c.as_generations(0) == c.reading(0), f"another value or expiry after {c.log}"


def mid_replication(rng: Random) -> None:
    """Links stall. What counted still counts, until the same time. Increments that the released rule had lost by
    missing an extension may count again, but none from before the key was last idle for a whole TTL."""
    c = Upgrade(rng)
    last, first_of_window = c.time, 0
    for write in c.history(rng.choice(LIMITERS), 10):
        first_of_window, last = write if c.time - last >= TTL else first_of_window, c.time
        for i in range(3):
            (old, old_expiry), (new, new_expiry) = c.reading(i), c.as_generations(i)
            assert old <= new and (not old or old_expiry == new_expiry), f"lost or moved after {c.log}"
            assert all(w >= first_of_window for w in new - old), f"an earlier window returns after {c.log}"


def unheard_ttl(rng: Random) -> None:
    """Increments end with a TTL that observed them, although their owner never hears of it."""
    c = Upgrade(rng)
    c.old[2].increment(write := next(c.numbers))
    c.old[2].commit()
    c.exchange()
    c.old[0].deadline(at := c.time + TTL)
    c.old[0].commit()
    assert c.as_generations(0) == c.reading(0) == ({write}, at), "the TTL does not apply"


def released_hash(rng: Random) -> None:
    """Fields carry TTLs that may have passed, and a TTL counter extends them. The hash reads as on Redis."""
    c, data, at, since = Upgrade(rng), dict[str, set[int]](), NEVER, 0
    head, fields = c.old[0], {f: released.Replica(0, 0, c) for f in FIELDS}
    for _ in range(20):
        c.wait(1, 2, 7)
        data, at = ({}, NEVER) if at <= c.time else (data, at)
        if data and rng.random() < 0.5:
            new_at = c.time + rng.choice((3, TTL))
            since = c.time if at == NEVER else since
            head.reset(since, new_at)
            renewed, at = list(data) if new_at < at else [], new_at
        else:
            name = rng.choice(FIELDS)
            if name in data and not released_reading(fields[name])[0]:
                fields[name].change(due=(fields[name].stamp(at), at))
            fields[name].increment(write := next(c.numbers))
            renewed = [name] if name not in data and at < NEVER else []
            data.setdefault(name, set()).add(write)
        for name in renewed:
            fields[name].change(due=(fields[name].stamp(at), at), fresh=False)
        for replica in (head, *fields.values()):
            replica.commit()
        read = Reader({f: {0: decode(r.mine)} for f, r in fields.items()}, {}, c.time, {0: decode(head.mine)})
        assert (read.value, read.expiry) == (set().union(*data.values()), at), "a hash reads differently"


def outliving_field(rng: Random) -> None:
    """A renewal that raced with an EXPIRE leaves a field that expires after its hash's TTL counter."""
    c = Upgrade(rng)
    head, field = c.old[0], c.old[1]
    head.reset(c.time, c.time + 3)
    field.increment(write := next(c.numbers))
    field.deadline(c.time + TTL)
    head.commit()
    field.commit()
    read = Reader({"x": {1: decode(field.mine)}}, {}, c.time + 5, {0: decode(head.mine)})
    assert read.value == {write}, "the TTL counter ends a field"


def superseded_ttl(rng: Random) -> None:
    """A key that is created after a SET EX has expired stays persistent, although the TTL before that still runs."""
    c = Upgrade(rng)
    c.old[0].increment(next(c.numbers))
    c.old[0].deadline(c.time + 40)
    c.old[0].commit()
    c.exchange()
    c.wait(1)
    c.old[1].reset(next(c.numbers), c.time + 3)
    c.old[1].commit()
    for i in range(3):
        c.upgrade(i)
    c.sync()
    c.wait(5)
    write = c.nodes[2].add()
    c.sync()
    c.nodes[1].collect()
    assert c.reading(1) == ({write}, NEVER), "a new key follows a superseded TTL"


def counts_once(node: Node) -> bool:
    writes = [w for h in node.read.live for w in h.writes]
    return len(writes) == len(set(writes))


def mixed_period(rng: Random) -> None:
    """The entries that a rolling upgrade to 0.4.0 leaves. No write ends before its reported expiry, none counts twice,
    and a sliding key keeps all. Old nodes hear of no extension by upgraded ones, so one refreshes the key in time."""
    c, workload, steps = Upgrade(rng), rng.choice(LIMITERS), rng.randint(4, 24)
    upgrades = sorted(rng.randrange(1, steps) for _ in range(3))
    written, promised, refreshed = dict[int, int](), dict[int, int](), 0
    for step in range(steps):
        for _ in range(upgrades.count(step)):
            c.upgrade(max(c.old))
            c.exchange()
        i = c.wait(1, 3, 5).index
        i = 0 if workload == "sliding" and c.old and c.time - refreshed > TTL - 6 else i
        refreshed = c.time if i in c.old else refreshed
        write = c.hit(i, workload)
        value, expiry = c.reading(i)
        assert write in value, "a node does not read its own write"
        written[write], promised[write] = c.time, expiry or 0
        c.exchange()
        value, _ = c.reading(reader := max(set(range(3)) - set(c.old), default=0))
        assert counts_once(c.nodes[reader]), f"counts twice after {c.log}"
        assert all(w in value for w, at in promised.items() if c.time < at < NEVER), f"ends early after {c.log}"
        assert workload != "sliding" or value == set(written), f"a write is lost after {c.log}"
        assert workload != "fixed" or all(c.time - written[w] < 2 * TTL for w in value), f"outlives after {c.log}"
    c.finish()


def late_member(rng: Random) -> None:
    """A node that was cut off is upgraded last. Its resets end no write that the others took after their upgrade."""
    c = Upgrade(rng)
    for i in rng.choices(range(3), k=4):
        c.wait(1, 3)
        c.hit(i, "sliding")
        c.exchange()
    c.upgrade(1)
    c.upgrade(2)
    written = set[int]()
    for _ in range(rng.randint(3, 6)):
        c.wait(3)
        written.add(c.hit(1, "sliding"))
        c.deliver(1, 2)
    c.hit(0, "sliding")
    c.upgrade(0)
    c.exchange()
    assert written <= c.reading(0)[0], f"a write is lost after {c.log}"
    c.finish()


def after_upgrade(rng: Random) -> None:
    """Any released state takes commands as on Redis, and garbage collection changes no read."""
    c = Upgrade(rng)
    for _ in c.history(rng.choice((*LIMITERS, "any", "any", "any")), rng.randint(2, 10)):
        pass
    for i in range(3):
        c.upgrade(i)
    c.sync()
    for _ in range(6):
        node, op = c.wait(1, 2, 9), rng.choice("aep--")
        value, at = set(node.read.value), node.read.expiry or NEVER
        if op == "a":
            value.add(node.add())
        elif op in "ep" and value:
            node.expire(TTL if op == "e" else NEVER)
            at = c.time + TTL if op == "e" else NEVER
        c.log.append(f"{c.time}: {node.index} {op}")
        c.settle()
        assert c.reading(0) == (value, at if value else None), f"not as Redis after {c.log}"
    c.nodes[0].expire()
    c.finish()
