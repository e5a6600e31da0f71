# SPDX-License-Identifier: Apache-2.0
"""Load generators: redis-benchmark, wrk, and a loader that creates each key once."""
import contextlib
import re
import shlex
import socket
import subprocess
import tempfile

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


def fill(servers: list[Server], commands: str, numbers: range) -> None:
    """Runs commands, separated by ';', on every writable server, once for each number in place of {n}."""
    parts = (commands.replace(";", "\r\n") + "\r\n").encode().split(b"{n}")
    for server in writable(servers):
        with socket.create_connection((HOST, server.port), TIMEOUT_S) as connection:
            for at in range(0, len(numbers), FILL_BATCH):
                batch = b"".join((b"%012d" % number).join(parts) for number in numbers[at:at + FILL_BATCH])
                connection.sendall(batch + b"PING\r\n")
                replies = b"\n"
                while not replies.endswith(b"+PONG\r\n"):
                    replies += connection.recv(65536) or b"\n-connection closed\r"
                    if error := re.search(rb"\n-(.*)\r", replies):
                        raise BenchError(f"{server.product.name} failed '{commands}': {error[1].decode()}")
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


def wrk(server: Server, path: str, body: str, seconds: float) -> tuple[int, float]:
    """Sends POST requests. Returns their number and rate."""
    with tempfile.NamedTemporaryFile("w", suffix=".lua") as script:
        script.write(f'wrk.method = "POST"; wrk.body = [=[{body}]=]; wrk.headers["Content-Type"] = "application/json"')
        script.flush()
        output, = run_together([["wrk", "-t1", f"-c{CONNECTIONS}", f"-d{max(1, round(seconds))}s", "--timeout", "10s",
                                 "-s", script.name, f"http://{HOST}:{server.port}{path}"]])
    totals = re.search(r"(\d+) requests in .*Requests/sec:\s*(\S+)", output, re.DOTALL)
    if not totals or "Non-2xx" in output or "Socket errors" in output:
        raise BenchError(f"wrk reported errors:\n{output}")
    return int(totals[1]), float(totals[2])
