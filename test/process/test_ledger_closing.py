# SPDX-License-Identifier: Apache-2.0
"""Closing a month: the corrections for what is learnt later, the reports for finance, and databases that lose rows."""
import json
import shutil
import subprocess
from decimal import Decimal

import pytest

from cluster import ROOT, clean_environment, wait_digests, wait_mesh
from releases import release
from support import ledger
from support.balancer import balancer, forward
from support.budgets import DAY, FLAGS, MINUTE, Clock, HttpBudgets, Resending, meter, run_many, start, take_by_force
from support.cli import output_at, run_at, run_quipu
from support.guides import BLOCK, PAID_API
from support.ledger import SqliteDatabase
from support.ledger_books import brief, meter_counts, report
from support.ledger_consumer import enable
from support.levels import wait_strict
from support.voters import EAST, WEST, forget, list_each_other, start_together, wait_voters

database, postgres = ledger.database, ledger.postgres  # fixtures

BREAK = 3
JANUARY, FEBRUARY = (("--month", f"2031-{month}") for month in ("01", "02"))
MONTHLY_QUERIES = [next(body for language, body in BLOCK.findall(page.read_text()) if language == "sql")
                   for page in (PAID_API, ROOT / "docs" / "reference" / "ledger.md")]
# What makes the second correction fail, and what removes that.
OBSTACLES = {"sqlite": ("CREATE TRIGGER obstacle BEFORE INSERT ON quipu_ledger WHEN new.type = 'correction' AND "
                        "new.budget = 'b2499' BEGIN SELECT raise(ABORT, 'no'); END", "DROP TRIGGER IF EXISTS obstacle"),
             "postgresql": ("ALTER TABLE quipu_ledger ADD CONSTRAINT obstacle CHECK (type <> 'correction' OR "
                            "budget <> 'b2499')", "ALTER TABLE quipu_ledger DROP CONSTRAINT IF EXISTS obstacle")}


class Books:
    """One node in January, whose ledger is not enabled yet."""

    def __init__(self, cluster, database):
        self.database, self.folder = database, cluster.folder
        self.clock = Clock(cluster.folder, "2031-01-15T12:10")
        self.node = cluster.new(*FLAGS, environment=self.clock.environment)

    def start(self):
        self.api = Resending(HttpBudgets(wait_voters(wait_strict([self.node.start()]))[0]))

    def export(self, at=None, *options):
        if at:
            self.clock.move_to(f"2031-{at}")
        run = run_at(self.node, "ledger", "export", self.database.location, *options)
        assert run.returncode == 0, run.stderr
        return run

    def back_up(self):
        output_at(self.node, "backup", self.folder / "backup.tar")

    def restore(self):
        self.node.stop()
        shutil.rmtree(self.node.data)
        run_quipu("restore", self.folder / "backup.tar", self.node.data).check_returncode()
        self.start()

    def restart_at(self, at):
        self.node.stop()
        self.clock.move_to(f"2031-{at}")
        self.start()

    def keep_database(self):
        self.database.execute("CREATE TABLE kept_rows AS SELECT * FROM quipu_ledger;"
                              "CREATE TABLE kept_state AS SELECT * FROM quipu_ledger_state")

    def restore_database(self):
        self.database.execute("DELETE FROM quipu_ledger; INSERT INTO quipu_ledger SELECT * FROM kept_rows;"
                              "DELETE FROM quipu_ledger_state; INSERT INTO quipu_ledger_state SELECT * FROM kept_state")

    def statement(self, *words, budget="acme", status=0):
        return report(self.database, "statement", budget, *words, status=status)

    def meters(self, *words):
        return {row["meter"]: row["amount"] for row in self.statement("--by", "meter", *words)["meters"]}

    def balances(self, *words):
        rows = report(self.database, "balances", *words)["budgets"]
        return {row["budget"]: (row["balance"], row["purchased"], row["expiring"]) for row in rows}

    def topups(self, *words):
        rows = report(self.database, "balances", "--by", "topup", *words)["topups"]
        return [(row["budget"], row["topup"], row["left"]) for row in rows]

    def costs_by_sql(self, month):
        """With the part that top-ups have paid."""
        costs, revenue = (self.database.query(sql.replace("2027-02", f"2031-{month + 1:02}").rstrip(";\n")
                                              .replace("2027-01", f"2031-{month:02}")) for sql in MONTHLY_QUERIES)
        from_topups = {row["budget"]: Decimal(row["from_topups"] or 0) for row in revenue}
        return {row["budget"]: (Decimal(row["costs"]), from_topups[row["budget"]]) for row in costs}


@pytest.fixture
def older(cluster, database):
    books = Books(cluster, database)
    books.start()
    return books


@pytest.fixture
def books(older):
    enable(older.node)
    return older


def start_two_regions(cluster):
    clock = Clock(cluster.folder, "2031-01-15T12:10")
    nodes = list_each_other([cluster.new(*FLAGS, *region, environment=clock.environment) for region in (EAST, WEST)])
    wait_mesh(start_together(nodes))
    for node in nodes:
        wait_voters([node])
    enable(nodes[0])
    return clock, nodes


def tokens(amount):
    return {"meters": [meter("tokens", amount)]}


# What is learnt later

def test_a_restore_corrects_a_final_month_in_the_next(books):
    books.api.topup("acme", "pay", 100)
    books.back_up()
    books.api.charge("acme", "again", 2, **tokens(20))
    books.api.charge("acme", "lost", 4, **tokens(40))
    books.export("02-10T00:00")
    january = books.statement(*JANUARY, "--check")
    books.restore()
    books.api.charge("acme", "again", 2, **tokens(20))
    for at in None, "03-02T00:00":  # before and after February is final
        books.export(at)
        assert books.statement(*JANUARY, "--check") == january and january["closing"] == "94"
        february = books.statement(*FEBRUARY)
        assert brief(february) == ["correction again 2", "correction lost 4", "charge again -2"]
        assert february["rows"][1]["at"].startswith("2031-02-10") and february["closing"] == "98"
        assert february["rows"][1]["detail"].items() >= {"of": "charge", "reason": "rolled_back", "paid_topups": "-4",
                                                         "corrects": f"{january['rows'][2]['chain']}:3"}.items()
        assert (books.meters(*JANUARY), books.meters(*FEBRUARY)) == ({"tokens": "60"}, {"tokens": "-40"})
        assert brief(books.statement("--id", "lost")) == ["charge lost -4", "correction lost 4"]
        assert books.topups() == [("acme", "pay", "98")]
        assert books.topups("--at", "2031-02-01") == [("acme", "pay", "94")]
    assert (books.costs_by_sql(1), books.costs_by_sql(2)) == ({"acme": (6, 6)}, {"acme": (-4, -4)})


def test_a_month_that_is_closed_after_a_restore_keeps_its_marks(books):
    books.api.topup("acme", "pay", 100)
    books.back_up()
    books.api.charge("acme", "lost", 4)
    books.export()
    books.restore()
    books.export("02-10T00:00")
    assert brief(books.statement(*JANUARY, "--check")) == ["topup pay 100", "charge lost 0 rolled_back"]
    assert books.balances("--at", "2031-02-01") == {"acme": ("100", "100", "0")}
    assert books.costs_by_sql(1) == {}


def test_a_resend_after_an_import_counts_once_across_a_closing(books):
    books.clock.move_to("2031-01-31T22:00")
    books.api.topup("acme", "pay", 100)
    (books.folder / "acme.jsonl").write_text(output_at(books.node, "export", "--types", "all"))
    books.api.charge("acme", "again", 2, **tokens(20))
    output_at(books.node, "import", books.folder / "acme.jsonl", "--types", "all")
    books.api.charge("acme", "next", 1)
    books.export("02-01T00:05")
    january = books.statement(*JANUARY, "--check")
    books.api.charge("acme", "again", 2, **tokens(20))
    books.export("03-01T00:05")
    assert books.statement(*JANUARY) == january and meter_counts(books.database, "acme") == {"tokens": 20}
    assert brief(books.statement(*FEBRUARY)) == ["correction again -2", "charge again 0 resent"]
    assert (books.costs_by_sql(1), books.costs_by_sql(2)) == ({"acme": (3, 3)}, {})


@pytest.mark.parametrize("options", [(), ("--discard",)])
def test_a_final_opening_balance_outlasts_disabling(older, options):
    older.api.topup("acme", "pay", 411)
    enable(older.node)
    older.export("02-10T00:00")
    output_at(older.node, "ledger", "disable", *options)
    enable(older.node)
    for at in None, "03-02T00:00":
        older.export(at, "--take-over")
        assert older.balances("--at", "2031-02-01", "--check") == older.balances() == {"acme": ("411", "411", "0")}
    older.api.charge("acme", "job", 1)
    older.export("04-02T00:00")
    assert [older.statement("--month", f"2031-0{month}")["closing"] for month in (1, 2, 3)] == ["411", "411", "410"]


@pytest.mark.parametrize("has_step", [False, True])
def test_a_late_opening_balance_is_dated_when_it_was_found(books, has_step):
    books.export("02-01T00:05")
    books.clock.move_to("2031-03-10T00:00")
    books.api.topup("acme", "pay", 30, consistency="local")
    if has_step:
        books.api.charge("acme", "job", 1)
    books.export()
    assert books.balances("--at", "2031-03-01", "--check") == {}
    assert brief(books.statement()) == (["correction 30", "unlisted 0 late", "charge job -1"] if has_step else
                                        ["unlisted 30 provisional"])


def test_a_change_after_the_closing_leaves_a_final_balance_certain(books):
    books.api.topup("acme", "pay", 100)
    books.export("02-01T00:05")
    january = books.statement(*JANUARY, "--check")
    books.api.charge("acme", "job", 3, consistency="local")
    books.export()
    assert books.statement(*JANUARY) == january


def test_a_late_row_that_comes_again_is_stored_once(books):
    books.api.set("acme", 100, "month")
    books.export("02-02T00:00")
    february = books.statement("--from", "2031-02-01", "--to", "2031-02-01T12:00", "--check")
    books.api.settle("acme", "local", 3, consistency="local")
    books.api.charge("acme", "job", 1)
    books.back_up()  # with the rows that wait
    books.export("02-03T00:00")
    rows = books.database.rows("chain NOT IN ('provisional', '(corrections)')")
    books.restore()
    books.export("02-04T00:00")
    assert books.database.rows("chain NOT IN ('provisional', '(corrections)')") == rows
    again = books.statement("--from", "2031-02-01", "--to", "2031-02-01T12:00")
    assert brief(again) == ["expiry -100", "renewal 100"] and again["closing"] == february["closing"]
    assert Decimal(books.statement()["closing"]) == books.api.available("acme")


@pytest.mark.parametrize("is_final", [False, True])
def test_a_restore_undoes_the_deletion_of_a_budget_that_is_older_than_the_ledger(older, is_final):
    older.api.topup("acme", "pay", 100)
    enable(older.node)
    older.back_up()
    older.api.charge("acme", "lost", 4, **tokens(40))
    older.api.delete("acme")
    older.export("02-02T00:00" if is_final else None)
    older.restore()
    older.export()
    assert older.meters().get("tokens", "0") == "0" and older.statement()["closing"] == "100"
    older.export("07-01T00:00")  # the server would have forgotten the deletion by now
    older.api.charge("acme", "job", 1)
    older.export()
    assert older.meters().get("tokens", "0") == "0" and older.statement()["closing"] == "99"


@pytest.mark.parametrize("is_final", [False, True])
def test_the_last_steps_of_a_region_that_is_gone_are_named(cluster, database, is_final):
    clock, (east, west) = start_two_regions(cluster)
    api = Resending(HttpBudgets(east))
    api.topup("acme", "pay", 100)
    wait_digests([east, west])
    west.stop()
    api.charge("acme", "lost", 4)
    output_at(east, "ledger", "export", database.location, "--timeout", "2s", status=1)
    east.kill()
    if is_final:
        database.execute("UPDATE quipu_ledger_state SET value = '2031-01-15T12:14:00.000Z' "
                         "WHERE name = 'complete_until'")
    clock.advance(5 * MINUTE)
    forget(take_by_force(wait_strict([west.start()])[0]), east, "--override-vote")
    output_at(west, "ledger", "export", database.location)
    found = report(database, "statement", "acme", "--id", "lost")
    assert brief(found) == (["charge lost -4", "correction lost 4"] if is_final else ["charge lost 0 rolled_back"])
    assert [row["balance"] for row in report(database, "balances")["budgets"]] == ["100"]


def test_a_clock_that_is_behind_changes_no_final_period(books):
    books.api.topup("acme", "pay", 100)
    books.back_up()
    books.api.charge("acme", "lost", 4)
    books.export("02-10T00:00")
    books.restore()
    books.export()
    books.export("03-02T00:00")
    final = [books.statement(*month, "--check") for month in (JANUARY, FEBRUARY)]
    books.restart_at("01-01T00:00")
    books.api.charge("acme", "early", 1)
    assert "--reopen" in output_at(books.node, "ledger", "export", books.database.location, status=1)
    books.restart_at("03-02T01:00")
    books.export("04-02T00:00")
    assert [brief(books.statement(*month)) for month in (JANUARY, FEBRUARY)] == [
        [entry.removesuffix(" provisional") for entry in brief(statement)] for statement in final]
    assert brief(books.statement("--month", "2031-03")) == ["charge early -1 late"]


def test_what_a_clock_has_closed_while_it_was_ahead_can_be_opened_again(books):
    books.api.set("acme", 100, "month")
    books.export("06-02T00:00")
    books.restart_at("01-16T00:00")
    books.api.charge("acme", "job", 1)
    assert "--reopen" in output_at(books.node, "ledger", "export", books.database.location, status=1)
    books.export(None, "--reopen")
    found = books.statement(*JANUARY)
    assert brief(found) == ["plan 100", "charge job -1"] and not found["final"]
    assert books.statement()["closing"] == "99"


def test_a_cluster_whose_ledger_was_enabled_early_follows_all_rows_of_the_old_one(books, cluster):
    books.api.topup("acme", "pay", 100)
    new, = start(cluster, 1, environment=books.clock.environment)
    enable(new)
    books.clock.advance(10 * MINUTE)
    books.api.charge("acme", "real", 4, **tokens(40))
    books.export()
    output_at(new, "import", f"redis://{books.node.id}/0", "--types", "all")
    books.node = new
    books.export(None, "--take-over")
    Resending(HttpBudgets(new)).charge("acme", "new", 1, **tokens(10))
    books.export("02-01T00:05")
    assert books.meters(*JANUARY, "--check") == {"tokens": "50"} and books.statement()["closing"] == "95"


def test_a_budget_that_has_moved_keeps_its_provisional_rows(cluster, database):
    clock, (east, west) = start_two_regions(cluster)
    Resending(HttpBudgets(east)).set("acme", 100, "month")
    wait_digests([east, west])
    output_at(west, "budget", "take-over", "--from", "east")
    api = Resending(HttpBudgets(west))
    for id, at in ("first", "02-01T00:05"), (None, "02-01T01:05"), ("second", "02-01T02:05"):
        if id:
            api.charge("acme", id, 1)
        wait_digests([east, west])
        clock.move_to(f"2031-{at}")
        output_at(west, "ledger", "export", database.location)
    assert brief(report(database, "statement", "acme")) == ["plan 100", "charge first -1", "expiry -99", "renewal 100",
                                                            "charge second -1"]


def test_a_budget_that_a_survey_has_missed_gets_no_deletion(books):
    def hide_budgets(method, path, body):
        status, text = forward(books.node, method, path, body)
        is_listing = path.startswith("/v1/ledger/due") and "budget=" not in path
        return status, json.dumps(json.loads(text) | {"budgets": []}).encode() if is_listing else text
    books.api.topup("acme", "pay", 100)
    with balancer(hide_budgets) as proxy:
        output_at(proxy, "ledger", "export", books.database.location)
    assert brief(books.statement()) == ["topup pay 100"]


def test_a_closing_of_many_budgets_continues_after_a_failure(books):
    run_many(books.node, [("TOPUP", f"b{number:04}", "pay", 100) for number in range(2500)])
    books.export()
    books.back_up()
    for name in "b0000", "b2499":
        books.api.charge(name, "lost", 4)
    books.export("02-02T00:00")
    books.restore()
    books.export()
    books.database.execute(OBSTACLES[books.database.kind][0])
    books.clock.move_to("2031-03-02T00:00")
    output_at(books.node, "ledger", "export", books.database.location, "--timeout", "2s", status=1)
    for is_final in False, True:
        for name in "b0000", "b2499":
            found = books.statement(*FEBRUARY, budget=name)
            assert (brief(found)[0], found["closing"], found["final"]) == ("correction lost 4", "100", is_final)
        books.database.execute(OBSTACLES[books.database.kind][1])
        books.export()


# Reports

def test_balances_have_the_unspent_top_ups(books):
    books.api.set("acme", 10, "month")
    books.api.topup("acme", "b-pack", 50, ttl_ms=30 * DAY)
    books.api.topup("acme", "a-pack", 20, ttl_ms=5 * DAY)
    books.api.topup("acme", "=lasting", 7)
    books.api.set("free", 10, "month")
    books.api.charge("acme", "job", 15)
    books.export("03-01T00:05")
    expected = {"2031-01-16": ("72", "55", [("=lasting", "7"), ("a-pack", "5"), ("b-pack", "50")]),
                "2031-02-02": ("67", "50", [("=lasting", "7"), ("b-pack", "50")]),
                "2031-03-01": ("17", "0", [("=lasting", "7")])}
    for _ in range(2):  # with provisional rows, and with those that a step writes
        for at, (balance, expiring, topups) in expected.items():
            assert books.balances("--at", at) == {"acme": (balance, "7", expiring), "free": ("10", "0", "0")}
            assert books.topups("--at", at) == [("acme", *topup) for topup in topups]
        books.api.charge("acme", f"later{_}", 1)
        books.export()
    listed = run_quipu("ledger", "balances", books.database.location, "--by", "topup", "--format", "csv")
    assert listed.stdout.splitlines() == ["budget,db,topup,left", '"acme",0,"\'=lasting",7']


def test_a_budget_that_is_created_again_in_the_millisecond_of_its_deletion_has_its_top_up(books):
    names = [f"b{number}" for number in range(8)]  # the order of the two rows is random
    run_many(books.node, [("TOPUP", name, "old", 5) for name in names])
    books.node.redis().flushdb()
    run_many(books.node, [("TOPUP", name, "new", 100) for name in names])
    for at in None, "02-01T00:05":
        books.export(at)
        assert books.balances() == dict.fromkeys(names, ("100", "100", "0"))
        assert books.topups() == [(name, "new", "100") for name in names]


def test_meters_are_summed_to_the_second_and_a_shared_step_counts_once(books):
    for name in "acme", "team":
        books.api.topup(name, "pay", 100)
    books.api.charge("acme", "early", 1, **tokens(1))
    books.clock.move_to("2031-01-20T10:00")
    books.api.charge("acme", "both", 8, budgets=[{"name": "team"}], meters=[meter("tokens", "0.5"), meter("calls", 1)])
    books.api.refund("acme", "back", 2, **tokens("0.125"))
    books.export("02-01T00:05")
    period = "--from", "2031-01-20T09:59:58", "--to", "2031-02-01"
    assert books.meters(*period, "--check") == {"calls": "1", "tokens": "0.375"}
    assert books.costs_by_sql(1) == {"acme": (7, 7)}
    run = run_quipu("ledger", "statement", books.database.location, "acme", "--by", "meter", "--format", "csv")
    assert (run.stdout.splitlines(), run.stderr) == (["meter,amount", '"calls",1', '"tokens",1.375'], "")
    books.api.charge("acme", "local", 3, consistency="local")
    books.export()
    run = run_quipu("ledger", "statement", books.database.location, "acme", "--by", "meter")
    assert run.returncode == 1 and "changes of -3" in run.stderr and "tokens\t1.375" in run.stdout
    assert books.meters(*period, "--check") == {"calls": "1", "tokens": "0.375"}
    books.api.charge("acme", "between", 1)
    books.api.topup("acme", "offset", 3, consistency="local")
    books.api.charge("acme", "after", 1)
    books.export()
    run = run_quipu("ledger", "statement", books.database.location, "acme", "--by", "meter")
    assert run.returncode == 1 and "changes of 0" in run.stderr
    run = run_quipu("ledger", "statement", books.database.location, "acme", "--id", "early", *FEBRUARY)
    assert (run.returncode, run.stdout) == (1, "") and 'no row with the id "early" in this period' in run.stderr


def test_the_costs_by_sql_include_a_refund_that_lapses(books):
    books.api.set("acme", 10, "month")
    books.api.charge("acme", "job", 8)
    books.clock.move_to("2031-02-02T00:00")
    books.api.charge("acme", "next", 1)
    books.api.refund("acme", "back", 5)
    books.export("03-01T00:05")
    assert books.statement("--id", "back")["rows"][0]["detail"]["paid_lapsed"] == "-4"
    assert books.costs_by_sql(2) == {"acme": (-4, 0)}


def test_an_expiry_that_a_restore_has_changed_is_no_cost_without_meters(books):
    books.api.topup("acme", "pack", 10, ttl_ms=DAY)
    books.back_up()
    books.api.charge("acme", "lost", 3, **tokens(30))
    books.export("02-02T00:00")
    books.restore()
    books.export()
    run = run_quipu("ledger", "statement", books.database.location, "acme", "--by", "meter")
    assert (run.stdout, run.stderr) == ("tokens\t0\n", "") and books.statement()["closing"] == "0"


@pytest.mark.parametrize("words, message", [
    ("statement x.db a --by topup", "meter"), ("balances x.db --by meter", "topup"),
    ("statement x.db a --by meter --id r", "either"), ("balances x.db --id r", "does not apply"),
    ("copy x.db", "TARGET")])
def test_usage_errors(words, message):
    run = run_quipu("ledger", *words.split())
    assert run.returncode == 2 and message in run.stderr


# Other databases

def test_a_database_that_is_restored_in_place_shows_breaks(books):
    for name in "acme", "untouched":
        books.api.topup(name, "pay", 100)
    books.export()
    books.keep_database()
    books.api.topup("spent", "pay", 10)
    books.api.charge("spent", "job", 10)
    books.api.charge("acme", "job", 4)
    books.api.delete("acme")
    books.export()
    books.restore_database()
    assert "lacks rows" in books.export("02-01T00:05").stderr
    for name in "acme", "spent":
        assert "has lost rows" in books.statement(*JANUARY, budget=name, status=BREAK)["breaks"][0]["reason"]
    assert books.statement(*JANUARY, "--check", budget="untouched")["closing"] == "100"
    report(books.database, "balances", "--at", "2031-02-01", "--check", status=BREAK)
    assert books.export("04-01T00:05").stderr == ""
    later = books.balances("--at", "2031-04-01", "--check")
    assert later == {"spent": ("0", "0", "0"), "untouched": ("100", "100", "0")}


def test_balances_check_names_missing_rows_but_not_pruned_ones(books):
    for number in range(4):
        books.api.topup("acme", f"pay{number}", 1)
    books.export("02-01T00:05")
    books.database.execute("DELETE FROM quipu_ledger WHERE seq = 1")
    assert books.balances("--at", "2031-02-01", "--check") == {"acme": ("4", "4", "0")}
    books.database.execute("DELETE FROM quipu_ledger WHERE seq = 3")
    run = run_quipu("ledger", "balances", books.database.location, "--at", "2031-02-01", "--check")
    assert run.returncode == BREAK and 'break in "acme" at the row' in run.stderr


def test_a_copy_has_every_row_and_needs_an_empty_target(books):
    books.api.set("acme", 100, "month")
    books.back_up()
    books.api.charge("acme", "lost", "0.000000000001", meters=[meter("a'\"\\", 1)])
    books.export("02-02T00:00")
    books.restore()
    books.export("03-02T00:00")
    target = books.database.another()
    assert run_quipu("ledger", "copy", books.database.location, target.location).stdout.startswith("copied ")
    assert target.rows() == books.database.rows() and report(target, "statement", "acme") == books.statement()
    assert "has a ledger already" in run_quipu("ledger", "copy", books.database.location, target.location).stderr
    assert "--take-over" in output_at(books.node, "ledger", "export", target.location, status=2)
    books.database = target
    assert books.export(None, "--take-over").stderr == ""


def test_the_final_answers_of_release_0_9_0_stay(cluster, tmp_path):
    def run_old(*words):
        return subprocess.run([old, "ledger", *words], capture_output=True, text=True, check=True,
                              env=clean_environment({"QUIPU_NODE": books.node.id})).stdout

    def january_by_csv():
        return run_quipu("ledger", "statement", location, "acme", *JANUARY, "--check", "--format", "csv").stdout
    books, old = Books(cluster, SqliteDatabase(tmp_path / "ledger.db")), release("0.9.0")
    location, new = books.database.location, books.node.program
    books.node.program = old
    books.start()
    enable(books.node)
    books.api.set("acme", 10, "month")
    books.api.topup("acme", "pack", 50, ttl_ms=90 * DAY)
    books.back_up()
    books.api.charge("acme", "lost", 4)
    run_old("export", location)
    books.restore()
    books.api.charge("acme", "job", 12)
    books.clock.move_to("2031-02-02T00:00")
    run_old("export", location)
    january = run_old("statement", location, "acme", *JANUARY, "--check", "--format", "csv")
    assert "rolled_back" in january and january_by_csv() == january
    books.node.stop()
    books.node.program = new
    books.start()
    books.export()
    assert books.topups() == [("acme", "pack", "48")]
    books.api.charge("acme", "after", 11)
    books.export("03-02T00:00")
    assert january_by_csv() == january and books.balances("--at", "2031-02-01") == {"acme": ("48", "0", None)}
    assert books.balances() == {"acme": ("57", "0", "47")} and books.topups() == [("acme", "pack", "47")]
