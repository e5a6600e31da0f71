# SPDX-License-Identifier: Apache-2.0
"""`exact` with clients on all three nodes, while the link between two of them is cut or slow."""
import contextlib
import http.client
import os
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import FIRST_EXCEPTION, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from typing import Any, Iterator

import redis

from netns import HOSTS, Endpoint, delayed, namespace, network
from servers import DIE_WITH_PARENT, BenchError, Product
from workloads import Results, Size, Workload

PORT = 8000
CONNECTIONS_PER_NODE = 16
PROBE_PAUSE_S = 0.002
TIMEOUT_S = 30


def get(host: str, path: str) -> tuple[str, str]:
    """Returns the body, and the consistency level that the node achieved."""
    with contextlib.closing(http.client.HTTPConnection(host, PORT, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.read().decode(), response.getheader("Quipu-Consistency", "")


def total(metric: str) -> int:
    lines = [line for host in HOSTS for line in get(host, "/metrics")[0].splitlines()]
    return sum(int(line.split()[1]) for line in lines if line.startswith(metric + " "))


@contextlib.contextmanager
def background(command: list[str]) -> Iterator["subprocess.Popen[bytes]"]:
    with subprocess.Popen(DIE_WITH_PARENT + command, stdout=subprocess.DEVNULL,
                          env={"PATH": os.environ["PATH"]}) as process:
        try:
            yield process
            if process.poll() is not None:
                raise BenchError(f"{' '.join(command)} exited with status {process.returncode}")
        finally:
            process.kill()


def start_cluster(product: Product, stack: contextlib.ExitStack) -> None:
    folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="quipu-bench-"))
    peers = ",".join(f"{host}:{PORT}" for host in HOSTS)
    for host in HOSTS:
        node = stack.enter_context(background([
            "ip", "netns", "exec", namespace(host), *product.command, "serve", "--node-id", f"{host}:{PORT}",
            "--peers", peers, "--data-dir", f"{folder}/{host}", "--discover", "off",
            "--insecure", "--log-level", "error"]))
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError):  # not listening yet
            levels = (get(host, "/count?consistency=exact")[1] for host in HOSTS)
            if total("quipu_peers_up") == 6 and all(level == "exact" for level in levels):
                return
        with contextlib.suppress(subprocess.TimeoutExpired):
            raise BenchError(f"{product.name} exited with status {node.wait(0.05)}")
    raise BenchError(f"{product.name} formed no cluster within {TIMEOUT_S} s")


def probe(host: str, stop: threading.Event) -> list[tuple[int, float]]:
    """Returns each reply to INCR, and the seconds that it took."""
    replies = []
    with redis.Redis(host, PORT, socket_timeout=TIMEOUT_S) as client:
        while not stop.wait(PROBE_PAUSE_S):
            began = time.monotonic()
            replies.append((client.incr("probe"), time.monotonic() - began))
    return replies


def rate_over(seconds: float, probes: list[Future[Any]]) -> float:
    """Fails as soon as a probe does."""
    before, began = total("quipu_increments_total"), time.monotonic()
    for ended in wait(probes, seconds, FIRST_EXCEPTION).done:
        ended.result()
    return (total("quipu_increments_total") - before) / (time.monotonic() - began)


@dataclass(frozen=True)
class BadLink(Workload):
    """Each run starts a new cluster, since a node remembers that a link has failed. redis-benchmark increments 1,000
    keys without pipelines, and one more client on each node times its requests and checks the replies."""
    one_way_s: float = 0

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        if product.is_quipu and os.geteuid() != 0:
            print(f"bench: {self.name} is skipped, because network namespaces need root", file=sys.stderr)
            return
        while product.is_quipu:
            yield self.run(product, size.seconds)

    def run(self, product: Product, seconds: float) -> dict[str, float]:
        stop = threading.Event()
        with network(), contextlib.ExitStack() as stack:
            start_cluster(product, stack)
            for host in HOSTS:
                stack.enter_context(background(
                    f"redis-benchmark -h {host} -p {PORT} -c {CONNECTIONS_PER_NODE} -n {2 ** 31 - 1} -r 1000 -q "
                    "INCR k:__rand_int__".split()))
            pool = stack.enter_context(ThreadPoolExecutor(len(HOSTS)))
            stack.callback(stop.set)
            fallbacks = total("quipu_lock_fallbacks_total")
            probes = [pool.submit(probe, host, stop) for host in HOSTS]
            rate_over(seconds / 2, probes)  # warms up
            healthy = rate_over(1.5 * seconds, probes)
            # The clients run on the first host, which keeps both of its links.
            first, second = (Endpoint(namespace(host), host) for host in HOSTS[1:])
            with delayed(first, second, self.one_way_s):
                onset, afterwards = rate_over(seconds, probes), rate_over(1.5 * seconds, probes)
                stop.set()
                values, waits = zip(*(reply for each in probes for reply in each.result()))
                fallbacks = total("quipu_lock_fallbacks_total") - fallbacks
        if healthy == 0:
            raise BenchError("the healthy cluster served no request; raise --seconds")
        return {"healthy k requests/s": healthy / 1000, "rate at the onset / healthy": onset / healthy,
                "rate afterwards / healthy": afterwards / healthy, "longest wait ms": max(waits) * 1000,
                "lock fallbacks": fallbacks, "repeated replies": len(values) - len(set(values))}
