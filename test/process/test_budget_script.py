# SPDX-License-Identifier: Apache-2.0
"""The built-in steps answer as holds.lua does, and share a budget with it and with its copy from release 0.6.0.

One random history runs in three databases: by the script alone, by the built-in steps alone, and by all three."""
import collections
import random
import re
from typing import NamedTuple

import pytest

from holds import SOURCE, released_source
from raw_resp import Raw
from releases import listed_commits
from support.budgets import HOUR, start
from waiting import pass_time

NAMES = b"a", b"b", b'q" \\/\n\0\x7f\xff', b"b:spent"
AMOUNTS = 0, 1, 1, 2, "2.0", "0.000000000001", "1.5e1", 7, 40, "0.0000000000015"
BAD_AMOUNTS = -1, "1e15", "much", ""


class Step(NamedTuple):
    step: str
    names: tuple
    id: bytes
    operands: tuple = ()
    caps: tuple = ()  # None for a budget without one


def keys_of(names):
    return [name + part for name in names for part in (b":spent", b":entries", b":sums")]


def connect(node, db):
    client = Raw(node.host, node.port)
    client.ask("SELECT", db)
    return client


class Script:
    def __init__(self, client, source):
        self.client, self.sha = client, client.ask("SCRIPT", "LOAD", source).split()[1]

    def run(self, s):
        """The script has no step without a cap, so this passes 0 and then restores the stored one.

        It does so after a refusal too, whose caps only the script stores."""
        keys = s.names[0] + b":request:" + s.id, *keys_of(s.names)
        kept = {name: self.client.ask("HGET", name + b":sums", "cap").split()[1:] or [0] for name in s.names}
        reply = self.client.ask("EVALSHA", self.sha, len(keys), *keys, s.step, *s.operands, *(c or 0 for c in s.caps))
        for name, cap in zip(s.names, s.caps):
            if cap is None or b"refused" in reply:
                self.client.ask("HSET", name + b":sums", "cap", *kept[name])
        return reply

    def read(self, name):
        return self.client.ask("EVALSHA", self.sha, 3, *keys_of([name]), "balance", "")


class BuiltIn(NamedTuple):
    client: Raw

    def run(self, s):
        options = []
        for name, cap in zip(s.names, s.caps or [None] * len(s.names)):
            options += ["BUDGET", name] + ["CAP", cap] * (cap is not None)
        return self.client.ask("QUIPU.BUDGET", s.step, s.names[0], s.id, *s.operands, *options[2:])

    def read(self, name):
        return self.client.ask("QUIPU.BUDGET", "GET", name)


def outcome(reply):
    """The messages of errors may differ."""
    return reply.split()[0] if reply.startswith(b"-") else reply


class Request:
    """Its steps come in any order, and mostly with the same arguments."""

    def __init__(self, rng, number, runner):
        self.rng, self.id, self.runner = rng, b"id %d" % number, runner
        self.names = tuple(rng.sample(NAMES, rng.choice([1, 1, 2, 3])))
        self.amounts = collections.defaultdict(lambda: rng.choice(AMOUNTS))
        self.is_topup, self.is_new = rng.random() < 0.15, True

    def next_step(self):
        rng, names = self.rng, self.names
        step = rng.choice(["reserve", "renew", "release", "settle", "settle", "refund"])
        if rng.random() < (0.9 if self.is_new or self.is_topup else 0.03):
            step = "reserve" if self.is_new and not self.is_topup else "topup"
        bad_amounts, self.is_new = BAD_AMOUNTS * self.is_new, False  # the script checks the id first
        if rng.random() < 0.3:
            names = names[:1] if rng.random() < 0.8 else (names[0], *rng.sample(sorted({*NAMES} - {names[0]}), 1))
        amount = self.amounts[step] if rng.random() < 0.9 else rng.choice(AMOUNTS + bad_amounts)
        ttl_ms = rng.choice([1, HOUR, HOUR])
        operands = {"reserve": (amount, ttl_ms), "renew": (ttl_ms,), "release": ()}.get(step, (amount,))
        may_omit_cap = isinstance(self.runner, BuiltIn) and amount != 0
        caps = [rng.choice([0, 50, 300, "300.5", *[None] * may_omit_cap]) for _ in names if step == "reserve"]
        return Step(step, names, self.id, operands, tuple(caps))


@pytest.mark.parametrize("standing", [0, 60, 200], ids=["few holds", "around 64 holds", "cached sum"])
def test_random_histories_get_the_replies_of_the_script(cluster, standing):
    node, rng = start(cluster, 1, "--data-dir", "none")[0], random.Random(random.random())
    script, built_in, shared = Script(connect(node, 0), SOURCE), BuiltIn(connect(node, 1)), connect(node, 2)
    released = Script(shared, released_source(listed_commits()["0.6.0"]))
    runners, requests, seen = (BuiltIn(shared), Script(shared, SOURCE), released), [], set()

    def compare(step, runner):
        expected = script.run(step)
        if runner is released and b"was charged" in expected:
            return  # release 0.6.0 would grant this refund
        assert [outcome(other.run(step)) for other in (built_in, runner)] == [outcome(expected)] * 2, (step, expected)
        seen.add(re.search(rb"[a-zA-Z]+", expected)[0].decode())

    for number in range(standing):
        compare(Step("reserve", NAMES, b"standing %d" % number, ("0.01", HOUR), (9,) * 4), rng.choice(runners))
    for number in range(900):
        if not requests or rng.random() < 0.3:
            requests.append(Request(rng, number, rng.choice(runners)))
        request = rng.choice(requests[-rng.choice([1, 5, 40]):])
        step = request.next_step()
        compare(step, request.runner)
        if step.step == "reserve" and step.operands[1] == 1:
            pass_time(0.003)  # the hold expires
        name = rng.choice(step.names)
        assert built_in.read(name) == rng.choice(runners).read(name) == script.read(name), step
    assert seen == {"held", "refused", "expired", "released", "settled", "credited", "refunded", "IDREUSED", "ERR"}
