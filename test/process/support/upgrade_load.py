# SPDX-License-Identifier: Apache-2.0
"""Applications that run during an upgrade. Each remembers its replies, and checks the nodes against them."""
import collections
import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from typing import NamedTuple

import redis

from holds import keys_of, released_source
from support.budgets import DAY
from support.levels import connect_at
from waiting import eventually

LEVELS = "local", "fresh", "exact", "strict"
LINEARIZABLE = "exact", "strict"
TTL_S, TTL_MS = 3600, 3_600_000
YESTERDAY = (int(time.time()) // 86400 - 1) * DAY


class Interrupted(Exception):
    """The request's node was being restarted, so the client does not know the outcome."""


class Balancer:
    """Sends each request to a random node. It does not wait for the requests of a node that stops."""

    tags = itertools.count()

    def __init__(self, shard, nodes):
        self.nodes, self.serving, self.tag = nodes, list(nodes), f"{{{shard.key(f'app{next(self.tags)}-')}}}"
        self.clients = {(node, level): connect_at(node, level, socket_timeout=30)
                        for node in nodes for level in LEVELS}

    def remove(self, node):
        self.serving = [other for other in self.serving if other is not node]

    def add(self, node):
        if node in self.nodes:
            self.serving = [*self.serving, node]

    def attempt(self, node, level, function):
        """Only a node that is restarting may fail a request."""
        try:
            return function(self.clients[node, level])
        except redis.RedisError as error:
            is_closing = isinstance(error, (redis.ConnectionError, redis.WatchError)) or any(
                text in str(error) for text in ("Server is shutting down", "MOVED", "NOREPLICAS", "UNCONFIRMED"))
            if is_closing and node not in self.serving:
                raise Interrupted from error
            raise AssertionError(f"{node.id} failed a request under {level}") from error

    def send(self, level, *command, node=None):
        """For commands that are safe to resend."""
        while True:
            try:
                return self.attempt(node or random.choice(self.serving), level,
                                    lambda client: client.execute_command(*command))
            except Interrupted:
                node = None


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

        def has_counted_once():
            usage = client.execute_command("QUIPU.USAGE", self.meter, YESTERDAY, YESTERDAY + DAY, "STEP", "day")
            assert (int(client.get(self.key)), usage[usage.index("total") + 1]) == (len(self.done), 3 * len(self.done))
            return True
        eventually(has_counted_once, 20, "the duplicates of resent requests are corrected")
        assert 0 < client.ttl(self.key) <= TTL_S and 0 < client.ttl(self.meter) <= TTL_S
        assert self.level not in LINEARIZABLE or len(set(self.values)) == len(self.values)
        self.check_remembered(node, self.done[::10])


LIMIT, REQUESTS_PER_KEY = 3, 5
TWO_LIMITS = """for _, key in ipairs(KEYS) do
  if tonumber(redis.call('GET', key) or 0) >= tonumber(ARGV[1]) then return 0 end
end
for _, key in ipairs(KEYS) do
  if redis.call('INCR', key) == 1 then redis.call('EXPIRE', key, ARGV[2]) end
end
return 1"""


def admit_by_script(client, key, _):
    return client.eval(TWO_LIMITS, 2, key, f"{key}:team", LIMIT, TTL_S) == 1


def admit_by_transaction(client, key, _):
    while True:
        with client.pipeline() as batch:
            batch.watch(key)
            if int(batch.get(key) or 0) >= LIMIT:
                return False
            batch.multi()
            try:
                return bool(batch.incr(key).expire(key, TTL_S).incr(f"{key}:team").expire(f"{key}:team", TTL_S)
                            .execute())
            except redis.WatchError as error:
                if "ConnectionError" in str(error):
                    raise


def admit_by_bound(client, key, number):
    return client.execute_command("INCREX", key, "UBOUND", LIMIT, "EX", TTL_S, "ENX", "ID", number)[1] == 1


def admit_by_limit(client, key, _):
    return client.execute_command("QUIPU.LIMIT", key, LIMIT, "366d")[0] == 1


def admit_by_budget(client, key, number):
    return client.execute_command("QUIPU.BUDGET", "RESERVE", key, number, 1, TTL_MS, "CAP", LIMIT) == ["held"]


def read_counter(client, key):
    count = int(client.get(key) or 0)
    assert count == 0 or 0 < client.ttl(key) <= TTL_S, key
    return count


def read_both(client, key):
    count = read_counter(client, key)
    assert read_counter(client, f"{key}:team") == count, key
    return count


# For each way to admit a request, the function that reads how many requests a key has counted.
WAYS = {
    admit_by_script: read_both,
    admit_by_transaction: read_both,
    admit_by_bound: read_counter,
    admit_by_limit: lambda client, key: sum(map(int, client.hvals(key))),
    admit_by_budget: lambda client, key: int(client.execute_command("QUIPU.BUDGET", "GET", key)[1]),
}


class Limiter:
    """Sends each key more requests than its limit admits. An interrupted request is not resent."""

    def __init__(self, balancer, level):
        self.balancer, self.level = balancer, level
        self.numbers, self.done, self.replies = itertools.count(), [], []
        self.ways = [way for way in WAYS if way is not admit_by_budget or level == "strict"]

    def admit(self, way, key, number, node):
        try:
            return self.balancer.attempt(node, self.level, lambda client: way(client, key, number))
        except Interrupted:
            return None

    def request(self):
        number = next(self.numbers)
        for way in self.ways:
            key = f"{self.balancer.tag}:{self.level}:{way.__name__}:{number // REQUESTS_PER_KEY}"
            self.replies.append((way, key, self.admit(way, key, number, random.choice(self.balancer.serving))))
        self.done.append(number)

    def check(self, node):
        outcomes = collections.defaultdict(collections.Counter)
        for way, key, is_admitted in self.replies:
            outcomes[way, key][is_admitted] += 1
        assert {way for (way, _), seen in outcomes.items() if seen[True]} == set(self.ways)
        self.balancer.send("fresh", "GET", self.balancer.tag, node=node)  # fetches the other nodes' writes
        client = self.balancer.clients[node, "local"]
        for (way, key), seen in outcomes.items():
            count = WAYS[way](client, key)
            assert seen[True] <= count <= seen[True] + seen[None], (way, key, seen)
            assert count >= LIMIT or not seen[False], (way, key, seen)
            assert count <= LIMIT or self.level not in LINEARIZABLE, (way, key, seen)


CREDIT, HOLD, COST = 1_000_000, 5, Decimal("0.25")
# The steps that follow a reservation, each with its reply.
ENDINGS = (
    ((("settle", COST), "settled"),),
    ((("release",), "released"),),
    ((("renew", 2 * TTL_MS), "held"), (("settle", COST), "settled")),
)


def at_once(function, items):
    """Concurrent `strict` commands share a vote, so this is much faster than a loop."""
    with ThreadPoolExecutor(12) as pool:
        return list(pool.map(function, items))


class Hold(NamedTuple):
    id: int
    ending: tuple


class Spender:
    """Spends a budget on which the scripts of releases 0.5.0 and 0.9.0 have stored holds before the upgrade.

    Beside its short requests, it keeps holds open across the restarts, for each way to begin and to end them."""

    def __init__(self, balancer):
        self.balancer, self.name = balancer, f"{balancer.tag}:budget"
        self.scripts = "", released_source("0.5.0"), released_source("0.9.0")
        self.numbers, self.done, self.ended = itertools.count(), [], []
        self.payment = Hold("payment", ())
        eventually(lambda: self.step(self.payment, "topup", CREDIT, script=self.scripts[2]) == "credited", 20,
                   "the region has a majority")
        self.open = [hold for node in (*balancer.nodes, balancer.nodes[0])
                     for hold in self.open_holds(node, self.scripts)]

    def step(self, hold, step, *arguments, node=None, script=""):
        if script:
            keys, cap = (f"{self.name}:request:{hold.id}", *keys_of([self.name])), [0] * (step == "reserve")
            words = "EVAL", script, len(keys), *keys, step, *arguments, *cap
        else:
            words = "QUIPU.BUDGET", step, self.name, hold.id, *arguments
        return self.balancer.send("strict", *map(str, words), node=node)[0]

    def reserve(self, script, ending, node=None):
        hold = Hold(next(self.numbers), ending)
        assert self.step(hold, "reserve", HOLD, TTL_MS, node=node, script=script) == "held"
        return hold

    def end(self, hold, node=None):
        for words, state in hold.ending:
            assert self.step(hold, *words, node=node) == state
        self.ended.append(hold)

    def resend(self, hold, node):
        words, state = hold.ending[-1]
        assert self.step(hold, *words, node=node) == self.step(hold, "reserve", HOLD, TTL_MS, node=node) == state

    def request(self):
        hold = self.reserve("", random.choice(ENDINGS))
        self.end(hold)
        self.done.append(hold)

    def open_holds(self, node, scripts=("",)):
        return at_once(lambda way: self.reserve(*way, node), itertools.product(scripts, ENDINGS))

    def end_holds(self, node, holds):
        """Ends them on one node, and resends their steps to the next."""
        nodes = self.balancer.nodes
        at_once(lambda hold: self.end(hold, node), holds)
        at_once(lambda hold: self.resend(hold, nodes[(nodes.index(node) + 1) % len(nodes)]), holds)
        self.open = [hold for hold in self.open if hold not in holds]

    def hand_over(self, upgraded):
        """The upgraded node ends holds of the previous release, and the node that is upgraded last ends new ones."""
        self.end_holds(upgraded, self.open[:len(self.scripts) * len(ENDINGS)])
        self.end_holds(self.balancer.nodes[-1], self.open_holds(upgraded))
        self.open += self.open_holds(upgraded)

    def check(self, node):
        assert self.step(self.payment, "topup", CREDIT, node=node) == "credited"
        at_once(lambda hold: self.resend(hold, node), self.ended[::len(self.ended) // 24 + 1])
        spent = COST * sum(hold.ending[-1][1] == "settled" for hold in self.ended)
        held = HOLD * len(self.open)
        balance = self.balancer.send("strict", "QUIPU.BUDGET", "GET", self.name, node=node)
        assert list(map(Decimal, balance)) == [spent, held, CREDIT - spent - held, 0]
        assert self.step(Hold("too-much", ()), "reserve", CREDIT - spent - held + 1, 1000, node=node) == "refused"


TOKENS, RATE_LIMIT = 7, 1_000_000


class Payer:
    """Sends paid requests, each of which counts in a budget, a rate limit and a meter, and resends older ones.

    It also has holds that the previous release has granted, and settles one after each restart."""

    def __init__(self, balancer):
        self.balancer, self.name = balancer, f"{balancer.tag}:paid"
        self.limit = "LIMIT", f"{self.name}-rate", RATE_LIMIT, "366d"
        self.meter = "METER", f"{self.name}-tokens", TOKENS
        self.numbers, self.done, self.settled = itertools.count(), [], []
        assert self.step("TOPUP", "payment", CREDIT) == "credited"
        self.open = [f"job-{number}" for number in range(len(balancer.nodes) + 2)]
        for job in self.open:
            assert self.step("RESERVE", job, HOLD, TTL_MS, *self.limit) == "held"

    def step(self, step, *arguments, node=None):
        return self.balancer.send("strict", "QUIPU.BUDGET", step, self.name, *map(str, arguments), node=node)[0]

    def charge(self, number, node=None):
        assert self.step("CHARGE", number, COST, *self.limit, *self.meter, node=node) == "charged"

    def settle(self, job, node):
        assert self.step("SETTLE", job, COST, *self.meter, node=node) == "settled"

    def request(self):
        number = next(self.numbers)
        self.charge(number)
        self.done.append(number)
        self.charge(random.choice(self.done))

    def hand_over(self, upgraded):
        self.settled.append(self.open.pop())
        self.settle(self.settled[-1], upgraded)
        self.resend(self.balancer.nodes[-1], self.done[:3] + self.done[-3:])
        self.resend(upgraded, self.done[:3] + self.done[-3:])

    def resend(self, node, numbers):
        at_once(lambda number: self.charge(number, node), numbers)
        at_once(lambda job: self.settle(job, node), self.settled)
        assert self.step("TOPUP", "payment", CREDIT, node=node) == "credited"

    def check(self, node):
        self.resend(node, self.done[::len(self.done) // 24 + 1])
        paid, held = len(self.done) + len(self.settled), HOLD * len(self.open)
        balance = self.balancer.send("strict", "QUIPU.BUDGET", "GET", self.name, node=node)
        assert list(map(Decimal, balance)) == [COST * paid, held, CREDIT - COST * paid - held, 0]
        client = self.balancer.clients[node, "strict"]
        assert sum(map(int, client.hvals(self.limit[1]))) == paid + len(self.open)
        usage = client.execute_command("QUIPU.USAGE", self.meter[1], YESTERDAY, YESTERDAY + 3 * DAY, "STEP", "day")
        assert usage[usage.index("total") + 1] == TOKENS * paid
