# SPDX-License-Identifier: Apache-2.0
"""QUIPU.BUDGET DUMP and RESTORE: no step, export or crash sees a part of a budget, however large it is."""
import contextlib
import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import wait_digests
from support.budgets import FLAGS, HOUR, Failure, HttpBudgets, RespBudgets
from support.cli import output_at, run_at
from support.levels import wait_strict
from waiting import eventually

ALL = "--types", "all"
FOREVER = 9 * 10 ** 12
VERSION = ":sums", "version", 1, 0
SLICES = 3000  # holds that take several slices to write, and several pages to read


def holds(count, prefix="h"):
    return [row for number in range(count) for row in (
        (":entries", f"1 b:request:{prefix}{number}", FOREVER, 0), (f":request:{prefix}{number}", "reserve", "x 1", 0))]


def restore(api, rows, *options):
    return api.send("QUIPU.BUDGET", "RESTORE", "b", *options, "ROWS", *itertools.chain(*rows))


def start(cluster, count=1):
    return wait_strict(cluster.start(count, *FLAGS))


@contextlib.contextmanager
def repeating(work):
    """Calls work(number) in a thread until the block ends."""
    ended = threading.Event()

    def run():
        for number in itertools.takewhile(lambda _: not ended.is_set(), itertools.count()):
            work(number)

    with ThreadPoolExecutor() as pool:
        future = pool.submit(run)
        try:
            yield
        finally:
            ended.set()
        future.result()


def test_a_large_budget_replaces_another(cluster):
    nodes = start(cluster, 3)
    api, other, seen = RespBudgets(nodes[0]), RespBudgets(nodes[1]), set()
    assert restore(api, [(":spent", "", 5, 0), VERSION, *holds(SLICES, "old")]) == ["created", ""]

    def look(_):
        try:
            seen.add(other.balance("b")[:2])
        except Failure as error:
            assert str(error).startswith("NOREPLICAS the budget b is being imported")

    with repeating(look):
        assert restore(api, [VERSION, *holds(SLICES + 1), (":sums", "home", "east", 0)], "REPLACE") == ["updated", ""]
        eventually(lambda: (0, SLICES + 1) in seen)
    assert seen <= {(5, SLICES), (0, SLICES + 1)}
    wait_digests(nodes)
    client = nodes[2].redis()
    assert client.dbsize() == SLICES + 3 and client.hkeys("b:sums") == [b"version"]
    assert restore(api, [VERSION]) == ["skipped", ""] and client.dbsize() == SLICES + 3


def test_an_unfinished_budget_is_unusable_until_it_is_imported_again(cluster):
    [node] = start(cluster)
    api = RespBudgets(node)
    api.topup("b", "first", 100)
    api.topup("other", "first", 100)
    rows = output_at(node, "export", "--match", "b")
    _, cursor = restore(api, holds(2), "REPLACE", "MORE")
    node.kill()
    wait_strict([node.start()])
    api = RespBudgets(node)
    for client in api, HttpBudgets(node):
        for call in (lambda: client.info("b"), lambda: client.history("b"), lambda: client.settle("b", "job", 1),
                     lambda: client.charge("other", "job", 1, budgets=[{"name": "b"}])):
            with pytest.raises(Failure, match="NOREPLICAS the budget b is being imported"):
                call()
    exported = run_at(node, "export")
    assert exported.returncode == 1 and "being imported" in exported.stderr and '"b:' not in exported.stdout
    output_at(node, "import", stdin=rows)
    with pytest.raises(Failure, match="imported again during this import"):
        restore(api, [VERSION], "CURSOR", cursor)
    assert api.balance("b") == (0, 0, 100) and output_at(node, "export", "--match", "b") == rows


def test_each_call_continues_the_previous_one(cluster):
    api = RespBudgets(start(cluster)[0])
    _, first = restore(api, holds(1, "a"), "MORE")
    _, second = restore(api, holds(1, "b"), "MORE", "CURSOR", first)
    with pytest.raises(Failure, match="imported again"):
        restore(api, [VERSION], "CURSOR", first)
    restore(api, [VERSION], "CURSOR", second)
    assert api.balance("b")[1] == 2
    _, cursor = restore(api, holds(1), "REPLACE", "MORE")
    assert api.delete("b") == "deleted"
    with pytest.raises(Failure, match="was deleted"):
        restore(api, [VERSION], "CURSOR", cursor)
    assert api.send("DBSIZE") == 0


def test_invalid_rows_change_nothing(cluster):
    api = RespBudgets(start(cluster)[0])
    api.send("SET", "b:request:note", "text")
    api.topup("b", "first", 100)
    for row, message in (((":plan", "f", 1, 0), "row 2: a budget has no such key"),
                         ((":spent", "", "x", 0), "not a number"), ((":entries", "m", "nan", 0), "score"),
                         ((":sums", "version", "importing 1", 0), "version"), ((":sums", "f", 1, -1), "expiry"),
                         ((":sums", "f" * 1025, 1, 0), "longer"), ((":sums", "f", 1), "syntax"),
                         ((":request:note", "reserve", "x 1", 0), "WRONGTYPE the key b:request:note")):
        with pytest.raises(Failure, match=message):
            restore(api, [VERSION, row], "REPLACE")
    for words in ("CURSOR", "x"), ("CURSOR", "9 1"), ("CURSOR", "9 0 :spent"), ("COUNT", 0), ("COUNT",):
        with pytest.raises(Failure, match="ERR"):
            api.send("QUIPU.BUDGET", "DUMP", "b", *words)
    assert api.send("QUIPU.BUDGET", "DUMP", "missing") is None and api.available("b") == 100


@pytest.mark.parametrize("size", [0, SLICES])
def test_an_export_shows_one_moment_while_steps_run(cluster, size):
    source, peer = start(cluster, 2)
    [target] = start(cluster)
    api, copy = RespBudgets(peer), RespBudgets(target)
    restore(api, [VERSION, *holds(size)])
    api.topup("b", "first", 10 ** 6)

    def spend(number):
        assert api.reserve("b", f"job{number}", 1, HOUR) == "held" and api.settle("b", f"job{number}", 1) == "settled"

    with repeating(spend):
        eventually(lambda: source.redis().exists("b:spent"))
        exports = [output_at(source, "export") for _ in range(3)]
    for rows in exports:
        output_at(target, "import", "--set", stdin=rows)
        spent, held, _ = map(int, copy.balance("b"))
        assert sum(":request:" in json.loads(row)["name"] for row in rows.splitlines()) == held
        for number in spent - 1, spent:
            copy.settle("b", f"job{number}", 1)
        assert copy.balance("b")[:2] == (spent + 1, size)


def test_a_budget_that_takes_several_calls(cluster):
    [node] = start(cluster)
    rows = [{"name": "b:sums", "field": "version", "value": 1}, {"name": "b:spent", "value": 5},
            *({"name": "b:sums", "field": f"note{number}", "text": "x" * 500_000} for number in range(40))]
    output_at(node, "import", *ALL, stdin="".join(json.dumps(row) + "\n" for row in rows))
    assert node.redis().info("commandstats")["cmdstat_quipu.budget|restore"]["calls"] == 2
    assert RespBudgets(node).available("b") == -5 and len(output_at(node, "export").splitlines()) == len(rows) + 1
