# SPDX-License-Identifier: Apache-2.0
"""The step `import`, which `quipu budget import` sends for each row: its states, its dry run and its errors."""
import pytest

from support.budgets import DAY, HttpBudgets, RespBudgets, fails, keyspace, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)

PLAN = {"allowance": 500, "period": "month", "tz": "Europe/Berlin", "start": "2030-12-31"}
ROW = PLAN | {"period_spent": 200, "balance": 50}


@pytest.fixture
def node(cluster, clock):  # noqa: F811
    return start(cluster, 1, environment=clock.environment)[0]


@pytest.fixture
def api(node, protocol):  # noqa: F811
    return protocol(node)


@pytest.fixture
def send(node, api):
    """Returns the state, which a dry run must predict. Only `created` and `updated` may write."""
    def run(name, **row):
        before = keyspace(node)
        predicted = api.call("import", name, **row, dry_run=True)
        assert keyspace(node) == before
        assert api.call("import", name, **row) == predicted
        assert (keyspace(node) != before) == (predicted in ("created", "updated"))
        return predicted
    return run


def plan(api, name):
    return [api.info(name).get(field) for field in ("allowance", "period", "tz", "period_end", "next_allowance")]


def test_a_row_applies_once(api, send, clock):  # noqa: F811
    assert send("a", **ROW) == "created"
    assert api.fields("a", "available", "period_spent", "purchased") == (350, 200, 50)
    assert plan(api, "a") == ["500", "month", "Europe/Berlin", "2031-01-30T23:00:00Z", None]
    assert [(row["type"], row["id"], row["amount"]) for row in api.history("a")] == [("topup", "import", "50")]
    api.charge("a", "x", 320)
    assert [send("a", **ROW), send("a", **ROW, update=True), send("a", **ROW | {"allowance": 900})] == ["unchanged"] * 3
    clock.move_to("2031-02-02T00:00")
    assert (send("a", **ROW), api.available("a")) == ("unchanged", 530)


def test_imported_spending_uses_no_purchased_credit_and_makes_no_debt(api, send, clock):  # noqa: F811
    assert [send("a", **ROW | {"period_spent": 800}), send("b", **PLAN, period_spent=800)] == ["created"] * 2
    assert [api.fields(name, "available", "period_spent", "purchased") for name in "ab"] == [(50, 800, 50), (0, 800, 0)]
    clock.move_to("2031-02-02T00:00")
    assert [api.available(name) for name in "ab"] == [550, 500]


def test_a_row_needs_only_a_name(api, send):
    assert [send("bare"), send("bare"), send("prepaid", balance="12.5"), send("debt", balance=-7)] == [
        "created", "unchanged", "created", "created"]
    assert [(row["name"], row["available"]) for row in api.list()] == [
        ("bare", "0"), ("debt", "-7"), ("prepaid", "12.5")]


def test_a_balance_that_an_existing_budget_does_not_get_is_reported(api, send):
    api.set("a", 100, "month")
    assert [send("a", **ROW), send("a", **ROW | {"balance": 0}), send("a", **PLAN)] == [
        "uncredited", "unchanged", "unchanged"]


def test_webhooks_continue_an_imported_period(api, send):
    send("a", **ROW)
    row = api.set("a", 500, "month", restart=True, start="2030-12-30T23:00:00Z", as_of="2031-01-15")
    assert (row["available"], row["period_end"]) == ("350", "2031-01-30T23:00:00Z")


def test_an_update_keeps_what_the_row_lacks(api, send):
    assert send("a", **ROW, update=True) == "created"
    api.set("a", 0, "month", start="renewal")
    assert [send("a", allowance=900, period_spent=1, balance=1, update=True) for _ in range(2)] == [
        "updated", "unchanged"]
    assert plan(api, "a") == ["900", "month", "Europe/Berlin", "2031-01-30T23:00:00Z", "0"]
    assert (api.available("a"), send("a", update=True)) == (750, "unchanged")
    assert send("a", tz="UTC", update=True) == "updated" and plan(api, "a")[:3] == ["900", "month", "UTC"]


@pytest.mark.parametrize("begin", ["renewal", "2031-01-31"])
def test_an_update_schedules_a_change_unless_there_is_another(api, send, clock, begin):  # noqa: F811
    for name in "stays", "leaves":
        send(name, **PLAN)
    api.set("leaves", 0, "month", start="renewal")
    assert [send(name, allowance=900, start=begin, update=True) for name in ("stays", "leaves") * 2] == [
        "updated", "skipped", "unchanged", "skipped"]
    assert [row["available"] for row in api.list()] == ["500", "500"]
    clock.advance(20 * DAY)
    assert [row["available"] for row in api.list()] == ["0", "900"]


def test_errors_name_their_cause_also_in_a_dry_run(node, api):
    for cause, row in [("allowance", ROW | {"allowance": "lots"}), ("allowance", ROW | {"allowance": -1}),
                       ("period", ROW | {"period": "fortnight"}), ("zone", ROW | {"tz": "Mars/Base"}),
                       ("start", ROW | {"start": "2031-02-30"}), ("period_spent", ROW | {"period_spent": -1}),
                       ("period_spent", ROW | {"period_spent": "1,5"}), ("balance", ROW | {"balance": "1e15"}),
                       ("period", {"allowance": 5, "balance": 5}), ("allowance", {"period": "month"}),
                       ("period_spent", {"period_spent": 5}), ("period_spent", ROW | {"start": "2031-06-01"})]:
        for options in {}, {"dry_run": True}, {"update": True}:
            with fails(f"(?i)^ERR .*{cause}"):
                api.call("import", "a", **row, **options)
    with fails("^ERR .*strict"):
        api.call("import", "a", **ROW, consistency="exact")
    assert node.redis().keys() == []


def test_update_and_dry_run_are_booleans_or_flags(node):
    http = HttpBudgets(node)
    for field in "update", "dry_run":
        for api in http, RespBudgets(node):
            with fails("^ERR"):
                api.call("import", "a", **ROW, **{field: "no"})
    assert http.call("import", "a", **ROW, update=False, dry_run=False) == "created"
    assert http.call("import", "a", **PLAN | {"allowance": 1}, update=False) == "unchanged"
    assert http.available("a") == 350


def test_imported_credit_can_expire(api, send, clock):  # noqa: F811
    pack, longest = {"expiring": 30, "expires_at": "2031-01-20T00:00:00Z"}, "n" * 245
    assert [send("pack", **pack), send(longest, balance=5, **pack), send("pack", **pack)] == [
        "created", "created", "unchanged"]
    assert send("over", expiring=30, expires_at="2020-01-01") == "created"
    assert [api.available(name) for name in ("pack", longest, "over")] == [30, 35, 0]
    assert sorted(row["id"] for row in api.history(longest)) == ["import", "import:expiring"]
    assert [send("bare"), send("bare", **pack)] == ["created", "uncredited"]
    clock.move_to("2031-01-20T00:01")
    assert [send("pack", **pack), api.available("pack"), api.available(longest)] == ["unchanged", 0, 5]
    for half in pack:
        with fails("need each other"):
            api.call("import", "other", **{half: pack[half]})
