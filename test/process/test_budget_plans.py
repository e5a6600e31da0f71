# SPDX-License-Identifier: Apache-2.0
"""Scheduled plans, credit that holds carry over, caps beside allowances, and revoked top-ups."""
import random
import shutil

import pytest

from holds import Holds, start_unguarded, upgrade
from support.budget_stories import STATES, run_story
from support.budgets import DAY, HOUR, MINUTE, RespBudgets, fails, keyspace, run_many, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.cli import output_at, run_quipu
from support.levels import wait_strict

LONG = 90 * DAY

STORIES = {
    "next month's plan leaves this month alone": """
        set 1000 month
        charge x 300
        set 50 month start=2031-02-01 -> 700 allowance=1000 next_allowance=50 next_period=month next_start=2031-02-01
        topup bought 5
        charge y 100 -> 605 allowance_left=600
        at 02-01T00:10 -> 55 allowance=50 start=2031-02-01 period_spent=0 next_allowance= next_start=""",
    "the current plan renews until the change cuts it short": """
        set 10 week
        charge x 10
        set 70 quarter start=2031-01-23 tz=Asia/Tokyo -> 0 period_end=2031-01-20T00:00:00Z tz=UTC next_tz=Asia/Tokyo
        at 01-21T00:00 -> 10 period_end=2031-01-22T15:00:00Z
        charge y 4 -> 6
        at 01-22T15:10 -> 70 period_start=2031-01-22T15:00:00Z period_end=2031-04-22T15:00:00Z tz=Asia/Tokyo""",
    "a change is replaced or cancelled": """
        set 10 month
        charge x 3
        set 20 day start=2031-01-17 -> 7 period_end=2031-01-17T00:00:00Z
        set 30 day start=2031-01-19 -> 7 period_end=2031-01-19T00:00:00Z next_allowance=30
        at 01-18T00:00 -> 7
        set 10 month -> 7 period_end=2031-02-01T00:00:00Z next_allowance=
        set 30 day start=2031-01-19
        set 15 month -> 12 next_allowance=
        at 01-20T00:00 -> 12""",
    "a change is resent after its start, and followed by a cancellation": """
        set 10 month
        set 20 month start=2031-01-16
        at 01-17T00:00
        charge x 3
        set 20 month start=2031-01-16 -> 17 next_allowance=
        set 0 month start=2031-02-16 -> 17 next_allowance=0
        at 02-17T00:00 -> 0""",
    "a cycle restarts today": """
        set 10 month
        charge x 3
        set 10 month start=2031-01-15 -> 7 period_end=2031-02-15T00:00:00Z
        set 10 month start=2031-01-15T12:30:00Z -> 7
        at 01-15T12:31 -> 10 period_end=2031-02-15T12:30:00Z""",
    "a plan that has not started is replaced": """
        set 10 day start=2031-01-16
        set 20 day start=2031-01-18 -> 0 allowance=20 next_allowance=
        at 01-17T12:00 -> 0""",
    "idle periods of both plans pay a debt": """
        set 10 day
        settle x 200
        set 100 day start=2031-01-18 -> -190
        at 01-19T12:00 -> 30""",
    "a trial ends during a job": f"""
        topup trial 100 ttl_ms={HOUR}
        reserve x 80 {LONG} -> 20 carried=
        at 01-15T14:00 -> 0 carried=80 expiring=
        settle x 80 -> 0 spent=80 carried=
        refund x 80 -> 0""",
    "a job runs across midnight": f"""
        set 100 day
        reserve x 80 {DAY}
        at 01-16T00:10 -> 100 carried=80 allowance_left=100
        renew x {LONG}
        reserve x 80 {LONG}
        at 01-19T00:10 -> 100 carried=80
        settle x 80 -> 100 allowance_left=100 period_spent=80 carried=""",
    "only the earlier holds use carried credit, each up to its amount": f"""
        set 100 day
        reserve cheap 30 {LONG}
        reserve costly 20 {LONG}
        reserve cancelled 10 {LONG}
        at 01-16T00:10
        reserve new 40 {HOUR} -> 60 carried=60
        settle new 40 -> 60 carried=60
        settle costly 25 -> 55 carried=40
        settle cheap 1 -> 55 carried=10
        release cancelled -> 55 carried=""",
    "an expired hold loses its carried credit": f"""
        set 100 day
        reserve early 5 {HOUR}
        reserve late 30 {DAY}
        reserve again 20 {DAY}
        reserve open 10 {LONG}
        at 01-16T00:10 -> 100 carried=60
        at 01-16T13:00 -> 100 carried=10
        reserve again 20 {DAY} -> 80 carried=10
        settle again 20 -> 80 carried=10
        settle late 30 -> 50 carried=10""",
    "a large hold collects credit from idle periods": f"""
        set 10 day
        topup bought 100
        charge fee 4
        reserve x 50 {LONG} -> 56
        at 01-18T00:10 -> 86 carried=26
        settle x 50 -> 86 allowance_left=0""",
    "holds of two periods": f"""
        set 100 day
        reserve x 30 {LONG}
        at 01-16T00:10
        reserve y 50 {LONG}
        at 01-17T00:10 -> 100 carried=80
        release x -> 100 carried=50
        settle y 50 -> 100 carried=""",
    "carried credit pays no debt": f"""
        topup trial 100 ttl_ms={HOUR}
        reserve x 80 {LONG}
        at 01-15T14:00
        settle y 30 -> -30 carried=80
        release x -> -30 carried=""",
    "a plan ends during a job": f"""
        set 100 month
        set 0 month start=2031-01-16
        reserve x 80 {LONG}
        at 01-17T00:00 -> 0 carried=80
        settle x 80 -> 0""",
    "lowering and raising an allowance creates no debt and no credit": f"""
        set 100 day
        reserve x 80 {LONG}
        set 10 day -> 0 carried=80 allowance_left=0
        set 100 day -> 20
        set 0 day -> 0
        settle x 60 -> 0 carried=
        set 100 day -> 40
        at 01-16T00:10 -> 100""",
    "a released hold returns to the lowered allowance": f"""
        set 100 day
        reserve x 80 {LONG}
        set 50 day -> 0
        release x -> 50 carried=""",
    "an allowance follows a cap": """
        charge x 600 cap=1000
        set 100 month -> 500
        charge y 1 -> 499 cap=1000
        charge z 1 cap=5 -> 98 cap=600
        at 12-01T00:10 -> 100""",
    "a resent reservation does not lower the cap": f"""
        set 0 day
        reserve x 5 {DAY} cap=10
        reserve y 20 {DAY} cap=30
        reserve x 5 {DAY} cap=10 -> 5 cap=30""",
    "a purchase does not pay for what the cap has paid": """
        charge x 80 cap=100
        topup early 20
        set 10 month
        topup late 30
        charge y 55 -> 25
        refund x 80
        charge z 5 cap=0 -> 55""",
    "a purchase after a cap is revoked whole": """
        charge x 80 cap=100
        topup bought 50
        revoke bought -> 20""",
    "a chargeback leaves later purchases alone": """
        topup first 100
        at 01-16T00:00
        topup second 100
        at 01-17T00:00
        topup third 100
        charge x 70
        revoke second -> 130
        revoke first -> 100""",
    "the credit of an expired hold pays no cost below strict": f"""
        set 100 month
        topup trial 100 ttl_ms={DAY}
        reserve abandoned 100 {HOUR}
        revoke trial
        reserve x 100 {DAY}
        at 01-15T14:00 -> 0
        settle x 100 consistency=exact -> 0""",
    "a pack is charged back": f"""
        topup bought 100
        topup pack 100 ttl_ms={DAY}
        charge x 30
        revoke pack -> 100 expiring=
        topup pack 100 ttl_ms={DAY} -> 100
        refund x 30 -> 100 spent=0""",
    "only the named pack is revoked": f"""
        topup used 5 ttl_ms={HOUR}
        topup first 10 ttl_ms={DAY}
        topup second 10 ttl_ms={DAY}
        charge x 5
        revoke used -> 20
        refund x 5 -> 20
        revoke second -> 10
        revoke second -> 10
        at 01-17T00:00
        topup bought 7
        revoke first -> 7""",
    "what is left of lasting credit is revoked once": """
        topup first 100
        topup second 50
        topup correction -10
        charge x 70
        revoke correction -> 70
        revoke second -> 20
        revoke first -> 0 spent=70
        topup third 9
        at 02-15T00:00
        revoke first -> 9
        topup first 100 -> 9""",
    **{f"{kind} credit is revoked during jobs": f"""
        topup pay 100 {option}
        reserve x 50 {LONG}
        reserve y 30 {LONG}
        revoke pay -> 0 carried=80
        settle x 40 -> 0 carried=30
        release y -> 0 carried=""" for kind, option in [("lasting", ""), ("expiring", f"ttl_ms={DAY}")]}}


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, "--durability", "async", environment=clock.environment)[0]


@pytest.fixture
def api(node, protocol):  # noqa: F811
    return protocol(node)


def sums_fields(node, name):
    return set(node.redis(decode_responses=True).hkeys(f"{name}:sums"))


@pytest.mark.parametrize("story", STORIES)
def test_story(node, clock, story):  # noqa: F811
    run_story(node, clock, STORIES[story])


def test_the_history_shows_the_plan_that_each_period_had(node, api, clock):  # noqa: F811
    api.set("a", 1000, "month")
    api.charge("a", "x", 300)
    row, before = api.set("a", 50, "month", start="2031-01-20"), keyspace(node)
    assert [api.set("a", 50, "month", start="2031-01-20")] == api.list() == [row] and keyspace(node) == before
    clock.advance(6 * DAY)
    api.charge("a", "y", 7)
    clock.advance(40 * DAY)
    assert [(row["start"][5:10], row["end"][5:10], row["allowance"], row["spent"]) for row in api.history("a")] == [
        ("01-20", "02-20", "50", "7"), ("01-01", "01-20", "1000", "300")]


def test_a_step_is_admitted_exactly_if_a_read_with_its_cap_shows_enough(api):
    for cap, available in (None, 100), (0, 100), (600, 100), (700, 200), (2000, 1500):
        for step, *ttl in ("charge",), ("reserve", HOUR):
            name, options = f"{step} {cap}", {} if cap is None else {"cap": cap}
            api.charge(name, "x", 600, cap=1000)
            api.set(name, 100, "month")
            assert api.fields(name, "available", "cap", cap=cap or 0) == (available, cap or 0)
            assert [api.call(step, name, "y", amount, *ttl, **options) for amount in (available + 1, available)] == [
                "refused", STATES[step]]


@pytest.mark.parametrize("options", [{}, {"ttl_ms": DAY}], ids=["lasting", "expiring"])
def test_a_topup_of_several_budgets_is_revoked_in_those_named(node, api, options):
    b, c, d = ({"name": name} for name in "bcd")
    api.topup("a", "pay", 10, budgets=[b, c], **options)
    api.charge("a", "fee", 4)
    api.refund("a", "back", 1)
    before = keyspace(node)
    assert {api.revoke("a", "pay", budgets=[b, d]), api.revoke("d", "pay"), api.revoke("b", "pay"),
            *(api.revoke("a", id) for id in ("unknown", "fee", "back"))} == {"absent"}
    with fails("^ERR .*needs the level strict"):
        api.revoke("a", "pay", consistency="exact")
    assert keyspace(node) == before
    for budgets, left in ([b], [0, 0, 10]), ([b, c], [0, 0, 0]):
        assert api.revoke("a", "pay", budgets=budgets) == "revoked" and list(map(api.available, "abc")) == left
    before = keyspace(node)
    assert (api.revoke("a", "pay"), api.topup("a", "pay", 10, budgets=[b, c], **options)) == ("revoked", "credited")
    assert keyspace(node) == before
    assert sorted((row["type"], row["id"], row["amount"], row["at"][:4]) for row in api.history("a", limit=1)) == [
        ("refund", "back", "1", "2031"), ("revoke", "pay", "-7", "2031"), ("topup", "pay", "10", "2031")]


# --- Carry-over

def test_thousands_of_holds_keep_their_credit_and_leave_nothing_behind(node, clock):  # noqa: F811
    api, count = RespBudgets(node), 1500
    api.set("a", 3 * count, "hour")
    run_many(node, [("RESERVE", "a", f"{kind}{n}", 1, ttl_ms) for n in range(count)
                    for kind, ttl_ms in (("settled", DAY), ("released", DAY), ("crashed", 80 * MINUTE))])
    clock.advance(HOUR)
    run_many(node, [("RESERVE", "a", f"new{n}", 1, DAY) for n in range(count)])
    assert api.fields("a", "available", "carried") == (2 * count, 3 * count)
    clock.advance(30 * MINUTE)
    for step, kind, cost, carried in ("SETTLE", "new", [1], 2), ("RELEASE", "released", [], 1):
        run_many(node, [(step, "a", f"{kind}{n}", *cost) for n in range(count)])
        assert api.fields("a", "available", "carried") == (2 * count, carried * count)
    run_many(node, [("SETTLE", "a", f"settled{n}", 1) for n in range(count)])
    assert api.balance("a") == (2 * count, 0, 2 * count) and "carried" not in api.info("a")
    assert len(sums_fields(node, "a")) < 15


def end_hold(node, way, step, id, *cost):
    return RespBudgets(node).call(step, "a", id, *cost, consistency=way)


@pytest.mark.parametrize("is_stored", [False, True], ids=["first step of the period", "later step"])
@pytest.mark.parametrize("way", ["script", "local"])
def test_holds_that_end_outside_a_strict_step_make_no_debt(cluster, clock, way, is_stored):  # noqa: F811
    """The script runs before an upgrade."""
    options = {"environment": clock.environment}
    node = start_unguarded(cluster, **options) if way == "script" else start(cluster, 1, **options)[0]
    api = RespBudgets(node)
    api.topup("a", "trial", 100, ttl_ms=HOUR)
    for id in "xyz":
        api.reserve("a", id, 30, DAY)
    clock.advance(2 * HOUR)
    if is_stored:
        api.charge("a", "nothing", 0)
    if way == "script":
        assert Holds(node).step("a:request:x", ["a"], "release") == "released"
        assert Holds(node).step("a:request:y", ["a"], "settle", 25) == "settled"
        api = RespBudgets(upgrade(node))
    else:
        assert end_hold(node, way, "release", "x") == "released" and api.fields("a", "available", "carried") == (0, 60)
        assert end_hold(node, way, "settle", "y", 25) == "settled"
    assert api.fields("a", "available", "carried") == (0, 30)
    assert api.settle("a", "z", 30) == "settled" and api.balance("a") == (55, 0, 0)


@pytest.mark.parametrize("way", ["strict", "local"])
def test_carried_credit_pays_only_the_costs_of_its_own_holds(node, clock, way):  # noqa: F811
    api = RespBudgets(node)
    api.set("a", 100, "hour")
    for id in "released", "cheap job", "costly":
        api.reserve("a", id, 20, DAY)
    clock.advance(HOUR)
    api.reserve("a", "new", 30, DAY)
    for step, id, *cost in ("release", "released"), ("settle", "cheap job", 5), ("settle", "new", 30):
        assert end_hold(node, way, step, id, *cost) == STATES[step]
    assert api.fields("a", "available", "carried") == (70, 20) and api.list() == [api.info("a")]
    assert [row["type"] for row in api.history("a")] == ["hold"]
    assert end_hold(node, way, "settle", "costly", 26) == "settled" and api.balance("a") == (61, 0, 64)
    assert api.charge("a", "fee", 4) == "charged" and api.balance("a") == (65, 0, 60)


@pytest.mark.parametrize("way", ["strict", "local", "expiry"])
def test_ended_holds_leave_no_fields(node, clock, way):  # noqa: F811
    """The holds overlap, so that some are granted while credit is carried over."""
    api, fields = RespBudgets(node), []
    api.set("a", 100, "hour")
    for batch in range(3):
        ids = [f"{batch}:{number}" for number in range(4)]
        for id in ids:
            assert api.reserve("a", id, 5, 5 * HOUR) == "held"
            clock.advance(HOUR)
        for id, (step, *cost) in zip(ids, [("settle", 5), ("release",)] * 2):
            assert way == "expiry" or end_hold(node, way, step, id, *cost) == STATES[step]
        clock.advance(5 * HOUR)
        assert api.charge("a", f"fee {batch}", 1) == "charged" and api.available("a") == 99
        fields.append(sums_fields(node, "a"))
    assert fields == fields[:1] * 3


@pytest.mark.parametrize("way", ["strict", "local"])
def test_costs_within_their_holds_never_make_a_debt(node, clock, way):  # noqa: F811
    api, holds, ends_s, topups, available = RespBudgets(node), {}, {}, [], 0
    for id in map(str, range(600)):
        step = random.choice(["set", "topup", "revoke", "wait", *["reserve", "settle"] * 2])
        amount, floor = random.randrange(40), 0
        if step == "set":
            later = {"start": f"2031-01-{random.randrange(15, 22)}"} if random.random() < 0.3 else {}
            api.set("a", amount, random.choice(["hour", "day"]), **later)
        elif step == "topup":
            api.topup("a", id, amount, **random.choice([{}, {"ttl_ms": 90 * MINUTE}, {"ttl_ms": 270 * MINUTE}]))
            topups.append(id)
        elif step == "revoke" and topups:
            assert api.revoke("a", topups.pop()) == "revoked"
        elif step == "wait":
            clock.advance(random.randrange(1, 4) * HOUR)
            holds = {request: held for request, held in holds.items() if ends_s[request] > clock.passed_s}
        elif step == "reserve":
            ttl_ms = random.choice([150 * MINUTE, LONG])
            ends_s[id] = clock.passed_s + ttl_ms // 1000
            assert api.reserve("a", id, amount, ttl_ms) == ("held" if amount <= available else "refused")
            holds.update({id: amount} if amount <= available else {})
        elif step == "settle" and len(holds) > 3:
            request, floor = random.choice(list(holds)), available
            assert end_hold(node, way, "settle", request, min(holds.pop(request), amount)) == "settled"
        row = api.info("a")
        available = int(row["available"])
        assert available >= floor and int(row.get("carried", 0)) <= int(row["held"]) == sum(holds.values()), (id, step)


# --- Copies

TOPUPS = ("lasting", {}), ("pack", {"ttl_ms": LONG})


def use_every_feature(api, clock):  # noqa: F811
    api.set("a", 100, "hour")
    for id, options in TOPUPS:
        api.topup("a", id, 1000, **options)
        api.revoke("a", id)
    api.reserve("a", "old", 30, DAY)
    clock.advance(HOUR)
    api.reserve("a", "new", 20, DAY)
    api.set("a", 7, "year", start="2031-01-16", tz="Europe/Berlin")
    for id, options in TOPUPS:
        api.topup("a", f"kept {id}", 1, **options)


def check_later_steps(api, name):
    for id, options in TOPUPS:
        assert (api.topup(name, id, 1000, **options), api.revoke(name, id)) == ("credited", "revoked")
    assert api.available(name) == 82
    assert [api.revoke(name, f"kept {id}") for id, _ in TOPUPS] == ["revoked"] * 2
    assert api.settle(name, "new", 20) == "settled" and api.fields(name, "available", "carried") == (81, 30)
    assert api.settle(name, "old", 30) == "settled" and api.balance(name) == (50, 0, 81)


@pytest.mark.parametrize("way", ["backup", "import", "import after deletion", "import with tags"])
def test_a_copy_has_the_pending_plan_the_carried_credit_and_the_revocations(cluster, node, clock, way):  # noqa: F811
    api, file, name = RespBudgets(node), cluster.folder / "copy", "{a}" if "tags" in way else "a"
    use_every_feature(api, clock)
    row, history = api.info("a"), api.history("a")
    if way == "backup":
        output_at(node, "backup", file)
    else:
        file.write_text(output_at(node, "export", "--types", "all"))
    check_later_steps(api, "a")
    api.set("a", 1, "day")
    if way == "backup":
        node.stop()
        shutil.rmtree(node.data)
        assert run_quipu("restore", file, node.data).returncode == 0
        api = RespBudgets(wait_strict([node.start()])[0])
    else:
        assert way == "import" or api.delete("a") == "deleted"
        output_at(node, "import", file, "--types", "all", *["--tag-budgets", 1] * ("tags" in way))
    assert (api.list(), api.history(name)) == ([row | {"name": name}], history)
    check_later_steps(api, name)
    clock.advance(DAY)
    assert api.available(name) == 7


def test_deletion_forgets_the_pending_plan_the_carried_credit_and_the_revocations(node, api, clock):  # noqa: F811
    use_every_feature(api, clock)
    assert api.delete("a") == "deleted" and node.redis().keys() == []
    for id, options in TOPUPS:
        assert (api.revoke("a", id), api.topup("a", id, 5, **options)) == ("absent", "credited")
    clock.advance(DAY)
    assert api.balance("a") == (0, 0, 10)


def test_a_malformed_expired_hold_does_not_fail_a_step_after_its_writes(cluster):
    api = RespBudgets(node := start_unguarded(cluster))
    api.topup("a", "pack", 10, ttl_ms=DAY)
    api.reserve("a", "x", 10, HOUR)
    api.revoke("a", "pack")
    api.send("ZADD", "a:entries", 1, "junk")
    api = RespBudgets(upgrade(node))
    assert api.settle("a", "x", 10) == "settled" and api.balance("a") == (10, 0, 0)
