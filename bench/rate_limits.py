# SPDX-License-Identifier: Apache-2.0
"""QUIPU.LIMIT beside an exact sliding log as a script on Redis. A row fails if it misses the state it describes."""
import contextlib
import itertools
import random
import re
import socket
import statistics
import time
from dataclasses import dataclass, replace
from typing import Iterable, Sequence

from cloud import CONNECTIONS, P50, REQUESTS_PER_S, cloud
from load import await_batch, send_batch
from servers import HOST, TIMEOUT_S, BenchError, Config, Product, Server, running, wait_replicated, writable
from steady import Load, run_groups
from workloads import CPU, P99, Results, Size, Workload, with_script

KEY = "api:" + "f" * 20 + "{n}"  # as long as one that Quipu-Key selects: the name, a colon and 32 digits
LIMIT, PIPELINE = 100, 32
DAY_MS = 86_400_000  # a window in which nothing lapses during a row
# Arguments: the limit, and the window in ms. The reply is Quipu's, but the script has no cost and checks no argument.
# A member is the clock's microseconds or the next free number, which Redis stores as an integer of three bytes.
# Redis would format a Lua number as a float, which is slower than '%d'.
SCRIPT = """local key, limit, window = KEYS[1], tonumber(ARGV[1]), tonumber(ARGV[2])
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
redis.call('ZREMRANGEBYSCORE', key, '0', string.format('%d', now - window))
local used = redis.call('ZCARD', key)
local reset = used == 0 and window or redis.call('ZRANGE', key, '0', '0', 'WITHSCORES')[2] + window - now
if used >= limit then return {0, 0, reset} end
local score, member = string.format('%d', now), time[2]
while redis.call('ZADD', key, 'NX', score, member) == 0 do member = member + 1 end
redis.call('PEXPIRE', key, ARGV[2])
return {1, limit - used - 1, reset}"""


def stored_counts(server: Server, number: int) -> list[int]:
    """A client's requests in each of Quipu's buckets, or in each millisecond of the log."""
    key = KEY.replace("{n}", f"{number:012}")
    if server.product.is_quipu:
        return [int(count) for count in server.call("HVALS", key)]
    return [len(list(same)) for _, same in itertools.groupby(server.call("ZRANGE", key, 0, -1, "WITHSCORES")[1::2])]


def expect(server: Server, what: str, value: float, low: float, high: float, advice: str = "") -> None:
    if not low <= value <= high:
        raise BenchError(f"{server.product.name}: {what} is {value:g}, not from {low:g} to {high:g}{advice}")


def cpu_us(servers: list[Server]) -> float:
    return 1e6 * sum(server.cpu_seconds() for server in servers)


class Sender:
    """Sends pipelines of 32 requests on 24 connections, which are divided among the servers."""

    def __init__(self, servers: list[Server], command: str, stack: contextlib.ExitStack):
        self.server, self.command, self.order = servers[0], command, random.Random(1)
        self.connections = [stack.enter_context(socket.create_connection((HOST, server.port), TIMEOUT_S))
                            for server in servers * (24 // len(servers))]

    def one_pass(self, clients: Sequence[int]) -> list[int]:
        """One request for each client, in random order. Returns `remaining` of each that was admitted."""
        numbers, replies = self.order.sample(clients, len(clients)), []
        batches = (numbers[i:i + PIPELINE] for i in range(0, len(numbers), PIPELINE))
        while turn := list(zip(self.connections, batches)):
            for connection, batch in turn:
                send_batch(connection, self.command, batch)
            replies += [await_batch(self.server, connection, self.command) for connection, _ in turn]
        return [int(remaining) for remaining in re.findall(rb"\*3\r\n:1\r\n:(\d+)", b"".join(replies))]

    def passes_at(self, clients: Sequence[int], times: Iterable[float]) -> list[int]:
        remaining = []
        for due in times:
            self.server.run_for(max(0, due - time.monotonic()))
            remaining += self.one_pass(clients)
        return remaining

    def fill(self, servers: list[Server], clients: Sequence[int], requests: int) -> None:
        """Gives new clients that many requests, each in another millisecond."""
        remaining = self.passes_at(clients, (time.monotonic() + 0.001 for _ in range(requests)))
        expect(self.server, "the number of filled clients", remaining.count(LIMIT - requests), len(clients),
               len(clients))
        wait_replicated(servers)
        for server, number in itertools.product(servers, (clients[0], clients[-1])):
            counts = stored_counts(server, number)
            expect(server, "a client's count", sum(counts), requests, requests)
            expect(server, "the largest entry", max(counts), 1, LIMIT / 10 if server.product.is_quipu else 1)


@dataclass(frozen=True)
class LimitRow(Workload):
    config: Config = Config(sync=True)
    skips_sync: bool = False  # NOSYNC on a node with `sync`, beside Redis with everysec
    uses_all_nodes: bool = False  # otherwise the clients use the first, as the shipped proxy files do

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        config = replace(self.config, sync=False) if self.skips_sync and not product.is_quipu else self.config
        return self.measure(stack.enter_context(running(product, config)), size)

    def command(self, servers: list[Server], window_ms: int) -> str:
        if servers[0].product.is_quipu:
            return f"QUIPU.LIMIT {KEY} {LIMIT} {window_ms}ms" + " NOSYNC" * self.skips_sync
        return with_script(servers, f"EVALSHA {{sha}} 1 {KEY} {LIMIT} {window_ms}", SCRIPT)

    def sender(self, servers: list[Server], window_ms: int, stack: contextlib.ExitStack) -> Sender:
        targets = writable(servers) if self.uses_all_nodes else servers[:1]
        return Sender(targets, self.command(servers, window_ms), stack)


class LimitLatency(LimitRow):
    """The open-loop load of the cloud rows. A client sends about 20 requests during the row, and all are admitted."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        seconds, sent = 2 * size.seconds, 0.0
        clients = round(REQUESTS_PER_S * seconds * (size.runs + 1) / 20) + 1
        load = Load(self.command(servers, DAY_MS), clients, CONNECTIONS, REQUESTS_PER_S)
        for run in itertools.count():
            result, = run_groups(servers, [(servers[:1], load)], seconds)
            sent += result.requests
            counted = sum(sum(stored_counts(servers[-1], number)) for number in range(clients))
            expect(servers[-1], "the last node's count", counted, sent, sent)
            if run > 0:
                yield {P50: result.p50_ms, P99: result.p99_ms}


class LimitSteady(LimitRow):
    """Clients that send evenly at 98 % of their limit, so that a request lapses for each that is admitted. By default
    there are 200, with a window of 3 s. A run measures the third window, in which Quipu also collects tombstones."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        clients, window_ms = range(max(1, size.counters // 5000)), max(1, round(3000 * size.seconds))
        requests, advice = LIMIT * len(clients), "; the load did not keep its pace, so raise --seconds"
        with contextlib.ExitStack() as stack:
            sender = self.sender(servers, window_ms, stack)
            while True:
                times = itertools.count(time.monotonic(), window_ms / 1000 / LIMIT / 0.98)
                sender.passes_at(clients, itertools.islice(times, 2 * LIMIT))
                before = cpu_us(servers)
                remaining = sender.passes_at(clients, itertools.islice(times, LIMIT))
                used, admitted = cpu_us(servers) - before, 100 * len(remaining) / requests
                expect(servers[0], "the percentage admitted", admitted, 90, 100, advice)
                expect(servers[0], "the mean of `remaining`", statistics.mean(remaining), 0, 0.15 * LIMIT, advice)
                wait_replicated(servers)
                yield {CPU: used / requests, "admitted %": admitted}


class LimitRejected(LimitRow):
    """0.1 % of --counters clients have used up their limit. In a run, each sends 100 more requests without a pause."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        clients = range(max(1, size.counters // 1000))
        with contextlib.ExitStack() as stack:
            sender = self.sender(servers, DAY_MS, stack)
            sender.fill(servers, clients, LIMIT)
            while True:
                before = cpu_us(servers)
                for _ in range(LIMIT):
                    expect(servers[0], "the number admitted", len(sender.one_pass(clients)), 0, 0)
                yield {CPU: (cpu_us(servers) - before) / (LIMIT * len(clients))}


@dataclass(frozen=True)
class LimitMemory(LimitRow):
    """Growth of resident memory per node and client, before any request lapses. Each run adds clients to the same
    servers. A first run is not measured, because it also fills the servers' buffers."""
    config: Config = Config()
    requests: int = 1  # of each client
    share: float = 0.05  # the clients of a run, as a share of --counters

    def measure(self, servers: list[Server], size: Size) -> Results:
        clients, resident = max(1, round(size.counters * self.share)), []
        with contextlib.ExitStack() as stack:
            sender = self.sender(servers, DAY_MS, stack)
            for run in itertools.count():
                sender.fill(servers, range(run * clients, (run + 1) * clients), self.requests)
                servers[0].run_for(2 * size.seconds)  # lets commits and rehashing finish
                resident.append(statistics.mean(server.resident_bytes() for server in servers))
                if run > 0:  # all growth so far, since hash tables grow in steps
                    yield {"bytes/client": (resident[-1] - resident[0]) / (run * clients)}


THREE = Config(nodes=3, sync=True)
LIMIT_ROWS: list[Workload] = [
    LimitLatency("cloud-limit", "QUIPU.LIMIT with NOSYNC on one node of `cloud-exact` (Redis: sliding log, everysec); "
                 "target: p50 at most 1.2", cloud(), skips_sync=True),
    LimitLatency("cloud-limit-sync", "`cloud-limit` without NOSYNC (Redis: always)", cloud()),
    LimitSteady("limit-steady", "QUIPU.LIMIT (Redis: sliding log), clients at a limit of 100, sync; target: 1"),
    LimitSteady("limit-nosync", "`limit-steady` with NOSYNC (Redis: everysec)", skips_sync=True),
    LimitSteady("limit-steady-3", "`limit-steady` on one of 3 nodes, with the CPU of all", THREE),
    LimitSteady("limit-spread-3", "`limit-steady-3` with every client on all nodes (Redis: the primary)", THREE,
                uses_all_nodes=True),
    LimitRejected("limit-rejected", "clients above a limit of 100, sync; target: 1"),
    LimitRejected("limit-rejected-3", "`limit-rejected` on one of 3 nodes, with the CPU of all", THREE),
    LimitMemory("memory-limit-full", "a client with 100 requests in different ms; target: below 0.5", requests=LIMIT,
                share=0.003),
    LimitMemory("memory-limit-one", "a client with one request"),
]
