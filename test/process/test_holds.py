# SPDX-License-Identifier: Apache-2.0
"""The holds script on one node: its steps, arithmetic, arguments and cost, and crashes in the middle of a step."""
import decimal
import itertools
import random
from decimal import Decimal

import pytest
import redis

from holds import HARNESS, SOURCE, Clock, Holds, in_harness, keys_of, released_source
from sharding import start_shards
from support.budgets import each_memory_limit
from waiting import eventually

A, BOTH = ["a"], ["a", "b"]
MINUTE = 60_000


@pytest.fixture
def node(cluster):
    return cluster.start(1, "--data-dir", "none")[0]


@pytest.fixture
def holds(node):
    return Holds(node, clock=Clock())


def test_several_budgets_are_reserved_together_or_not_at_all(holds):
    assert holds.step("pay", A, "topup", 10) == "credited"
    assert holds.step("r1", BOTH, "reserve", 4, MINUTE, 0, 5) == "held"
    assert holds.step("r2", BOTH, "reserve", "1.000000000001", MINUTE, 0, 5) == ["refused", 2, "1"]
    assert (holds.status("a"), holds.status("b", 5)) == ((0, 4, 6), (0, 4, 1))
    assert holds.step("r2", BOTH, "reserve", 1, MINUTE, 0, 5) == "held"
    assert holds.step("r2", BOTH, "reserve", 1, MINUTE, 0, 5) == "held"  # although nothing is left
    assert holds.step("r1", BOTH, "settle", 7) == "settled"
    assert (holds.status("a"), holds.status("b", 5)) == ((7, 1, 2), (7, 1, -3))
    assert holds.step("r3", BOTH, "reserve", 0, MINUTE, 0, 5) == ["refused", 2, "-3"]


def test_hold_expires_unless_it_is_renewed(holds):
    for request in "abandoned", "renewed":
        assert holds.step(request, A, "reserve", 5, MINUTE, 10) == "held"
    holds.clock.now_ms += MINUTE - 1
    assert [holds.step("renewed", A, "renew", ttl) for ttl in (MINUTE, 1)] == ["held", "held"]  # never shortened
    assert holds.status("a").held == 10
    holds.clock.now_ms += 1
    assert holds.status("a").held == 5
    assert [holds.step(request, A, "renew", MINUTE) for request in ("abandoned", "unknown")] == ["expired", "expired"]
    assert holds.step("next", A, "reserve", 5, MINUTE, 10) == "held"
    assert holds.step("abandoned", A, "reserve", 5, MINUTE, 10) == ["refused", 1, "0"]
    assert holds.step("abandoned", A, "settle", 2) == "settled"
    holds.clock.now_ms += MINUTE
    assert holds.status("a", 10) == (2, 0, 8)
    assert holds.client.zcard("a:entries") == 0
    assert all(holds.client.ttl(request) > 86000 for request in ("abandoned", "renewed", "next"))


def test_steps_and_their_retries_may_arrive_in_any_order(holds):
    steps = {"reserve": (5, MINUTE, 10), "renew": (MINUTE,), "release": (), "settle": (3,)}
    for number, order in enumerate(itertools.product(steps, repeat=4)):
        budget = f"b{number}"
        for count, name in enumerate(order, 1):
            reply, sent = holds.step(f"r{number}", [budget], name, *steps[name]), order[:count]
            expected = ("settled" if "settle" in sent else "released" if "release" in sent else
                        "held" if "reserve" in sent else "expired")
            assert reply == expected, sent
        assert holds.status(budget)[:2] == (3 * (expected == "settled"), 5 * (expected == "held")), order


@pytest.mark.parametrize("first, second, message", [
    (("reserve", 5, MINUTE, 10), (A, "reserve", 6, MINUTE, 10), "r was used to reserve 5, not 6"),
    (("settle", "0.50"), (A, "settle", 1), "r was used to settle 0.5, not 1"),
    (("topup", 5), (A, "topup", 6), "r was used to topup 5, not 6"),
    (("refund", 0), (A, "refund", 1), "r was used to refund 0, not 1"),
    (("topup", 5), (A, "settle", 5), "r was used to topup"),
    (("reserve", 5, MINUTE, 10), (A, "topup", 5), "r was used to reserve"),
    (("reserve", 5, MINUTE, 10), (["next-month"], "settle", 5), "r was used with other budgets"),
])
def test_reused_id_is_refused(node, holds, first, second, message):
    holds.step("r", A, *first)
    before = node.digest()
    with pytest.raises(redis.ResponseError, match=f"^IDREUSED {message}"):
        holds.step("r", *second)
    assert node.digest() == before


def test_cluster_client_finds_each_budget_on_its_shard(cluster):
    shards = start_shards(cluster, 2, 1, "--consistency", "strict")
    first = shards[0].nodes[0]
    client = redis.RedisCluster(first.host, first.port, decode_responses=True)
    for tag in "{a}", "{b}":
        keys = keys_of([f"{tag}:prepaid", f"{tag}:month"])
        assert client.eval(SOURCE, 4, f"{tag}:pay", *keys[:3], "topup", 10) == ["credited"]
        assert client.eval(SOURCE, 7, f"{tag}:r", *keys, "reserve", 4, MINUTE, 0, 5) == ["held"]
        assert client.eval(SOURCE, 7, f"{tag}:r", *keys, "settle", 3) == ["settled"]
        assert client.eval(SOURCE, 6, *keys, "status", 0, 5) == [["3", "0", "7"], ["3", "0", "2"]]
    assert all(shard.nodes[0].redis().dbsize() > 0 for shard in shards)


def test_late_replays_count_once(cluster):
    node = cluster.start(1, "--data-dir", "none", "--id-window-ms", 1000)[0]
    holds = Holds(node, clock=Clock())
    holds.step("pay", A, "topup", 10)
    holds.step("r", A, "reserve", 5, 60 * MINUTE, 0)
    holds.step("r", A, "settle", 3)
    holds.client.execute_command("INCREX", "witness", "ID", "later")
    eventually(lambda: holds.client.execute_command("INCREX", "witness", "ID", "later")[2] == 0, 15, "ids expire")
    holds.clock.now_ms += 10 * MINUTE
    assert holds.step("r", A, "settle", 3) == "settled"
    holds.client.delete("pay")  # as after a day
    assert holds.step("pay", A, "topup", "10.0") == "credited"
    holds.client.delete("pay")
    with pytest.raises(redis.ResponseError, match="^IDREUSED pay was used to topup 10, not 11"):
        holds.step("pay", A, "topup", 11)
    assert holds.status("a") == (3, 0, 7)


def test_refund_counts_once_and_cannot_exceed_what_was_spent(holds):
    holds.step("pay", A, "topup", 10)
    holds.step("r", A, "settle", "2.5")
    with pytest.raises(redis.ResponseError, match="cannot refund 3, since budget 1 has spent only 2.5"):
        holds.step("r", A, "refund", 3)
    for name, amount in [("r", 2), ("pay", "0.5")] * 2:
        assert holds.step(name, A, "refund", amount) == "refunded"
    assert holds.status("a") == (0, 0, 10)
    holds.client.delete("a:sums")
    assert holds.step("r", A, "refund", 2) == "refunded"
    assert holds.status("a") == (0, 0, 10)


@pytest.mark.parametrize("step, spent", [(("settle", 3), 3), (("release",), 0)])
def test_later_steps_find_the_further_budgets_of_a_reservation(holds, step, spent):
    holds.step("r", BOTH, "reserve", 4, MINUTE, 10, 10)
    with pytest.raises(redis.ResponseError, match="other budgets"):
        holds.step("r", ["b"], *step)
    assert holds.step("r", A, "renew", 2 * MINUTE) == "held"
    holds.clock.now_ms += MINUTE
    assert holds.status("b").held == 4
    assert holds.step("r", A, *step) == holds.step("r", BOTH, *step)
    assert holds.status("a")[:2] == holds.status("b")[:2] == (spent, 0)


def test_budget_of_the_released_script_keeps_its_balance_and_ids(node, holds):
    released = Holds(node, clock=holds.clock, source=in_harness(released_source()))
    for number in range(250):
        released.step(f"pay{number}", A, "topup", number % 3)
    released.step("settled", A, "settle", 9)
    released.step("open", BOTH, "reserve", 5, MINUTE, 0, 5)
    holds.client.delete("pay7")  # as after a day
    assert holds.run(keys_of(A), ["balance", ""]) == ["9", "5", "235", "0"]
    with pytest.raises(redis.ResponseError, match="^IDREUSED pay7 was used to topup 1, not 2"):
        holds.step("pay7", A, "topup", 2)
    assert holds.step("pay7", A, "topup", 1) == "credited"
    assert holds.step("open", BOTH, "settle", 1) == released.step("open", BOTH, "settle", 1) == "settled"
    assert holds.status("a") == released.status("a") == (10, 0, 239)
    assert holds.step("open", A, "refund", 1) == "refunded"
    assert (holds.status("a"), released.status("a")) == ((9, 0, 240), (10, 0, 240))
    released.step("last", A, "topup", 1)
    assert holds.run(keys_of(A), ["balance", ""]) == ["9", "0", "241", "0"]


@each_memory_limit
def test_full_node_refuses_new_holds_and_ends_granted_ones(cluster, flags, fill):
    holds = Holds(cluster.start(1, "--data-dir", "none", *flags)[0])
    holds.step("pay", A, "topup", 10)
    for request in "settled", "released":
        assert holds.step(request, BOTH, "reserve", 2, 10 * MINUTE, 0, 10) == "held"
    fill(holds.client)
    for step in ("reserve", 1, MINUTE, 0), ("settle", 1):
        with pytest.raises(redis.ResponseError, match="maxmemory|no room for more ids"):
            holds.step("new", A, *step)
    assert holds.step("settled", BOTH, "reserve", 2, 10 * MINUTE, 0, 10) == "held"
    assert holds.step("settled", BOTH, "renew", 20 * MINUTE) == "held"
    assert [holds.step("settled", BOTH, "settle", 3) for _ in range(2)] == ["settled"] * 2
    assert holds.step("released", BOTH, "release") == "released"
    assert holds.status("a") == holds.status("b", 10) == (3, 0, 7)


def test_bad_arguments_are_refused_before_any_write(node):
    holds, keys = Holds(node), ["r", *keys_of(A)]
    holds.client.mset({"text:spent": "much", "string:entries": 1})
    before = node.digest()
    not_numbers = ["", ".", "-", "abc", "1,5", " 1", "1 ", "1\0", "0x10", "nan", "inf", "1e", "1.2.3", "1e15", "1e9999",
                   "9" * 16, "0" * 500]
    cases = [
        (keys, [], "first argument must be"), (keys, ["hold", 1], "first argument must be"),
        ([], ["release"], "request's key and three keys for each budget, not 0"),
        (keys + ["x"], ["release"], "not 5 keys"), (keys, ["status", 1], "status takes three keys"),
        (keys + keys_of(A), ["settle", 1], "a:spent is given twice"),
        (["r" * 256, *keys[1:]], ["settle", 1], "256 bytes"),
        (keys, ["reserve", 1, 1], "one cap for each budget"), (keys, ["settle"], "settle COST"),
        (keys, ["refund", -1], "amount must not be negative"), (keys_of(BOTH), ["balance", 1], "takes one budget"),
        (keys, ["release", 1], "must be: release"), (keys, ["settle", "-0.1"], "cost must not be negative"),
        (keys, ["reserve", -1, 1, 1], "amount must not be negative"), (keys, ["reserve", 1, 1, "x"], "the cap must"),
        (keys + keys_of(["text"]), ["settle", 1], 'text:spent holds "much"'),
        (keys + keys_of(["string"]), ["settle", 1], "WRONGTYPE"), (["text:spent", *keys[1:]], ["release"], "WRONGTYPE"),
        *[(keys, ["settle", text], "cost must be a decimal number") for text in not_numbers],
        *[(keys, ["reserve", 1, text, 1], "TTL must be") for text in ("", 0, -1, 1.5, "1e3", 10 ** 12)]]
    for case_keys, arguments, message in cases:
        with pytest.raises(redis.ResponseError, match=message):
            holds.run(case_keys, arguments)
    assert node.digest() == before
    for ttl_ms in 10 ** 9 - 86_400_000, 10 ** 12 - 1:  # Lua must not pass these on with an exponent
        assert holds.step("r" * 255, A, "reserve", 1, ttl_ms, 1) == "held"


def test_amounts_are_exact(holds):
    rng = random.Random(1)
    texts = ["0.000001", "1E-7", "1e-07", "+.5", "5.", "-0", "0.30000000000000004", "5e-13", "15e-13", "5.01e-13",
             "4e-999", "0e999", "0.9999999999995", "1.5E+9", *["999999999999999.999999999999"] * 20]
    texts += [f"{rng.randrange(10 ** rng.randint(1, 24))}e-{rng.randint(9, 16)}" for _ in range(150)]
    balance = spent = held = 0
    with decimal.localcontext(prec=60):
        for number, text in enumerate(texts):
            amount = Decimal(text).quantize(Decimal("1e-12"))
            holds.step(f"pay{number}", A, "topup", text)
            assert holds.step(f"r{number}", A, "reserve", text, MINUTE, 0) == "held"
            if rng.random() < 0.5:
                held += amount
            else:
                holds.step(f"r{number}", A, "settle", text)
                spent += amount
            assert holds.status("a") == (spent, held, 0), text
            holds.step(f"refund{number}", ["b"], "topup", amount * (sign := rng.choice([1, -1])))
            balance += amount * sign
            assert holds.status("b").available == balance, text


def counting_holds(node):
    """A step also returns the number of entries that it read, which unlike its time does not depend on the machine."""
    counting = """local real, read = redis, 0
        local redis = {sha1hex = real.sha1hex, error_reply = real.error_reply, call = function(command, ...)
            local reply = real.call(command, ...)
            if command == 'ZRANGEBYSCORE' then read = read + #reply end
            return reply
        end}
        return {(function() SOURCE end)()[1], read}"""
    return Holds(node, clock=Clock(), source=counting.replace("SOURCE", HARNESS.replace("SOURCE", SOURCE)))


def test_cost_does_not_grow_with_the_credits(node):
    holds = counting_holds(node)
    holds.client.zadd("a:entries", {f"1 pay{n}": "inf" for n in range(5000)})
    Holds(node, source=released_source()).status("a")
    assert holds.run(keys_of(A), ["balance", 0])[1] <= 1
    assert holds.step("first", A, "topup", 1) == ["credited", 5000]
    for number in range(20):
        holds.clock.now_ms += 60 * MINUTE
        holds.client.hincrby("a:sums", "version")  # as a concurrent step on another node does
        for step in ("reserve", 1, MINUTE, 0), ("settle", 1), ("refund", 1):
            assert holds.step(f"r{number}", A, *step)[1] <= 6
        assert holds.step(f"payment{number}", A, "topup", 1)[1] <= 2


def test_cost_does_not_grow_with_the_holds(node):
    holds = counting_holds(node)
    holds.client.zadd("a:entries", {f"1 open{n}": holds.clock.now_ms + MINUTE for n in range(5000)})
    assert holds.step("first", A, "reserve", 1, MINUTE, 6000) == ["held", 5000]
    for number in range(20):
        for step in ("reserve", 1, MINUTE, 6000), ("renew", MINUTE), ("settle", 0):
            assert holds.step(f"r{number}", A, *step)[1] <= 4
    holds.clock.now_ms += MINUTE  # all expire at once, and so does the cache
    assert holds.step("rebuilds", A, "reserve", 1, MINUTE, 6000)[0] == "held"
    assert holds.step("small", A, "reserve", 1, MINUTE, 6000) == ["held", 200]  # a page, with scores
    assert holds.step("large", A, "reserve", 5998, MINUTE, 6000)[0] == "held"


@pytest.mark.parametrize("ended", [1, 2])
@pytest.mark.parametrize("step, before, after", [
    (("reserve", 5, MINUTE, 100), (0, 1, 99), (0, 6, 94)),
    (("topup", 5), (0, 1, 99), (0, 1, 104)),
    (("refund", 2), (2, 1, 97), (0, 1, 99)),
    (("release",), (0, 6, 94), (0, 1, 99)),
    (("settle", 3), (0, 6, 94), (3, 1, 96)),
], ids=["reserve", "topup", "refund", "release", "settle"])
def test_crash_keeps_any_part_of_a_step(holds, step, before, after, ended):
    """Until the retry, other clients see no more than before or after the step. The retry completes it."""
    for number, counts in enumerate(itertools.product(range(4), range(3), range(3), range(5))):
        budget, request = [f"b{number}"], f"r{number}"
        holds.step(f"open{number}", budget, "reserve", 1, MINUTE, 100)
        if step[0] in ("release", "settle"):
            holds.step(request, budget, "reserve", 5, MINUTE, 100)
        if step[0] == "refund":
            holds.step(request, budget, "settle", 2)
        for other in range(ended):
            holds.step(f"ended{number}:{other}", budget, "reserve", 20, 1, 100)
        holds.clock.now_ms += 1
        holds.step(request, budget, *step, keep=dict(zip([request, *keys_of(budget)], counts)))
        assert holds.status(budget[0], 100).available <= max(before[2], after[2]), counts
        holds.step(request, budget, *step)
        assert holds.status(budget[0], 100) == after, counts
        assert holds.client.ttl(request) > 0
