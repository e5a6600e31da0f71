# SPDX-License-Identifier: Apache-2.0
"""`quipu ledger statement` and `balances`: on the model's histories, on rows written by hand, and on exported ones."""
import contextlib
import csv
import io
import json
import os
import pty
import random
import re
import runpy
import shutil
import subprocess
from datetime import datetime, timezone
from decimal import Decimal

import pytest

from cluster import QUIPU, ROOT, clean_environment, wait_digests, wait_mesh
from support.budgets import DAY, FLAGS, HOUR, MINUTE, HttpBudgets, Resending, meter, start, take_by_force, wait_equal
from support.budgets import clock  # noqa: F401 (fixture)
from support.cli import output_at, run_quipu
from support.ledger import COLUMNS
from support.ledger import database, postgres  # noqa: F401 (fixtures)
from support.ledger_books import brief
from support.ledger_consumer import enable
from support.levels import wait_strict
from support.voters import EAST, WEST, list_each_other, start_together, wait_voters

MODEL = runpy.run_path(str(ROOT / "test" / "model" / "ledger.py"))
JANUARY, FEBRUARY = MODEL["START"], MODEL["START"] + 31 * DAY
BREAK, NOT_FINAL = 3, 4
SEEDS = int(os.environ.get("QUIPU_LEDGER_SEEDS", 40))
RARE_SEEDS = 88, 1525  # a renewal in both regions; a restore that undoes the deletion of a budget without a head


def time_text(ms):
    return f"{datetime.fromtimestamp(ms // 1000, timezone.utc):%Y-%m-%dT%H:%M:%S}.{ms % 1000:03}Z"


def literal(value):
    if value is None or isinstance(value, bool):
        return {None: "NULL", True: "true", False: "false"}[value]
    text = json.dumps(value) if isinstance(value, (dict, list)) else str(value)
    return "'" + text.replace("'", "''") + "'"


class Ledger:
    def __init__(self, database):  # noqa: F811
        self.database = database

    def insert(self, rows):
        filled = ({"db": 0, "purchased": 0, **row, "at": time_text(row["at"]),
                   "provisional": row["chain"] == "provisional"} for row in rows)
        values = ",".join(f"({','.join(literal(row.get(name)) for name in COLUMNS)})" for row in filled)
        self.database.execute(f"INSERT INTO quipu_ledger ({','.join(COLUMNS)}) VALUES {values}")

    def complete_until(self, **regions):
        for region, ms in regions.items():
            self.database.execute(
                f"INSERT INTO quipu_ledger_state VALUES ('complete_until', '', '{region}', '{time_text(ms)}')")

    def run(self, action, *words, status=0):
        run = run_quipu("ledger", action, self.database.location, *words)
        assert run.returncode == status, run.stderr
        return run

    def statement(self, budget="acme", *words, status=0):
        """Checks the sums that hold in every statement."""
        found = json.loads(self.run("statement", "--json", *words, "--", budget, status=status).stdout)
        balance = exact(found["opening"])
        for row in found["rows"]:
            balance += exact(row["change"])
            assert exact(row["balance"]) == balance, row
        assert exact(found["closing"]) == balance
        assert sum(exact(total["change"]) for total in found["totals"].values()) == balance - exact(found["opening"])
        return found

    def balances(self, *words):
        found = json.loads(self.run("balances", "--json", *words).stdout)
        return {row["budget"]: row["balance"] for row in found["budgets"]}

    def count_uncertain(self, *words):
        counts = re.findall(r"warning: the balance of (\d+) budget", self.run("balances", *words).stderr)
        assert len(counts) <= 1
        return int(counts[0]) if counts else 0


def exact(amount):
    whole, _, fraction = amount.partition(".")
    return int(whole + fraction.ljust(12, "0"))


@pytest.fixture
def ledger(database):  # noqa: F811
    database.create_tables()
    return Ledger(database)


def chain(name, *steps, parent=None, at=JANUARY, budget="acme", **first):
    """Rows an hour apart. A step is its type, id and change, and perhaps a dict of further columns."""
    rows, previous = [], parent or {"seq": 0, "balance": 0}
    for kind, id, change, *more in steps:
        amount = str(change).lstrip("-") if kind in ("charge", "topup") else None
        previous = {"budget": budget, "chain": name, "seq": previous["seq"] + 1, "at": at + HOUR * len(rows),
                    "type": kind, "id": id, "amount": amount, "change": change,
                    "balance": previous["balance"] + Decimal(change), **dict(*more)}
        rows.append(previous)
    rows[0] |= first | ({"parent_chain": parent["chain"], "parent_seq": parent["seq"]} if parent else {})
    return rows


def charges(count, prefix="r"):
    return [("charge", f"{prefix}{number}", -1) for number in range(1, count + 1)]


def reasons(statement):
    return [f"{found['chain']}:{found['seq']} {found['reason']}" for found in statement["breaks"]]


# The model's histories

def stored_form(budget, row):
    detail = {"since": row.since and str(row.since), "merged": " ".join(f"{name}:{seq}" for name, seq in row.merged)}
    return {"budget": budget, "chain": row.chain, "seq": row.seq, "at": row.at, "type": row.type, "id": row.id,
            "amount": row.amount, "change": row.change, "balance": row.balance,
            "detail": {name: value for name, value in detail.items() if value} or None,
            "parent_chain": row.parent and row.parent[0], "parent_seq": row.parent and row.parent[1]}


def balance_at(entries, ms):
    return sum(entry.change for entry in entries if entry.row.at < ms)


def uncertainty(statement, balance):
    found = statement[f"{balance}_uncertainty"]
    return found and (int(found["change"]), *(round(datetime.fromisoformat(found[name]).timestamp() * 1000)
                                              for name in ("from", "to")))


def test_statements_and_balances_agree_with_the_model(ledger):
    worlds = {f"seed {seed}": MODEL["World"](seed).run() for seed in (*range(SEEDS), *RARE_SEEDS)}
    ledger.insert(stored_form(budget, row) for budget, world in worlds.items() for row in world.rows)
    models = {budget: MODEL["Statement"](world.rows) for budget, world in worlds.items()}
    entries = {budget: model.all_entries() for budget, model in models.items()}
    marks, dice, times = set(), random.Random(1), []
    for budget, world in worlds.items():
        assert MODEL["check"](world, entries[budget]) is None
        unusual = [entry.row.at for entry in entries[budget] if entry.mark] or [row.at for row in world.rows]
        cuts = sorted({JANUARY - 365 * DAY, dice.choice(unusual) + 1, dice.choice(world.rows).at, world.now + DAY})
        times.append(cuts[1])
        for first, end in zip(cuts, cuts[1:]):
            found = ledger.statement(budget, "--from", first, "--to", end)
            expected = [(None if entry.is_added else (entry.row.chain, entry.row.seq), entry.change, entry.mark)
                        for entry in entries[budget] if first <= entry.row.at < end]
            shown = [(None if row["chain"] == "(corrections)" else (row["chain"], row["seq"]), int(row["change"]),
                      "".join(set((row["mark"] or "").split()) - {"provisional", "adjusted"})) for row in found["rows"]]
            assert (int(found["opening"]), shown) == (balance_at(entries[budget], first), expected), budget
            assert (uncertainty(found, "opening"), uncertainty(found, "closing")) == \
                   (models[budget].uncertainty(first), models[budget].uncertainty(end)), budget
            marks.update(mark for row in found["rows"] for mark in (row["mark"] or "").split())
        assert int(found["closing"]) == world.true_balance()
    assert marks == {"provisional", "rolled_back", "resent", "duplicate", "merged", "adjusted"}
    for ms in *times[:20], MODEL["START"] + 4000 * DAY:
        listed = ledger.balances("--at", ms)
        assert {budget: int(listed.get(budget, 0)) for budget in worlds} == \
               {budget: balance_at(entries[budget], ms) for budget in worlds}, ms
        assert ledger.count_uncertain("--at", ms) >= sum(bool(model.uncertainty(ms)) for model in models.values()), ms


# Rows that the model lacks

def test_formats(ledger):
    ledger.insert(chain("a", ("topup", "pay", 100, {"detail": {"to": "b", "expires_at": "c"}}),
                        ("charge", "r1", "-0.25", {"user_name": "api", "meters": [meter("tokens", "120")]}),
                        ("charge", "r2", -2), at=FEBRUARY - 2 * HOUR))
    ledger.complete_until(east=FEBRUARY)
    assert ledger.run("statement", "acme", "--month", "2027-01", "--format", "csv").stdout.splitlines() == [
        "at,type,id,amount,change,balance,mark,user_name,meters,detail,chain,seq",
        "2027-01-01T00:00:00Z,opening,,,,0,,,,,,",
        '2027-01-31T22:00:00Z,topup,"pay",100,100,100,,,,"{""expires_at"":""c"",""to"":""b""}","a",1',
        '2027-01-31T23:00:00Z,charge,"r1",0.25,-0.25,99.75,,"api","[{""amount"":""120"",""name"":""tokens""}]",,"a",2',
        "2027-02-01T00:00:00Z,closing,,,,99.75,final,,,,,"]
    assert on_terminal("ledger", "statement", ledger.database.location, "acme", "--month", "2027-01") == [
        "AT                    TYPE     ID   AMOUNT  CHANGE  BALANCE  MARK   USER_NAME  METERS      DETAIL",
        "2027-01-01T00:00:00Z  opening                       0",
        "2027-01-31T22:00:00Z  topup    pay  100     100     100                                    expires_at=c to=b",
        "2027-01-31T23:00:00Z  charge   r1   0.25    -0.25   99.75           api        tokens=120",
        "2027-02-01T00:00:00Z  closing                       99.75    final",
        "",
        "TYPE    ROWS  CHANGE",
        "charge  1     -0.25",
        "topup   1     100"]
    assert ledger.statement("acme", "--month", "2027-02", "--tz", "Europe/Berlin", "--format", "json") | {
        "not_final_reason": ""} == {
        "budget": "acme", "db": 0, "from": "2027-02-01T00:00:00+01:00", "to": "2027-03-01T00:00:00+01:00",
        "opening": "100", "closing": "97.75", "totals": {"charge": {"rows": 2, "change": "-2.25"}},
        "breaks": [], "breaks_count": 0, "final": False, "not_final_reason": "",
        "opening_uncertainty": None, "closing_uncertainty": None,
        "rows": [{"at": "2027-02-01T00:00:00+01:00", "type": "charge", "id": "r1", "amount": "0.25", "change": "-0.25",
                  "balance": "99.75", "mark": None, "user_name": "api", "meters": [meter("tokens", "120")],
                  "detail": None, "chain": "a", "seq": 2},
                 {"at": "2027-02-01T01:00:00+01:00", "type": "charge", "id": "r2", "amount": "2", "change": "-2",
                  "balance": "97.75", "mark": None, "user_name": None, "meters": None, "detail": None, "chain": "a",
                  "seq": 3}]}


def on_terminal(*words):
    ours, theirs = pty.openpty()
    output = b""
    with subprocess.Popen([QUIPU, *words], stdout=theirs, env=clean_environment({"NO_COLOR": "1"})) as process:
        os.close(theirs)
        with contextlib.suppress(OSError):  # Linux reports the end as an error
            while part := os.read(ours, 4096):
                output += part
        os.close(ours)
    assert process.returncode == 0
    return [line.rstrip() for line in output.decode().splitlines()]


def test_amounts_stay_exact(ledger):
    most = "9999999999999999999.999999999999"
    ledger.insert(chain("a", ("topup", "a", most, {"balance": most})) +
                  [{"budget": "acme", "chain": "a", "seq": seq, "at": JANUARY + seq, "type": kind, "change": change,
                    "balance": balance} for seq, kind, change, balance in (
                      (2, "charge", f"-{most}", 0), (3, "topup", most, most),
                      (4, "charge", "-0.000000000001", most[:-1] + "8"))])
    found = ledger.statement()
    assert found["totals"]["topup"]["change"] == "19999999999999999999.999999999998"
    assert found["rows"][-1]["change"] == "-0.000000000001"
    assert ledger.balances() == {"acme": found["closing"]} == {"acme": most[:-1] + "8"}


def test_text_stays_text(ledger):
    names = ["=1+1", "x'; DROP TABLE quipu_ledger; --", 'a,"b"', "007", "\x1b[2J\u202e", "ünï", "long" * 2000]
    for name in names:
        ledger.insert(chain("a", ("topup", name, 1), budget=name[:99], user_name=name, meters=[meter(name, "1")]))
    ledger.insert(chain("a", ("topup", "\\xff00", 1), budget="\\x5c78"))
    for name in names:
        row, = ledger.statement(name[:99])["rows"]
        assert (row["id"], row["user_name"], row["meters"][0]["name"]) == (name,) * 3
    assert ledger.statement("\\x")["rows"][0]["id_base64"] == "/wA="
    assert set(ledger.balances()) == {name[:99] for name in names} | {"\\x"}
    listed = list(csv.reader(io.StringIO(ledger.run("balances", "--format", "csv").stdout)))
    assert {"'=1+1", "'007", 'a,"b"'} < {row[0] for row in listed}
    assert ledger.run("statement", "=1+1").stdout.splitlines()[1].split("\t")[2::5][:2] == ["'=1+1", "'=1+1"]
    for form in "table", "csv", "json":
        for words in ("statement", ledger.database.location, names[4]), ("balances", ledger.database.location):
            shown = "".join(on_terminal("ledger", *words, "--format", form))
            assert "[2J" in shown and "\x1b" not in shown and "\u202e" not in shown


def test_finality(ledger):
    past = JANUARY - 3650 * DAY
    ledger.insert(chain("a", ("topup", "pay", 1), at=past - HOUR))

    def reason(*words):
        found = ledger.statement("acme", *words)
        assert found["final"] == (found["not_final_reason"] is None)
        ledger.run("statement", "acme", "--check", *words, status=0 if found["final"] else NOT_FINAL)
        return found["not_final_reason"]
    assert "no export has yet reached a majority" in reason("--to", past)
    ledger.complete_until(east=past + DAY, west=past)
    assert reason("--to", past) is None
    assert f"complete only until {time_text(past)[:19]}Z" in reason("--to", past + 1)
    assert reason("--month", "9000-01") == "the period has not ended" and reason() == "the period has no end"
    assert ledger.run("balances", "--at", past, "--check").stderr == ""
    assert "not final: the rows are" in ledger.run("balances", "--at", past + 1).stderr
    ledger.run("balances", "--at", past + 1, "--check", status=NOT_FINAL)
    assert ledger.run("balances").stderr == ""
    assert "from 1971 on" in ledger.run("statement", "acme", "--to", 2027, status=2).stderr
    ledger.database.execute(f"INSERT INTO quipu_ledger_state VALUES ('start', '', '', '{time_text(past - HOUR)}')")
    assert "enabled only at" in reason("--to", past - HOUR) and reason("--to", past) is None


def test_a_later_unlisted_row_makes_a_balance_uncertain(ledger):
    end = JANUARY - 3650 * DAY
    ledger.insert(chain("a", ("topup", "pay", 100), ("unlisted", None, -40, {"at": end + DAY}),
                        ("unlisted", None, -1, {"at": end + 2 * DAY}), at=end - HOUR))
    ledger.complete_until(east=end + 3 * DAY)
    before, after = ledger.statement("acme", "--to", end, "--check"), ledger.statement("acme", "--from", end)
    assert (before["closing"], before["final"]) == ("100", True)
    assert uncertainty(before, "closing") == uncertainty(after, "opening") == (-40, end - HOUR, end + DAY)
    assert uncertainty(before, "opening") is uncertainty(after, "closing") is None
    for form in "table", "csv", "json":
        run = ledger.run("statement", "acme", "--from", end, "--to", end + DAY + 1, "--check", "--format", form)
        assert [line.partition("warning: ")[2] for line in run.stderr.splitlines()] == [
            f"the {balance} balance may lack some or all of an unlisted change of {change}, which happened between "
            f"{time_text(first)[:19]}Z and {time_text(last)[:19]}Z" for balance, change, first, last in (
                ("opening", -40, end - HOUR, end + DAY), ("closing", -1, end + DAY, end + 2 * DAY))]
    assert ledger.count_uncertain("--at", end, "--check") == 1
    assert ledger.count_uncertain("--at", end, "--db", 1) == ledger.count_uncertain() == 0


def test_which_unlisted_rows_make_a_balance_uncertain(ledger):
    def after_topup(budget, *steps, at=FEBRUARY + 2 * HOUR, **first):
        topup, = chain("a", ("topup", "pay", 100), budget=budget)
        return [topup, *chain("b", *steps, parent=topup, at=at, budget=budget, **first)]

    def merging(budget, change):
        rows = after_topup(budget, ("unlisted", None, change), detail={"merged": "c:2"})
        return rows + chain("c", ("charge", "r", -5), parent=rows[0], at=JANUARY + HOUR, budget=budget)
    difference = ("unlisted", None, -7)
    restored = after_topup("rolled back", ("charge", "r", -1), at=FEBRUARY + DAY)
    ledger.insert([
        *after_topup("difference", difference), *after_topup("zero", ("unlisted", None, 0)),
        *after_topup("second", ("charge", "r", -1), difference), *merging("explained", -5), *merging("partly", -8),
        *after_topup("costs", difference, detail={"costs": "12"}),
        *after_topup("one cost", difference, detail={"costs": "1"}),
        *after_topup("next day", difference, at=FEBRUARY + DAY, detail={"costs": "2"}),
        *restored, *chain("c", difference, parent=restored[0], at=FEBRUARY + 2 * HOUR, budget="rolled back"),
        *chain("a", difference, at=FEBRUARY + 2 * HOUR, budget="root"), *chain("a", *charges(1), budget="discarded"),
        *chain("b", difference, at=FEBRUARY + 2 * HOUR, budget="discarded", detail={"since": str(FEBRUARY + HOUR)})])
    budgets, noticed = ledger.balances(), FEBRUARY + 2 * HOUR
    always = {"difference": (-7, JANUARY, noticed), "partly": (-3, JANUARY, noticed)}
    for end, expected in (FEBRUARY, always), (FEBRUARY + HOUR, always | {"costs": (-7, FEBRUARY, noticed)}):
        found = {budget: uncertainty(ledger.statement(budget, "--to", end), "closing") for budget in budgets}
        assert found == dict.fromkeys(budgets) | expected
        assert ledger.count_uncertain("--at", end) == len(expected)


def test_breaks_are_named_and_the_sums_still_hold(ledger):
    gap, wrong, repeated, pruned, orphan, merging = (
        chain("a", ("topup", "pay", 100), *charges(4), budget=budget)
        for budget in ("gap", "wrong", "repeated", "pruned", "orphan", "merging"))
    wrong[2]["change"] = -3
    ledger.insert([
        *gap[:2], *gap[4:], *wrong, *repeated, {**repeated[3], "at": JANUARY + DAY, "id": "other"}, *pruned[3:],
        *orphan[:3], *chain("b", *charges(1, "s"), parent=orphan[4], at=JANUARY + DAY, budget="orphan"),
        *merging, *chain("b", ("unlisted", None, -7), parent=merging[4], at=JANUARY + DAY, budget="merging",
                         detail={"merged": "c:9"})])
    expected = {
        "gap": ("a:5 the rows with seq 3 to 4 are missing", "break -2 break", "96"),
        "wrong": ("a:3 its balance is 98, but the previous one plus its change is 96", "break 2 break", "96"),
        "repeated": ("a:4 its seq is repeated: it follows seq 5", "break 2 break", "97"),
        "pruned": ("a:4 the earlier rows of its chain are missing", "break 98 break", "96"),
        "orphan": ("b:6 its parent a:5 is missing", "break -2 break", "95"),
        "merging": ("b:6 the merged row c:9 is missing", "unlisted -7 break", "89")}
    for budget, (reason, entry, closing) in expected.items():
        found = ledger.statement(budget, status=BREAK)
        assert reasons(found) == [reason] and entry in brief(found) and found["closing"] == closing
        assert ledger.statement(budget, "--month", "2027-02")["opening"] == closing
    assert ledger.balances() == {budget: closing for budget, (*_, closing) in expected.items()}
    assert "break at the row a:5 of 2027-01-01T04:00:00Z" in ledger.run("statement", "gap", status=BREAK).stderr
    # The missing rows could be before the period's end.
    for budget in "gap", "pruned", "orphan":
        assert reasons(ledger.statement(budget, "--to", JANUARY + 150 * MINUTE, status=BREAK)) == [expected[budget][0]]
    assert ledger.statement("gap", "--to", JANUARY + HOUR)["closing"] == "100"


def test_only_the_first_hundred_breaks_are_listed(ledger):
    ledger.insert(chain("a", *charges(205))[::2])
    found = ledger.statement(status=BREAK)
    assert (len(found["breaks"]), found["breaks_count"]) == (100, 102)
    assert ledger.run("statement", "acme", status=BREAK).stderr.endswith("and 2 more breaks\n")


def test_a_merge_counts_summarized_costs_and_scopes_ids_by_the_first_budget(ledger):
    common = chain("a", ("topup", "pay", 100))
    east = chain("a", ("charge", "r", -5, {"detail": {"first_budget": "ann"}}),
                 ("unlisted", None, -20, {"amount": 20, "detail": {"costs": "4"}}), parent=common[0], at=JANUARY + HOUR)
    del east[0]["parent_chain"], east[0]["parent_seq"]
    west = chain("b", ("charge", "r", -5, {"detail": {"first_budget": "bob"}}), parent=common[0], at=JANUARY + 3 * HOUR)
    merging = chain("c", ("unlisted", None, -1, {"amount": 1, "detail": {"costs": "1", "merged": "a:3"}}),
                    ("unlisted", None, -25), parent=west[0], at=FEBRUARY)
    ledger.insert(common + east + west + merging)
    assert brief(ledger.statement()) == ["topup pay 100", "charge r -5 merged", "unlisted -20 merged", "charge r -5",
                                         "unlisted -1", "unlisted 0 adjusted"]
    assert ledger.balances("--at", "2027-02-01") == {"acme": "70"}


def test_a_deletion_separates_copies_even_if_it_sorts_after_the_second(ledger):
    first = chain("b", ("topup", "pay", 100), ("unlisted", None, -1), ("delete", None, -99))
    ledger.insert(first + chain("a", ("topup", "pay", 100), parent=first[-1], at=first[-1]["at"]))
    assert brief(ledger.statement()) == ["topup pay 100", "unlisted -1", "topup pay 100", "delete -99"]


def test_many_steps_are_resent_after_the_period(ledger):
    first = chain("a", ("topup", "pay", 20000), *charges(10002))
    ledger.insert(first + chain("b", *charges(10001), parent=first[0], at=first[-1]["at"] + HOUR))
    marks = [row["mark"] for row in ledger.statement("acme", "--to", first[-1]["at"] + 1)["rows"]]
    assert marks == [None, *["resent"] * 10001, "rolled_back"]
    marks = [row["mark"] for row in ledger.statement()["rows"]]
    assert marks == [None, *["resent"] * 10001, "rolled_back", *[None] * 10001]


def test_balances_lists_the_budgets_that_exist_in_every_database(ledger):
    assert ledger.run("balances", "--format", "csv").stdout.splitlines() == ["budget,db,balance,purchased,expiring"]
    many = [f"b{number:04}" for number in range(2001)]
    ledger.insert([*(row for budget in many for row in chain("a", ("topup", "pay", 1), budget=budget)),
                   *chain("a", ("topup", "pay", 7), budget="b0999", db=12, purchased=5),
                   *chain("a", ("topup", "pay", 2), ("delete", None, -2), budget="gone"),
                   *chain("a", ("topup", "pay", 3), budget="later", at=FEBRUARY)])
    lines = [f"{budget}\t0\t1\t0\t" for budget in many]
    lines.insert(1000, "b0999\t12\t7\t5\t")
    assert ledger.run("balances", "--at", "2027-02-01").stdout.splitlines() == lines
    assert ledger.balances("--at", "2027-01-01T02:00", "--tz", "+01:00")["gone"] == "2"
    assert ledger.balances()["later"] == "3" and ledger.balances("--db", 12) == {"b0999": "7"}
    assert ledger.statement("b0999", "--db", 12)["closing"] == "7"


def test_an_unknown_budget_or_an_invalid_row_is_an_error(ledger):
    ledger.insert(chain("a", ("topup", "pay", 1)))
    for words in ("other",), ("acme", "--db", 1):
        run = ledger.run("statement", *words, status=1)
        assert run.stdout == "" and f'has no rows of the budget "{words[0]}"' in run.stderr
    invalid = {"type": "gift", "change": "0.1234567890123", "detail": {"merged": "b"}, "meters": {}, "seq": -1}
    for column, value in invalid.items():
        ledger.insert([{**chain("a", ("topup", "pay", 1), budget=column)[0], column: value}])
        run = ledger.run("statement", column, status=1)
        assert run.stdout == "" and f"invalid {column}" in run.stderr
    assert 'budget "detail" in db 0: the row with chain a and seq 1' in ledger.run("balances", status=1).stderr


@pytest.mark.parametrize("words", [("statement", "acme"), ("balances",)])
def test_what_is_no_ledger_is_refused_and_left_alone(database, tmp_path, words):  # noqa: F811
    database.execute("CREATE TABLE other (a integer)")
    folder = tmp_path / "files"
    folder.mkdir()
    (folder / "text").write_text("not a database\n" * 100)
    for location, message in ((database.location, "holds no ledger"), (folder / "text", "not a database"),
                              (folder / "absent.db", "No such file")):
        run = run_quipu("ledger", words[0], location, *words[1:])
        assert (run.returncode, run.stdout) == (1, "") and message in run.stderr
    assert os.listdir(folder) == ["text"]


@pytest.mark.parametrize("words, message", [
    ("statement x.db a --month 2027-13", "YYYY-MM"), ("statement x.db a --month 2027-01 --to 2027-02-01", "one period"),
    ("statement x.db a --from soon", "--from"), ("statement x.db a --from 2027-02-01 --to 2027-02-01", "is empty"),
    ("statement x.db a --tz Mars/Base", "--tz"), ("balances x.db --at soon", "--at"),
    ("balances x.db --format xml", "table, csv, json")])
def test_usage_errors(words, message):
    run = run_quipu("ledger", *words.split())
    assert run.returncode == 2 and message in run.stderr


# Exported rows

def export(node, ledger):
    output_at(node, "ledger", "export", ledger.database.location)


def test_a_restore_with_resends(cluster, clock, ledger):  # noqa: F811
    clock.move_to("2031-01-31T23:00")
    node, = start(cluster, 1, environment=clock.environment)
    enable(node)
    api, backup = HttpBudgets(node), cluster.folder / "backup.tar"
    for budget in "acme", "idle":
        api.topup(budget, "pay", 100)
    api.charge("acme", "kept", 1)
    output_at(node, "backup", backup)
    for budget, id, amount in ("acme", "again", 2), ("acme", "lost", 4), ("idle", "lost", 8):
        api.charge(budget, id, amount)
    export(node, ledger)
    node.stop()
    shutil.rmtree(node.data)
    run_quipu("restore", backup, node.data).check_returncode()
    clock.move_to("2031-02-01T01:00")
    api = HttpBudgets(wait_strict([node.start()])[0])
    api.charge("acme", "kept", 1)
    api.charge("acme", "again", 2)
    export(node, ledger)
    january, february = (ledger.statement("acme", "--month", month) for month in ("2031-01", "2031-02"))
    assert brief(january) == ["topup pay 100", "charge kept -1", "charge again 0 resent", "charge lost 0 rolled_back"]
    assert january["final"] and january["closing"] == february["opening"] and brief(february) == ["charge again -2"]
    assert brief(ledger.statement("idle")) == ["topup pay 100", "charge lost 0 rolled_back", "unlisted 0 provisional"]
    assert ledger.balances() == {"acme": "97", "idle": "100"} == {name: api.info(name)["available"]
                                                                  for name in ("acme", "idle")}


def test_an_imported_budget_with_resends(cluster, ledger):
    node, = start(cluster, 1)
    enable(node)
    api, file = HttpBudgets(node), cluster.folder / "acme.jsonl"
    api.topup("acme", "pay", 100)
    api.charge("acme", "kept", 1)
    file.write_text(output_at(node, "export", "--types", "all"))
    api.charge("acme", "again", 2)
    api.charge("acme", "lost", 4)
    output_at(node, "import", file, "--types", "all")
    api.charge("acme", "again", 2)
    export(node, ledger)
    assert brief(ledger.statement()) == ["topup pay 100", "charge kept -1", "charge again -2", "charge lost -4",
                                         "unlisted 4 adjusted", "charge again 0 resent"]
    assert ledger.balances() == {"acme": api.info("acme")["available"]}


def test_a_removed_budget_that_is_imported_from_a_backup(cluster, ledger):
    node, = start(cluster, 1)
    enable(node)
    api, client, file = HttpBudgets(node), node.redis(), cluster.folder / "lost.jsonl"
    removals = {"delete": api.delete, "flushdb": lambda _: client.flushdb()}
    for way, remove in removals.items():
        for meanwhile in "nothing", "export", "topup":
            budget = f"{way}-{meanwhile}"
            backup = cluster.folder / f"{budget}.tar"
            api.topup(budget, "pay", 100)
            api.charge(budget, "c1", 1)
            output_at(node, "backup", backup)
            api.charge(budget, "c2", 2)
            api.charge(budget, "c3", 4)
            remove(budget)
            if meanwhile == "export":
                export(node, ledger)
            if meanwhile == "topup":
                api.topup(budget, "new", 8)
            lost = run_quipu("export", "--from", backup, "--types", "all", "--match", f"{budget}:*")
            lost.check_returncode()
            file.write_text(lost.stdout)
            output_at(node, "import", file, "--types", "all")
            api.charge(budget, "c2", 2)
            export(node, ledger)
            found = ledger.statement(budget)
            assert [entry for entry in brief(found) if entry.startswith("charge")] == [
                "charge c1 -1", "charge c2 -2", "charge c3 -4", "charge c2 0 resent"], budget
            assert found["closing"] == ledger.balances()[budget] == api.info(budget)["available"] == "97"


def test_a_budget_that_is_created_again_counts_the_same_ids_again(cluster, ledger):
    node, = start(cluster, 1)
    enable(node)
    api = HttpBudgets(node)
    for remove in api.delete, lambda _: node.redis().flushdb(), None:
        api.topup("acme", "pay", 100)
        api.call("import", "planned", allowance=100, period="year", period_spent=30, balance=5)
        for budget in "acme", "planned":
            api.charge(budget, "c1", 1)
        for budget in ("acme", "planned") if remove else ():
            remove(budget)
    export(node, ledger)
    for budget, life in (("acme", ["topup pay 100", "charge c1 -1"]),
                         ("planned", ["plan 100", "unlisted -30", "topup import 5", "charge c1 -1"])):
        assert [entry for entry in brief(ledger.statement(budget)) if not entry.startswith("delete")] == life * 3


def test_a_cost_while_the_ledger_is_disabled_makes_a_final_balance_uncertain(cluster, clock, ledger):  # noqa: F811
    clock.move_to("2031-01-31T23:00")
    node, = start(cluster, 1, environment=clock.environment)
    enable(node)
    api = HttpBudgets(node)
    api.topup("acme", "pay", 100)
    output_at(node, "ledger", "disable")
    api.charge("acme", "unseen", 40)
    clock.move_to("2031-02-01T01:00")
    enable(node)
    api.charge("acme", "seen", 1)
    export(node, ledger)
    january = ledger.statement("acme", "--month", "2031-01", "--check")
    assert (january["closing"], january["closing_uncertainty"]["change"]) == ("100", "-40")
    assert ledger.count_uncertain("--at", "2031-02-01", "--check") == 1


def test_a_failover_and_the_return_of_the_region(cluster, clock, ledger):  # noqa: F811
    east, west = nodes = list_each_other([cluster.new(*FLAGS, *region, environment=clock.environment)
                                          for region in (EAST, WEST)])
    wait_mesh(start_together(nodes))
    for node in nodes:
        wait_voters([node])
    enable(east)
    api = Resending(HttpBudgets(east))
    api.topup("acme", "pay", 100)
    wait_digests(nodes)
    west.stop()
    api.charge("acme", "east", 1)
    api.charge("acme", "both", 2)
    east.stop()
    clock.advance(MINUTE)
    api = Resending(HttpBudgets(take_by_force(west.start())))
    api.charge("acme", "both", 2)
    api.charge("acme", "west", 4)
    east.start()
    wait_mesh(nodes, 20)
    wait_digests(nodes, 20)
    wait_equal(lambda: api.available("acme"), 93)
    merged = ["topup pay 100", "charge east -1 merged", "charge both 0 resent", "charge both -2", "charge west -4"]
    export(west, ledger)
    assert brief(ledger.statement()) == [*merged, "unlisted 0 provisional adjusted"]
    api.charge("acme", "after", 8)
    wait_digests(nodes)
    output_at(east, "budget", "take-over", "--from", "west")
    Resending(HttpBudgets(east)).charge("acme", "back", 16)
    wait_digests(nodes)
    export(east, ledger)
    assert [entry for entry in brief(ledger.statement()) if not entry.startswith("unlisted 0")] == [
        *merged, "charge after -8", "charge back -16"]
    assert ledger.balances() == {"acme": "69"}
