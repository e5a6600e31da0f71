# SPDX-License-Identifier: Apache-2.0
"""Which credit a ledger row names as its payer, and what it says is left of the top-ups."""
import base64
from decimal import Decimal

import pytest

from holds import Holds, start_unguarded, upgrade
from support.budget_stories import lines, run_line
from support.budgets import DAY, HOUR, HttpBudgets, RespBudgets, run_many, start
from support.budgets import clock  # noqa: F401 (a fixture)
from support.ledger_consumer import Consumer, due, enable, read
from test_ledger_rows import STORIES, fill

PAID = "allowance", "topups", "carried", "cap", "debt", "lapsed"


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, environment=clock.environment)[0]


@pytest.fixture
def api(node):
    enable(node)
    return HttpBudgets(node)


@pytest.fixture
def drain(node):
    consumer = Consumer()
    return lambda budget=None: [describe(row) for row in consumer.drain(node, budget)]


def topups_of(row):
    """The id, what is left and what it has paid, for each top-up that the row names."""
    detail, found = row["detail"], []
    while f"{(name := f'topup_{len(found) + 1}')}_left" in detail:
        found.append((detail.get(name), detail[f"{name}_left"], detail.get(f"{name}_paid")))
    return found


def describe(row):
    """As in `charge: topups 5 | pack=15(5) | 15+0`, which ends with `purchased` and `expiring`."""
    detail = row["detail"]
    paid = [f"{name} {detail[f'paid_{name}']}" for name in PAID if f"paid_{name}" in detail]
    paid += [f"carries {detail['carried']}"] if "carried" in detail else []
    named = [f"{id}={left}" + (f"({part})" if part else "") for id, left, part in topups_of(row)]
    named += [detail["topups_listed"]] if "topups_listed" in detail else []
    parts = ", ".join(paid), " ".join(named), f"{row['purchased']}+{detail['expiring']}"
    return f"{row['type']}: " + " | ".join(part for part in parts if part)


def test_credits_pay_in_their_order(api, drain):
    api.set("a", 100, "month")
    api.topup("a", "old", 20)
    api.topup("a", "new", 30)
    api.topup("a", "soon", 5, ttl_ms=DAY)
    api.topup("a", "late", 7, ttl_ms=90 * DAY)
    assert drain() == ["plan: all | 0+0", "topup: old=20 | 20+0", "topup: new=30 | 50+0", "topup: soon=5 | 50+5",
                       "topup: late=7 | 50+12"]
    for number, amount in enumerate(["0", "3.000000000001", "101.999999999999", 10, 27]):
        api.charge("a", f"x{number}", amount)
    api.charge("a", "capped", 25, cap=15)
    api.settle("a", "overdraft", 14)
    assert drain() == [
        "charge: 50+12",
        "charge: topups 3.000000000001 | soon=1.999999999999(3.000000000001) | 50+8.999999999999",
        "charge: allowance 100, topups 1.999999999999 | soon=0(1.999999999999) | 50+7",
        "charge: topups 10 | late=0(7) old=17(3) | 47+0",
        "charge: topups 27 | new=20(10) old=0(17) | 20+0",
        "charge: topups 20, cap 5 | new=0(20) | 0+0",
        "settle: cap 10, debt 4 | 0+0"]


def test_new_credit_repays_a_debt_and_the_cap(api, drain):
    api.charge("a", "x", 10, cap=10)
    api.settle("a", "y", 9)
    api.topup("a", "trial", 2, ttl_ms=DAY)
    api.topup("a", "small", 3)
    api.topup("a", "large", 20)
    api.topup("a", "late", 5, expires_at="2031-01-01")
    assert drain() == [
        "charge: cap 10 | all | 0+0", "settle: debt 9 | 0+0", "topup: topups 2, debt -2 | trial=0(2) | 0+0",
        "topup: topups 3, debt -3 | small=0(3) | 0+0", "topup: topups 14, cap -10, debt -4 | large=6(14) | 6+0",
        "topup: late=0 | 6+0"]


def test_plans_and_renewals_repay_a_debt(node, api, clock, drain):  # noqa: F811
    api.settle("a", "x", 50)
    api.set("a", 10, "month")
    api.set("a", 15, "month")
    assert drain()[1:] == ["plan: allowance 10, debt -10 | 0+0", "plan: allowance 5, debt -5 | 0+0"]
    clock.move_to("2031-05-10T00:00")
    expected = ["renewal: allowance 15, debt -15 | 0+0"] * 2 + [
        "renewal: allowance 5, debt -5 | 0+0", "expiry: 0+0", "renewal: 0+0"]
    assert [describe(row) for row in due(node)["a"]["rows"]] == expected
    api.charge("a", "y", 1)
    assert drain() == [*expected, "charge: allowance 1 | 0+0"]


def test_the_first_plan_takes_over_what_the_cap_has_paid(api, drain):
    api.charge("a", "x", 60, cap=100)
    api.topup("a", "pay", 40)
    api.set("a", 200, "month")
    assert drain()[1:] == ["topup: topups 40, cap -40 | pay=0(40) | 0+0",
                           "plan: allowance 60, topups -40, cap -20 | pay=40(-40) | 40+0"]


def test_a_refund_names_the_credit_that_it_restores(api, clock, drain):  # noqa: F811
    """The example of docs/reference/budgets.md."""
    api.set("a", 100, "month")
    api.topup("a", "old", 60)
    api.topup("a", "new", 40)
    api.charge("a", "january", 170)
    clock.move_to("2031-02-10T00:00")
    api.charge("a", "february", 130)
    drain()
    api.refund("a", "first", 20, to="topups")
    api.refund("a", "second", 230)
    assert drain() == ["refund: topups -20 | new=20(-20) | 20+0",
                       "refund: allowance -100, topups -80, lapsed -50 | new=40(-20) old=60(-60) | 100+0"]


def test_a_refund_to_a_debt_the_cap_and_an_expiring_topup(api, drain):
    api.topup("a", "trial", 5, ttl_ms=DAY)
    api.charge("a", "x", 15, cap=10)
    api.settle("a", "y", 3)
    api.refund("a", "all", 17)
    assert drain()[-1] == "refund: topups -4, cap -10, debt -3 | trial=4(-4) | 0+4"


def test_revocations(api, drain):
    for name, amount in ("old", 20), ("middle", 30), ("new", 40):
        api.topup("a", name, amount)
    api.charge("a", "x", 25)
    api.topup("a", "trial", 9, ttl_ms=DAY)
    drain()
    api.revoke("a", "new", amount=15, revoke_id="part")
    api.revoke("a", "middle", amount=0, revoke_id="nothing")
    api.revoke("a", "old")
    api.revoke("a", "trial", amount=4, revoke_id="part")
    api.revoke("a", "middle")
    api.charge("a", "y", 6)
    api.refund("a", "all", 31)
    assert drain() == [
        "revoke: new=25 | 50+9", "revoke: middle=25 | 50+9", "revoke: old=0 | 50+9", "revoke: trial=5 | 50+5",
        "revoke: middle=0 | 25+5", "charge: topups 6 | trial=0(5) new=24(1) | 24+0",
        "refund: topups -6, lapsed -25 | trial=5(-5) new=25(-1) | 25+5"]


def test_a_revocation_undoes_the_repayment_of_the_cap(api, drain):
    api.charge("a", "x", 30, cap=100)
    api.topup("a", "old", 50)
    api.topup("a", "new", 40)
    api.revoke("a", "old")
    api.revoke("a", "new")
    assert drain()[3:] == ["revoke: new=10(30) old=0(-30) | 10+0", "revoke: topups -30, cap 30 | new=0(-30) | 0+0"]


def test_a_negative_topup_pays_for_nothing(api, drain):
    api.set("a", 10, "month")
    api.topup("a", "pack", 20)
    api.topup("a", "trial", 5, ttl_ms=DAY)
    api.topup("a", "first", -22)
    api.topup("a", "second", -17)
    assert drain()[3:] == ["topup: trial=3 pack=0 | 0+3", "topup: allowance 10, topups -14, debt 4 | trial=0 | 0+0"]


def test_each_due_row_has_the_expiring_credit_of_its_time(node, api, clock, drain):  # noqa: F811
    api.set("a", 100, "month")
    api.topup("a", "pack", 50)
    for name, amount, days in ("week", 1, 7), ("month", 20, 30), ("year", 300, 365):
        api.topup("a", name, amount, ttl_ms=days * DAY)
    latest = read(node)["rows"][-1]
    drain()
    clock.move_to("2031-02-20T00:00")
    item = due(node)["a"]
    expected = ["expiry: week=0 | 50+320", "expiry: 50+320", "renewal: 50+320", "expiry: month=0 | 50+300"]
    assert [describe(row) for row in item["rows"]] == expected
    assert [item[name] for name in ("at_ms", "balance", "purchased", "expiring")] == [
        latest["at_ms"], "471", "50", "300"]
    api.reserve("a", "job", 1, HOUR)
    assert drain() == expected


def test_carried_credit(node, api, clock, drain):  # noqa: F811
    """Holds keep all of the first top-up, so its expiry has a row without a change."""
    api.topup("a", "first", 10, ttl_ms=HOUR)
    api.topup("a", "second", 30, ttl_ms=2 * HOUR)
    api.topup("a", "pack", 50)
    api.reserve("a", "job", 25, DAY)
    drain()
    clock.advance(3 * HOUR)
    assert [(row["id"], row["change"]) for row in due(node)["a"]["rows"]] == [("first", "0"), ("second", "-15")]
    api.settle("a", "job", 28)
    api.reserve("a", "next", 40, DAY)
    api.revoke("a", "pack")
    api.settle("a", "next", 35)
    assert drain() == [
        "expiry: carries 10 | first=0 | 50+30", "expiry: carries 15 | second=0 | 50+0",
        "settle: topups 3, carried 25 | pack=47(3) | 47+0", "revoke: carries 40 | pack=0 | 0+0",
        "settle: carried 35 | 0+0", "expiry: 0+0"]


def test_each_budget_of_a_step_has_its_own_payers(api, drain):
    api.set("a", 100, "month")
    api.topup("a", "shared", 10, budgets=[{"name": "team"}])
    api.topup("team", "own", 10)
    drain()
    api.charge("a", "x", 25, budgets=[{"name": "team", "cap": 5}])
    assert sorted(drain()) == ["charge: allowance 25 | 10+0", "charge: topups 20, cap 5 | own=0(10) shared=0(10) | 0+0"]


def test_ids_that_are_not_text(node, api, clock):  # noqa: F811
    ids = b"\xff \0lasting", b"\xfe \0expiring"
    RespBudgets(node).topup("a", ids[0], 5)
    RespBudgets(node).topup("a", ids[1], 5, ttl_ms=HOUR)
    api.charge("a", "x", 2)
    clock.advance(DAY)
    api.charge("a", "y", 2)
    rows = Consumer().drain(node)
    assert [base64.b64decode(row["detail"]["topup_1_base64"]) for row in rows] == [ids[0], *[ids[1]] * 3, ids[0]]
    assert base64.b64decode(rows[3]["id_base64"]) == ids[1]


def test_the_first_row_after_a_gap_lists_the_topups(node, api, drain):
    """Here the missed steps leave the balance as it was, so there is no `unlisted` row."""
    api.topup("a", "first", 5)
    assert node.http("PUT", "/v1/ledger", {"enabled": False}).status == 200
    api.charge("a", "x", 5)
    api.topup("a", "second", 5)
    enable(node)
    api.charge("a", "y", 1)
    assert drain()[1:] == ["charge: topups 1 | second=4(1) all | 4+0"]


def test_an_unlisted_row_lists_the_topups_of_its_time(node, clock, drain):  # noqa: F811
    api = HttpBudgets(node)
    for name, amount in ("used", 5), ("old", 20), ("new", 30):
        api.topup("a", name, amount)
    api.charge("a", "x", 8)
    api.topup("a", "trial", 7, ttl_ms=DAY)
    enable(node)
    clock.advance(2 * DAY)
    expected = ["unlisted: trial=7 new=30 old=17 all | 47+7", "expiry: trial=0 | 47+0"]
    assert [describe(row) for row in due(node)["a"]["rows"]] == expected
    api.charge("a", "y", 1)
    api.settle("a", "z", 20, consistency="local")
    assert due(node)["a"]["purchased"] == "46"
    api.delete("a")
    api.topup("a", "again", 1)
    assert drain() == [*expected, "charge: topups 1 | old=16(1) | 46+0", "unlisted: new=26 all | 26+0", "delete: 0+0",
                       "topup: again=1 all | 1+0"]


def test_summarized_costs_list_the_topups_before_the_next_step(cluster):
    [node] = start(cluster, 1, "--max-memory", 8 << 20)
    api = HttpBudgets(node)
    enable(node, when_full="summarize")
    fill(node)
    api.topup("b", "trial", 5, ttl_ms=DAY)
    api.topup("b", "old", 20)
    api.charge("b", "x", 3)
    api.topup("b", "new", 30)
    api.charge("b", "y", 4)
    consumer = Consumer()
    rows = consumer.drain(node, "b")
    api.charge("b", "z", 19)
    assert [describe(row) for row in rows[2:] + consumer.drain(node)] == [
        "unlisted: trial=2 old=20 all | 20+2", "topup: new=30 | 50+2", "unlisted: new=30 old=18 all | 48+0",
        "charge: topups 19 | new=29(1) old=0(18) | 29+0"]


def test_a_long_history(node, api, clock):  # noqa: F811
    """The node remembers the next payers, which refunds, top-ups and revocations must keep right."""
    api.topup("a", "trial", 100, ttl_ms=HOUR)
    run_many(node, [("TOPUP", "a", f"pack {number}", 2) for number in range(300)])
    api.charge("a", "first", 1)
    clock.advance(DAY)
    for number in range(120):
        api.charge("a", f"x{number}", 3)
        api.refund("a", f"r{number}", "0.5")
        if number % 7 == 0:
            api.topup("a", f"later {number}", 5 if number % 2 else "0.25")
        if number % 25 == 0:
            api.revoke("a", f"pack {number * 2 + 10}", amount=1, revoke_id="part")
    rows = Consumer().drain(node)
    assert [row["id"] for row in rows if row["type"] == "expiry"] == ["trial"]
    assert follow(rows) == left_in_history(api, "a")


def test_the_size_of_a_row_is_limited(node):
    run_many(node, [("TOPUP", "a", number, 1) for number in range(1003)])
    run_many(node, [("TOPUP", "b", f"{number:\1>240}", 1) for number in range(1000)])
    enable(node)
    for name in "ab":
        HttpBudgets(node).charge(name, "x", 1000)
    rows = Consumer().drain(node)
    opening, charge = (row for row in rows if row["budget"] == "a")
    assert topups_of(opening) == [(str(number), "1", None) for number in range(1002, 2, -1)]
    assert opening["detail"]["topups_omitted"] == "3" and "topups_omitted" not in charge["detail"]
    assert topups_of(charge) == [(str(number), "0", "1") for number in range(999, -1, -1)]
    for row in rows:
        assert "topups_listed" not in row["detail"]
        assert row["budget"] == "a" or len(topups_of(row)) == 1000 - int(row["detail"]["topups_omitted"]) < 500


def test_an_upgrade_begins_a_chain_that_lists_the_topups(cluster):
    node = start_unguarded(cluster)
    Holds(node).step("a:request:scripted", ["a"], "topup", 4)
    enable(node)
    HttpBudgets(node).topup("a", "old", 20)
    consumer = Consumer()
    latest = consumer.drain(node)[-1]
    upgrade(node)
    item = due(node)["a"]
    assert item["reset"] and [describe(row) for row in item["rows"]] == ["unlisted: old=20 scripted=4 all | 24+0"]
    HttpBudgets(node).charge("a", "x", 1)
    HttpBudgets(node).charge("a", "y", 1)
    first, second = consumer.drain(node)
    assert first["parent_chain"] == latest["chain"] and second["chain"] == first["chain"]
    assert [describe(first), describe(second)] == ["charge: topups 1 | old=20 scripted=3(1) all | 23+0",
                                                   "charge: topups 1 | scripted=2(1) | 22+0"]


def left_in_history(api, name):
    return {item["id"]: Decimal(item["left"]) for item in api.history(name) if Decimal(item.get("left", 0))}


def follow(rows):
    """Checks the sums of each row, and returns what is left of the top-ups after the last."""
    left = {}
    for row in rows:
        detail, sign = row["detail"], {"charge": 1, "settle": 1, "refund": -1}.get(row["type"], 0)
        assert sum(Decimal(detail.get(f"paid_{name}", 0)) for name in PAID) == sign * Decimal(row.get("amount", 0)), row
        if "topups_listed" in detail or row["type"] == "delete":
            left.clear()
        left.update((id, Decimal(amount)) for id, amount, _ in topups_of(row))
        assert sum(left.values()) == Decimal(row["purchased"]) + Decimal(detail["expiring"]), row
    return {id: amount for id, amount in left.items() if amount}


@pytest.mark.parametrize("story", STORIES)
def test_the_rows_follow_the_history(node, api, clock, story):  # noqa: F811
    consumer, rows = Consumer(), []
    for line in lines(STORIES[story], clock):
        run_line(api, "a", line)
        rows += consumer.drain(node)
        assert follow(rows + due(node).get("a", {"rows": []})["rows"]) == left_in_history(api, "a"), line
