# SPDX-License-Identifier: Apache-2.0
"""What an operator sees and does after a partition that has outlasted the receipts of budget steps."""
import json
import time
from datetime import datetime

from cluster import wait_digests, wait_mesh
from support.budgets import FLAGS, Clock, take_by_force, wait_equal
from support.cli import output_at, run_at
from support.hosts import partitioned, start_hosts  # noqa: F401 (fixture)
from support.levels import wait_strict
from support.memory import charge, send_all
from support.meters import HOUR, MINUTE, usage
from test_partition import network  # noqa: F401 (fixture)
from waiting import eventually


def unverified(node):
    return node.http.get("/v1/cluster").json.get("unverified_usage")


def restart(nodes, clock):
    """A minute passes meanwhile, so that the one with the partition has ended."""
    for node in nodes:
        node.stop()
    clock.advance(MINUTE)
    for node in nodes:
        node.environment = {**node.environment, **clock.environment}
        node.start()
    wait_mesh(nodes, 20)


def test_usage_is_incomplete_until_an_operator_accepts_it(start_hosts, tmp_path):  # noqa: F811
    regions, clock = iter(["east", "west"]), Clock(tmp_path)
    east, west = nodes = wait_strict(start_hosts(2, *FLAGS, "--id-memory", "1MiB", "--id-window-ms", 1000,
                                                 flags_of=lambda _: ("--region", next(regions))))
    send_all(east, [("QUIPU.BUDGET", "TOPUP", "acme", "first", 10 ** 9)])
    wait_digests(nodes)
    assert output_at(east, "accept-usage") == "no usage is unverified\n"

    began, charges = time.time(), 0
    with partitioned([east], [west]):
        take_by_force(west)
        while time.time() < began + 8 or charges < 20_000:
            for node in nodes:
                send_all(node, (charge("acme", "tokens", "calls") for _ in range(500)))
            charges += 500
    ended = time.time()
    wait_mesh(nodes, 20)
    wait_digests(nodes, 30)
    eventually(lambda: unverified(east) and unverified(east) == unverified(west), 20)

    restart(nodes, clock)
    shown = eventually(lambda: unverified(east) == unverified(west) and unverified(east), 20)
    first, last = (datetime.fromisoformat(shown[end]).timestamp() for end in ("from", "to"))
    assert began - 3 <= first < last <= ended + 3
    period, minute = f"from {shown['from']} to {shown['to']}", int(first) // 60 * MINUTE

    def reasons(start):
        return [usage(node, "tokens", start, start + MINUTE, step="none").get("reason") for node in nodes]
    wait_equal(lambda: reasons(minute), ["steps_unverified"] * 2)
    wait_equal(lambda: reasons(minute - HOUR), [None, None])
    report = ("usage", "tokens", "--from", minute, "--to", minute + MINUTE, "--complete", "--timeout", "1s")
    assert "accept-usage" in output_at(west, *report, status=1)
    for node in nodes:
        warning = output_at(node, "status", "--check", status=1)
        assert period in warning and "quipu accept-usage" in warning and node.metric("quipu_usage_unverified") == 1

    assert output_at(east, "accept-usage") == f"accepted the usage {period}\n"
    wait_equal(lambda: reasons(minute), [None, None])
    restart(nodes, clock)
    wait_equal(lambda: reasons(minute), [None, None])
    for node in nodes:
        assert "accept-usage" not in run_at(node, "status").stderr and node.metric("quipu_usage_unverified") == 0
    assert json.loads(output_at(west, "accept-usage", "--json")) == {}
