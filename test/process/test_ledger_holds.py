# SPDX-License-Identifier: Apache-2.0
"""What the ledger adds to the steps of a budget whose plan has renewed under many holds, counted in reads of keys."""
from decimal import Decimal

import pytest

from support.budgets import HOUR, MINUTE, RespBudgets, run_many, start
from support.budgets import clock  # noqa: F401 (fixture)
from support.ledger_consumer import Consumer, due, enable

HOLDS, SHARES = 3000, 3
DATED_HOLDS = 128


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    """The plan has renewed. A third of the holds expires in each of the next three minutes."""
    node = start(cluster, 1, environment=clock.environment)[0]
    enable(node)
    RespBudgets(node).set("a", HOLDS + 100, "hour")
    ttls_ms = [HOUR + (number % SHARES + 1) * MINUTE + number for number in range(HOLDS)]
    run_many(node, (("RESERVE", "a", number, 1, ttl_ms) for number, ttl_ms in enumerate(ttls_ms)))
    clock.advance(HOUR + 30_000)
    return node


def count_reads(node, action):
    def reads():
        stats = node.redis().info("stats")
        return stats["keyspace_hits"] + stats["keyspace_misses"]
    before = reads()
    action()
    return reads() - before


def test_the_reads_of_a_step_do_not_grow_with_the_holds(node, clock):  # noqa: F811
    api = RespBudgets(node)
    for minute in range(SHARES):
        clock.advance(MINUTE)
        assert 0 < count_reads(node, lambda: api.charge("a", "too much", 10 * HOLDS)) < 40
        assert count_reads(node, lambda: due(node)) < 4 * DATED_HOLDS
        assert count_reads(node, lambda number=minute: api.charge("a", f"fee {number}", 1)) < 1024 + 4 * DATED_HOLDS


def test_the_rows_follow_the_holds(node, clock):  # noqa: F811
    api, consumer = RespBudgets(node), Consumer()
    api.charge("a", "first", 1)
    consumer.drain(node)
    for minute in range(SHARES):
        clock.advance(MINUTE)
        provisional = due(node)["a"]["rows"]
        assert api.charge("a", "too much", 10 * HOLDS) == "refused" and api.charge("a", f"fee {minute}", 1) == "charged"
        *lapses, charge = consumer.drain(node)
        assert [(row["at_ms"], row["change"]) for row in lapses] == [
            (row["at_ms"], row["change"]) for row in provisional]
        assert {(row["type"], row["detail"]["of"]) for row in lapses} == {("expiry", "carried")}
        assert sum(Decimal(row["change"]) for row in lapses) == -HOLDS // SHARES
        assert float(charge["balance"]) == sum(api.fields("a", "available", "held"))


def test_reads_follow_old_and_new_holds_as_they_expire(node, clock):  # noqa: F811
    """Only the old holds keep carried credit. No step stores anything between the reads."""
    api, share = RespBudgets(node), HOLDS // SHARES
    ttls_ms = [minute * MINUTE + 30_000 for minute in range(SHARES)]
    run_many(node, (("RESERVE", "a", f"new {number}", "0.5", ttls_ms[number % SHARES]) for number in range(HOLDS)))
    api.reserve("a", "long", 7, HOUR)
    for left in range(SHARES, -1, -1):
        for _ in range(2):
            row = api.info("a")
            assert (float(row["held"]), int(row.get("carried", 0))) == (1.5 * left * share + 7, left * share)
        assert count_reads(node, lambda: api.charge("a", "too much", 10 * HOLDS)) < 40
        clock.advance(MINUTE)


def test_a_read_sees_a_change_among_many_holds(cluster, clock):  # noqa: F811
    """The renewal removes no expired holds below strict, and gives many open ones another rank."""
    node = start(cluster, 1, environment=clock.environment)[0]
    api = RespBudgets(node)
    api.set("a", 10 ** 6, "hour")
    run_many(node, (("RESERVE", "a", number, number, 2 * HOUR + number * MINUTE) for number in range(1, 1001)))
    clock.advance(HOUR)
    api.charge("a", "fee", 1)
    clock.advance(HOUR + 600 * MINUTE + 30_000)
    assert api.fields("a", "held") == (sum(range(601, 1001)),)
    assert api.renew("a", 601, 1000 * MINUTE, consistency="local") == "held"
    clock.advance(MINUTE)
    assert api.fields("a", "held") == (sum(range(601, 1001)),)
    clock.advance(MINUTE)
    assert api.fields("a", "held") == (sum(range(601, 1001)) - 602,)
