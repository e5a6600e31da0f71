# SPDX-License-Identifier: Apache-2.0
"""The rows that steps write into the ledger, as a consumer of /v1/ledger sees them."""
from decimal import Decimal

import pytest
import redis

import test_budget_plans
import test_budget_purchases
import test_budget_subscriptions
from holds import start_unguarded, upgrade
from releases import release
from support.budget_stories import import_export, lines, run_line
from support.budgets import DAY, FLAGS, HOUR, HttpBudgets, RespBudgets, fails, meter, run_many, start
from support.budgets import clock, protocol  # noqa: F401 (fixtures)
from support.cli import output_at
from support.ledger import SqliteDatabase
from support.ledger_consumer import Consumer, acknowledge, brief, day, due, enable, read
from support.levels import wait_strict

STORIES = test_budget_plans.STORIES | test_budget_purchases.STORIES | test_budget_subscriptions.STORIES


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
    return lambda budget=None: consumer.drain(node, budget)


def test_each_effect_has_one_row(node, protocol, drain):  # noqa: F811
    enable(node)
    api = protocol(node, db=3)
    for _ in range(2):
        api.set("a", 100, "month", tz="Europe/Berlin")
        api.topup("a", "pay", "50.000000000001")
        api.topup("a", "trial", 7, ttl_ms=DAY)
        api.charge("a", "x", 10, meters=[meter("tokens", 120), meter("images", "0.5")])
        api.reserve("a", "job", 20, HOUR)
        api.settle("a", "job", 15)
        api.reserve("a", "cancelled", 5, HOUR)
        api.release("a", "cancelled")
        assert api.charge("a", "too much", 1000) == "refused"
        api.refund("a", "x", 4)
        api.revoke("a", "pay")
    assert api.delete("a") == "deleted" and api.delete("a") == "absent"
    rows = drain()
    assert brief(rows) == [
        "plan 100 = 100", "topup 50.000000000001 = 150.000000000001", "topup 7 = 157.000000000001",
        "charge -10 = 147.000000000001", "settle -15 = 132.000000000001", "refund 4 = 136.000000000001",
        "revoke -50.000000000001 = 86", "delete -86 = 0"]
    assert [row.get("id") for row in rows] == [None, "pay", "trial", "x", "job", "x", "pay", None]
    assert [row.get("amount") for row in rows] == [None, "50.000000000001", "7", "10", "15", "4", None, None]
    assert [row["purchased"] for row in rows] == ["0", *["50.000000000001"] * 5, "0", "0"]
    assert {(row["db"], row["budget"], row["user_name"], row["chain"]) for row in rows} == {
        (3, "a", "default", rows[0]["chain"])}
    assert rows[0]["detail"].items() > {"allowance": "100", "period": "month", "tz": "Europe/Berlin"}.items()
    assert rows[2]["detail"]["expires_at"].startswith("2031-01-16T12:1")
    assert rows[3]["meters"] == [{"name": "tokens", "amount": "120"}, {"name": "images", "amount": "0.5"}]


def test_each_budget_of_a_step_has_a_row(api, drain):
    api.charge("a", "x", 3, cap=10, budgets=[{"name": "team", "cap": 10}])
    assert [(row["id"], row["balance"], row["detail"].get("first_budget")) for row in drain("team")] == [
        ("x", "-3", "a")]


@pytest.mark.parametrize("story", STORIES)
def test_steps_and_time_explain_every_balance(node, api, clock, story):  # noqa: F811
    consumer = Consumer()
    for line in lines(STORIES[story], clock):
        for name in "idle", "busy":
            run_line(api, name, line, name == "busy")
        rows, budgets = consumer.drain(node), due(node)
        for name, item in budgets.items():
            info = api.info(name)
            with_cap, cap = Decimal(info["available"]) + Decimal(info["held"]), Decimal(info["cap"])
            forgiven_max = cap if "allowance" in info else 0
            assert 0 <= consumer.balance(item) - (with_cap - cap) <= forgiven_max, line
            rows += item["rows"]
        assert "consistency=" in STORIES[story] or all(row["type"] != "unlisted" for row in rows), (line, brief(rows))


def test_the_first_allowance_forgives_what_the_cap_has_paid(api, drain):
    api.charge("a", "x", 60, cap=100)
    api.set("a", 200, "month")
    api.charge("a", "y", 210, cap=100)
    api.topup("a", "pay", 40)
    rows = drain()
    assert brief(rows) == ["charge -60 = -60", "plan 260 = 200", "charge -210 = -10", "topup 40 = 30"]
    assert rows[-1]["purchased"] == api.info("a", cap=0)["available"] == "30"


def test_renewals_and_expiries_have_their_own_times(node, api, clock, drain):  # noqa: F811
    api.set("a", 100, "month")
    api.charge("a", "x", 30)
    api.topup("a", "trial", 5, ttl_ms=30 * DAY)
    drain()
    clock.move_to("2031-03-10T00:00")
    digest, provisional = node.digest(), due(node)["a"]["rows"]
    assert node.digest() == digest and api.charge("a", "too much", 1000) == "refused" and drain() == []
    api.reserve("a", "job", 1, HOUR)
    rows = drain()
    assert list(zip(map(day, rows), brief(rows))) == list(zip(map(day, provisional), brief(provisional))) == [
        ("02-01 00:00", "expiry -70 = 5"), ("02-01 00:00", "renewal 100 = 105"), ("02-14 12:10", "expiry -5 = 100"),
        ("03-01 00:00", "expiry -100 = 0"), ("03-01 00:00", "renewal 100 = 100")]
    assert (rows[2]["id"], rows[2]["detail"], rows[0]["detail"]) == (
        "trial", {"of": "topup", "topup_1": "trial", "topup_1_left": "0", "expiring": "0"},
        {"of": "allowance", "expiring": "5"})
    assert due(node)["a"]["rows"] == []


def test_idle_hours_have_no_rows(api, clock, drain):  # noqa: F811
    api.set("a", 10, "hour")
    clock.move_to("2032-03-10T00:30")
    api.charge("a", "x", 1)
    assert brief(drain()) == ["plan 10 = 10", "expiry -10 = 0", "renewal 10 = 10", "charge -1 = 9"]


def test_carried_credit_expires_with_its_hold(api, clock, drain):  # noqa: F811
    api.set("a", 100, "day")
    api.reserve("a", "settled", 30, DAY)
    api.reserve("a", "abandoned", 20, DAY)
    clock.move_to("2031-01-16T01:00")
    api.settle("a", "settled", 25)
    assert brief(drain())[1:] == ["expiry -50 = 50", "renewal 100 = 150", "settle -25 = 125", "expiry -5 = 120"]
    clock.move_to("2031-01-16T20:00")
    api.charge("a", "x", 1)
    rows = drain()
    assert (brief(rows), day(rows[0]), rows[0]["detail"]) == (
        ["expiry -20 = 100", "charge -1 = 99"], "01-16 12:10", {"of": "carried", "expiring": "0"})


def test_abandoned_holds_do_not_move_an_earlier_expiry(node, api, clock, drain):  # noqa: F811
    api.set("a", 100, "day")
    api.reserve("a", "first", 30, 13 * HOUR)
    api.reserve("a", "second", 20, DAY)
    drain()
    clock.move_to("2031-01-16T00:30")
    assert brief(due(node)["a"]["rows"]) == ["expiry -50 = 50", "renewal 100 = 150"]
    clock.move_to("2031-01-16T20:00")
    api.charge("a", "x", 1)
    rows = drain()
    assert list(zip(map(day, rows), brief(rows)))[:4] == [
        ("01-16 00:00", "expiry -50 = 50"), ("01-16 00:00", "renewal 100 = 150"), ("01-16 01:10", "expiry -30 = 120"),
        ("01-16 12:10", "expiry -20 = 100")]


def test_an_older_budget_opens_when_the_ledger_was_enabled(node, clock, drain):  # noqa: F811
    api = HttpBudgets(node)
    api.set("a", 100, "month")
    api.charge("a", "january", 30)
    clock.move_to("2031-02-10T00:00")
    enable(node)
    clock.move_to("2031-03-02T00:00")
    api.charge("a", "march", 1)
    rows = drain()
    assert brief(rows) == ["unlisted 100 = 100", "expiry -100 = 0", "renewal 100 = 100", "charge -1 = 99"]
    assert [day(row)[:5] for row in rows[1:3]] == ["03-01", "03-01"] and "02-09" <= day(rows[0]) < "02-11"


def test_a_budget_that_began_with_a_hold_has_no_opening_balance(api, clock, drain):  # noqa: F811
    clock.move_to("2031-03-10T00:10")
    api.reserve("a", "job", 5, HOUR, cap=10)
    assert drain() == []
    api.settle("a", "job", 4, consistency="exact")
    api.charge("a", "x", 1, cap=10)
    rows = drain()
    assert brief(rows) == ["unlisted -4 = -4", "charge -1 = -5"] and day(rows[0])[:5] == "03-10"


def test_other_writers_are_unlisted(node, api, drain):
    api.topup("a", "pay", 100)
    api.charge("a", "low", 5, consistency="local")
    api.settle("a", "lower", 2, consistency="exact")
    assert brief(due(node)["a"]["rows"]) == ["unlisted -7 = 93"]
    api.charge("a", "x", 1)
    assert node.http("PUT", "/v1/ledger", {"enabled": False}).json["waiting"] == 3
    api.charge("a", "off", 10)
    enable(node)
    import_export(node)
    api.charge("a", "y", 1)
    assert brief(drain()) == ["topup 100 = 100", "unlisted -7 = 93", "charge -1 = 92", "unlisted -10 = 82",
                              "charge -1 = 81"]


def test_an_import_lists_its_plan_and_balance(api, drain):
    api.call("import", "a", allowance=100, period="month", period_spent=30, balance=5, dry_run=True)
    api.call("import", "a", allowance=100, period="month", period_spent=30, balance=5)
    api.call("import", "a", allowance=200, update=True)
    assert brief(drain()) == ["plan 100 = 100", "unlisted -30 = 70", "topup 5 = 75", "plan 100 = 175"]


def check_new_budget_follows(node, clock, is_upgraded=False):  # noqa: F811
    api = HttpBudgets(node)
    assert node.redis().keys() == []
    api.topup("a", "pay", 5)
    clock.advance(200 * DAY)
    api.charge("a", "x", 1)
    first, deletion, second, charge = rows = Consumer().drain(node)
    assert brief(rows) == ["topup 100 = 100", "delete -100 = 0", "topup 5 = 5", "charge -1 = 4"]
    assert first["chain"] == deletion["parent_chain" if is_upgraded else "chain"]
    assert deletion["chain"] == second["parent_chain"] != second["chain"] == charge["chain"]


@pytest.mark.parametrize("remove", [
    lambda node: RespBudgets(node).delete("a"), lambda node: RespBudgets(node).delete("a", consistency="local"),
    lambda node: node.redis().flushdb(), lambda node: node.redis().flushall()],
    ids=["delete", "local delete", "flushdb", "flushall"])
def test_a_new_budget_of_the_same_name_follows_the_deletion(node, api, clock, remove):  # noqa: F811
    api.topup("a", "pay", 100)
    remove(node)
    check_new_budget_follows(node, clock)


def start_damaged(cluster, clock, name, *step):  # noqa: F811
    """Only an earlier release lets a client write the budget's keys."""
    node = start_unguarded(cluster, environment=clock.environment)
    enable(node)
    RespBudgets(node).call(step[0], name, *step[1:])
    node.redis().hset(f"{name}:sums", "terms", "damaged")
    return upgrade(node)


def test_a_new_budget_follows_the_deletion_of_a_damaged_one(cluster, clock):  # noqa: F811
    node = start_damaged(cluster, clock, "a", "topup", "pay", 100)
    RespBudgets(node).delete("a")
    check_new_budget_follows(node, clock, is_upgraded=True)


def test_a_large_budget_is_deleted_in_one_row(node, api, drain):
    run_many(node, [("TOPUP", "a", number, 1) for number in range(5000)])
    api.delete("a")
    assert brief(drain())[4999:] == ["topup 1 = 5000", "delete -5000 = 0"]


def test_a_clock_that_was_ahead_dates_no_later_row(node, api, clock):  # noqa: F811
    clock.move_to("2032-01-01T00:00")
    api.topup("a", "pay", 100)
    node.stop()
    clock.move_to("2031-01-16T00:05")
    node.start()
    RespBudgets(wait_strict([node])[0]).charge("a", "x", 1)
    rows = read(node)["rows"]
    assert (rows[0]["type"], day(rows[0])[:5]) == ("charge", "01-16")
    assert rows[0]["parent_chain"] == rows[1]["chain"]


def test_long_and_binary_names_stay_whole(node, api, drain):
    meters = [meter(f"{number:02}" + "m" * 1022) for number in range(16)]
    api.charge("b" * 200, "i" * 46, 1, cap=5, meters=meters)
    node.redis().execute_command("QUIPU.BUDGET", "TOPUP", b"\xff\x00", b"\xfe", 1)
    rows = sorted(drain(), key=lambda row: row["type"])
    assert [each["name"] for each in rows[0]["meters"]] == [each["name"] for each in meters]
    assert (rows[1]["budget_base64"], rows[1]["id_base64"]) == ("/wA=", "/g==")


def test_the_due_rows_of_many_budgets_come_in_pages(cluster, clock):  # noqa: F811
    node = start_damaged(cluster, clock, "a7", "set", 1, "month")
    api = HttpBudgets(node)
    for number in {*range(300)} - {7}:
        api.set(f"a{number}", 1, "month")
    node.redis().hset("ordinary:sums", "field", 1)
    clock.move_to("2033-01-15T00:00")
    budgets = due(node)
    assert "damaged" in budgets.pop("a7")["error"]
    assert len(budgets) == 299 and {len(item["rows"]) for item in budgets.values()} == {48}


def fill(node):
    """Returns how many rows fit."""
    limit = read(node)["waiting_max"]
    assert limit == (8 << 20) // 4 // 400
    run_many(node, [("CHARGE", "a", number, 1, "CAP", 10**6) for number in range(limit)])
    return limit


def test_a_full_ledger_summarizes_costs(cluster, clock):  # noqa: F811
    [node] = start(cluster, 1, "--max-memory", 8 << 20, environment=clock.environment)
    api, consumer = HttpBudgets(node), Consumer()
    enable(node, when_full="summarize")
    limit = fill(node)
    for number in range(3):
        api.charge("a", f"first day {number}", 2, cap=10**6)
    clock.advance(DAY)
    api.settle("a", "second day", 5)
    api.topup("a", "pay", 1)
    api.settle("a", "last", 7)
    rows = consumer.drain(node)[limit:] + due(node)["a"]["rows"]
    listed = {"topups_listed": "all", "expiring": "0"}
    repaid = {"paid_topups": "1", "paid_cap": "-1", "topup_1": "pay", "topup_1_left": "0", "topup_1_paid": "1"}
    assert [(row["type"], row["amount"], row["detail"], day(row)[:5]) for row in rows] == [
        ("unlisted", "6", {"costs": "3", **listed}, "01-15"), ("unlisted", "5", {"costs": "1", **listed}, "01-16"),
        ("topup", "1", {**repaid, "expiring": "0"}, "01-16"), ("unlisted", "7", {"costs": "1", **listed}, "01-16")]
    api.settle("a", "listed", 1)
    assert brief(consumer.drain(node)) == [f"unlisted -7 = {-limit - 17}", f"settle -1 = {-limit - 18}"]
    assert node.metric("quipu_ledger_unlisted_costs_total") == 5


def test_waiting_rows_do_not_take_the_last_memory(cluster):
    [node] = start(cluster, 1, "--max-memory", 16 << 20)
    for number in range(270):
        node.redis().set(number, "x" * 50_000)
    enable(node, when_full="summarize")
    run_many(node, [("CHARGE", "a", number, 1, "CAP", 10**6) for number in range(20_000)])
    assert 600 < read(node)["waiting"] < 10_000 and HttpBudgets(node).balance("a")[0] == 20_000


def test_a_full_ledger_refuses_new_requests(cluster):
    [node] = start(cluster, 1, "--max-memory", 8 << 20)
    enable(node)
    HttpBudgets(node).reserve("a", "job", 1, HOUR, cap=5)
    limit = fill(node)
    for api, code in (RespBudgets(node), "OOM"), (HttpBudgets(node), "NOREPLICAS"):
        for words in ("charge", "a", "x", 1), ("reserve", "a", "x", 1, HOUR):
            with fails(f"^{code} the ledger is full"):
                api.call(*words, cap=10**6)
        assert api.charge("a", "0", 1) == "charged" and api.settle("a", "job", 1) == "settled"
    assert brief(Consumer().drain(node)[limit:]) == [f"settle -1 = {-limit - 1}"]
    assert api.charge("a", "x", 1, cap=10**6) == "charged"


def test_by_default_no_cost_loses_its_row(cluster, clock):  # noqa: F811
    [node] = start(cluster, 1, "--max-memory", 8 << 20, environment=clock.environment)
    api, path = HttpBudgets(node), cluster.folder / "ledger.db"
    assert "when full: refuse" in output_at(node, "ledger", "enable")
    for job, ttl_ms in ("open", DAY), ("expired", HOUR), ("released", DAY):
        api.reserve("a", job, 1, ttl_ms, cap=10**6)
    api.release("a", "released")
    limit = fill(node)
    clock.advance(2 * HOUR)
    charge = "budget", "charge", "a", 1, "--id", "retried", "--cap", 10**6
    assert "the ledger is full" in (message := output_at(node, *charge, status=1)) and "ledger export" in message
    with fails("the ledger is full"):
        api.renew("a", "open", DAY, amount=2)
    assert api.renew("a", "open", DAY) == "held"
    for job in "open", "expired", "released", "unreserved":
        assert api.settle("a", job, 1) == "settled"
    api.settle("a", "shared", 1, budgets=[{"name": "b"}])
    api.refund("a", "back", 1)
    assert read(node)["waiting"] == limit + 7
    output_at(node, "ledger", "export", path)
    output_at(node, *charge)
    output_at(node, "ledger", "export", path)
    rows = SqliteDatabase(path).rows("budget = 'a'")
    assert [row["id"] for row in rows] == [
        *map(str, range(limit)), "open", "expired", "released", "unreserved", "shared", "back", "retried"]
    assert -rows[-1]["balance"] == api.balance("a")[0] and node.metric("quipu_ledger_unlisted_costs_total") == 0


def test_the_choice_for_a_full_ledger_stays_until_it_is_discarded(cluster):
    node = cluster.new(*FLAGS)
    current, node.program = node.program, release("0.9.0")
    enable(wait_strict([node.start()])[0])
    node.stop()
    node.program = current
    assert read(wait_strict([node.start()])[0])["when_full"] == "summarize"
    for action in "enable", "disable", "enable":
        output_at(node, "ledger", action)
        assert read(node)["when_full"] == "summarize"
    output_at(node, "ledger", "disable", "--discard")
    assert read(node)["when_full"] == "refuse" and "when full: refuse" in output_at(node, "ledger", "enable")


def test_only_the_consumer_acknowledges(node, api):
    for number in range(3):
        api.topup("a", str(number), 1)
    rows = read(node)["rows"]
    assert read(node, "limit=2")["rows"] == rows[:2] and read(node)["oldest_ms"] == rows[0]["written_ms"]
    assert acknowledge(node, rows[1:2] * 2, "7").json["acknowledged"] == 1
    assert acknowledge(node, rows, "laptop").status == 409
    assert read(node)["rows"] == rows[::2] and read(node)["consumer"] == "7"
    assert acknowledge(node, rows, "laptop", replace=True).json["acknowledged"] == 2
    assert acknowledge(node, [], "7").status == 409 and "oldest_ms" not in read(node)


def test_the_checkpoint_only_rises_until_the_ledger_is_discarded(node):
    def checkpoint_after(checkpoint, consumer="test", status=200, **options):
        assert acknowledge(node, [], consumer, checkpoint=checkpoint, **options).status == status
        return read(node)["checkpoint"]

    assert checkpoint_after(3) == 0 and node.metric("quipu_counters") == 0, "it was never enabled"
    enable(node)
    assert [checkpoint_after(number) for number in (0, 5, 4, 0, 8e2)] == [0, 5, 5, 5, 800]
    assert checkpoint_after(900, "laptop", 409) == checkpoint_after(900, status=400, keys=["x"]) == 800
    assert checkpoint_after(1, "laptop", replace=True) == 800
    assert acknowledge(node, [], "laptop").status == 200 and read(node)["checkpoint"] == 800
    assert checkpoint_after(2**63 - 1, "laptop") == 2**63 - 1
    assert node.http("PUT", "/v1/ledger", {"enabled": False}).json["checkpoint"] == 2**63 - 1
    assert node.http("DELETE", "/v1/ledger").status == 204
    enable(node)
    assert read(node)["checkpoint"] == 0 and checkpoint_after(2) == 2


@pytest.mark.parametrize("level", ["local", "fresh", "exact", "strict"])
def test_the_checkpoint_is_stored_at_the_memory_limit(cluster, level):
    [node] = start(cluster, 1, "--max-memory", 8 << 20)
    enable(node)
    with pytest.raises(redis.ResponseError, match="memory"):
        for number in range(1000):
            node.redis().set(number, "x" * 50_000)
    for checkpoint in 1, 10**18:
        body = {"consumer": "test", "checkpoint": checkpoint}
        assert node.http("POST", f"/v1/ledger/ack?consistency={level}", body).status == 200
        assert read(node)["checkpoint"] == checkpoint


@pytest.mark.parametrize("method, path, body, cause", [
    *[("POST", "/ack", {"consumer": "c", "checkpoint": bad}, "checkpoint") for bad in (-1, 1.5, 2**63, "x", None)],
    ("GET", "?limit=4001", None, "limit"), ("GET", "/due?cursor=x", None, "cursor"), ("PUT", "", {}, "enabled"),
    ("PUT", "", {"enabled": "yes"}, "enabled"), ("PUT", "", {"enabled": True, "when_full": "drop"}, "when_full"),
    ("POST", "/ack", {"keys": []}, "consumer"), ("POST", "/ack", {"consumer": "c" * 201}, "consumer"),
    ("POST", "/ack", {"consumer": "c", "keys": "k"}, "keys"),
    ("POST", "/ack", {"consumer": "c", "keys": [1]}, "keys[0]"),
    ("POST", "/ack", {"consumer": "c", "keys": ["0" * 32] * 4001}, "4000")])
def test_bad_input_names_its_cause(node, method, path, body, cause):
    answer = node.http(method, f"/v1/ledger{path}", body)
    assert answer.status == 400 and cause in answer.json["detail"]


def test_discarding_removes_all_state(node, api):
    run_many(node, [("TOPUP", f"a{number}", "pay", 1) for number in range(3000)])
    assert node.http("DELETE", "/v1/ledger").status == 409
    assert node.http("PUT", "/v1/ledger", {"enabled": False}).status == 200
    assert node.http("DELETE", "/v1/ledger").status == 204
    assert read(node)["waiting"] == 0 and api.available("a7") == 1
    node.redis().flushall()
    assert node.metric("quipu_counters") == 0
