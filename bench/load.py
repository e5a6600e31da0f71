# SPDX-License-Identifier: Apache-2.0
"""Load generators: redis-benchmark, wrk, and a client for sequences of commands."""
import contextlib
import re
import shlex
import socket
import subprocess
import tempfile
from typing import Sequence

from servers import DIE_WITH_PARENT, HOST, TIMEOUT_S, BenchError, Server, wait_replicated, writable

CONNECTIONS = 50
FILL_BATCH = 500


def run_together(commands: list[list[str]]) -> list[str]:
    with contextlib.ExitStack() as stack:
        processes = []
        for command in commands:
            processes.append(stack.enter_context(subprocess.Popen(
                DIE_WITH_PARENT + command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)))
            stack.callback(processes[-1].kill)
        outputs = [process.communicate(timeout=TIMEOUT_S)[0] for process in processes]
    for command, process, output in zip(commands, processes, outputs):
        if process.returncode != 0:
            raise BenchError(f"{shlex.join(command)} failed:\n{output}")
    return outputs


def send_batch(connection: socket.socket, commands: str, numbers: Sequence[int]) -> None:
    """Sends commands, separated by ';', once for each number in place of {n}, and then a PING."""
    encoded = "".join(
        f"*{len(words)}\r\n" + "".join(f"${len(word.replace('{n}', '0' * 12))}\r\n{word}\r\n" for word in words)
        for words in map(str.split, commands.split(";")))
    parts = encoded.encode().split(b"{n}")
    connection.sendall(b"".join((b"%012d" % number).join(parts) for number in numbers) + b"PING\r\n")


def await_batch(server: Server, connection: socket.socket, commands: str) -> bytes:
    replies = b"\n"
    while not replies.endswith(b"+PONG\r\n"):
        replies += connection.recv(65536) or b"\n-connection closed\r"
        if error := re.search(rb"\n-(.*)\r", replies):
            raise BenchError(f"{server.product.name} failed '{commands}': {error[1].decode()}")
    return replies[1:]


def spread(servers: list[Server], commands: str, numbers: Sequence[int], pipeline: int, connections: int) -> None:
    """Runs the commands once for each number. The connections are divided among the servers."""
    with contextlib.ExitStack() as stack:
        clients = [(server, stack.enter_context(socket.create_connection((HOST, server.port), TIMEOUT_S)))
                   for server in servers * (connections // len(servers))]
        batches = range(0, len(numbers), pipeline)
        for turn in range(len(batches) + len(clients)):
            server, connection = clients[turn % len(clients)]
            if turn >= len(clients):
                await_batch(server, connection, commands)
            if turn < len(batches):
                send_batch(connection, commands, numbers[batches[turn]:batches[turn] + pipeline])


def fill(servers: list[Server], commands: str, numbers: Sequence[int]) -> None:
    """Runs the commands on every writable server, once for each number."""
    for server in writable(servers):
        spread([server], commands, numbers, FILL_BATCH, 1)
    wait_replicated(servers)


def redis_benchmark(servers: list[Server], command: str, keys: int, pipeline: int, connections: int,
                    requests: float) -> tuple[int, float, float]:
    """Spreads about that many requests over the servers. Returns the number sent, their rate and the p99 in ms.
    redis-benchmark exits with status 1 on an error reply."""
    connections = max(1, connections // len(servers))
    each = max(connections, int(requests / len(servers) / pipeline)) * pipeline
    outputs = run_together([["redis-benchmark", "-h", HOST, "-p", str(server.port), "--csv", "-c", str(connections),
                             "-P", str(pipeline), "-n", str(each), "-r", str(keys),
                             *shlex.split(command.replace("{n}", "__rand_int__"))] for server in servers])
    # The last line is: command, rate, then the latency's mean, minimum, p50, p95, p99 and maximum.
    results = [output.strip('"\n').split('","') for output in outputs]
    seconds = max(0.001, *(each / float(result[-7]) for result in results))
    return each * len(servers), each * len(servers) / seconds, max(float(result[-2]) for result in results)


def wrk(server: Server, path: str, body: str, seconds: float, headers: Sequence[str] = ()) -> tuple[int, float]:
    """Sends POST requests. Returns their number and rate."""
    with tempfile.NamedTemporaryFile("w", suffix=".lua") as script:
        script.write(f'wrk.method = "POST"; wrk.body = [=[{body}]=]; wrk.headers["Content-Type"] = "application/json"')
        script.flush()
        output, = run_together([["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{max(1, round(seconds))}s", "--timeout", "10s",
                                 *(word for header in headers for word in ("-H", header)),
                                 "-s", script.name, f"http://{HOST}:{server.port}{path}"]])
    totals = re.search(r"(\d+) requests in .*Requests/sec:\s*(\S+)", output, re.DOTALL)
    if not totals or "Non-2xx" in output or "Socket errors" in output:
        raise BenchError(f"wrk reported errors:\n{output}")
    return int(totals[1]), float(totals[2])
