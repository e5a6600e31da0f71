# SPDX-License-Identifier: Apache-2.0
"""What is made of the numbers: medians, spreads, verdicts against targets, the table and the JSON.

A verdict says only what this run shows: `met` or `missed` when the whole spread lies on one side of the target, and
`not shown` when the spread crosses it."""

import math
import statistics
from dataclasses import dataclass, field

IDLE_CORES_MAX = 0.2
VALUES_MIN = 7  # for a verdict without a question mark

# kind of figure: (what it is, unit, digits)
KINDS = {
    "cpu": ("CPU an operation", "us", 2),
    "rate": ("operations a second", "k", 1),
    "bytes": ("bytes an increment", "B", 1),
    "p99": ("p99", "ms", 2),
    "p99.9": ("p99.9", "ms", 2),
    "memory": ("memory a counter", "B", 1),
    "time": ("time", "s", 2),
    "load": ("counters a second", "k", 0),
}


@dataclass(frozen=True)
class Target:
    limit: float
    is_at_least: bool = False

    def __str__(self):
        return f"{'>=' if self.is_at_least else '<='} {self.limit}"

    def verdict(self, low, high):
        """`low` to `high` is the spread of what was measured."""
        if self.is_at_least:
            return "met" if low >= self.limit else "missed" if high < self.limit else "not shown"
        return "met" if high <= self.limit else "missed" if low > self.limit else "not shown"


def at_most(limit):
    return Target(limit)


def at_least(limit):
    return Target(limit, True)


def quantile(values, share):
    """The smallest value that so large a share of all does not exceed."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(share * len(ordered)) - 1)]


@dataclass
class Figure:
    """Values of ours, one a run. With what they are held against, the pairs' ratios count; without, the values."""
    kind: str
    ours: list
    against: str = ""
    theirs: list = field(default_factory=list)
    point: tuple | None = None  # of a curve: (1000, "counters")
    of: str = ""     # what `ours` is of, if that is not what the row is about
    note: str = ""   # for below the table
    doubt: str = ""  # a note that takes away the verdict
    allowance: float = 0  # ours may be so much more than theirs, whatever the ratio
    wants_idle: bool = False  # beside other work the target can be met, but not missed
    row: str = ""
    title: str = ""
    target: Target | None = None
    other_cores: float = 0  # that other work on the machine had while this was measured

    def judged(self):
        """What the target is about. Ours within the allowance is as good as theirs."""
        if not self.theirs:
            return self.ours
        return [mine / other if mine > other + self.allowance else min(1, mine / other)
                for mine, other in zip(self.ours, self.theirs)]

    def verdict(self):
        if self.target is None:
            return ""
        judged = self.judged()
        found = self.target.verdict(min(judged), max(judged))
        if self.doubt or (found == "missed" and self.wants_idle and self.other_cores > IDLE_CORES_MAX):
            found = "not shown"
        return found + "?" if len(judged) < VALUES_MIN and found != "not shown" else found

    def work(self):
        return f"{self.title}, {self.point[1]}: {self.point[0]:,}" if self.point else self.title

    def cells(self):
        what, unit, digits = KINDS[self.kind]
        judged = self.judged()

        def put(values):
            return f"{statistics.median(values):.{digits}f} {unit}" if values else ""
        spread_digits = 2 if self.theirs else digits
        return [self.work(), what, put(self.ours), self.against, put(self.theirs),
                f"{statistics.median(judged):.2f}" if self.theirs else "",
                f"{min(judged):.{spread_digits}f}-{max(judged):.{spread_digits}f}", f"{self.other_cores:.1f}",
                str(self.target or ""), self.verdict()]

    def as_json(self):
        what, unit, _digits = KINDS[self.kind]
        return {"row": self.row, "title": self.title, "point": self.point, "kind": self.kind, "what": what,
                "unit": unit, "quipu": self.ours, "against": self.against, "theirs": self.theirs,
                "judged": self.judged(), "median": statistics.median(self.judged()),
                "target": self.target and str(self.target), "verdict": self.verdict(),
                "notes": [*filter(None, (self.note, self.doubt))], "other_cores": round(self.other_cores, 2)}


HEAD = ["work", "figure", "Quipu", "against", "theirs", "ratio", "spread", "others", "target", "verdict"]
LEFT = {"work", "figure", "against"}


def table(figures):
    """Markdown that is also readable as it is."""
    lines = [figure.cells() for figure in figures]
    widths = [max(map(len, column)) for column in zip(HEAD, *lines)]

    def put(line):
        return "| " + " | ".join(cell.ljust(width) if head in LEFT else cell.rjust(width)
                                 for head, cell, width in zip(HEAD, line, widths)) + " |"

    rule = "|" + "|".join("-" * (width + 2) if head in LEFT else "-" * (width + 1) + ":"
                          for head, width in zip(HEAD, widths)) + "|"
    notes = [f"{figure.work()}: {text}." for figure in figures
             for text in (figure.note, figure.doubt) if text]
    return "\n".join([put(HEAD), rule, *map(put, lines), *([""] if notes else []), *notes])
