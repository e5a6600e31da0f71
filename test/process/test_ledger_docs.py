# SPDX-License-Identifier: Apache-2.0
"""The SQL, the columns and the commands in docs/reference/ledger.md, on both databases."""
import json
import re

from cluster import ROOT
from programs import needs
from support.cli import output_at, run_quipu
from support.guides import BLOCK, erasure_commands, shell
from support.ledger import COLUMNS, SqliteDatabase, database, postgres  # noqa: F401 (fixtures)
from support.voters import wait_probes

REFERENCE = ROOT / "docs" / "reference" / "ledger.md"
_, LOW_BALANCES = (body for language, body in BLOCK.findall(REFERENCE.read_text()) if language == "sql")


def run_steps(node, database, *steps):  # noqa: F811
    for step in steps:
        output_at(node, "budget", *step.split())
    output_at(node, "ledger", "export", database.location)


def start(cluster):
    node, = wait_probes(cluster.start(1))
    output_at(node, "ledger", "enable")
    return node


def test_low_balances_are_those_of_the_latest_rows(cluster, database):  # noqa: F811
    run_steps(start(cluster), database,
              "topup low 100 --id a", "charge low 90.5 --id b", "topup high 100 --id a", "topup exact 10 --id a",
              "topup refilled 5 --id a", "topup refilled 50 --id b", "topup deleted 5 --id a", "delete deleted",
              "topup overdrawn 1 --id a", "settle overdrawn 21 --id b")
    found = database.query(LOW_BALANCES.rstrip(";\n"))
    assert {row["budget"]: float(row["balance"]) for row in found} == {"low": 9.5, "overdrawn": -20}


def test_an_erased_customer_stays_erased_and_others_keep_their_rows(cluster, database):  # noqa: F811
    node, names = start(cluster), ("bob", "bob:ann", "bobby", "BOB:ann")
    run_steps(node, database, *(f"topup {name} 5 --id a" for name in names), "delete bob", "delete bob:ann")
    erase = erasure_commands()[-1].replace("acme", "bob")
    shell(erase.replace("ledger.db", f"'{database.location}'"), node)
    run_steps(node, database)
    kept = sorted((re.sub("erased-[0-9a-f]+", "*", row["budget"]), row["change"]) for row in database.rows())
    assert kept == [("*", -5), ("*", 5), ("*:*", -5), ("*:*", 5), ("BOB:ann", 5), ("bobby", 5)]
    run_steps(node, database, "topup bob 2 --id returned")
    statement = run_quipu("ledger", "statement", database.location, "bob", "--json")
    assert (statement.returncode, json.loads(statement.stdout)["closing"]) == (0, "2")
    assert "enabled only at" in run_quipu("ledger", "balances", database.location, "--at", "2020-01-01").stderr


def test_the_reference_describes_every_column():
    table = REFERENCE.read_text().split("| Column | Meaning |")[1].split("\n\n")[0]
    described = re.findall(r"`(\w+)`", " ".join(line.split("|")[1] for line in table.splitlines() if line))
    assert sorted(described) == sorted(COLUMNS)


def test_the_reference_moves_the_ledger_from_sqlite_to_postgresql(cluster, postgres):  # noqa: F811
    needs("sqlite3")
    node, old, new = start(cluster), SqliteDatabase(cluster.folder / "ledger.db"), postgres.create()
    run_steps(node, old, "topup acme 10 --id a", 'charge acme 2.5 --id "b", --meter tokens=7')
    output_at(node, "budget", "charge", "acme", 1, "--id", "waiting")
    commands, = (body for _, body in BLOCK.findall(REFERENCE.read_text()) if "ledger copy" in body)
    shell(f"URL='{new.location}'\n{commands}", node)
    *copied, last = new.rows()
    assert copied == old.rows() and last["id"] == "waiting"
    assert json.loads(run_quipu("ledger", "statement", new.location, "acme", "--json").stdout)["breaks"] == []
