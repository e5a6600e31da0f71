# SPDX-License-Identifier: Apache-2.0
"""A table of the budget steps that take limits or meters, with what each adds to a prepared budget."""
from typing import NamedTuple

from support.budgets import DAY, HOUR, limit, meter, metered, used


class Counts(NamedTuple):
    """A budget, its two limits and its two meters."""
    spent: float = 0
    held: float = 0
    requests: int = 0
    tokens: int = 0
    cost: float = 0
    calls: float = 0


class Step(NamedTuple):
    name: str
    operands: tuple
    state: str
    kinds: tuple
    effect: Counts

    def parts(self, budget="a"):
        parts = {"limits": [limit(f"{budget}:requests"), limit(f"{budget}:tokens", cost=7)],
                 "meters": [meter(f"{budget}:cost", self.operands[1]), meter(f"{budget}:calls")]}
        return {kind: parts[kind] for kind in self.kinds}

    def send(self, api, budget="a", **options):
        return api.call(self.name, budget, *self.operands, **self.parts(budget) | options)

    def applied_to(self, before):
        return Counts(*map(sum, zip(before, self.effect)))


CHARGE, RESERVE, SETTLE, REFUND = STEPS = (
    Step("charge", ("fee", 2), "charged", ("limits", "meters"), Counts(2, 0, 1, 7, 2, 1)),
    Step("reserve", ("next", 6, HOUR), "held", ("limits",), Counts(held=6, requests=1, tokens=7)),
    Step("settle", ("job", 3), "settled", ("limits", "meters"), Counts(3, -5, 1, 7, 3, 1)),
    Step("refund", ("paid", 4), "refunded", ("meters",), Counts(spent=-4, cost=-4, calls=-1)))


def prepare(api, budget="a"):
    """Gives the budget credit, a hold to settle and a cost to refund."""
    assert [api.topup(budget, "pay", 100), api.reserve(budget, "job", 5, DAY), api.charge(budget, "paid", 10)] == [
        "credited", "held", "charged"]
    return api


def counts(node, api, budget="a", db=0):
    """The strict read comes first, so that the node has every acknowledged step."""
    return Counts(*api.balance(budget)[:2], *(used(node, f"{budget}:{name}", db) for name in ("requests", "tokens")),
                  *(metered(node, f"{budget}:{name}", db) for name in ("cost", "calls")))
