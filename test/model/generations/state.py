# SPDX-License-Identifier: Apache-2.0
"""The replicated state of one key, numbered as in src/crdt/generation.h.

Times are whole units, and timestamps are TICKS times finer. Every write has a unique, rising number, so a value is a
set and a check can tell which writes count."""
from typing import NamedTuple

TICKS, NEVER = 1000, 2**62
UNRECORDED, DISCARDED, FIRST = 0, 1, 2**48
CANCELLED = 0  # the end of a running TTL that GC is removing
LEGACY_PERSISTENT = FIRST - 1  # the other legacy generations are named by the time at which they end

removed: set[str] = set()  # the rules that a mutation has removed


def rule(name: str) -> bool:
    return name not in removed


def generation(birth: int, after_ttl: bool) -> int:
    return FIRST + 2 * birth + after_ttl


def born(g: int) -> int:
    return max(g - FIRST, 0) // 2


class Ttl(NamedTuple):
    """Covers the generations from `since` on that were born up to `stamp`."""
    stamp: int
    at: int
    since: int


class Deferred(NamedTuple):
    """An EXPIRE or PERSIST that did not find its key. It applies to the generations born up to `stamp`."""
    stamp: int
    at: int
    option: str = ""  # NX, XX, GT or LT

    def holds(self, end: int) -> bool:
        return {"": True, "NX": end == NEVER, "XX": end < NEVER, "GT": self.at > end, "LT": self.at < end}[self.option]

    @property
    def ends_persistent(self) -> bool:
        return self.at < NEVER and self.holds(NEVER)


class Record(NamedTuple):
    """One for each replica and key."""
    seq: int = 0
    current: Ttl | None = None
    ended: Ttl | None = None  # the replica's earlier TTLs, which have passed, as one range
    deferred: Deferred | None = None


class Part(NamedTuple):
    generation: int
    writes: tuple[int, ...]  # stands for the amount


class LegacyTtl(NamedTuple):
    stamp: int
    setter: int
    at: int
    is_exempt: bool  # the entry's increments do not expire with it
    observed: dict[int, tuple[int, int]]  # by replica, the seq and the last write that the setter saw


class Entry(NamedTuple):
    """One for each replica and field."""
    seq: int = 0
    parts: tuple[Part, ...] = ()
    bases: dict[int, int] = {}  # by replica, the last write that a reset observed
    stamp: int = 0  # of the last SET or DEL
    value: Part | None = None  # with a stamp, None is the assignment "none"
    created: int = 0  # if the value is from SET NX: when
    legacy: LegacyTtl | None = None
    cleared_seq: int = 0  # the seq of the self base, which only legacy TTLs refer to
    part_bases: dict[tuple[int, int], int] = {}  # as `bases`, by replica and generation


Entries = dict[int, Entry]  # of one field, by replica
