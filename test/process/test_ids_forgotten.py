# SPDX-License-Identifier: Apache-2.0
"""A request that was resent across a partition counts once, although the cluster forgot one side meanwhile."""
import time

import pytest

from cluster import wait_mesh
from support.budgets import DAY, FLAGS, MINUTE, Resending, RespBudgets, meter, wait_equal
from support.hosts import isolated, start_hosts  # noqa: F401 (fixture)
from support.levels import wait_strict
from support.meters import record, usage
from support.voters import forget, wait_voters
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually, pass_time

WINDOW_S = 3


def send(node, ids, at, level):
    client = node.redis()
    for id in ids:
        client.execute_command("INCREX", "whole", "BYINT", 1, "ID", id)
        client.execute_command("INCREX", "decimal", "BYFLOAT", 0.5, "ID", id)
        client.execute_command("QUIPU.RECORD", "untimed", 1, "ID", id)
        record(node, "timed", 1, at, "ID", id)
        assert Resending(RespBudgets(node)).settle("a", id, 1, meters=[meter("cost")], consistency=level) == "settled"


def counts(node, at):
    client, day = node.redis(), at // DAY * DAY
    invoice = usage(node, "timed", day, at // MINUTE * MINUTE + MINUTE, step="none")
    return (invoice["total"], invoice["complete"], int(client.get("whole")), 2 * float(client.get("decimal")),
            int(client.get("a:spent")),
            *(usage(node, name, day, day + 3 * DAY, step="none")["total"] for name in ("untimed", "cost")))


@pytest.mark.parametrize("way", ["automatically", "by command, with restarts"])
def test_resends_count_once_when_a_forgotten_member_returns(start_hosts, way):  # noqa: F811
    flags = ("--forget-after-ms", WINDOW_S * 1000) if way == "automatically" else ()
    nodes = wait_voters(wait_strict(start_hosts(3, *FLAGS, "--id-window-ms", WINDOW_S * 1000, *flags)))
    cut_off, *others = nodes
    at = int(time.time() * 1000) - 5 * MINUTE
    with isolated(cut_off, nodes):
        wait_mesh(others, 20)
        wait_strict(others)
        for id in "abc":
            send(cut_off, [id], at, "local")
            send(others[0], [id], at, "strict")
        if not flags:
            forget(others[1], cut_off)
        eventually(lambda: all(node.members()[cut_off.id]["state"] == "left" for node in others), 30)
        for id in "de":
            send(others[1], [id], at, "strict")
            send(cut_off, [id], at, "local")
        pass_time(2 * WINDOW_S)
        if not flags:
            for node in nodes:
                node.kill()
            for node in nodes:
                node.start(wait=False)
            for node in nodes:
                node.wait_live()
            wait_mesh(others, 20)
        pass_time(WINDOW_S)
    wait_mesh(nodes, 45)
    for node in nodes:
        wait_equal(lambda: counts(node, at), (5, True, 5, 5, 5, 5, 5))
