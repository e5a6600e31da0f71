#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Garbage collection while a member is excused, and that member's return one replica at a time.

One counter has two writers, A and B, which stay in sync. A third node receives their entries one by one, leaves, is
excused, and returns. Instead of leaving, it may stall with an entry that it has received and not merged, and merge that
at any later time. The search visits every state up to a number of client commands, and checks two invariants:

  1. Nothing that the third node has seen cleared counts there again.
  2. What it copies into its own entry changes no value on the writers.

    excusal.py [commands] [variant]     prints the shortest counterexample, if there is one
"""
import sys
from collections import deque
from collections.abc import Iterator
from typing import NamedTuple, TypeVar

VARIANTS = {
    "receiver": "the rules as implemented; the only variant without a counterexample",
    "pins": "the sender keeps the resets that are pending when it excuses the member",
    "no-copy": "the member does not copy resets, because it refuses writes",
    "crash": "the member crashes after it has journaled a merge, and before it has journaled the copy",
    "no-wait": "GC does not wait for a returned member to remove the entries that were collected without it",
    "no-drain": "GC does not wait for a member that has stalled to merge what it had received",
}
WRITERS = (0, 1)
OWN = 2  # the member's replica
PINNED = sys.maxsize
PRESENT, EXCUSED, RETURNED = "present", "excused", "returned"  # GC pauses before the excusal, so that state is left out


class Entry(NamedTuple):
    seq: int = 0  # 0: there is no entry
    increments: tuple[int, ...] = ()  # their sequence numbers; the owner removes those that it knows to be cleared
    baselines: tuple[int, ...] = (0, 0)  # for each writer
    stamp: int = 0
    has_value: bool = False
    has_ttl: bool = False  # the TTL has ended everything that the counter holds


T = TypeVar("T")
Counter = tuple[Entry, ...]
Item = tuple[str, int, int]


class State(NamedTuple):
    writers: Counter = (Entry(), Entry())
    member: Counter = (Entry(), Entry(), Entry())
    seqs: tuple[int, ...] = (0, 0)
    commands: int = 0  # also the clock
    phase: str = PRESENT
    kept: tuple[int, ...] = (0, 0)  # for each writer, the latest timestamp of a reset that it keeps for the member
    seen_cleared: frozenset[Item] = frozenset()
    unmerged: tuple[int, Entry] | None = None  # a writer and its entry, which wait for the member's disk


def put(values: tuple[T, ...], index: int, value: T) -> tuple[T, ...]:
    return values[:index] + (value,) + values[index + 1:]


def baseline(counter: Counter, replica: int) -> int:
    return max(entry.baselines[replica] for entry in counter)


def is_hidden(counter: Counter, replica: int) -> bool:
    own = counter[replica]
    return any(entry.stamp > own.stamp or entry.stamp == own.stamp and not entry.has_value for entry in counter)


def stored(counter: Counter) -> set[Item]:
    items = {("increment", replica, seq) for replica in WRITERS for seq in counter[replica].increments}
    return items | {("value", replica, counter[replica].stamp) for replica in WRITERS if counter[replica].has_value}


def held(counter: Counter) -> set[Item]:
    """What no reset clears."""
    return {(kind, replica, at) for kind, replica, at in stored(counter)
            if (not is_hidden(counter, replica) if kind == "value" else at > baseline(counter, replica))}


def counting(counter: Counter) -> set[Item]:
    return set() if any(entry.has_ttl for entry in counter) else held(counter)


def write(state: State, replica: int, entry: Entry) -> State:
    seq = state.seqs[replica] + 1
    return state._replace(writers=put(state.writers, replica, entry._replace(seq=seq)),
                          seqs=put(state.seqs, replica, seq))


def commands(state: State, replica: int) -> Iterator[tuple[str, Entry]]:
    own = state.writers[replica]
    seen = tuple(0 if other == replica else max(own.baselines[other], state.writers[other].seq) for other in WRITERS)
    reset = own._replace(increments=(), baselines=seen, stamp=state.commands + 1)
    if held(state.writers):
        yield "DEL", reset._replace(has_value=False)  # on a slow clock, also after an expiry
    if any(entry.has_ttl for entry in state.writers + state.member):
        return  # a write would start another generation, which this model leaves out
    yield "INCR", own._replace(increments=own.increments + (state.seqs[replica] + 1,))
    yield "SET", reset._replace(has_value=True)
    if held(state.writers) and state.phase == PRESENT:
        yield "EXPIRE", own._replace(has_ttl=True)


def is_replicated(state: State, replica: int) -> bool:
    return state.phase == EXCUSED or state.member[replica].seq >= state.writers[replica].seq


def collect(state: State, replica: int) -> Entry:
    """The owner's rewrite of its entry (src/crdt/gc/rules.h)."""
    counter, own, other = state.writers, state.writers[replica], state.writers[1 - replica]
    is_excused, is_stable = state.phase == EXCUSED, all(is_replicated(state, writer) for writer in WRITERS)
    is_kept = is_excused and (0 < own.stamp <= state.kept[replica] or state.kept[replica] == PINNED)
    is_final = (own.has_ttl or other.has_ttl) and not is_excused and is_stable
    is_superseded = other.stamp > own.stamp and is_replicated(state, 1 - replica)
    is_recorded = is_replicated(state, 1 - replica) and all(at > own.baselines[1 - replica] for at in other.increments)
    increments = tuple(at for at in own.increments if at > baseline(counter, replica) and not is_final)
    own = own._replace(increments=increments, has_value=own.has_value and not is_superseded and not is_final)
    if is_recorded and not is_kept:
        own = own._replace(baselines=(0, 0))
    if not own.has_value and not is_kept and (is_superseded or is_stable and not other.has_value):
        own = own._replace(stamp=0)
    if is_final and not (own.stamp or other.stamp or other.increments):
        own = own._replace(has_ttl=False)
    return own


def excuse(state: State, variant: str) -> State:
    kept = []
    for own, other in (state.writers, state.writers[::-1]):
        is_pending = any(own.baselines) or own.stamp > 0 and not own.has_value
        if variant == "pins":  # a pin outlasts later resets
            kept.append(PINNED if is_pending or other.has_value and other.stamp < own.stamp else 0)
        else:
            kept.append(state.commands if is_pending else 0)
    return state._replace(phase=EXCUSED, kept=tuple(kept))


def copy_lost_resets(before: Counter, after: Counter) -> Counter:
    """The receiver's rule (src/crdt/gc/receiver.h)."""
    own = after[OWN]
    for kind, replica, at in held(after) & (stored(before) - held(before)):
        if kind == "value":
            own = own._replace(stamp=max(own.stamp, at))
        else:
            own = own._replace(baselines=put(own.baselines, replica, baseline(before, replica)))
    return put(after, OWN, own)


def receive(state: State, what: str, member: Counter, variant: str) -> Iterator[tuple[str, State]]:
    copied = member if variant in ("pins", "no-copy") else copy_lost_resets(state.member, member)
    yield what, state._replace(member=copied)
    if variant == "crash" and copied != member:
        yield what + " and crashes", state._replace(member=member)


def steps(state: State, limit: int, variant: str) -> Iterator[tuple[str, State]]:
    stale = [replica for replica in WRITERS if state.member[replica].seq and not state.writers[replica].seq]
    holds_stale = any(state.member[replica]._replace(seq=0) != Entry() for replica in stale)
    holds_stale |= state.unmerged is not None and variant != "no-drain"
    may_collect = state.phase == EXCUSED or not holds_stale or variant == "no-wait"
    if state.unmerged:
        member = put(state.member, *state.unmerged)
        yield from receive(state._replace(unmerged=None), "the member's disk recovers", member, variant)
    for replica, name in zip(WRITERS, "AB"):
        own = state.writers[replica]
        if state.commands < limit and state.phase != RETURNED and (state.commands > 0 or replica == 0):
            for command, entry in commands(state, replica):
                yield f"{name}: {command}", write(state, replica, entry)._replace(commands=state.commands + 1)
        if own.seq and may_collect and collect(state, replica) != own:
            yield f"{name} collects", write(state, replica, collect(state, replica))
        is_tombstone = own.seq and own._replace(seq=0) == Entry() and not baseline(state.writers, replica)
        if is_tombstone and may_collect and is_replicated(state, replica):
            yield f"{name}'s tombstone is dropped", state._replace(writers=put(state.writers, replica, Entry()))
        if state.phase != EXCUSED and own.seq > state.member[replica].seq and not state.unmerged:
            yield from receive(state, f"the member merges {name}", put(state.member, replica, own), variant)
            if state.phase == PRESENT:
                yield f"the member stalls on {name} and is excused", excuse(
                    state._replace(unmerged=(replica, own)), variant)
    if state.phase != EXCUSED and stale and not state.unmerged:
        left = tuple(Entry() if replica in stale else entry for replica, entry in enumerate(state.member))
        yield from receive(state, "the member reconciles", left, variant)
    if state.phase == PRESENT:
        yield "the member is excused", excuse(state, variant)
    if state.phase == EXCUSED:
        yield "the member returns", state._replace(phase=RETURNED, kept=(0, 0))


def search(limit: int, variant: str) -> tuple[int, list[str]]:
    """Returns the number of states, and the shortest history that breaks an invariant or an empty list."""
    parents: dict[State, tuple[str, State] | None] = {State(): None}
    queue = deque(parents)
    while queue:
        state = queue.popleft()
        counts = counting(state.member)
        if counts & state.seen_cleared or held(state.writers + state.member[OWN:]) != held(state.writers):
            history = []
            while parent := parents[state]:
                what, state = parent
                history.append(what)
            return len(parents), history[::-1]
        for what, after in steps(state._replace(seen_cleared=frozenset(stored(state.member) - counts)), limit, variant):
            if after not in parents:
                parents[after] = (what, state)
                queue.append(after)
    return len(parents), []


if __name__ == "__main__":
    arguments = sys.argv[1:] + ["3", "receiver"][len(sys.argv) - 1:]
    if len(arguments) != 2 or arguments[1] not in VARIANTS:
        sys.exit(f"usage: excusal.py [commands] [{' | '.join(VARIANTS)}]")
    states, found = search(int(arguments[0]), arguments[1])
    print(f"{states} states: {'; '.join(found) or 'no counterexample'}")
    sys.exit(bool(found))
