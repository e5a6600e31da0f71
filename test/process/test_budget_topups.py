# SPDX-License-Identifier: Apache-2.0
"""What is left of each top-up, partial revocations, expires_at, and raising a hold."""
from itertools import accumulate

import pytest

from cluster import wait_digests, wait_mesh
from releases import release
from support.budget_stories import COPIES, run_line, run_story_with_copies
from support.budgets import (DAY, FLAGS, HOUR, Failure, HttpBudgets, RespBudgets, fails, keyspace, run_many, start,
                             wait_equal)
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.forwarding import forwarding, needs_route, offer, start_three, wait_forwarding
from support.hosts import partitioned, start_hosts  # noqa: F401 (fixture)
from support.ledger_consumer import Consumer, brief, enable
from support.levels import PATIENT, wait_strict
from support.voters import start_regions_on_hosts
from test_partition import network  # noqa: F401 (fixture)

KINDS = {"lasting": {}, "expiring": {"ttl_ms": DAY}}
each_kind = pytest.mark.parametrize("kind", KINDS)


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, environment=clock.environment)[0]


@pytest.fixture
def api(node, protocol):  # noqa: F811
    return protocol(node)


def left(api, name="a", **options):
    return {row["id"]: float(row["left"]) for row in api.history(name, **options) if row["type"] == "topup"}


def run_lines(api, name, story):
    for line in story.strip().splitlines():
        run_line(api, name, line)


def restart_as(node, program):
    node.stop()
    node.program = program
    return HttpBudgets(wait_strict([node.start()])[0])


# --- What is left

def test_the_history_shows_what_is_left_of_each_topup(api, clock):  # noqa: F811
    run_lines(api, "a", f"""
        topup first 100
        topup pack 40 ttl_ms={DAY}
        topup second 50
        topup trial 10 ttl_ms={HOUR}
        charge x 25
        reserve job 60 {HOUR}""")
    assert left(api) == {"first": 100, "second": 50, "pack": 25, "trial": 0}
    clock.advance(DAY)
    api.charge("a", "y", 70)
    api.topup("a", "correction", -40)
    assert left(api) == left(api, limit=1) == {"first": 0, "second": 40, "pack": 0, "trial": 0, "correction": 0}
    api.refund("a", "y", 30)
    api.revoke("a", "second", amount=15, revoke_id="part")
    assert left(api) == {"first": 20, "second": 35, "pack": 0, "trial": 0, "correction": 0}
    assert all("left" not in row for row in api.history("a") if row["type"] != "topup")


def test_a_topup_that_has_repaid_the_cap_has_only_the_rest_left(api):
    api.charge("a", "x", 80, cap=100)
    api.topup("a", "invoice", 50)
    api.topup("a", "more", 40)
    assert left(api) == {"invoice": 0, "more": 10} and api.fields("a", "purchased") == (10,)


def test_every_page_of_thousands_of_topups_is_right(node):
    api, amounts, spent = RespBudgets(node), [2 if number % 20 == 0 else 3 for number in range(2000)], 1001
    run_many(node, [("TOPUP", "first", number, 3, "BUDGET", "a") for number in range(len(amounts))])
    run_many(node, [("REVOKE", "first", number, "AMOUNT", 1, "REVOKE_ID", "part", "BUDGET", "a")
                    for number, amount in enumerate(amounts) if amount == 2])
    api.charge("a", "x", spent)
    assert left(api, limit=700) == {str(number): min(amount, max(0, total - spent))
                                    for number, (amount, total) in enumerate(zip(amounts, accumulate(amounts)))}


def test_topups_without_a_time_count_as_the_oldest(cluster):
    """Release 0.6.0 has no history. The one that is listed last pays first."""
    node = cluster.new(*FLAGS)
    current, node.program = node.program, release("0.6.0")
    api = RespBudgets(wait_strict([node.start()])[0])
    for id in "one", "two":
        api.topup("a", id, 30)
    api = restart_as(node, current)
    api.topup("a", "new", 50)
    api.charge("a", "x", 40)
    assert left(api) == left(api, limit=1) == {"new": 50, "two": 20, "one": 0}
    api.revoke("a", "two", amount=5, revoke_id="part")
    assert left(api) == {"new": 50, "two": 15, "one": 0}


# --- Partial revocations

@each_kind
def test_partial_revocations_count_once_and_take_only_what_is_left(node, api, kind):
    enable(node)
    api.topup("a", "pay", 100, **KINDS[kind])
    api.topup("a", "other", 7)
    api.charge("a", "x", 20)
    for options, available in [({"amount": 30, "revoke_id": "one"}, 57), ({"amount": 30, "revoke_id": "two"}, 27),
                               ({"amount": 30, "revoke_id": "three"}, 7), ({}, 7)]:
        assert (api.revoke("a", "pay", **options), api.available("a")) == ("revoked", available)
        before = keyspace(node)
        assert api.revoke("a", "pay", **options) == "revoked" and keyspace(node) == before
    for options in {"amount": 31}, {}:
        with fails("^IDREUSED .*one was used to revoke 30"):
            api.revoke("a", "pay", revoke_id="one", **options)
    assert api.revoke("a", "unknown", amount=1, revoke_id="one") == "absent" and keyspace(node) == before
    assert (api.revoke("a", "other", amount=2, revoke_id="one"), api.available("a")) == ("revoked", 5)
    rows = [row for row in api.history("a") if row["type"] == "revoke"]
    assert [(row["id"], row["amount"], row.get("revoke_id")) for row in rows] == [
        ("other", "-2", "one"), ("pay", "0", None), ("pay", "-20", "three"), ("pay", "-30", "two"),
        ("pay", "-30", "one")]
    rows = [row for row in Consumer().drain(node) if row["type"] == "revoke"]
    assert [(row["id"], row.get("amount"), row["change"], row.get("detail", {}).get("revoke_id")) for row in rows] == [
        ("pay", "30", "-30", "one"), ("pay", "30", "-30", "two"), ("pay", "30", "-20", "three"),
        ("pay", None, "0", None), ("other", "2", "-2", "one")]


def test_the_longest_ids_stay_apart(api):
    ids = ["i" * 244 + last for last in "12"]
    for id in ids:
        api.topup("a", id, 10)
        for revoke_id in ids * 2:
            api.revoke("a", id, amount=1, revoke_id=revoke_id)
    assert left(api) == dict.fromkeys(ids, 8)


@pytest.mark.parametrize("copy", COPIES)
def test_a_copy_has_the_partial_revocations_and_the_raises(node, clock, copy):  # noqa: F811
    run_story_with_copies(node, clock, f"""
        topup pay 100
        topup pack 50 ttl_ms={DAY}
        revoke pay amount=30 revoke_id=one
        revoke pack amount=10 revoke_id=one
        reserve job 5 {HOUR}
        renew job {HOUR} amount=25 -> 85  # copy
        revoke pay amount=30 revoke_id=one -> 85 reply=replayed
        revoke pack amount=10 revoke_id=one -> 85 reply=replayed
        reserve job 5 {HOUR} -> 85
        settle job 20 -> 90 held=0""", copy)


# --- expires_at

def test_a_topup_that_arrives_after_its_end_succeeds_and_grants_nothing(node, api):
    enable(node)
    api.settle("a", "x", 10)
    for _ in range(2):
        assert api.topup("a", "late", 50, expires_at="2031-01-14") == "credited" and api.available("a") == -10
    (row,) = api.history("a")
    assert (row["amount"], row["left"], row["expires_at"]) == ("50", "0", "2031-01-14T00:00:00Z")
    assert brief(Consumer().drain(node)) == ["settle -10 = -10", "topup 0 = -10"]
    with fails("^IDREUSED"):
        api.topup("a", "late", 50)
    with fails("^ERR .*needs the level strict"):
        HttpBudgets(node).topup("b", "pay", 50, expires_at="2031-02-01", consistency="exact")


# --- Raising a hold

def check_raises(api, around):
    """The client names only the first budget."""
    others = [{"name": "team"}]
    api.topup("a", "pay", 100)
    api.topup("team", "pay", 60)
    api.reserve("a", "job", 10, HOUR, budgets=others)
    with around():
        assert api.renew("a", "job", HOUR, amount=50) == "held"
    before = api.history("a"), api.history("team")
    with around():
        assert api.renew("a", "job", DAY, amount=61) == "refused"
    if isinstance(api, HttpBudgets):
        assert (api.reply["budget"], api.reply["available"]) == ("team", "10")
    else:
        assert api.reply == ["refused", 2, "10"]
    assert (api.history("a"), api.history("team")) == before
    assert (api.reserve("a", "job", 10, HOUR, budgets=others), api.renew("a", "job", HOUR, amount=20)) == ("held",) * 2
    assert [api.balance(name) for name in ("a", "team")] == [(0, 50, 50), (0, 50, 10)]
    assert [row["amount"] for row in api.history("team") if row["type"] == "hold"] == ["50"]
    assert api.settle("a", "job", 45) == api.reserve("a", "job", 10, HOUR, budgets=others) == "settled"
    assert [api.balance(name) for name in ("a", "team")] == [(45, 0, 55), (45, 0, 15)]


def test_a_raise_applies_to_all_budgets_or_to_none(node, api):
    check_raises(api, lambda: forwarding(node, 0))
    assert node.redis().keys("*:request:*") == []


@needs_route
def test_a_forwarded_raise_names_the_budget_that_refuses_it(cluster, protocol):  # noqa: F811
    runner, _, origin = start_three(cluster, *PATIENT)
    wait_forwarding(origin, runner)
    check_raises(protocol(origin), lambda: offer(runner) or forwarding(origin, 1))


def test_a_raise_may_use_the_cap_only_if_its_reservation_had_one(api):
    api.topup("a", "pay", 20)
    api.reserve("a", "capped", 5, HOUR, cap=100)
    api.reserve("a", "plain", 5, HOUR)
    assert [api.renew("a", "plain", HOUR, amount=amount) for amount in (16, 15)] == ["refused", "held"]
    assert [api.renew("a", "capped", HOUR, amount=amount) for amount in (106, 105)] == ["refused", "held"]


def test_a_raise_needs_strict_where_a_reservation_does(node):
    api = HttpBudgets(node)
    api.set("a", 100, "month")
    api.reserve("a", "job", 10, HOUR)
    assert api.renew("a", "job", HOUR, amount=10, consistency="exact") == "held"
    with fails("^ERR .*needs the level strict"):
        api.renew("a", "job", HOUR, amount=11, consistency="exact")


def test_many_raises_leave_one_entry_and_a_small_record(node):
    api = RespBudgets(node)
    api.topup("a", "pay", 1000)
    api.reserve("a", "job", 1, HOUR)
    run_many(node, [("RENEW", "a", "job", HOUR, "AMOUNT", amount) for amount in range(2, 200)])
    assert (node.redis().zcard("a:entries"), node.redis().hlen("a:request:job")) == (2, 2)
    assert api.reserve("a", "second", 1, HOUR, max_holds=2) == "held"


# --- Two regions, and the previous release

def test_two_regions_count_a_revocation_once_and_end_all_copies_of_a_hold(start_hosts):  # noqa: F811
    """Each budget begins in both regions at once, so that both accept its steps until the merge picks its home."""
    (east,), (west,) = start_regions_on_hosts(start_hosts, 1, 1)
    first, second = apis = RespBudgets(east), HttpBudgets(west)
    with partitioned([east], [west]):
        for api in apis:
            for kind, options in KINDS.items():
                for name in kind, f"{kind} twice":
                    api.topup(name, "pay", 100, **options)
                    api.topup(name, "other", 7)
            api.topup("held", "pay", 100)
        second.charge("lasting", "x", 80)
        for kind in KINDS:
            for api, own in zip(apis, ("east", "west")):
                api.revoke(kind, "pay", amount=30, revoke_id="both")
                api.revoke(f"{kind} twice", "pay", amount=60, revoke_id=own)
        first.revoke("expiring", "pay", amount=5, revoke_id="east")
        second.revoke("expiring", "pay", amount=10, revoke_id="west")
        for api, amount in zip(apis, (50, 20)):
            api.reserve("held", "job", 10, HOUR)
            api.renew("held", "job", HOUR, amount=amount)
    wait_mesh([east, west], 20)
    wait_digests([east, west], 20)
    for name, available in {"lasting": 7, "expiring": 62, "lasting twice": 7, "expiring twice": 7}.items():
        wait_equal(lambda: [(api.available(name), sum(left(api, name).values())) for api in apis],
                   [(available, available)] * 2)

    try:
        assert first.reserve("held", "job", 10, HOUR) == "held"
        home = first
    except Failure:
        assert second.reserve("held", "job", 10, HOUR) == "held"
        home = second
    assert home.balance("held") == (0, 50, 50)
    assert (home.settle("held", "job", 5), home.balance("held")) == ("settled", (5, 0, 95))


def test_release_0_9_0_and_this_one_agree_on_each_other_s_budgets(cluster, clock):  # noqa: F811
    node = cluster.new(*FLAGS, environment=clock.environment)
    current, node.program = node.program, release("0.9.0")
    api = HttpBudgets(wait_strict([node.start()])[0])
    run_lines(api, "old", f"""
        charge x 60 cap=60
        set 50 day
        topup back -80
        topup pay 100
        topup pack 30 ttl_ms={DAY}
        topup stolen 10
        revoke stolen
        reserve job 5 {HOUR}""")
    stored = api.info("old"), api.info("old", cap=0)
    api = restart_as(node, current)
    assert (api.info("old"), api.info("old", cap=0)) == stored
    run_lines(api, "new", f"""
        set 100 month
        topup pay 100
        topup pack 120 expires_at=03-01
        revoke pay amount=30 revoke_id=one
        revoke pack amount=20 revoke_id=one
        topup back -80
        reserve job 10 {HOUR}
        renew job {HOUR} amount=40 -> 150 expiring=90""")
    row, rows = api.info("new"), api.history("new")
    api = restart_as(node, release("0.9.0"))
    assert api.info("new") == {field: row[field] for field in api.info("new")}
    assert [(row["type"], row["id"], row["amount"]) for row in api.history("new")] == [
        (row["type"], row["id"], row["amount"]) for row in rows]
    run_lines(api, "new", f"""
        renew job {DAY} -> 150
        settle job 35 -> 155 held=0
        topup more 5 -> 160""")
    run_lines(restart_as(node, current), "new", """
        revoke pack amount=20 revoke_id=one -> 160 reply=replayed
        revoke pack -> 70""")
