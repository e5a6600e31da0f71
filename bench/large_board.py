# SPDX-License-Identifier: Apache-2.0
"""How long other clients wait while ZUNIONSTORE rebuilds a large sorted set on one node, beside Redis."""
import argparse
import statistics
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from load import FILL_BATCH
from servers import BenchError, Config, Product, Server, running

PROBES = [("ZCARD", "board"), ("GET", "other")]
PROBE_PERIOD_S = 0.002
SOURCES = {"One source with other members": ["new"], "Seven sources with the same members": ["old"] * 7}


def longest_wait_ms(server: Server, probe: tuple[str, ...], over: threading.Event) -> float:
    longest = 0.0
    while not over.wait(PROBE_PERIOD_S):
        began = time.perf_counter()
        server.call(*probe)
        longest = max(longest, time.perf_counter() - began)
    return 1000 * longest


def measure(product: Product, prefixes: list[str], members: int) -> list[float]:
    """Returns the longest wait of each probe, and the server's CPU time, in ms."""
    with running(product, Config()) as (server,):
        sources = [f"source:{i}" for i in range(len(prefixes))]
        for i, (key, prefix) in enumerate(zip(["board", *sources], ["old", *prefixes])):
            for start in range(0, members, FILL_BATCH):
                numbers = range(start, min(start + FILL_BATCH, members))
                pairs = [(n * 7919 ** (i + 1) % members, f"{prefix}:{n}") for n in numbers]
                server.call("ZADD", key, *(word for pair in pairs for word in pair))
        over = threading.Event()
        with ThreadPoolExecutor(len(PROBES)) as pool:
            server.run_for(1)
            probes = [pool.submit(longest_wait_ms, server, probe, over) for probe in PROBES]
            try:
                server.run_for(0.05)
                cpu_before = server.cpu_seconds()
                if server.call("ZUNIONSTORE", "board", len(sources), *sources) != members:
                    raise server.failure("stored a wrong result")
                cpu_ms = 1000 * (server.cpu_seconds() - cpu_before)
            finally:
                over.set()
        return [*(probe.result() for probe in probes), cpu_ms]


def summary(values: tuple[float, ...]) -> str:
    return f"{statistics.median(values):,.0f} ({min(values):,.0f}–{max(values):,.0f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", default=str(Path(__file__).resolve().parents[1] / "build" / "quipu"))
    parser.add_argument("--members", type=int, default=100_000)
    parser.add_argument("--runs", type=int, default=5)
    options = parser.parse_args()
    products = [Product("Quipu", [options.program], is_quipu=True), Product("Redis", ["redis-server"], is_quipu=False)]
    print("| Union of | Server | Reader of the key, ms | Reader of another key, ms | CPU time, ms |")
    print("|---|---|--:|--:|--:|")
    for label, prefixes in SOURCES.items():
        runs = [[measure(product, prefixes, options.members) for product in products] for _ in range(options.runs)]
        for product, results in zip(products, zip(*runs)):
            print(f"| {label} | {product.name} | {' | '.join(map(summary, zip(*results)))} |", flush=True)


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        sys.exit(str(error))
