# SPDX-License-Identifier: Apache-2.0
"""Starts, observes and stops the servers under measurement."""
import contextlib
import http.client
import os
import signal
import socket
import subprocess
import tempfile
import time
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Callable, Iterator, Optional

import redis

HOST = "127.0.0.1"
TIMEOUT_S = 300
DIE_WITH_PARENT = ["setpriv", "--pdeathsig", "KILL"]
CPUCLOCK_SCHED = 2  # linux/posix-timers.h
TMPFS = "/dev/shm"


class BenchError(Exception):
    pass


def helper(name: str) -> str:
    """A program or library that is built from this folder. $BENCH_HELPERS selects another build than build/quipu's."""
    default = (Path(__file__).resolve().parents[1] / "build" / "quipu").resolve().parents[1] / "bench"
    path = Path(os.environ.get("BENCH_HELPERS", default)).resolve() / name
    if not path.exists():
        raise BenchError(f"{path} is missing; ./dev bench builds it")
    return str(path)


@dataclass(frozen=True)
class Product:
    """One column of the table: a Quipu binary, PostgreSQL, or a server that takes redis-server's options."""
    name: str
    command: list[str]
    is_quipu: bool


@dataclass(frozen=True)
class Config:
    nodes: int = 1  # for Redis: one primary, and the rest replicas
    workers: int = 0  # Quipu only; 0: its default
    sync: bool = False  # fsync before every reply
    aof: bool = True  # Redis only
    consistency: str = ""  # Quipu only; empty: its default levels
    round_trip_ms: float = 0  # added between the servers
    sync_ms: float = 0  # if set, the data is on tmpfs and each sync takes this long
    last_sync_ms: float = 0  # replaces sync_ms on the last server
    max_memory: int = 0  # Quipu only
    id_window_s: int = 0  # 0: the default
    barrier_timeout_ms: int = 0  # likewise
    users_file: str = ""  # Quipu only
    token: Optional[str] = None  # of a user in that file
    flags: tuple[str, ...] = ()  # further arguments of quipu serve


class LinkDelay:
    """A proxy in front of a server's port, for the other servers. Clients connect directly."""

    def __init__(self, target_port: int, round_trip_ms: float):
        command = [helper("link_delay"), str(target_port), str(round(round_trip_ms * 500))]
        with socket.create_server((HOST, 0)) as listener:
            self.port: int = listener.getsockname()[1]
            self.process = subprocess.Popen(DIE_WITH_PARENT + command, stdin=listener.fileno())

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


def reserve_port() -> socket.socket:
    """Bound but not listening: a server can bind the port too, and the kernel gives it to no other socket."""
    reservation = socket.socket()
    reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reservation.bind((HOST, 0))
    return reservation


def process_seconds(pid: int) -> float:
    """User and system time of all threads, without child processes."""
    return time.clock_gettime(~pid << 3 | CPUCLOCK_SCHED)


class Process:
    """What all servers have in common, whatever their protocol."""
    product: Product
    log: Path
    process: subprocess.Popen[bytes]

    def failure(self, what: str) -> BenchError:
        return BenchError(f"{self.product.name} {what}; its log ends:\n{self.log.read_text(errors='replace')[-600:]}")

    def run_for(self, seconds: float) -> None:
        """Waits, and fails if the server exits meanwhile."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            raise self.failure(f"exited with status {self.process.wait(seconds)}")

    def wait_for(self, what: str, condition: Callable[[], bool], period_s: float = 0.005) -> None:
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            with contextlib.suppress(redis.ConnectionError):  # not listening yet, or LOADING
                if condition():
                    return
            self.run_for(period_s)
        raise self.failure(f"timed out before {what}")

    def cpu_seconds(self) -> float:
        return process_seconds(self.process.pid)


class Server(Process):
    def __init__(self, product: Product, config: Config, folder: Path, primary: Optional["Server"]):
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("QUIPU_")}
        if config.sync_ms:
            self.environment.update(LD_PRELOAD=helper("libslow_sync.so"), SLOW_SYNC_US=f"{config.sync_ms * 1000:.0f}")
        self.reservation = reserve_port()
        self.port = self.reservation.getsockname()[1]
        self.delay = LinkDelay(self.port, config.round_trip_ms) if config.round_trip_ms else None
        self.peer_port: int = self.delay.port if self.delay else self.port
        if product.is_quipu:
            options = ["serve", "--node-id", f"{HOST}:{self.peer_port}", "--listen", f"{HOST}:{self.port}",
                       "--data-dir", str(folder / "data"),
                       "--discover", "off", *(["--workers", str(config.workers)] if config.workers else []),
                       "--durability", "sync" if config.sync else "async",
                       *(["--consistency", config.consistency] if config.consistency else []),
                       *(["--max-memory", str(config.max_memory)] if config.max_memory else []),
                       *(["--id-window-ms", str(config.id_window_s * 1000)] if config.id_window_s else []),
                       *(["--barrier-timeout-ms", str(config.barrier_timeout_ms)] if config.barrier_timeout_ms else []),
                       *(["--users-file", config.users_file] if config.users_file else []),
                       "--peers", f"{HOST}:{primary.peer_port}" if primary else "", *config.flags]
        else:
            options = ["--bind", HOST, "--port", str(self.port), "--dir", str(folder), "--save", "",
                       "--appendonly", "yes" if config.aof else "no", "--repl-diskless-sync-delay", "0",
                       "--appendfsync", "always" if config.sync else "everysec",
                       *(["--replicaof", HOST, str(primary.peer_port)] if primary else [])]
        self.product, self.command, self.log = product, product.command + options, folder / "log"
        self.is_writable = product.is_quipu or primary is None
        self.token = config.token
        self.call: Callable[..., Any] = redis.Redis.from_url(f"redis://{HOST}:{self.port}", password=self.token,
                                                             socket_timeout=TIMEOUT_S).execute_command

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(DIE_WITH_PARENT + self.command, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, env=self.environment, start_new_session=True)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(TIMEOUT_S)

    def kill(self) -> None:
        """Includes the children that Redis forks."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        if self.delay:
            self.delay.close()

    def wait_for_keys(self, count: int) -> None:
        self.wait_for(f"it had {count} keys", lambda: self.call("DBSIZE") == count)

    def resident_bytes(self) -> int:
        return int(Path(f"/proc/{self.process.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def replication_bytes(self) -> int:
        if not self.product.is_quipu:
            return self.call("INFO", "stats")["total_net_repl_output_bytes"]
        with contextlib.closing(http.client.HTTPConnection(HOST, self.port, timeout=TIMEOUT_S)) as connection:
            connection.request("GET", "/metrics")
            lines = connection.getresponse().read().splitlines()
        return sum(int(line.split()[-1]) for line in lines if line.startswith(b"quipu_peer_bytes_out_total"))


@contextlib.contextmanager
def running(product: Product, config: Config, primary: Optional[Server] = None) -> Iterator[list[Server]]:
    """Starts config.nodes empty servers, which join the primary or else the first of them."""
    servers: list[Server] = []
    with contextlib.ExitStack() as stack:
        last = replace(config, sync_ms=config.last_sync_ms or config.sync_ms)
        for own in [config] * (config.nodes - 1) + [last]:
            parent = TMPFS if own.sync_ms else None
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="quipu-bench-", dir=parent))
            server = Server(product, own, Path(folder), primary)
            server.start()
            stack.callback(server.kill)
            server.wait_for("its first reply", lambda: server.call("PING"))
            servers.append(server)
            primary = primary or server
        wait_replicated(servers)
        yield servers


def writable(servers: list[Server]) -> list[Server]:
    return [server for server in servers if server.is_writable]


def wait_replicated(servers: list[Server]) -> None:
    """WAIT covers the writes up to the connection's last one, so this makes one."""
    peers = len(servers) - 1
    for server in writable(servers) if peers else []:
        server.call("INCR", "barrier")
        server.wait_for("its peers caught up", lambda: server.call("WAIT", peers, 1000) >= peers)
