# SPDX-License-Identifier: Apache-2.0
"""CPU time of commands that read whole sketches and sets."""
import itertools
import time
from dataclasses import dataclass

from load import spread
from servers import BenchError, Config, Server, wait_replicated, writable
from workloads import CPU, Results, Size, Workload

CLUSTER = Config(nodes=3, consistency="local")
PIPELINE = 16
ELEMENTS_PER_WRITE = 50  # so that a sketch grows in steps, as it does in use
SKETCHES = " ".join(f"k:{key}" for key in range(30))


@dataclass(frozen=True)
class CountAfterAdd(Workload):
    """Fills new sketches with one element per PFADD, and sends a PFCOUNT after each. A request is such a pair."""
    elements: int = 100  # per sketch

    def measure(self, servers: list[Server], size: Size) -> Results:
        server, = servers
        elements, keys = min(self.elements, size.counters), itertools.count()
        while True:
            pairs, cpu, deadline = 0, server.cpu_seconds(), time.monotonic() + size.seconds
            while pairs == 0 or time.monotonic() < deadline:
                key = f"k:{next(keys)}"
                spread(servers, f"PFADD {key} {key}:{{n}}; PFCOUNT {key}", range(elements), 100, 1)
                pairs += elements
            yield {CPU: (server.cpu_seconds() - cpu) * 1e6 / pairs}


@dataclass(frozen=True)
class Combine(Workload):
    """Repeats a command on the keys k:0, k:1 and so on, each of which shares half of its elements with the next. The
    writable servers take turns to write them, and the first server is measured."""
    command: str = ""
    write: str = "SADD"  # or ZADD or PFADD
    keys: int = 2
    elements: int = 10_000  # per key

    def fill(self, servers: list[Server], elements: int) -> None:
        writers = itertools.cycle(writable(servers))
        for key in range(self.keys):
            numbers = range(key * elements // 2, key * elements // 2 + elements)
            for start in range(0, elements, ELEMENTS_PER_WRITE):
                batch = numbers[start:start + ELEMENTS_PER_WRITE]
                items = (f"{n % 997} user:{n}" if self.write == "ZADD" else f"user:{n}" for n in batch)
                next(writers).call(self.write, f"k:{key}", *" ".join(items).split())
        wait_replicated(servers)

    def measure(self, servers: list[Server], size: Size) -> Results:
        self.fill(servers, min(self.elements, size.counters))
        server = servers[0]
        if not server.call(*self.command.split()):
            raise BenchError(f"'{self.command}' has an empty result on {server.product.name}")
        while True:
            requests, cpu, deadline = 0, server.cpu_seconds(), time.monotonic() + size.seconds
            while requests == 0 or time.monotonic() < deadline:
                spread([server], self.command, range(4 * PIPELINE), PIPELINE, 1)
                requests += 4 * PIPELINE
            yield {CPU: (server.cpu_seconds() - cpu) * 1e6 / requests}


SET_ROWS: list[Workload] = [
    CountAfterAdd("pfcount-add-small", "PFADD and PFCOUNT, sketches of 100 elements; target: 2 times Redis"),
    CountAfterAdd("pfcount-add-large", "the same with 20,000 elements", elements=20_000),
    Combine("pfcount-30-small", "PFCOUNT of 30 sketches of 500 elements; target: 4 times Redis",
            command=f"PFCOUNT {SKETCHES}", write="PFADD", keys=30, elements=500),
    Combine("pfcount-30-large", "the same with 20,000 elements",
            command=f"PFCOUNT {SKETCHES}", write="PFADD", keys=30, elements=20_000),
    Combine("pfcount-30-large-3", "`pfcount-30-large`, written on 3 nodes", CLUSTER,
            command=f"PFCOUNT {SKETCHES}", write="PFADD", keys=30, elements=20_000),
    Combine("pfmerge", "PFMERGE of 7 sketches of 20,000 elements into their union",
            command="PFMERGE week k:0 k:1 k:2 k:3 k:4 k:5 k:6", write="PFADD", keys=7, elements=20_000),
    Combine("sintercard", "SINTERCARD of two sets of 10,000; target: 2 times Redis", command="SINTERCARD 2 k:0 k:1"),
    Combine("sintercard-3", "the same, written on 3 nodes", CLUSTER, command="SINTERCARD 2 k:0 k:1"),
    Combine("zintercard", "ZINTERCARD of two sorted sets of 10,000", command="ZINTERCARD 2 k:0 k:1", write="ZADD"),
    Combine("sunion", "SUNION of two sets of 10,000", command="SUNION k:0 k:1"),
]
