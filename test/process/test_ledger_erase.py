# SPDX-License-Identifier: Apache-2.0
"""`quipu ledger erase`. A test that takes `database` runs for both kinds."""
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from cluster import QUIPU, clean_environment
from support import ledger
from support.budgets import HOUR, Clock, HttpBudgets, RespBudgets, meter, run_many, start
from support.cli import output_at, run_quipu
from support.ledger import COLUMNS, SqliteDatabase
from support.levels import wait_strict
from waiting import pass_time

database, postgres = ledger.database, ledger.postgres  # fixtures

PSEUDONYM = "erased-[0-9a-f]{24}"
TEXTS = "budget", "id", "user_name", "meters", "detail"


def erase(database, name, *options):
    done = run_quipu("ledger", "erase", database.location, name, "--json", *options)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def refusal(database, name, *options):
    before = database.rows()
    done = run_quipu("ledger", "erase", database.location, name, *options)
    assert (done.returncode, done.stdout) == (1, "") and database.rows() == before, done
    return done.stderr


def literal(value):
    if value is None or isinstance(value, bool):
        return {None: "NULL", True: "true", False: "false"}[value]
    text = json.dumps(value, ensure_ascii=False) if isinstance(value, (dict, list)) else str(value)
    return "'" + text.replace("'", "''") + "'"


def row(budget, kind, request=None, *meters, day=1, **columns):
    return {"budget": budget, "type": kind, "id": request, "at": f"2027-01-{day:02}T00:00:00.000Z",
            "meters": [{"name": name, "amount": "1"} for name in meters] or None, **columns}


def insert(database, *rows):
    """Each row's seq is its position, which `by_seq` uses to find it again."""
    database.create_tables()
    defaults = {"db": 0, "chain": "c", "amount": "1.5", "change": "-1.5", "balance": "7", "purchased": "2",
                "provisional": False}
    values = (", ".join(literal({**defaults, "seq": seq, **columns}.get(name)) for name in COLUMNS)
              for seq, columns in enumerate(rows, 1))
    database.execute(f"INSERT INTO quipu_ledger VALUES ({'), ('.join(values)})")


def by_seq(database):
    return sorted(database.rows(), key=lambda found: found["seq"])


def check_erasure(database, name, *rows, options=()):
    """Erases from these rows, in whose texts <...> marks what must be replaced. Equal marks need equal replacements,
    and different marks different ones. Everything else must stay."""
    def stored(value):
        return json.loads(re.sub("[<>]", "", json.dumps(value)))

    insert(database, *map(stored, rows))
    before, report, replacements = by_seq(database), erase(database, name, *options), {}
    for marked, old, new in zip(rows, before, by_seq(database), strict=True):
        assert {**new, **{column: old[column] for column in TEXTS}} == old
        expected, found = (json.dumps([source.get(column) for column in TEXTS], sort_keys=True)
                           for source in (marked, new))
        assert re.sub(PSEUDONYM, "<>", found) == re.sub("<.*?>", "<>", expected)
        for text, replacement in zip(re.findall("<.*?>", expected), re.findall(PSEUDONYM, found)):
            assert replacements.setdefault(text, replacement) == replacement
    assert len(set(replacements.values())) == len(replacements)
    return report


def files_contain(database, text):
    files = [str(path) for path in database.path.parent.glob(database.path.name + "*")]
    return {0: True, 1: False}[subprocess.run(["grep", "-qF", text, *files], check=False).returncode]


# --- What changes


def test_the_customers_rows_lose_their_names_and_ids(database):
    paid = {"topup_1": "<pay>", "topup_1_left": "3", "topup_1_paid": "1", "topup_12": "<pack>"}
    report = check_erasure(
        database, "bob",
        row("<bob>", "topup", "<pay>", user_name="billing", detail={"expires_at": "2028-01-01T00:00:00Z"}),
        row("<bob>", "charge", "<job>", "tokens:<bob>", "{<bob>}:<calls>", "tokens:bobby", "total",
            user_name="<app:bob>", detail=paid),
        row("<bob>", "revoke", "<pay>", detail={"revoke_id": "<dispute>"}),
        row("<bob>", "delete"),
        row("<bob>", "correction", "<job>", "tokens:<bob>", day=9, chain="(corrections)", detail=paid),
        row("<bob>:<ann>", "charge", "<job>", "tokens:<bob>:<ann>", detail={"first_budget": "<bob>"}),
        row("<bob>:<ann>", "delete"),
        row("<bob>", "charge", "<other job>", db=3),
        row("<bob>", "delete", db=3, provisional=True, chain="provisional"),
        row("bobby", "charge", "job", "tokens:bobby"), row("BOB:ann", "topup", "pay"), row("bob;", "topup", "pay"),
        row("bob ", "topup", "pay"))
    assert re.fullmatch(PSEUDONYM, report.pop("new_name"))
    assert report == {"budgets": 3, "rows": 9, "other_rows": 0, "rows_with_name": 0}


def test_other_budgets_lose_only_what_belongs_to_the_customers_steps(database):
    own, shared = {"topup_1": "own", "topup_1_left": "4"}, {"topup_2": "<gift>", "topup_2_paid": "1"}
    report = check_erasure(
        database, "bob",
        row("all", "topup", "own"), row("zone", "topup", "own"),
        # The customer is the first budget.
        row("<bob>", "charge", "<first>", "tokens:<bob>"),
        row("all", "charge", "<first>", "tokens:<bob>", detail={"first_budget": "<bob>", **own}),
        # Another is. Its own step has the same id in another database, and again on a later day.
        row("all", "settle", "<second>", "calls", detail=own),
        row("<bob>", "settle", "<second>", "calls", detail={"first_budget": "all"}),
        row("zone", "settle", "<second>", "calls", detail={"first_budget": "all", **own}),
        row("all", "settle", "second", "calls", db=1), row("all", "settle", "second", "calls", day=3),
        row("zone", "settle", "second", "calls"), row("all", "topup", "second", "calls"),
        *(row("all", "correction", request, day=20, chain="(corrections)",
              detail={"of": "settle", "corrects_at": f"2027-01-0{day}T00:00:00.000Z"})
          for request, day in (("<second>", 1), ("second", 3))),
        # A top-up of both, to which later rows refer until its id is used again.
        row("<bob>", "topup", "<gift>"), row("all", "topup", "<gift>", detail={"first_budget": "<bob>"}),
        row("all", "charge", "unrelated", day=4, detail={**own, **shared}),
        row("all", "revoke", "<gift>", day=4, detail={"revoke_id": "mistake"}), row("all", "expiry", "<gift>", day=5),
        row("all", "charge", "gift", day=6), row("all", "topup", "gift", day=7), row("all", "expiry", "gift", day=8),
        row("zone", "expiry", "gift", day=5),
        # No step of the customer's, but its meter and user. Another customer has a user of the same name.
        row("all", "charge", "alone", "tokens:<bob>", user_name="<bob>", day=9),
        row("acme", "charge", "job", "tokens:acme:bob"), row("acme:bob", "charge", "job", "tokens:acme:bob"),
        row("<bob>", "delete", day=2))
    assert [report[name] for name in ("budgets", "rows", "other_rows", "rows_with_name")] == [1, 4, 9, 2]


def test_db_limits_the_erasure(database):
    check_erasure(database, "bob", row("<bob>", "delete", db=2), row("all", "charge", "a", "tokens:<bob>", db=2),
                  row("bob", "charge", "b"), row("all", "charge", "a", "tokens:bob", db=3), options=("--db", 2))
    assert "no rows" in refusal(database, "bob", "--db", 2)


def test_a_hash_tag_keeps_its_braces(database):
    report = check_erasure(database, "{bob}", row("{<bob>}", "charge", "<a>", "{<bob>}:<tokens>", "calls:<bob>"),
                           row("{<bob>}", "delete"), row("{<bob>}:<ann>", "delete"))
    assert re.fullmatch(f"{{{PSEUDONYM}}}", report["new_name"])


def test_two_erasures_use_different_keys(database):
    other = database.another()
    for each in database, other:
        insert(each, row("bob", "delete"))
    assert erase(database, "bob")["new_name"] != erase(other, "bob")["new_name"]


@pytest.mark.parametrize("name", [b"customer", 'caf\u00e9 "%_\\\t\''.encode(), b"cust\xffomer", b"\\xcustomer"])
def test_any_bytes_in_names_and_ids(cluster, database, name):
    node, = start(cluster, 1)
    output_at(node, "ledger", "enable")
    budgets = name, name + b":\xfe\x00"
    for budget in budgets:
        node.redis().execute_command("QUIPU.BUDGET", "SETTLE", budget, b"id\xff" + budget, 1, "BUDGET", "all",
                                     "METER", b"\xfd:" + name, 1, "METER", b"tokens:" + name, 1)
        node.redis().execute_command("QUIPU.BUDGET", "DELETE", budget)
    output_at(node, "ledger", "export", database.location)
    report = erase(database, os.fsdecode(name))
    assert (report["budgets"], report["other_rows"]) == (2, 2)
    for found in database.rows("type = 'settle'"):
        binary, plain = (meter["name"] for meter in found["meters"])
        assert (bytes.fromhex(binary[2:]), plain) == (b"\xfd:" + report["new_name"].encode(),
                                                      f"tokens:{report['new_name']}")
        assert re.fullmatch(PSEUDONYM, found["id"])
        assert ((found["detail"] or {}).get("first_budget") or found["budget"]).startswith(report["new_name"])


# --- With a cluster


def test_the_books_stay_and_the_name_leaves_the_files(cluster, database):
    node, = start(cluster, 1)
    api, name = HttpBudgets(node), "customer-to-erase"
    output_at(node, "ledger", "enable")
    api.set(name, 100, "month")
    api.topup(name, f"pay-{name}", 5000)
    api.topup("all", "own", 5000)
    run_many(node, [("CHARGE", first, f"{name}-{number}", 1, "BUDGET", second, "METER", f"tokens:{name}", 3)
                    for number, (first, second) in enumerate([(name, "all"), ("all", name)] * 1100)])
    api.revoke(name, f"pay-{name}", amount=1, revoke_id=f"dispute-{name}")
    RespBudgets(node, db=5).topup(f"{name}:ann", "pay", 1)
    api.delete(name)
    output_at(node, "ledger", "export", database.location)
    message = refusal(database, name)
    assert f'"{name}:ann" in db 5' in message and "quipu budget delete" in message
    RespBudgets(node, db=5).delete(f"{name}:ann")
    output_at(node, "ledger", "export", database.location)

    def books(budget):
        done = run_quipu("ledger", "statement", database.location, budget, "--json")
        assert done.returncode == 0, done.stderr
        return [[each.get(column) for column in ("at", "type", "amount", "change", "balance", "mark")]
                for each in json.loads(done.stdout)["rows"]]
    before = books(name), books("all")
    done = run_quipu("ledger", "erase", database.location, name)
    match = re.fullmatch(f"changed 2206 rows of 2 budgets, and 2200 of other budgets\nnew name: ({PSEUDONYM})\n",
                         done.stdout)
    assert done.returncode == 0 and match, done
    assert ("VACUUM (FULL, ANALYZE) quipu_ledger" in done.stderr) == (database.kind == "postgresql")
    assert database.kind != "sqlite" or not files_contain(database, name)

    api.charge("all", "later", 1)
    output_at(node, "ledger", "export", database.location)
    assert (books(match[1]), books("all")[:-1]) == before
    assert name not in str(database.rows()) and "no rows" in refusal(database, name)


def test_the_corrections_of_a_restore_lose_the_name_too(cluster, database, tmp_path):
    clock = Clock(tmp_path, "2021-01-15T12:00")
    node, = start(cluster, 1, environment=clock.environment)
    name, backup = "customer-to-erase", cluster.folder / "backup.tar"
    output_at(node, "ledger", "enable")
    for budget in name, "all":
        HttpBudgets(node).topup(budget, "pay", 10)
    output_at(node, "backup", backup)
    HttpBudgets(node).charge("all", f"{name}-job", 1, budgets=[{"name": name}], meters=[meter(f"tokens:{name}", 3)])

    def close_period():
        clock.advance(HOUR)
        for _ in range(2):  # the second run closes what the first has made final
            output_at(wait_strict([node])[0], "ledger", "export", database.location)
    close_period()
    node.stop()
    shutil.rmtree(node.data)
    run_quipu("restore", backup, node.data).check_returncode()
    HttpBudgets(wait_strict([node.start()])[0]).delete(name)
    output_at(node, "ledger", "export", database.location)  # it notices the restore of the idle budget
    close_period()
    assert {found["budget"] for found in database.rows("type = 'correction' AND id IS NOT NULL")} == {name, "all"}
    erase(database, name)
    assert name not in str(database.rows())
    assert run_quipu("ledger", "balances", database.location, "--check").returncode != 3


# --- Refusals and failures


@pytest.mark.parametrize("rows", [
    [row("bob", "charge")],
    [row("bob", "delete"), row("bob", "topup")],
    [row("bob", "delete"), row("bob:ann", "charge")],
    [row("bob", "delete"), row("bob", "charge", db=1)],
    [row("bob", "charge"), row("bob", "delete", day=2, chain="(corrections)")],
    [row("bob", "charge"), row("bob", "delete"), row("bob", "unlisted", day=2, chain="provisional", provisional=True,
                                                     parent_chain="c", parent_seq=1)]])
def test_a_budget_that_is_not_deleted_is_refused(database, rows):
    insert(database, *rows)
    assert "is not its deletion" in refusal(database, "bob")


def test_a_deletion_counts_after_a_clock_that_was_ahead(database):
    check_erasure(database, "bob", row("<bob>", "charge", day=30),
                  row("<bob>", "delete", chain="d", parent_chain="c", parent_seq=1))


def test_it_creates_nothing(database):
    done = run_quipu("ledger", "erase", database.location, "bob")
    assert done.returncode == 1 and done.stderr
    if database.kind == "sqlite":
        assert not list(database.path.parent.glob("ledger.db*"))
        database.execute("CREATE TABLE other (a)")
        assert "holds no ledger" in run_quipu("ledger", "erase", database.location, "bob").stderr
    with pytest.raises(AssertionError, match="quipu_ledger"):
        database.rows()


@pytest.mark.parametrize("words, cause", [(("",), "empty"), ((), "missing"), (("bob", "--check"), "does not apply"),
                                          (("bob", "--node", "localhost:1"), "contacts no node")])
def test_usage_errors(tmp_path, words, cause):
    done = run_quipu("ledger", "erase", tmp_path / "ledger.db", *words)
    assert done.returncode == 2 and cause in done.stderr


def test_the_exporters_rights_suffice(postgres):
    owned = postgres.create()
    insert(owned, row("bob", "charge", "job", detail={"first_budget": "all"}), row("bob", "delete"),
           row("all", "charge", "job"))
    owned.execute(f"""CREATE ROLE eraser LOGIN; REVOKE TEMPORARY ON DATABASE {owned.name} FROM PUBLIC;
                      GRANT SELECT, INSERT, UPDATE, DELETE ON quipu_ledger, quipu_ledger_state TO eraser""")
    done = run_quipu("ledger", "erase", postgres.url(owned.name, "eraser"), "bob")
    assert done.returncode == 0 and "bob" not in str(owned.rows()), done


def test_a_failure_changes_no_row(tmp_path):
    sqlite = SqliteDatabase(tmp_path / "ledger.db")
    insert(sqlite, *[row("bob", "charge", "job")] * 3000, row("bob", "delete"), row("zone", "charge"))
    sqlite.execute("""UPDATE quipu_ledger SET meters = '[{"name":"tokens:bob' WHERE budget = 'zone'""")
    done = run_quipu("ledger", "erase", sqlite.location, "bob")
    assert done.returncode == 1 and '"zone"' in done.stderr and "invalid JSON" in done.stderr
    assert len(sqlite.rows("budget = 'bob'")) == 3001


def test_earlier_copies_leave_the_files_while_another_program_has_them_open(tmp_path):
    sqlite, name = SqliteDatabase(tmp_path / "ledger.db"), "customer-to-erase"
    insert(sqlite, *[row(name, "charge", "job")] * 500, row(name, "delete"))
    with sqlite.connect() as other:
        other.executescript("""PRAGMA secure_delete = OFF; DELETE FROM quipu_ledger WHERE seq < 400;
                               PRAGMA wal_checkpoint; DELETE FROM quipu_ledger WHERE seq < 450""")
        assert files_contain(sqlite, name)
        erase(sqlite, name)
        assert not files_contain(sqlite, name)


# --- Size


def test_many_shared_steps_need_little_memory(database):
    """The steps exceed what the command holds at a time."""
    steps, as_json = 600_000, "::jsonb" * (database.kind == "postgresql")
    insert(database, row("bob", "delete", day=2))
    for budget, detail in ("all", "NULL"), ("bob", """'{"first_budget":"all"}'"""):
        database.execute(f"""
            INSERT INTO quipu_ledger (budget, db, chain, seq, at, type, id, meters, change, balance, purchased, detail,
                                      provisional)
            WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {steps})
            SELECT '{budget}', 0, 'c', n, '2027-01-01T00:00:00.000Z', 'charge', 'job-' || n,
                   '[{{"name":"tokens:bob","amount":"1"}}]'{as_json}, -1, -n, 0, {detail}{as_json}, false
            FROM numbers""")
    with subprocess.Popen([QUIPU, "ledger", "erase", database.location, "bob", "--json"], stdout=subprocess.PIPE,
                          env=clean_environment()) as process:
        peak_kib = 0
        while process.poll() is None:
            status = Path(f"/proc/{process.pid}/status").read_text()
            peak_kib = max([peak_kib, *map(int, re.findall(r"VmHWM:\s*(\d+)", status))])
            pass_time(0.2)
        report = json.load(process.stdout)
    assert (report["rows"], report["other_rows"]) == (steps + 1, steps) and 0 < peak_kib < 200_000
    assert database.query("""SELECT count(*) AS n FROM (SELECT id FROM quipu_ledger WHERE id LIKE 'erased-%' AND
                             CAST(meters AS text) NOT LIKE '%bob%' GROUP BY id HAVING count(*) = 2) ids""") == [
        {"n": steps}]
