# SPDX-License-Identifier: Apache-2.0
"""Clients of redis-py and ioredis spend one budget through kills, freezes and partitions.

Holds are large and costs small, so the budget is nearly exhausted throughout, and a hold too many exceeds it.
"""
import contextlib
import itertools
import json
import os
import random
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from decimal import Decimal

import pytest
import redis

from cluster import Cluster
from holds import SCRIPT, SOURCE, Holds, amount_below, connect, keys_of
from npm_clients import start_node_js
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from test_partition import network  # noqa: F401 (fixture)
from waiting import SLOW, eventually

SEEDS = os.environ.get("HOLDS_SEEDS", "1").split(",")
LEVEL = os.environ.get("HOLDS_LEVEL", "strict")  # with `exact`, the test must fail
BUDGET = 10
TTL_S = 2 * SLOW
TIMEOUT_S = 0.7 * SLOW
LOST_REPLIES = 0.2
RETRYABLE = ("NOREPLICAS", "UNCONFIRMED", "LOADING")


class RedisPy:
    """`run` returns the reply, or None if the step has to be retried."""

    def __init__(self, nodes):
        self.clients = {(node, level): connect(node, level, socket_timeout=TIMEOUT_S, socket_connect_timeout=TIMEOUT_S)
                        for node in nodes for level in (LEVEL, "exact", "local")}
        self.script = self.clients[nodes[0], LEVEL].register_script(SOURCE)

    def run(self, node, level, keys, arguments):
        try:
            return self.script(keys, arguments, self.clients[node, level])
        except (redis.ConnectionError, redis.TimeoutError):
            return None
        except redis.ResponseError as error:
            return check_retryable(str(error))

    def close(self):
        for client in self.clients.values():
            client.connection_pool.disconnect()


class Ioredis:
    def __init__(self, nodes):
        self.process = start_node_js("holds.js", str(SCRIPT), str(TIMEOUT_S * 1000), stdin=subprocess.PIPE,
                                     stdout=subprocess.PIPE)

    def run(self, node, level, keys, arguments):
        print(json.dumps([node.id, level, keys, arguments]), file=self.process.stdin, flush=True)
        answer = json.loads(self.process.stdout.readline())
        return check_retryable(answer["error"]) if answer.get("error") else answer.get("reply")

    def close(self):
        self.process.kill()
        self.process.communicate()


def check_retryable(error):
    if not error.startswith(RETRYABLE) and "writes are refused" not in error:
        raise RuntimeError(error)


@dataclass
class Hold:
    """The client could rely on it from `granted` to `ends`, and settled for `cost`."""
    amount: Decimal
    granted: float
    ends: float
    cost: Decimal = Decimal(0)
    covered: Decimal = Decimal(0)  # the part of the cost that every later grant had to take into account


class History:
    def __init__(self):
        self.holds, self.topups, self.refusals, self.late_retries = [], [(0, BUDGET)], [], []

    def check_budget_was_never_exceeded(self):
        for now in (hold.granted for hold in self.holds):
            budget = sum(amount for sent, amount in self.topups if sent <= now)
            held = [hold for hold in self.holds if hold.granted <= now < hold.ends]
            used = sum(hold.amount for hold in held) + sum(hold.covered for hold in self.holds if hold.ends <= now)
            assert used <= budget, f"{used} of {budget} is granted at {now}: {held}"


class Spender:
    def __init__(self, library, nodes, seed, history):
        self.client, self.nodes, self.history = library(nodes), nodes, history
        self.seed, self.rng = seed, random.Random(seed)

    def send(self, request, *arguments, level=LEVEL):
        """Retries on random nodes, also after some replies. Returns the outcome, and when that attempt was sent."""
        deadline = time.monotonic() + 60 * SLOW
        while time.monotonic() < deadline:
            sent = time.monotonic()
            reply = self.client.run(self.rng.choice(self.nodes), level, [request, *keys_of(["b"])],
                                    [str(argument) for argument in arguments])
            if reply and self.rng.random() > LOST_REPLIES:
                return reply[0], sent
        raise RuntimeError(f"no node acknowledges {request} {arguments}")

    def spend(self, request, stop):
        rng, ttl_ms = self.rng, int(TTL_S * 1000)
        amount = 2 + amount_below(rng, 2) if rng.random() < 0.8 else amount_below(rng, 0.002)
        outcome, sent = self.send(request, "reserve", amount, ttl_ms, 0)
        if outcome != "held":
            assert outcome == "refused"
            self.history.refusals.append(request)
            self.send(request, "release")  # an earlier attempt may have succeeded
            return
        hold = Hold(amount, time.monotonic(), sent + TTL_S - 0.01)
        self.history.holds.append(hold)
        stop.wait(rng.random() * 0.3)  # the work
        if rng.random() < 0.2:
            outcome, sent = self.send(request, "renew", ttl_ms)
            if outcome == "held":
                hold.ends = sent + TTL_S - 0.01
        if rng.random() < 0.05:
            return  # abandoned
        if rng.random() < 0.2:
            hold.ends = min(hold.ends, time.monotonic())
            assert self.send(request, "release")[0] == "released"
        else:
            hold.cost = amount_below(rng, 0.004)
            expires, hold.ends = hold.ends, min(hold.ends, time.monotonic())
            level = rng.choice([LEVEL, LEVEL, "exact", "local"])
            assert self.send(request, "settle", hold.cost, level=level)[0] == "settled"
            if level == LEVEL and time.monotonic() < expires:
                hold.covered = min(hold.cost, amount)
            if level == LEVEL and rng.random() < 0.5:
                self.history.late_retries.append(self.send(request, "reserve", amount, ttl_ms, 0)[0])

    def run(self, stop):
        with contextlib.closing(self.client):
            for number in itertools.count():
                if stop.wait(0.02):
                    return
                if self.rng.random() < 0.05:
                    amount = amount_below(self.rng, 0.1)
                    self.history.topups.append((time.monotonic(), amount))
                    assert self.send(f"pay:{self.seed}:{number}", "topup", amount)[0] == "credited"
                self.spend(f"request:{self.seed}:{number}", stop)


@contextlib.contextmanager
def killed(node, nodes):
    node.kill()
    yield
    node.start()


@contextlib.contextmanager
def frozen(node, nodes):
    node.freeze()
    yield
    node.thaw()


@pytest.mark.parametrize("seed", SEEDS)
def test_budget_is_never_exceeded_and_every_cost_counts_once(start_hosts, seed):  # noqa: F811
    nodes = start_hosts(3, *Cluster.QUICK)
    for node in nodes:
        node.wait_ready()
    rng, history, stop = random.Random(seed), History(), threading.Event()
    spenders = [Spender(library, nodes, f"{seed}:{number}", history)
                for number, library in enumerate([RedisPy] * 6 + [Ioredis] * 2)]
    spenders[0].send("first-payment", "topup", BUDGET)

    def await_grants(count):
        target = len(history.holds) + count
        eventually(lambda: len(history.holds) >= target or any(run.done() for run in runs), 60, "holds are granted")

    with ThreadPoolExecutor(len(spenders)) as pool:
        runs = [pool.submit(spender.run, stop) for spender in spenders]
        try:
            for fault in rng.sample([killed, frozen, isolated] * 2, 6):
                await_grants(8)
                with fault(rng.choice(nodes), nodes):
                    await_grants(15)
            await_grants(8)
        finally:
            stop.set()
    for run in runs:
        run.result()
    history.check_budget_was_never_exceeded()
    assert set(history.late_retries) == {"settled"}
    assert history.refusals and any(hold.cost > hold.amount for hold in history.holds)

    spent = sum(hold.cost for hold in history.holds)
    expected = spent, 0, sum(amount for _, amount in history.topups) - spent
    readers = [Holds(node, "exact") for node in nodes]

    def is_exact():
        assert [node.metric("quipu_duplicates_waiting") for node in nodes] == [0] * 3
        assert [reader.status("b") for reader in readers] == [expected] * 3
        return True
    eventually(is_exact, 30)
    print(f"{len(history.holds)} holds, {len(history.refusals)} refusals, {len(history.topups)} top-ups")
