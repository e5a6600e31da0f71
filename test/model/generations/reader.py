# SPDX-License-Identifier: Apache-2.0
"""What a read shows: a pure function of entries, TTL records and the clock (src/crdt/lifetime.c and contents.c)."""
from collections.abc import Iterator
from functools import cached_property
from typing import NamedTuple

from . import legacy
from .state import (CANCELLED, DISCARDED, FIRST, NEVER, TICKS, UNRECORDED, Entries, Part, Record, Ttl, born, generation,
                    rule)

AHEAD_MAX = 60  # a birth further in the future comes from a wrong clock


class Holding(NamedTuple):
    """A part or value that no reset has observed."""
    generation: int
    writes: tuple[int, ...]
    replica: int
    field: str
    created: int | None = None  # None for a part, 0 for the value of a SET


class Reader:
    def __init__(self, fields: dict[str, Entries], records: dict[int, Record], wall: int,
                 legacy_head: Entries | None = None) -> None:
        self.fields, self.ends, self.is_of_hash = fields, dict[int, int](), bool(legacy_head)
        self.recorded = sorted(t for r in records.values() for t in (r.current, r.ended) if t)
        self.cancelled = [r.current for r in records.values() if r.current and r.current.at == CANCELLED]
        self.deferred = sorted(r.deferred for r in records.values() if r.deferred)
        self.legacy = legacy.collection_ttls(legacy_head) if legacy_head else legacy.counter_ttls(fields["x"])
        self.ttls = sorted(self.recorded + self.legacy)
        newest = {p.generation for entries in fields.values() for e in entries.values()
                  for p in (*e.parts[-1:], e.value) if p}
        passed = [r.ended.at for r in records.values() if r.current and r.ended and rule("ended-time")
                  and (r.current.stamp // TICKS - wall <= AHEAD_MAX or not rule("ended-ahead-max"))]
        self.now = max([wall, *passed] + [born(g) // TICKS for g in newest if self.advances_time(g, wall)])

    def advances_time(self, g: int, wall: int) -> bool:
        """A birth comes from a wrong clock if it is far ahead, or if the generation ends before it."""
        birth = born(g) // TICKS
        return (rule("key-time") and birth > wall and (birth - wall <= AHEAD_MAX or not rule("ahead-max"))
                and (self.ordinary_end(g) > birth or not rule("birth-after-end")))

    def covering(self, g: int) -> Ttl | None:
        ttls = [t for t in self.recorded
                if born(g) <= t.stamp and (t.since <= g or not rule("range")) and t not in self.cancelled]
        return max(ttls + [t for t in self.legacy if legacy.covers(t, g, self.is_of_hash)], default=None)

    def followed(self, g: int) -> tuple[int, int]:
        """The end and timestamp of the oldest TTL that the generation's creator did not know and that, with
        extensions, ends after its birth."""
        known_to = born(g) if g % 2 and rule("after-ttl") else 0
        for t in self.ttls if rule("oldest") else self.ttls[::-1]:
            at = (self.covering(generation(t.stamp, True)) or t).at if rule("follow") else t.at
            if t.stamp > known_to and at > born(g) // TICKS and rule("uncovered"):
                return at, t.stamp
        return NEVER, 0

    def uncovered_end(self, g: int) -> int:
        if g < FIRST:
            return NEVER if g == FIRST - 1 else g
        return self.followed(g)[0]

    def end(self, g: int) -> int:
        if g not in self.ends:
            ttl = self.covering(g)
            at = latest = self.ordinary_end(g)
            stamp = ttl.stamp if ttl else self.followed(g)[1] if g >= FIRST else 0
            for d in self.deferred:
                if born(g) > d.stamp and rule("deferred-earlier"):
                    continue
                if d.stamp <= stamp and rule("deferred-order"):
                    at = min(at, d.at) if not ttl and d.ends_persistent and rule("deferred-first") else at
                elif (at > d.stamp // TICKS or not rule("deferred-live")) and d.holds(at):
                    at = d.at
            self.ends[g] = min(at, latest) if rule("deferred-extends-nothing") else at
        return self.ends[g]

    def ordinary_end(self, g: int) -> int:
        """Without the deferred TTLs."""
        ttl = self.covering(g)
        return ttl.at if ttl else self.uncovered_end(g)

    def lives(self, g: int) -> bool:
        return self.end(g) > self.now

    def part_generation(self, field: str, replica: int, part: Part) -> int:
        return legacy.part_generation(self.fields[field], replica) if part.generation == UNRECORDED else part.generation

    def uncleared(self, field: str, replica: int) -> list[Part]:
        entries = self.fields[field]
        base = max(e.bases.get(replica, 0) for e in entries.values())
        parts = [(p, max(base, *(e.part_bases.get((replica, p.generation), 0) for e in entries.values())))
                 for p in entries[replica].parts]
        return [p if p.writes[0] > last else Part(p.generation, tuple(w for w in p.writes if w > last))
                for p, last in parts if p.writes[-1] > last]

    def values(self, field: str) -> Iterator[Holding]:
        """That of the latest SET, which hides earlier ones even after it has expired, and of every SET NX since."""
        entries = self.fields[field]
        latest = max(((e.stamp, r) for r, e in entries.items()
                      if rule("expired-hides") or not e.value or self.lives(e.value.generation)), default=(0, 0))
        for r, e in entries.items():
            if e.value and (e.created > latest[0] if e.created else (e.stamp, r) == latest):
                g = e.value.generation
                g = legacy.value_generation(entries, e.stamp) if g == UNRECORDED else g
                yield Holding(g, e.value.writes, r, field, e.created)

    @cached_property
    def held(self) -> list[Holding]:
        parts = [Holding(self.part_generation(field, r, p), p.writes, r, field)
                 for field, entries in self.fields.items() for r in entries
                 for p in self.uncleared(field, r) if p.generation != DISCARDED]
        return parts + [h for field in self.fields for h in self.values(field)]

    @cached_property
    def live(self) -> list[Holding]:
        return [h for h in self.held if self.lives(h.generation)]

    @cached_property
    def value(self) -> set[int]:
        """Of a field's live values, the SET or the earliest SET NX counts."""
        values = sorted((h for h in self.live if h.created is not None), key=lambda h: (h.created, h.replica),
                        reverse=rule("first-creation"))
        counted = [h for h in self.live if h.created is None] + list({h.field: h for h in values}.values())
        return {w for h in counted for w in h.writes}

    @property
    def expiry(self) -> int | None:
        return max((self.end(h.generation) for h in self.live), default=None)

    def longest(self) -> int | None:
        """The live generation that lasts longest; the youngest among equals."""
        ends = [(self.end(h.generation) if rule("longest") else 0, h.generation) for h in self.live]
        return max(ends)[1] if ends else None

    def joined(self) -> int | None:
        """The generation that a write joins. One that only follows a TTL may have its own in transit."""
        g = self.longest()
        joined = g and rule("join-covered") and self.certain(g)
        return joined if g and joined and self.end(joined) == self.end(g) else g

    def certain(self, g: int) -> int | None:
        """A covered generation that ends with g: itself, or the last one of the TTL that it follows."""
        if g < FIRST or self.covering(g):
            return g
        at, stamp = self.followed(g)
        last_covered = generation(stamp, True)
        return last_covered if at < NEVER and self.covering(last_covered) else None
