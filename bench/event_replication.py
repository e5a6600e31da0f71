# SPDX-License-Identifier: Apache-2.0
"""Meters' events on a cluster, whose replies wait for a peer."""
import json
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from event_files import PAIRS, write_events
from servers import HOST, BenchError, Config, Product, Server, wait_replicated
from steady import Load, run
from workloads import P99, RATE, Results, Size, Workload

CLUSTER = Config(nodes=3, sync=True)
CLOUD = Config(nodes=3, sync=True, round_trip_ms=1, sync_ms=2)


class QuipuWorkload(Workload):
    def columns(self, products: list[Product]) -> list[Product]:
        return [product for product in products if product.is_quipu]


@dataclass(frozen=True)
class EventLatency(QuipuWorkload):
    """Events for 1,000 meters. Each connection sends one when its previous one is answered."""
    connections: int = 1

    def measure(self, servers: list[Server], size: Size) -> Results:
        while True:
            result = run(servers, Load("QUIPU.RECORD usage:{n} 1", 1000, self.connections), size.seconds)
            yield {RATE: result.requests / result.seconds / 1000, "p50 ms": result.p50_ms, P99: result.p99_ms}


class EventFile(QuipuWorkload):
    """`quipu record --file` with a CSV file of a fifth of --counters events. Each run loads it into new meters."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        events, node = max(1, size.counters // 5), servers[0]
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder) / "events.csv"
            words = [*node.product.command, "record", "--file", str(path), "--json", "--node", f"{HOST}:{node.port}"]
            while True:
                header, row, _ = PAIRS["CSV with ids"][0]
                write_events(path, (header, f"{time.monotonic_ns()}:{row}", ()), events)
                start = time.monotonic()
                result = subprocess.run(words, capture_output=True, check=False)
                seconds = time.monotonic() - start
                if result.returncode != 0 or json.loads(result.stdout)["recorded"] != events:
                    raise BenchError(f"not all events were recorded: {result.stderr.decode()}")
                wait_replicated(servers)
                yield {"k events/s": events / seconds / 1000}


EVENT_REPLICATION_ROWS: list[Workload] = [
    EventLatency("record-3", "QUIPU.RECORD on one connection, sync, 3 nodes", CLUSTER),
    EventLatency("record-3-cloud", "`record-3` with syncs of 2 ms and a round trip of 1 ms", CLOUD),
    EventLatency("record-3-busy", "`record-3-cloud` with 48 connections", CLOUD, connections=48),
    EventFile("record-3-file", "quipu record --file, on the cluster of `record-3-cloud`", CLOUD),
]
