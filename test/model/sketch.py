#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A replicated HyperLogLog (src/keyspace/hyperloglog/sketch.h) on top of the expiry model. A set of elements stands for
the registers. Run: sketch.py [histories] [rule to remove]"""
import sys
from collections.abc import Callable
from random import Random

from generations import state
from generations.cluster import Cluster as PlainCluster
from generations.node import TTL, Node
from generations.state import TICKS, Entry, Part, born, rule

ROOT_ELEMENTS_MAX, ELEMENTS = 2, 40
Added = set[tuple[int, int]]  # elements with the generation that they joined


def member(generation: int, span: str) -> str:
    return f"{generation if rule('generation-in-name') else ''}/{span}"


def members_of(node: Node, generation: int) -> list[str]:
    return [name for name in node.fields if name.startswith(member(generation, ""))]


def deleted_at(node: Node, generation: int) -> int:
    return max((e.stamp for name in members_of(node, generation) for e in node.fields[name].values()), default=0)


def chunk_stamp(node: Node, generation: int) -> int:
    """All chunks of a generation share one timestamp, so a DEL hides all of them or none."""
    deleted = deleted_at(node, generation)
    held = [h.created for h in node.read.held if h.generation == generation and h.created and h.created > deleted]
    return min(held, default=max(born(generation), deleted + 1)) if rule("shared-stamp") else node.stamp()


class SketchNode(Node):
    def store(self, field: str, replica: int, entry: Entry) -> None:
        """A DEL leaves out the members that it has not seen. Whoever sees both completes it."""
        super().store(field, replica, entry)
        for h in self.read.held if replica != self.me and rule("complete-deletes") else []:
            deleted, own = deleted_at(self, h.generation), self.own(h.field)
            if h.created and h.created <= deleted:
                self.put(h.field, own._replace(stamp=deleted) if own.created > deleted else Entry(stamp=deleted))

    def collect_stable(self) -> None:
        """An excused member may add chunks to the generations that it knows, so their DELs stay."""
        pinned = {name: self.own(name) for name in self.fields
                  if name[0].isdigit() and born(int(name.split("/")[0])) // TICKS < self.contact() and rule("pin")}
        super().collect_stable()
        for name, entry in pinned.items():
            self.put(name, self.own(name)._replace(stamp=entry.stamp))


class Cluster(PlainCluster):
    def __init__(self, rng: Random, skew: int = TTL // 3) -> None:
        super().__init__(rng, skew)
        self.nodes = [SketchNode(self, n.index, n.skew) for n in self.nodes]


def pfadd(node: Node, element: int) -> tuple[int, int]:
    g = node.join()
    if any(element in h.writes and (h.generation == g or not rule("same-generation")) for h in node.read.live):
        return element, g
    for span in ("root", f"leaf {element % 2}"):
        name = member(g, span)
        own = [e for h in node.read.live if (h.field, h.replica) == (name, node.me) for e in h.writes]
        if len(own) < ROOT_ELEMENTS_MAX:
            break
    node.fields = {name: {}, **node.fields}
    value = Part(g, (*own, element))
    if rule("no-reset"):
        entry = node.own(name)
        created = (entry.created if own else chunk_stamp(node, g)) if rule("delete-wins") else node.stamp()
        node.put(name, entry._replace(value=value, created=created))
    else:
        node.reset(name, value)
    return element, g


def elements(node: Node) -> set[int]:
    return {element for h in node.read.live for element in h.writes}


def delete(node: Node) -> None:
    for name in {h.field for h in node.read.held}:
        node.reset(name)


def add_randomly(c: Cluster, added: Added, nodes: list[Node], count: int) -> None:
    for _ in range(count):
        c.wait(0, 1)
        added.add(pfadd(c.rng.choice(nodes), c.rng.randrange(ELEMENTS)))


def expect(c: Cluster, wanted: set[int]) -> None:
    c.sync()
    assert all(elements(node) == wanted for node in c.nodes), "the sketch is not the union"


def union(rng: Random) -> None:
    """Under partitions. GC then finds nothing to do."""
    c, added = Cluster(rng), Added()
    for _ in range(20):
        add_randomly(c, added, c.nodes, 2)
        c.gossip()
    expect(c, {element for element, _ in added})
    before = [node.fields for node in c.nodes]
    c.settle()
    assert before == [node.fields for node in c.nodes], "GC rewrites a live sketch"


def late_extension(rng: Random) -> None:
    """Partitioned nodes see the key expire and start it anew. An element counts while a generation that it joined
    lives, unless GC has found that generation final."""
    c, added, final = Cluster(rng, 0), Added(), set[int]()
    for _ in range(30):
        node = c.wait(0, 1, 2, 5)
        added.add(pfadd(node, rng.randrange(ELEMENTS // 8)))
        if rng.random() < 0.5:
            node.expire(rng.choice((TTL // 3, TTL)))
        if rng.random() < 0.3:
            c.nodes[0].expire()
        c.gossip()
        final |= {g for _, g in added for n in c.nodes if n.is_final(g)}
    c.sync()
    for _ in range(TTL):
        live = {(element, g) for element, g in added if c.nodes[0].read.lives(g)}
        assert {e for e, g in live if g not in final} <= elements(c.nodes[0]), "an element is lost"
        assert elements(c.nodes[0]) <= {element for element, _ in live}, "an expired element counts"
        expect(c, elements(c.nodes[0]))
        c.wait(1)
    c.nodes[0].expire()
    c.finish()


def different_ttls(rng: Random) -> None:
    """Two nodes create the key with different TTLs. What is added afterwards lasts as long as the key."""
    c = Cluster(rng, 0)
    longer, shorter = rng.sample(c.nodes, 2)
    for element, (node, ttl) in enumerate(((longer, TTL), (shorter, TTL // 3))):
        pfadd(node, element)
        node.expire(ttl)
        c.wait(1)
    c.sync()
    pfadd(rng.choice(c.nodes), 1)
    c.wait(TTL // 2)
    expect(c, {0, 1})
    c.finish()


def deletion(rng: Random) -> None:
    """What a DEL saw never returns, even if a node that has not seen the DEL goes on adding. What is added by a node
    that has seen it counts."""
    c, added = Cluster(rng, 0), Added()
    add_randomly(c, added, c.nodes, 15)
    c.sync()
    deleter, unaware = rng.sample(c.nodes, 2)
    c.wait(1)
    delete(deleter)
    c.wait(1)
    concurrent = set(range(ELEMENTS, ELEMENTS + rng.randrange(3)))
    for element in concurrent:
        pfadd(unaware, element)
    c.sync()
    survivors = elements(deleter)
    assert survivors <= concurrent, "a deleted element has returned"
    later = Added()
    add_randomly(c, later, c.nodes, 6)
    expect(c, survivors | {element for element, _ in later})
    c.wait(1)
    delete(rng.choice(c.nodes))
    expect(c, set())
    c.finish()


def whole_writes(rng: Random) -> None:
    """A PFMERGE or a PFADD of several elements races with a DEL or an expiry, perhaps on a node that GC has excused.
    Each write has an element of its own. If that counts in the end, so do the others."""
    c, writes = Cluster(rng, 0), list[set[int]]()

    def write(node: Node) -> None:
        c.wait(1)
        writes.append({ELEMENTS + len(writes), *rng.sample(range(6), rng.randrange(5))})
        for element in writes[-1]:
            pfadd(node, element)

    deleter, other, unaware = rng.sample(c.nodes, 3)
    for _ in range(rng.randint(1, 3)):
        write(rng.choice(c.nodes))
        c.gossip()
    is_excused = rng.random() < 0.3
    if is_excused or rng.random() < 0.5:
        c.sync()
    c.wait(1)
    if rng.random() < 0.8:
        delete(deleter)
    else:
        deleter.expire(1)
    if is_excused:
        c.settle(deleter, other)
        c.settle(deleter, other)
    for _ in range(rng.randint(1, 3)):
        write(rng.choice((unaware, unaware, other, deleter)))
        c.gossip()
    c.sync()
    c.sync()
    left = elements(deleter)
    expect(c, left)
    assert left == {e for w in writes if max(w) in left for e in w}, "part of a write is left"


def divergence(rng: Random) -> None:
    """A node is restored from a backup, and writes under its old replica ID before it meets a peer."""
    c, added = Cluster(rng, 0), Added()
    add_randomly(c, added, c.nodes, 8)
    c.sync()
    backup = SketchNode(c, 2, 0)
    backup.receive(c.nodes[2])
    add_randomly(c, added, c.nodes, rng.randrange(12))
    c.sync()
    restored = c.nodes[2] = SketchNode(c, 2, 0)
    restored.receive(backup)
    add_randomly(c, added, [restored], rng.randrange(12))
    restored.split(backup, 3)
    add_randomly(c, added, c.nodes, 5)
    expect(c, {element for element, _ in added})


CHECKS: list[Callable[[Random], None]] = [union, late_extension, different_ttls, deletion, divergence,
                                          *[whole_writes] * 3]
RULES = ("generation-in-name", "same-generation", "no-reset", "delete-wins", "shared-stamp", "complete-deletes", "pin")


def failures(histories: int) -> list[str]:
    found = []
    for seed in range(histories):
        check = CHECKS[seed % len(CHECKS)]
        try:
            check(Random(seed))
        except AssertionError as error:
            found.append(f"{check.__name__}, seed {seed}: {error}")
    return found


def main() -> None:
    histories = int(sys.argv[1]) if len(sys.argv) > 1 else 2000
    state.removed.update(sys.argv[2:])
    wrong = failures(histories)
    print(f"{histories} histories, {len(wrong)} wrong" + (f", first: {wrong[0]}" if wrong else ""))
    sys.exit(bool(wrong))


if __name__ == "__main__":
    main()
