# SPDX-License-Identifier: Apache-2.0
"""Compares failover of Quipu and of Redis with Sentinel: time unavailable, and acknowledged increments lost.

Needs root: three hosts are network namespaces on a private bridge. docs/BENCHMARKS.md describes the method.
"""
import argparse
import contextlib
import os
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Callable

import redis
from redis.sentinel import Sentinel

from bench import print_cells, summary
from netns import HOSTS, inside, namespace, network, set_connected
from servers import DIE_WITH_PARENT, BenchError

PORT, SENTINEL_PORT = 6379, 26379
DOWN_AFTER_MS = 3000  # Quipu's default peer timeout
CLIENT_TIMEOUT_S, CLIENT_PAUSE_S = 0.5, 0.005
SETTLE_TIMEOUT_S = 90


def call(host: str, port: int, *words: str) -> Any:
    with redis.Redis(host, port, socket_timeout=2, decode_responses=True) as client:
        return client.execute_command(*words)


class Deployment:
    """A server on each host, and for Redis a sentinel beside it."""

    def __init__(self, program: str, is_quipu: bool, folder: Path, stack: contextlib.ExitStack):
        self.program, self.is_quipu, self.folder, self.stack = program, is_quipu, folder, stack
        self.sentinel_port = PORT if is_quipu else SENTINEL_PORT
        self.servers: dict[str, subprocess.Popen[bytes]] = {}
        for host in HOSTS:
            (folder / host).mkdir()
            self.start_server(host)
        if not is_quipu:
            self.wait_for("the replicas connected", self.is_replicating)
            for host in HOSTS:
                self.start_sentinel(host)
        self.wait_for("the cluster formed", self.is_settled)

    def spawn(self, host: str, *arguments: str) -> subprocess.Popen[bytes]:
        process = self.stack.enter_context(subprocess.Popen(
            ["ip", "netns", "exec", namespace(host), *DIE_WITH_PARENT, self.program, *arguments],
            cwd=self.folder / host, env={"PATH": os.environ["PATH"]}, stdout=subprocess.DEVNULL))
        self.stack.callback(process.kill)
        return process

    def start_server(self, host: str) -> None:
        if self.is_quipu:
            options = (f"serve --node-id {host}:{PORT} --peers {','.join(f'{peer}:{PORT}' for peer in HOSTS)} "
                       f"--sentinel mymaster --peer-timeout-ms {DOWN_AFTER_MS} --discover off --workers 1 --insecure "
                       "--log-level error")
        else:
            options = "--protected-mode no --appendonly yes --appendfsync always --repl-diskless-sync-delay 0"
            options += f" --replicaof {HOSTS[0]} {PORT}" if host != HOSTS[0] else ""
        self.servers[host] = self.spawn(host, *options.split())

    def start_sentinel(self, host: str) -> None:
        (self.folder / host / "sentinel.conf").write_text(
            f"sentinel monitor mymaster {HOSTS[0]} {PORT} 2\n"
            f"sentinel down-after-milliseconds mymaster {DOWN_AFTER_MS}\n"
            f"sentinel failover-timeout mymaster {DOWN_AFTER_MS}\n")
        self.spawn(host, "sentinel.conf", "--sentinel")

    def run_for(self, seconds: float) -> None:
        """Waits, and fails if a server has exited."""
        for host, server in self.servers.items():
            with contextlib.suppress(subprocess.TimeoutExpired):
                status = server.wait(seconds / len(self.servers))
                raise BenchError(f"{self.program} on {host} exited with status {status}")

    def wait_for(self, what: str, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + SETTLE_TIMEOUT_S
        while time.monotonic() < deadline:
            with contextlib.suppress(redis.RedisError):
                if condition():
                    return
            self.run_for(0.2)
        raise BenchError(f"timed out after {SETTLE_TIMEOUT_S} s before {what}")

    def is_replicating(self) -> bool:
        infos = [call(host, PORT, "INFO") for host in HOSTS]
        if self.is_quipu:
            return all(info["quipu_peers"] == 2 for info in infos)
        return sum(info.get("master_link_status") == "up" for info in infos) == 2

    def master(self, host: str) -> Any:
        return call(host, self.sentinel_port, "SENTINEL MASTER", "mymaster")

    def is_settled(self) -> bool:
        masters = [self.master(host) for host in HOSTS]
        return self.is_replicating() and all(master["ip"] == masters[0]["ip"] and master["flags"] == "master"
                                             and master["num-other-sentinels"] == 2 for master in masters)


def increment(host: str, sentinel_port: int, stop: threading.Event) -> tuple[float, list[str]]:
    """Returns the longest time without an acknowledgement, and the acknowledged keys. Each attempt has its own key,
    so that an unacknowledged increment cannot hide a lost one."""
    sentinels = [(peer, sentinel_port) for peer in sorted(HOSTS, key=lambda peer: peer != host)]
    client = Sentinel(sentinels, socket_timeout=CLIENT_TIMEOUT_S).master_for("mymaster")
    keys, times = [], [time.monotonic()]
    with inside(namespace(host)):
        while not stop.wait(CLIENT_PAUSE_S):
            key = f"{host}:{time.monotonic_ns()}"
            with contextlib.suppress(redis.RedisError):
                client.incr(key)
                keys.append(key)
                times.append(time.monotonic())
    times.append(time.monotonic())
    return max(later - earlier for earlier, later in zip(times, times[1:])), keys


def measure(deployment: Deployment, fault: str, seconds: float) -> dict[str, float]:
    deployment.run_for(1)
    victim, stop = deployment.master(HOSTS[0])["ip"], threading.Event()
    with ThreadPoolExecutor() as pool:
        clients = [pool.submit(increment, host, deployment.sentinel_port, stop) for host in HOSTS]
        try:
            deployment.run_for(1)
            if fault == "kill":
                deployment.servers.pop(victim).kill()
                deployment.run_for(seconds)
                deployment.start_server(victim)
            else:
                set_connected(victim, False)
                deployment.run_for(seconds)
                set_connected(victim, True)
            deployment.wait_for("the cluster recovered", deployment.is_settled)
            deployment.run_for(1)
        finally:
            stop.set()
    results = [client.result() for client in clients]
    keys = [key for _, acknowledged in results for key in acknowledged]
    deployment.wait_for("the servers converged", lambda: len({call(host, PORT, "DBSIZE") for host in HOSTS}) == 1)
    return {"seconds unavailable": max(gap for gap, _ in results),
            "increments acknowledged": len(keys),
            "of those, lost": len(keys) - call(victim, PORT, "EXISTS", *keys)}


def run(program: str, is_quipu: bool, fault: str, seconds: float) -> dict[str, float]:
    with network(), tempfile.TemporaryDirectory(prefix="quipu-bench-") as folder, contextlib.ExitStack() as stack:
        figures = measure(Deployment(program, is_quipu, Path(folder), stack), fault, seconds)
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default=Path(__file__).parents[1] / "build" / "quipu")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=10, help="duration of each fault")
    arguments = parser.parse_args()
    if arguments.runs < 1 or arguments.seconds <= 0:
        parser.error("--runs and --seconds must be positive")
    if not arguments.program.is_file():
        parser.error(f"{arguments.program} does not exist; run ./dev build")
    print_cells(["Fault", "Figure", "Quipu", "Redis with Sentinel"])
    print_cells(["---", "---", "---:", "---:"])
    for fault in "kill", "partition":
        runs = [(run(str(arguments.program.resolve()), True, fault, arguments.seconds),
                 run("redis-server", False, fault, arguments.seconds)) for _ in range(arguments.runs)]
        for figure in runs[0][0]:
            print_cells([fault, figure, *(summary([result[figure] for result in column]) for column in zip(*runs))])


if __name__ == "__main__":
    try:
        main()
    except BenchError as error:
        sys.exit(f"failover: {error}")
