# SPDX-License-Identifier: Apache-2.0
"""The expiry rule of release 0.3.0 for one counter. It produces the states that generations/upgrade.py reads.

View is the reader and Replica the owner. Increment i adds 8 ** i, so a value shows which increments it holds."""
import math

NEVER = math.inf
NOTHING = (0, 0)
TICK = 1000  # stamps are finer than deadlines: microseconds and milliseconds
CLOCKS_OFF = 60000  # a node whose clock is off by more sets no deadlines
UNKNOWN_TTL = 1000  # the fallback TTL when only the "none" of an expiry is left
LONG_AGO = -10**14 + 1  # stamp and time of the deadline that marks a share as dependent


def is_dependent(e): return e["fresh"] and e["due"][1] == LONG_AGO


def is_fallback(due): return bool(due) and due[0][0] % 2 == 1


def stamps(e): return [x[0] for x in (e["due"], e["assigned"]) if x]


def stamped(e): return max(stamps(e), default=NOTHING)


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
            return (any(stamped(e) > self.last[0] for e in self.entries.values())
                    or bool(setter) and stamped(setter) == self.last[0])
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
        self.index, self.skew, self.world, self.latest, self.known = index, skew, world, 0, {}
        # due: (stamp, time); fresh: the share is beside it, not under it. bases: other replica -> (seq, net), cleared.
        # later: the same, once due has passed.
        self.mine = dict(owner=index, seq=0, net=0, self_base=NOTHING, bases={}, assigned=None, due=None, fresh=False,
                         later={}, ids=frozenset())
        self.dirty, self.seen = False, (None, None)

    clock = property(lambda self: self.world.time + self.skew)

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
        if stamps(e):
            self.catch_up(e)
            self.fall_back(e)
        self.known[e["owner"]], self.seen = e, (None, None)
        self.latest = max([self.latest] + [x[0][0] for x in (e["due"], e["assigned"]) if x])
        if self.has_any() and not self.may_defer(): self.follow()

    def increment(self, i):
        self.begin()
        self.change(net=self.mine["net"] + 8 ** i, ids=self.mine["ids"] | {i})

    def deadline(self, time):
        """EXPIRE; PERSIST is the deadline "never"."""
        if not self.view.exists: return
        self.anew()
        v = self.view
        seen = {o: (e["seq"], e["net"]) for o, e in self.known.items() if o not in v.over or e["fresh"]}
        self.change(due=(self.stamp(time), time), fresh=False, later=seen)

    def reset(self, value, time):
        """SET and DEL."""
        self.begin()
        if time == "keep": time = self.view.exists and self.view.expires() or NEVER
        stamp = self.stamp(time if time < NEVER else None)
        seen = {o: (e["seq"], e["net"]) for o, e in self.known.items()}
        v = self.view
        is_beside = time == NEVER and bool(v.known)
        due = v.known if is_beside else (stamp, time) if time < NEVER else None
        self.clear(seen, assigned=(stamp, value), due=due, fresh=is_beside)

    def drain(self):
        """Reads and clears the own share, and nothing else."""
        self.begin()
        self.change(self_base=(self.mine["seq"] + 1, self.mine["net"]))

    def commit(self):
        if not self.dirty: return
        self.change(seq=self.mine["seq"] + 1)
        self.dirty = False
