# SPDX-License-Identifier: Apache-2.0
"""Servers under measurement: started on free ports and fresh directories, watched from outside, ended by their pid."""

import contextlib
import ctypes
import errno
import functools
import http.client
import os
import shlex
import shutil
import signal
import socket
import subprocess
import time

HOST = "127.0.0.1"
NODES = 3
START_SECONDS = 60
JOIN_SECONDS = 15
TELL_SECONDS = 600  # many millions of counters, to both others
STOP_SECONDS = 60
VIEW_SECONDS = 0.3  # a node's figures about its peers are younger than that
CPU_CLOCK_OF_PROCESS = 2  # CPUCLOCK_SCHED of linux/posix-timers.h
PR_SET_PDEATHSIG = 1
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
_libc = ctypes.CDLL(None, use_errno=True)


class BenchError(Exception):
    """What makes a measurement impossible, in words for the user."""


def end_with_parent():
    """Runs in the child: even a SIGKILL of the measurement leaves no server behind."""
    if _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL) != 0:
        os._exit(127)


def free_ports(count):
    """Ports that are free now, on IPv4 and, as `localhost` stands for both, on IPv6."""
    with contextlib.ExitStack() as stack:
        ports = []
        while len(ports) < count:
            first = stack.enter_context(socket.create_server((HOST, 0)))
            port = first.getsockname()[1]
            try:
                if socket.has_ipv6:
                    stack.enter_context(socket.create_server(("::1", port), family=socket.AF_INET6))
            except OSError as error:
                if error.errno == errno.EADDRINUSE:  # a machine without ::1 says something else
                    continue
            ports.append(port)
        return ports


class Client:
    """A RESP connection that knows just enough: commands out, one-line and bulk replies in."""

    def __init__(self, port):
        self.socket = socket.create_connection((HOST, port), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.rest = b""

    def send(self, *words):
        parts = [b"*%d\r\n" % len(words)]
        for word in words:
            parts.append(b"$%d\r\n%s\r\n" % (len(word), word))
        self.socket.sendall(b"".join(parts))

    def line(self):
        while b"\r\n" not in self.rest:
            data = self.socket.recv(65536)
            if not data:
                raise BenchError("a server closed a connection during the measurement")
            self.rest += data
        line, self.rest = self.rest.split(b"\r\n", 1)
        return line

    def reply(self):
        line = self.line()
        if line[:1] == b"-":
            raise BenchError(f"a server answered: {line[1:].decode(errors='replace')}")
        if line[:1] != b"$":
            return line[1:]
        return None if line == b"$-1" else self.line()

    def ask(self, *words):
        self.send(*words)
        return self.reply()

    def close(self):
        self.socket.close()


class Server:
    """A process with a port and a directory of its own. `with` it: it and its directory are gone afterwards."""

    def __init__(self, title, port, directory, arguments):
        self.title, self.port, self.directory, self.arguments = title, port, directory, arguments
        self.log_path = directory + ".log"
        self.process = None

    def __enter__(self):
        os.mkdir(self.directory)
        try:
            self.start()
            self.wait_until_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *unused):
        self.stop()
        shutil.rmtree(self.directory, ignore_errors=True)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.log_path)

    def start(self):
        """On what is in its directory already."""
        environment = {name: value for name, value in os.environ.items()
                       if not name.startswith("QUIPU_") and name not in ("NODE_ID", "PEERS")}
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.arguments, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            cwd=self.directory, env=environment, preexec_fn=end_with_parent)

    def stop(self):
        if self.process and self.process.poll() is None:
            self.process.terminate()
            try:
                self.process.wait(STOP_SECONDS)
            except subprocess.TimeoutExpired:
                self.process.kill()
                self.process.wait()

    def log_tail(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return "".join(log.readlines()[-5:])

    def is_ready(self):
        with contextlib.suppress(OSError, BenchError), contextlib.closing(Client(self.port)) as client:
            return client.ask(b"PING") == b"PONG"
        return False

    def wait_until_ready(self):
        self.wait_for(self.is_ready, START_SECONDS, "an answer")

    def wait_for(self, is_so, seconds, what, pause_seconds=0.02):
        deadline = time.monotonic() + seconds
        while not is_so():
            if time.monotonic() > deadline:
                raise BenchError(f"{self.title}: no {what} within {seconds} s; its log ends with:\n{self.log_tail()}")
            self.let_run(pause_seconds)

    def let_run(self, seconds):
        """Lets time pass. That the server ends meanwhile is an error."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(seconds)
            raise BenchError(f"{self.title} ended by itself; its log ends with:\n{self.log_tail()}")

    def counters(self):
        """How many there are; None while it is not there or still loading."""
        with contextlib.suppress(OSError, BenchError), contextlib.closing(Client(self.port)) as client:
            return int(client.ask(b"DBSIZE"))
        return None

    def cpu_seconds(self):
        """User and system time of all threads so far; children that write snapshots are not in it."""
        return time.clock_gettime(~self.process.pid << 3 | CPU_CLOCK_OF_PROCESS)

    def resident_bytes(self):
        with open(f"/proc/{self.process.pid}/statm", encoding="ascii") as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


class Node(Server):
    """Quipu."""

    def metrics(self):
        """Their values by name; of those with labels, the sum over all labels."""
        connection = http.client.HTTPConnection(HOST, self.port, timeout=30)
        with contextlib.closing(connection):
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        found = {}
        for line in text.splitlines():
            if not line.startswith("#"):
                name, value = line.rsplit(" ", 1)
                name = name.partition("{")[0]
                found[name] = found.get(name, 0) + float(value)
        return found

    def has_told(self, peers=NODES - 1):
        """So many peers have all its increments on their disks."""
        metrics = self.metrics()
        return metrics["quipu_peers_up"] == peers and metrics.get("quipu_replication_lag_entries", 0) == 0


def wait_until_told(nodes, peers=NODES - 1):
    """Until that many peers of each have all its increments."""
    nodes[0].let_run(VIEW_SECONDS)
    for node in nodes:
        node.wait_for(lambda: node.has_told(peers), TELL_SECONDS, "confirmation from all peers")


class Floor(Server):
    """The program that only reads, parses and writes."""

    def is_ready(self):
        with contextlib.suppress(OSError), socket.create_connection((HOST, self.port)):
            return True
        return False


@contextlib.contextmanager
def pinned(*pids):
    """Each process with all its threads on its share of the cores, in order; on few cores neighbours share one. Some
    kernels keep a core idle while several threads wait for the other."""
    cores = sorted(os.sched_getaffinity(0))

    def pin(pid, to):
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(int(thread), to)
    try:
        for place, pid in enumerate(pids):
            first, end = (len(cores) * at // len(pids) for at in (place, place + 1))
            pin(pid, cores[first:max(end, first + 1)])
        yield
    finally:
        for pid in pids:
            with contextlib.suppress(FileNotFoundError):  # that it has ended is said by who waits for it
                pin(pid, cores)


@contextlib.contextmanager
def three_of(make):
    """make(port, the ports of the others) is a server."""
    ports = free_ports(NODES)
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(make(port, [other for other in ports if other != port])) for port in ports]


class Workplace:
    """Where the data directories are, and how each kind of server is started."""

    def __init__(self, program, tools, folder, rivals=()):
        """`tools` is where the programs of bench/ were built; `rivals` are (title, command) beside Redis."""
        self.program, self.tools, self.folder = program, tools, folder
        self.rivals_known = [("Redis", shutil.which("redis-server")), *rivals]
        self.cluster = f"bench-{os.getpid()}"
        self.made = 0

    def tool(self, name):
        return os.path.join(self.tools, name)

    def directory(self, title):
        self.made += 1
        return os.path.join(self.folder, f"{title}-{self.made}")

    def quipu(self, durability, port=None, peers=(), workers=1):
        port = port or free_ports(1)[0]
        directory = self.directory("quipu")
        arguments = [self.program, "serve", "--node-id", f"localhost:{port}", "--data-dir", directory,
                     "--durability", durability, "--workers", str(workers), "--discover", "off",
                     "--cluster", self.cluster, "--peers", ",".join(f"localhost:{peer}" for peer in peers)]
        return Node("Quipu", port, directory, arguments)

    @contextlib.contextmanager
    def three_nodes(self, durability):
        with three_of(functools.partial(self.quipu, durability)) as nodes:
            for node in nodes:
                node.wait_for(lambda: node.metrics()["quipu_peers_up"] == NODES - 1, JOIN_SECONDS, "cluster")
            yield nodes

    def rivals(self, durability):
        """Their own defaults but for the append-only file, its fsync, and no snapshots on a timer. `on request` is
        without the file: what SAVE writes is all."""
        file = {"async": ["yes", "--appendfsync", "everysec"], "sync": ["yes", "--appendfsync", "always"],
                "on request": ["no"]}[durability]
        servers = []
        for title, command in self.rivals_known:
            port, directory = free_ports(1)[0], self.directory("rival")
            servers.append(Server(title, port, directory, [
                *shlex.split(command), "--port", str(port), "--bind", HOST, "--dir", directory, "--save", "",
                "--appendonly", *file]))
        return servers

    def resp_floor(self, durability, port=None, peers=()):
        """Does what the answer to an INCR promises, and nothing else."""
        port, directory = port or free_ports(1)[0], self.directory("floor")
        return Server("floor", port, directory,
                      [self.tool("resp_floor"), str(port), durability, "values", *map(str, peers)])

    def three_floors(self):
        """Each tells the others what it has counted, once that is on its disk."""
        return three_of(functools.partial(self.resp_floor, "async"))

    def http_floor(self, answer, *values):
        """Answers each HTTP request with these bytes; with a file, once that has something new."""
        port, directory = free_ports(1)[0], self.directory("floor")
        path = directory + ".answer"
        with open(path, "wb") as file:
            file.write(answer)
        title = "floor with a file" if values else "floor"
        return Floor(title, port, directory, [self.tool("http_floor"), str(port), path, *values])
