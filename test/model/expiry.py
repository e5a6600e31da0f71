#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Deadlines of one counter: the rule (View, Replica) and four oracles (World, Turns, Windows, Restarts).

A world has 2 to 4 replicas with skewed clocks; increments, EXPIRE, PERSIST, DEL, SET with and without a time to live or
KEEPTTL, drains, commits, deliveries of old and new entries in any order, replicas that stop for good. An increment is a
power of 8, so a value says which increments it holds, and how often. Where everyone hears of each command before the
next it must be as in Redis (Turns). Run: expiry.py [histories] [skew] [first seed]"""
import math
import random
import sys

NEVER = math.inf
NOTHING = (0, 0)
TICK = 1000  # stamps are finer than deadlines: microseconds and milliseconds
CLOCKS_OFF = 60000  # a node whose clock is off by more sets no deadlines
UNKNOWN_TTL = 1000  # the fallback TTL when only the "none" of an expiry is left
LONG_AGO = -10**14 + 1  # stamp and time of the deadline that marks a share as dependent


def is_dependent(e): return e["fresh"] and e["due"][1] == LONG_AGO


def is_fallback(due): return bool(due) and due[0][0] % 2 == 1


def stamps(e): return [x[0] for x in (e["due"], e["assigned"]) if x]


class View:
    """What a reader makes of the entries that it knows (owner -> entry) at a time of its clock."""

    def __init__(self, entries, clock):
        self.entries, self.clock = entries, clock
        dues = [e["due"] for e in entries.values() if e["due"]]
        assigned = [e["assigned"] for e in entries.values() if e["assigned"]]
        self.known = max([d for d in dues if d[1] > clock], default=None)
        # One that all who know of it are beside holds for nobody.
        self.last = max([e["due"] for e in entries.values() if e["due"] and (not e["fresh"] or e["due"][1] == NEVER)],
                        default=None)
        self.runs = bool(self.last) and self.last[1] > clock
        # A later one has ended since: "none" at the stamp of a deadline.
        self.replaced = self.runs and any(a[1] is None and a[0] > self.last[0] and a[0][0] % 2 == 0 for a in assigned)
        self.over = {o for o, e in entries.items() if self.is_over(e)}
        self.shares = {o: self.share(o, e) for o, e in entries.items()}
        # A share that is over assigns "none" at the stamp of its deadline, and "none" wins a tie.
        assigned += [(entries[o]["due"][0], None) for o in self.over]
        self.given, self.assigned = max(assigned, key=lambda a: (a[0], a[1] is None), default=(None, None))
        self.value = sum(self.shares.values())
        self.exists = self.value > 0 or self.assigned is not None

    @staticmethod
    def due(e):
        """The deadline that e is under; if fresh, it is beside it."""
        return None if e["fresh"] else e["due"]

    def seen(self, e):
        """Whoever set the last deadline saw this version of e."""
        setter = self.entries.get(self.last[0][1])
        return bool(setter) and setter["due"] == self.last and setter["later"].get(e["owner"], NOTHING)[0] == e["seq"]

    def held(self, e):
        """The last deadline runs and holds for e: it was set before e's own had ended, or by one who saw e alive."""
        if not self.runs or e["fresh"] and e["due"] >= self.last: return False
        return self.moved(e) if self.due(e) else not self.replaced

    def moved(self, e):
        """The last deadline runs, and holds in place of the one that e tells of."""
        if e["due"] == self.last or self.replaced: return e["due"] == self.last
        return (self.last[0][0] < e["due"][1] * TICK or self.seen(e) and not e["fresh"]
                or self.is_ahead() and e["due"][1] > self.clock)

    def fate(self, e):
        """The deadline that the share ends with; NEVER: none."""
        if self.held(e): return self.last
        return self.due(e) or (NOTHING, NEVER)

    def ends(self):
        """The deadline that the counter shows, and that what is counted next is to end with; None: none."""
        if self.runs and not self.exists:
            return None if self.replaced or self.last[1] == NEVER or self.has_heard() else self.last
        fates = [self.fate(self.entries[o]) for o, s in self.shares.items() if s]
        if self.assigned is not None:
            fates.append(self.last if self.runs and self.given <= self.last[0] else (NOTHING, NEVER))
        ends = max(fates, key=lambda d: (d[1], d[0]), default=(NOTHING, NEVER))
        return ends if ends[1] < NEVER else None

    def has_heard(self):
        """Whether all that the setter of the last deadline had seen is known here, or gone since: that one's entry is
        a later one, and says nothing of it any more. After a PERSIST it has no stamp, so those of all count."""
        setter = self.entries.get(self.last[0][1])
        if not setter or setter["due"] != self.last:
            return (any(World.stamped(e) > self.last[0] for e in self.entries.values())
                    or bool(setter) and World.stamped(setter) == self.last[0])
        known = {o: e["seq"] for o, e in self.entries.items()}
        return setter["fresh"] or all(known.get(o, 0) >= seq for o, (seq, _) in setter["later"].items())

    def is_ahead(self):
        """Its stamp is no time of day: some clock was wrong once."""
        return self.last[0][0] >= min(self.last[1], self.clock + CLOCKS_OFF) * TICK

    def is_over(self, e):
        """If the last deadline runs and is not meant for e, then e's own had ended before that was set."""
        if self.runs and not self.replaced and e["due"] and e["due"] <= self.last: return not self.moved(e)
        return bool(e["due"]) and e["due"][1] <= self.clock

    def base(self, owner):
        e = self.entries[owner]
        bases = [f["bases"][owner] for f in self.entries.values() if owner in f["bases"]]
        bases += [self.entries[o]["later"][owner] for o in self.over if owner in self.entries[o]["later"]]
        base = max(bases, default=NOTHING)
        return e["self_base"] if base[0] < e["self_base"][0] else base

    def share(self, owner, e):
        if owner in self.over and not e["fresh"]: return 0
        base = self.base(owner)
        return 0 if base[0] > e["seq"] else e["net"] - base[1]

    def expires(self):
        """When the counter, which exists, is to end; None: it is not."""
        ends = self.ends()
        return ends[1] if ends and ends[1] < NEVER else None

    def fallback(self, e):
        """The fallback deadline that ends e: its own, or one that observed all of it."""
        if self.held(e) or self.due(e): return self.fate(e) if is_fallback(self.fate(e)) else None
        return next((f["due"] for f in self.entries.values()
                     if is_fallback(self.due(f)) and f["later"].get(e["owner"], NOTHING)[1] >= e["net"]), None)

    def is_cancelled(self, due):
        """It is a fallback, and a SET or DEL followed its expiry."""
        return is_fallback(due) and bool(self.given) and self.given[0] % 2 == 1 and self.given[0] > due[0][0]

    def has_expired(self):
        """The latest reset was an expiry."""
        return self.assigned is None and bool(self.given) and self.given[0] % 2 == 0

    def has_fallen_back(self):
        """The latest reset was a fallback. A DEL's stamp is odd too, but only its own entry carries it."""
        return any(self.given in stamps(e) and (o != self.given[1] or self.due(e) and e["due"][0] == self.given)
                   for o, e in self.entries.items()) and self.given[0] != LONG_AGO

    def is_anchored(self, ignored=()):
        """Some part of the counter is persistent in its own right."""
        return self.assigned is not None or any(
            self.shares[o] and o not in ignored and not is_dependent(e) and self.fate(e)[1] == NEVER
            and not self.fallback(e) for o, e in self.entries.items())

    def inherited(self):
        """The fallback deadline that a dependent share adopts, or None."""
        dues = [due for o, e in self.entries.items()
                if self.shares[o] and (due := self.fallback(e)) and not self.is_cancelled(due)]
        return None if self.is_anchored() else max(dues, key=lambda d: (d[1], d[0]), default=None)

    def visible(self, owner):
        return {i for i in self.entries[owner]["ids"] if self.shares[owner] >> 3 * i & 7}


class Replica:
    def __init__(self, index, skew, world):
        self.index, self.skew, self.world, self.died, self.latest, self.known = index, skew, world, None, 0, {}
        # due: (stamp, time); fresh: the share is beside it, not under it. bases: other replica -> (seq, net), cleared.
        # later: the same, once due has passed.
        self.mine = dict(owner=index, seq=0, net=0, self_base=NOTHING, bases={}, assigned=None, due=None, fresh=False,
                         later={}, ids=frozenset())
        self.dirty, self.seen = False, (None, None)

    clock = property(lambda self: self.world.now + self.skew)

    @property
    def view(self):
        if self.seen[0] != self.clock:
            own = {**self.mine, "seq": self.mine["seq"] + self.dirty}
            self.seen = self.clock, View({self.index: own, **self.known}, self.clock)
        return self.seen[1]

    def change(self, **fields):
        self.mine, self.dirty, self.seen = {**self.mine, **fields}, True, (None, None)

    def stamp(self, time):
        """Even for a deadline, odd for a SET or DEL without one."""
        self.latest = max(self.clock * TICK, self.latest + 1)
        self.latest += (self.latest % 2 == 0) != (time is not None)
        return self.latest, self.index

    def clear(self, seen, **fields):
        """All of the own share, and what was seen of others."""
        bases = self.mine["bases"]
        bases = {o: max(seen.get(o, NOTHING), bases.get(o, NOTHING)) for o in {**seen, **bases}}
        self.change(**{"self_base": (self.mine["seq"] + 1, self.mine["net"]), "bases": bases, "later": {}, **fields})

    def follow(self):
        """The own share goes by the last deadline, if that runs."""
        v = self.view
        own = v.entries[self.index]
        if is_dependent(own) and v.shares[self.index] and not v.held(own) and v.inherited():
            self.change(due=v.inherited(), fresh=False)
        elif (not v.held(own) or own["due"] == v.last or v.is_cancelled(v.last)
              or v.last[1] < NEVER and v.exists and v.ends() != v.last):
            if v.is_cancelled(v.due(own)) and self.index not in v.over: self.change(due=None, later={})
        elif v.last[1] < NEVER: self.change(due=v.last, fresh=False)
        elif own["due"]: self.change(due=None, fresh=False, later={})

    def anew(self):
        """What its deadline has ended is gone for good."""
        own, v = self.mine, self.view
        if self.index not in v.over or is_dependent(own): return
        after = dict() if own["fresh"] else dict(due=None)
        if not own["assigned"] or own["assigned"][0] <= own["due"][0]: after.update(assigned=(own["due"][0], None))
        if own["fresh"]: after.update(self_base=own["self_base"])
        self.clear(own["later"], **after)

    def begin(self):
        """Before each write: under the deadline that the counter shows, or beside those there are."""
        self.anew()
        self.follow()
        v = self.view
        own, ends = v.entries[self.index], v.ends()
        base = own["self_base"] if v.shares[self.index] else (self.mine["seq"] + 1, own["net"])
        is_new = not v.shares[self.index]
        if not ends and is_new: ends = v.inherited()
        if ends and not v.is_cancelled(ends):
            if v.due(own) != ends: self.change(due=ends, fresh=False)
        elif not is_new and is_fallback(own["due"]) and (is_dependent(own) or not own["fresh"]) and (
                not v.held(own) or v.last == own["due"]):
            pass
        elif is_new and v.exists and (v.has_expired() or v.has_fallen_back()) and self.may_depend(): self.depend()
        elif v.known and v.known[1] < NEVER:
            if not (own["fresh"] and own["due"] == v.known): self.change(self_base=base, due=v.known, fresh=True)
        elif v.due(own) and own["due"][1] < NEVER: self.change(self_base=base, fresh=True)
        elif is_new and is_dependent(own): self.change(due=None, fresh=False)

    def may_depend(self):
        v = self.view
        return v.assigned is None and (not v.runs or v.replaced) and not v.due(self.mine) and not self.mine["later"]

    def depend(self):
        """The share was added to others, which may belong to a window that has ended."""
        if not is_dependent(self.mine): self.change(due=((LONG_AGO, self.index), LONG_AGO), fresh=True)

    def expiry_in(self, e):
        """The stamp and TTL of the expiry that e reports and its previous version did not, and what it clears."""
        old, stamp = self.known.get(e["owner"]), max(stamps(e), default=None)
        had = stamps(old) if old else []
        due = View.due(e)
        if due and due[1] <= self.clock and due[0] not in had and (due[0] == stamp or is_fallback(due)):
            ttl = due[1] - due[0][0] // TICK
            return due[0], ttl if ttl > 0 and not is_fallback(due) else UNKNOWN_TTL, e["later"]
        # An odd "none" is that of a DEL, unless its stamp is just before a known expiry's.
        is_expiry = stamp[0] % 2 == 0 or self.view.given and self.view.given[0] == stamp[0] + 1
        if e["assigned"] == (stamp, None) and is_expiry and stamp not in had:
            return stamp, UNKNOWN_TTL, e["bases"]
        return None

    def fall_back(self, e):
        """Before merging e. If it reports the end of a value that this replica added to, the own share gets a TTL."""
        v, expiry = self.view, self.expiry_in(e)
        own = v.entries[self.index]
        if not expiry or not v.shares[self.index]: return
        stamp, ttl, seen = expiry
        after = View({**v.entries, e["owner"]: e}, self.clock)
        if not after.shares[self.index]: return
        live = {o for o, share in v.shares.items() if share}
        covered = {o for o in live if o == e["owner"] or seen.get(o, NOTHING) > v.base(o)}
        is_latest = all(known < stamp for f in v.entries.values() for known in stamps(f))
        saw_fallback = v.assigned is None and v.given and v.given[0] + 1 == stamp[0] and v.given[1] != stamp[1]
        is_restarted = (v.has_expired() or saw_fallback) and self.index not in covered and not v.due(own)
        if is_latest and stamp[0] % 2 == 0 and not is_restarted: is_due = covered or v.assigned is not None
        else:
            is_deleted = v.given and v.given > stamp and v.given[0] % 2
            is_observed = self.index in covered and stamp[0] % 2 == 0 and not v.due(own)
            may_be_on_top = is_dependent(own) or is_latest and not is_restarted
            loses_support = covered and may_be_on_top and not v.is_anchored(covered | {self.index})
            is_due = (is_observed or loses_support) and not (is_deleted or v.held(own))
        if is_due and (v.due(own) or (NOTHING, NEVER))[1] > self.clock + ttl:
            time = stamp[0] - 1 | 1
            if own["assigned"] and own["assigned"][0] == (time, self.index): time -= 2
            self.change(due=((time, self.index), self.clock + ttl), fresh=False)
            self.world.fell_back(self, stamp)
        elif is_latest and not is_restarted and len(live) > 1 and self.may_depend(): self.depend()

    def may_defer(self):
        """The last deadline only extends the own one, which is far off, and its setter saw this version."""
        v = self.view
        own = v.entries[self.index]
        due = v.due(own)
        return (bool(due) and v.runs and not is_fallback(due) and v.seen(own) and due[1] <= v.last[1] < NEVER
                and due[1] - self.clock > v.last[1] - due[1])

    def catch_up(self, e):
        """Before merging e, which may leave no trace of an extension that the own share has not adopted."""
        due = View.due(self.mine)
        if due and max([self.clock] + [s[0] // TICK for s in stamps(e)]) >= due[1] and self.has_any(): self.follow()

    def has_any(self):
        v = self.view
        return v.exists and (v.shares[self.index] or self.mine["later"])

    def hear(self, e):
        if e["seq"] <= self.known.get(e["owner"], {"seq": 0})["seq"]: return
        if self.died is None and stamps(e):
            self.catch_up(e)
            self.fall_back(e)
        self.known[e["owner"]], self.seen = e, (None, None)
        self.latest = max([self.latest] + [x[0][0] for x in (e["due"], e["assigned"]) if x])
        if self.died is None and self.has_any() and not self.may_defer(): self.follow()

    def increment(self):
        self.begin()
        i = self.world.increment(self.clock)
        self.change(net=self.mine["net"] + 8 ** i, ids=self.mine["ids"] | {i})
        if self.view.expires() is None: self.world.freed(self.view.visible(self.index))
        if i not in self.view.visible(self.index): self.world.bad.append(f"{i} is not in its own node's next read")

    def deadline(self, time):
        """EXPIRE; PERSIST is the deadline "never"."""
        if not self.view.exists: return
        self.anew()
        v = self.view
        seen = {o: (e["seq"], e["net"]) for o, e in self.known.items() if o not in v.over or e["fresh"]}
        self.change(due=(self.stamp(time), time), fresh=False, later=seen)
        self.world.given(self.mine["due"], self.clock, {i for o in v.entries for i in v.visible(o)})

    def reset(self, value, time):
        """SET and DEL."""
        self.begin()
        self.world.observed.update(self.mine["ids"], *(e["ids"] for e in self.known.values()))
        if time == "keep": time = self.view.exists and self.view.expires() or NEVER
        stamp = self.stamp(time if time < NEVER else None)
        seen = {o: (e["seq"], e["net"]) for o, e in self.known.items()}
        v = self.view
        is_beside = time == NEVER and bool(v.known)
        due = v.known if is_beside else (stamp, time) if time < NEVER else None
        self.clear(seen, assigned=(stamp, value), due=due, fresh=is_beside)
        self.world.assigned.append((stamp, value))
        if time < NEVER: self.world.given((stamp, time), self.clock, set())

    def drain(self):
        """Reads and clears the own share, and nothing else."""
        self.begin()
        self.world.drain(self.view.visible(self.index))
        self.change(self_base=(self.mine["seq"] + 1, self.mine["net"]))

    def commit(self):
        if not self.dirty: return
        self.change(seq=self.mine["seq"] + 1)
        self.dirty = False
        self.world.published[self.index, self.mine["seq"]] = self.mine


class World:
    """Its oracle. At rest all replicas agree, and of the increments
    * live: one that no reset saw and no ended deadline can have reached is counted once;
    * dead: one that a reset saw, or that an ended deadline reached and no later command moved in time, is not counted;
    * timely: one whose deadline was moved, with everyone hearing of it in time, is counted once. A dead node hears
      nothing; there everyone must have heard of its own deadline in time.
    At any time: an increment is in its own node's next read; what a deadline's setter saw is gone on each node that
    knows of the deadline and is past it (no leak into the next window); nothing is drained twice; and where clocks
    agree, what has ended for everybody never counts again.
    In some worlds a clock is off by far more than the skew. There deadlines may be misjudged, and all else holds."""

    def __init__(self, seed, skew=4, kind=Replica):
        self.rnd = rnd = random.Random(seed)
        self.now, self.published, self.born, self.observed = 0, {}, [], set()
        self.assigned, self.deadlines, self.fallbacks = [], {}, {}
        self.parted = {}  # (dead replica, other) -> when that heard its last entry
        if seed % 2: skew = 0
        self.replicas = [kind(i, rnd.randint(-skew, skew), self) for i in range(rnd.randint(2, 4))]
        self.skew, self.drained, self.bad, self.tally = skew, set(), [], dict(live=0, dead=0, timely=0, free=0)
        self.gone = set()  # everybody had heard of it, and nobody showed it
        self.wild, self.mortal, self.calm = rnd.random() < 0.1, rnd.random() < 0.95, rnd.random() < 0.5
        self.limits = not self.wild and rnd.random() < 0.2  # counters only as rate limits have them: none may last
        if self.wild: self.replicas[0].skew = rnd.choice([-10**5, 10**5])

    def increment(self, clock):
        self.born.append(clock)
        return len(self.born) - 1

    def drain(self, taken):
        if taken & self.drained: self.bad.append(f"drained twice: {taken & self.drained}")
        self.drained |= taken
        self.observed |= taken

    def given(self, due, clock, seen):
        """clock: the setter's; heard: when each replica first knew it as the latest."""
        self.deadlines[due] = dict(clock=clock, seen=seen, reached=set(seen), near=set(seen), heard={})

    def fell_back(self, r, stamp):
        """A fallback deadline may end what is counted under it. Windows checks which increments get one."""
        if stamp[0] % 2 == 0 and not any(d[0] == stamp for d in self.deadlines): self.bad.append("no such expiry")
        self.fallbacks.setdefault(r.mine["due"], set())

    def freed(self, mine):
        """Who counts into a counter without a deadline takes along what it had counted there before."""
        for x in self.deadlines.values():
            for ids in x["seen"], x["reached"]: ids -= mine

    @staticmethod
    def stamped(e): return max([x[0] for x in (e["due"], e["assigned"]) if x], default=(0, 0))

    def moved(self, due):
        return any(n[0] > due[0] and x["clock"] < due[1] for n, x in self.deadlines.items())

    def heard(self, r):
        """While the latest deadline known to a replica runs, it reaches what that replica counted, and may take with it
        what that replica saw of others, unless that was counted after its end. A share has one fate: an earlier
        deadline that still runs may take what joins it."""
        v = r.view
        for o in self.replicas:
            if o.died is not None and v.entries.get(o.index, {"seq": 0})["seq"] == o.mine["seq"]:
                self.parted.setdefault((o.index, r.index), r.clock)
        told, mine = {stamp for e in v.entries.values() for stamp in stamps(e)}, v.visible(r.index)
        if v.due(r.mine) in self.fallbacks:
            observed = (self.published[o, seq]["ids"] for o, (seq, _) in r.mine["later"].items())
            self.fallbacks[r.mine["due"]].update(mine, *observed)
        known = {d: x for d, x in self.deadlines.items() if d[0] in told}
        if not known: return
        last = max(known)
        known[last]["heard"].setdefault(r.index, r.clock)
        if last[1] > r.clock and (last[1] == NEVER or v.exists and v.ends() == last):
            known[last]["reached"] |= mine
            known[last]["near"] |= {i for o in v.entries for i in v.visible(o)
                                        if self.wild or self.born[i] < last[1]}
        for d, x in known.items():
            if v.exists and d == v.ends(): x["reached"] |= mine
            if d[1] > r.clock and d == v.due(r.mine): x["near"] |= mine
            setter = v.entries.get(d[0][1])
            if self.wild or d[1] > r.clock or not setter or self.stamped(setter) < d[0]: continue
            if x["seen"] and not self.moved(d):
                leak = {i for o in v.entries for i in v.visible(o)} & x["seen"]
                if leak: self.bad.append(f"t={self.now} r{r.index} shows {leak} after the end of {d}")

    def step(self, r):
        rnd, dice = self.rnd, self.rnd.random()
        time = r.clock + 1 + rnd.randrange(rnd.choice([25, 100]))
        if self.limits and (dice < 0.40 or 0.43 <= dice < 0.48):
            r.increment()
            if r.view.expires() is None: r.deadline(time)
            return f"count until {r.view.expires()}"
        if dice < 0.28: r.increment(); return "increment"
        if dice < 0.38 and self.mortal: r.deadline(time); return f"expire at {time}"
        if dice < 0.40: r.deadline(NEVER); return "persist"
        if dice < 0.50 and self.calm: self.exchange(); return "everyone hears"
        if dice < 0.43: r.reset(None, NEVER); return "del"
        if dice < 0.48:
            time = rnd.choice([NEVER, NEVER, "keep", time if self.mortal else NEVER])
            r.reset(1, time); return f"set until {time}"
        if dice < 0.50: r.drain(); return "drain"
        if dice < 0.53: self.exchange(); return "everyone hears"
        if dice < 0.67: r.commit(); return "commit"
        if dice < 0.69 and sum(o.died is None for o in self.replicas) > 1: r.commit(); r.died = self.now; return "stops"
        keys = [k for k in self.published if k[0] != r.index]
        if not keys: return "idles"
        key = max(rnd.sample(keys, min(len(keys), 2)))
        r.hear(self.published[key])
        return f"hears {key}"

    def run(self, trace=None):
        for _ in range(self.rnd.randint(5, 70)):
            self.now += self.rnd.choice([0, 0, 1, 1, 2, 9])
            r = self.rnd.choice([r for r in self.replicas if r.died is None])
            what = self.step(r)
            if r.died is None: self.heard(r)
            if trace is not None:
                trace.append(f"t={self.now} r{r.index} ({r.clock}): {what} -> {r.view.value:o} {r.view.assigned}")
        self.now += 10**6 if self.wild else self.rnd.choice([0, 3, 30])
        # At rest no deadline is within the skew.
        while any(abs(d[1] - self.now) <= self.skew for d in self.deadlines): self.now += 1
        for _ in range(4): self.exchange()
        if self.wild: self.now += 10**6
        while any(abs(d[1] - self.now) <= self.skew for d in (*self.deadlines, *self.fallbacks)): self.now += 1
        return self.judge()

    def exchange(self):
        for r in self.replicas:
            if r.died is None: r.commit()
        last = {o: (o, seq) for o, seq in sorted(self.published)}
        for r in self.replicas:
            for o in last:
                if o == r.index or r.died is not None: continue
                r.hear(self.published[last[o]])
                self.heard(r)
        if any(r.skew or r.dirty and r.died is None for r in self.replicas): return
        views = [r.view for r in self.replicas if r.died is None]
        shown = {i for v in views for o in v.entries for i in v.visible(o)}
        if back := shown & self.gone: self.bad.append(f"t={self.now} {back} had ended, and counts again")
        self.gone |= {i for e in views[0].entries.values() for i in e["ids"]} - shown

    def silent(self, r):
        """Since when r is dead and everyone has heard its last word, which may be of a deadline."""
        others = [o.index for o in self.replicas if o.died is None]
        return NEVER if r.died is None else max(self.parted.get((r.index, o), NEVER) for o in others)

    def kept(self, i, d):
        """Not ended, or everyone heard in time of a later deadline that reached i too and was kept. Behind a DEL no
        later deadline holds for all."""
        def in_time(r, x): return min(x["heard"].get(r.index, NEVER), self.silent(r)) + 3 * self.skew < d[1]
        return d[1] > self.now or any(
            n[0] > d[0] and i in x["reached"]
            and all(in_time(r, x) for r in self.replicas) and self.kept(i, n) for n, x in self.deadlines.items())

    def judge(self):
        views = [r.view for r in self.replicas if r.died is None]
        values = {(v.value, v.assigned, v.expires()) for v in views}
        if len(values) > 1: return self.bad + [f"replicas differ: {values}"]
        (value, assigned, _), bad = values.pop(), self.bad
        for i in set().union(*(e["ids"] for e in views[0].entries.values())):
            ended = [d for d, x in self.deadlines.items() if i in x["reached"] and d[1] < self.now]
            near = [d for d, x in self.deadlines.items() if i in x["near"] | x["reached"] and d[1] < self.now]
            got, live = value >> 3 * i & 7, i not in self.observed and not near
            dead = i in self.observed or not self.wild and any(not self.moved(d) for d in ended)
            timely = i not in self.observed and not self.wild and bool(near) and all(self.kept(i, d) for d in near)
            if any(i in ids and (d[1] < self.now or self.wild) for d, ids in self.fallbacks.items()):
                live = timely = False
            if (live or timely) and got != 1 or dead and got or got > 1:
                bad.append(f"increment {i} counted {got}: live {live} dead {dead} timely {timely}")
            self.tally["live" if live else "dead" if dead else "timely" if timely else "free"] += 1
        if self.limits:
            self.now += 10**6
            if any(r.view.exists for r in self.replicas if r.died is None): bad.append(f"it never ends")
        last = max(self.assigned, default=None, key=lambda a: a[0])
        if last and not self.wild:
            ended = [d for d in self.deadlines if d[0] >= last[0] and d[1] < self.now]
            if not ended and assigned != last[1]: bad.append(f"assigned {assigned}, want {last[1]}")
            since = [d for d in self.deadlines if d[0] >= last[0]]
            if since and since == ended and assigned is not None: bad.append("a value outlived its deadline")
        return bad


class Turns:
    """Everyone hears of each command before the next. Then value and deadline are those of Redis."""

    def __init__(self, seed, kind=Replica, world=World):
        self.rnd = random.Random(seed)
        self.world = world(seed, 0, kind)
        self.world.replicas = [kind(i, 0, self.world) for i in range(self.rnd.randint(2, 3))]
        self.ids, self.assigned, self.ends = {}, None, None  # increment -> who counted it

    def step(self, r):
        dice, time = self.rnd.random(), self.world.now + 1 + self.rnd.randrange(40)
        exists = bool(self.ids) or self.assigned is not None
        if dice < 0.40:
            r.increment()
            self.ids[len(self.world.born) - 1] = r.index
        elif dice < 0.62:
            time = time if dice < 0.55 else NEVER
            r.deadline(time)
            if exists: self.ends = time
        elif dice < 0.80:
            value = None if dice < 0.72 else 1
            time = self.rnd.choice([NEVER, "keep", time]) if value else NEVER
            r.reset(value, time)
            self.ids, self.assigned, self.ends = {}, value, self.ends if time == "keep" else time
        elif dice < 0.95:
            r.drain()
            self.ids = {i: o for i, o in self.ids.items() if o != r.index}

    def run(self):
        w = self.world
        for _ in range(self.rnd.randint(3, 14)):
            w.now += self.rnd.choice([0, 1, 1, 5, 20])
            if self.ends and self.ends <= w.now: self.ids, self.assigned = {}, None
            if not self.ids and self.assigned is None: self.ends = None
            self.step(self.rnd.choice(w.replicas))
            for _ in range(3): w.exchange()
            exists = bool(self.ids) or self.assigned is not None
            ends = self.ends if exists and self.ends != NEVER else None
            want = sum(8 ** i for i in self.ids), self.assigned, ends
            for v in (r.view for r in w.replicas):
                got = v.value, v.assigned, v.expires() if v.exists else None
                if got != want: return [f"t={w.now}: {got}, in Redis {want}"]
        return w.bad


class Windows:
    """A rate limiter sets a TTL only after an increment that created the counter. Links stall, one direction at a time,
    and deliver in order. In the end the counter must be gone. In some worlds one client creates the counter without a
    TTL after its node saw the only window end; that increment must stay, and those on top of the window must not.
    Two limitations are left out: a fallback that is overwritten before a peer receives it, and increments that join the
    persistent counter of a third node."""

    def __init__(self, seed, kind=Replica, world=World):
        self.rnd = random.Random(seed)
        self.world = world(seed, 0, kind)
        self.world.wild = False
        self.world.replicas = [kind(i, 0, self.world) for i in range(self.rnd.randint(2, 3))]
        self.is_reused, self.kept, self.old, self.has_third = self.rnd.random() < 0.3, set(), set(), False

    def deliver(self, source, r):
        first = r.known.get(source.index, {"seq": 0})["seq"] + 1
        if source is not r and first <= source.mine["seq"]:
            versions = [self.world.published[source.index, seq] for seq in range(first, source.mine["seq"] + 1)]
            fallbacks = [e for e in versions if is_fallback(View.due(e))]
            r.hear(self.rnd.choice([versions[0], (fallbacks or versions[-1:])[0]]))
            r.commit()

    def heal(self):
        w = self.world
        while late := [(a, b) for a in w.replicas for b in w.replicas
                       if a is not b and b.known.get(a.index, {"seq": 0})["seq"] < a.mine["seq"]]:
            self.deliver(*self.rnd.choice(late))
        w.now += UNKNOWN_TTL

    def hit(self, r):
        w, creates = self.world, not r.view.exists
        has_ended = bool(r.view.given)
        if creates and self.is_reused and w.deadlines and not has_ended: return
        r.increment()
        r.commit()
        if any(0 in r.view.visible(o) for o in r.view.entries): self.old.add(len(w.born) - 1)
        if creates and self.is_reused and has_ended:
            self.kept.add(len(w.born) - 1)
            self.has_third |= len(w.replicas) > 2 and min(w.deadlines)[0][1] != r.index
        elif creates: self.expire(r)
        r.commit()

    def expire(self, creator):
        """Behind a load balancer, EXPIRE may reach another node, which takes the read barrier. With three nodes, that
        also runs into the first limitation."""
        r = creator if self.is_reused or len(self.world.replicas) > 2 else self.rnd.choice(self.world.replicas)
        while r is not creator and r.known.get(creator.index) != creator.mine: self.deliver(creator, r)
        r.deadline(self.world.now + 20)
        r.commit()

    def run(self):
        w, rnd = self.world, self.rnd
        for _ in range(rnd.randint(4, 30)):
            w.now += rnd.choice([0, 1, 1, 1, 25])
            r = rnd.choice(w.replicas)
            if rnd.random() < 0.4: self.hit(r)
            else: self.deliver(rnd.choice(w.replicas), r)
        self.heal()
        for v in (r.view for r in w.replicas):
            left = {i for o in v.entries for i in v.visible(o)}
            if self.kept - left: return [f"{self.kept - left} began a persistent counter, and expired"]
            if left & self.old and not self.has_third or left and not self.kept: return [f"{left} never expire"]
        return w.bad


class Restarts(Windows):
    """One node runs windows while its links stall. Another sees its own window end and starts a persistent counter,
    to which a third may add. No late expiry may end those increments."""

    def run(self):
        w, rnd, self.is_reused = self.world, self.rnd, False
        stalled, *others = w.replicas
        for r in rnd.sample([stalled, others[0]], 2):
            w.now += 1
            self.hit(r)
        for _ in range(rnd.randint(0, 3)):
            w.now += rnd.choice([1, 25])
            self.hit(stalled)
        w.now += 25
        first = len(w.born)
        for r in others:
            for _ in range(others[0].mine["seq"]): self.deliver(others[0], r)
            r.increment()
            r.commit()
        self.heal()
        want = sum(8 ** i for i in range(first, len(w.born)))
        return w.bad + [f"{r.view.value:o} is left, not {want:o}" for r in w.replicas if r.view.value != want]

    def expire(self, creator): creator.deadline(self.world.now + 20)


def main(kind=Replica):
    count, skew, first = map(int, sys.argv[1:] + ["20000", "4", "0"][len(sys.argv) - 1:])
    seeds = range(first, first + count)
    wrong = [(seed, bad) for seed in seeds
             if (bad := World(seed, skew, kind).run() or Turns(seed, kind).run() or Windows(seed, kind).run()
                 or Restarts(seed, kind).run())]
    print(f"{count} histories, {len(wrong)} wrong" + (f", first: {wrong[0]}" if wrong else ""))
    sys.exit(bool(wrong))


if __name__ == "__main__":
    main()
