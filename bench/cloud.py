# SPDX-License-Identifier: Apache-2.0
"""The rows of ./dev bench cloud: a limiter script and budgets, with a cloud region's sync and network latency."""
import contextlib
import dataclasses
from dataclasses import dataclass

from budget_ledger import Ledger
from servers import Config, Product, Server, running, writable
from steady import LIMITER, Load, Run, run, run_groups
from workloads import CPU, P99, RATE, Results, Size, Workload, with_script

REQUESTS_PER_S, CONNECTIONS, KEYS = 1000, 48, 20_000
RUN_SHARE = 0.6  # of --seconds, for each of a run's two parts
CPU_WARM_UP_SHARE, CPU_RUN_SHARE = 3, 3  # the warm-up lasts as long as the limiter's TTL, so that keys expire
P50 = "p50 ms"


def limiter(servers: list[Server], is_strict: bool, prefix: str = "limit") -> Load:
    """The open-loop load. For `strict`, Redis waits until the primary and one replica have synced."""
    command = with_script(servers, f"EVALSHA {{sha}} 1 {prefix}:{{n}} 3000", LIMITER)
    if is_strict and not servers[0].product.is_quipu:
        command += " ; WAITAOF 1 1 0"
    return Load(command, KEYS, CONNECTIONS, REQUESTS_PER_S)


def part_of(load: Load, share: float) -> Load:
    return dataclasses.replace(load, connections=round(load.connections * share), rate=round(load.rate * share))


class Cloud(Workload):
    """Latency at a fixed rate, and then the rate at which the connections are served without a pipeline."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        load, seconds = limiter(servers, self.config.consistency == "strict"), RUN_SHARE * size.seconds
        run(servers, load, seconds)
        while True:
            steady, full = run(servers, load, seconds), run(servers, dataclasses.replace(load, rate=0), seconds)
            yield {P50: steady.p50_ms, P99: steady.p99_ms, RATE: full.requests / full.seconds / 1000}


@dataclass(frozen=True)
class CloudCpu(Workload):
    """The CPU time of all servers at a fixed rate, at which few requests share a commit."""
    command: str = ""  # empty: the limiter script

    def measure(self, servers: list[Server], size: Size) -> Results:
        load = limiter(servers, is_strict=False)
        load = dataclasses.replace(load, command=self.command or load.command)
        while True:
            run(servers, load, CPU_WARM_UP_SHARE * size.seconds)
            steady = run(servers, load, CPU_RUN_SHARE * size.seconds)
            yield {CPU: steady.servers_cpu_s * 1e6 / steady.requests, P50: steady.p50_ms}


@dataclass(frozen=True)
class SlowDisk(Workload):
    """Latency on the other nodes while the last node's disk is slow, beside a healthy cluster. That node has its share
    of the clients, unless it is a Redis replica."""
    slow_sync_ms: float = 100

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        configs = self.config, dataclasses.replace(self.config, last_sync_ms=self.slow_sync_ms)
        healthy, degraded = (stack.enter_context(running(product, config)) for config in configs)
        return self.compare(healthy, degraded, RUN_SHARE * size.seconds)

    def other_nodes(self, servers: list[Server], seconds: float) -> Run:
        load = limiter(servers, self.config.consistency == "strict")
        load = dataclasses.replace(load, allows_errors=servers[0].product.is_quipu)
        groups = [(group, part_of(load, len(writable(group)) / len(writable(servers))))
                  for group in (servers[:-1], servers[-1:]) if writable(group)]
        return run_groups(servers, groups, seconds)[0]

    def compare(self, healthy: list[Server], degraded: list[Server], seconds: float) -> Results:
        for servers in healthy, degraded:
            self.other_nodes(servers, seconds)
        while True:
            usual, slow = self.other_nodes(healthy, seconds), self.other_nodes(degraded, seconds)
            yield {P50: slow.p50_ms, P99: slow.p99_ms, "p50 / healthy": slow.p50_ms / usual.p50_ms,
                   "errors %": 100 * slow.errors / slow.requests}


class MixedLevels(Workload):
    """Latency of `local` clients, alone and beside as many `strict` clients, which use other keys."""

    def measure(self, servers: list[Server], size: Size) -> Results:
        local, strict = limiter(servers, is_strict=False), limiter(servers, is_strict=True, prefix="budget")
        if servers[0].product.is_quipu:
            strict = dataclasses.replace(strict, command=f"QUIPU.CONSISTENCY strict ; {strict.command}")
        both, seconds = [(servers, local), (servers, strict)], RUN_SHARE * size.seconds
        run_groups(servers, both, seconds)
        while True:
            alone, mixed = run(servers, local, seconds), run_groups(servers, both, seconds)[0]
            yield {P50: mixed.p50_ms, P99: mixed.p99_ms, "p50 / alone": mixed.p50_ms / alone.p50_ms}


def cloud(consistency: str = "", nodes: int = 3, sync: bool = True) -> Config:
    return Config(nodes=nodes, sync=sync, consistency=consistency, round_trip_ms=1, sync_ms=2)


CLOUD_ROWS: list[Workload] = [
    Cloud("cloud-exact", "limiter script, `exact`, 3 nodes, sync of 2 ms, round trip of 1 ms; target: rate 0.9",
          cloud()),
    CloudCpu("cloud-exact-cpu", "`cloud-exact` at 1,000 a second; target: CPU 1.4", cloud()),
    CloudCpu("cloud-local-cpu", "the same with INCR under `local`; target: CPU 1.1", cloud("local"),
             command="INCR k:{n}"),
    Cloud("cloud-exact-5", "`cloud-exact` on 5 nodes", cloud(nodes=5)),
    Cloud("cloud-async", "`cloud-exact` with `async` (Redis: everysec)", cloud(sync=False)),
    SlowDisk("cloud-slow", "`cloud-exact` on the other nodes, while one syncs in 100 ms", cloud()),
    Cloud("cloud-strict", "`cloud-exact` under `strict` (Redis: with WAITAOF 1 1)", cloud("strict")),
    SlowDisk("cloud-strict-slow", "`cloud-strict` on the other nodes, while one syncs in 100 ms", cloud("strict")),
    MixedLevels("cloud-mixed", "`local` clients beside those of `cloud-strict`", cloud("local")),
    Ledger("cloud-budgets", "reserve and settle on 10,000 budgets, as `cloud-strict`; targets: rate at least 1, CPU "
           "at most 0.65", cloud("strict"), budgets=10_000),
    Ledger("cloud-budget-busy", "`cloud-budgets` on one budget", cloud("strict")),
]
