# SPDX-License-Identifier: Apache-2.0
"""The three commands that read tables, each with the same two columns, so that a test can give them the same cells."""
import csv
import io
import json
import subprocess
from decimal import Decimal
from typing import Callable, NamedTuple

from cluster import QUIPU, clean_environment


def counters(node):
    client = node.redis()
    return {name.decode(): Decimal(client.get(name).decode()) for name in client.keys()}


def meters(node):
    client = node.redis()
    return {name.decode(): sum(Decimal(amount.decode()) for amount in
                               client.execute_command("QUIPU.BUCKETS", name, 0)[1][1::2]) for name in client.keys()}


def budgets(node):
    return {row["name"]: Decimal(row["available"]) for row in
            map(json.loads, run(node, "budget", "list", "--json").stdout.decode().split("\n")[:-1])}


class Importer(NamedTuple):
    words: tuple  # the file follows them
    amount: str  # the title of that column
    contents: Callable  # the amounts on a node, by name


def importers(at):
    return {"keys": Importer(("import",), "value", counters),
            "events": Importer(("record", "--at", at, "--file"), "amount", meters),
            "budgets": Importer(("budget", "import"), "balance", budgets)}


def run(node, *words, program=QUIPU, data=None):
    return subprocess.run([program, *map(str, words), "--node", node.id], input=data, capture_output=True, timeout=60,
                          check=False, env=clean_environment())


def delimited(rows, delimiter=","):
    text = io.StringIO()
    csv.writer(text, delimiter=delimiter).writerows(rows)
    return text.getvalue()


def json_lines(rows):
    return "".join(json.dumps(dict(zip(rows[0], row))) + "\n" for row in rows[1:])
