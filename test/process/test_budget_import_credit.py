# SPDX-License-Identifier: Apache-2.0
"""`quipu budget import`: credit that expires or cannot be imported, the cycle of renewals, and trials."""
import csv
import io

import pytest

from support.budgets import RespBudgets, start
from support.budgets import clock  # noqa: F401 (fixture)
from support.cli import run_at
from support.tables import delimited

PLAN = "name,allowance,period"


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    clock.move_to("2031-04-05T12:00")
    return start(cluster, 1, environment=clock.environment)[0]


@pytest.fixture
def api(node):
    return RespBudgets(node)


@pytest.fixture
def load(node, clock):  # noqa: F811
    def run(text, *options, status=0):
        dry, real = (run_at(node, "budget", "import", "-", *options, *more, stdin=text + "\n",
                            environment=clock.environment) for more in (["--dry-run"], []))
        assert (dry.returncode, real.returncode) == (status, status), real.stderr
        assert (dry.stdout.removeprefix("dry run: "), dry.stderr) == (real.stdout, real.stderr)
        return real.stderr if status else real.stdout + real.stderr
    return run


def test_a_balance_expires(api, load, clock):  # noqa: F811
    text = "name,balance,expires_at,tz\npack,40,2031-04-10T00:00:00Z,\nlasting,5,,\nover,7,2030-01-01T00:00:00Z,"
    summary, warning = load(text).splitlines()
    assert summary == "3 created, 0 updated, 0 unchanged" and "line 4" in warning and "has passed" in warning
    assert [api.available(name) for name in ("pack", "lasting", "over")] == [40, 5, 0]
    clock.move_to("2031-04-10T00:01")
    assert load(text).startswith("0 created, 0 updated, 3 unchanged\n")
    assert [api.available(name) for name in ("pack", "lasting")] == [0, 5]


def test_the_time_belongs_to_the_column_expiring(api, load, clock):  # noqa: F811
    load(f"{PLAN},tz,balance,expiring,expires_at\na,0,month,Asia/Tokyo,40,2,2031-04-10\nb,0,month,,40,,2031-04-10")
    assert api.info("a")["expires_at"] == "2031-04-09T15:00:00Z" and api.available("a") == 42
    clock.move_to("2031-04-11T00:00")
    assert [api.available(name) for name in "ab"] == [40, 40]


@pytest.mark.parametrize("text, message", [
    ("name,expiring\na,5", "needs the time"), ("name,balance,expires_at\na,-5,2032-01-01", "credit that can expire"),
    (f"{PLAN},expires_at\na,5,day,2032-01-01", "credit that can expire"),
    ("name,balance,expiration_date\na,5,2032-01-01", "did you mean expires_at?"),
    (f"{PLAN},period_start,period_end\na,5,month,2031-03-20,2031-04-07", "not one month apart"),
    (f"{PLAN},start,period_end\na,5,month,2030-01-05,2031-04-20", "other renewals"),
    (f"{PLAN},start,period_start\na,5,month,2030-01-05,2031-03-20", "other renewals"),
    (f"{PLAN},start\na,5,month,2031-04-19", "start is in the future"),
    (f"{PLAN},period_start\na,5,month,2031-04-19", "period_start is in the future"),
    (f"{PLAN},start,period_start,period_end\na,5,month,2031-05-19,2031-04-19,2031-05-19", "in the future")])
def test_a_row_that_would_give_other_credit_is_refused(node, load, text, message):
    assert message in load(text, status=1) and node.redis().dbsize() == 0


@pytest.mark.parametrize("text, message", [
    ("name,balance,cap\na,5,100", "cap is not imported"), ("name,balance,carried\na,5,3", "available will differ"),
    ("name,balance,available\na,5,8", "available will differ"),
    (f"{PLAN},allowance_left\na,100,month,30", "allowance_left are not imported")])
def test_credit_that_is_left_out_is_a_failure(load, text, message):
    assert message in load(text, status=1)


# The further titles, their cells, and the next two renewals.
CYCLES = [("period_start,period_end", "2031-03-20,2031-04-20", "04-20T00", "05-20T00"),
          ("period_start", "2031-03-20T09:00:00Z", "04-20T09", "05-20T09"),
          ("period_end", "2031-04-20T09:00:00Z", "04-20T09", "05-20T09"),
          ("period_start,period_end", "2031-03-20,2031-04-19", "04-20T00", "05-20T00"),
          ("period_start,period_end", "2031-02-28,2031-03-31", "04-30T00", "05-31T00"),
          ("period_start,period_end", "2031-03-31,2031-04-30", "04-30T00", "05-31T00"),
          ("period_end", "2031-04-30T23:59:59Z", "05-01T00", "06-01T00"),
          ("tz,period_start,period_end", "Asia/Tokyo,2031-03-20,2031-04-20", "04-19T15", "05-19T15"),
          ("start,period_start,period_end", "2030-01-20,2031-03-20,2031-04-20", "04-20T00", "05-20T00"),
          ("start,period_start,period_end", "2031-04-19,2031-04-05,2031-04-19", "04-19T00", "05-19T00"),
          ("start,period_end", "2031-04-30T08:00:00Z,2031-04-30T08:00:00Z", "04-30T08", "05-30T08"),
          ("start,period_start,period_end", "2031-04-02,2031-03-19,2031-04-02", "05-02T00", "06-02T00")]


@pytest.mark.parametrize("titles, cells, first, second", CYCLES)
def test_the_period_sets_the_renewals(api, load, clock, titles, cells, first, second):  # noqa: F811
    assert load(f"{PLAN},{titles}\na,100,month,{cells}") == "1 created, 0 updated, 0 unchanged\n"
    for renewal in first, second:
        assert (api.available("a"), api.info("a")["period_end"]) == (100, f"2031-{renewal}:00:00Z")
        api.charge("a", renewal, 60)
        clock.move_to(f"2031-{renewal}:01")


def test_a_trial_keeps_its_spending_and_an_ended_period_does_not(api, load):
    load(f"{PLAN},period_spent,start,period_start,period_end\n"
         "trial,100,month,30,2031-04-19,2031-04-05,2031-04-19\n"
         "weekly,100,week,30,2031-04-08,2031-04-04,2031-04-08\n"
         "running,100,month,30,,2031-03-20,\n"
         "ended,100,month,30,,2031-03-01,")
    assert [api.available(name) for name in ("trial", "weekly", "running", "ended")] == [70, 70, 70, 100]
    assert api.info("weekly")["period_end"] == "2031-04-08T00:00:00Z"


def test_a_trial_that_is_longer_than_a_period_gives_a_warning(load):
    header = f"{PLAN},start,period_start,period_end\n"
    assert "warning" not in load(header + "short,100,month,2031-05-05,2031-04-05,2031-05-05")
    assert "renews during the trial" in load(header + "long,100,month,2031-06-01,2031-04-01,2031-06-01")


def test_a_future_start_still_schedules_the_plan_of_an_existing_budget(api, load):
    load(f"{PLAN}\na,100,month\nb,100,month")
    text = f"{PLAN},start,period_end\na,200,month,2031-05-01,2031-05-01\nb,200,month,2031-04-19,"
    assert load(text, "--update") == "0 created, 2 updated, 0 unchanged\n"
    assert [(api.available(name), api.info(name)["next_allowance"]) for name in "ab"] == [(100, "200")] * 2


@pytest.mark.parametrize("kept", [None, ["name", "allowance", "period", "start", "period_end"]])
def test_an_edited_list_need_not_fit_its_periods(node, api, load, kept):
    load(f"{PLAN},start\na,100,month,2031-01-20\nb,100,month,")
    rows = list(csv.DictReader(io.StringIO(run_at(node, "budget", "list", "--format", "csv").stdout)))
    titles = kept or list(rows[0])
    edited = delimited([titles, *([(row | {"period": "week"})[title] for title in titles] for row in rows)])
    assert load(edited, "--update") == "0 created, 2 updated, 0 unchanged\n"
    assert [(api.info(name)["period"], api.info(name).get("start")) for name in "ab"] == [
        ("week", "2031-01-20"), ("week", None)]
