# SPDX-License-Identifier: Apache-2.0
"""Random steps of the holds script on both sides of partitions, compared with what the application was told."""
import os
import random
from dataclasses import dataclass
from decimal import Decimal
from typing import Optional

import pytest

from cluster import Cluster, wait_mesh
from holds import Clock, Holds, amount_below
from support.hosts import cut, start_hosts  # noqa: F401 (fixture)
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually

SEEDS = os.environ.get("HOLDS_SEEDS", "1").split(",")
CAP = 1000
TTL_MS = 1000


@dataclass
class Request:
    """What the application has sent and been told."""
    id: str
    budgets: list
    amount: Decimal
    cost: Decimal
    expires_ms: int = 0
    closed_by: Optional[str] = None

    def send(self, holds, name):
        arguments = {"reserve": (self.amount, TTL_MS, *[CAP] * len(self.budgets)), "renew": (TTL_MS,), "release": (),
                     "settle": (self.cost,)}[name]
        if holds.step(self.id, self.budgets, name, *arguments) == "held":
            self.expires_ms = holds.clock.now_ms + TTL_MS
        if name in ("release", "settle") and self.closed_by != "settle":
            self.closed_by = name


def expected_status(budget, requests, topups, now_ms):
    requests = [request for request in requests if budget in request.budgets]
    spent = sum(request.cost for request in requests if request.closed_by == "settle")
    held = sum(request.amount for request in requests if not request.closed_by and request.expires_ms > now_ms)
    return spent, held, CAP + sum(topups.values()) - spent - held


def start_sides(start_hosts, clock):  # noqa: F811
    nodes = start_hosts(2, *Cluster.QUICK)
    for node in nodes:
        node.wait_ready()
    sides = [Holds(node, clock=clock) for node in nodes]
    for holds in sides:
        holds.status("a")  # loads the script
    return nodes, sides


def replicate(sides):
    for holds in sides:
        holds.client.incr("marker")
        assert holds.client.wait(1, 30_000) == 1


def test_one_side_replaces_holds_without_changing_their_number(start_hosts):  # noqa: F811
    nodes, (left, right) = start_sides(start_hosts, Clock())
    for request in "old1", "old2":
        left.step(request, ["a"], "reserve", 1, TTL_MS, CAP)
    replicate([left])
    with cut(*nodes):
        for request in "old1", "old2":
            left.step(request, ["a"], "release")
        for holds, request in (left, "new1"), (left, "new2"), (right, "new3"):
            holds.step(request, ["a"], "reserve", 10, TTL_MS, CAP)
    replicate([left, right])
    assert left.status("a").held == right.status("a").held == 30


@pytest.mark.parametrize("seed", SEEDS)
def test_steps_on_both_sides_of_a_partition_merge(start_hosts, seed):  # noqa: F811
    rng, clock, requests, topups = random.Random(seed), Clock(), [], {}
    nodes, sides = start_sides(start_hosts, clock)

    def act(holds):
        clock.now_ms += rng.randrange(1, 40)
        if rng.random() < 0.1:
            name = f"pay{rng.randrange(len(topups) + 1)}"
            holds.step(name, ["a", "b"], "topup", topups.setdefault(name, amount_below(rng, 10)))
        elif rng.random() < 0.4 or not requests:
            budgets = rng.choice([["a"], ["b"], ["a", "b"]])
            requests.append(Request(f"r{len(requests)}", budgets, amount_below(rng, 100), amount_below(rng, 2)))
            requests[-1].send(holds, "reserve")
        else:
            request, name = rng.choice(requests[-12:]), rng.choice(["reserve", "renew", "release", "settle", "settle"])
            for side in sides if rng.random() < 0.4 else [holds]:
                request.send(side, name)

    def is_as_expected():
        for holds in sides:
            for budget in "a", "b":
                assert holds.status(budget, CAP) == expected_status(budget, requests, topups, clock.now_ms)
        return True

    for length in rng.sample([2, 4, 8, 16, 40, 100], 6):
        with cut(*nodes):
            for _ in range(length):
                act(rng.choice(sides))
        replicate(sides)
        wait_mesh(nodes)
        # A side that had not seen a hold could not end it. It lasts until it expires, or until a retry such as this.
        for request in requests:
            if request.closed_by and request.expires_ms > clock.now_ms:
                request.send(sides[0], request.closed_by)
        replicate(sides)
        eventually(is_as_expected, 15)
    clock.now_ms += TTL_MS
    assert is_as_expected()
    assert sum(node.metric("quipu_duplicates_corrected_total") for node in nodes) > 0
