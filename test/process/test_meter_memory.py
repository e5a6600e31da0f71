# SPDX-License-Identifier: Apache-2.0
"""Meters at --max-memory."""
import itertools
import time

import pytest
import redis

from waiting import eventually

MINUTE, DAY, MIB = 60_000, 86_400_000, 1 << 20
TODAY = int(time.time() * 1000) // DAY * DAY
SCRIPT = "redis.call('INCR', KEYS[1]) return redis.call('QUIPU.RECORD', KEYS[2], 1, 'AT', ARGV[1])"


def entry_points(node):
    """Each records 1 at a time, or raises the node's error."""
    client = node.redis()

    def over_http(path, body):
        answer = node.http.post(path, body)
        error = answer.json["detail"] if answer.status == 507 else answer.json.get("results", [{}])[0].get("error")
        if error:
            raise redis.ResponseError(error)
        assert answer.status == 200
    return {
        "command": lambda at: client.execute_command("QUIPU.RECORD", "m", 1, "AT", at),
        "id": lambda at: client.execute_command("QUIPU.RECORD", "m", 1, "AT", at, "ID", at),
        "http": lambda at: over_http("/v1/meters/m/record", {"at": at}),
        "batch": lambda at: over_http("/v1/records", [{"name": "m", "at": at}]),
        "script": lambda at: client.eval(SCRIPT, 2, "calls", "m", at),
        "transaction": lambda at: client.pipeline().incr("calls").execute_command("QUIPU.RECORD", "m", 1, "AT", at)
        .execute(),
    }


def test_existing_meters_record_within_the_reserve(cluster):
    node = cluster.new("--meter-minute-retention", "100d").start()
    client, ways = node.redis(), entry_points(node)
    # Far apart, because neighbouring buckets are packed into a few bytes.
    minutes = (TODAY - number * 30 * MINUTE for number in itertools.count(1))
    client.set("calls", 0)
    client.set("filler", "x" * 400_000)
    ways["command"](next(minutes))
    limit = int(node.metric("quipu_counters_memory_bytes")) - 100_000
    client.config_set("maxmemory", limit)
    assert node.metric("quipu_meters_reserve_bytes") == MIB and "their reserve" not in node.log_text()

    with pytest.raises(redis.ResponseError, match="maxmemory"):
        client.execute_command("QUIPU.RECORD", "new", 1)
    for record in ways.values():
        record(next(minutes))
    eventually(lambda: "meters are recording in their reserve" in node.log_text())

    recorded, results = 1 + len(ways), []
    while not any("error" in result for result in results):
        batch = [{"name": "m", "at": next(minutes)} for _ in range(200)]
        results = node.http.post("/v1/records", batch).json["results"]
        recorded += sum("error" not in result for result in results)
        assert recorded < 30_000
    assert recorded > 2000
    client.config_set("maxmemory", 1)  # stay beyond the reserve when the commits have freed their memory
    for name, record in ways.items():
        with pytest.raises(redis.ResponseError, match="maxmemory" if name in ("script", "transaction") else "reserve"):
            record(next(minutes))
    assert client.get("calls") == b"2"

    client.config_set("maxmemory", 0)
    ways["id"](next(minutes))
    assert node.http.get(f"/v1/meters/m?from={TODAY - 700 * DAY}").json["total"] == recorded + 1
