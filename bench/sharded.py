# SPDX-License-Identifier: Apache-2.0
"""What sharding costs and saves: a node of one shard beside an unsharded node, with the same keys in both clusters."""
import contextlib
import random
import statistics
import tempfile
from binascii import crc_hqx
from dataclasses import dataclass
from pathlib import Path

from load import fill, spread
from servers import HOST, Config, Product, Server, running
from workloads import Results, Size, Workload

SLOTS = 16384
CONNECTIONS = 24


def start_shards(product: Product, config: Config, count: int, stack: contextlib.ExitStack) -> list[Server]:
    """One node for each of `count` equal ranges."""
    folders = [Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quipu-bench-"))) for _ in range(count)]
    servers = [Server(product, config, folder, None) for folder in folders]
    path = folders[0] / "shards"
    path.write_text("".join(f"{at * SLOTS // count}-{(at + 1) * SLOTS // count - 1} {HOST}:{server.port}\n"
                            for at, server in enumerate(servers)))
    for server in servers:
        server.command += ["--shards-file", str(path)]
        server.start()
        stack.callback(server.kill)
        server.wait_for("its first reply", lambda: server.call("PING"))
    return servers


def cpu_per_request(server: Server, command: str, numbers: list[int], pipeline: int) -> float:
    before = server.cpu_seconds()
    spread([server], command, numbers, pipeline, CONNECTIONS)
    return (server.cpu_seconds() - before) / len(numbers)


@dataclass(frozen=True)
class Sharded(Workload):
    """Both clusters hold --counters keys for each shard. Each run sends the same increments, of the first shard's keys
    in random order, to that shard and to the unsharded node. Memory is the resident set, before the runs."""
    shards: int = 4  # a power of two

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        if not product.is_quipu:
            return iter(())
        whole = stack.enter_context(running(product, self.config))
        return self.measure(whole + start_shards(product, self.config, self.shards, stack), size)

    def measure(self, servers: list[Server], size: Size) -> Results:
        whole, *parts = servers
        empty = statistics.mean(server.resident_bytes() for server in servers)
        numbers = range(size.counters * self.shards)
        owned: list[list[int]] = [[] for _ in parts]
        for number in numbers:
            owned[crc_hqx(b"k:%012d" % number, 0) % SLOTS * self.shards // SLOTS].append(number)
        fill([whole], self.setup, numbers)
        for part, own in zip(parts, owned):
            fill([part], self.setup, own)
        whole.run_for(size.seconds)  # lets commits and rehashing finish
        largest, total = max(part.resident_bytes() for part in parts), whole.resident_bytes()
        memory = {"memory / unsharded": largest / total,
                  "memory above an empty node's / unsharded": (largest - empty) / max(1, total - empty)}
        order = random.Random(1)

        def ratio(pipeline: int, requests: float) -> float:
            """In short turns, so that both meet the same load of the machine."""
            cpu = {parts[0]: 0.0, whole: 0.0}
            for _ in range(10):
                chosen = order.choices(owned[0], k=max(CONNECTIONS * pipeline, int(requests * size.seconds / 10)))
                for server in order.sample(list(cpu), 2):
                    cpu[server] += cpu_per_request(server, self.setup, chosen, pipeline)
            return cpu[parts[0]] / cpu[whole]

        while True:
            yield {"CPU per request, pipelined / unsharded": ratio(64, 1e6),
                   "CPU per request, no pipeline / unsharded": ratio(1, 4e4), **memory}
