# SPDX-License-Identifier: Apache-2.0
"""What a node writes, always to its own entries and TTL record (src/crdt/reset.c, lifetime.c and gc.c)."""
from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from random import Random

from .reader import Reader
from .state import (CANCELLED, DISCARDED, FIRST, LEGACY_PERSISTENT, NEVER, TICKS, UNRECORDED, Deferred, Entries, Entry,
                    Part, Record, Ttl, born, generation, rule)

FIELDS, TTL, CLOSED_PARTS_GOAL = "xyz", 12, 8
CONTACT_ERROR = 2 * TTL  # a removed member's absence may have begun this long before its contact time


@dataclass
class World:
    rng: Random
    numbers: Iterator[int]  # for writes and seqs
    time: int = 1000


class Node:
    def __init__(self, world: World, index: int, skew: int) -> None:
        self.world, self.index, self.skew, self.hlc = world, index, skew, 0
        self.me = index  # its replica id, which changes when its history diverges
        self.records: dict[int, Record] = {}
        self.fields: dict[str, Entries] = {f: {} for f in FIELDS}
        self.heard = {p: 0 for p in range(3) if p != index}  # it has the peer's writes up to this time
        self.seen = dict(self.heard)  # the peer had then seen no timestamp after this time
        self.excused: set[int] = set()
        self.forgotten: set[int] = set()  # those of the excused members that a timer has removed
        self.behind: set[int] = set()  # peers whose transfer is unfinished
        self.missed_collection = False  # otherwise a lost TTL has ended nothing that the real node still holds
        self.cached: tuple[int, Reader] | None = None

    @property
    def wall(self) -> int:
        return self.world.time + self.skew

    @property
    def read(self) -> Reader:
        if not self.cached or self.cached[0] != self.wall:
            self.cached = self.wall, Reader(self.fields, self.records, self.wall)
        return self.cached[1]

    def own(self, field: str) -> Entry:
        return self.fields.get(field, {}).get(self.me, Entry())

    def size(self) -> int:
        entries = [e for field in self.fields.values() for e in field.values()]
        return len(self.read.ttls) + len(self.read.deferred) + sum(
            len(e.parts) + len(e.bases) + len(e.part_bases) + bool(e.stamp or e.value) for e in entries)

    # Storing. A Reader keeps the state that it was made from.
    def store(self, field: str, replica: int, entry: Entry) -> None:
        self.fields, self.cached = {**self.fields, field: {**self.fields.get(field, {}), replica: entry}}, None

    def store_record(self, replica: int, record: Record) -> None:
        self.records, self.cached = {**self.records, replica: record}, None

    def put(self, field: str, entry: Entry) -> None:
        if entry != self.own(field):
            self.store(field, self.me, entry._replace(seq=next(self.world.numbers)))

    def receive_record(self, replica: int, record: Record) -> None:
        """A node keeps a passed TTL that its owner has collected, while it holds a generation that the TTL ended."""
        old = self.records.get(replica, Record())
        kept = [t for t in (record.current, record.ended) if t and t.at != CANCELLED]
        lost = [t.stamp for t in (old.current, old.ended) if t and CANCELLED < t.at <= self.read.now
                and not any(k.stamp >= t.stamp and k.since <= t.since for k in kept)]
        if old.deferred and old.deferred != record.deferred and old.deferred.at <= self.read.now:
            lost.append(old.deferred.stamp)
        if lost and self.missed_collection and rule("ttl-copy"):
            self.keep_ended(max(lost))
        self.store_record(replica, record)

    def keep_ended(self, stamp: int) -> None:
        """Adds a passed TTL to the own record, for the ended generations that are older than every live one."""
        read, own = self.read, self.records.get(self.me, Record())
        stamp = min([stamp] + [born(h.generation) - 1 for h in read.live])
        since = min((h.generation for h in read.held if born(h.generation) <= stamp), default=None)
        if not since:
            return
        passed = Ttl(stamp, stamp // TICKS if rule("copy-ends-at-once") else read.now, since)
        ended = max(passed, own.ended or passed)._replace(since=min(since, (own.ended or passed).since))
        own = own._replace(ended=ended) if own.current else own._replace(current=passed)
        self.store_record(self.me, own._replace(seq=next(self.world.numbers)))

    def receive(self, other: Node, whole: bool = True) -> None:
        """An unfinished transfer delivers any subset of the sender's entries and records."""
        chance = self.world.rng.random
        for r, record in other.records.items():
            if record.seq > self.records.get(r, Record()).seq and (whole or chance() < 0.3):
                self.receive_record(r, record)
        for field, entries in other.fields.items():
            for r, e in entries.items():
                known = self.fields.get(field, {})
                if (r not in known or e.seq > known[r].seq) and (whole or chance() < 0.7):
                    self.store(field, r, e)
        self.hlc = max(self.hlc, other.hlc) if rule("hlc") else self.hlc
        self.behind = self.behind - {other.index} if whole and not other.behind else self.behind | {other.index}
        if whole:
            self.heard = {p: max(t, other.heard.get(p, other.wall)) for p, t in self.heard.items()}
            latest = max(other.wall, other.hlc // TICKS if rule("contact-hlc") else 0)
            self.seen = {p: max(t, other.seen.get(p, latest)) for p, t in self.seen.items()}

    # Commands
    def stamp(self) -> int:
        self.hlc = max(self.wall * TICKS, self.hlc + 1)
        return self.hlc

    def start(self) -> int:
        """A superseded legacy TTL becomes the latest again when GC drops the value of its successor."""
        carried = [e.legacy.at for e in self.fields["x"].values() if e.legacy and rule("legacy-superseded")]
        runs = any(at > self.read.now for at in [t.at for t in self.read.ttls] + carried)
        is_cancelled = any(r.current and r.current.at == CANCELLED for r in self.records.values())
        return generation(self.stamp(), runs or is_cancelled and rule("cancelled-runs"))

    def join(self) -> int:
        return rule("join") and self.read.joined() or self.start()

    def open_generation(self, field: str) -> int | None:
        parts = self.read.uncleared(field, self.me) if self.own(field).parts else []
        return self.read.part_generation(field, self.me, parts[-1]) if parts else None

    def merge_ended_pair(self, closed: list[Part]) -> None:
        """The newest pair goes, because an absent member can have extended only generations from before it left."""
        pairs = [i for i in range(len(closed) - 1)
                 if all(p.generation > DISCARDED and not self.read.lives(p.generation) for p in closed[i:i + 2])]
        if pairs and rule("merge"):
            i = pairs[-1 if rule("merge-newest") else 0]
            closed[i:i + 2] = [Part(closed[i].generation, closed[i].writes + closed[i + 1].writes)]

    def add(self, field: str = "x", into: int | None = None) -> int:
        g, write, parts = into or self.join(), next(self.world.numbers), list(self.own(field).parts)
        may_extend = parts and (parts[-1].generation != UNRECORDED or g == LEGACY_PERSISTENT)
        if may_extend and g == self.open_generation(field):
            parts[-1] = Part(parts[-1].generation, (*parts[-1].writes, write))
        else:
            if len(parts) > (CLOSED_PARTS_GOAL if rule("merge-late") else 1):
                self.merge_ended_pair(parts)
            parts = [*(parts if rule("parts") else []), Part(g, (write,))]
        self.put(field, self.own(field)._replace(parts=tuple(parts)))
        return write

    def reset(self, field: str, value: Part | None = None) -> None:
        bases = dict(self.own(field).bases)
        for r, e in self.fields[field].items():
            seen = [p.writes[-1] for p in e.parts if rule("reset-expired") or self.read.lives(p.generation)]
            if seen:
                bases[r] = max(bases.get(r, 0), *seen)
        self.put(field, self.own(field)._replace(parts=(), bases=bases, stamp=self.stamp(), value=value, created=0,
                                                 cleared_seq=NEVER))

    def assign(self, field: str = "x", keep_ttl: bool = True, nx: bool = False) -> int:
        """HSET and SET KEEPTTL; SET EX is this and EXPIRE. A plain SET starts a generation. SET NX resets nothing."""
        value = Part(self.join() if keep_ttl or not rule("set-starts") else self.start(), (next(self.world.numbers),))
        if nx and rule("nx"):
            self.put(field, self.own(field)._replace(value=value, created=self.stamp()))
        else:
            self.reset(field, value)
        return value.writes[0]

    def delete(self, fields: str = FIELDS) -> None:
        for field in fields:
            self.reset(field)

    def take(self, field: str = "x") -> set[int]:
        """GETDEL. It spares what has ended, since a late extension would make that count again."""
        read, own = self.read, self.own(field)
        live = [h for h in read.live if h.field == field]
        ended = [h for h in read.held if h.field == field and h not in live]
        taken = {w for h in live for w in h.writes}
        if not ended or not rule("take-spares"):
            self.reset(field)
            return taken
        bases, part_bases = dict(own.bases), dict(own.part_bases)
        for h in (h for h in live if h.replica != self.me and h.created is None):
            if any(e.replica == h.replica and e.created is None for e in ended) and rule("part-baseline"):
                part_bases[h.replica, h.generation] = h.writes[-1]
            else:
                bases[h.replica] = h.writes[-1]
        self.discard(field, read.lives)
        own = self.own(field)._replace(bases=bases, part_bases=part_bases)
        spares_value = any(h.created is not None for h in ended) and all(h.created is None for h in live)
        if not spares_value or not rule("take-spares-value"):
            own = own._replace(stamp=self.stamp(), value=None, created=0)
        self.put(field, own)
        return taken

    def defer(self, ttl: int, option: str = "") -> None:
        """EXPIRE of a version that is absent here. An earlier one that still runs stands in for the key's TTL."""
        now, old = self.read.now, self.records.get(self.me, Record()).deferred
        self.hlc = max(self.hlc, now * TICKS)
        new = Deferred(self.stamp(), min(now + ttl, NEVER), option)
        if old and old.at <= now:
            if not new.ends_persistent and rule("deferred-stays"):
                return
            if rule("deferred-copy"):
                self.keep_ended(old.stamp)
        elif old and old.ends_persistent and option and rule("deferred-combines"):
            new = Deferred(new.stamp, new.at if new.holds(old.at) else old.at, old.option)
        record = self.records.get(self.me, Record())
        self.store_record(self.me, record._replace(seq=next(self.world.numbers), deferred=new))

    def expire(self, ttl: int = TTL) -> None:
        """PERSIST is the TTL NEVER."""
        read = self.read
        if not (longest := read.longest()):
            return
        covered = [h.generation for h in read.live]
        if self.behind and rule("catch-up"):  # an uncovered one's TTL may be yet to arrive
            covered = [c for g in covered if (c := read.certain(g)) and (c == g or rule("catch-up-follows"))]
        since = min([longest] + covered)
        self.record(Ttl(self.stamp(), min(read.now + ttl, NEVER), since))

    def record(self, ttl: Ttl) -> None:
        """A legacy generation drops to its entry's own TTL when an old node starts a window, so cover that too."""
        read, since = self.read, ttl.since
        if since < FIRST and read.legacy and read.lives(read.legacy[0].since):
            since = min(since, read.legacy[0].since)
        _, own, ended, deferred = self.records.get(self.me, Record())
        if own and own.since < since:  # the TTL that this one replaces may cover writes that have not arrived
            passed = max((t for t in read.recorded if t >= own and t.at <= read.now), default=None)
            if not passed or not rule("subsume-safely") and own.at > read.now:
                since = own.since if rule("subsume") else since
            elif rule("ended"):
                ended = max(passed, ended or passed)._replace(since=min(own.since, (ended or own).since))
        self.store_record(self.me, Record(next(self.world.numbers), ttl._replace(since=since), ended, deferred))

    def discard(self, field: str, selects: Callable[[int], bool]) -> None:
        """Neighbouring discarded parts become one, and a leading one becomes the self base."""
        own, parts = self.own(field), list[Part]()
        for p in self.read.uncleared(field, self.me) if own.parts else []:
            if p.generation != DISCARDED and not selects(self.read.part_generation(field, self.me, p)):
                parts.append(p)
            elif parts and parts[-1].generation != DISCARDED:
                parts.append(Part(DISCARDED, p.writes))
        is_cleared = bool(own.parts) and not any(p.generation == UNRECORDED for p in parts)
        self.put(field, own._replace(parts=tuple(parts), cleared_seq=NEVER if is_cleared else own.cleared_seq))

    def drain(self, field: str = "x") -> set[int]:
        """Ended parts stay, since a late extension would make them count again."""
        read = self.read
        self.discard(field, lambda g: rule("drain") and (read.lives(g) or not rule("drain-spares")))
        return {w for h in read.live if (h.replica, h.field, h.created) == (self.me, field, None) for w in h.writes}

    def correct(self, duplicate: int) -> int | None:
        """Returns the write that cancels the duplicate. One that has ended waits for an extension."""
        read = self.read
        for h in read.live if rule("correct-live") else read.held:
            if duplicate in h.writes:
                own = self.open_generation(h.field) or DISCARDED
                ends_alike = own != DISCARDED and read.end(own) == read.end(h.generation)
                return self.add(h.field, own if ends_alike and not rule("correct-into") else h.generation)
        return None

    def split(self, before: Node, replica: int) -> None:
        """Moves what this node wrote since the before-image to a new replica id. The old id gets the image back."""
        old, self.me = self.me, replica
        for field in self.fields:
            image, e = before.own(field), self.fields[field].get(old, Entry())
            if e == image:
                continue
            shared = [w for p in image.parts for w in p.writes]
            first_kept = e.parts[0].writes[0] if e.parts else NEVER
            base = max([e.bases.get(old, 0)] + [w for w in shared if w < first_kept])
            rebased = [Part(p.generation if rule("split-parts") else e.parts[-1].generation, writes) for p in e.parts
                       if (writes := tuple(w for w in p.writes if w not in shared))]
            self.store(field, old, image)
            self.put(field, e._replace(parts=tuple(rebased), bases={**e.bases, old: base} if base else e.bases))
        record = self.records.get(old, Record())
        self.store_record(old, before.records.get(old, Record()))
        if rule("split-record"):
            self.store_record(replica, record._replace(seq=next(self.world.numbers)))

    # Garbage collection
    def contact(self) -> int:
        return max((self.seen[p] + 1 for p in self.excused if p not in self.forgotten or rule("forgotten")), default=0)

    def kept_from(self) -> int:
        """What ended earlier is not kept for forgotten members, or each lost machine would add to it."""
        is_bounded = self.excused and self.excused <= self.forgotten and rule("kept-from")
        return self.contact() - (CONTACT_ERROR if rule("contact-error") else 0) if is_bounded else 0

    def spans_outage(self, g: int, end: int) -> bool:
        return born(g) // TICKS < self.contact() and end >= self.kept_from()

    def is_final(self, g: int) -> bool:
        """It has ended, and no member can still report that it extended the TTL in time."""
        past = min((t for p, t in self.heard.items() if p not in self.excused or not rule("excuse")), default=NEVER)
        return not self.read.lives(g) and (not rule("confirm") or self.read.end(g) <= past and (
            not self.spans_outage(g, self.read.end(g)) or not rule("contact")))

    def collect(self) -> None:
        final = {h.generation for h in self.read.held if self.is_final(h.generation)}
        held = self.read.held
        for field in self.fields:  # before the value, which decides whether a legacy TTL applies to the parts
            self.discard(field, lambda g: g in final and rule("discard"))
        for h in held:
            if h.replica == self.me and h.created is not None and h.generation in final:
                own = self.own(h.field)
                self.put(h.field, own._replace(value=None, created=0, stamp=own.stamp if rule("none") else 0))

    def collect_stable(self) -> None:
        """Needs every member that is not excused to hold this node's state. What remains is a tombstone."""
        for field, entries in self.fields.items():
            e = self.own(field)
            if any((o.stamp, r) > (max(e.stamp, e.created), self.me) for r, o in entries.items()) or not any(
                    o.value for o in entries.values()):
                e = e._replace(stamp=0, value=None, created=0)
            first = {r: o.parts[0].writes[0] for r, o in entries.items() if o.parts}
            needed = {r: b for r, b in e.bases.items() if first.get(r, NEVER) <= b or r in self.excused}
            unrecorded = {(r, g): b for (r, g), b in e.part_bases.items() if r in self.excused or any(
                p.generation == g and p.writes[0] <= b for p in entries[r].parts)}
            self.put(field, e._replace(bases=needed, part_bases=unrecorded))
        contact = self.contact() if rule("record-contact") else 0
        if self.read.held if rule("record-last") else self.read.live:
            return
        _, current, ended, deferred = self.records.get(self.me, Record())
        ttls = current, ended
        is_awaited = deferred and contact and rule("deferred-kept")
        if (any(ttls) or deferred) and not is_awaited and not any(
                contact and self.spans_outage(t.since, t.at) for t in ttls if t):
            last, left = ttls[0], None
            if last and last.at > self.read.now and rule("cancel"):
                left = Ttl(last.stamp, CANCELLED, generation(last.stamp, True))
            self.store_record(self.me, Record(next(self.world.numbers), left))
        if not contact:
            self.put("x", self.own("x")._replace(legacy=None))
