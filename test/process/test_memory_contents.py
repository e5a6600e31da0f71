# SPDX-License-Identifier: Apache-2.0
"""What the memory holds, according to the status, the metrics and the OOM errors."""
import random
import re

import pytest

from raw_resp import Raw
from support.budgets import start
from support.cli import output_at
from support.memory import REMEDIES, charge, contents, packed_bytes, send_all, used_bytes
from support.meters import DAY, HOUR, MINUTE, NOW, TODAY
from test_cli import on_terminal
from waiting import eventually

FLAGS = ("--durability", "async", "--id-window-ms", 1000, "--meter-minute-retention", "2d", "--outage-grace-ms", 0)
ERROR_MAX = 0.05  # of the total, as docs/reference/capacity.md says


def add_ended_requests(node):
    send_all(node, [("QUIPU.BUDGET", "TOPUP", f"b:{i}", "first", 10 ** 6) for i in range(5)])
    send_all(node, (charge(f"b:{i % 5}") for i in range(30_000)))


def add_buckets(node, unit, period, newest):
    send_all(node, (("QUIPU.SETBUCKET", f"{unit}s:{i % 100}", f"{unit}:{newest - i // 100 * period}",
                     f"{random.randrange(10 ** 15)}.{random.randrange(10 ** 12):012}") for i in range(50_000)))
    packed_bytes(node)


def add_meter_ids(node):
    send_all(node, (("QUIPU.RECORD", f"events:{i % 100}", 1, "AT", NOW, "ID", i) for i in range(80_000)))
    eventually(lambda: node.metric("quipu_ids") == 0, 30)


def add_tombstones(node):
    """A member must be down."""
    send_all(node, ((command, f"deleted:{i}") for command in ("INCR", "DEL") for i in range(20_000)))


def add_other_keys(node):
    send_all(node, (("HINCRBY", f"hash:{i % 100}", i, 1) for i in range(20_000)))
    send_all(node, (("SET", f"large:{i}", "x" * 50_000) for i in range(20)))


LOADS = {
    "ended_requests": add_ended_requests,
    "meter_minutes": lambda node: add_buckets(node, "minute", MINUTE, TODAY),
    "meter_hours": lambda node: add_buckets(node, "hour", HOUR, TODAY - 3 * DAY),
    "meter_days": lambda node: add_buckets(node, "day", DAY, TODAY - 70 * DAY),
    "meter_ids": add_meter_ids,
    "other": add_other_keys,
    "tombstones": add_tombstones,
}


def test_the_estimates_match_what_each_load_has_added(cluster):
    node, peer = start(cluster, 2, *FLAGS, "--max-memory", "100mb")
    empty, added = used_bytes(node), {}
    for kind, load in LOADS.items():
        if kind == "tombstones":
            peer.kill()
        before = used_bytes(node)
        load(node)
        added[kind] = used_bytes(node) - before
    added["other"] += empty
    total = used_bytes(node)
    assert min(added.values()) > ERROR_MAX * total, "the test would miss a kind that is not counted"
    expected = pytest.approx(added, abs=ERROR_MAX * total)
    memory = contents(node)
    assert {kind: memory[f"{kind}_bytes"] for kind in LOADS} == expected
    assert {kind: node.metric(f'quipu_memory_contents_bytes{{kind="{kind}"}}') for kind in LOADS} == expected
    assert sum(memory[f"{kind}_bytes"] for kind in LOADS) == pytest.approx(total, rel=0.01)

    shown = on_terminal("status", node=node, environment={"NO_COLOR": "1"})
    for title in "ended requests", "meters", "tombstones", "other keys":
        size = sum(size for kind, size in added.items() if kind[:5] == title[:5])
        mebibytes, percent = map(float, re.search(rf"{title} +(\S+) MiB +(\d+) % of --max-memory", shown).groups())
        assert mebibytes * 2 ** 20 == pytest.approx(size, abs=ERROR_MAX * total) and abs(percent - mebibytes) < 1
    assert re.search(r"ids +\S+ MiB +\d+ % of --id-memory", shown)


@pytest.mark.parametrize("kind", LOADS)
def test_refusals_name_the_remedy_for_the_largest_part(cluster, kind):
    node, *peers = start(cluster, 3 if kind == "tombstones" else 1, *FLAGS)
    send_all(node, [("QUIPU.BUDGET", "TOPUP", "acme", "first", 100)])
    if peers:
        peers[0].kill()
    LOADS[kind](node)
    node.redis().config_set("maxmemory", 100_000)
    client = Raw(node.host, node.port)
    replies = client.ask_all([("INCR", "new"), charge("acme"), ("QUIPU.RECORD", "new", 1),
                              ("EVAL", "return redis.call('INCR', KEYS[1])", 1, "new")])
    replies.append(client.ask_all([("MULTI",), ("INCR", "new"), ("EXEC",)])[-1])
    assert all(b"OOM " in reply for reply in replies), replies
    answers = [node.http.post("/v1/budgets/acme/charge", {"id": "a", "amount": 1}),
               node.http.post("/v1/meters/new/record", {"amount": 1}),
               node.http.post("/v1/limits/new?limit=1&window=1d")]
    assert [answer.status for answer in answers] == [507] * len(answers)
    errors = [reply.decode() for reply in replies] + [answer.json["detail"] for answer in answers]
    for error in *errors, output_at(node, "status", "--check", status=1):
        named = [each for each, words in REMEDIES.items() if all(part in error for part in words)]
        assert named == ([] if kind == "other" else [kind]) and re.search("max-?memory", error), error
