# SPDX-License-Identifier: Apache-2.0
"""Purchased credit beside caps, refunds and chargebacks; resent steps; and finding the budgets that run low."""
import re

import pytest

from cluster import ROOT
from support.budget_steps import prepare
from support.budget_stories import COPIES, run_story, run_story_with_copies
from support.budgets import DAY, HOUR, HttpBudgets, RespBudgets, fails, keyspace, run_many, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.forwarding import ALL_STEPS, forwarding, needs_route, offer, start_three, wait_forwarding
from support.levels import PATIENT

PAID_IN_JANUARY = """
        set 100 month
        topup pay 100
        charge january 170 -> 30 purchased=30
        at 02-02T00:00
        charge february 80 -> 50"""

STORIES = {
    **{f"a top-up pays for the overage {kind}": f"""
        {credit}
        charge x 240 cap=100
        topup invoice 40
        info cap=0 -> 0 purchased=0
        info cap=100 -> 100
        topup more 25
        info cap=0 -> 25 purchased=25"""
       for kind, credit in [("of an allowance", "set 200 month"), ("of a purchase", "topup pay 200")]},
    "last month's overage is paid in parts": """
        set 200 month
        charge x 240 cap=100
        at 02-02T00:00
        info cap=0 -> 200
        topup first 30
        info cap=100 -> 290 purchased=0
        topup second 30
        info cap=0 -> 220 purchased=20""",
    "only what the cap paid before the first allowance is forgiven": """
        charge x 60 cap=100
        set 200 month
        charge y 210 cap=100
        set 300 month
        topup pay 40
        info cap=0 -> 130 purchased=30""",
    "a late refund goes to this month's allowance": PAID_IN_JANUARY + """
        refund back 70 -> 120 purchased=30 allowance_left=90
        at 03-02T00:00 -> 130""",
    "a late refund goes to purchased credit on request": PAID_IN_JANUARY + """
        refund back 70 to=topups -> 120 purchased=100 allowance_left=20 reply=
        refund back 70 to=topups -> 120 purchased=100 reply=replayed
        at 03-02T00:00 -> 200""",
    "purchased credit gets back no more than it has paid": PAID_IN_JANUARY + """
        refund first 50 to=topups -> 100 purchased=80
        refund second 50 to=topups -> 150 purchased=100 allowance_left=50
        at 03-02T00:00 -> 200""",
    "a refund makes no purchased credit": """
        set 100 month
        charge x 80
        at 02-02T00:00
        refund x 80 to=topups -> 100 purchased=0 spent=0""",
    **{f"a refund of revoked {kind} credit lapses": f"""
        topup pay 100 {ttl}
        charge x 60
        revoke pay -> 0
        refund x 60 {to} -> 0 spent=0 purchased=0
        refund x 60 {to} -> 0
        topup next 30 -> 30 purchased=30"""
       for kind, ttl, to in [("lasting", "", ""), ("expiring", f"ttl_ms={DAY}", ""), ("purchased", "", "to=topups")]},
    "a refund before the chargeback has the same result": """
        topup pay 100
        charge x 60
        refund x 60
        revoke pay -> 0""",
    "a refund restores a later purchase, but not the revoked one": """
        topup stolen 100
        charge x 100
        revoke stolen
        topup honest 50
        charge y 20
        refund y 20 -> 50
        refund x 100 -> 50 purchased=50""",
    "a refund restores the allowance, but not the revoked top-up": """
        set 100 month
        topup stolen 100
        charge x 150
        revoke stolen -> 0
        refund x 150 -> 100 purchased=0 allowance_left=100""",
    "a chargeback of an unspent top-up does not affect refunds": """
        topup honest 100
        topup stolen 100
        charge x 70
        revoke stolen -> 30
        refund x 70 -> 100""",
    "a refunded job is charged again": """
        topup pay 100
        charge job 30 -> 70 reply=
        refund job 30 -> 100 reply=
        charge job 30 -> 100 reply=replayed""",
    "purchased is what is left of the top-ups without a TTL": f"""
        info -> 0 purchased=0
        set 100 month -> 100 purchased=0
        topup pay 50
        topup pack 20 ttl_ms={DAY} -> 170 purchased=50
        reserve job 160 {HOUR} -> 10 purchased=50
        settle job 130 -> 40 purchased=40
        topup correction -10 -> 30 purchased=30
        settle large 45 -> -15 purchased=0""",
    "a purchase starts the count of spending again": f"""
        set 0 month -> 0 spent_since_topup=
        topup years 11000
        charge x 11000 -> 0 spent_since_topup=11000
        topup today 1000 -> 1000 spent_since_topup=0
        charge y 300
        refund y 100 -> 800 spent_since_topup=200
        topup today 1000
        topup correction -50 -> 750 spent_since_topup=200
        topup pack 10 ttl_ms={DAY} -> 760 spent_since_topup=0""",
    **{f"{step} beside a forgiven cap of {cap} is paid once": f"""
        charge x 60 cap={cap}
        set 50 day
        {line}
        at 01-16T12:00
        topup first 20
        at 01-17T12:00
        topup second 20
        at 01-18T12:00
        topup third 20
        info cap=0 -> {50 + purchased} purchased={purchased}"""
       for step, line in [("a negative top-up", "topup back -80"), ("a cost", "settle back 80")]
       for cap, purchased in [(60, 60), (100, 30)]},
    "a negative top-up takes back expiring credit before the allowance": f"""
        set 100 month
        topup pack 120 ttl_ms={90 * DAY}
        topup back -50 -> 170 expiring=70 allowance_left=100
        at 02-02T00:00 -> 170""",
    "a negative top-up takes the credit that lasts longest, and then counts as a cost": f"""
        set 100 month
        topup pay 10
        topup long 20 ttl_ms={90 * DAY}
        topup short 30 ttl_ms={DAY}
        topup back -35 -> 125 purchased=0 expiring=25
        at 01-17T00:00 -> 100
        topup more -40 -> 60 spent=0 period_spent=0
        at 02-02T00:00 -> 100""",
    "a refund does not restore what a negative top-up took": f"""
        set 100 month
        topup pack 120 ttl_ms={90 * DAY}
        charge x 30
        topup back -50
        refund x 30 -> 170 expiring=70 allowance_left=100""",
    "a negative top-up does not limit later refunds to purchased credit": """
        set 100 month
        topup back -50
        at 02-02T00:00
        topup pay 100
        charge x 200
        at 03-02T00:00
        refund x 200 to=topups -> 200 purchased=100""",
    "a negative top-up leaves carried credit to its hold": f"""
        topup pack 100 ttl_ms={HOUR}
        reserve job 60 {DAY}
        at 01-15T14:00
        topup back -10 -> -10 carried=60
        settle job 60 -> -10 carried=""",
    **{f"a refund of {kind} credit that is partly revoked lapses in part": f"""
        topup pay 100 {ttl}
        charge x 80
        revoke pay amount=50 revoke_id=half -> 0
        refund x 80 -> 50"""
       for kind, ttl in [("lasting", ""), ("expiring", f"ttl_ms={DAY}")]},
    **{f"holds keep only what they need of {kind} credit that is partly revoked": f"""
        topup pay 100 {ttl}
        reserve job 30 {HOUR}
        revoke pay amount=50 revoke_id=one -> 20 carried=
        revoke pay amount=40 revoke_id=two -> 0 carried=20
        release job -> 10 carried="""
       for kind, ttl in [("lasting", ""), ("expiring", f"ttl_ms={DAY}")]},
    "forgiving a cap does not let a refund restore revoked credit": """
        topup stolen 50
        charge x 50
        revoke stolen
        charge y 30 cap=30
        set 0 month
        refund y 30 -> 30 purchased=0
        info cap=0 -> 0""",
    "the first allowance does not forgive what revoked credit has paid": """
        topup stolen 10
        charge x 10
        revoke stolen
        charge y 60 cap=60
        refund y 40
        set 0 month
        info cap=0 -> 0 purchased=0""",
    "a refund does not take again what a negative top-up and a revocation have both taken": """
        charge x 30 cap=100
        topup pay 50
        topup back -50
        revoke pay -> 70
        refund x 30 -> 100""",
    "a top-up with expires_at is recognized after that time": """
        topup pack 50 expires_at=01-20 -> 50 expires_at=01-20 reply=
        at 01-21T00:00 -> 0
        topup pack 50 expires_at=01-20 -> 0 reply=replayed""",
    "the increase of a hold does not use credit that has ended": f"""
        set 100 month
        reserve x 60 {30 * DAY}
        reserve y 40 {30 * DAY}
        at 02-02T00:00 -> 100 carried=100
        renew x {DAY} amount=100 -> 60 carried=100
        release y -> 60 carried=60
        reserve x 60 {DAY} -> 60 held=100
        settle x 100 -> 60 carried= allowance_left=60""",
    "a reservation after its raised hold has expired holds its own amount": f"""
        topup pay 100
        reserve job 10 {HOUR}
        renew job {HOUR} amount=70 -> 30
        at 01-15T14:00 -> 100
        reserve job 10 {HOUR} -> 90
        release job -> 100"""}


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, environment=clock.environment)[0]


@pytest.fixture
def api(node, protocol):  # noqa: F811
    return protocol(node)


@pytest.mark.parametrize("story", STORIES)
def test_story(node, clock, story):  # noqa: F811
    run_story(node, clock, STORIES[story])


@pytest.mark.parametrize("copy", COPIES)
def test_a_copy_knows_what_was_revoked_and_what_the_cap_has_paid(node, clock, copy):  # noqa: F811
    run_story_with_copies(node, clock, """
        set 100 month
        topup stolen 50
        charge x 150
        revoke stolen
        topup first 10
        topup second 10
        charge y 60 cap=100 -> 60 spent_since_topup=60  # copy
        topup invoice 40
        info cap=0 -> 0
        revoke stolen -> 100 reply=replayed
        refund y 60 to=topups -> 160 purchased=60
        revoke first -> 150
        refund x 150 -> 250 purchased=50""", copy)


def test_topups_of_one_pipeline_keep_their_order(node):
    """The ids are in both alphabetical orders, and many pairs share a millisecond."""
    api, pairs = RespBudgets(node), {f"b{number}": "xy" if number % 2 else "yx" for number in range(40)}
    run_many(node, [("TOPUP", name, id, 100) for name, ids in pairs.items() for id in ids])
    for name, (first, second) in pairs.items():
        assert [row["id"] for row in api.history(name)] == [second, first]
        api.charge(name, "job", 100)
        assert (api.revoke(name, first), api.available(name)) == ("revoked", 100)
        assert (api.revoke(name, second), api.available(name)) == ("revoked", 0)


def test_the_history_shows_the_part_of_a_refund_that_lapsed(api):
    api.topup("a", "pay", 100)
    api.charge("a", "x", 60)
    api.revoke("a", "pay")
    api.refund("a", "back", 25)
    assert {(row["type"], row["id"], row["amount"]) for row in api.history("a")} == {
        ("topup", "pay", "100"), ("revoke", "pay", "-40"), ("refund", "back", "25"), ("revoke", "back:lapsed", "-25")}


def test_only_a_refund_takes_to_and_only_for_topups(node, api):
    before = prepare(api) and keyspace(node)
    for to in "allowance", "topup", "", 1:
        with fails(r"(?i)^ERR .*\bto\b"):
            api.refund("a", "back", 1, to=to)
    with fails("^ERR"):
        RespBudgets(node).charge("a", "fee", 1, to="topups")
    assert keyspace(node) == before


# --- Resent steps

def check_replayed(api, step, around):
    """`renew` takes effect each time."""
    replies = []
    for _ in range(3):
        with around():
            assert step.send(api, step.name) == step.state
        replies.append(api.reply)
    assert "replayed" not in replies[0], step
    assert [reply.get("replayed") for reply in replies[1:]] == [None if step.name == "renew" else True] * 2, step
    assert len({reply["available"] for reply in replies}) == 1, step


def test_every_resent_step_says_so_over_http(node):
    table = (ROOT / "src" / "command" / "budget" / "steps.c").read_text()
    assert {step.name for step in ALL_STEPS} == set(re.findall(r'"(\w+)", REQUEST\(', table))
    for step in ALL_STEPS:
        api = prepare(HttpBudgets(node), step.name)
        check_replayed(api, step, lambda: forwarding(node, 0))
        resp = RespBudgets(node)
        assert step.send(resp, step.name) == step.state and resp.reply == [step.state]


@needs_route
def test_a_forwarded_step_says_that_it_was_resent(cluster):
    runner, _, origin = start_three(cluster, *PATIENT)
    for step in ALL_STEPS:
        prepare(RespBudgets(runner), step.name)
    wait_forwarding(origin, runner)
    for step in ALL_STEPS:
        check_replayed(HttpBudgets(origin), step, lambda: offer(runner) or forwarding(origin, 1))


@needs_route
def test_a_forwarded_refund_goes_to_purchased_credit(cluster, protocol):  # noqa: F811
    runner, _, origin = start_three(cluster, *PATIENT)
    api = protocol(origin)
    api.topup("a", "pay", 100)
    api.charge("a", "early", 70)
    api.set("a", 100, "year", restart=True, start=origin.redis().time()[0] * 1000 - DAY)
    api.charge("a", "late", 80)
    wait_forwarding(origin, runner)
    assert api.refund("a", "back", 70, to="topups") == "refunded"
    assert api.fields("a", "purchased", "allowance_left") == (100, 20)


def test_a_step_that_had_no_effect_before_is_not_a_replay(node, clock):  # noqa: F811
    api = HttpBudgets(node)

    def send(step, *operands):
        return api.call(step, "a", *operands), api.reply.get("replayed")
    assert [send("charge", "x", 5), send("charge", "x", 5), send("revoke", "pay"), send("topup", "pay", 20),
            send("charge", "x", 5), send("reserve", "job", 5, HOUR)] == [
                (state, None) for state in ("refused", "refused", "absent", "credited", "charged", "held")]
    clock.advance(2 * HOUR)
    assert [send("settle", "job", 5), send("reserve", "job", 5, HOUR)] == [("settled", None), ("settled", True)]
    assert api.answer.status == 409


# --- Listing

def test_below_compares_with_what_is_available(node, api, clock):  # noqa: F811
    for name, amount in ("debt", -5), ("empty", 0), ("low", "9.999999999999"), ("ten", 10), ("held", 50):
        api.topup(name, "pay", amount)
    api.reserve("held", "job", 45, DAY)
    api.topup("trial", "pack", 50, ttl_ms=HOUR)
    api.set("plan", 50, "hour")
    api.charge("plan", "x", 50)

    def names(below, **options):
        rows = api.list(below=below, **options)
        assert rows == [api.info(row["name"]) for row in rows]
        return [row["name"] for row in rows]
    assert [names(10), names(0), names("-4.5"), names(-5)] == [
        ["debt", "empty", "held", "low", "plan"], ["debt"], ["debt"], []]
    assert [names(10, prefix="l"), names(10, match="*e*")] == [["low"], ["debt", "empty", "held"]]
    clock.advance(2 * HOUR)
    assert names(1) == ["debt", "empty", "trial"]
    for below in "few", "", "1e99", "1,5":
        with fails("(?i)^ERR .*below"):
            api.list(below=below)


def test_pages_below_an_amount_are_full_among_thousands_of_budgets(node, api):
    balances = {f"c{number:04}": 1 if number == 2999 else 5 if number % 12 == 0 else 100 for number in range(3000)}
    run_many(node, [("TOPUP", name, "pay", amount) for name, amount in balances.items()])
    pages, paging = [], {}
    while not pages or paging["cursor"]:
        paging["cursor"], rows = api.call("list", None, below=10, **paging)
        pages.append([row["name"] for row in rows])
    assert list(map(len, pages)) == [100, 100, 51]
    assert sum(pages, []) == [name for name, amount in balances.items() if amount < 10]
    assert api.call("list", None, below=2, limit=2) == ("", [api.info("c2999")])
    assert api.call("list", None, below=1) == ("", [])
