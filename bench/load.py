# SPDX-License-Identifier: Apache-2.0
"""Load: redis-benchmark and wrk as neutral generators, and increments.c for what these cannot do."""

import contextlib
import csv
import io
import math
import os
import resource
import signal
import subprocess
import time
from dataclasses import dataclass
from typing import Callable

from servers import BenchError, Client, HOST, end_with_parent, wait_until_told

CONNECTIONS = 50
RUN_SECONDS_MAX = 600
SLICE_SECONDS = 0.04  # several syncs and pipelines long, and out of step with what a host does each 0.1 s
ENDLESS_REQUESTS = 2000000000


@dataclass
class Sample:
    """One run."""
    rate: float            # operations a second
    cpu_us: float          # of all servers together, an operation
    generator_busy: float  # share of one core that the load generator had


@dataclass
class Generator:
    """One that goes on until it is ended."""
    words: list
    end: Callable  # (its process, which is halted) to how many operations there were


def generator_seconds():
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def start(words):
    return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                            preexec_fn=end_with_parent)


def output_of(program):
    """Standard output of a program that must end well."""
    try:
        out, errors = program.communicate(timeout=RUN_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        program.kill()
        program.communicate()
        raise BenchError(f"no end within {RUN_SECONDS_MAX} s: {program.args}") from None
    text = out.decode(errors="replace")
    if program.returncode != 0:
        raise BenchError(f"failed: {program.args}\n{text}{errors.decode(errors='replace')}")
    return text


def measure(servers, commands, read, settle=lambda: None):
    """Runs generators side by side; read(the output of one) is (rate, operations). What the servers have left to do
    until settle() returns is theirs as well."""
    busy, cpu, began = generator_seconds(), sum(server.cpu_seconds() for server in servers), time.monotonic()
    outputs = [output_of(program) for program in [start(words) for words in commands]]
    busy = (generator_seconds() - busy) / (time.monotonic() - began)
    settle()
    cpu = sum(server.cpu_seconds() for server in servers) - cpu
    rates, operations = zip(*map(read, outputs))
    return Sample(sum(rates), cpu * 1e6 / sum(operations), busy / len(commands))


def in_slices(servers, generators, seconds):
    """Each server's CPU time an operation, in us, over so many seconds of its generator. Only one of these runs at a
    time, for a moment: a shared machine changes its speed within tenths of a second, and so that falls on all alike.
    What a server has left to do when its moment is over is charged to it all the same."""
    slices = math.ceil(seconds / SLICE_SECONDS)
    cpu = [server.cpu_seconds() for server in servers]
    with contextlib.ExitStack() as stack:
        programs = [stack.enter_context(halted(generator.words)) for generator in generators]
        for _ in range(slices):
            for server, program in zip(servers, programs):
                program.send_signal(signal.SIGCONT)
                server.let_run(SLICE_SECONDS)
                program.send_signal(signal.SIGSTOP)
        for program in programs:
            if program.poll() is not None:
                raise BenchError(f"ended too soon: {program.args}\n{output_of(program)}")
        operations = [generator.end(program) for generator, program in zip(generators, programs)]
    return [(server.cpu_seconds() - before) * 1e6 / done for server, before, done in zip(servers, cpu, operations)]


@contextlib.contextmanager
def halted(words):
    with start(words) as program:
        try:
            program.send_signal(signal.SIGSTOP)
            yield program
        finally:
            program.kill()


# --- redis-benchmark

def commands_processed(server):
    """By the server's own count."""
    with contextlib.closing(Client(server.port)) as client:
        client.send(b"INFO", b"stats")
        left = int(client.line()[1:])
        while left > 0:
            name, _, value = (line := client.line()).partition(b":")
            if name == b"total_commands_processed":
                return int(value)
            left -= len(line) + 2
    raise BenchError(f"{server.title} does not say total_commands_processed")


def parse_redis_benchmark(text):
    """The rate, out of a head line and one line of values; progress, ended by \\r, may stand before them."""
    lines = [line.rpartition("\r")[2] for line in text.split("\n")]
    rows = [row for row in csv.reader(io.StringIO("\n".join(lines))) if len(row) > 1]
    if len(rows) == 2 and "rps" in rows[0]:
        with contextlib.suppress(ValueError, IndexError):
            return float(rows[1][rows[0].index("rps")])
    raise BenchError(f"redis-benchmark said something else than a rate:\n{text}")


@dataclass(frozen=True)
class Load:
    """INCR by redis-benchmark, of one counter or of so many at random. Names are a prefix and twelve digits."""
    names: int = 1
    pipeline: int = 64
    connections: int = CONNECTIONS
    prefix: str = "k:"

    def words(self, port, connections, requests):
        return ["redis-benchmark", "-h", HOST, "-p", str(port), "-c", str(connections), "-P", str(self.pipeline),
                "-n", str(requests), "--csv", "-r", str(self.names), "INCR", self.prefix + "__rand_int__"]

    def run(self, targets, requests, settle=lambda: None):
        """One generator for each target, which can be the same server more than once; each sends so many requests. The
        servers have to have executed them; they may be asked some pipelines more than that."""
        servers, connections = list(dict.fromkeys(targets)), max(1, self.connections // len(targets))
        before = sum(map(commands_processed, servers))
        sample = measure(servers, [self.words(target.port, connections, requests) for target in targets],
                         lambda text: (parse_redis_benchmark(text), requests), settle)
        executed, asked = sum(map(commands_processed, servers)) - before, requests * len(targets)
        if not asked <= executed <= asked + self.connections * self.pipeline + 100:
            raise BenchError(f"{servers[0].title} executed {executed} commands where {asked} were to be sent")
        return sample

    def runner(self, targets, seconds, settle=lambda: None):
        """A function that takes one sample. A first run, which also warms up, says how many requests take so long."""
        first = max(5000, 100 * self.pipeline * self.connections) // len(targets)
        rate = self.run(targets, first, settle).rate / len(targets)
        requests = max(first, int(rate * seconds))
        return lambda: self.run(targets, requests, settle)

    def generator(self, server):
        """It says nothing when it is ended, so the server's count has to do."""
        before = commands_processed(server)
        return Generator(self.words(server.port, self.connections, ENDLESS_REQUESTS),
                         lambda _program: commands_processed(server) - before)


# --- wrk

WRK_SCRIPT = """
wrk.method = "POST"
wrk.path = "/increment"
wrk.body = '{"increment_count":1}'
wrk.headers["Content-Type"] = "application/json"
"""


def parse_wrk(text):
    """How many requests were answered."""
    totals = [int(line.split()[0]) for line in text.splitlines() if " requests in " in line]
    if len(totals) != 1 or "Non-2xx" in text or "Socket errors" in text:
        raise BenchError(f"wrk met errors:\n{text}")
    return totals[0]


def end_wrk(program):
    """Interrupted it says its figures; but only if its first thread gets the signal, which is likely while it runs."""
    program.send_signal(signal.SIGCONT)
    for _ in range(math.ceil(RUN_SECONDS_MAX / SLICE_SECONDS)):
        with contextlib.suppress(subprocess.TimeoutExpired):
            program.wait(SLICE_SECONDS)
            break
        program.send_signal(signal.SIGINT)
    return parse_wrk(output_of(program))


def post_increments(server, folder):
    """A generator of POST /increment on as many connections that stay open."""
    script = os.path.join(folder, "increment.lua")
    with open(script, "w", encoding="ascii") as file:
        file.write(WRK_SCRIPT)
    return Generator(["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{RUN_SECONDS_MAX}s", "--timeout", "10s", "-s", script,
                      f"http://{HOST}:{server.port}"], end_wrk)


# --- increments.c

@dataclass
class Steady:
    """INCR at a steady rate (0: as fast as it goes) at all of these servers, on names at random."""
    servers: list
    names: int
    seconds: float
    rate: float = 0
    pipeline: int = 64

    def words(self, place, *more):
        return [place.tool("increments"), "--ports", ",".join(str(server.port) for server in self.servers),
                "--names", str(self.names), "--pipeline", str(self.pipeline), "--rate", str(round(self.rate)),
                "--seconds", str(max(1, round(self.seconds))), *more]

    def run(self, place):
        return measure(self.servers, [self.words(place)], parse_increments)


def parse_increments(text):
    """(rate, operations)"""
    operations, seconds = text.split()
    return int(operations) / float(seconds), int(operations)


def fill_nodes(place, nodes, count, first=0):
    """Each name once on each node, so that all of them have a share in every counter, and know it."""
    for node in nodes:
        fill(place, node, count, first)
    wait_until_told(nodes)


def fill(place, server, count, first=0, prefix="k:"):
    """Increments each of the names from `first` to `count` once."""
    if first >= count:
        return
    output_of(start([place.tool("increments"), "--ports", str(server.port), "--each", "--first", str(first), "--names",
                     str(count - first), "--prefix", prefix, "--connections", "8"]))
    if (there := server.counters()) != count:
        raise BenchError(f"{server.title} has {there} counters where there should be {count}")
