# SPDX-License-Identifier: Apache-2.0
"""Clients retry events on other nodes during one partition, and complete answers still count each event once."""
import time

import pytest
import redis

from cluster import Cluster, wait_digests
from test_partition import network, new_node, wait_lists  # noqa: F401
from waiting import eventually

DAY = 86_400_000
YESTERDAY = int(time.time() * 1000) // DAY * DAY - DAY


def complete_total(node, name):
    def reply():
        usage = node.http.get(f"/v1/meters/{name}?from={YESTERDAY}&to={YESTERDAY + DAY}").json
        return usage["complete"] and usage
    return eventually(reply, 30, f"the usage of {name} is complete")["total"]


def test_duplicates_are_corrected_after_a_partition_that_fills_the_id_memory(cluster, network, request):  # noqa: F811
    flags = *Cluster.QUICK, "--id-window-ms", 1000, "--id-memory", 1 << 20
    nodes = majority, _, isolated = [new_node(cluster, network, number, *flags) for number in (1, 2, 3)]
    for node in nodes:
        request.addfinalizer(node.http.end)
        node.start("--peers", ",".join(other.id for other in nodes))
    wait_lists(nodes, nodes, 10)

    def accepts(node, ids):
        reply = node.http.post("/v1/records", [{"name": "m", "at": YESTERDAY, "id": str(i)} for i in ids])
        return reply.status == 200 and not any("error" in result for result in reply.json["results"])
    network.cable(isolated.number, "down")
    for first in range(0, 48000, 4000):
        assert accepts(isolated, range(first, first + 5))
        eventually(lambda: accepts(majority, range(first, first + 4000)), 20, "the window has room")
    network.cable(isolated.number, "up")
    assert [complete_total(node, "m") for node in nodes] == [48000] * 3


def record(node, event, amount):
    assert node.redis().execute_command("QUIPU.RECORD", "m", amount, "AT", YESTERDAY, "ID", event) == 1


def record_unreplicated(node, peers, event, amount):
    """The node crashes before any peer has the event."""
    for peer in peers:
        peer.stop()
    record(node, event, amount)
    node.kill()
    for peer in peers:
        peer.start()


def test_rename_of_a_retried_event_leaves_no_copy_behind(cluster):
    """This holds for ids that the meter does not remember, and that therefore stay with the old name."""
    nodes = a, b, c = cluster.start(3, *Cluster.QUICK, "--meter-id-retention", 0)
    record_unreplicated(c, [a, b], "retried", 5)
    record(a, "retried", 5)
    assert a.redis().rename("m", "billed")
    record(a, "later", 100)
    c.start()
    assert [(complete_total(node, "billed"), complete_total(node, "m")) for node in nodes] == [(5, 100)] * 3


def test_late_event_survives_a_rename_that_has_not_seen_it(cluster):
    """The event has no minute bucket, so it depends on the floor that the rename deletes."""
    nodes = a, b, c = cluster.start(3, *Cluster.QUICK)
    assert a.redis().execute_command("QUIPU.SETBUCKET", "m", f"hour:{YESTERDAY}", 5) == 1
    wait_digests(nodes)
    record_unreplicated(c, [a, b], "late", 100)
    assert a.redis().rename("m", "billed")
    c.start()
    assert [(complete_total(node, "billed"), complete_total(node, "m")) for node in nodes] == [(5, 100)] * 3


def test_meter_is_not_copied_while_an_event_counts_twice(cluster):
    a, b, c = cluster.start(3, *Cluster.QUICK)
    record_unreplicated(b, [a, c], "retried", 5)
    c.kill()
    record(a, "retried", 5)
    b.start()
    eventually(lambda: a.http.get(f"/v1/meters/m?from={YESTERDAY}").json["total"] == 10)
    for command in "COPY", "RENAME", "RENAMENX":
        with pytest.raises(redis.ResponseError, match="counts twice"):
            a.redis().execute_command(command, "m", "billed")
    c.start()
    assert complete_total(a, "m") == 5
    assert a.redis().rename("m", "billed")
    assert (complete_total(c, "billed"), complete_total(c, "m")) == (5, 0)
