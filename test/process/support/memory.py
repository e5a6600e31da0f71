# SPDX-License-Identifier: Apache-2.0
"""Filling a node's memory, and reading what it holds."""
import contextlib
import random
import uuid

from raw_resp import Raw
from waiting import eventually, pass_time

HEADROOM = 1.25  # of --max-memory over the peak, in the sizing table
REMEDIES = {
    "ended_requests": ("Ended requests", "shorten --budget-id-retention"),
    "meter_minutes": ("Meters' minutes", "shorten --meter-minute-retention, or restore any absent member"),
    "meter_hours": ("Meters' hours", "shorten --meter-hour-retention"),
    "meter_days": ("Meters' days", "shorten --meter-day-retention"),
    "meter_ids": ("Meters' ids", "shorten --meter-id-retention"),
    "tombstones": ("Tombstones", "restore or forget any absent member"),
}


def used_bytes(node):
    return node.metric("quipu_counters_memory_bytes")


def packed_bytes(node):
    """used_bytes once the node has packed its closed buckets, which it looks for after a rest of up to ten seconds."""
    def is_steady():
        before = used_bytes(node)
        pass_time(11)
        return used_bytes(node) == before
    eventually(is_steady, 120)
    return used_bytes(node)


def contents(node):
    return node.http.get("/v1/cluster").json["memory"]


def send_all(node, commands):
    with contextlib.closing(Raw(node.host, node.port)) as client:
        assert not {reply for reply in client.ask_all(commands) if reply.startswith(b"-")}


def charge(budget, *meters):
    """A typical charge, with an id of 36 bytes."""
    usage = [word for name in meters for word in ("METER", name, random.randrange(1, 5000))]
    return "QUIPU.BUDGET", "CHARGE", budget, str(uuid.uuid4()), f"0.{random.randrange(1, 10000):04}", *usage
