# SPDX-License-Identifier: Apache-2.0
"""The SQL in the paid API's guide on both databases, and the columns in docs/reference/ledger.md."""
import re

from cluster import ROOT
from support.cli import output_at
from support.guides import BLOCK, PAID_API
from support.ledger import COLUMNS, database, postgres  # noqa: F401 (fixtures)
from support.voters import wait_probes

LOW_BALANCES, ERASE_BOB = (body for language, body in BLOCK.findall(PAID_API.read_text()) if language == "sql")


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
    database.execute(ERASE_BOB)
    run_steps(node, database)
    assert sorted(row["budget"] for row in database.rows()) == ["BOB:ann", "bobby"]


def test_the_reference_describes_every_column():
    table = (ROOT / "docs" / "reference" / "ledger.md").read_text().split("| Column | Meaning |")[1].split("\n\n")[0]
    described = re.findall(r"`(\w+)`", " ".join(line.split("|")[1] for line in table.splitlines() if line))
    assert sorted(described) == sorted(COLUMNS)
