# SPDX-License-Identifier: Apache-2.0
"""What budgets remember and for how long, what that takes, and what they do when a node's memory is full."""
import uuid

import pytest

from holds import start_unguarded, upgrade
from support.budgets import DAY, HOUR, MINUTE, RespBudgets, each_memory_limit, fails, fill_ids, run_many, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from waiting import eventually

HOLDS = 50_000


def start_one(cluster, clock, *flags):  # noqa: F811
    return start(cluster, 1, "--data-dir", "none", *flags, environment=clock.environment)[0]


@pytest.mark.parametrize("flags, retention_ms", [((), DAY), (("--budget-id-retention", "80m"), 80 * MINUTE)],
                         ids=["default", "80m"])
def test_a_request_is_remembered_for_the_retention_and_a_credit_for_ever(cluster, clock, flags,  # noqa: F811
                                                                         retention_ms):
    api = RespBudgets(start_one(cluster, clock, *flags))
    api.topup("a", "pay", 1000)
    api.settle("a", "first", 1)
    api.refund("a", "back", 1)
    for now in range(40):  # in tenths of the retention
        api.charge("a", f"fee {now}", 1)
        api.release("a", f"released {now}")
        for earlier in range(max(now - 9, 0), now + 1):
            assert api.charge("a", f"fee {earlier}", 1) == "charged"
            assert api.reserve("a", f"released {earlier}", 1, MINUTE) == "released"
        if now >= 13:
            assert api.renew("a", f"released {now - 13}", MINUTE) == "expired"
        clock.advance(retention_ms // 10)
    assert (api.topup("a", "pay", 1000), api.refund("a", "back", 1)) == ("credited", "refunded")
    assert api.balance("a") == (40, 0, 960)


def test_an_ended_request_takes_at_most_35_bytes_which_are_freed_without_traffic(cluster, clock):  # noqa: F811
    count = 30_000  # the node keeps up to 75 KB of spare capacity, whatever the count
    node = start_one(cluster, clock, "--budget-id-retention", "1h")

    def bytes_per_request():
        return (node.metric("quipu_counters_memory_bytes") - before) / count
    run_many(node, [("TOPUP", "a", "pay", count)])
    before = node.metric("quipu_counters_memory_bytes")
    ids = [uuid.UUID(int=number) for number in range(count)]
    run_many(node, [step for id in ids for step in (("RESERVE", "a", id, "0.75", HOUR), ("SETTLE", "a", id, "0.1234"))])
    eventually(lambda: 15 < bytes_per_request() <= 35, 20)
    clock.advance(76 * MINUTE)
    eventually(lambda: bytes_per_request() < 5, 20)
    assert RespBudgets(node).balance("a") == (3702, 0, count - 3702)


def test_a_read_skips_the_holds_that_have_expired(cluster, clock):  # noqa: F811
    node = start_unguarded(cluster, environment=clock.environment)
    run_many(node, [("TOPUP", "a", "pay", 1005), ("RESERVE", "a", "open", 5, DAY),
                    *(("RESERVE", "a", number, 1, HOUR) for number in range(1000))])
    (_, end_ms), = node.redis().zrange("a:entries", 500, 500, withscores=True)
    node.redis().zadd("a:entries", {"unreadable": end_ms})  # a read that adds up the expired holds fails on this
    api = RespBudgets(upgrade(node))
    with fails("instead of an amount"):
        api.info("a")
    clock.advance(2 * HOUR)
    assert api.balance("a") == (0, 5, 1000) and len(api.history("a")) == 2


@pytest.mark.parametrize("ending", ["settled", "expired"])
def test_holds_that_have_ended_are_removed(cluster, clock, ending):  # noqa: F811
    node = start_one(cluster, clock)
    api, client = RespBudgets(node), node.redis()
    run_many(node, [("TOPUP", "a", "pay", HOLDS + 5), ("RESERVE", "a", "open", 5, DAY),
                    *(("RESERVE", "a", number, 1, HOUR) for number in range(HOLDS))])
    assert api.balance("a") == (0, HOLDS + 5, 0)
    if ending == "settled":
        run_many(node, [("SETTLE", "a", number, 0) for number in range(HOLDS)])
    else:
        clock.advance(2 * HOUR)
        assert api.balance("a") == (0, 5, HOLDS) and len(api.history("a")) == 2
        api.charge("a", "first", 0)
        assert HOLDS - 2000 < client.zcard("a:entries") < HOLDS, "one step removes some, and does not block for all"
        run_many(node, [("CHARGE", "a", f"fee {number}", 0) for number in range(100)])
    assert client.zcard("a:entries") == 2 and api.balance("a") == (0, 5, HOLDS)


@each_memory_limit
def test_a_full_node_refuses_new_requests_and_ends_granted_ones(cluster, clock, protocol, flags, fill):  # noqa: F811
    node = start_one(cluster, clock, *flags)
    api, both = protocol(node), {"budgets": [{"name": "b", "cap": 10}]}
    api.set("a", 10, "day")
    api.topup("a", "pay", 1)
    api.charge("a", "fee", 1)
    for request in "settled", "released":
        assert api.reserve("a", request, 2, HOUR, **both) == "held"
    fill(node.redis())
    # Only steps below strict need room for ids, and those cannot use an allowance.
    name, options = ("b", {"consistency": "exact"}) if fill is fill_ids else ("a", {})
    for step, *operands in ("reserve", 1, HOUR), ("charge", 1), ("settle", 1):
        with fails("^OOM"):
            api.call(step, name, "new", *operands, **options)
    assert api.balance("a") == (1, 4, 6)
    assert (api.charge("a", "fee", 1), api.topup("a", "pay", 1)) == ("charged", "credited")
    assert api.reserve("a", "settled", 2, HOUR, **both) == api.renew("a", "settled", DAY) == "held"
    assert [api.settle("a", "settled", 3) for _ in range(2)] == ["settled"] * 2
    assert api.release("a", "released") == "released"
    assert [(row["spent"], row["held"], row["available"]) for row in api.list()] == [("4", "0", "7"), ("3", "0", "7")]
    assert api.delete("a") == "deleted"
