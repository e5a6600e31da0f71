# SPDX-License-Identifier: Apache-2.0
"""Random steps of the holds script on both sides of partitions, compared with what the application was told.

Some steps use the script of release 0.5.0."""
import os
import random
from dataclasses import dataclass
from decimal import Decimal
from typing import Optional

import pytest
import redis

from cluster import Cluster, wait_mesh
from holds import Clock, Holds, amount_below, in_harness, keys_of, released_source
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
    refunded: Decimal = Decimal(0)

    def send(self, holds, name):
        arguments = {"reserve": (self.amount, TTL_MS, *[CAP] * len(self.budgets)), "renew": (TTL_MS,), "release": (),
                     "settle": (self.cost,)}[name]
        if holds.step(self.id, self.budgets, name, *arguments) == "held":
            self.expires_ms = holds.clock.now_ms + TTL_MS
        if name in ("release", "settle") and self.closed_by != "settle":
            self.closed_by = name

    def refund(self, holds):
        """A side that lacks the cost may refuse."""
        try:
            assert holds.step(self.id, self.budgets, "refund", self.cost / 2) == "refunded"
            self.refunded = self.cost / 2
        except redis.ResponseError as error:
            assert "cannot refund" in str(error)


def expected_status(budget, requests, topups, now_ms):
    requests = [request for request in requests if budget in request.budgets]
    spent = sum(request.cost - request.refunded for request in requests if request.closed_by == "settle")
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
    released = [Holds(node, clock=clock, source=in_harness(released_source())) for node in nodes]
    for holds in released:
        holds.status("a")

    def any_script(side):
        return released[sides.index(side)] if rng.random() < 0.2 else side

    def act(holds):
        clock.now_ms += rng.randrange(1, 40)
        settled = [request for request in requests if request.closed_by == "settle"]
        if rng.random() < 0.15:
            name = f"pay{rng.randrange(max(0, len(topups) - 2), len(topups) + 1)}"
            any_script(holds).step(name, ["a", "b"], "topup", topups.setdefault(name, amount_below(rng, 10)))
        elif rng.random() < 0.15 and settled:
            rng.choice(settled[-4:]).refund(holds)
        elif rng.random() < 0.4 or not requests:
            budgets = rng.choice([["a"], ["b"], ["a", "b"]])
            requests.append(Request(f"r{len(requests)}", budgets, amount_below(rng, 100), amount_below(rng, 2)))
            requests[-1].send(any_script(holds), "reserve")
        else:
            request, name = rng.choice(requests[-12:]), rng.choice(["reserve", "renew", "release", "settle", "settle"])
            for side in sides if rng.random() < 0.4 else [holds]:
                request.send(any_script(side), name)

    def is_as_expected():
        for holds in sides:
            for budget in "a", "b":
                expected = expected_status(budget, requests, topups, clock.now_ms)
                assert tuple(map(Decimal, holds.run(keys_of([budget]), ["balance", CAP]))) == (*expected, CAP)
                assert holds.status(budget, CAP) == expected
                assert any_script(holds).status(budget, CAP)[1:] == expected[1:]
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
    assert any(request.refunded for request in requests)
    assert sum(node.metric("quipu_duplicates_corrected_total") for node in nodes) > 0
