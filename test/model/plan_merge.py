# SPDX-License-Identifier: Apache-2.0
"""Merging the plans that regions have set at once (src/command/budget/plan_versions.h).

Usage: plan_merge.py [histories] [mutation]

A provider's events reach any region, late, repeatedly and in part. Regions replicate at random, and their clocks are
apart. A field keeps its latest write, and the set of versions keeps each member that nobody has removed. Some histories
have changes without `as_of`, and some a region of release 0.9.0, which knows only the fields. The oracle:

- A region that has merged shows the latest event that it knows of, with the most calls that one region has handled.
- A change without `as_of` stays if no region has changed the plan later by the clock.
- The regions agree in the end, also after each has stored its result, and one more step leaves one version.
"""
import random
import sys
from dataclasses import dataclass, field, replace

MUTATIONS = ("fields_only", "clock_wins", "partial_retry_wins", "keeps_versions", "plain_change_has_no_version",
             "plain_change_loses", "forgets_as_of", "ignores_old_release")
EVENTS, BY_HAND = 6, -1
Time = tuple[int, int]  # a clock, and the region


@dataclass(frozen=True)
class Order:
    as_of: int = 0
    calls: tuple[int, ...] = ()  # the first sets the plan, and the second schedules a change


@dataclass(frozen=True)
class Version:
    changed: Time = (0, 0)
    plan: tuple[int, int] = (0, 0)  # the event and its latest call, or BY_HAND and a serial number
    order: Order = Order()
    has_as_of: bool = False


@dataclass(frozen=True)
class Fields:
    written: Time = (0, 0)
    version: Version = Version()
    has_stamp: bool = False


@dataclass
class Region:
    number: int
    clock: int
    is_old: bool
    mutation: str
    fields: Fields = Fields()
    added: set[tuple[Time, Version]] = field(default_factory=set)
    removed: set[tuple[Time, Version]] = field(default_factory=set)
    known: set[tuple[int, int]] = field(default_factory=set)  # for the oracle: the calls that have had an effect

    def tick(self) -> Time:
        self.clock = max(self.clock, self.fields.written[0]) + 1
        return self.clock, self.number

    def replaces(self, later: Version, earlier: Version) -> bool:
        if not later.has_as_of:
            return self.mutation != "plain_change_loses"
        if later.order.as_of != earlier.order.as_of:
            return later.order.as_of > earlier.order.as_of or self.mutation == "clock_wins"
        return later.order.calls[-1] not in earlier.order.calls or self.mutation == "partial_retry_wins"

    def load(self) -> Version:
        stored, versions = self.fields, [version for _, version in self.added - self.removed]
        if self.is_old or not versions or self.mutation == "fields_only":
            return stored.version
        if stored.has_stamp and stored.version.order == Order():
            versions.append(stored.version)
        winner, *others = sorted(versions, key=lambda version: version.changed)
        for later in others:
            first, second = (later, winner) if self.replaces(later, winner) else (winner, later)
            keeps_order = first.order.as_of >= second.order.as_of or self.mutation == "forgets_as_of"
            winner = first if keeps_order else replace(first, order=second.order)
        is_newer = not stored.has_stamp and stored.version.order.as_of >= winner.order.as_of
        return stored.version if is_newer and self.mutation != "ignores_old_release" else winner

    def store(self, version: Version) -> None:
        now = self.tick()
        self.fields = Fields(now, version, not self.is_old)
        if self.is_old or version.order == Order():
            return
        if self.mutation == "plain_change_has_no_version" and not version.has_as_of:
            return
        if self.mutation != "keeps_versions":
            self.removed |= self.added
        self.added.add((now, version))

    def handle(self, event: int, calls: int) -> None:
        for call in range(calls):
            order = self.load().order
            if event < order.as_of or (event == order.as_of and call in order.calls):
                continue
            earlier = order.calls if event == order.as_of else ()
            self.store(Version(self.tick(), (event, call), Order(event, (*earlier, call)), True))
            self.known.add((event, call))

    def change_by_hand(self, serial: int) -> None:
        self.store(Version(self.tick(), (BY_HAND, serial), self.load().order))

    def step(self) -> None:
        """Any step may store the plan: after a merge, or when a scheduled change takes effect."""
        self.store(self.load())

    def receive(self, other: "Region") -> None:
        self.fields = max(self.fields, other.fields, key=lambda fields: fields.written)
        self.added |= other.added
        self.removed |= other.removed
        self.known |= other.known
        self.clock = max(self.clock, other.clock)


def connect(regions: list[Region]) -> None:
    for receiver in regions * 2:
        for sender in regions:
            receiver.receive(sender)


def follows_events(rng: random.Random, regions: list[Region]) -> bool:
    for _ in range(rng.randrange(1, 20)):
        region = rng.choice(regions)
        match rng.randrange(4):
            case 0:
                region.receive(rng.choice(regions))
            case 1:
                region.step()
            case _:
                region.handle(rng.randint(1, EVENTS), rng.randint(1, 2))
        if region.load().plan != max(region.known, default=(0, 0)):
            return False
    return True


def keeps_change_by_hand(rng: random.Random, regions: list[Region]) -> bool:
    """The other region only gets an event that is outdated, or gets one before the change."""
    here, there = rng.sample(regions, 2)
    is_before = rng.random() < 0.5
    (there if is_before else here).handle(EVENTS + 2, 1)
    here.clock = max(region.clock for region in regions) + 1
    here.change_by_hand(1)
    if not is_before:
        there.clock = here.clock + 1
        there.handle(EVENTS + 1, 1)
    connect(regions)
    here.handle(EVENTS + 1, 1)
    return here.load().plan == (BY_HAND, 1)


def follows_old_release(rng: random.Random, regions: list[Region]) -> bool:
    """Its region has all writes, as during a rolling upgrade."""
    old = Region(len(regions), 0, True, "")
    for region in regions:
        region.step()
    connect([*regions, old])
    if rng.random() < 0.5:
        old.handle(EVENTS + 1, 2)
    else:
        old.change_by_hand(1)
    connect([*regions, old])
    return regions[0].load().plan == old.load().plan


def is_right(seed: int, mutation: str = "") -> bool:
    rng = random.Random(seed)
    regions = [Region(number, rng.randrange(30), False, mutation) for number in range(rng.randint(2, 3))]
    if not follows_events(rng, regions):
        return False
    connect(regions)
    if seed % 3 > 0 and not (keeps_change_by_hand, follows_old_release)[seed % 3 - 1](rng, regions):
        return False
    plans = {region.load().plan for region in regions}
    for region in regions:
        region.step()
    connect(regions)
    regions[0].step()
    connect(regions)
    plans |= {region.load().plan for region in regions}
    return len(plans) == 1 and len(regions[0].added - regions[0].removed) <= 1


def count_wrong(histories: int, mutation: str = "") -> int:
    return sum(not is_right(seed, mutation) for seed in range(histories))


if __name__ == "__main__":
    wrong = count_wrong(int(sys.argv[1]) if len(sys.argv) > 1 else 10000, *sys.argv[2:3])
    print(f"{wrong} histories are wrong")
    sys.exit(wrong > 0)
