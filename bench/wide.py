# SPDX-License-Identifier: Apache-2.0
"""./dev bench wide: the CPU time of each case in wide_cases.py, on a small and a large input, beside its peer.

The sweep looks for gaps and is too short for figures to publish. It times requests with the journal or append-only file
on, and without waiting for the disk. Work that a server postpones, such as garbage collection, may be missed."""
import contextlib
import http.client
import math
import resource
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Iterator, Optional

from markdown_table import number, print_cells
from servers import BenchError, Config, Product, running, wait_replicated
from wide_cases import INPUTS, Case, Growth, Input
from wide_requests import Client, is_resp, needs_quipu

GROWTH_LIMIT = 2  # times the expected growth
PEER_LIMIT = 3
PIPELINE, SETUP_PIPELINE = 32, 200
ROUNDS, ROUND_S = 3, 0.005  # a round repeats the request until it has taken this much CPU time
ROUNDS_S_MAX = 0.25
QUIET_S, QUIET_SHARE, QUIET_TRIES = 0.004, 0.1, 500
FAILURES = (BenchError, OSError, http.client.HTTPException, subprocess.TimeoutExpired)


@dataclass(frozen=True)
class Clients:
    """Of a Quipu and a Redis that have the same input."""
    quipu: Client
    redis: Client

    def for_peer(self, request: str) -> Client:
        return self.quipu if needs_quipu(request) else self.redis


@dataclass(frozen=True)
class Cost:
    seconds: float
    peer_seconds: Optional[float]

    @property
    def ratio(self) -> Optional[float]:
        return self.seconds / self.peer_seconds if self.peer_seconds else None


def label(data: Input, case: Case) -> str:
    return f"{data.name}: {case.request}"


def select(patterns: list[str]) -> list[tuple[Input, list[Case]]]:
    """The cases whose label contains any of the patterns, or without a pattern all."""
    chosen = [(data, [case for case in data.cases if any(text in label(data, case) for text in patterns or [""])])
              for data in INPUTS]
    return [(data, cases) for data, cases in chosen if cases]


def load(client: Client, data: Input) -> None:
    for request in filter(client.understands, data.setup):
        client.run(request, range(client.size if "{i}" in request else 1), SETUP_PIPELINE)
    for request in filter(client.understands, data.listeners):
        client.listen(request)
    wait_replicated(client.servers)


@contextlib.contextmanager
def prepared(data: Input, size: int, quipu: Product, redis: Product) -> Iterator[Clients]:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quipu-bench-")))
        (folder / "quipu").symlink_to(Path(shutil.which(quipu.command[0]) or quipu.command[0]).resolve())
        ours, theirs = (stack.enter_context(running(product, Config(nodes=data.nodes, flags=data.flags)))
                        for product in (quipu, redis))
        clients = Clients(*(stack.enter_context(contextlib.closing(Client(servers, size, folder, theirs[0].port)))
                            for servers in (ours, theirs)))
        for file in data.files:
            rows = (clients.quipu.expand(file.row, row) + "\n" for row in range(size))
            (folder / file.name).write_text((file.header and file.header + "\n") + "".join(rows))
        load(clients.quipu, data)
        load(clients.redis, data)
        yield clients


def cpu_seconds_when_quiet(client: Client) -> float:
    """Waits for the work that follows a reply, such as a journal write or replication."""
    seconds = client.cpu_seconds()
    for _ in range(QUIET_TRIES):
        client.servers[0].run_for(QUIET_S)
        before, seconds = seconds, client.cpu_seconds()
        if seconds - before < QUIET_S * QUIET_SHARE:
            break
    return seconds


def time_round(client: Client, case: Case, request: str, count: int) -> float:
    numbers = client.take_numbers(count)
    if case.before and client.understands(case.before):
        client.run(case.before, numbers, SETUP_PIPELINE)
    began = cpu_seconds_when_quiet(client)
    client.run(request, numbers, PIPELINE if is_resp(case.request) else 1,
               case.expect if request == case.request else "")
    return cpu_seconds_when_quiet(client) - began


def time_request(client: Client, case: Case, request: str) -> float:
    """CPU seconds for one request: the median of some rounds, or of fewer if they are long."""
    client.reconnect()
    count = 1
    rounds: list[float] = []
    while len(rounds) < ROUNDS and sum(rounds) < ROUNDS_S_MAX:
        rounds.append(time_round(client, case, request, count))
        if rounds[-1] < ROUND_S and count < case.count_max:  # also after a first request that was slower than the rest
            count = min(case.count_max, math.ceil(count * 2 * ROUND_S / max(rounds[-1], ROUND_S / 50)))
            rounds.clear()
    return median(rounds) / count


def measure(clients: Clients, case: Case) -> Cost:
    peer = case.peer_request()
    return Cost(time_request(clients.quipu, case, case.request),
                time_request(clients.for_peer(peer), case, peer) if peer else None)


def expected_growth(growth: Growth, sizes: tuple[int, int]) -> float:
    small, large = sizes
    return {Growth.CONSTANT: 1, Growth.LOG: math.log(large, small), Growth.LINEAR: large / small}[growth]


def exceeded_limits(small: Cost, large: Cost, expected: float) -> list[str]:
    is_over = {"growth": large.seconds / small.seconds > GROWTH_LIMIT * expected,
               "peer": any((cost.ratio or 0) > PEER_LIMIT for cost in (small, large))}
    return [limit for limit in is_over if is_over[limit]]


def print_case(data: Input, case: Case, small: Cost, large: Cost) -> None:
    expected, peer = expected_growth(case.growth, data.sizes), case.peer_request()
    peer_name = peer and ("Redis" if peer == case.request else f"`{peer[:30].strip()}`")
    print_cells([f"`{case.request[:100].strip()}`", number(small.seconds * 1e6), number(large.seconds * 1e6),
                 f"{large.seconds / small.seconds:.1f}", f"{expected:.3g}", peer_name,
                 *(f"{cost.ratio:.1f}" if cost.ratio else "" for cost in (small, large)),
                 ", ".join(f"**{limit}**" for limit in exceeded_limits(small, large, expected))])


def print_input(data: Input, cases: list[Case], quipu: Product, redis: Product) -> list[str]:
    """Returns the labels of the cases that could not be measured."""
    failed = []
    print(f"`{data.name}`: {data.sizes[0]:,} and {data.sizes[1]:,} {data.unit}\n")
    print_cells(["Request", "Small, CPU µs", "Large, CPU µs", "Growth", "Expected", "Peer", "Small / peer",
                 "Large / peer", "Over the limit"])
    print_cells(["---", *["---:"] * 4, "---", "---:", "---:", "---"])
    with prepared(data, data.sizes[0], quipu, redis) as small, prepared(data, data.sizes[1], quipu, redis) as large:
        for case in cases:
            try:
                print_case(data, case, measure(small, case), measure(large, case))
            except FAILURES as error:
                print(f"bench: {label(data, case)}: {error}", file=sys.stderr)
                failed.append(label(data, case))
    print()
    return failed


def sweep(selection: list[tuple[Input, list[Case]]], quipu: Product, redis: Product) -> list[str]:
    """Prints a table for each input. Returns what could not be measured."""
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))  # for the listeners
    print(f"A case is over the limit if it grows over {GROWTH_LIMIT} times as much as expected, or takes over "
          f"{PEER_LIMIT} times its peer's CPU time.\n")
    failed = []
    for data, cases in selection:
        try:
            failed += print_input(data, cases, quipu, redis)
        except FAILURES as error:
            print(f"bench: {data.name}: {error}", file=sys.stderr)
            failed.append(data.name)
    return failed
