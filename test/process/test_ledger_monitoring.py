# SPDX-License-Identifier: Apache-2.0
"""What the metrics, /v1/cluster and `quipu status` show of the ledger's waiting rows."""
import json

import pytest

from cluster import wait_digests
from sharding import start_shards
from support.budgets import MINUTE, clock, start  # noqa: F401 (fixture)
from support.cli import output_at, run_at
from support.memory import charge, send_all
from support.voters import wait_probes
from test_cli import on_terminal
from waiting import eventually

GAUGES = ("enabled", "waiting_rows", "oldest_row_age_seconds")


def gauges(node):
    return [node.metric(f"quipu_ledger_{name}") for name in GAUGES]


def report(node):
    return node.http.get("/v1/cluster").json.get("ledger")


def warnings(node, *flags):
    """The lines about the ledger. Any such line must fail the check."""
    run = run_at(node, "status", "--check", *flags)
    lines = [line for line in run.stderr.splitlines() if "ledger" in line]
    assert run.returncode == (1 if lines else 0), run.stderr
    return lines


def configure(node, **settings):
    assert node.http("PUT", "/v1/ledger", {"enabled": True, **settings}).status == 200


def top_up(node, budget="acme"):
    send_all(node, [("QUIPU.BUDGET", "TOPUP", budget, "payment", 10 ** 6)])


def test_status_is_silent_without_a_ledger(cluster):
    node, = start(cluster, 1)
    top_up(node)
    assert gauges(node) == [0, 0, 0] and report(node) is None
    for text in on_terminal("status", node=node), output_at(node, "status", "--check"):
        assert "ledger" not in text


def test_an_old_row_fails_the_check_until_it_is_acknowledged(cluster, clock):  # noqa: F811
    writer, other, _ = nodes = start(cluster, 3, environment=clock.environment)
    configure(writer)
    top_up(writer)
    wait_digests(nodes)
    clock.advance(8 * MINUTE)
    eventually(lambda: gauges(other) == [1, 1, pytest.approx(8.5 * 60, abs=31)] and warnings(other) == [], 20)
    limit = report(other)["waiting_max"]
    assert other.metric("quipu_ledger_waiting_rows_limit") == limit
    assert f"ledger: enabled, 1 of at most {limit} rows waiting, the oldest for " in on_terminal("status", node=other)

    clock.advance(3 * MINUTE)
    warning, = eventually(lambda: warnings(other), 20)
    assert "minutes; run quipu ledger export" in warning and "minutes" in warnings(other, "--json")[0]
    assert run_at(other, "status").returncode == 0

    configure(wait_probes(nodes)[0], enabled=False)
    eventually(lambda: gauges(other)[:2] == [0, 1] and "--discard" in warnings(other)[0], 20)
    row, = writer.http.get("/v1/ledger").json["rows"]
    assert writer.http.post("/v1/ledger/ack", {"consumer": "test", "keys": [row["key"]]}).status == 200
    eventually(lambda: gauges(other) == [0, 0, 0] and report(other) is None and warnings(other) == [], 20)


@pytest.mark.parametrize("when_full, effect", [("summarize", "costs get no row"), ("refuse", "charges are refused")])
def test_the_check_fails_at_a_quarter_of_the_limit(cluster, when_full, effect):
    node, = start(cluster, 1, "--max-memory", "8MiB", "--durability", "async")
    configure(node, when_full=when_full)
    top_up(node)
    limit = report(node)["waiting_max"]

    def charge_until(rows):
        send_all(node, (charge("acme") for _ in range(rows - report(node)["waiting"])))

    charge_until((limit - 1) // 4)
    assert warnings(node) == []
    charge_until((limit + 3) // 4)
    warning, = warnings(node)
    assert effect in warning and f"and at {limit} " in warning
    charge_until(limit)
    assert f"is full with {limit} waiting rows" in warnings(node)[0]

    statuses = [node.http.post("/v1/budgets/acme/charge", {"id": f"late-{n}", "amount": 1}).status for n in range(3)]
    assert statuses == [200 if when_full == "summarize" else 503] * 3
    assert node.metric("quipu_ledger_unlisted_costs_total") == report(node)["unlisted_costs"] == statuses.count(200)


def test_the_check_covers_every_shard(cluster):
    first, second = start_shards(cluster, 2, 1, "--max-memory", "8MiB", "--durability", "async")
    asked, filled = wait_probes([first.nodes[0], second.nodes[0]])
    for node in asked, filled:
        configure(node)
    assert warnings(asked) == []
    budget = f"{{{second.key()}}}"
    top_up(filled, budget)
    send_all(filled, (charge(budget) for _ in range(report(filled)["waiting_max"] // 4)))
    warning, = warnings(asked)
    assert filled.id in warning
    shards = json.loads(output_at(asked, "status", "--json"))["shards"]
    assert [shard["report"]["ledger"]["waiting"] > 0 for shard in shards] == [False, True]
