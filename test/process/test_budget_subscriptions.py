# SPDX-License-Identifier: Apache-2.0
"""Plans that follow a payment provider: `restart`, `as_of`, and changes at the next renewal."""
import itertools
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta

import pytest

from support.budget_stories import COPIES, run_story, run_story_with_copies
from support.budgets import DAY, PROTOCOLS, HttpBudgets, Resending, RespBudgets, fails, keyspace, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)

LONG = 90 * DAY

RESTARTS = {
    "a used-up trial converts, and the webhook comes again": """
        set 500 month
        charge trial 500 -> 0
        set 500 month restart start=01-15T12:09 -> 500 period_spent=0 period_start=01-15T12:09 period_end=02-15T12:09
        charge x 200
        at 01-15T13:10
        set 500 month restart start=01-15T12:09 -> 300 period_spent=200
        at 02-15T12:00 -> 300
        at 02-15T12:10 -> 500""",
    "a past start without a restart begins no period, so a restart still can": """
        set 500 month
        charge x 500
        set 500 month start=01-10T09:00 -> 0 period_start=01-01
        set 500 month restart start=01-10T09:00 -> 500 period_start=01-10T09:00
        charge y 200
        set 500 month restart start=01-10T09:00 -> 300""",
    "a plan gets the provider's start, and restarts only after its renewal": """
        set 500 month
        charge x 200
        set 500 month start=01-10T09:00 -> 300
        at 02-10T10:00
        charge y 100
        set 500 month restart start=02-10T09:00 -> 400""",
    "a restart creates the budget": """
        set 500 month restart start=01-10 -> 500 period_start=01-10 period_end=02-10""",
    "a webhook arrives before its start": """
        set 500 month
        charge trial 500
        set 500 month restart start=01-15T12:20 -> 0 next_start=01-15T12:20
        at 01-15T12:21 -> 500
        charge x 200
        set 500 month restart start=01-15T12:20 -> 300 next_start=""",
    "the provider's clock is slightly ahead": """
        set 500 month
        charge trial 500
        set 500 month restart start=01-15T12:14 as_of=01-15T12:14 -> 500 next_start=
        charge x 200
        at 01-15T12:20 -> 300 period_end=02-15T12:14
        set 500 month restart start=01-15T12:14 as_of=01-15T12:19 -> 300""",
    "the webhook of a renewal comes after Quipu has renewed": """
        set 500 month restart start=01-15
        charge x 500
        at 02-15T01:00
        charge y 100
        set 500 month restart start=02-15 -> 400 period_spent=100 period_end=03-15""",
    "the webhook of a renewal comes a whole period late": """
        set 500 month restart start=01-15
        at 03-16T00:00
        charge x 100
        set 500 month restart start=02-15 -> 400 period_start=03-15""",
    "an upgrade keeps the period, or begins another": """
        set 100 month restart start=01-10
        charge x 80
        set 500 month restart start=01-10 -> 420 period_end=02-10
        set 9000 year restart start=01-15T12:00 -> 9000 period_end=2032-01-15T12:00:00Z""",
    "February does not move the 31st": """
        at 01-31T10:00
        set 500 month restart start=01-31T09:00 -> 500 period_end=02-28T09:00
        charge january 500
        at 02-28T10:00
        charge february 100
        set 500 month restart start=02-28T09:00 -> 400 start=01-31T09:00 period_end=03-31T09:00
        at 03-28T10:00 -> 400
        at 03-31T10:00
        charge march 500
        set 500 month restart start=03-31T09:00 -> 0 period_end=04-30T09:00""",
    "a downgrade at the end of February keeps the 31st": """
        at 01-31T10:00
        set 500 month restart start=01-31T09:00
        set 100 month restart start=02-28T09:00 -> 500 next_allowance=100
        at 02-28T10:00 -> 100 period_end=03-31T09:00
        charge x 100
        set 100 month restart start=02-28T09:00 -> 0 period_end=03-31T09:00
        at 03-29T00:00 -> 0""",
    "a start with only as_of keeps the 31st too": """
        at 01-31T10:00
        set 500 month start=01-31T09:00 as_of=01-31T09:00
        set 100 month start=02-28T09:00 as_of=01-31T09:30 -> 500 next_allowance=100
        at 02-28T10:00 -> 100 period_end=03-31T09:00""",
    "a start on the stored cycle keeps its zone": """
        set 500 month tz=Europe/Berlin start=2031-01-15
        at 02-15T12:00
        set 500 month restart start=02-14T23:00 -> 500 tz=Europe/Berlin
        at 03-20T00:00 -> 500 period_end=04-14T22:00""",
    "open holds keep the credit of the period that a restart ends": f"""
        set 100 month
        reserve x 60 {LONG}
        reserve y 30 {LONG}
        set 500 month restart start=01-15T12:00 -> 500 held=90 carried=90
        set 500 month restart start=01-15T12:00 -> 500 carried=90
        settle x 60 -> 500 allowance_left=500
        release y -> 500 carried=""",
    "a restart leaves purchases alone, and its allowance pays a debt once": """
        set 100 month
        settle x 130 -> -30
        set 500 month restart start=01-15T12:00 -> 470
        topup pay 50
        set 500 month restart start=01-15T12:05 -> 550 purchased=50""",
    "an earlier restart changes nothing": """
        set 100 month restart start=01-02
        set 500 month restart start=01-14
        charge x 200
        set 100 month restart start=01-02 -> 300 allowance=500 reply=outdated
        set 900 month restart start=01-13 -> 300 period_end=02-14 reply=outdated""",
    "a repeated restart keeps a scheduled change": """
        set 500 month restart start=01-14
        set 0 month restart start=02-14
        set 500 month restart start=01-14 -> 500 next_allowance=0
        at 02-15T00:00 -> 0
        set 500 month restart start=01-14 -> 0 reply=outdated""",
    "calls with neither field keep their meaning": """
        set 500 month restart start=01-10 as_of=01-10
        charge x 200
        set 0 month start=02-10 -> 300 next_allowance=0
        set 600 month start=01-14 -> 400 period_end=02-14 next_allowance= reply=
        set 600 month -> 400 period_end=02-01"""}

EVENT_TIMES = {
    "an older event changes nothing": """
        set 500 month restart start=01-10 as_of=01-12 -> 500 as_of=01-12 reply=
        charge x 200
        set 100 month restart start=01-10 as_of=01-11 -> 300 as_of=01-12 reply=outdated
        set 100 month restart start=01-11 as_of=01-11 -> 300 reply=outdated
        set 0 month restart start=02-10 as_of=01-11 -> 300 next_allowance= reply=outdated
        set 100 day as_of=01-11 -> 300 period=month reply=outdated
        set 900 month restart start=01-10 as_of=01-13 -> 700 as_of=01-13 reply=""",
    "an event that changes no plan still outdates earlier ones": """
        set 500 month restart start=01-10 as_of=01-10
        set 500 month restart start=01-10 as_of=01-14
        set 0 month restart start=01-10 as_of=01-12 -> 500 reply=outdated""",
    "two events share a second, and both come again": """
        set 100 month restart start=01-10 as_of=01-12 -> 100 reply=
        set 500 month restart start=01-10 as_of=01-12 -> 500 reply=
        set 100 month restart start=01-10 as_of=01-12 -> 500 reply=replayed
        set 500 month restart start=01-10 as_of=01-12 -> 500 reply=replayed
        set 100 month restart start=01-10 as_of=01-13 -> 100 reply=""",
    "a trial and its conversion share a second, in reverse order": """
        set 500 month restart start=01-12 as_of=01-12
        set 50 month restart start=01-05 as_of=01-12 -> 500 reply=outdated""",
    "a cancellation comes again in part, is taken back, and comes once more": """
        set 500 month restart start=01-10 as_of=01-12
        set 0 month restart start=02-10 as_of=01-12 -> 500 next_allowance=0 reply=
        set 500 month restart start=01-10 as_of=01-12 -> 500 next_allowance=0 reply=replayed
        set 500 month restart start=01-10 as_of=01-13 -> 500 next_allowance=
        set 0 month restart start=02-10 as_of=01-12 -> 500 next_allowance= reply=outdated
        at 02-11T00:00 -> 500""",
    "a repeated event does not undo a change by hand": """
        set 500 month restart start=01-10 as_of=01-12
        set 800 month start=01-10
        set 500 month restart start=01-10 as_of=01-12 -> 800 reply=replayed""",
    "a customer returns after an immediate cancellation": """
        set 500 month restart start=01-10 as_of=01-10
        charge x 200
        set 0 month restart start=01-10 as_of=01-12 -> 0
        set 500 month restart start=01-14 as_of=01-14 -> 500
        set 0 month restart start=01-10 as_of=01-12 -> 500 reply=outdated""",
    "the same time in other formats": """
        set 500 month restart start=01-10 as_of=01-12
        set 500 month restart start=01-10 as_of=2031-01-12 -> 500 reply=replayed
        set 500 month restart start=01-10 as_of=1925942400000 -> 500 reply=replayed
        set 100 month restart start=01-10 as_of=1925942399999 -> 500 reply=outdated
        set 100 month restart start=01-10 as_of=2031-01-12T00:30:00+01:00 -> 500 reply=outdated"""}

RENEWALS = {
    "a slightly earlier start does not skip the renewal": """
        set 500 month start=2030-12-15T12:40:00Z
        charge x 500 -> 0 period_end=01-15T12:40
        set 500 month start=01-15T12:05 -> 500 period_end=02-15T12:05
        charge y 200
        set 500 month start=01-15T12:05 -> 300
        at 01-15T12:50 -> 300""",
    "a slightly later start does not renew twice": """
        set 500 month start=2030-12-15T12:00:00Z
        charge x 200
        set 500 month start=01-15T12:05 -> 300 period_end=02-15T12:05""",
    "a start far from the renewal only moves it": """
        set 500 month start=2030-12-25
        charge x 500
        set 500 month start=01-15 -> 0 period_end=02-15""",
    "a change at the renewal keeps the 31st": """
        set 500 month start=2030-12-31
        at 02-10T00:00
        charge x 200
        set 900 month start=renewal -> 300 next_allowance=900 next_start=02-28
        set 900 month start=renewal -> 300 next_start=02-28
        at 02-28T01:00 -> 900 period_end=03-31 next_allowance=
        charge y 100
        set 900 month start=renewal -> 800 period_end=03-31
        at 03-29T00:00 -> 800
        at 03-31T01:00 -> 900 period_end=04-30""",
    "a change at the renewal keeps the zone and the calendar month": """
        set 500 month tz=Asia/Tokyo
        set 900 month start=renewal -> 500 next_start=01-31T15:00
        at 02-01T00:00 -> 900 tz=Asia/Tokyo period_end=02-28T15:00
        at 03-01T00:00 -> 900 period_end=03-31T15:00""",
    "another period begins at the renewal": """
        set 500 month start=01-10
        set 9000 year start=renewal -> 500 next_start=02-10
        at 02-11T00:00
        charge x 1000 -> 8000 period_start=02-10 period_end=2032-02-10T00:00:00Z""",
    "without a plan, a change at the renewal applies at once": """
        topup pay 5
        set 900 month start=renewal -> 905 next_allowance=""",
    "the webhook of a renewal follows a change at that renewal": """
        set 500 month restart start=01-10 as_of=01-10
        set 900 month start=renewal
        set 500 month restart start=01-10 as_of=01-10 -> 500 next_allowance=900
        at 02-10T01:00
        charge x 100
        set 900 month restart start=02-10 as_of=02-10 -> 800"""}

LAGS = {
    "the provider starts each period 2 s after the renewal": """
        set 100 month restart start=01-15T12:00 as_of=01-15T12:00
        charge january 100
        at 02-15T12:01
        charge february 100
        set 100 month restart start=2031-02-15T12:00:02Z as_of=2031-02-15T12:00:02Z -> 0 period_spent=100
        at 03-15T12:01
        charge march 100
        set 100 month restart start=2031-03-15T12:00:04Z as_of=2031-03-15T12:00:04Z -> 0
        at 04-15T12:01
        charge april 100
        set 100 month restart start=2031-04-15T12:00:06Z -> 0 spent=400 period_end=2031-05-15T12:00:06Z""",
    "a restart at a renewal that is minutes after a scheduled change": """
        set 10 month
        set 100 week start=01-15T12:12
        at 01-15T12:13
        charge first 40
        set 100 week start=01-08T12:14 -> 60 period_end=01-15T12:14
        set 120 week restart start=01-15T12:14 -> 80 period_end=01-22T12:14
        at 01-15T12:15
        info -> 80""",
    "a new monthly plan near the end of a short month does not follow a yearly cycle": """
        set 100 year restart start=2030-12-31T12:00:00Z as_of=01-15T12:00
        at 04-30T12:02
        set 50 month restart start=04-30T12:01 as_of=04-30T12:01 -> 50 period_end=05-30T12:01""",
    "nor does it follow the cycle of a cancelled plan in a short month": """
        set 0 month restart start=2030-12-31T12:00:00Z as_of=01-15T12:00
        at 04-30T12:02
        set 50 month restart start=04-30T12:01 as_of=04-30T12:01 -> 50 period_end=05-30T12:01""",
    "a withdrawn cancellation keeps the cycle in a short month": """
        set 100 month restart start=2030-12-31T12:00:00Z as_of=01-15T12:00
        at 04-20T12:00
        set 0 month restart start=04-30T12:00 as_of=04-20T12:00
        at 04-30T13:00
        set 100 month restart start=04-30T12:01 as_of=04-30T12:01 -> 100 period_end=05-31T12:01""",
    "also if the cancellation's webhook arrives after the period's end": """
        set 100 month restart start=2030-12-31T12:00:00Z as_of=01-15T12:00
        at 04-30T13:00
        set 0 month restart start=04-30T12:00 as_of=04-20T12:00
        set 100 month restart start=04-30T12:01 as_of=04-30T12:01 -> 100 period_end=05-31T12:01""",
    "lags of 5 minutes do not add up, and a longer one begins a period": """
        set 100 month restart start=01-15T12:00
        at 02-15T12:06
        charge february 60
        set 100 month restart start=02-15T12:05 -> 40 period_start=02-15T12:00 period_end=03-15T12:05
        at 03-15T12:11
        charge march 60
        set 100 month restart start=03-15T12:10 -> 40
        at 04-15T12:16
        charge april 60
        set 100 month restart start=2031-04-15T12:15:01Z -> 100""",
    "an hourly plan starts late": """
        set 100 hour restart start=01-15T12:00
        at 01-15T13:03
        charge x 60
        set 100 hour restart start=01-15T13:02 -> 40 period_end=01-15T14:02""",
    "a trial converts just after it has renewed": """
        set 50 month restart start=01-15T12:00
        at 02-15T12:02
        charge x 50
        set 9000 year restart start=02-15T12:01 -> 8950 period_end=2032-02-15T12:01:00Z""",
    "a trial converts minutes after its start": """
        set 500 month restart start=01-15T12:06
        charge x 500
        set 500 month restart start=01-15T12:08 -> 500""",
    "a trial without a restart converts minutes after its start": """
        set 500 month start=01-15T12:06
        charge x 500
        set 500 month restart start=01-15T12:08 -> 500""",
    "an upgrade follows the webhook of a renewal by minutes": """
        set 100 month restart start=01-15T12:00 as_of=01-15T12:00
        at 02-15T12:04
        set 100 month restart start=02-15T12:01 as_of=02-15T12:01
        charge x 100
        set 100 month restart start=02-15T12:02 as_of=02-15T12:02 -> 0
        set 500 month restart start=02-15T12:03 as_of=02-15T12:03 -> 500""",
    "a webhook arrives between the renewal and the provider's start": """
        set 100 month restart start=01-15T12:00
        at 02-15T12:01
        charge x 60
        set 100 month restart start=02-15T12:04 -> 40 next_start= period_end=03-15T12:04
        set 200 month restart start=02-15T12:04 -> 140
        at 02-15T12:05 -> 140
        at 03-15T12:05 -> 200""",
    "a scheduled downgrade starts late": """
        set 100 month restart start=01-15T12:00 as_of=01-15T12:05
        set 50 month restart start=02-15T12:00 as_of=01-15T12:05
        at 02-15T12:02
        charge x 50
        set 50 month restart start=02-15T12:01 as_of=02-15T12:01 -> 0 period_end=03-15T12:01""",
    "a cancellation is scheduled for just after a later renewal": """
        set 100 month restart start=01-15T12:00
        set 0 month restart start=04-15T12:04 -> 100 next_start=04-15T12:00
        at 04-15T12:01 -> 0
        set 0 month restart start=04-15T12:04 -> 0""",
    "a late start in February does not move the 31st": """
        at 01-31T10:00
        set 500 month restart start=01-31T09:00
        at 02-28T09:03
        charge x 100
        set 500 month restart start=02-28T09:02 -> 400 start=01-31T09:02 period_end=03-31T09:02
        at 03-29T00:00 -> 400""",
    "nor does an early one": """
        at 01-31T10:00
        set 500 month restart start=01-31T09:00
        at 02-28T09:03
        set 500 month restart start=02-28T08:58 -> 500 period_end=03-31T08:58"""}

STORIES = RESTARTS | EVENT_TIMES | RENEWALS | LAGS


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
def test_a_copy_knows_the_latest_restart_and_events(node, clock, copy):  # noqa: F811
    run_story_with_copies(node, clock, f"""
        set 100 month restart start=2030-12-31 as_of=01-02
        reserve job 60 {LONG}
        at 01-31T10:00
        set 300 month restart start=01-31T09:00 as_of=01-31T09:00
        set 500 month restart start=01-31T09:00 as_of=01-31T09:00
        charge x 200
        set 900 month start=renewal -> 300 carried=60 next_start=02-28T09:00  # copy
        set 300 month restart start=01-31T09:00 as_of=01-31T09:00 -> 300 reply=replayed
        set 100 month restart start=2030-12-31 as_of=01-02 -> 300 reply=outdated
        set 100 month restart start=01-20 -> 300 reply=outdated
        settle job 60 -> 300 next_allowance=900
        at 02-28T10:00 -> 900 period_end=03-31T09:00""", copy)


@pytest.mark.parametrize("period, old_start, minutes", [
    ("hour", "2031-01-15T11:12", 5), ("day", "2031-01-14T12:12", 120), ("week", "2031-01-08T12:12", 26 * 60),
    ("month", "2030-12-15T12:12", 26 * 60), ("year", "2030-01-15T12:12", 26 * 60)])
def test_how_much_earlier_a_start_may_be_to_renew(api, period, old_start, minutes):
    """The stored period ends at 12:12."""
    for name, early, available in ("within", minutes, 500), ("beyond", minutes + 1, 0):
        api.set(name, 500, period, start=f"{old_start}:00Z")
        api.charge(name, "x", 500)
        begin = datetime(2031, 1, 15, 12, 12) - timedelta(minutes=early)
        assert int(api.set(name, 500, period, start=f"{begin.isoformat()}Z")["available"]) == available


@pytest.mark.parametrize("imported", ["2031-01-10T09:00:00Z", "2029-06-10T09:00:00Z"], ids=["current", "anchor"])
def test_a_restart_just_after_an_imported_start_continues_the_period(api, imported):
    for begin, available in ("09:00:00", 100), ("09:00:02", 100), ("09:05:00", 100), ("09:05:01", 500):
        new, moved = f"new {begin}", f"moved {begin}"
        api.call("import", new, allowance=500, period="month", start=imported, period_spent=400)
        api.set(moved, 500, "month")
        api.charge(moved, "x", 400)
        assert api.call("import", moved, start=imported, update=True) == "updated"
        for name in new, moved:
            row = api.set(name, 500, "month", restart=True, start=f"2031-01-10T{begin}Z")
            assert (int(row["available"]), row["period_end"]) == (available, f"2031-02-10T{begin}Z"), name


def test_an_import_applies_to_a_period_that_starts_slightly_ahead(api):
    api.set("b", 100, "month", restart=True, start="2030-12-15T12:09:00Z")
    api.charge("b", "x", 60)
    assert api.set("b", 100, "month", restart=True, start="2031-01-15T12:12:00Z")["available"] == "40"
    assert api.call("import", "b", start="2030-11-15T12:12:00Z", update=True) == "updated"
    assert api.set("b", 200, "month", restart=True, start="2031-01-15T12:13:00Z")["available"] == "140"


def test_events_in_any_order_leave_the_latest_plan(api):
    events = [[(50, "2031-01-02", "2031-01-02")],
              [(500, "2031-01-09", "2031-01-09")],
              [(500, "2031-01-09", "2031-01-11"), (0, "2031-02-09", "2031-01-11")],
              [(900, "2031-01-09", "2031-01-13"), (100, "2031-02-09", "2031-01-13")]]
    for number, order in enumerate(itertools.permutations(events)):
        for allowance, begin, as_of in itertools.chain(*order, *order):
            api.set(str(number), allowance, "month", restart=True, start=begin, as_of=as_of)
        row = api.info(str(number))
        assert [row["available"], row["period_end"][:10], row["next_allowance"]] == ["900", "2031-02-09", "100"], order


def test_repeated_and_outdated_calls_write_nothing(node, api):
    calls = [{"start": "2031-01-02", "as_of": "2031-01-02"}, {"start": "2031-01-10", "as_of": "2031-01-10"},
             {"start": "2031-01-10"}, {"start": "2031-01-05"}]
    for options in calls:
        api.set("a", 500, "month", restart=True, **options)
    before = keyspace(node)
    for options in calls:
        api.set("a", 500, "month", restart=True, **options)
    assert keyspace(node) == before


def test_the_history_has_the_period_that_a_restart_ended(api):
    api.set("a", 50, "month", restart=True, start="2031-01-02")
    api.charge("a", "trial", 40)
    api.set("a", 500, "month", restart=True, start="2031-01-14")
    assert [(row["start"][:10], row["end"][:10], row["allowance"], row["spent"]) for row in api.history("a")] == [
        ("2031-01-02", "2031-01-14", "50", "40")]


def test_deletion_forgets_the_latest_restart_and_event(node, api):
    api.set("a", 500, "month", restart=True, start="2031-01-14", as_of="2031-01-14")
    assert api.delete("a") == "deleted" and node.redis().keys() == []
    assert api.set("a", 50, "month", restart=True, start="2031-01-02", as_of="2031-01-02")["available"] == "50"


def test_a_webhook_that_reaches_all_nodes_at_once_grants_one_allowance(cluster, clock):  # noqa: F811
    nodes = start(cluster, 3, environment=clock.environment)
    apis = [Resending(kind(node)) for node in nodes for kind in PROTOCOLS]
    apis[0].set("a", 20, "month")
    apis[0].charge("a", "trial", 20)

    def deliver_and_spend(number):
        states = []
        for attempt in range(8):
            apis[number].set("a", 20, "month", restart=True, start="2031-01-15T12:09:00Z")
            states.append(apis[number].charge("a", f"{number} {attempt}", 1))
        return states.count("charged")
    with ThreadPoolExecutor(len(apis)) as pool:
        assert sum(pool.map(deliver_and_spend, range(len(apis)))) == 20


def test_bad_arguments_are_named_and_change_nothing(node, api):
    api.set("a", 500, "month", restart=True, start="2031-01-10", as_of="2031-01-10")
    before = keyspace(node)
    for cause, options in [("start", {"restart": True}), ("start", {"restart": True, "start": "soon"}),
                           ("start", {"start": "renewals"}), ("as_of", {"as_of": "yesterday"}),
                           ("as_of", {"as_of": "renewal"}), ("as_of", {"as_of": ""}), ("as_of", {"as_of": -1}),
                           ("as_of", {"as_of": 1925942400}),  # in seconds
                           ("as_of", {"as_of": "2031-01-17"}), ("zone", {"as_of": "2031-01-14", "tz": "Mars/Base"})]:
        for name in "a", "new":
            with fails(f"(?i)^ERR .*{cause}"):
                api.set(name, 900, "month", **options)
    assert keyspace(node) == before


def test_restart_is_a_boolean_or_a_flag(node):
    http, resp = HttpBudgets(node), RespBudgets(node)
    http.set("a", 500, "month")
    http.charge("a", "x", 500)
    for value in "yes", 1, [], {}:
        with fails("^ERR .*restart"):
            http.set("a", 500, "month", restart=value, start="2031-01-14")
    with fails("^ERR"):
        resp.set("a", 500, "month", start="2031-01-14", restart="false")
    assert http.set("a", 500, "month", restart=False, start="2031-01-13")["available"] == "0"
    resp.send("QUIPU.BUDGET", "SET", "a", 500, "month", "RESTART", "AS_OF", "2031-01-14", "START", "2031-01-14")
    assert resp.available("a") == 500
