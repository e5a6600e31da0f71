# SPDX-License-Identifier: Apache-2.0
"""Memory and start time of a paid API that has run for months.

A request is a strict charge with two meters and a 36-byte id. Its customer is drawn by Zipf's law."""
import argparse
import contextlib
import http.client
import itertools
import math
import os
import random
import re
import shutil
import socket
import struct
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path
from typing import Iterator

from budget_ledger import resp
from load import FILL_BATCH, spread
from meters import DAY, HOUR, MINUTE, metric, now_ms
from servers import HOST, TIMEOUT_S, BenchError, Config, Product, Server, helper, running, wait_replicated

CUSTOMERS, REQUESTS_PER_DAY = 10_000, 8_640_000  # at a scale of 1, which is 100 requests a second
HISTORY_DAYS = 60
BURSTS = 4  # a budget changes the key for its ended requests four times a day
METERS = ("tokens", "calls")
CHARGE = resp(*b"QUIPU.BUDGET CHARGE c:############ 00000000-0000-4000-8000-############ 0.0125 "
              b"METER tokens:############ 1200 METER calls:############ 1".split()).replace(b"#" * 12, b"%012d")
DEFAULT_ID_WINDOW_S, DEFAULT_ID_MEMORY = 600, 256 << 20
KEYS, IDS, TOMBSTONES = (f"quipu_{part}_memory_bytes" for part in ("counters", "ids", "tombstones"))
MIB = 1 << 20


class Customers:
    def __init__(self, server: Server, scale: float):
        self.server, self.numbers = server, range(math.ceil(CUSTOMERS * scale))
        self.weights = list(itertools.accumulate(1 / (rank + 1) for rank in self.numbers))
        self.random = random.Random(1)
        self.sent = self.refused = 0
        server.wait_for("it could run strict commands", lambda: probe(server, "/readyz/strict") == 200, 0.05)
        spread([server], "QUIPU.BUDGET TOPUP c:{n} payment 1000000000", self.numbers, FILL_BATCH, 1)

    def record_history(self, times_ms: range) -> None:
        """In the order of time, which scatters each meter's buckets in memory as real traffic does."""
        for at in times_ms:
            commands = "; ".join(f"QUIPU.RECORD {meter}:{{n}} 1200 AT {at}" for meter in METERS)
            spread([self.server], commands, self.numbers, FILL_BATCH, 1)

    def charge(self, count: int) -> None:
        """Counts the charges that get OOM. Any other refusal fails the run."""
        with socket.create_connection((HOST, self.server.port), TIMEOUT_S) as connection:
            for left in range(count, 0, -FILL_BATCH):
                batch = self.random.choices(self.numbers, cum_weights=self.weights, k=min(left, FILL_BATCH))
                charges = (CHARGE % (n, request, n, n) for request, n in enumerate(batch, self.sent))
                connection.sendall(b"".join(charges) + b"PING\r\n")
                replies = b""
                while not replies.endswith(b"+PONG\r\n"):
                    if not (part := connection.recv(65536)):
                        raise self.server.failure("closed the connection")
                    replies += part
                rest, refused = re.subn(rb"-OOM .*\n", b"", replies.replace(resp(b"charged"), b""))
                if rest != b"+PONG\r\n":
                    raise self.server.failure(f"answered a charge with {rest[:200]!r}")
                self.sent, self.refused = self.sent + len(batch), self.refused + refused

    def charge_steadily(self, rate: int, seconds: float, watched: list[Server]) -> dict[str, float]:
        """Returns the peak of each kind of memory on any of the watched nodes."""
        peaks = dict.fromkeys((KEYS, IDS, TOMBSTONES), 0.0)
        batch, began = math.ceil(rate / 5), time.monotonic()
        for sent in range(batch, math.ceil(rate * seconds) + batch, batch):
            self.charge(batch)
            peaks = {name: max(peak, *(metric(server, name) for server in watched)) for name, peak in peaks.items()}
            self.server.run_for(max(0, began + sent / rate - time.monotonic()))
        return peaks


def probe(server: Server, path: str) -> int:
    """The HTTP status, or 0 if the connection was refused or closed."""
    with contextlib.closing(http.client.HTTPConnection(HOST, server.port, timeout=TIMEOUT_S)) as connection:
        try:
            connection.request("GET", path)
            return connection.getresponse().status
        except ConnectionError:
            return 0


@contextlib.contextmanager
def started(server: Server) -> Iterator[None]:
    server.start()
    try:
        yield
    finally:
        server.kill()


def idle_memory(server: Server, seconds: float) -> tuple[float, float]:
    """Counted and resident bytes, once neither has fallen by 0.1 % for that long."""
    last = math.inf, math.inf
    while True:
        now = metric(server, KEYS), server.resident_bytes()
        if all(new > 0.999 * old for new, old in zip(now, last)):
            return now
        last = now
        server.run_for(seconds)


def day(product: Product, options: argparse.Namespace, folder: Path) -> None:
    """One node gets the meters' history, and then a day's requests in bursts. Its clock starts 22 hours in the past
    and skips the time between the bursts. A short id window keeps their receipts out of the result, but the buckets
    that they add to the meters are part of it. At the end the node is killed."""
    def skip_to(ms: int) -> None:
        with clock.open("r+b") as file:
            file.write(struct.pack("qq", (ms - 21 * HOUR) // 1000, (ms + HOUR) // 1000))

    server, clock = Server(product, Config(id_window_s=1), folder, None), folder / "clock"
    server.environment.update(LD_PRELOAD=helper("libskip_clock.so"), SKIP_CLOCK_FILE=str(clock))
    clock.touch()
    skip_to(-HOUR)
    with started(server):
        customers = Customers(server, options.scale)
        empty, end_ms = idle_memory(server, options.seconds / 2), now_ms() // HOUR * HOUR - DAY
        hours = range(end_ms - HISTORY_DAYS * DAY, end_ms, DAY // options.hours)
        # Like one that has run for months, each meter must have freed its old minutes, or the history would add more.
        # It is then left with an hour, a day and the time up to which it has freed them.
        swept = metric(server, "quipu_counters") + 3 * len(METERS) * len(customers.numbers)
        customers.record_history(range(hours[-1], hours[-1] + 2 * MINUTE, MINUTE))
        skip_to(0)
        server.wait_for("it freed the old minutes", lambda: metric(server, "quipu_counters") == swept
                        and metric(server, "quipu_tombstones") == 0, 0.1)
        customers.record_history(hours[:-1])
        with_meters = idle_memory(server, options.seconds / 2)
        for burst in range(BURSTS):
            skip_to(burst * (DAY // BURSTS + MINUTE))
            customers.charge(math.ceil(REQUESTS_PER_DAY * options.scale / BURSTS))
        skip_to(21 * HOUR)
        full = idle_memory(server, options.seconds)
        if customers.refused:
            raise server.failure(f"refused {customers.refused} charges")
        if server.call("EXISTS", *(f"c:{0:012}:entries:ended:{key}" for key in range(5))) < BURSTS:
            raise server.failure("did not follow the skips of its clock")
    buckets = (len(hours) + len({at // DAY for at in hours})) * len(METERS) * len(customers.numbers)
    print("| What | Number | Counted bytes each | Resident bytes each | Resident MiB afterwards |")
    print("|---|--:|--:|--:|--:|")
    rows = ("Buckets", buckets, empty, with_meters), ("Ended requests", customers.sent, with_meters, full)
    for name, count, old, new in rows:
        print(f"| {name} | {count:,} | {(new[0] - old[0]) / count:.1f} | {(new[1] - old[1]) / count:.1f} | "
              f"{new[1] / MIB:,.0f} |")
    if options.data:
        shutil.move(folder / "data", options.data)


def start(product: Product, options: argparse.Namespace, folder: Path) -> None:
    """Each run starts a node on a new copy of the data directory, and probes it until a while after it is ready.
    Without the file `origin`, the node takes the copy for its own directory."""
    print("| Files, MiB | Ready after, s | CPU, s | Longest probe, ms | Resident MiB |\n|--:|--:|--:|--:|--:|")
    for _ in range(options.runs):
        shutil.copytree(options.data, folder / "data", ignore=shutil.ignore_patterns("origin"))
        os.sync()
        size = sum(file.stat().st_size for file in (folder / "data").iterdir())
        server = Server(product, Config(id_window_s=1), folder, None)
        began, ready_s, cpu_s, longest_s = time.monotonic(), math.inf, 0.0, 0.0
        with started(server):
            for path in itertools.cycle(("/livez", "/readyz")):
                asked = time.monotonic()
                if asked - began > ready_s + options.seconds / 4:
                    break
                if probe(server, path) == 200 and path == "/readyz" and ready_s == math.inf:
                    ready_s, cpu_s = time.monotonic() - began, server.cpu_seconds()
                elif ready_s == math.inf and asked - began > TIMEOUT_S:
                    raise server.failure("timed out before it was ready")
                longest_s = max(longest_s, time.monotonic() - asked)
                server.run_for(0.02)
            print(f"| {size / MIB:,.0f} | {ready_s:.2f} | {cpu_s:.2f} | {longest_s * 1000:,.0f} | "
                  f"{server.resident_bytes() / MIB:,.0f} |", flush=True)
        shutil.rmtree(folder / "data")


def ids(product: Product, options: argparse.Namespace, _: Path) -> None:
    """Two nodes get a steady load, within the default id window. Whatever id memory still grows after the first
    period is extrapolated to the whole window."""
    print("| Regions | Requests/s | Growth, bytes/request | Bytes per request/s | Requests/s in the default memory |")
    print("|--:|--:|--:|--:|--:|")
    config = Config(flags=("--region", "1"))
    for regions in 1, 2:
        with running(product, config) as (first,), \
                running(product, replace(config, flags=("--region", str(regions))), first) as (second,):
            wait_replicated([first, second])
            customers = Customers(first, options.scale)
            before = customers.charge_steadily(options.rate, options.seconds, [first, second])[IDS]
            sent, began = customers.sent, time.monotonic()
            after = customers.charge_steadily(options.rate, options.seconds, [first, second])[IDS]
            if customers.refused:
                raise first.failure(f"refused {customers.refused} charges")
            rate, growth = sent / (time.monotonic() - began), max(0, after - before) / sent
            each = after / rate + growth * (DEFAULT_ID_WINDOW_S - 2 * sent / rate)
            print(f"| {regions} | {rate:,.0f} | {growth:.1f} | {each:,.0f} | {DEFAULT_ID_MEMORY / each:,.0f} |",
                  flush=True)


def outage(product: Product, options: argparse.Namespace, _: Path) -> None:
    """Three nodes get a steady load, and one is killed after two periods. The id window and the retention of requests
    are half a period. --id-memory is to that window and rate what the default is to 10 minutes at 500 a second, and
    --max-memory is five times what the keys take before the outage."""
    window_s = math.ceil(options.seconds / 2)
    id_memory = max(MIB, DEFAULT_ID_MEMORY * window_s * options.rate // (DEFAULT_ID_WINDOW_S * 500))
    flags = "--budget-id-retention", f"{window_s}s", "--id-memory", str(id_memory)
    print("| Until | Nodes up | Peak keys, MiB | Of which tombstones | Peak ids, MiB | Refused | /readyz/strict |")
    print("|--:|--:|--:|--:|--:|--:|--:|")
    with running(product, Config(nodes=3, id_window_s=window_s, flags=flags)) as servers:
        customers, began = Customers(servers[0], options.scale), time.monotonic()
        for period in range(12):
            if period == 2:
                servers.pop().kill()
                for server in servers:
                    server.call("CONFIG", "SET", "maxmemory", int(5 * metric(server, KEYS)))
            refused = customers.refused
            peaks = customers.charge_steadily(options.rate, options.seconds, servers)
            sizes = " | ".join(f"{peaks[name] / MIB:.1f}" for name in (KEYS, TOMBSTONES, IDS))
            print(f"| {time.monotonic() - began:.0f} s | {len(servers)} | {sizes} | {customers.refused - refused:,} | "
                  f"{probe(servers[0], '/readyz/strict')} |", flush=True)


def main() -> None:
    workloads = {workload.__name__: workload for workload in (day, start, ids, outage)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("workload", choices=workloads)
    parser.add_argument("--program", default=str(Path(__file__).resolve().parents[1] / "build" / "quipu"),
                        help="the binary to measure")
    parser.add_argument("--scale", type=float, default=1, help="multiplies the customers and the requests of a day")
    parser.add_argument("--hours", type=int, default=4, help="of each past day in which a meter has events")
    parser.add_argument("--data", type=Path, help="where `day` leaves its data directory, and `start` finds it")
    parser.add_argument("--rate", type=int, default=1000, help="requests a second in `ids` and `outage`")
    parser.add_argument("--seconds", type=float, default=20, help="length of a period of load or of waiting")
    parser.add_argument("--runs", type=int, default=3, help="of `start`")
    options = parser.parse_args()
    for name, limit in ("scale", 100), ("hours", 24), ("rate", 10 ** 6), ("seconds", 300), ("runs", 100):
        if not 0 < getattr(options, name) <= limit:
            parser.error(f"--{name} must be above 0 and at most {limit}")
    if options.workload == "start" and not (options.data and options.data.is_dir()):
        parser.error("start needs --data, with a directory that `day` has written")
    if options.workload == "day" and options.data and options.data.exists():
        parser.error(f"--data: {options.data} exists already")
    try:
        with tempfile.TemporaryDirectory(prefix="quipu-bench-") as folder:
            workloads[options.workload](Product("Quipu", [options.program], is_quipu=True), options, Path(folder))
    except (BenchError, OSError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
