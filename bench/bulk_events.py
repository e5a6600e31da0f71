# SPDX-License-Identifier: Apache-2.0
"""What the clients of one counter see while the cluster does bulk work on other keys."""
import collections
import contextlib
import http.client
import multiprocessing
import multiprocessing.synchronize
import socket
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass, field, replace
from multiprocessing.connection import Connection
from typing import Callable, Iterator

import redis

from load import FILL_BATCH, await_batch, run_together, send_batch
from servers import HOST, TIMEOUT_S, BenchError, Config, Product, Server, running, wait_replicated, writable
from workloads import Results, Size, Workload

PROBE_PERIOD_S = 0.005
POLL_S = 0.1
EXPIRY_WATCHED_S = 60
LOG_LINES = 40
KEYS, EXPIRING, IMPORTED, MISSED = 6, 1, 1.5, 3  # in units of --counters


def get(server: Server, path: str) -> tuple[int, str]:
    """The status is 0 if the server is not listening."""
    with contextlib.closing(http.client.HTTPConnection(HOST, server.port, timeout=TIMEOUT_S)) as connection:
        try:
            connection.request("GET", path)
        except ConnectionError:
            return 0, ""
        response = connection.getresponse()
        return response.status, response.read().decode()


def is_ready(server: Server) -> bool:
    if server.product.is_quipu:
        return get(server, "/readyz")[0] == 200
    return server.call("INFO", "replication").get("master_link_status", "up") == "up"


def garbage(server: Server) -> int:
    """Deleted and expired keys that still take memory."""
    if not server.product.is_quipu:
        return server.call("INFO", "memory")["lazyfree_pending_objects"]
    lines = get(server, "/metrics")[1].splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith("quipu_tombstones "))


def connect_local(server: Server) -> socket.socket:
    connection = socket.create_connection((HOST, server.port), TIMEOUT_S)
    if server.product.is_quipu:
        send_batch(connection, "QUIPU.CONSISTENCY local", [0])
        await_batch(server, connection, "QUIPU.CONSISTENCY")
    return connection


def write_local(servers: list[Server], commands: str, count: int) -> None:
    """Divides the numbers among the servers that take writes."""
    with contextlib.ExitStack() as stack:
        clients = [(server, stack.enter_context(connect_local(server))) for server in writable(servers)]
        for first in range(0, count, FILL_BATCH * len(clients)):
            numbers = range(first, min(count, first + FILL_BATCH * len(clients)))
            for i, (_, connection) in enumerate(clients):
                send_batch(connection, commands, numbers[i::len(clients)])
            for server, connection in clients:
                await_batch(server, connection, commands)


def probe(port: int, stop: multiprocessing.synchronize.Event, results: Connection) -> None:
    """Sends back the longest wait in seconds, the values that it got, and the errors."""
    longest = 0.0
    values: list[int] = []
    errors: list[str] = []
    with socket.create_connection((HOST, port), TIMEOUT_S) as connection, connection.makefile("rb") as replies:
        while not values and not errors or not stop.is_set():
            began = time.monotonic()
            connection.sendall(b"INCR probe\r\n")
            reply = replies.readline()
            waited = time.monotonic() - began
            longest = max(longest, waited)
            if reply.startswith(b":"):
                values.append(int(reply[1:]))
            else:
                errors.append(f"port {port}: {reply.decode().rstrip()}")
            stop.wait(max(0, PROBE_PERIOD_S - waited))
    results.send((longest, values, errors))


@dataclass
class Clients:
    """Each increments the same counter 200 times a second, in a process of its own."""
    stop: multiprocessing.synchronize.Event = field(default_factory=multiprocessing.Event)
    started: list[tuple[multiprocessing.Process, Connection, bool]] = field(default_factory=list)
    longest_ms: float = 0
    values: list[int] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def add(self, server: Server, is_on_ready_node: bool = True) -> None:
        if not server.is_writable:
            return
        receiver, sender = multiprocessing.Pipe(duplex=False)
        process = multiprocessing.Process(target=probe, args=(server.port, self.stop, sender), daemon=True)
        process.start()
        sender.close()
        self.started.append((process, receiver, is_on_ready_node))

    def finish(self) -> None:
        self.stop.set()
        while self.started:
            process, receiver, is_on_ready_node = self.started.pop()
            try:
                longest, values, errors = receiver.recv()
            except EOFError:
                raise BenchError("a client has lost its connection") from None
            process.join()
            self.values += values
            if is_on_ready_node:
                self.longest_ms = max(self.longest_ms, 1000 * longest)
                self.errors += errors


class Cluster:
    """The events. Each leaves the cluster with the keys that it had before."""

    def __init__(self, servers: list[Server], config: Config, counters: int):
        self.servers, self.first, self.config, self.counters = servers, servers[0], config, counters
        self.figures: dict[str, float] = {}
        self.replies = self.repeated = 0
        self.errors: list[str] = []
        began = time.monotonic()
        write_local(servers, "INCR k:{n}; EXPIRE k:{n} 86400", KEYS * counters)
        self.seconds_per_counter = (time.monotonic() - began) / KEYS
        self.first.call("INCR", "probe")
        wait_replicated(servers)
        self.keys = self.first.call("DBSIZE")

    @contextlib.contextmanager
    def clients(self, event: str, servers: list[Server]) -> Iterator[Clients]:
        clients = Clients()
        try:
            for server in servers:
                clients.add(server)
            self.first.run_for(POLL_S)
            yield clients
        finally:
            clients.finish()
        self.figures[f"{event}: longest wait ms"] = clients.longest_ms
        self.replies += len(clients.values)
        self.repeated += len(clients.values) - len(set(clients.values))
        self.errors += [f"{event}, {error}" for error in clients.errors]

    def wait_for(self, what: str, condition: Callable[[Server], bool]) -> None:
        for server in self.servers:
            server.wait_for(what, lambda: condition(server), POLL_S)

    def wait_for_peers(self) -> None:
        self.first.call("INCR", "barrier")
        self.first.wait_for("its peers caught up", lambda: self.first.call("WAIT", 2, 1000) >= 2)

    def is_freed(self, server: Server) -> bool:
        return (server.call("DBSIZE") == self.keys and "db1" not in server.call("INFO", "keyspace")
                and garbage(server) == 0)

    def wait_until_freed(self) -> None:
        self.wait_for("it had freed the keys", self.is_freed)

    def print_errors(self) -> None:
        """Adds the end of each node's log, which is removed when the benchmark ends."""
        for error, count in collections.Counter(self.errors).items():
            print(f"bench: {count} times: {error}", file=sys.stderr)
        for server in self.servers if self.errors else []:
            lines = server.log.read_text(errors="replace").splitlines()[-LOG_LINES:]
            print(f"bench: log of port {server.port}:", *lines, sep="\n  ", file=sys.stderr)

    def run_events(self) -> None:
        for event in self.expire, self.load, self.flush, self.come_back, self.join:
            event()

    def expire(self) -> None:
        at = time.time() + 1.5 * EXPIRING * self.seconds_per_counter + 1
        write_local(self.servers, f"INCR quota:{{n}}; PEXPIREAT quota:{{n}} {at * 1000:.0f}", EXPIRING * self.counters)
        self.first.run_for(max(0, at - time.time() - 2 * POLL_S))
        with self.clients("expiry", self.servers):
            self.first.run_for(max(0, at - time.time()))
            while time.time() < at + EXPIRY_WATCHED_S and not all(map(self.is_freed, self.servers)):
                self.first.run_for(POLL_S)
            seconds = time.time() - at
            left = max(server.call("DBSIZE") - self.keys + garbage(server) for server in self.servers)
        self.figures["expiry: keys not freed after a minute"] = left
        if left == 0:
            self.figures["expiry: seconds until freed"] = seconds
        elif not self.first.product.is_quipu:
            self.scan_all_keys()
        self.wait_until_freed()

    def scan_all_keys(self) -> None:
        """Redis stops looking for expired keys once they are a small share. It frees those that a scan meets."""
        with redis.Redis(HOST, self.first.port, socket_timeout=TIMEOUT_S) as client:
            for _ in client.scan_iter(match="quota:*", count=20 * FILL_BATCH):
                pass

    def load(self) -> None:
        count, is_quipu = int(IMPORTED * self.counters), self.first.product.is_quipu
        with tempfile.NamedTemporaryFile("w+") as file:
            file.write("key,value\n" if is_quipu else "")
            file.writelines(f"i:{n},1\n" if is_quipu else f"INCRBY i:{n} 1\r\n" for n in range(count))
            file.flush()
            file.seek(0)
            command = ([*self.first.product.command, "import", file.name, "--format", "csv", "--db", "1", "--node",
                        f"{HOST}:{self.first.port}"] if is_quipu else
                       ["redis-cli", "-h", HOST, "-p", str(self.first.port), "-n", "1", "--pipe"])
            with self.clients("import", self.servers):
                began = time.monotonic()
                result = subprocess.run(command, stdin=file, capture_output=True, text=True, timeout=TIMEOUT_S)
                self.wait_for_peers()
                self.figures["import: seconds"] = time.monotonic() - began
        self.errors += [result.stderr] if result.returncode else []

    def flush(self) -> None:
        with self.clients("flush", self.servers), connect_local(self.first) as connection:
            send_batch(connection, "SELECT 1; FLUSHDB", [0])
            await_batch(self.first, connection, "FLUSHDB")
            self.wait_until_freed()

    def come_back(self) -> None:
        *others, absent = self.servers
        absent.kill()
        write_local(others, "INCR k:{n}", MISSED * self.counters)
        wait_replicated(others)
        with self.clients("return", others) as clients:
            absent.start()
            absent.wait_for("it was ready", lambda: is_ready(absent), POLL_S)
            clients.add(absent)
            self.wait_for_peers()
            absent.run_for(1)

    def join(self) -> None:
        with contextlib.ExitStack() as stack:
            with self.clients("join", self.servers) as clients:
                new, = stack.enter_context(running(self.first.product, replace(self.config, nodes=1), self.first))
                clients.add(new, is_on_ready_node=False)
                new.wait_for("it was ready", lambda: is_ready(new), POLL_S)
                new.run_for(1)
            if new.product.is_quipu:
                run_together([[*new.product.command, "leave", "--node", f"{HOST}:{new.port}"]])


@dataclass(frozen=True)
class BulkEvents(Workload):
    """The cluster holds six times --counters keys with a TTL. Bulk writes other than the import run under `local`."""
    compares: bool = True  # False: Redis has no such level

    def start(self, product: Product, size: Size, stack: contextlib.ExitStack) -> Results:
        return super().start(product, size, stack) if product.is_quipu or self.compares else iter(())

    def measure(self, servers: list[Server], size: Size) -> Results:
        cluster = Cluster(servers, self.config, size.counters)
        while True:
            cluster.run_events()
            cluster.print_errors()
            yield {**cluster.figures, "values returned twice": cluster.repeated, "errors": len(cluster.errors)}
            cluster.repeated, cluster.errors = 0, []


EVENT_ROWS = [
    BulkEvents("events-exact", "bulk work beside clients of `exact`, sync, 3 nodes",
               Config(nodes=3, sync=True)),
    BulkEvents("events-strict", "the same under `strict`", Config(nodes=3, sync=True, consistency="strict"),
               compares=False),
]
