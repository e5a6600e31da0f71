# SPDX-License-Identifier: Apache-2.0
"""The kinds of measurement. Each is a generator that prepares its servers and then yields one result per run, so that
the caller can alternate between products."""
import contextlib
import json
import random
import statistics
import time
from dataclasses import dataclass
from typing import Iterator, Optional

from load import CONNECTIONS, fill, redis_benchmark, spread, wrk
from servers import BenchError, Config, Product, Server, running, wait_replicated, writable

Results = Iterator[dict[str, float]]  # values by unit
INCR = "INCR k:{n}"
RATE, CPU, P99 = "k requests/s", "CPU µs/request", "p99 ms"


@dataclass(frozen=True)
class Size:
    counters: int
    runs: int
    seconds: float  # per run


@dataclass(frozen=True)
class Workload:
    name: str
    title: str
    config: Config = Config()
    setup: str = INCR  # creates key number {n}; see load.send_batch

    def describe(self) -> str:
        return f"{self.title} [level: {self.config.consistency or 'default'}]"

    def columns(self, products: list[Product]) -> list[Product]:
        """The products to measure, given those of the command line. Rows with the same ones share a table."""
        return products

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        """By default, all runs use the same servers, which the stack stops."""
        return self.measure(stack.enter_context(running(product, self.config)), size)

    def measure(self, servers: list[Server], size: Size) -> Results:
        raise NotImplementedError


def with_script(servers: list[Server], command: str, script: str) -> str:
    for server in writable(servers) if script else []:
        command = command.replace("{sha}", server.call("SCRIPT LOAD", script))
    return command


@dataclass(frozen=True)
class Hits(Workload):
    """A rate limiter: each run hits every key once, in random order, on 24 connections with 32 hits per pipeline.
    Uses 40 % of --counters. Memory is the growth of one node's resident set, buffers included."""
    hit: str = "INCR {key}"  # commands, separated by ';'; {key} has 35 bytes
    script: str = ""

    def measure(self, servers: list[Server], size: Size) -> Results:
        def usage() -> tuple[float, float]:
            return sum(s.cpu_seconds() for s in servers), statistics.mean(s.resident_bytes() for s in servers)

        commands = with_script(servers, self.hit, self.script).replace("{key}", "rate-limit:api:account:{n}")
        numbers, order = list(range(max(1, size.counters * 2 // 5))), random.Random(1)
        cpu, empty = usage()
        while True:
            order.shuffle(numbers)
            spread(writable(servers), commands, numbers, 32, 24)
            wait_replicated(servers)
            before, (cpu, resident) = cpu, usage()
            yield {"CPU µs/hit": (cpu - before) * 1e6 / len(numbers), "bytes/key": (resident - empty) / len(numbers)}


@dataclass(frozen=True)
class Throughput(Workload):
    command: str = INCR  # each {n} is a random key number; {sha} identifies the script
    script: str = ""
    keys: Optional[int] = None  # default: --counters
    pipeline: int = 64
    connections: int = CONNECTIONS
    on_one_node: bool = False  # otherwise the connections are divided among the writable servers

    def measure(self, servers: list[Server], size: Size) -> Results:
        keys, command = self.keys or size.counters, with_script(servers, self.command, self.script)
        fill(servers, self.setup, range(keys))

        def run(requests: float) -> tuple[int, float, float]:
            targets = servers[:1] if self.on_one_node else writable(servers)
            result = redis_benchmark(targets, command, keys, self.pipeline, self.connections, requests)
            wait_replicated(servers)
            return result

        def totals() -> dict[str, float]:
            used = {CPU: sum(server.cpu_seconds() for server in servers) * 1e6}
            if len(servers) > 1:
                used["replication bytes/request"] = sum(server.replication_bytes() for server in servers)
            return used

        _, rate, _ = run(5000 * self.pipeline * size.seconds)  # warms up, and sizes the first run
        after = totals()
        while True:
            requests, rate, p99 = run(rate * size.seconds)
            before, after = after, totals()  # without gaps, so that deferred work such as a snapshot counts
            costs = {unit: (after[unit] - before[unit]) / requests for unit in after}
            yield {RATE: rate / 1000, **costs, **({P99: p99} if self.pipeline == 1 else {})}


@dataclass(frozen=True)
class Http(Workload):
    path: str = "/v1/counters/hits/increment"
    body: str = '{"delta":1}'

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        while server.product.is_quipu:
            before = server.cpu_seconds()
            requests, rate = wrk(server, self.path, self.body, size.seconds)
            yield {RATE: rate / 1000, CPU: (server.cpu_seconds() - before) * 1e6 / requests}


@dataclass(frozen=True)
class HttpScript(Workload):
    """A script on one key, without a pipeline, alternately over RESP and over HTTP. The HTTP request has the route and
    the headers that @upstash/ratelimit uses."""
    script: str = ""
    HEADERS = (f"Authorization: Bearer app.{'0' * 32}", "Connection: keep-alive", "Upstash-Sync-Token: 0",
               "Accept: */*", "Accept-Language: *", "Sec-Fetch-Mode: cors", "User-Agent: node", "Pragma: no-cache",
               "Cache-Control: no-cache", "Accept-Encoding: gzip, deflate")

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        command = with_script(servers, "EVALSHA {sha} 1 rate-limit:api:account:1 3600000", self.script)
        body, rate = json.dumps([command.split()], separators=(",", ":")), 20_000.0
        while server.product.is_quipu:
            began = server.cpu_seconds()
            over_resp, rate, _ = redis_benchmark(servers, command, 1, 1, CONNECTIONS, rate * size.seconds)
            between, hits = server.cpu_seconds(), server.call("GET", command.split()[3])
            over_http, _ = wrk(server, "/v1/redis/pipeline", body, size.seconds, self.HEADERS)
            resp_us, http_us = (between - began) * 1e6 / over_resp, (server.cpu_seconds() - between) * 1e6 / over_http
            if int(server.call("GET", command.split()[3])) < int(hits) + over_http:  # an error also has status 200
                raise BenchError("some scripts failed over HTTP")
            yield {"RESP CPU µs/request": resp_us, "HTTP CPU µs/request": http_us, "HTTP / RESP": http_us / resp_us}


class Memory(Workload):
    """Growth of resident memory per node. Hash tables double, so the runs sample sizes across the last doubling."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        def resident_after(numbers: range) -> float:
            fill(servers, self.setup, numbers)
            servers[0].run_for(size.seconds / 3)  # lets commits and rehashing finish
            return statistics.mean(server.resident_bytes() for server in servers)

        first = count = size.counters // 1000
        baseline = resident_after(range(first))
        for run in range(1, size.runs + 1):
            previous, count = count, round(size.counters * 2 ** (run / size.runs - 1))
            yield {"bytes/key": (resident_after(range(previous, count)) - baseline) / (count - first)}


class Restart(Workload):
    """Time to load all counters from the page cache after a clean stop."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        fill(servers, self.setup, range(size.counters))
        if not server.product.is_quipu:
            server.call("SAVE")
        while True:
            server.stop()
            began = time.monotonic()
            server.start()
            server.wait_for_keys(size.counters)
            yield {"s": time.monotonic() - began}


class InitialSync(Workload):
    """Time from starting an empty node until it has all of a peer's counters."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        fill(servers, self.setup, range(size.counters))
        while True:
            began = time.monotonic()
            with running(servers[0].product, Config(), primary=servers[0]) as (new,):
                new.wait_for_keys(size.counters)
                seconds = time.monotonic() - began
            yield {"s": seconds}


class Visibility(Workload):
    """Time from sending an increment to one idle node until polling has read it from all others."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        def delay_ms() -> float:
            servers[0].run_for(random.uniform(0.005, 0.015))  # out of step with the servers' timers
            began = time.monotonic()
            value = servers[0].call("INCR", "probe")
            for reader in servers[1:]:
                reader.wait_for("an increment arrived", lambda: int(reader.call("GET", "probe") or 0) == value, 0)
            return (time.monotonic() - began) * 1000

        while True:
            delays = [delay_ms() for _ in range(max(2, round(100 * size.seconds)))]
            percentiles = statistics.quantiles(delays, n=100, method="inclusive")
            yield {"p50 ms": percentiles[49], P99: percentiles[98]}


class Ids(Workload):
    """Increments of one key, each with a new 36-byte id, on 24 connections. Redis runs SCRIPT. Each run adds 20 % of
    --counters ids. With a short id window, a run instead lasts for --seconds at a limited rate, and reports the
    resident set."""
    SCRIPT = """if redis.call('SET', KEYS[2], 1, 'NX', 'EX', ARGV[2]) then
return redis.call('INCRBY', KEYS[1], ARGV[1]) end
return redis.call('GET', KEYS[1])"""
    ID = "00000000-0000-4000-8000-{n}"

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        window_s, sent = self.config.id_window_s, 0
        command = f"INCREX k BYINT 1 ID {self.ID}"
        if not server.product.is_quipu:
            command = with_script(servers, f"EVALSHA {{sha}} 2 k {self.ID} 1 {window_s or 600}", self.SCRIPT)

        def send(count: int) -> None:
            nonlocal sent
            spread(servers, command, range(sent, sent + count), 64, 24)
            sent += count

        while window_s:
            for _ in range(max(1, round(10 * size.seconds))):
                send(max(1, size.counters // 200))
                server.run_for(0.1)
            yield {"resident MiB": server.resident_bytes() / 2 ** 20}
        count, cpu, empty = max(1, size.counters // 5), server.cpu_seconds(), server.resident_bytes()
        while True:
            send(count)
            before, cpu = cpu, server.cpu_seconds()
            yield {CPU: (cpu - before) * 1e6 / count, "bytes/id": (server.resident_bytes() - empty) / sent}
