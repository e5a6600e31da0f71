# SPDX-License-Identifier: Apache-2.0
"""A sharded cluster of the previous release upgrades node by node while clients count at every level and use budgets.

test_versions.py has the same upgrade without shards, for every data type."""
import contextlib
import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal

import redis

from cluster import wait_digests
from holds import connect, keys_of, released_source
from releases import previous_release
from sharding import all_nodes, new_shards, run_shards, wait_routes
from test_versions import DAY_MS, upgrade
from waiting import SLOW, eventually

LEVELS = "local", "fresh", "exact", "strict"
TTL_S, CREDIT, STANDING_HOLD, COST = 600, 1_000_000, 500, Decimal("0.25")
YESTERDAY = (int(time.time()) // 86400 - 1) * DAY_MS
# A busy machine must not look like a failure, after which `fresh` and `exact` promise less.
TIMEOUTS = "--barrier-timeout-ms", 10_000, "--peer-timeout-ms", 20_000, "--backoff-min-ms", 50, "--backoff-max-ms", 400


class Balancer:
    """Sends each request to a random node of one shard. It does not wait for the requests of a node that stops."""

    def __init__(self, shard):
        self.shard, self.tag, self.serving = shard, f"{{{shard.key()}}}", list(shard.nodes)
        self.clients = {(node, level): connect(node, level, socket_timeout=30)
                        for node in shard.nodes for level in LEVELS}

    def send(self, level, *command, nodes=None):
        """Resends a command only if its node is restarting, or if `strict` reports that it has no majority yet."""
        deadline = time.monotonic() + 20 * SLOW
        while True:
            node = random.choice(nodes or self.serving)
            try:
                return self.clients[node, level].execute_command(*command)
            except redis.RedisError as error:
                lacks_majority = level == "strict" and str(error).startswith(("NOREPLICAS", "UNCONFIRMED"))
                is_closing = isinstance(error, redis.ConnectionError) or "Server is shutting down" in str(error)
                is_restarting = (is_closing or str(error).startswith("MOVED")) and node not in self.serving
                if not (lacks_majority or is_restarting) or time.monotonic() > deadline:
                    raise


class Counter:
    """Increments a counter and records an event, each with an id."""

    def __init__(self, balancer, level):
        self.balancer, self.level = balancer, level
        self.key, self.meter = f"{balancer.tag}:{level}", f"{balancer.tag}:{level}:meter"
        self.numbers, self.done, self.values = itertools.count(), [], []

    def commands(self, number):
        return (("INCREX", self.key, "EX", TTL_S, "ID", number),
                ("QUIPU.RECORD", self.meter, 3, "AT", YESTERDAY, "ID", number), ("EXPIRE", self.meter, TTL_S))

    def request(self):
        number = next(self.numbers)
        (value, _, is_replay), _, _ = [self.balancer.send(self.level, *words) for words in self.commands(number)]
        self.done.append(number)
        if not is_replay:
            self.values.append(value)
        if self.level != "local":
            acknowledged = len(self.done)
            assert int(self.balancer.send(self.level, "GET", self.key)) >= acknowledged, self.level

    def check_remembered(self, node, numbers):
        client = self.balancer.clients[node, self.level]
        for number in numbers:
            increment, record, _ = self.commands(number)
            assert (client.execute_command(*increment)[2], client.execute_command(*record)) == (1, 0)

    def check(self, node):
        client = self.balancer.clients[node, "fresh"]
        usage = client.execute_command("QUIPU.USAGE", self.meter, YESTERDAY, YESTERDAY + DAY_MS, "STEP", "day")
        assert (int(client.get(self.key)), usage[usage.index("total") + 1]) == (len(self.done), 3 * len(self.done))
        assert 0 < client.ttl(self.key) <= TTL_S and 0 < client.ttl(self.meter) <= TTL_S
        assert self.level in ("local", "fresh") or len(set(self.values)) == len(self.values)
        self.check_remembered(node, self.done[::10])


class Spender:
    """Alternates between an application's copy of the script of release 0.5.0 and the built-in commands."""

    def __init__(self, balancer):
        self.balancer, self.name, self.source = balancer, f"{balancer.tag}:budget", released_source()
        self.numbers, self.done = itertools.count(), []
        assert self.script("payment", "topup", CREDIT) == ["credited"]
        assert self.script("standing", "reserve", STANDING_HOLD, TTL_S * 1000, 0) == ["held"]

    def script(self, request, *arguments):
        keys = f"{self.name}:request:{request}", *keys_of([self.name])
        return self.balancer.send("strict", "EVAL", self.source, len(keys), *keys, *map(str, arguments))

    def built_in(self, step, *arguments, nodes=None):
        return self.balancer.send("strict", "QUIPU.BUDGET", step, self.name, *map(str, arguments), nodes=nodes)

    def request(self):
        number = next(self.numbers)
        if number % 2:
            replies = self.built_in("RESERVE", number, 1, TTL_S * 1000), self.built_in("SETTLE", number, COST)
        else:
            replies = self.script(number, "reserve", 1, TTL_S * 1000, 0), self.script(number, "settle", COST)
        assert replies == (["held"], ["settled"])
        self.done.append(number)

    def check(self, node):
        assert self.script("payment", "topup", CREDIT) == ["credited"]
        assert self.script(0, "settle", COST) == ["settled"]
        spent = COST * len(self.done)
        available = CREDIT - STANDING_HOLD - spent
        assert list(map(Decimal, self.built_in("GET", nodes=[node]))) == [spent, STANDING_HOLD, available, 0]
        assert self.built_in("RESERVE", "too-much", available + 1, 1000, nodes=[node])[0] == "refused"


@contextlib.contextmanager
def load(workloads):
    """Two clients run each workload. Yields a function that waits until every workload has made progress."""
    over = threading.Event()

    def run(workload):
        while not over.wait(0.01):
            workload.request()

    def progress():
        goals = [len(workload.done) + 6 for workload in workloads]
        eventually(lambda: any(run.done() for run in runs) or
                   all(len(workload.done) >= goal for workload, goal in zip(workloads, goals)), 60, "clients go on")
        for run in runs:
            if run.done():
                run.result()

    with ThreadPoolExecutor(2 * len(workloads)) as pool:
        runs = [pool.submit(run, workload) for workload in workloads * 2]
        try:
            progress()
            yield progress
        finally:
            over.set()
    for finished in runs:
        finished.result()


def test_sharded_cluster_upgrades_under_load_at_every_level(cluster):
    shards = new_shards(cluster, 2, 3, *TIMEOUTS)
    for node in all_nodes(shards):
        node.program = previous_release()
    run_shards(shards)
    balancers = [Balancer(shard) for shard in shards]
    counters = [Counter(balancer, level) for balancer in balancers for level in LEVELS]
    workloads = counters + [Spender(balancer) for balancer in balancers]

    with load(workloads) as progress:
        for position, balancer in itertools.product(range(3), balancers):
            node = balancer.shard.nodes[position]
            balancer.serving = [other for other in balancer.serving if other is not node]
            upgrade(node)
            wait_routes(shards, 30)
            for counter in counters:
                if counter.balancer is balancer:
                    counter.check_remembered(node, counter.done[:3])
            balancer.serving = list(balancer.shard.nodes)
            progress()

    for workload in workloads:
        for node in workload.balancer.shard.nodes:
            workload.check(node)
    for shard in shards:
        wait_digests(shard.nodes)
    assert not any(node.log_lines("broken|divergent|rolled back") for node in all_nodes(shards))
