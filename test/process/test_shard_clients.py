# SPDX-License-Identifier: Apache-2.0
"""The cluster clients of redis-py, ioredis and go-redis on three shards, through a killed primary.

The drivers and their protocol are those of test_libraries.py. A meter's `hit` takes "name id", and is true if the event
was counted.
"""
import contextlib
import json
import select
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import wait_digests
from programs import compile_go_redis_cluster
from sharding import all_nodes, start_shards, wait_routes
from support.limiters import LIMIT, LONG_WINDOW_S, start_driver
from waiting import eventually

LIMITERS = {"py": ["limits-cluster", "transaction"],
            "js": ["flexible-ioredis", "express-ioredis-cluster", "fastify", "async-ratelimiter", "rolling-ioredis",
                   "transaction"],
            "go": ["script", "transaction"]}
EVENTS = 6


class Driver:
    def __init__(self, stack, language, seed):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self.process = stack.enter_context(
            subprocess.Popen([compile_go_redis_cluster()], **pipes) if language == "go" else start_driver(language))
        stack.callback(self.process.kill)
        self.config = {"host": seed.host, "port": seed.port, "limit": LIMIT, "seconds": LONG_WINDOW_S, "cluster": True}

    def hit(self, name, key):
        """Repeats a request that failed, as it may while a client still has the killed primary in its map."""
        def attempt():
            print(json.dumps([{**self.config, "name": name}, "hit", key]), file=self.process.stdin, flush=True)
            assert select.select([self.process.stdout], [], [], 60)[0], f"{name} did not answer"
            reply = json.loads(self.process.stdout.readline())
            assert "error" not in reply, reply["error"]
            return reply
        return eventually(attempt, 15, f"{name} is served")["result"]


@pytest.mark.parametrize("language", LIMITERS)
def test_limits_and_meters_are_exact_through_a_killed_primary(cluster, language):
    shards = start_shards(cluster, 3, 3, "--consistency", "exact", "--barrier-timeout-ms", 10000)
    # A hash tag puts each key on its shard, whatever the library adds to it.
    limits = [(name, f"{{{shard.key()}}}{name}") for name in LIMITERS[language] for shard in shards]
    meters = {shard.key("meter"): shard for shard in shards}
    admitted, counted = dict.fromkeys(limits, 0), dict.fromkeys(meters, 0)

    def run(hits, events):
        """Two instances of the application at once. Both send every event."""
        def instance(driver):
            return ([sum(driver.hit(*limit) for _ in range(hits)) for limit in limits],
                    [sum(driver.hit("meter", f"{meter} {event}") for event in range(events)) for meter in meters])
        with ThreadPoolExecutor(2) as pool:
            for results in pool.map(instance, drivers):
                for totals, counts in zip((admitted, counted), results):
                    for key, count in zip(totals, counts):
                        totals[key] += count
        for shard in shards:
            wait_digests([node for node in shard.nodes if node.alive])

    with contextlib.ExitStack() as stack:
        drivers = [Driver(stack, language, shard.nodes[0]) for shard in shards[::2]]
        run(2, EVENTS // 2)
        assert set(admitted.values()) == {4}
        victim = shards[1].primary()
        victim.kill()
        run(LIMIT // 2, EVENTS)
        assert admitted == dict.fromkeys(limits, LIMIT)
        victim.start()
        wait_routes(shards)
        run(1, EVENTS)
    assert admitted == dict.fromkeys(limits, LIMIT) and counted == dict.fromkeys(meters, EVENTS)
    since = (int(time.time()) // 3600 - 1) * 3600_000
    for meter, shard in meters.items():
        for node in shard.nodes:
            assert node.http.get(f"/v1/meters/{meter}?from={since}").json["total"] == 3 * EVENTS
    assert not any(node.log_lines("unsupported command") for node in all_nodes(shards))
