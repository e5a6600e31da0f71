# SPDX-License-Identifier: Apache-2.0
"""Random histories that check what an application expects of a TTL."""
from random import Random

from .cluster import Cluster
from .node import FIELDS, TTL, Node
from .state import NEVER, Deferred, rule


def as_redis(rng: Random) -> None:
    """Commands one after another, on any connected node. Collection may lag."""
    c, at, data = Cluster(rng, 0), NEVER, dict[str, set[int]]()
    for _ in range(40):
        node, op, field = c.wait(1, 1, 2, 7), rng.choice("aaaeeepdhks"), rng.choice(FIELDS)
        data, at = ({}, NEVER) if at <= c.time else (data, at)
        if op == "a":
            data.setdefault(field, set()).add(node.add(field))
        elif op == "k":
            data[field] = {node.assign(field)}
        elif op == "s" and set(data) <= {field}:
            data, at = {field: {node.assign(field, keep_ttl=False, nx=not data and rng.random() < 0.7)}}, NEVER
        elif op in "ep" and data:
            at = c.time + rng.choice((1, 2, 3, 9, 20, 90)) if op == "e" else NEVER
            node.expire(at - c.time if op == "e" else NEVER)
        elif op in "dh" and data:
            node.delete(gone := FIELDS if op == "d" else field)
            data = {f: v for f, v in data.items() if f not in gone}
            at = at if data else NEVER
        c.settle() if rng.random() < c.rate else c.sync()
        read = rng.choice(c.nodes).read
        assert (read.value, read.expiry) == (set().union(*data.values()), at if data else None), "not as Redis"


def sliding(rng: Random) -> None:
    """After some windows, node 0 keeps the key alive. In a gauge, the other nodes' decrements set no TTL."""
    c, gauge = Cluster(rng), rng.random() < 0.5
    a, b, _ = c.nodes
    for _ in range(rng.randrange(4)):  # node 2 is away, so nothing is collected
        b.add()
        b.expire()
        c.wait(2 * TTL)
        c.sync(a, b)
    written, refreshed, seen = {b.assign("z"), b.add()}, c.time, set[int]()
    b.expire()
    c.sync(a, b)
    c.wait(c.skew)  # a generation that node 2 starts must be the younger one
    for i in range(41):
        node = c.wait(1, 2)
        node = a if i in (0, 40) or c.time - refreshed > TTL - 7 else node
        written.add(node.add(rng.choice(FIELDS)))
        if node is a or not gauge:
            node.expire()
        refreshed = c.time if node is a else refreshed
        c.gossip()
        assert seen <= (seen := a.read.value), "the value drops on the node that refreshes it"
    c.sync()
    a.expire()
    assert a.read.value == written, "the total is wrong"
    c.finish()


def fixed(rng: Random) -> None:
    """INCR, then EXPIRE if it returned 1, or EXPIRE NX."""
    c, nx, promised, written = Cluster(rng), rng.random() < 0.5, dict[int, int](), dict[int, int]()
    for _ in range(40):
        node = c.wait(1, 1, 2, 9)
        write = node.add(rng.choice(FIELDS))
        first, written[write] = len(node.read.value) == 1, c.time
        if rng.random() < 0.3:
            c.gossip()
        if first or nx and node.read.expiry == NEVER:
            node.expire()
            if any(c.time - written[w] > TTL for w in node.read.value):  # the anomaly: it missed a TTL and extends it
                written = dict.fromkeys(written, c.time)
        promised[write] = max((node.read.end(h.generation) for h in node.read.live if write in h.writes), default=0)
        c.gossip()
    c.sync()
    value = node.read.value
    assert all(w in value for w, at in promised.items() if c.time + c.skew < at < NEVER), "a write ends early"
    assert all(c.time - written[w] < 3 * TTL for w in value), "a write outlives three windows"
    c.finish()


def mixed(rng: Random) -> None:
    """Any TTLs, SETs and DELs; or one TTL, which some writes renew, while node 0 collects the counts with DEL."""
    c, collector, cleared, promised = Cluster(rng), rng.random() < 0.5, set[int](), dict[int, int]()
    observer = Node(c, 0, c.skew)  # receives everything at once
    for _ in range(40):
        node, field, op = c.wait(1, 1, 2, 9), rng.choice(FIELDS), rng.random()
        if op < 0.2 and (node := c.nodes[0] if collector else node).read.value:
            cleared |= {w for h in node.read.held for w in h.writes}
            node.delete()
        else:
            nx = not node.read.value and op > 0.8
            if (is_set := op > 0.7 and not collector) and not nx:
                cleared |= {w for e in node.fields[field].values() for p in (*e.parts, e.value) if p
                            for w in p.writes}
            write = node.assign(field, nx=nx) if is_set else node.add(field)
            if not collector or node.me == 0 or op < 0.5 or node.read.expiry == NEVER:
                node.expire(TTL if collector else rng.choice((2, TTL, 40)))
            promised[write] = node.read.expiry or 0
            assert write in node.read.value, "a node does not read its own write"
        c.settle() if rng.random() < 0.05 else c.gossip()
        for node in c.nodes:
            observer.receive(node)
        value = observer.read.value
        due = {w for w, at in promised.items() if collector and at > observer.read.now + c.skew}
        assert not value & cleared, "a deleted or overwritten write returns"
        assert due <= value | cleared, "a write that no DEL observed ends early"
    c.finish(40)


def outage(rng: Random) -> None:
    """Node 2 is excused while the others run many windows. It refreshes the key, adds to it once, or is dead."""
    c, known, mode = Cluster(rng), rng.random() < 0.7, rng.choice(("refreshes", "adds", "is dead"))
    a, b, away = c.nodes
    kept = {a.add(), b.assign("y")} if known else set()
    a.expire()
    c.settle()
    if known and mode == "adds":
        away.add()
        a.delete(rng.choice(("", FIELDS)))
    for i in range(40):
        c.wait(5)
        if i % 5 == 0:
            (node := rng.choice((a, b))).add()
            node.expire()
        if known and mode == "refreshes":
            kept.add(away.add())
            away.expire()
        c.settle(a, b)
        assert all(len(e.parts) <= 4 for e in a.fields["x"].values()), "an entry grows"
        assert known or i % 5 < 4 or not a.size(), "an expired key stays in memory"
    c.sync()
    assert kept <= a.read.value if mode == "refreshes" else not a.read.value, "wrong after the member returns"
    c.finish()


def forgotten(rng: Random) -> None:
    """Node 2 is cut off, keeps writing, and is forgotten. It returns, or a later loss takes its place."""
    c, mode = Cluster(rng), rng.choice(("misses the TTL", "adds", "extends", "is lost"))
    a, b, away = c.nodes
    written = {a.add(), b.add("y")}
    if mode != "misses the TTL":
        a.expire()
    c.settle()
    a.expire()
    written.add(away.add())
    if mode == "extends":
        away.expire(40 * TTL)
    joined_after = rng.randrange(2 * TTL - 2 * c.skew)  # a node that joins meanwhile reports a later contact time
    for node in (a, b):
        node.seen[2] += joined_after
    for i in range(20):
        c.wait(5)
        a.forgotten = b.forgotten = {2} if i > 5 else set()
        c.settle(a, b)
    if mode == "is lost":
        a.seen[2] = b.seen[2] = c.time
        c.settle(a, b)
        c.settle(a, b)
        assert not a.size(), "a key stays in memory for an earlier loss"
        return
    c.sync()
    assert a.read.value == (written if mode == "extends" else set()), "wrong after the forgotten member returns"
    c.finish(40 * TTL)


def drains(rng: Random) -> None:
    """Node 0 keeps the key alive with a value that no drain takes, while every node adds and drains."""
    c, drained = Cluster(rng), set[int]()
    a = c.nodes[0]
    written = {a.assign("z")}
    a.expire()
    c.sync()
    for _ in range(30):
        node = c.wait(1, 2)
        a.expire()
        if rng.random() < 0.3:
            taken = node.drain()
            assert not taken & drained, "a write is drained twice"
            drained |= taken
        else:
            written.add(node.add())
            node.expire()
        c.gossip()
    c.sync()
    assert a.read.value == written - drained, "the drains and the rest are not the writes"
    c.finish()


def takes(rng: Random) -> None:
    """As in `drains`, but one node collects all nodes' increments with GETDEL. It may miss extensions."""
    c, taken = Cluster(rng), set[int]()
    a, collector = c.nodes[0], rng.choice(c.nodes)
    written = {a.assign("z"), rng.choice(c.nodes).assign() if rng.random() < 0.5 else a.add()}
    a.expire()
    c.sync()
    a.expire()
    c.sync()
    for _ in range(30):
        node = c.wait(1, 2)
        a.expire()
        if rng.random() < 0.2:
            reply = collector.take() if any(h.field == "x" for h in collector.read.live) else set()
            assert not reply & taken, "a write is collected twice"
            assert not any(h.field == "x" for h in collector.read.live), "the counter remains"
            taken |= reply
        else:
            written.add(node.add())
            node.expire()
        c.gossip()
    c.sync()
    a.expire()
    assert a.read.value == written - taken, "the replies and the rest are not the writes"
    c.finish()


def missed_key(rng: Random) -> None:
    """Node 2 creates the key and dies. The others then change its TTL, as on one Redis, but extend none of its own."""
    c = Cluster(rng, 0)
    a, b, dead = c.nodes
    if rng.random() < 0.5:  # every node has an ended or deleted version
        b.add()
        b.expire(2)
        b.delete(rng.choice(("", FIELDS)))
        c.sync()
        c.wait(3)
    written, end = {dead.add(rng.choice(FIELDS))}, c.time + rng.choice((3, 30, 90)) if rng.random() < 0.5 else NEVER
    if end < NEVER:
        dead.expire(end - c.time)
    latest = end
    for node in rng.sample((a, b), rng.randint(1, 2)):
        c.wait(1, 5)
        ttl, option = rng.choice((2, 20, 60, NEVER)), rng.choice(("", "NX", "XX", "GT", "LT"))
        node.defer(ttl, option)
        at = min(c.time + ttl, NEVER)
        end = at if end > c.time and Deferred(0, at, option).holds(end) else end
        c.sync(a, b)
    for _ in range(rng.randrange(8)):
        c.wait(5)
        c.settle(a, b)
    c.wait(1)
    is_created_again = not dead.records.get(2) and rng.random() < 0.5  # or it would follow the TTL that node 2 set
    later = {rng.choice((a, b)).add("y")} if is_created_again else set()
    c.sync()
    end = min(end, latest)
    assert a.read.value == (written if end > c.time else set()) | later, "not as on one Redis"
    assert a.read.expiry == (NEVER if later else end if end > c.time else None), "the TTL is wrong"
    a.delete()
    c.finish(90)


def other_version(rng: Random) -> None:
    """Both sides of a partition create the key, but node 2's EXPIRE goes to the other side, which frees its version."""
    c = Cluster(rng, 0)
    a, b, isolated = c.nodes
    c.settle(a, b)
    for _ in range(rng.randint(1, 3)):
        c.wait(2 * TTL)
        a.add()
        a.expire()
        c.wait(1, 5)
        isolated.add(rng.choice(FIELDS))
        c.sync(a, b)
        node = rng.choice((a, b))
        if rule("deferred-on-hit"):
            node.defer(TTL)
        node.expire()
        assert node.read.expiry == c.time + TTL, "the deferred TTL changes the version that was found"
        for _ in range(8):
            c.wait(5)
            c.settle(a, b)
    c.finish()


def duplicates(rng: Random) -> None:
    """A request is applied twice, and any node cancels the second copy, possibly some windows later."""
    c = Cluster(rng)
    duplicate, correction, corrected_at = 0, None, rng.randrange(6, 20)
    for i in range(30):
        node = c.wait(1, 1, 2, 14)
        write = node.add()
        node.expire()
        duplicate = write if i == 5 else duplicate
        if i >= corrected_at and not correction:
            c.sync()
            correction = rng.choice(c.nodes).correct(duplicate)
        c.gossip()
        if correction and rng.random() < 0.3:
            c.sync()
            value = node.read.value
            assert duplicate in value or correction not in value, "a correction outlives its duplicate"
            assert correction in value or duplicate not in value, "a duplicate outlives its correction"
    c.finish()


def diverges(rng: Random) -> None:
    """Node 2 is restored from a backup and serves clients before it learns that its history has diverged."""
    c, written, deleted = Cluster(rng, 0), set[int](), set[int]()
    a, b, restored = c.nodes

    def hits(nodes: list[Node], count: int) -> None:
        for _ in range(count):
            c.wait(1, 2)
            written.add((node := rng.choice(nodes)).add(rng.choice(FIELDS)))
            node.expire()
            keeper.expire()

    keeper = a
    for _ in range(4):
        hits(c.nodes, 1)
        c.sync()
    backup = Node(c, 2, 0)
    backup.receive(restored)
    for _ in range(rng.randrange(4)):
        hits(c.nodes, 1)
        c.sync()
    restored = c.nodes[2] = Node(c, 2, 0)
    restored.receive(backup)
    restored.behind.clear()
    keeper = rng.choice((a, restored))
    if rng.random() < 0.3 and keeper is a:
        deleted = {w for h in restored.read.held if h.field == "y" for w in h.writes}
        restored.delete("y")
    hits(rng.choice(([restored], [a, b, restored])), rng.randrange(20))
    restored.split(backup, 3)
    c.sync()
    a.expire()
    assert a.read.value == written - deleted, "the total of both histories is wrong"
    c.wait(TTL)
    assert not a.read.value, "the key never expires"


def corrected_clock(rng: Random) -> None:
    """Node 2 starts a generation in the future. The key is refreshed until the right time has passed that birth."""
    c = Cluster(rng, 0)
    a, b, wrong = c.nodes
    written = {a.add()}
    a.expire()
    c.sync()
    wrong.skew = rng.choice((80, 120))
    written.add(wrong.add())
    wrong.expire()
    wrong.skew = 0
    for _ in range(40):
        c.sync()
        written.add((node := rng.choice((a, b))).add())
        node.expire()
        c.wait(3, 5)
        assert node.read.value == written, "the key ends when the wrong birth comes near"
    c.finish()


def wrong_clock(rng: Random) -> None:
    """Node 2's clock is far off for a while. If it is ahead, the others lose nothing. Later windows are exact."""
    c = Cluster(rng, 0)
    a, b, wrong = c.nodes
    written = {a.add()}
    a.expire()
    c.sync()
    wrong.skew = rng.choice((-900, 500, 10**6))
    for _ in range(20):
        written.add((node := c.wait(1, 2)).add(rng.choice(FIELDS)))
        node.expire()
        c.sync()
        if node is wrong and wrong.skew > 0 or rng.random() < 0.5:
            c.settle()
        if wrong.skew > 0 or node is not wrong:
            rng.choice((a, b)).expire()
            c.sync()
        assert wrong.skew < 0 or a.read.value == written, "a wrong clock ends the key on other nodes"
    wrong.skew = 0
    a.expire()
    c.wait(TTL)
    for _ in range(3):
        write = (node := c.wait(1)).add()
        node.expire()
        c.sync()
        assert (a.read.value, a.read.expiry) == ({write}, c.time + TTL), "a window is wrong after the clock is right"
        c.wait(TTL)
